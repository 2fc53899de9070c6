//! The nodes of the gossip benchmark, on one thread or several.

use super::{
    super::{machine::Devices, member::name, progress::Progress},
    tracker::Tracker,
};
use crate::{args::security::Security, ports::free_addresses};
use anyhow::{Context, anyhow, bail};
use bytes::Bytes;
use roundelay::{Gossip, Node, Rumors, Topic};
use std::{ops::Range, sync::Arc, thread, time::Duration};
use tokio::{
    runtime,
    sync::{mpsc, oneshot},
    time::{Instant, sleep, timeout},
};

/// The time limit for the nodes to find their neighbors.
const GATHER: Duration = Duration::from_mins(1);
/// The interval between checks of the nodes.
const LOOK: Duration = Duration::from_millis(10);
/// Missing rumors count as lost after this time without a delivery.
const LOST: Duration = Duration::from_secs(15);

/// All nodes.
pub(super) struct Nodes {
    handles: Vec<Node>,
    pub(super) tracker: Arc<Tracker>,
    pub(super) devices: Devices,
}

/// The counters of all nodes, added up.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Counts {
    /// Copies of rumors that were sent.
    pub(super) copies: u64,
    /// Other gossip messages that were sent.
    pub(super) control: u64,
    /// Rumors that a node had to request.
    pub(super) repaired: u64,
}

/// Describes a node to start.
struct Plan {
    index: usize,
    listen: String,
    neighbors: Vec<(String, String)>,
    /// An address of the network to join, if the node has no fixed neighbors.
    seed: Option<String>,
    tracker: Arc<Tracker>,
    progress: Progress,
    security: Security,
}

impl Nodes {
    /// Starts the nodes. The first thread is the current one.
    pub(super) async fn start(
        neighbors: &[Vec<usize>],
        joins: bool,
        threads: usize,
        tracker: &Arc<Tracker>,
        progress: &Progress,
        security: &Security,
    ) -> anyhow::Result<Self> {
        let addresses = free_addresses(neighbors.len())?;
        let plan = |index: usize| Plan {
            index,
            listen: addresses[index].clone(),
            neighbors: neighbors[index]
                .iter()
                .map(|other| (name(*other), addresses[*other].clone()))
                .collect(),
            seed: joins.then(|| addresses[0].clone()),
            tracker: Arc::clone(tracker),
            progress: progress.clone(),
            security: security.clone(),
        };
        let others: Vec<Thread> = (1..threads).map(Thread::start).collect::<Result<_, _>>()?;
        let mut handles = Vec::with_capacity(neighbors.len());
        for index in 0..neighbors.len() {
            handles.push(match index % threads {
                0 => plan(index).start().await?,
                thread => others[thread - 1].start_node(plan(index)).await?,
            });
        }
        let nodes = Self { handles, tracker: Arc::clone(tracker), devices: Devices::Loopback };
        let gathered = timeout(GATHER, nodes.linked(neighbors, joins)).await;
        gathered.context("the nodes did not connect to their neighbors in time")?;
        Ok(nodes)
    }

    /// Waits until all nodes are connected to their neighbors, or know one another as members.
    async fn linked(&self, neighbors: &[Vec<usize>], joins: bool) {
        for (node, neighbors) in self.handles.iter().zip(neighbors) {
            let missing = async || {
                let Some(gossip) = node.status().await.gossip else { return true };
                gossip.neighbors.len() < neighbors.len() || joins && gossip.members < self.count()
            };
            while missing().await {
                sleep(LOOK).await;
            }
        }
    }

    /// The number of links.
    pub(super) async fn links(&self) -> usize {
        let mut ends = 0;
        for node in &self.handles {
            ends += node.status().await.gossip.map_or(0, |gossip| gossip.neighbors.len());
        }
        ends / 2
    }

    /// The number of nodes.
    pub(super) fn count(&self) -> usize {
        self.handles.len()
    }

    /// Publishes a rumor at a node.
    pub(super) async fn say(&self, number: usize, node: usize) -> anyhow::Result<()> {
        let text: Bytes = self.tracker.say(number);
        let said = timeout(LOST, self.handles[node].publish(Topic::default(), text)).await;
        said.with_context(|| format!("{} no longer accepts rumors", name(node)))??;
        Ok(())
    }

    /// Waits until all nodes have received these rumors, or deliveries have stopped.
    pub(super) async fn settle(&self, rumors: Range<usize>) {
        let all = (rumors.len() * self.count()) as u64;
        let (mut last, mut since) = (0, Instant::now());
        loop {
            let heard = self.tracker.heard(rumors.clone());
            if heard == all || since.elapsed() > LOST {
                return;
            }
            if heard != last {
                (last, since) = (heard, Instant::now());
            }
            sleep(LOOK).await;
        }
    }

    /// Adds up the counters of the nodes.
    pub(super) async fn counts(&self) -> Counts {
        let mut counts = Counts::default();
        for node in &self.handles {
            let traffic = node.traffic();
            counts.copies += traffic.rumors;
            counts.control += traffic.gossip_control;
            counts.repaired += node.status().await.gossip.map_or(0, |status| status.repaired);
        }
        counts
    }
}

impl Counts {
    /// The difference to an earlier reading.
    pub(super) fn since(self, before: Self) -> Self {
        Self {
            copies: self.copies - before.copies,
            control: self.control - before.control,
            repaired: self.repaired - before.repaired,
        }
    }
}

impl Plan {
    /// Starts the node and a task that receives its rumors.
    async fn start(self) -> anyhow::Result<Node> {
        let Self { index, listen, neighbors, seed, tracker, progress, security } = self;
        let names: Vec<&str> = neighbors.iter().map(|(name, _)| name.as_str()).collect();
        let gossip = match seed {
            Some(seed) => Gossip::join([seed]),
            None => Gossip::with_neighbors(names),
        };
        let mut builder = Node::builder(name(index)).listen(listen).gossip(gossip);
        for (name, address) in &neighbors {
            builder = builder.peer(name, address);
        }
        let mut builder = security.apply(builder);
        let rumors = builder.subscribe_all();
        let node = builder.spawn().await?;
        tokio::spawn(hear(index, rumors, tracker, progress));
        Ok(node)
    }
}

/// Records every rumor that a node receives.
async fn hear(index: usize, mut rumors: Rumors, tracker: Arc<Tracker>, progress: Progress) {
    while let Some(rumor) = rumors.next().await {
        // The task was too slow for some rumors. They count as missing.
        let Ok(rumor) = rumor else { continue };
        tracker.hear(index, rumor.hops == 0, &rumor.payload);
        progress.add();
    }
}

/// A node to start, and the caller that waits for it.
type Order = (Plan, oneshot::Sender<anyhow::Result<Node>>);

/// A thread that runs nodes. It ends when this value is dropped and all of its nodes have stopped.
struct Thread(mpsc::UnboundedSender<Order>);

impl Thread {
    fn start(number: usize) -> anyhow::Result<Self> {
        let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
        let (orders, mut incoming) = mpsc::unbounded_channel::<Order>();
        let run = move || {
            runtime.block_on(async {
                while let Some((plan, done)) = incoming.recv().await {
                    drop(done.send(plan.start().await));
                }
                // The nodes run as tasks of this runtime.
                std::future::pending::<()>().await;
            });
        };
        thread::Builder::new().name(format!("gossip-{number}")).spawn(run)?;
        Ok(Self(orders))
    }

    async fn start_node(&self, plan: Plan) -> anyhow::Result<Node> {
        let (done, node) = oneshot::channel();
        if self.0.send((plan, done)).is_err() {
            bail!("a thread ended unexpectedly");
        }
        node.await.map_err(|_| anyhow!("a thread ended unexpectedly"))?
    }
}
