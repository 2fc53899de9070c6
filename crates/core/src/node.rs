//! A node with a fixed set of protocols, whose enums a program can match exhaustively.
//!
//! A [`Node`] is a [`Stack`] with the protocols of version 0.1.1. It gets no new protocols, and only
//! those repairs that fit its rules. For example, it lacks the repair for a member that restarts
//! many times in a row (V6). Use a `Stack` to get all repairs and protocols.

mod convert;
#[cfg(test)]
mod tests;
mod types;

pub use crate::stack::{Config, GroupConfig, Status};
pub use types::{Command, Event, Message, Timer};

use crate::{
    bootstrap,
    branch::Branch,
    gossip::Gossip,
    id::{InstanceId, NodeId},
    jobs::Jobs,
    multicast::Multicast,
    protocol::{Context, EffectOf, InputOf, Protocol},
    rules,
    stack::Stack,
    tokenring::TokenRing,
    view::View,
};
use alloc::vec::Vec;
use core::time::Duration;

/// The failure detector, the group with its lock, total order and jobs, and gossip.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Node {
    stack: Stack,
    /// A reusable buffer for the effects of the stack.
    scratch: Vec<EffectOf<Stack>>,
}

impl Node {
    /// Creates a node, which waits for [`Input::Start`](crate::Input::Start). It marks the id of
    /// its instance with the [rules] that it follows.
    pub fn new(config: Config) -> Self {
        let stack = Stack::keeping_id(config.marked(rules::NODE));
        Self { stack, scratch: Vec::new() }
    }

    /// Returns the id of this node.
    pub fn id(&self) -> NodeId {
        self.stack.id()
    }

    /// Returns the id of this instance, as its peers see it.
    pub fn instance(&self) -> InstanceId {
        self.stack.instance()
    }

    /// Returns the state for status reports.
    pub fn status(&self) -> Status {
        self.stack.status()
    }

    /// Returns the shortest recent round-trip time to a connected peer.
    pub fn round_trip(&self, id: NodeId) -> Option<Duration> {
        self.stack.round_trip(id)
    }

    /// Returns the current view, if this instance is a member.
    pub fn view(&self) -> Option<&View> {
        self.stack.view()
    }

    /// Returns the group of this node, if other nodes can join it.
    pub fn open_group(&self) -> Option<bootstrap::GroupId> {
        self.stack.open_group()
    }

    /// Returns the branch of the group that this node is on (V12).
    pub fn branch(&self) -> Option<&Branch> {
        self.stack.branch()
    }

    /// Returns the total order, if it is enabled.
    pub fn order(&self) -> Option<&Multicast> {
        self.stack.order()
    }

    /// Returns the lock protocol, if it is enabled.
    pub fn lock(&self) -> Option<&TokenRing> {
        self.stack.lock()
    }

    /// Returns the records of jobs.
    pub fn jobs(&self) -> Option<&Jobs> {
        self.stack.jobs()
    }

    /// Returns the gossip protocol, if it is enabled.
    pub fn gossip(&self) -> Option<&Gossip> {
        self.stack.gossip()
    }

    /// Returns whether the total order accepts another message. This is the back-pressure on the
    /// application: if it is false, keep the message and ask again after the next input.
    pub fn accepts_sends(&self) -> bool {
        self.stack.accepts_sends()
    }

    /// Returns whether gossip accepts another rumor.
    pub fn accepts_rumors(&self) -> bool {
        self.stack.accepts_rumors()
    }
}

impl Protocol for Node {
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    fn handle(&mut self, input: InputOf<Self>, cx: &mut Context<'_, Self>) {
        self.stack.handle(convert::input(input), &mut cx.for_child(&mut self.scratch));
        cx.extend(self.scratch.drain(..).filter_map(convert::effect));
    }
}
