//! Every command that prints, and what it needs to run.

use super::run::Stream;
use crate::harness::Group;

/// The size of the value `big`, which exceeds any pipe.
pub(super) const BIG: usize = 900_000;

/// The commands without a row. They need many processes or seconds, and print through the same
/// function as the other benchmarks.
pub(super) const TOO_SLOW: [&str; 4] =
    ["bench agent", "bench fleet", "bench gossip", "bench holds"];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// The command ends by itself, with or without a reader.
    Ends,
    /// It ends by itself, and fails without a reader.
    NeedsReader,
    /// It only prints, until it is stopped. SIGTERM gives this exit code.
    Follows(Option<i32>),
    /// It has other work, until it is stopped.
    Serves,
}

/// Starts the agents for one run, and returns them with the words that the command needs.
type Prepare = fn() -> (Group, String);

pub(super) struct Row {
    pub(super) line: &'static str,
    /// A text near the end of the output.
    pub(super) ending: &'static str,
    pub(super) kind: Kind,
    pub(super) stream: Stream,
    pub(super) input: &'static str,
    /// Set if the command cannot use the [`shared`] agent.
    pub(super) prepare: Option<Prepare>,
}

fn row(line: &'static str, ending: &'static str) -> Row {
    Row { line, ending, kind: Kind::Ends, stream: Stream::Stdout, input: "", prepare: None }
}

impl Row {
    fn kind(self, kind: Kind) -> Self {
        Self { kind, ..self }
    }

    fn on_stderr(self) -> Self {
        Self { stream: Stream::Stderr, ..self }
    }

    fn input(self, input: &'static str) -> Self {
        Self { input, ..self }
    }

    fn after(self, prepare: Prepare) -> Self {
        Self { prepare: Some(prepare), ..self }
    }
}

/// The slowest rows come first.
pub(super) fn rows() -> Vec<Row> {
    [administration(), programs(), clients(), tools()].into_iter().flatten().collect()
}

/// An agent with a value, messages and a job.
pub(super) fn shared() -> Group {
    let group = Group::joined(1, "");
    group.dir.write("big", "x".repeat(BIG - 3) + "end");
    group.dir.write("empty.toml", "");
    group.dir.write("crontab", "@daily echo hello\n");

    for line in ["set big --file big", "publish news first", "send first"] {
        group.ok(0, line);
    }
    group.ok(0, "lock nightly --every 1h -- true");
    group.ok(0, "lock paused --every 1h -- true");

    group.dir.list(&["p1"], &group.ports[1..]);
    group.dir.start("multicast p1 --no-generate --record p1.rec").pipe("hello\n").ok();
    group
}

fn administration() -> Vec<Row> {
    vec![
        row("force --dead web2", "The new group starts").after(without_majority),
        row("init", "created a new group").after(waiting),
        row("join", "has joined").after(stray),
        row("leave", "has left").after(alone),
        row("leave --drain 1m", "has left").after(alone),
        row("holds", "the group stores"),
        row("doctor --all", "\n").after(alone),
        row("forget --dead", "no agent is dead"),
        row("resize", "\n"),
    ]
}

fn programs() -> Vec<Row> {
    let init = r#"{"src":"c","dest":"n0","body":{"type":"init","msg_id":1,"node_id":"n0","node_ids":["n0"]}}"#;
    vec![
        row("demo --nodes 2 --for 100ms", "0 violations"),
        row("agent --name p1 --machines machines.txt", "").after(listed).kind(Kind::Serves),
        row("tokenring --name p1 --next p1", "p1").input("ring\n").after(listed),
        row("gossip --name p1 --neighbors ''", "last").input("first\nlast\n").after(listed),
        row("multicast p1 --no-generate", "last").input("first\nlast\n").after(listed),
        row("multicast p1 --no-generate --stay", "").after(listed).kind(Kind::Follows(Some(0))),
        row("maelstrom echo", "init_ok").input(init),
    ]
}

fn clients() -> Vec<Row> {
    vec![
        row("lock $ID --output json -- true", "released").on_stderr(),
        row("lock $ID --detach --ttl 1h", "\n").kind(Kind::NeedsReader),
        row("lock held --output json --renew", "renewed").after(holding),
        row("unlock $ID --break", "\n"),
        row("locks", "\n"),
        row("cron --check crontab", "echo hello"),
        row("jobs", "nightly"),
        row("jobs paused --pause", "is paused"),
        row("get big", "xend"),
        row("get * --output json", "big"),
        row("set $ID text --output json", "published"),
        row("publish $ID --output json", "published").input("first\nlast\n"),
        row("send", "\n").input("first\nlast\n"),
        row("subscribe news --last 1 --count 1", "first"),
        row("subscribe news --last 1 --count 1 --as $ID", "first"),
        row("subscribe news --last 1 --count 1 --save $ID", "run"),
        row("subscribe news --last 1 --count 1 --save $ID --as $ID", "run").kind(Kind::NeedsReader),
        row("subscribe news --last 1 --count 1 --exec true --output json", "handled"),
        row("subscribe news --last 1", "").kind(Kind::Follows(None)),
        row("deliveries --from 1 --once", "first"),
        row("chat --plain", "last").input("first\nlast\n"),
        row("status", "web1"),
        row("status --watch", "").kind(Kind::Follows(None)),
        row("members", "web1"),
        row("members --watch --exec true --output json", "").kind(Kind::Serves),
        row("top --once", "nightly"),
    ]
}

fn tools() -> Vec<Row> {
    vec![
        row("bench lock --in-process --nodes 1 --for 50ms --warmup 1ms", "\n"),
        row("bench multicast --in-process --nodes 1 --count 10", "\n"),
        row("sim run --seed 1 --nodes 2 --storm 1s --quiet", "guarantees held"),
        row("sim sweep --seeds 0..1 --nodes 1 --protocol lock", "guarantees held"),
        row("sim replay p1.rec", "guarantees held"),
        row("sim gossip --nodes 10 --rumors 1", "\n"),
        row("sim fleet --machines 20", "\n"),
        row("sim story", "lost-holder"),
        row("sim play --port 0", "").kind(Kind::Serves),
        row("trace export p1.rec", "hello"),
        row("key generate $ID.key", "can join").on_stderr(),
        row("config show --config empty.toml", "\n"),
        row("completions bash", "complete"),
        row("man lock", "VERSION"),
        row("--help", "agent"),
        row("--version", "roundelay"),
    ]
}

fn alone() -> (Group, String) {
    (Group::joined(1, ""), String::new())
}

/// An agent that waits for `init`, because it advertises a name on a network.
fn waiting() -> (Group, String) {
    let mut group = Group::new(1);
    group.start(0, "--data-dir $NAME --insecure --advertise node.invalid").wait_for("ready");
    (group, String::new())
}

/// No agent, but a list with the node `p1`.
fn listed() -> (Group, String) {
    let group = Group::new(1);
    group.dir.list(&["p1"], &group.ports);
    (group, String::new())
}

fn holding() -> (Group, String) {
    let group = Group::joined(1, "");
    let id = group.ok(0, "lock held --detach --ttl 1h");
    (group, id)
}

fn without_majority() -> (Group, String) {
    let mut group = Group::new(2);
    group.join(1, "");
    group.join(0, "");
    group.kill(&[1]);
    group[0].find_quorum("lost");
    (group, String::new())
}

fn stray() -> (Group, String) {
    let mut group = Group::joined(1, "");
    group.remove(0).stop();
    group.join(1, "");

    let flags = format!("--data-dir $NAME --join {}", group.address(1));
    group.start(0, &flags).wait_error("roundelay join");
    (group, String::new())
}
