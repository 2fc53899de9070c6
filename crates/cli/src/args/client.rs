//! The commands that talk to an agent.

mod address_source;
mod cron;
mod jobs;
mod leave;
mod locks;

pub(crate) use cron::Cron;
pub(crate) use jobs::Jobs;
pub(crate) use leave::Leave;
pub(crate) use locks::{Holds, Lock, Unlock};

use super::receive::{Handle, Receive};
use address_source::AddressSource;
use clap::{
    ArgGroup, Args, Subcommand,
    builder::{PathBufValueParser, TypedValueParser},
};
use roundelay::{
    LockName, Topic,
    core::{roles::SIZE_MIN, view::MEMBERS_MAX},
};
use roundelay_client::{
    Version,
    address::socket_path,
    api::{lock_name, series_name, topic},
    connection::Agent,
    link::{Patience, Target},
    settings::DEFAULT_ADDRESS,
};
use roundelay_program::args::{Keys, OutputArgs, check_path, duration, item, number, whole};
use std::{
    ffi::OsString,
    path::{Path, PathBuf},
    time::Duration,
};

const DOCTOR: &str = "\
It checks that the local agent is in its group, that it and every member can reach each other, that the group has \
enough members, and their versions, clocks, certificate and disk. Each problem comes with a remedy. It says how many \
members may still fail, and contacts no observers.

Exit codes: 0 no problems, or only warnings; 1 problems found; 3 no agent.

Examples:
  roundelay doctor
  roundelay doctor --output json | jq 'select(.ok | not)'";

const MEMBERS: &str = "\
Examples:
  roundelay members
  roundelay members --all
  roundelay members --watch
  roundelay members --output json | jq -r '.members[].name'
  roundelay members --watch -- ./update-proxy.sh

In a group of more than 20 agents, the observers are counted instead of listed. JSON output always has all of them. \
Dead agents leave the list after an hour, unless the group is short of members.

COMMAND runs once for each known agent, and then whenever one comes or goes. It finds the agent in \
$ROUNDELAY_MEMBER and $ROUNDELAY_MEMBER_ADDRESS, and up, down or left in $ROUNDELAY_MEMBER_STATE. If it fails, it runs \
again until it succeeds, or that agent changes again.";

const STATUS: &str = "\
Examples:
  roundelay status
  roundelay status --watch

If something is wrong, `roundelay doctor` says what to do.";

const JOIN: &str = "\
An agent that has created a group of its own returns to it at every start. If \
its --join leads to another group, it grants no locks, and `roundelay status` asks for this command. \
An agent refuses it if its --join leads to its own group or to none, or if only its own group has data.

The agent moves its messages and job records to set-aside-N in its data directory, restarts, and joins \
the other group. If its own group has further members, they grant locks until you run the command \
there, too.

Examples:
  roundelay join";

const SEND: &str = "\
Examples:
  roundelay send 'config v7'
  tail -f events.log | roundelay send      one message per line
  roundelay send 'pay 100' --id order-17   safe to run again

The command prints the position of the message when a majority of the members has it. `roundelay \
deliveries` prints the messages.";

#[derive(Subcommand)]
pub(crate) enum Client {
    /// Run a command under a lock, on one machine at a time
    Lock(Lock),
    /// Release a detached lock, or stop the holder of any lock
    Unlock(Unlock),
    /// List locks with their holders and waiters
    Locks(Locks),
    /// Run a crontab, with each of its lines on one machine
    Cron(Cron),
    /// List, pause or resume the jobs of `cron` and `lock`
    Jobs(Jobs),
    /// List the members and observers, and whether they respond
    #[command(after_help = MEMBERS)]
    Members(Members),
    /// Show the state of the local agent
    #[command(after_help = STATUS)]
    Status(WatchArgs),
    /// Check members, clocks, certificate and disk, and suggest fixes
    #[command(after_help = DOCTOR)]
    Doctor(Doctor),
    /// Publish a message on a topic to every machine
    Publish(Publish),
    /// Print messages published on a topic as they arrive
    Subscribe(Subscribe),
    /// Print the value of a topic, or list the topics that have one
    Get(Get),
    /// Set the value of a topic, which every machine keeps
    Set(Set),
    /// Send a message that every member receives in the same order
    #[command(after_help = SEND)]
    Send(MessageArgs),
    /// Print the messages of `send` in the order that all members share
    Deliveries(Deliveries),
    /// Create a new group, once, on its first machine
    Init(Init),
    /// Recover the group after a majority of its members is lost for good
    Force(Force),
    /// Move an agent from the wrong group to the one at its --join
    #[command(after_help = JOIN)]
    Join(Call),
    /// Show how many locks the group stores as holds
    Holds(Holds),
    /// Show or change the number of members that the group keeps
    Resize(Resize),
    /// Remove dead agents from the member list
    Forget(Forget),
    /// Make the local agent leave its group and exit
    Leave(Leave),
}

/// The agent to use, and the output format.
#[derive(Args)]
pub(crate) struct AgentArgs {
    #[command(flatten)]
    pub(crate) target: AgentTarget,

    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

/// A request to an agent, with a time limit.
#[derive(Args)]
pub(crate) struct Call {
    /// Wait this long for the agent and its answer.
    ///
    /// The command then stops, but a request that was sent may still take effect.
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(crate) timeout: Option<Duration>,

    #[command(flatten)]
    pub(crate) client: AgentArgs,
}

#[derive(Args)]
#[command(after_help = "\
Examples:
  roundelay publish deploys 'web 2.1 is out'
  roundelay publish deploys 'web 2.1 is out' --wait all --timeout 5s
  tail -f access.log | roundelay publish log/web1    one message per line
  roundelay publish site --file site.tar             any content, up to 64 MiB
  roundelay publish config --file nginx.conf --retain
      also for `roundelay get config`, and for later subscribers

Topics need no setup: `roundelay subscribe TOPIC` on any machine receives the messages. They arrive \
once at each connected agent, in no particular order; use `roundelay send` if the order matters.

The command ends once another agent has the message, so that it survives the crash of any one agent. If this \
agent is cut off, it fails at --timeout or after 30 s, and the message keeps spreading. `--wait 1` waits for nobody.

With --wait, the command prints how many agents have the message. Exit code 4 means that some did not \
confirm it within --timeout; the message keeps spreading.")]
pub(crate) struct Publish {
    /// Topic of the message; any name
    #[arg(value_name = "TOPIC", value_parser = topic)]
    pub(crate) topic: Topic,

    #[command(flatten)]
    pub(crate) message: MessageArgs,

    /// Wait until N agents have the message, this one included, or all live agents
    #[arg(long, value_name = "N|all", value_parser = audience)]
    pub(crate) wait: Option<u64>,

    /// Keep the message on every machine as the current value of the topic; up to 1 MiB
    #[arg(long)]
    pub(crate) retain: bool,

    /// Remove the value of the topic from every machine
    #[arg(long, conflicts_with_all = ["retain", "text", "file", "if_absent"])]
    pub(crate) remove: bool,

    #[command(flatten)]
    pub(crate) change: ChangeArgs,
}

/// The flags of `set` and `publish` that decide how a value changes.
#[derive(Args)]
pub(crate) struct ChangeArgs {
    /// Change the value only if it still has this version, from `get --output json`; else exit code 6
    #[arg(long, value_name = "VERSION", value_parser = version, conflicts_with = "local")]
    pub(crate) if_version: Option<Version>,

    /// Set the value only if the topic has none; else exit code 6
    #[arg(long, conflicts_with_all = ["local", "if_version"])]
    pub(crate) if_absent: bool,

    /// Do not wait for a majority; the change spreads by gossip, and can be lost with this machine
    #[arg(long)]
    pub(crate) local: bool,
}

#[derive(Args)]
#[command(mut_arg("text", |text| text.help("The value, up to 1 MiB [default: all of stdin]")))]
#[command(after_help = "\
Examples:
  roundelay set config/workers 8
  roundelay set config/nginx < nginx.conf
  roundelay set config/owner web1 --if-absent
  roundelay set load/web1 0.7 --local
  roundelay publish config/workers --remove

The command succeeds when the members have saved the value. `roundelay get` then prints it on any machine, and subscribers \
receive it. An empty input is refused, because it usually comes from a command that has failed.

Exit codes: 0 set; 6 the condition does not hold; 3 no agent; 4 timeout; 1 any other failure. The error says so if the \
outcome is unknown.")]
pub(crate) struct Set {
    /// Topic of the value; any name
    #[arg(value_name = "TOPIC", value_parser = topic)]
    pub(crate) topic: Topic,

    #[command(flatten)]
    pub(crate) message: MessageArgs,

    /// Also wait until N agents have the value, this one included, or all live agents
    #[arg(long, value_name = "N|all", value_parser = audience)]
    pub(crate) wait: Option<u64>,

    #[command(flatten)]
    pub(crate) change: ChangeArgs,
}

#[derive(Args)]
#[command(after_help = "\
Examples:
  roundelay get config/nginx > new.conf && mv new.conf nginx.conf
  roundelay get 'config/*'      list the topics that match
  roundelay get                 list all topics with a value
  roundelay get config/nginx --output json | jq -r .version

The command prints the current value, or fails. That needs a majority. With --local, it prints the copy of the local agent \
instead, and warns if that agent knows that it is behind. `roundelay set` sets a value.

Exit codes: 0 found; 5 no value; 1 the agent cannot know, as without a majority; 3 no agent; 4 timeout.")]
pub(crate) struct Get {
    /// Topic whose value to print; with *, which stands for any text, the topics are listed
    #[arg(value_name = "TOPIC", value_parser = topic, default_value = "*")]
    pub(crate) topic: Topic,

    /// Treat * in TOPIC as an ordinary character
    #[arg(long)]
    pub(crate) exact: bool,

    /// Read the copy of the local agent, which needs no majority, but may be old
    #[arg(long)]
    pub(crate) local: bool,

    #[command(flatten)]
    pub(crate) call: Call,
}

#[derive(Args)]
#[command(group(ArgGroup::new("topics").args(["topic", "command"]).multiple(true)))]
#[command(after_help = "\
Examples:
  roundelay subscribe deploys alerts
  roundelay subscribe 'log/*' --fifo               lines of all logs, in order
  roundelay subscribe --output json | jq .topic    all topics
  roundelay subscribe deploys --as deployer -- ./deploy.sh
  roundelay subscribe reports --save inbox         one file per message

The command begins with the values of its topics. It survives a short restart of its agent, and with --as \
a long one; see docs/scripts.md. A restarted agent gets the messages that the others still store. The command reports \
messages that are no longer stored.

COMMAND reads the message from stdin. It finds the topic in $ROUNDELAY_TOPIC, the publisher in \
$ROUNDELAY_ORIGIN, and a unique id in $ROUNDELAY_ID. If it fails, it runs again until it succeeds. With --once or --count, \
the subscriber exits with code 1 instead.")]
pub(crate) struct Subscribe {
    /// Topics to print, in which * stands for any text [default: all]
    #[arg(value_name = "TOPIC", value_parser = topic)]
    pub(crate) topic: Vec<Topic>,

    /// Print the messages of each sender in their original order
    #[arg(long)]
    pub(crate) fifo: bool,

    /// Treat * in TOPIC as an ordinary character
    #[arg(long, requires = "topics")]
    pub(crate) exact: bool,

    /// Begin with the messages that were published within this time (30s, 5m, 1h)
    #[arg(long, value_name = "TIME", value_parser = duration, conflicts_with = "last")]
    pub(crate) since: Option<Duration>,

    /// Begin with the last N messages
    #[arg(long, value_name = "N", value_parser = number(0..=u64::MAX))]
    pub(crate) last: Option<u64>,

    /// Print the messages that the agent has now, and exit
    #[arg(long)]
    pub(crate) once: bool,

    #[command(flatten)]
    pub(crate) receive: Receive,

    /// Run the program for up to N messages at a time
    #[arg(long, value_name = "N", default_value_t = 1, requires = "handler")]
    #[arg(value_parser = number::<u16>(1..=256))]
    pub(crate) parallel: u16,

    #[command(flatten)]
    pub(crate) call: Call,
}

#[derive(Args)]
#[command(mut_arg("exec", |exec| exec.requires("watch")))]
#[command(mut_arg("command", |command| command.requires("watch").conflicts_with_all(["exec", "arguments"])))]
pub(crate) struct Members {
    /// List every agent, also in a large group
    #[arg(long)]
    pub(crate) all: bool,

    #[command(flatten)]
    pub(crate) display: WatchArgs,

    #[command(flatten)]
    pub(crate) handle: Handle,
}

#[derive(Args)]
pub(crate) struct Doctor {
    /// Print a line for every agent that was checked or is dead, also in a large group
    #[arg(long)]
    pub(crate) all: bool,

    #[command(flatten)]
    pub(crate) call: Call,
}

/// The flags of `status`, which `members`, `locks` and `jobs` share.
#[derive(Args)]
pub(crate) struct WatchArgs {
    /// Keep running, and print again after each change
    #[arg(long)]
    pub(crate) watch: bool,

    #[command(flatten)]
    pub(crate) call: Call,
}

#[derive(Args)]
#[command(after_help = "\
Examples:
  roundelay locks
  roundelay locks nightly --watch")]
pub(crate) struct Locks {
    /// Lock to show [default: all]
    #[arg(value_name = "NAME", value_parser = lock_name)]
    pub(crate) name: Option<LockName>,

    #[command(flatten)]
    pub(crate) display: WatchArgs,
}

/// `roundelay send`, and the arguments that `roundelay publish` shares with it.
#[derive(Args)]
pub(crate) struct MessageArgs {
    /// Text to send [default: each line of stdin is a message]
    #[arg(allow_negative_numbers = true)]
    pub(crate) text: Option<String>,

    /// Send this file as one message, whatever it contains; - is stdin
    #[arg(long, value_name = "FILE", conflicts_with = "text", value_parser = path_or_stdin())]
    pub(crate) file: Option<PathBuf>,

    /// Name of the message: a later command with the same id sends nothing, and gets the same answer
    #[arg(long, value_name = "ID", value_parser = series_name)]
    pub(crate) id: Option<String>,

    /// Exit code if a message may or may not arrive; any other failure then means that it was not sent
    #[arg(long, value_name = "CODE", value_parser = number(0..=u8::MAX))]
    pub(crate) unknown_exit_code: Option<u8>,

    #[command(flatten)]
    pub(crate) call: Call,
}

#[derive(Args)]
#[command(mut_arg("command", |command| command.conflicts_with_all(["exec", "arguments", "raw", "save"])))]
#[command(after_help = "\
Examples:
  roundelay deliveries
  roundelay deliveries --once > chat.txt
  roundelay deliveries --once --output json > chat.json
      save the messages so far, with positions and times
  roundelay deliveries --as applier -- ./apply.sh
      run a program for each message, which it reads from stdin

Each member keeps the last 1 GiB of messages on disk, unless its --history-size or --history-age says otherwise.")]
pub(crate) struct Deliveries {
    /// Start at this position, or at the oldest message that the group still has [default: the next message; with --once, the oldest]
    #[arg(long, value_name = "N", value_parser = number(1..=u64::MAX))]
    pub(crate) from: Option<u64>,

    /// Print the messages that the agent has now, and exit
    #[arg(long)]
    pub(crate) once: bool,

    #[command(flatten)]
    pub(crate) receive: Receive,

    #[command(flatten)]
    pub(crate) call: Call,
}

#[derive(Args)]
#[command(after_help = "\
Use this only if the --dead members are switched off for good. If they still run somewhere, there will \
be two groups, and both grant the same locks.

Start all other machines, and run it on any of them; `roundelay doctor` prints the command. They continue as a new \
group with the newest data that one of them has, in which recent changes may be missing. If no member is left, that \
is the data of a former member.

If a witness does not answer, start it: its disk may have newer data. Name it only if it is off for good, too. Without \
that name the command refuses.

If all members run, but each has lost values or job records, run it without --dead to continue with the rest.

Move the data directory of a lost machine away before it starts again, or the work of the new group can be lost.

Examples:
  roundelay force --dead web3,web4,web5
      only if they are off for good, or two groups will grant the same locks")]
pub(crate) struct Force {
    /// Members and a witness that are switched off for good, separated by commas
    #[arg(long, value_name = "NAMES", value_delimiter = ',', value_parser = item)]
    pub(crate) dead: Vec<String>,

    /// Continue even if something answers at the address of a --dead member; only if another machine has that
    /// address now. Also continue if machines that may have newer data do not answer, such as a witness
    #[arg(long)]
    pub(crate) anyway: bool,

    /// Continue above this fencing token, the largest that your resources have seen. A former member cannot know it
    #[arg(long, value_name = "N", value_parser = roundelay_agent::args::fence_above)]
    pub(crate) fence_above: Option<u64>,

    #[command(flatten)]
    pub(crate) call: Call,
}

#[derive(Args)]
#[command(after_help = "\
An agent that listens beyond loopback, knows no group and has no other machine in --join waits for this command. Run it only \
if the group does not exist yet, and never at every start: after the loss of a disk, it could create a second group that \
grants the same locks. Agents that list each other in a file or a DNS name need no `init`, and neither does one on loopback.

An agent that has always been alone in its group waits until a new address in --join has answered. If there is no other \
group, this command confirms the agent's own. It changes nothing at any other agent that knows a group.

The command waits for an agent that is still starting.

Exit codes: 0 created or confirmed; 1 refused, as when it is repeated; 3 no agent; 4 timeout.

Examples:
  roundelay init
  roundelay init --fence-above 3298534883331
      after the loss of all disks, if your storage checks fencing tokens")]
pub(crate) struct Init {
    /// Start the fencing tokens above N, the largest that your resources have seen from a group that no longer exists
    #[arg(long, value_name = "N", value_parser = roundelay_agent::args::fence_above)]
    pub(crate) fence_above: Option<u64>,

    #[command(flatten)]
    pub(crate) call: Call,
}

#[derive(Args)]
#[command(override_usage = "roundelay forget [OPTIONS] <NAME>...")]
#[command(after_help = "\
Examples:
  roundelay forget web3 web4
  roundelay forget --dead

The group expects a member back that has died or stopped. Forgetting it ends its alerts on every agent, \
and its vote as a witness. If it comes back, it joins again as usual. To remove an agent that still runs, \
use `roundelay leave` on its machine.

Agents no longer dial a forgotten machine, so do not forget machines that a network fault has only cut off. The command \
is not needed for a machine that another one has replaced.")]
pub(crate) struct Forget {
    /// Names of the dead or stopped agents
    #[arg(value_name = "NAME", required_unless_present = "dead")]
    #[arg(value_delimiter = ',', value_parser = item)]
    pub(crate) names: Vec<String>,

    /// Forget all dead agents, instead of NAME
    #[arg(long, conflicts_with = "names")]
    pub(crate) dead: bool,

    #[command(flatten)]
    pub(crate) call: Call,
}

#[derive(Args)]
#[command(after_help = "\
Examples:
  roundelay resize      show the size
  roundelay resize 5    keep five members; all other agents observe

A new group keeps seven members, of which three may fail at once. Run the command once, on any agent. Observers \
become members, or members become observers, without a restart and without disturbing their commands.

A group that an earlier version has created has no size until you set one: every agent becomes a member, up to 64.")]
pub(crate) struct Resize {
    /// Number of members, from 3 to 64; an odd number is best [default: show the size]
    #[arg(value_name = "N", value_parser = size, allow_negative_numbers = true)]
    pub(crate) size: Option<u32>,

    #[command(flatten)]
    pub(crate) call: Call,
}

/// Parses the argument of `resize`.
fn size(text: &str) -> Result<u32, String> {
    let size = whole(text).filter(|size| (SIZE_MIN..=MEMBERS_MAX).contains(size));
    size.map(|size: usize| size as u32).ok_or_else(|| {
        format!(
            "use a number of members from {SIZE_MIN} to {MEMBERS_MAX}; all other agents observe"
        )
    })
}

/// Parses the argument of `publish --wait`. 0 stands for all nodes.
fn audience(text: &str) -> Result<u64, String> {
    match whole(text) {
        Some(nodes) if nodes > 0 => Ok(nodes),
        _ if text.trim().eq_ignore_ascii_case("all") => Ok(0),
        _ => Err("use a number of agents, at least 1, or `all`".into()),
    }
}

/// Parses the argument of `--if-version`.
fn version(text: &str) -> Result<Version, roundelay_client::Error> {
    text.trim().parse()
}

/// Parses the argument of `--file`.
fn path_or_stdin() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().try_map(|path| match path.to_str() {
        Some("-") => Ok(path),
        _ => check_path(&path, Path::new("")).map(|()| path),
    })
}

/// Parses the argument of `--agent`. The client checks a host when it connects.
fn agent_address(text: &str) -> Result<String, String> {
    match socket_path(text) {
        Some(path) => check_path(path, Path::new("")).map(|()| text.into()),
        None => Ok(text.trim().into()),
    }
}

/// The agent that a command talks to.
#[derive(Clone, Debug, Args)]
pub(crate) struct AgentTarget {
    // This comes first, because the next field takes its value out of the matches.
    #[command(flatten)]
    source: AddressSource,

    #[arg(long = "agent", value_name = "HOST:PORT|PATH", default_value = DEFAULT_ADDRESS)]
    #[arg(help = "Agent to use: its address, or the path of its socket [env: ROUNDELAY_AGENT]")]
    #[arg(value_parser = agent_address)]
    pub(crate) address: String,

    #[command(flatten)]
    pub(crate) keys: Keys,
}

impl AgentTarget {
    /// Connects to the agent.
    pub(crate) async fn reach(&self) -> anyhow::Result<Agent> {
        Ok(self.to_target().reach(Patience::Brief).await?)
    }

    /// Returns the flags that make another command use the same agent.
    pub(crate) fn flags(&self) -> Vec<OsString> {
        let Keys { group_key, ca, cert, cert_key } = &self.keys;
        let keys = [("group-key", group_key), ("ca", ca), ("cert", cert), ("cert-key", cert_key)];

        let mut flags = Vec::new();
        if !self.source.is_default {
            flags.push(OsString::from(format!("--agent={}", self.address)));
        }
        for (name, path) in keys {
            let Some(path) = path else { continue };
            let mut flag = OsString::from(format!("--{name}="));
            flag.push(path);
            flags.push(flag);
        }
        flags
    }

    pub(crate) fn to_target(&self) -> Target {
        Target {
            address: self.address.clone(),
            is_default: self.source.is_default,
            credentials: self.keys.credentials(),
        }
    }
}
