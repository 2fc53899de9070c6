//! How the parts send messages and set timers.

use super::{Gossip, Message, Timer};
use crate::{id::NodeId, protocol::Context, time::Time};
use alloc::sync::Arc;

pub(super) type Cx<'a> = Context<'a, Gossip>;

/// A timer that fires at the earliest of the times that it was set to.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Alarm {
    timer: Timer,
    due: Option<Time>,
}

impl Alarm {
    pub(super) fn new(timer: Timer) -> Self {
        Self { timer, due: None }
    }

    pub(super) fn is_set(&self) -> bool {
        self.due.is_some()
    }

    /// Sets the timer to `at`, unless it fires earlier anyway.
    pub(super) fn set(&mut self, at: Time, cx: &mut Cx<'_>) {
        if self.due.is_none_or(|due| at < due) {
            self.due = Some(at);
            cx.set_timer(self.timer, at.since(cx.now()));
        }
    }

    pub(super) fn on_fired(&mut self) {
        self.due = None;
    }
}

/// Sends a message to some peers. For several peers, it is encoded once.
pub(super) fn send(to: &[NodeId], message: Message, cx: &mut Cx<'_>) {
    match to {
        [] => {}
        [peer] => cx.send(*peer, message),
        peers => cx.send_many(&peers.into(), message),
    }
}

/// Sends a message to some peers without copying their list.
pub(super) fn send_shared(to: &Arc<[NodeId]>, message: Message, cx: &mut Cx<'_>) {
    match **to {
        [peer] => cx.send(peer, message),
        _ => cx.send_many(to, message),
    }
}
