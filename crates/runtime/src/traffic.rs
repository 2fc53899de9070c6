//! Counts the messages that a node sends.

use roundelay_core::{gossip, multicast, node::Message, tokenring};
use std::sync::atomic::{AtomicU64, Ordering};

/// The number of messages that a node has sent, by purpose. See [`Node::traffic`](crate::Node::traffic). A
/// message counts once per recipient. Messages to peers without a link do not count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Heartbeats and goodbyes.
    pub detector: u64,
    /// Messages that create a group.
    pub founding: u64,
    /// Messages of view changes, including those that accompany heartbeats.
    pub change: u64,
    /// Requests, tokens and acknowledgements of locks.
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
    /// All other messages of gossip.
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
#[derive(Debug, Default)]
pub(crate) struct Counters([AtomicU64; KINDS]);

#[derive(Clone, Copy)]
enum Kind {
    Detector,
    Founding,
    Change,
    Lock,
    Lease,
    OrderData,
    OrderClock,
    OrderControl,
    Rumor,
    GossipControl,
}

const KINDS: usize = Kind::GossipControl as usize + 1;

impl Counters {
    pub(crate) fn count(&self, message: &Message, recipients: u64) {
        let counter = &self.0[kind(message) as usize];
        // Only the driver writes, so this needs no atomic addition.
        counter.store(counter.load(Ordering::Relaxed) + recipients, Ordering::Relaxed);
    }

    pub(crate) fn read(&self) -> Traffic {
        let sent = |kind: Kind| self.0[kind as usize].load(Ordering::Relaxed);
        Traffic {
            detector: sent(Kind::Detector),
            founding: sent(Kind::Founding),
            change: sent(Kind::Change),
            lock: sent(Kind::Lock),
            lease: sent(Kind::Lease),
            order_data: sent(Kind::OrderData),
            order_clocks: sent(Kind::OrderClock),
            order_control: sent(Kind::OrderControl),
            rumors: sent(Kind::Rumor),
            gossip_control: sent(Kind::GossipControl),
        }
    }
}

fn kind(message: &Message) -> Kind {
    match message {
        Message::Detector(_) => Kind::Detector,
        Message::Bootstrap(_) => Kind::Founding,
        Message::Change(_) => Kind::Change,
        Message::Lock(message) => match &message.body {
            tokenring::Body::Stamp { .. } => Kind::Lease,
            _ => Kind::Lock,
        },
        Message::Jobs(_) | Message::Holders(_) => Kind::Lock,
        Message::Order(message) => match &message.body {
            multicast::Body::Data { .. } => Kind::OrderData,
            multicast::Body::Clock { .. } | multicast::Body::Clocks { .. } => Kind::OrderClock,
            _ => Kind::OrderControl,
        },
        Message::Gossip(
            gossip::Message::Rumor(gossip::Rumor {
                content: gossip::Content::User { .. } | gossip::Content::Piece { .. },
                ..
            })
            | gossip::Message::Delegated { .. }
            | gossip::Message::Rumors { .. },
        ) => Kind::Rumor,
        Message::Gossip(_) => Kind::GossipControl,
    }
}
