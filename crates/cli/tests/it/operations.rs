//! Operating agents: command line, files, deployment and faults.

mod bootstrap;
mod calls;
mod certificates;
mod crowd;
mod deploy;
mod doctor;
mod drain;
mod foreign;
mod gone;
mod holders;
mod jobs;
mod killed;
mod leaving;
mod left;
mod machines;
mod manual;
mod observer;
mod outcomes;
mod python;
mod ready;
mod release;
mod rotation;
mod settings;
mod split;
mod stopped;
mod strangers;
mod systemd;
mod trio;
mod unread;
mod upgrade;
mod walk;

use crate::process::{Dir, Process, SOON, all_leave, free_ports, is_there};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::time::Instant;

/// Two agents in one group.
struct Pair {
    dir: Dir,
    agents: [Process; 2],
    ports: [u16; 2],
}

impl Pair {
    /// Starts the agents, each with a data directory.
    fn start() -> Self {
        Self::with_lease("5s")
    }

    fn with_lease(lease: &str) -> Self {
        let dir = Dir::new();
        let ports = free_ports();
        let founder = Self::agent(&dir, 0, ports, &["--lease", lease]);
        let join = ["--join", &format!("127.0.0.1:{}", ports[0])];
        let joiner = Self::agent(&dir, 1, ports, &join);
        Self { dir, agents: [founder, joiner], ports }
    }

    fn agent(dir: &Dir, index: usize, ports: [u16; 2], more: &[&str]) -> Process {
        let (name, listen) = (["web1", "web2"][index], format!("127.0.0.1:{}", ports[index]));
        let args = ["agent", "--output", "json", "--name", name, "--listen", &listen];
        let args = [&args[..], &["--data-dir", name], more].concat();
        let mut agent = Process::start(dir, &args);
        agent.wait_for("view");
        agent
    }

    /// Restarts an agent that has exited.
    fn start_again(&mut self, index: usize) {
        self.agents[index] = Self::agent(&self.dir, index, self.ports, &[]);
    }

    fn at(&self, index: usize) -> String {
        format!("127.0.0.1:{}", self.ports[index])
    }

    fn leave(mut self) {
        for agent in &self.agents {
            agent.signal("TERM");
        }
        all_leave(&mut self.agents);
    }
}

/// Waits for a line with this text.
fn read_until(agent: &mut Process, text: &str) -> String {
    let deadline = Instant::now() + SOON;
    loop {
        let (_, line) = agent.line(deadline).expect("it goes on");
        if line.contains(text) {
            return line;
        }
    }
}

/// Raises the limit of open files for this process and its children. Returns the new limit.
fn allow_files(wanted: usize) -> usize {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let allowed = maximum.map_or(wanted as u64, |most| most.min(wanted as u64));
    if current.is_some_and(|current| current < allowed) {
        setrlimit(Resource::Nofile, Rlimit { current: Some(allowed), maximum }).unwrap();
    }
    usize::try_from(allowed).unwrap()
}
