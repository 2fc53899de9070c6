//! Counts the messages that a node sends.

use roundelay_core::{gossip, multicast, stack::Message, tokenring};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The number of messages that a node has sent, by purpose. See [`Node::traffic`](crate::Node::traffic). A
/// message counts once per recipient. Messages to peers without a link do not count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Heartbeats and goodbyes.
    pub detector: u64,
    /// Messages of the bootstrap, which creates a group.
    pub founding: u64,
    /// Messages of view changes, including those that accompany heartbeats.
    pub change: u64,
    /// Requests, tokens and acknowledgements of locks, and the messages about jobs and holds.
    pub lock: u64,
    /// Clock readings for the lease, which accompany heartbeats.
    pub lease: u64,
    /// Ordered messages and fragments, including repetitions.
    pub order_data: u64,
    /// Clocks of the total order, which acknowledge messages.
    pub order_clocks: u64,
    /// Other messages of the total order, such as those for members that catch up.
    pub order_control: u64,
    /// Copies of rumors.
    pub rumors: u64,
    /// All other messages of gossip, and the plans of the group.
    pub gossip_control: u64,
}

impl Traffic {
    /// Returns the difference to an earlier result.
    #[must_use]
    pub fn since(self, before: Self) -> Self {
        Self {
            detector: self.detector - before.detector,
            founding: self.founding - before.founding,
            change: self.change - before.change,
            lock: self.lock - before.lock,
            lease: self.lease - before.lease,
            order_data: self.order_data - before.order_data,
            order_clocks: self.order_clocks - before.order_clocks,
            order_control: self.order_control - before.order_control,
            rumors: self.rumors - before.rumors,
            gossip_control: self.gossip_control - before.gossip_control,
        }
    }
}

/// The counters. The driver writes them, and any thread may read them.
#[derive(Default)]
pub(crate) struct Counters {
    detector: AtomicU64,
    bootstrap: AtomicU64,
    change: AtomicU64,
    lock: AtomicU64,
    lease: AtomicU64,
    order_data: AtomicU64,
    order_clocks: AtomicU64,
    order_control: AtomicU64,
    rumors: AtomicU64,
    gossip_control: AtomicU64,
}

impl Counters {
    pub(crate) fn read(&self) -> Traffic {
        Traffic {
            detector: self.detector.load(Relaxed),
            founding: self.bootstrap.load(Relaxed),
            change: self.change.load(Relaxed),
            lock: self.lock.load(Relaxed),
            lease: self.lease.load(Relaxed),
            order_data: self.order_data.load(Relaxed),
            order_clocks: self.order_clocks.load(Relaxed),
            order_control: self.order_control.load(Relaxed),
            rumors: self.rumors.load(Relaxed),
            gossip_control: self.gossip_control.load(Relaxed),
        }
    }

    pub(crate) fn count(&self, message: &Message, recipients: u64) {
        let copies = message.count() as u64;
        let counter = self.counter_of(message);
        // Only the driver writes, so this needs no atomic addition.
        counter.store(counter.load(Relaxed) + copies * recipients, Relaxed);
    }

    fn counter_of(&self, message: &Message) -> &AtomicU64 {
        match message {
            Message::Detector(_) => &self.detector,
            Message::Bootstrap(_) => &self.bootstrap,
            Message::Change(_) => &self.change,
            Message::Lock(message) => match &message.body {
                tokenring::Body::Stamp { .. } => &self.lease,
                _ => &self.lock,
            },
            Message::Jobs(_) | Message::Scheduler(_) | Message::Holders(_) | Message::Holds(_) => {
                &self.lock
            }
            Message::OrderBlock(_) => &self.order_data,
            Message::Order(message) => match &message.body {
                multicast::Body::Data { .. } => &self.order_data,
                multicast::Body::Clock { .. }
                | multicast::Body::Clocks { .. }
                | multicast::Body::Lead { .. } => &self.order_clocks,
                _ => &self.order_control,
            },
            Message::Gossip(message) if carries_rumors(message) => &self.rumors,
            Message::Gossip(_) | Message::Roles(_) | Message::Values(_) => &self.gossip_control,
            _ => unreachable!("the core has the same version, so all its messages are listed"),
        }
    }
}

/// Returns whether a message counts as a copy of rumors, and not as control traffic.
fn carries_rumors(message: &gossip::Message) -> bool {
    match message {
        gossip::Message::Rumor(rumor) => {
            matches!(rumor.content, gossip::Content::User { .. } | gossip::Content::Piece { .. })
        }
        gossip::Message::Delegated { .. } | gossip::Message::Rumors { .. } => true,
        _ => false,
    }
}
