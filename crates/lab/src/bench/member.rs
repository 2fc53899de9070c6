//! One member of a measured group: a process or a thread.

use super::{
    cost::{Cost, Devices},
    progress::Progress,
    table::Table,
};
use crate::{STOPPED, args::bench::Members, json::Object, node_name, os};
use anyhow::{Context, bail, ensure};
use bytes::Bytes;
use roundelay::{Delivered, Deliveries, Group, Limits, Node, PeerState, StartError};
use roundelay_program::Usage;
use serde::{Serialize, de::DeserializeOwned};
use std::{io::ErrorKind, slice, time::Duration};
use tokio::time::timeout;

/// The time limit for the members to form a group.
const START_TIMEOUT: Duration = Duration::from_mins(1);

/// A benchmark that every member of a group runs.
pub(super) trait Benchmark: Clone + Send + 'static {
    /// The result of one member.
    type Figures: Serialize + DeserializeOwned + Send + 'static;

    /// The subcommand and flags that make a child process run this benchmark.
    fn flags(&self) -> String;
    /// The unit and the total of the progress display.
    fn goal(&self) -> (&'static str, Option<u64>);
    /// Runs the benchmark at one member.
    async fn run(&self, member: &mut Member) -> anyhow::Result<Self::Figures>;
    /// Lists the guarantees that these members have violated.
    fn violations(&self, all: &[Self::Figures]) -> Vec<String>;
    /// Combines the figures of all members into the result, as JSON and as a table.
    fn combine(&self, all: &[Self::Figures], in_process: bool) -> (Object, Table);
}

/// A member that has joined its group.
pub(super) struct Member {
    pub(super) node: Node,
    pub(super) deliveries: Deliveries,
    pub(super) progress: Progress,
    /// The index in the group, from 0.
    pub(super) index: usize,
    pub(super) names: Vec<String>,
    devices: Devices,
}

/// Joins the group as member `index`, runs the benchmark, and leaves.
pub(super) async fn run<B: Benchmark>(
    benchmark: &B,
    members: &Members,
    index: usize,
    show_progress: bool,
) -> anyhow::Result<B::Figures> {
    os::pin(members.pin, index)?;
    let mut member = Member::join(members, index).await?;
    let (unit, total) = benchmark.goal();
    let display = show_progress.then(|| member.progress.show(unit, total));
    let node = member.node.clone();
    let progress = member.progress.clone();
    // On a task of its own, so that the check does not wake the work.
    let stalled = tokio::spawn(async move { progress.stalled().await });
    let figures = tokio::select! {
        biased;
        figures = benchmark.run(&mut member) => figures?,
        _ = stalled => bail!("the benchmark makes no progress{}", describe_blocker(&node).await),
    };
    // On another thread: the node may share the current one, and a terminal may be slow.
    tokio::task::spawn_blocking(move || drop(display)).await?;
    node.leave().await;
    Ok(figures)
}

impl Member {
    async fn join(members: &Members, index: usize) -> anyhow::Result<Self> {
        let Members { group, security, own_thread, .. } = members;
        let names: Vec<String> = (0..group.len()).map(node_name).collect();
        let mut builder = Node::builder(names[index].as_str()).listen(group[index].as_str());
        for (name, address) in names.iter().zip(group) {
            builder = builder.peer(name.as_str(), address.as_str());
        }
        // Deliveries are read once, so no history is kept.
        let limits = Limits { history_messages_max: 0, history_bytes_max: 0, ..Limits::default() };
        let builder = security.apply(builder.group(Group::of(&names)).limits(limits));
        let started = if *own_thread { builder.start().await } else { builder.spawn().await };
        let node = started.map_err(with_remedy)?;
        let deliveries = node.deliveries();
        if timeout(START_TIMEOUT, node.wait_installed()).await.is_err() {
            let absent = describe_absent(&node, group).await;
            bail!("the group did not start within {} s: {absent}", START_TIMEOUT.as_secs());
        }
        let devices = Devices::of(&group[index]);
        Ok(Self { node, deliveries, progress: Progress::default(), index, names, devices })
    }

    /// Waits until all members have called this. Each member sends an empty ordered message; once
    /// all of them are delivered, no earlier message is in flight.
    pub(super) async fn barrier(&mut self) -> anyhow::Result<()> {
        self.node.multicast().submit(Bytes::new()).await?;
        let mut missing = self.names.len();
        while missing > 0 {
            match self.deliveries.next().await.context(STOPPED)? {
                Delivered::Message(delivery) => {
                    let is_barrier = delivery.payload.is_empty();
                    ensure!(is_barrier, "a message was delivered at the wrong position");
                    missing -= 1;
                }
                Delivered::Missed { .. } => bail!(
                    "the others removed this node for a while because it did not respond; repeat the \
                     measurement when the machine is less busy"
                ),
                _ => {}
            }
        }
        Ok(())
    }

    /// Reads the resources that this member has used so far.
    pub(super) fn cost(&self) -> Cost {
        Cost::read(slice::from_ref(&self.node), self.devices)
    }
}

/// Lists the members that are not connected.
async fn describe_absent(node: &Node, group: &[String]) -> String {
    let peers = node.status().await.peers;
    let up = peers.iter().filter(|(_, state)| *state == PeerState::Up);
    let up: Vec<_> = up.map(|(id, _)| node.name_of(*id)).chain([node.name().to_string()]).collect();
    let absent = (0..group.len()).filter(|index| !up.contains(&node_name(*index)));
    let list: Vec<_> =
        absent.map(|index| format!("node {} at {} is missing", index + 1, group[index])).collect();
    if list.is_empty() { "the group is still starting".into() } else { list.join(", ") }
}

/// Names the member that the total order is waiting for, if any.
async fn describe_blocker(node: &Node) -> String {
    let order = node.status().await.order.and_then(|order| order.waiting_for);
    order.map_or(String::new(), |(peer, _)| format!(": waiting for {}", node.name_of(peer)))
}

/// Explains why a node did not start, with a remedy.
fn with_remedy(error: StartError) -> anyhow::Error {
    let remedy = match &error {
        StartError::NotLoopback(_) => {
            "add --group-key FILE, or --insecure on a network that you trust"
        }
        StartError::Listen { source, .. } => match source.kind() {
            ErrorKind::AddrInUse => "stop the program that uses the port, or choose another port",
            ErrorKind::AddrNotAvailable => {
                "run this --node on the machine or in the network namespace that has this address"
            }
            _ => "use another address in --group",
        },
        StartError::Resolve { .. } => "correct --group",
        _ => return error.into(),
    };
    Usage(format!("{error}; {remedy}")).into()
}
