//! The nodes of the gossip benchmark, on one thread or several.

use super::tracker::Tracker;
use crate::{
    args::bench::{BenchGossip, Graph},
    bench::{
        cost::{Cost, Devices},
        processes::temporary_key,
        progress::Progress,
    },
    machine, node_name,
};
use anyhow::Context;
use roundelay::{Gossip, Node, Rumors, Topic, core::gossip::Status};
use std::{future, io, ops::Range, sync::Arc, thread, time::Duration};
use tempfile::TempDir;
use tokio::{
    runtime::{self, Handle},
    time::{Instant, sleep, timeout},
};

/// The time limit for the nodes to connect to their neighbors.
const START_TIMEOUT: Duration = Duration::from_mins(1);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Missing rumors count as lost after this time without a delivery.
const LOSS_TIMEOUT: Duration = Duration::from_secs(15);

pub(super) struct Nodes {
    handles: Vec<Node>,
    /// The number of threads that the nodes share, including the current one.
    pub(super) threads: usize,
    pub(super) tracker: Arc<Tracker>,
    pub(super) progress: Progress,
    _key: Option<TempDir>,
}

impl Nodes {
    /// Starts the nodes and waits until they are connected. With [`Graph::Join`], they join through
    /// the first node and choose their own neighbors.
    pub(super) async fn start(
        args: &BenchGossip,
        neighbors: &[Vec<usize>],
        tracker: Tracker,
    ) -> anyhow::Result<Self> {
        let count = neighbors.len();
        let joins = args.graph == Graph::Join;
        let threads = args.threads.map_or_else(machine::cores, usize::from).min(count);
        let (security, key) = args.tls.then(temporary_key).transpose()?.unzip();
        let security = security.unwrap_or_default();
        let tracker = Arc::new(tracker);
        let progress = Progress::default();
        let addresses = machine::free_addresses(count)?;
        let mut runtimes = (1..threads).map(start_runtime).collect::<io::Result<Vec<_>>>()?;
        runtimes.insert(0, Handle::current());
        let mut handles = Vec::new();
        for (index, neighbors) in neighbors.iter().enumerate() {
            let gossip = if joins {
                Gossip::join([addresses[0].clone()])
            } else {
                Gossip::with_neighbors(neighbors.iter().copied().map(node_name))
            };
            let mut builder = Node::builder(node_name(index)).listen(&*addresses[index]);
            for &neighbor in neighbors {
                builder = builder.peer(node_name(neighbor), &addresses[neighbor]);
            }
            let mut builder = security.apply(builder.gossip(gossip));
            let rumors = builder.subscribe_all();
            let runtime = &runtimes[index % threads];
            handles.push(runtime.spawn(builder.spawn()).await??);
            runtime.spawn(receive(index, rumors, Arc::clone(&tracker), progress.clone()));
        }
        let nodes = Self { handles, threads, tracker, progress, _key: key };
        let connected = timeout(START_TIMEOUT, nodes.connected(neighbors, joins)).await;
        connected.context("the nodes did not connect to their neighbors in time")?;
        Ok(nodes)
    }

    /// Waits until all nodes are connected to their neighbors, or know one another as members.
    async fn connected(&self, neighbors: &[Vec<usize>], joins: bool) {
        for (node, neighbors) in self.handles.iter().zip(neighbors) {
            while node.status().await.gossip.is_none_or(|status| {
                status.neighbors.len() < neighbors.len() || joins && status.members < self.count()
            }) {
                sleep(POLL_INTERVAL).await;
            }
        }
    }

    pub(super) fn count(&self) -> usize {
        self.handles.len()
    }

    /// Adds up a value of the gossip status over all nodes.
    pub(super) async fn sum(&self, value: fn(Status) -> u64) -> u64 {
        let mut sum = 0;
        for node in &self.handles {
            sum += node.status().await.gossip.map_or(0, value);
        }
        sum
    }

    pub(super) fn cost(&self) -> Cost {
        Cost::read(&self.handles, Devices::Loopback)
    }

    /// Publishes the rumor with this number at a node.
    pub(super) async fn publish(&self, number: usize, node: usize) -> anyhow::Result<()> {
        let publish = self.handles[node].publish(Topic::default(), self.tracker.publish(number));
        let published = timeout(LOSS_TIMEOUT, publish).await;
        published.with_context(|| format!("{} no longer accepts rumors", node_name(node)))??;
        Ok(())
    }

    /// Waits until all nodes have received these rumors, or deliveries have stopped.
    pub(super) async fn settle(&self, rumors: Range<usize>) {
        let mut last = 0;
        let mut since = Instant::now();
        loop {
            let deliveries = self.tracker.deliveries(rumors.clone());
            if deliveries == rumors.len() * self.count() || since.elapsed() > LOSS_TIMEOUT {
                return;
            }
            if deliveries != last {
                (last, since) = (deliveries, Instant::now());
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Records every rumor that a node receives.
async fn receive(index: usize, mut rumors: Rumors, tracker: Arc<Tracker>, progress: Progress) {
    while let Some(rumor) = rumors.next().await {
        // If this task lags, the skipped rumors count as missing.
        let Ok(rumor) = rumor else { continue };
        tracker.receive(index, rumor.hops == 0, &rumor.payload);
        progress.add();
    }
}

/// Starts a runtime on a thread that runs until the process exits.
fn start_runtime(number: usize) -> io::Result<Handle> {
    let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
    let handle = runtime.handle().clone();
    let run = move || runtime.block_on(future::pending::<()>());
    thread::Builder::new().name(format!("gossip-{number}")).spawn(run)?;
    Ok(handle)
}
