//! The node through which this one joins a network.

use crate::{
    id::{Name, NodeId},
    time::Time,
};
use alloc::string::String;
use core::time::Duration;

/// How long a contact may take to join a network itself.
const PROBATION: Duration = Duration::from_secs(30);
/// A contact that is silent for this long hangs, although its link may stay open.
const SILENCE_MAX: Duration = Duration::from_secs(5);

/// The contact, and whether this node needs another one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Contact {
    /// The name and address of the contact, until it has sent its member table.
    current: Option<(Name, String)>,
    /// When it became the contact, or has last sent a message.
    heard: Time,
    /// The former contact. If it is gone before this time, it may never have been in the network.
    former: Option<(NodeId, Time)>,
    /// Whether this node has asked for another contact, and no link has come up since.
    is_searching: bool,
}

impl Contact {
    pub(super) fn id(&self) -> Option<NodeId> {
        self.current.as_ref().map(|(name, _)| name.id())
    }

    /// The name and address of this node, if it is the contact.
    pub(super) fn address(&self, id: NodeId) -> Option<(Name, String)> {
        if self.id() == Some(id) { self.current.clone() } else { None }
    }

    /// This node joins through another one.
    pub(super) fn begin(&mut self, name: Name, address: String, now: Time) {
        self.current = Some((name, address));
        self.heard = now;
    }

    pub(super) fn note_alive(&mut self, id: NodeId, now: Time) {
        if self.id() == Some(id) {
            self.heard = now;
        }
    }

    pub(super) fn is_searching(&self) -> bool {
        self.is_searching
    }

    pub(super) fn is_silent(&self, now: Time) -> bool {
        now.since(self.heard) >= SILENCE_MAX
    }

    /// This node has joined the network of the contact.
    pub(super) fn complete(&mut self, contact: NodeId, now: Time) {
        self.current = None;
        self.former = Some((contact, now + PROBATION));
    }

    /// Whether this node has only just joined, or is still joining.
    pub(super) fn is_recent(&self, now: Time) -> bool {
        self.current.is_some() || self.recently_joined_through(now).is_some()
    }

    /// The former contact, if this node has only just joined.
    pub(super) fn recently_joined_through(&self, now: Time) -> Option<NodeId> {
        self.former.filter(|(_, until)| now < *until).map(|(contact, _)| contact)
    }

    /// The contact is unreachable or has left, so this node asks for another one.
    pub(super) fn give_up(&mut self) {
        self.current = None;
        self.is_searching = true;
    }

    /// Returns whether an isolated node should ask for a contact. It does so only once.
    pub(super) fn begin_search(&mut self) -> bool {
        if self.current.is_some() || self.is_searching {
            return false;
        }

        self.is_searching = true;
        true
    }

    /// A link has come up, so this node is no longer isolated.
    pub(super) fn end_search(&mut self) {
        self.is_searching = false;
    }
}
