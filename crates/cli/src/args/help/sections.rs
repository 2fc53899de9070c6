//! Sorts the flags of each command under headings, and chooses those that `-h` shows.
//!
//! Attributes cannot do that: commands share their flags, and rank them differently.

use clap::{Arg, Command};

/// A heading, the flags below it in `-h`, and those that `--help` adds.
type Section = (&'static str, &'static [&'static str], &'static [&'static str]);

/// The flags of every command that uses an agent.
pub(crate) const CONNECTION: Section =
    ("Connection", &[], &["agent", "group-key", "ca", "cert", "cert-key"]);

const LOCK: &[Section] = &[
    ("Waiting", &["try", "timeout"], &[]),
    ("Sharing", &["shared", "permits"], &[]),
    ("Command", &["note", "time-limit", "close"], &["grace", "ttl"]),
    (
        "Jobs",
        &["schedule", "repeat", "every", "now"],
        &["timezone", "max-delay", "job", "attempts", "retry-delay", "keep-output", "quiet"],
    ),
    ("Without a command", &["detach", "renew"], &[]),
    ("Results", &[], &["output", "conflict-exit-code", "lost-exit-code", "skipped-exit-code"]),
];

const AGENT: &[Section] = &[
    (
        "Group",
        &["name", "listen", "join"],
        &["advertise", "expect", "founders", "zone", "observer"],
    ),
    ("Storage", &["data-dir", "dev"], &["history-size", "history-age", "durable", "in-memory"]),
    ("Security", &["group-key"], &["ca", "cert", "cert-key", "insecure"]),
    ("Access", &[], &["allow-user", "public-metrics", "socket", "socket-mode", "socket-only"]),
    ("Locks", &[], &["lease", "drain", "fence-above"]),
    ("Logs", &[], &["log", "log-format", "output"]),
];

const SUBSCRIBE: &[Section] = &[
    ("Start", &["as", "since", "last"], &["state-dir"]),
    STOP,
    OUTPUT,
    ("Handler", &["exec", "arg"], &["exec-timeout", "retries", "on-failure", "parallel"]),
];

const DELIVERIES: &[Section] = &[("Start", &["as", "from"], &["state-dir"]), STOP, OUTPUT, HANDLER];

const VALUE: Section = ("Value", &["retain", "remove"], &["if-version", "if-absent", "local"]);

const STOP: Section = ("Stop", &["once", "count", "timeout"], &[]);
const OUTPUT: Section = ("Output", &["output", "raw", "save"], &[]);
const HANDLER: Section = ("Handler", &["exec", "arg"], &["exec-timeout", "retries", "on-failure"]);

const NETWORK: Section =
    ("Network", &["listen", "group-key", "insecure"], &["ca", "cert", "cert-key"]);
const SCRIPTS: Section = ("Scripts", &[], &["output", "stay", "record"]);
const FAILURES: Section = ("Failures", &[], &["lease", "data-dir", "durable", "evict-slow"]);

const PLACEMENT: Section =
    ("Placement", &[], &["in-process", "own-thread", "pin", "node", "group"]);
const SECURITY: Section =
    ("Security", &[], &["tls", "group-key", "ca", "cert", "cert-key", "insecure"]);

const PHASES: Section =
    ("Phases", &[], &["settle", "idle", "count", "gap", "window", "for", "burst"]);

const SIM_GOSSIP: &[Section] = &[
    ("Rumors", &[], &["k", "rumors", "every", "senders", "payload", "patience"]),
    ("Links", &[], &["latency", "loss", "datagrams", "partition", "deaf"]),
    ("Nodes", &[], &["kill", "silence", "standstill", "join", "churn"]),
];

/// The sections of the command with this full name. Its other flags are under "Options".
fn sections(name: &str) -> &'static [Section] {
    match name {
        "lock" => LOCK,
        "agent" => AGENT,
        "subscribe" => SUBSCRIBE,
        "deliveries" => DELIVERIES,
        "publish" => &[VALUE],
        "members" => &[HANDLER],
        "tokenring" | "gossip" => &[NETWORK, SCRIPTS],
        "multicast" => &[NETWORK, FAILURES, SCRIPTS],
        "bench lock" | "bench multicast" => &[PLACEMENT, SECURITY],
        "bench gossip" => &[PHASES],
        "sim gossip" => SIM_GOSSIP,
        _ => &[],
    }
}

/// Arranges the flags of a command and its subcommands. `parent` is empty at the top level.
pub(super) fn arrange(mut command: Command, parent: &str) -> Command {
    let name = format!("{parent} {command}");
    let connection = find(&command, "agent").map(|_| &CONNECTION);

    for (heading, everyday, rare) in sections(name.trim()).iter().chain(connection) {
        for (order, flag) in everyday.iter().chain(*rare).enumerate() {
            let id = find(&command, flag).expect("the command has this flag").get_id().clone();
            // This also moves the flag to the end, which puts the headings in order.
            command = command.mut_arg(id, |arg| {
                arg.help_heading(*heading).display_order(order).hide_short_help(rare.contains(flag))
            });
        }
    }
    command.mut_subcommands(|inner| arrange(inner, &name))
}

fn find<'a>(command: &'a Command, flag: &str) -> Option<&'a Arg> {
    command.get_arguments().find(|arg| arg.get_long() == Some(flag))
}
