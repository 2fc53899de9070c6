//! Three processes of one group, each with a data directory of its name.

use crate::process::{Dir, Ended, Process, SOON, finish, free_ports};
use serde::Deserialize;
use serde_json::Value;
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

pub(crate) const NAMES: [&str; 3] = ["web1", "web2", "web3"];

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
    pub(crate) dir: Dir,
    kind: Kind,
    program: PathBuf,
    /// Flags for each of them.
    flags: Vec<String>,
    ports: [u16; 3],
    /// Whether each run is recorded, and how many runs there were.
    recordings: Option<usize>,
    /// By member; none if it does not run.
    processes: [Option<Process>; 3],
}

impl Trio {
    /// Nothing runs yet. What is in `dir` already is used.
    pub(crate) fn new(dir: Dir, kind: Kind, program: &Path, flags: &[String]) -> Self {
        let ports = free_ports();
        let places: Vec<(&str, u16)> = NAMES.into_iter().zip(ports).collect();
        dir.machines(&places);
        dir.peers(&places);
        let (program, flags) = (program.to_owned(), flags.to_vec());
        Self { dir, kind, program, flags, ports, recordings: None, processes: [None, None, None] }
    }

    /// Records each run in a file `NAME-NUMBER.rec`.
    pub(crate) fn recorded(mut self) -> Self {
        self.recordings = Some(0);
        self
    }

    pub(crate) fn address(&self, member: usize) -> String {
        format!("127.0.0.1:{}", self.ports[member])
    }

    pub(crate) fn port(&self, member: usize) -> u16 {
        self.ports[member]
    }

    /// Starts a member. An agent can join another one.
    pub(crate) fn start(&mut self, member: usize, join: Option<usize>) {
        let (name, listen) = (NAMES[member], self.address(member));
        let mut args = match self.kind {
            Kind::Agent => vec!["agent", "--name", name, "--listen", &listen],
            Kind::Tokenring => {
                let next = NAMES[(member + 1) % NAMES.len()];
                vec!["tokenring", "--name", name, "--next", next]
            }
            Kind::Multicast => vec!["multicast", name, "--no-generate"],
        };
        args.extend(["--data-dir", name, "--output", "json"]);
        args.extend(self.flags.iter().map(String::as_str));
        let join = join.map(|other| self.address(other));
        args.extend(join.iter().flat_map(|address| ["--join", address]));
        let record = self.recordings.as_mut().map(|runs| {
            *runs += 1;
            format!("{name}-{runs}.rec")
        });
        args.extend(record.iter().flat_map(|file| ["--record", file]));
        let process = Process::start_program(&self.program, &self.dir, &args, &[]);
        self.processes[member] = Some(process);
    }

    /// Starts an agent that takes part without being a member.
    pub(crate) fn start_observer(&mut self, member: usize, join: usize) {
        self.flags.push("--observer".into());
        self.start(member, Some(join));
        self.flags.pop();
    }

    /// Starts all again that were in a group before.
    pub(crate) fn start_again(&mut self) {
        self.correct_places();
        (0..NAMES.len()).for_each(|member| self.start(member, None));
    }

    /// Where the others are stands in a file that people may correct.
    pub(crate) fn correct_places(&self) {
        for name in NAMES {
            let path = self.dir.path().join(name).join("members.txt");
            let Ok(text) = fs::read_to_string(&path) else { continue };
            let lines = text.lines().map(|line| {
                let (name, _) = line.split_once(' ').unwrap();
                let member = NAMES.iter().position(|known| *known == name).unwrap();
                format!("{name} {}\n", self.address(member))
            });
            fs::write(&path, lines.collect::<String>()).unwrap();
        }
    }

    pub(crate) fn at(&mut self, member: usize) -> &mut Process {
        self.processes[member].as_mut().expect("it runs")
    }

    /// Waits until all that run are in one view.
    pub(crate) fn wait_all(&mut self) {
        let count = self.processes.iter().flatten().count();
        for process in self.processes.iter_mut().flatten() {
            process.read_until("a view of all", |process| {
                let view = process.all("view").last().map(|view| field(view, "members").clone());
                view.is_some_and(|members| members.as_array().unwrap().len() == count)
            });
        }
    }

    /// Sends this signal to all of these members, and waits for their end.
    pub(crate) fn end(&mut self, members: &[usize], signal: &str) {
        let mut ended: Vec<Process> =
            members.iter().map(|member| self.processes[*member].take().expect("it runs")).collect();
        for process in &ended {
            process.signal(signal);
        }
        for process in &mut ended {
            process.wait_end(SOON);
        }
    }

    /// Ends all, one after the other.
    pub(crate) fn stop(&mut self) {
        for process in self.processes.iter_mut().filter_map(Option::take).collect::<Vec<_>>() {
            let mut process = process;
            process.signal("TERM");
            assert_eq!(process.wait_end(SOON).0, Some(0), "{}", process.rest());
        }
    }

    /// Kills all at once.
    pub(crate) fn kill(&mut self) {
        self.processes.iter().flatten().for_each(|process| process.signal("KILL"));
        for mut process in self.processes.iter_mut().filter_map(Option::take) {
            process.wait_end(SOON);
        }
    }

    /// Starts a command that talks to an agent.
    pub(crate) fn begin(&self, member: usize, args: &[&str]) -> Process {
        let address = self.address(member);
        let variables = [("ROUNDELAY_AGENT", address.as_str())];
        Process::start_program(&self.program, &self.dir, args, &variables)
    }

    /// What such a command prints if it succeeds.
    pub(crate) fn get(&self, member: usize, args: &[&str]) -> String {
        let Ended { code, stdout, stderr } = finish(self.begin(member, args), "");
        assert_eq!(code, Some(0), "{args:?}: {stderr}");
        stdout.trim().to_owned()
    }

    /// Gets the lock, gives it back, and returns its fence.
    pub(crate) fn lock(&mut self, member: usize, name: &str, more: &[&str]) -> u64 {
        if self.kind == Kind::Agent {
            let command = ["--", "sh", "-c", "echo $ROUNDELAY_FENCE"];
            return self.get(member, &[&["lock", name], more, &command].concat()).parse().unwrap();
        }
        self.at(member).say("lock");
        let acquired = self.at(member).wait_for("acquired");
        let fence = field(&acquired, "fence").as_u64().unwrap();
        self.at(member).say("unlock");
        self.at(member).wait_for("released");
        fence
    }

    /// Sends a text, and returns its position.
    pub(crate) fn send(&mut self, member: usize, text: &str) -> u64 {
        if self.kind == Kind::Agent {
            return self.get(member, &["send", text]).parse().unwrap();
        }
        self.at(member).say(text);
        let delivered = self.at(member).wait("its delivery", |event| {
            event["event"] == "delivered" && field(event, "text") == text
        });
        field(&delivered, "position").as_u64().unwrap()
    }

    /// The texts that a member has, by position, up to this one.
    pub(crate) fn texts(&mut self, member: usize, last: u64) -> BTreeMap<u64, String> {
        let args = ["deliveries", "--from", "1", "--output", "json"];
        let mut reader = (self.kind == Kind::Agent).then(|| self.begin(member, &args));
        let process = reader.as_mut().unwrap_or_else(|| self.at(member));
        process.read_until("the last text", |process| {
            process.all("delivered").last().is_some_and(|event| field(event, "position") == last)
        });
        let texts = process.all("delivered").into_iter().map(|event| {
            let text = field(event, "text").as_str().unwrap().to_owned();
            (field(event, "position").as_u64().unwrap(), text)
        });
        texts.collect()
    }
}
