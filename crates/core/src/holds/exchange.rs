//! An exchange: a message to all members of the view, which is repeated until each has replied.

use super::{
    machine::Cx,
    types::{Body, Message},
};
use crate::{
    id::{Name, NodeId},
    view::{
        View,
        positions::{all, contains, each},
    },
};
use alloc::vec::Vec;
use core::time::Duration;

/// The interval of [`Timer::Tick`](super::Timer::Tick).
pub(super) const TICK: Duration = Duration::from_millis(100);
/// The pause between repetitions doubles up to this number of ticks, so that they do not fill a slow link.
const PAUSE_TICKS_MAX: u32 = 8;

/// The members of a view that exchange holds.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Members {
    pub(super) view: View,
    /// The position of this node.
    pub(super) me: usize,
}

/// A message that waits for its replies.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Exchange {
    number: u64,
    pub(super) body: Body,
    /// The positions that have not replied. The sender replies to itself, too.
    awaited: u64,
    ticks: u32,
}

impl Members {
    /// Returns the positions of all members.
    pub(super) fn all(&self) -> u64 {
        all(self.view.len())
    }

    pub(super) fn name(&self, position: usize) -> &Name {
        &self.view.members[position].name
    }

    /// Returns the position of another member.
    pub(super) fn peer_position(&self, peer: NodeId) -> Option<usize> {
        self.view.position(peer).filter(|position| *position != self.me)
    }

    /// Sends a message to these positions, except for the own one.
    pub(super) fn send(&self, to: u64, body: Body, cx: &mut Cx<'_>) {
        let peers = each(to & !(1 << self.me)).map(|position| self.view.members[position].id);
        cx.send_many(&peers.collect(), Message { view: self.view.number, body });
    }
}

impl Exchange {
    /// Sends a message to all other members.
    pub(super) fn begin(number: u64, body: Body, members: &Members, cx: &mut Cx<'_>) -> Self {
        Self::among(members.all(), number, body, members, cx)
    }

    /// Like [`Self::begin`], with only these positions.
    pub(super) fn among(
        awaited: u64,
        number: u64,
        body: Body,
        members: &Members,
        cx: &mut Cx<'_>,
    ) -> Self {
        members.send(awaited, body.clone(), cx);
        Self { number, body, awaited, ticks: 0 }
    }

    pub(super) fn awaited_members(&self, members: &Members) -> Vec<NodeId> {
        each(self.awaited).map(|position| members.view.members[position].id).collect()
    }

    /// Returns the message, if this position has not replied to it.
    pub(super) fn question_for(&self, position: usize) -> Option<Body> {
        contains(self.awaited, position).then(|| self.body.clone())
    }

    pub(super) fn has_all_replies(&self) -> bool {
        self.awaited == 0
    }

    pub(super) fn has_replies_of(&self, positions: u64) -> bool {
        self.awaited & positions == 0
    }

    pub(super) fn has_majority(&self, members: &Members) -> bool {
        (members.all() & !self.awaited).count_ones() as usize >= members.view.majority()
    }

    /// Returns whether a reply belongs to this exchange, and is the first of its member that counts.
    pub(super) fn awaits(&self, from: usize, number: u64) -> bool {
        number == self.number && contains(self.awaited, from)
    }

    /// Counts a reply, and returns whether this exchange has waited for it.
    pub(super) fn on_reply(&mut self, from: usize, number: u64) -> bool {
        let is_awaited = self.awaits(from, number);
        if is_awaited {
            self.awaited &= !(1 << from);
        }
        is_awaited
    }

    pub(super) fn on_tick(&mut self, members: &Members, cx: &mut Cx<'_>) {
        self.ticks = self.ticks.wrapping_add(1);

        // The first tick may come directly after the message.
        let is_due = self.ticks.is_power_of_two() || self.ticks.is_multiple_of(PAUSE_TICKS_MAX);
        if is_due && self.ticks > 1 {
            members.send(self.awaited, self.body.clone(), cx);
        }
    }

    /// Returns whether all members have replied. Only a mutation is content with a majority.
    pub(super) fn is_complete(&self, members: &Members, by_majority: bool) -> bool {
        self.has_all_replies() || (by_majority && self.has_majority(members))
    }
}
