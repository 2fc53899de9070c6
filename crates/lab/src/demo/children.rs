//! Starts the processes of the demo, reads their events and stops them.

use super::{network::Network, tour};
use crate::{args::demo::Demo, machine, node_name};
use anyhow::{Context, bail};
use roundelay_program::output::QuorumState;
use rustix::process::{Pid, Signal, kill_process};
use serde::Deserialize;
use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    pin::pin,
    process::Stdio,
    time::Duration,
};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    process::{Child, ChildStdout, Command},
    sync::mpsc,
    time::timeout,
};

/// The capacity of the event queue. When it is full, the processes have to wait.
const QUEUE_LEN: usize = 1024;
/// The time limit for a process to leave the group.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(15);
/// The time limit after SIGTERM.
const TERMINATE_TIMEOUT: Duration = Duration::from_secs(1);

/// The report of a failed process has this many of the last lines of its log.
const LOG_LINES: usize = 5;

/// The JSON lines of a node that the demo uses. See [`Report`](roundelay_program::output::Report).
#[derive(Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub(super) enum Event {
    /// The node is in a group with these members.
    View { members: Vec<String> },
    /// The node lost or regained its quorum.
    Quorum { state: QuorumState },
    /// The node received a rumor.
    Rumor { origin: String, sequence: u64, hops: u32, text: String },
    /// The node delivered an ordered message.
    Delivered { position: u64, sender: String, sequence: u64, text: String },
    /// A peer became reachable or unreachable.
    Peer { name: String, state: String },
    /// The node has stopped working, after sending this many rumors and messages.
    Rested { rumors: u64, messages: u64 },
    /// The user has pressed Next on the page of the node.
    Next { chapter: usize },
    /// The node found a violated guarantee, or printed a line that is not JSON.
    Violation { what: String },
    /// The node has a problem.
    Error { message: String },
    #[serde(other)]
    Other,
}

/// The index of a node and its event, which is `None` after the node has exited.
type NodeEvent = (usize, Option<Event>);

/// All processes of the demo.
pub(super) struct Children {
    nodes: Vec<Node>,
    pub(super) addresses: Vec<String>,
    events: mpsc::Receiver<NodeEvent>,
    /// The network between them, if it can be partitioned.
    pub(super) network: Option<Network>,
}

struct Node {
    process: Child,
    killed: bool,
    /// The file with its error output. An agent writes advice for operators there, which matters only after a failure.
    log: PathBuf,
}

impl Children {
    /// Starts the processes on free loopback ports. With `gently`, they work slowly enough for
    /// people to follow.
    pub(super) fn start(args: &Demo, dir: &Path, gently: bool) -> anyhow::Result<Self> {
        let program = std::env::current_exe().context("cannot find this program")?;
        let addresses = machine::free_addresses(args.nodes.into())?;
        let network = args.tour.then(|| Network::start(&addresses)).transpose()?;
        let entry = |(index, address): (usize, &String)| format!("{}={address}", node_name(index));
        let list = |addresses: &[String]| {
            addresses.iter().enumerate().map(entry).collect::<Vec<_>>().join(",")
        };
        let group = list(&addresses);
        let (sender, events) = mpsc::channel(QUEUE_LEN);
        let mut nodes = Vec::new();
        for index in 0..addresses.len() {
            let name = node_name(index);
            // An earlier attempt may have left a group with other addresses.
            drop(fs::remove_dir_all(dir.join(&name)));
            let log = dir.join(format!("{name}.log"));

            let mut command = Command::new(&program);
            command.stderr(File::create(&log).context("cannot create a log file")?);
            command.args(["demo-node", "--name", &name, "--group", &group, "--dir"]).arg(dir);
            if let Some(network) = &network {
                let lease = format!("{}s", tour::LEASE.as_secs());
                command.args(["--reach", &list(&network.addresses[index]), "--lease", &lease]);
            }
            if let Some(record) = &args.record {
                command.arg("--record").arg(record.join(format!("{name}.rec")));
            }
            command.args(gently.then_some("--gently")).stdin(Stdio::piped()).stdout(Stdio::piped());
            // Ctrl-C at the terminal reaches only the demo, which then stops the others. If the
            // demo dies, their input ends and they exit.
            command.process_group(0).kill_on_drop(true);
            let mut process = command.spawn().context("cannot start a process")?;
            let stdout = process.stdout.take().expect("the output is a pipe");
            tokio::spawn(forward_events(index, stdout, sender.clone()));
            nodes.push(Node { process, killed: false, log });
        }
        Ok(Self { nodes, addresses, events, network })
    }

    /// Waits until every node is in the group.
    pub(super) async fn wait_for_group(&mut self) -> anyhow::Result<()> {
        let mut joined = vec![false; self.nodes.len()];
        while joined.contains(&false) {
            match self.next().await {
                (node, Some(Event::View { .. })) => joined[node] = true,
                (node, Some(Event::Error { message })) => bail!("{}: {message}", node_name(node)),
                (node, None) => bail!(
                    "{} ended by itself{}",
                    node_name(node),
                    last_lines(&self.nodes[node].log)
                ),
                _ => {}
            }
        }
        Ok(())
    }

    /// The next event of any process.
    pub(super) async fn next(&mut self) -> NodeEvent {
        match self.events.recv().await {
            Some(event) => event,
            // All processes have exited, and that was reported.
            None => std::future::pending().await,
        }
    }

    pub(super) async fn command_all(&mut self, text: &str) {
        for node in 0..self.nodes.len() {
            self.command(node, text).await;
        }
    }

    pub(super) async fn command(&mut self, node: usize, text: &str) {
        if let Some(stdin) = &mut self.nodes[node].process.stdin {
            // The end of its output shows that a process has exited.
            let _ = stdin.write_all(format!("{text}\n").as_bytes()).await;
        }
    }

    /// Kills a node. Its output then ends.
    pub(super) fn kill(&mut self, node: usize) -> anyhow::Result<()> {
        self.nodes[node].killed = true;
        let killed = self.nodes[node].process.start_kill();
        killed.with_context(|| format!("cannot kill {}", node_name(node)))
    }

    pub(super) fn is_killed(&self, node: usize) -> bool {
        self.nodes[node].killed
    }

    /// Stops all nodes and lists those that did not exit cleanly.
    pub(super) async fn leave(&mut self) -> Vec<String> {
        self.command_all("quit").await;
        let mut failures = Vec::new();
        for (index, node) in self.nodes.iter_mut().enumerate() {
            node.process.stdin = None;
            let log = node.log.clone();
            let mut exit = pin!(node.end());
            let exited = loop {
                tokio::select! {
                    exited = &mut exit => break exited,
                    // Unread output must not keep a node from leaving.
                    Some(_) = self.events.recv() => {}
                }
            };
            if let Err(how) = exited {
                failures.push(format!(
                    "the process of {} {how}{}",
                    node_name(index),
                    last_lines(&log)
                ));
            }
        }
        failures
    }
}

impl Node {
    /// Waits for the process to exit and terminates it if necessary. Returns a description unless
    /// it exited cleanly.
    async fn end(&mut self) -> Result<(), String> {
        if let Ok(status) = timeout(LEAVE_TIMEOUT, self.process.wait()).await {
            return match status {
                Ok(status) if status.success() || self.killed => Ok(()),
                Ok(status) => Err(format!("ended with {status}")),
                Err(error) => Err(format!("cannot be waited for: {error}")),
            };
        }
        if let Some(id) = self.process.id().and_then(|id| Pid::from_raw(id.cast_signed())) {
            // The process has not been reaped, so its id cannot belong to another one.
            let _ = kill_process(id, Signal::TERM);
        }
        if timeout(TERMINATE_TIMEOUT, self.process.wait()).await.is_err() {
            let _ = self.process.kill().await;
        }
        Err(format!("did not leave within {} s", LEAVE_TIMEOUT.as_secs()))
    }
}

/// The end of a log, as the continuation of a sentence.
fn last_lines(log: &Path) -> String {
    let text = fs::read_to_string(log).unwrap_or_default();
    let earlier = text.lines().count().saturating_sub(LOG_LINES);
    text.lines().skip(earlier).flat_map(|line| ["; ", line]).collect()
}

async fn forward_events(node: usize, stdout: ChildStdout, sender: mpsc::Sender<NodeEvent>) {
    let mut lines = BufReader::new(stdout).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        let event = serde_json::from_str(&line).unwrap_or_else(|_| Event::Violation {
            what: format!("{} printed {line:?}", node_name(node)),
        });
        if sender.send((node, Some(event))).await.is_err() {
            return;
        }
    }
    let _ = sender.send((node, None)).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_parsed() {
        let event = |line| serde_json::from_str::<Event>(line).unwrap();
        let view = event(r#"{"event":"view","number":1,"members":["n1"]}"#);
        assert!(matches!(view, Event::View { members } if members == ["n1"]));
        let rested = event(r#"{"event":"rested","grants":1,"rumors":2,"messages":3}"#);
        assert!(matches!(rested, Event::Rested { rumors: 2, messages: 3 }));
        assert!(matches!(event(r#"{"event":"token","view":1,"hop":1,"from":"n1"}"#), Event::Other));
    }
}
