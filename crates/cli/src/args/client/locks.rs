//! The commands that acquire and release locks.

use super::{AgentTarget, Call, jobs::JobFlags};
use clap::Args;
use roundelay::{
    LockName,
    core::tokenring::PERMITS_MAX,
    holds::{HoldId, Note, TTLS},
};
use roundelay_client::api::lock_name;
use roundelay_program::args::{Format, duration, number, period, time};
use std::{ffi::OsString, time::Duration};

/// The flags of `lock` that make sense only with a command.
const FOR_COMMANDS: [&str; 7] =
    ["command", "is_job", "quiet", "skipped_exit_code", "grace", "close", "time_limit"];
/// The other flags of `lock` that make sense only when it acquires the lock.
const FOR_ACQUIRING: [&str; 6] = ["detach", "ttl", "note", "try_only", "shared", "permits"];

#[derive(Args)]
#[command(override_usage = "roundelay lock [OPTIONS] <NAME> -- <COMMAND>...")]
#[expect(clippy::struct_excessive_bools, reason = "each one is a flag")]
pub(crate) struct Lock {
    /// Name of the lock
    #[arg(value_name = "NAME", value_parser = lock_name)]
    pub(crate) name: LockName,

    /// Fail immediately if the lock is taken
    #[arg(long = "try", conflicts_with = "timeout")]
    pub(crate) try_only: bool,

    /// Fail after waiting this long (30s, 1h30m).
    ///
    /// 0 waits for no other holder.
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub(crate) timeout: Option<Duration>,

    /// Share the lock with other --shared holders
    #[arg(long, conflicts_with = "permits")]
    pub(crate) shared: bool,

    /// Allow up to N holders; all must pass the same N
    #[arg(long, value_name = "N", value_parser = number(1..=PERMITS_MAX))]
    pub(crate) permits: Option<u16>,

    /// Release the lock as soon as COMMAND exits.
    ///
    /// Processes that it started then continue without the lock.
    #[arg(long)]
    pub(crate) close: bool,

    /// Stop COMMAND after this time, and exit with 124
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(crate) time_limit: Option<Duration>,

    /// Time between SIGTERM and SIGKILL if COMMAND is stopped; a long one implies a longer --ttl
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(crate) grace: Option<Duration>,

    /// Time to live: how long the lock outlasts its last renewal, from 2s to 366d [default: twice the --lease of the group]
    #[arg(long, value_name = "TIME", value_parser = ttl)]
    pub(crate) ttl: Option<Duration>,

    /// Tell others why you hold the lock.
    ///
    /// The note is one line of up to 200 bytes.
    #[arg(long, value_name = "TEXT")]
    pub(crate) note: Option<Note>,

    /// Print an id, and keep the lock until `unlock` or for --ttl
    #[arg(long, requires = "ttl", conflicts_with_all = FOR_COMMANDS)]
    pub(crate) detach: bool,

    /// Keep a detached lock for another --ttl from now
    #[arg(long, value_name = "ID", value_parser = hold_id)]
    #[arg(conflicts_with_all = FOR_COMMANDS, conflicts_with_all = FOR_ACQUIRING)]
    pub(crate) renew: Option<HoldId>,

    /// Exit code if the lock is not available
    #[arg(long, value_name = "CODE", default_value_t = 75, value_parser = number(0..=u8::MAX))]
    pub(crate) conflict_exit_code: u8,

    /// Exit code if the lock is lost while COMMAND runs, or before --renew
    #[arg(long, value_name = "CODE", default_value_t = 76, value_parser = number(0..=u8::MAX))]
    pub(crate) lost_exit_code: u8,

    /// Print events on stderr as text for people, or as one JSON object per line; the result of --detach
    /// and --renew goes to stdout
    #[arg(long = "output", value_enum, default_value_t = Format::Human)]
    pub(crate) format: Format,

    #[command(flatten)]
    pub(crate) target: AgentTarget,

    /// Command to run, with its arguments
    #[arg(value_name = "COMMAND", last = true, required_unless_present_any = ["detach", "renew"])]
    pub(crate) command: Vec<OsString>,

    #[command(flatten)]
    pub(crate) job: JobFlags,
}

#[derive(Args)]
#[command(override_usage = "\
roundelay unlock [OPTIONS] <NAME> <ID>
       roundelay unlock [OPTIONS] <NAME> --break [--fence <N>]")]
#[command(after_help = "\
Examples:
  roundelay unlock deploy \"$id\"      release the lock of `lock --detach`
  roundelay unlock deploy --break    stop its holder, wherever it runs

Both work on any machine. `roundelay locks` shows the id of a detached lock.

With --break, the command of the holder is stopped, and learns who broke its lock. The next holder starts only when \
that command has ended, or its deadline has passed. A detached lock has no command to stop: it can no longer be \
renewed, and blocks the lock until it expires or is released with its id.

Exit codes: 0 released or broken, or --break found no such holder; 1 the lock has no holder with this id, or a holder \
cannot be told to stop; 2 invalid usage; 3 no agent, or the agent cannot reach a majority.")]
pub(crate) struct Unlock {
    /// Name of the lock
    #[arg(value_name = "NAME", value_parser = lock_name)]
    pub(crate) name: LockName,

    /// Id that `roundelay lock --detach` has printed
    #[arg(value_name = "ID", value_parser = hold_id, required_unless_present = "breaks")]
    pub(crate) id: Option<HoldId>,

    /// Stop all holders of the lock, and wait up to 15 seconds for their commands to end
    #[arg(long = "break", conflicts_with = "id")]
    pub(crate) breaks: bool,

    /// Stop only the holder with this fencing token, which `roundelay locks` shows, and not the next one
    #[arg(long, value_name = "N", requires = "breaks", conflicts_with = "id")]
    #[arg(value_parser = number(0..=u64::MAX))]
    pub(crate) fence: Option<u64>,

    #[command(flatten)]
    pub(crate) call: Call,
}

#[derive(Args)]
#[command(after_help = "\
Examples:
  roundelay holds
  roundelay holds --output json

A hold is a lock that all members store, so it outlives the agent that granted it.")]
pub(crate) struct Holds {
    #[command(flatten)]
    pub(crate) call: Call,
}

/// Parses a time to live, which can be as long as a period.
fn ttl(text: &str) -> Result<Duration, String> {
    let ttl = time(text).or_else(|_| period(text)).ok().filter(|ttl| TTLS.contains(ttl));
    ttl.ok_or_else(|| "use a time from 2s to 366d, such as 45s, 30m or 1h30m".into())
}

fn hold_id(text: &str) -> Result<HoldId, String> {
    text.trim().parse().map_err(|error| {
        format!("{error}; use the one that `roundelay lock --detach` has printed, or see `roundelay locks`")
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Command, parser};

    fn parse(flags: &str) -> Option<Command> {
        let words = ["roundelay", "lock", "a"].into_iter().chain(flags.split_whitespace());
        parser::parse(&words.map(OsString::from).collect::<Vec<_>>()).ok()
    }

    #[test]
    fn only_detach_and_renew_need_no_command() {
        for flags in [
            "--ttl 2s -- true",
            "--ttl 366d --detach --try --shared --note x",
            "--renew 000000000000beef",
        ] {
            assert!(parse(flags).is_some(), "{flags}");
        }
        for flags in [
            "",
            "--",
            "--ttl 1m",
            "--detach",
            "--ttl 1.9s --detach",
            "--ttl 367d --detach",
            "--renew=",
        ] {
            assert!(parse(flags).is_none(), "{flags}");
        }
    }

    #[test]
    fn flags_without_effect_are_refused() {
        for flags in ["-- true", "--every 1h", "--grace 1s", "--close", "--quiet"] {
            assert!(parse(&format!("--ttl 1m --detach {flags}")).is_none(), "{flags}");
        }
        for flags in ["-- true", "--close", "--ttl 1m", "--detach", "--note x", "--shared"] {
            assert!(parse(&format!("--renew 000000000000beef {flags}")).is_none(), "{flags}");
        }
    }
}
