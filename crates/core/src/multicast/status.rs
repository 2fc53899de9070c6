//! Builds the [`Status`] for display.

use super::{
    gather::Gathering,
    state::{Membership, Multicast},
    types::{Status, Waiting},
};
use crate::id::NodeId;
use alloc::vec::Vec;

impl Multicast {
    /// The state for display.
    pub fn status(&self) -> Status {
        let order = self.order();
        let mut status = Status {
            clock: order.clock,
            position: order.position,
            unstable_bytes: order.window.bytes(),
            unread_bytes: order.unread,
            resent: order.resent.count(),
            ignored: order.ignored.count(),
            ..Status::default()
        };

        if let Some(member) = &self.membership {
            member.add_to(&mut status);
        }

        if let Some(catch_up) = &self.catch_up
            && catch_up.is_needed()
        {
            let node = if order.is_paused() { Some(order.config.me) } else { catch_up.source() };
            status.waiting_for = node.map(|node| (node, catch_up.since));
        }

        status
    }
}

impl Membership {
    fn add_to(&self, status: &mut Status) {
        status.queue = self.waiting_messages();
        status.clocks = self.valid_clocks();
        status.unacknowledged = self.unacknowledged();
        status.stable = self.queue.stable_position(&self.order.history, self.order.position);
        status.head = self.queue.head_wait(&self.members);

        let holder = self.gathering.as_ref().and_then(Gathering::waits_for);
        let member = self.queue.waits_for().map(|(member, since)| (self.members[member], since));
        status.waiting_for = holder.or(member);
    }

    /// The received messages that are not delivered yet, in their order.
    fn waiting_messages(&self) -> Vec<Waiting> {
        let mut queue = Vec::with_capacity(self.queue.undelivered());
        for (position, stream) in self.queue.streams.iter().enumerate() {
            for (sequence, message) in stream.range(stream.delivered() + 1, stream.received()) {
                let waiting = Waiting {
                    time: message.time,
                    sender: self.members[position],
                    sequence,
                    payload: message.payload.clone(),
                };
                queue.push((position, waiting));
            }
        }

        queue.sort_by_key(|(position, waiting)| (waiting.time, *position));
        queue.into_iter().map(|(_, waiting)| waiting).collect()
    }

    fn valid_clocks(&self) -> Vec<(NodeId, u64)> {
        let clocks = self.queue.streams.iter().enumerate().map(|(position, stream)| {
            let clock = if position == self.me { self.order.clock } else { stream.clock() };
            (self.members[position], clock.min(self.order.clock))
        });
        clocks.collect()
    }

    fn unacknowledged(&self) -> Vec<(NodeId, u64)> {
        let count = |member: usize| {
            let streams = self.queue.streams.iter().enumerate();
            let owed = streams.map(|(sender, stream)| {
                stream.received().saturating_sub(self.queue.receipts.of(member, sender))
            });
            owed.sum()
        };
        self.members.iter().enumerate().map(|(member, id)| (*id, count(member))).collect()
    }
}
