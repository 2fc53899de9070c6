//! Gossip among many nodes: how fast rumors spread and what that costs, also when messages are
//! lost, half of the nodes die, or the network splits.
//!
//! The nodes are either the real gossip protocol (`production`) or published strategies for
//! comparison. All of them use the same simulated network.
//!
//! `docs/internals/gossip-strategies.md` has results, and lists what the simulation leaves out.

mod classic;
mod flood;
mod hyparview;
mod mongering;
mod network;
mod peer;
mod plumtree;
mod production;
mod push_pull;
mod report;

pub use report::Report;

use core::{ops::RangeInclusive, time::Duration};
use network::Network;
use roundelay_core::{gossip::Gossip, mutation::Mutation};

/// The largest number of nodes; the memory does not suffice for more.
pub const NODES_MAX: u32 = 1 << 24;

/// The options of a run.
#[derive(Clone, Debug, PartialEq)]
pub struct Options {
    /// The seed for everything random.
    pub seed: u64,
    /// The number of nodes.
    pub nodes: u32,
    /// The strategy that spreads rumors.
    pub strategy: Strategy,
    /// The number of rumors.
    pub rumors: u32,
    /// The time between two rumors.
    pub every: Duration,
    /// The number of nodes that publish rumors.
    pub senders: u32,
    /// The size of a rumor in bytes.
    pub payload: u32,
    /// The range of latencies. Each link has its own, which never changes.
    pub latency: RangeInclusive<Duration>,
    /// The number of lost messages per million.
    pub loss: u32,
    /// The consequence of a lost message.
    pub links: Links,
    /// The number of nodes per million that die together, right before the first rumor.
    pub kill: u32,
    /// The delay until peers notice a dead node. It is zero if the machine still closes the
    /// connections.
    pub silence: Duration,
    /// The number of nodes that join together through the same node, right before the first rumor.
    pub join: u32,
    /// The number of nodes per million that leave or die per second while rumors are published.
    /// As many others join.
    pub churn: u32,
    /// The length of a partition into halves. It begins right before the first rumor.
    pub partition: Duration,
    /// The length of a pause of every tenth node, whose links stay up. It begins right before the
    /// first rumor.
    pub standstill: Duration,
    /// The number of paths per million that deliver nothing, although their link stays up.
    pub deaf: u32,
    /// The time within which the last rumor must reach all nodes.
    pub patience: Duration,
    /// The rule that all nodes leave out.
    pub mutation: Option<Mutation>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            seed: 1,
            nodes: 1000,
            strategy: Strategy::Tree,
            rumors: 20,
            every: Duration::from_millis(100),
            senders: 20,
            payload: 64,
            latency: Duration::from_millis(10)..=Duration::from_millis(50),
            loss: 0,
            links: Links::Tcp,
            kill: 0,
            silence: Duration::ZERO,
            join: 0,
            churn: 0,
            partition: Duration::ZERO,
            standstill: Duration::ZERO,
            deaf: 0,
            patience: Duration::from_secs(30),
            mutation: None,
        }
    }
}

/// A strategy that spreads rumors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Strategy {
    /// The real protocol: prefix delegation with repair.
    Tree,
    /// The real protocol: rumor mongering with repair.
    Rumor {
        /// A node stops with probability 1/k when a peer already knows the rumor.
        k: u32,
    },
    /// Every node sends to all neighbours.
    Flood,
    /// In each round, every node compares with another one, and both send what the other lacks.
    PushPull,
    /// Rumor mongering with a coin, as published.
    Coin {
        /// A node stops with probability 1/k when a peer already knows the rumor.
        k: u32,
    },
    /// Rumor mongering with a counter, as published.
    Counter {
        /// A node stops after k peers that already know the rumor.
        k: u32,
    },
    /// Plumtree over the links of `HyParView`.
    HyParView,
}

/// The consequence of a lost message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Links {
    /// A delay: the connection sends it again, and later messages wait.
    Tcp,
    /// The loss of the message.
    Datagrams,
}

/// The progress of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// Nodes start and connect.
    Linking {
        /// The number of connected nodes.
        done: u32,
        /// The number of all nodes.
        all: u32,
    },
    /// Rumors spread.
    Spreading {
        /// The number of deliveries so far.
        deliveries: u64,
        /// The number of expected deliveries.
        expected: u64,
    },
}

/// Runs a simulation. It calls `watch` regularly with the progress, and returns `None` if `watch`
/// returns false.
pub fn run(options: &Options, watch: &mut dyn FnMut(Progress) -> bool) -> Option<Report> {
    assert!((2..=NODES_MAX).contains(&options.nodes), "a network has 2 to {NODES_MAX} nodes");
    assert!(options.senders > 0 && options.rumors > 0, "a run needs a sender and a rumor");
    match options.strategy {
        Strategy::Tree | Strategy::Rumor { .. } => Network::<Gossip>::run(options, watch),
        Strategy::Flood => Network::<flood::Flood>::run(options, watch),
        Strategy::PushPull => Network::<push_pull::PushPull>::run(options, watch),
        Strategy::Coin { .. } | Strategy::Counter { .. } => {
            Network::<mongering::Mongering>::run(options, watch)
        }
        Strategy::HyParView => Network::<plumtree::Plumtree>::run(options, watch),
    }
}
