//! Starts the processes of the demo, reads their events and stops them.

use super::{network::Network, tour};
use crate::{args::demo::Demo, output::QuorumState};
use anyhow::Context;
use rustix::process::{Pid, Signal, kill_process};
use serde::Deserialize;
use std::{path::Path, process::Stdio, time::Duration};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    process::{Child, ChildStdin, ChildStdout, Command},
    sync::mpsc,
    time::timeout,
};

/// The number of unread lines after which a process has to wait.
const QUEUE: usize = 1024;
/// The time limit for a process to leave the group.
const LEAVE: Duration = Duration::from_secs(5);
/// The time limit after SIGTERM.
const TERMINATE: Duration = Duration::from_secs(1);

/// The events of a node that the demo uses.
#[derive(Debug, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub(super) enum Event {
    /// The node listens.
    Ready,
    /// The node is in a group with these members.
    View { members: Vec<String> },
    /// The node lost or regained its quorum.
    Quorum { state: QuorumState },
    /// The node received a rumor.
    Rumor { origin: String, sequence: u64, hops: u32, text: String },
    /// The node delivered a message.
    Delivered { position: u64, sender: String, sequence: u64, text: String },
    /// A peer became reachable or unreachable.
    Peer { name: String, state: String },
    /// The node has stopped working. These are its total numbers of rumors and messages.
    Rested { rumors: u64, messages: u64 },
    /// The node found a violated guarantee.
    Violation { what: String },
    /// An error occurred.
    Error { message: String },
    /// Any other event.
    #[serde(other)]
    Other,
}

/// An event of a node, or `None` after it has exited.
#[derive(Debug)]
pub(super) struct NodeEvent {
    pub(super) node: usize,
    pub(super) event: Option<Event>,
}

/// All processes of the demo.
pub(super) struct Children {
    nodes: Vec<Node>,
    events: mpsc::Receiver<NodeEvent>,
    /// The network between them, if it can be partitioned.
    pub(super) network: Option<Network>,
}

struct Node {
    name: String,
    address: String,
    process: Child,
    stdin: Option<ChildStdin>,
    killed: bool,
}

impl Children {
    /// Starts the processes on free loopback ports. With `gently`, they work slowly enough for
    /// people to follow.
    pub(super) fn start(args: &Demo, dir: &Path, gently: bool) -> anyhow::Result<Self> {
        let count = usize::from(args.nodes);
        let program = std::env::current_exe().context("cannot find this program")?;
        let addresses = crate::ports::free_addresses(count)?;
        let network = args.tour.then(|| Network::start(&addresses)).transpose()?;
        let name = |index: usize| format!("n{}", index + 1);
        let entry = |(index, address): (usize, &String)| format!("{}={address}", name(index));
        let list = |addresses: &[String]| {
            addresses.iter().enumerate().map(entry).collect::<Vec<_>>().join(",")
        };
        let group = list(&addresses);
        let (sender, events) = mpsc::channel(QUEUE);
        let mut nodes = Vec::new();
        for (index, address) in addresses.into_iter().enumerate() {
            let name = name(index);
            let mut command = Command::new(&program);
            command.args(["demo-node", "--name", &name, "--group", &group, "--dir"]).arg(dir);
            if let Some(network) = &network {
                let lease = format!("{}s", tour::LEASE.as_secs());
                command.args(["--reach", &list(network.seen_by(index)), "--lease", &lease]);
            }
            if let Some(record) = &args.record {
                command.arg("--record").arg(record.join(format!("{name}.rec")));
            }
            if gently {
                command.arg("--gently");
            }
            command.stdin(Stdio::piped()).stdout(Stdio::piped());
            // Ctrl-C at the terminal reaches only the demo, which then stops the others. If the
            // demo dies, their input ends and they exit.
            command.process_group(0).kill_on_drop(true);
            let mut process = command.spawn().context("cannot start a process")?;
            let stdin = process.stdin.take();
            let stdout = process.stdout.take().expect("the output is a pipe");
            tokio::spawn(listen(index, stdout, sender.clone()));
            nodes.push(Node { name, address, process, stdin, killed: false });
        }
        Ok(Self { nodes, events, network })
    }

    /// Waits until every node is in the group.
    pub(super) async fn installed(&mut self) -> Result<(), String> {
        let mut missing = self.nodes.len();
        while missing > 0 {
            let NodeEvent { node, event } = self.next().await;
            match event {
                Some(Event::View { .. }) => missing -= 1,
                Some(Event::Error { message }) => {
                    return Err(format!("{}: {message}", self.name(node)));
                }
                None => return Err(format!("{} ended by itself", self.name(node))),
                Some(_) => {}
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

    /// Sends a command to all nodes.
    pub(super) async fn command_all(&mut self, text: &str) {
        for node in 0..self.nodes.len() {
            self.command(node, text).await;
        }
    }

    /// Sends a command to the node with this index.
    pub(super) async fn command(&mut self, node: usize, text: &str) {
        if let Some(stdin) = &mut self.nodes[node].stdin {
            // The end of its output shows that a process has exited.
            let _ = stdin.write_all(format!("{text}\n").as_bytes()).await;
        }
    }

    /// Kills the node with this index. Its output then ends.
    pub(super) fn kill(&mut self, node: usize) -> anyhow::Result<()> {
        let node = &mut self.nodes[node];
        node.killed = true;
        node.process.start_kill().with_context(|| format!("cannot kill {}", node.name))
    }

    /// Whether the demo killed the node with this index.
    pub(super) fn is_killed(&self, node: usize) -> bool {
        self.nodes[node].killed
    }

    /// Stops all nodes and lists those that did not exit cleanly.
    pub(super) async fn leave(&mut self) -> Vec<String> {
        self.command_all("quit").await;
        let mut failures = Vec::new();
        let Self { nodes, events, .. } = self;
        for node in nodes {
            node.stdin = None;
            let ended = tokio::select! {
                ended = node.end() => ended,
                // A node must not be kept from leaving by unread output.
                () = async { while events.recv().await.is_some() {} std::future::pending().await } => {
                    unreachable!("that never ends")
                }
            };
            if let Err(how) = ended {
                failures.push(format!("the process of {} {how}", node.name));
            }
        }
        failures
    }

    /// The names of the nodes.
    pub(super) fn names(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.name.clone()).collect()
    }

    /// The address of the dashboard, which every node serves.
    pub(super) fn page(&self) -> String {
        format!("http://{}/", self.nodes[0].address)
    }

    /// The name of the node with this index.
    pub(super) fn name(&self, node: usize) -> &str {
        &self.nodes[node].name
    }

    /// The names and addresses of the nodes, for display.
    pub(super) fn addresses(&self) -> Vec<String> {
        self.nodes.iter().map(|node| format!("{} {}", node.name, node.address)).collect()
    }
}

impl Node {
    /// Waits for the process to exit and terminates it if necessary. Returns a description unless
    /// it exited cleanly.
    async fn end(&mut self) -> Result<(), String> {
        if let Ok(status) = timeout(LEAVE, self.process.wait()).await {
            return match status {
                Ok(status) if status.success() || self.killed => Ok(()),
                Ok(status) => Err(format!("ended with {status}")),
                Err(error) => Err(format!("cannot be waited for: {error}")),
            };
        }
        if let Some(id) = self.process.id().and_then(|id| i32::try_from(id).ok())
            && let Some(id) = Pid::from_raw(id)
        {
            // The process has not been reaped, so its id cannot belong to another one.
            let _ = kill_process(id, Signal::TERM);
        }
        if timeout(TERMINATE, self.process.wait()).await.is_err() {
            let _ = self.process.kill().await;
        }
        Err(format!("did not leave within {} s", LEAVE.as_secs()))
    }
}

/// Forwards the events of a node.
async fn listen(node: usize, stdout: ChildStdout, sender: mpsc::Sender<NodeEvent>) {
    let mut lines = BufReader::new(stdout).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        let event = serde_json::from_str(&line)
            .unwrap_or_else(|_| Event::Error { message: format!("printed {line:?}") });
        if sender.send(NodeEvent { node, event: Some(event) }).await.is_err() {
            return;
        }
    }
    let _ = sender.send(NodeEvent { node, event: None }).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_parsed() {
        let event = |line| serde_json::from_str::<Event>(line).unwrap();
        assert!(matches!(
            event(r#"{"event":"ready","node":"n1","listen":"127.0.0.1:1"}"#),
            Event::Ready
        ));
        let view = event(r#"{"event":"view","number":1,"members":["n1"]}"#);
        assert!(matches!(view, Event::View { members } if members == ["n1"]));
        assert!(matches!(
            event(r#"{"event":"rested","grants":1,"rumors":2,"messages":3}"#),
            Event::Rested { rumors: 2, messages: 3 }
        ));
        assert!(matches!(event(r#"{"event":"token","view":1,"hop":1,"from":"n1"}"#), Event::Other));
    }
}
