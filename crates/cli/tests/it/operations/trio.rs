//! Three agents without data directories, and commands that run through them.

use crate::process::{Dir, Ended, Process, SOON, finish, free_ports, wait_until};
use serde_json::Value;
use std::fs;

/// A script that notes its start, and runs until the test creates the file `go`. It ends with the test's directory, too.
pub(super) const UNTIL_GO: &str =
    "echo started >> ran; while [ -e ran ] && [ ! -e go ]; do sleep 0.05; done";

pub(super) struct Trio {
    pub(super) agents: Vec<Process>,
    /// The fourth one is for an observer.
    pub(super) ports: [u16; 4],
    pub(super) dir: Dir,
}

impl Trio {
    pub(super) fn start() -> Self {
        let mut trio = Self { agents: Vec::new(), ports: free_ports(), dir: Dir::new() };
        // With a directory, the first agent does not wait for commands of an earlier instance.
        trio.agents.push(trio.agent(0, &["--data-dir", "first"]));
        for at in 1..3 {
            trio.wait_whole();
            trio.agents.push(trio.agent(at, &["--join", &trio.address(0)]));
        }
        trio.wait_whole();
        trio
    }

    pub(super) fn agent(&self, at: usize, more: &[&str]) -> Process {
        let (name, listen) = (format!("web{}", at + 1), self.address(at));
        let args =
            ["agent", "--name", &name, "--listen", &listen, "--drain", "1h", "--output", "json"];
        let mut agent = Process::start(&self.dir, &[&args, more].concat());
        agent.wait_for("ready");
        agent
    }

    /// Starts an agent again, without any memory, once it has left.
    pub(super) fn start_again(&mut self, at: usize) {
        assert_eq!(self.agents[at].wait_end(SOON).0, Some(0));
        self.agents[at] = self.agent(at, &["--join", &self.address((at + 1) % 3)]);
        self.wait_whole();
    }

    fn wait_whole(&mut self) {
        let count = self.agents.len();
        wait_until("one view of all", || {
            self.agents.iter_mut().for_each(Process::drain);
            let views: Vec<_> = self.agents.iter().map(|agent| agent.all("view").pop()).collect();
            let is_whole = |view: &Value| view["members"].as_array().unwrap().len() == count;
            views[0].is_some_and(is_whole) && views.iter().all(|view| *view == views[0])
        });
    }

    pub(super) fn address(&self, at: usize) -> String {
        format!("127.0.0.1:{}", self.ports[at])
    }

    /// Starts a command. A script follows its words after ` -- `.
    pub(super) fn spawn(&self, at: usize, line: &str) -> Process {
        let (words, script) =
            line.split_once(" -- ").map_or((line, None), |(words, script)| (words, Some(script)));
        let script = script.into_iter().flat_map(|script| ["--", "sh", "-c", script]);
        let args: Vec<&str> = words.split(' ').chain(script).collect();
        Process::start_with(&self.dir, &args, &[("ROUNDELAY_AGENT", &self.address(at))])
    }

    /// Runs a command, and expects this exit code and this text.
    #[track_caller]
    pub(super) fn expect(&self, at: usize, line: &str, code: i32, text: &str) {
        ends(self.spawn(at, line), code, text);
    }

    /// Repeats a command until it prints this text.
    pub(super) fn wait_shown(&self, at: usize, line: &str, text: &str) {
        wait_until(text, || finish(self.spawn(at, line), "").stdout.contains(text));
    }

    /// Starts a command, and waits until its script has noted its start.
    pub(super) fn hold(&self, at: usize, line: &str) -> Process {
        let (before, process) = (self.runs(), self.spawn(at, line));
        wait_until("the start of the script", || self.runs() > before);
        process
    }

    /// How many scripts have noted their start.
    pub(super) fn runs(&self) -> usize {
        fs::read_to_string(self.dir.path().join("ran")).unwrap_or_default().lines().count()
    }
}

/// Expects that a command ends with this exit code, and has printed this text.
#[track_caller]
pub(super) fn ends(process: Process, expected: i32, text: &str) {
    let Ended { code, stdout, stderr } = finish(process, "");
    let said = stdout + &stderr;
    assert!(
        code == Some(expected) && said.contains(text),
        "not {expected} and {text:?}: {code:?}, {said}"
    );
}
