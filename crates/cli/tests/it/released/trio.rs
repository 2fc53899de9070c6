//! Up to three nodes of any version and any kind, each with a data directory of its name.

use crate::harness::{Dir, Group};
use serde::Deserialize;
use serde_json::Value;
use std::{collections::BTreeMap, path::Path};

pub(crate) const NAMES: [&str; 3] = ["web1", "web2", "web3"];

/// The flags that make an agent of any version lose its ordered messages in a restart.
pub(crate) const NOT_DURABLE: &str =
    concat!("--config '", env!("CARGO_MANIFEST_DIR"), "/tests/it/released/not-durable.toml'");

/// Returns a field of an event, or panics with its name.
pub(crate) fn field<'a>(event: &'a Value, name: &str) -> &'a Value {
    event.get(name).unwrap_or_else(|| panic!("removed: field {name:?} of {event}"))
}

/// The program that each of the three runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Kind {
    Agent,
    Tokenring,
    Multicast,
}

impl Kind {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Agent => "agent",
            Self::Tokenring => "tokenring",
            Self::Multicast => "multicast",
        }
    }
}

pub(crate) struct Trio {
    pub(crate) group: Group,
    pub(crate) kind: Kind,
    /// The flags of every node. `$RUN` stands for a number that grows with every start.
    flags: String,
    runs: usize,
}

impl Trio {
    /// Prepares the nodes in a directory that may contain their data, and starts nothing.
    pub(crate) fn new(dir: Dir, kind: Kind, program: &Path, flags: &str) -> Self {
        let group = Group { dir, program: program.into(), ..Group::new(3) };
        group.list(3);
        Self { group, kind, flags: flags.into(), runs: 0 }
    }

    /// Starts two agents, of which the second joins the first.
    pub(crate) fn pair(program: &Path, flags: &str) -> Self {
        let mut trio = Self::new(Dir::new(), Kind::Agent, program, flags);
        (0..2).for_each(|member| trio.join(member));
        trio
    }

    /// Starts an agent that joins the running ones, and waits for a view of all.
    pub(crate) fn join(&mut self, member: usize) {
        self.group.join(member, &format!("--data-dir $NAME {}", self.flags));
    }

    /// Starts these nodes without waiting for them. They find their peers in files.
    pub(crate) fn start(&mut self, members: &[usize]) {
        for &member in members {
            update_addresses(&self.group, member);
            self.runs += 1;
            let line = match self.kind {
                Kind::Agent => self.group.agent_line(member, ""),
                Kind::Tokenring => {
                    format!("tokenring --name $NAME --next {}", NAMES[(member + 1) % 3])
                }
                Kind::Multicast => "multicast $NAME --no-generate".into(),
            };
            let flags = self.flags.replace("$RUN", &self.runs.to_string());
            self.group.start_line(member, &format!("{line} --data-dir $NAME {flags}"));
        }
    }

    /// Stops all nodes, one after the other.
    pub(crate) fn stop(&mut self) {
        while let Some((_, mut node)) = self.group.nodes.pop_first() {
            node.stop();
        }
    }

    /// Acquires and releases a lock, and returns the fencing token.
    pub(crate) fn lock(&mut self, member: usize, name: &str) -> u64 {
        if self.kind == Kind::Agent {
            let flags = match name {
                "catalog" => "--shared",
                "gpu" => "--permits 2",
                _ => "",
            };
            return self.group.fence(member, &format!("{name} {flags}"));
        }
        let node = &mut self.group[member];
        node.say("lock");
        let fence = field(&node.wait_for("acquired"), "fence").as_u64().unwrap();
        node.say("unlock");
        node.wait_for("released");
        fence
    }

    /// Sends a text, and returns its position.
    pub(crate) fn send(&mut self, member: usize, text: &str) -> u64 {
        if self.kind == Kind::Agent {
            return self.group.ok(member, &format!("send '{text}'")).trim().parse().unwrap();
        }
        self.group[member].say(text);
        field(&self.group[member].find_message(text), "position").as_u64().unwrap()
    }

    /// The texts that a member has delivered up to this position, by position.
    pub(crate) fn texts(&mut self, member: usize, last: u64) -> BTreeMap<u64, String> {
        let read = || self.group.spawn(member, "deliveries --from 1 --output json");
        let mut reader = (self.kind == Kind::Agent).then(read);
        let process = reader.as_mut().unwrap_or_else(|| &mut self.group[member]);
        process.find("the last text", |it| {
            it["event"] == "delivered" && field(it, "position") == last
        });
        let texts = process.all("delivered").into_iter().map(|event| {
            let text = field(event, "text").as_str().unwrap().to_owned();
            (field(event, "position").as_u64().unwrap(), text)
        });
        texts.collect()
    }
}

/// Writes the current addresses into the `members.txt` of a node, as an operator would.
pub(crate) fn update_addresses(group: &Group, member: usize) {
    let path = format!("{}/members.txt", Group::name(member));
    let text = group.dir.read(&path);
    let lines = text.lines().map(|line| {
        let (name, _) = line.split_once(' ').unwrap();
        let index = (0..group.ports.len()).find(|index| Group::name(*index) == name).unwrap();
        format!("{name} {}\n", group.address(index))
    });
    if !text.is_empty() {
        group.dir.write(&path, lines.collect::<Vec<_>>().concat());
    }
}
