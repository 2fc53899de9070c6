//! Subscriptions, handlers, files and streams, through agents.

mod content;
mod handlers;
mod members;
mod places;
mod streams;

use crate::process::{Dir, Ended, Process, SOON, finish, free_ports};
use serde_json::Value;
use std::{
    fs, thread,
    time::{Duration, Instant},
};

/// Agents named `web0`, `web1` and so on. The first ones are members, and the others observers.
struct Fleet {
    agents: Vec<Process>,
    ports: Vec<u16>,
    members: usize,
    dir: Dir,
}

impl Fleet {
    fn new(members: usize, observers: usize) -> Self {
        let ports = (0..members + observers).map(|_| free_ports::<1>()[0]).collect();
        let mut fleet = Self { agents: Vec::new(), ports, members, dir: Dir::new() };
        for index in 0..members + observers {
            fleet.agents.push(fleet.agent(index));
            until("the group", || fleet.events(index, "status")[0]["quorum"] == true);
        }
        fleet
    }

    fn agent(&self, index: usize) -> Process {
        let mut line = format!("agent --output json --name web{index} --listen {}", self.at(index));
        if index > 0 {
            line = format!("{line} --join {}", self.at(0));
        }
        let role =
            if index < self.members { &format!("--data-dir=web{index}") } else { "--observer" };
        let mut agent = self.start(index, &line, &[role]);
        agent.wait_for("ready");
        agent
    }

    fn at(&self, index: usize) -> String {
        format!("127.0.0.1:{}", self.ports[index])
    }

    fn restart(&mut self, index: usize) {
        self.agents[index] = self.agent(index);
    }

    /// Starts a command at an agent. Arguments that contain spaces go into `more`.
    fn start(&self, index: usize, line: &str, more: &[&str]) -> Process {
        let args: Vec<&str> = line.split(' ').chain(more.iter().copied()).collect();
        let variables = [("ROUNDELAY_AGENT", &*self.at(index)), ("ROUNDELAY_STATE_DIR", "state")];
        Process::start_with(&self.dir, &args, &variables)
    }

    fn listen(&self, index: usize, line: &str) -> Process {
        self.start(index, line, &["--output=json"])
    }

    /// Starts a command whose handler is this script.
    fn handle(&self, index: usize, line: &str, script: &str) -> Process {
        self.start(index, line, &["--output=json", "--exec=sh", "--arg", "-c", "--arg", script])
    }

    fn run(&self, index: usize, line: &str, input: &str) -> Ended {
        finish(self.start(index, line, &[]), input)
    }

    /// Runs a command that has to succeed, and returns its output.
    fn ok(&self, index: usize, line: &str, input: &str) -> String {
        let ended = self.run(index, line, input);
        assert_eq!(ended.code, Some(0), "{line}: {}", ended.stderr);
        ended.stdout
    }

    fn events(&self, index: usize, line: &str) -> Vec<Value> {
        let output = self.ok(index, &format!("{line} --output=json"), "");
        output.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    fn refuses(&self, line: &str, cause: &str) {
        let Ended { code, stderr, .. } = self.run(0, line, "");
        assert!(code == Some(2) && stderr.contains(cause), "{line}: {code:?}: {stderr}");
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.dir.path().join(name)).unwrap_or_default()
    }
}

/// Sends a signal, reads the remaining events, and returns the exit code.
fn end(process: &mut Process, signal: &str) -> Option<i32> {
    process.signal(signal);
    let (code, _) = process.wait_end(SOON);
    process.rest();
    code
}

/// The texts of all messages that were read.
fn texts(process: &Process) -> Vec<&str> {
    process.seen.iter().filter_map(|(_, event)| event["text"].as_str()).collect()
}

/// Lines with the numbers from 1.
fn numbers(count: usize) -> String {
    (1..=count).map(|number| number.to_string() + "\n").collect()
}

/// The size of a test, which this variable can change.
fn size(variable: &str, default: usize) -> usize {
    std::env::var(variable).map_or(default, |size| size.parse().unwrap())
}

fn until(what: &str, mut is_done: impl FnMut() -> bool) {
    let deadline = Instant::now() + SOON;
    while !is_done() {
        assert!(Instant::now() < deadline, "waited too long for {what}");
        thread::sleep(Duration::from_millis(20));
    }
}
