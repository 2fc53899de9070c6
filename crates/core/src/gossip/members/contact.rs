//! The node through which this one joins a network.

use crate::{
    id::{Name, NodeId},
    time::Time,
};
use alloc::string::String;
use core::time::Duration;

/// How long a contact may take to join a network itself.
const PROBATION: Duration = Duration::from_secs(30);

/// The contact, and whether this node needs another one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Contact {
    /// The name and address of the contact, until it has sent its member table.
    pub(super) current: Option<(Name, String)>,
    /// The former contact. If it is gone before this time, it may never have been in the network.
    former: Option<(NodeId, Time)>,
    /// Whether this node has asked for another contact, and no link has come up since.
    pub(crate) is_searching: bool,
}

impl Contact {
    pub(crate) fn id(&self) -> Option<NodeId> {
        self.current.as_ref().map(|(name, _)| name.id())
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
    pub(crate) fn give_up(&mut self) {
        (self.current, self.is_searching) = (None, true);
    }

    /// Returns whether an isolated node should ask for a contact. It does so only once.
    pub(crate) fn search(&mut self) -> bool {
        self.current.is_none() && !core::mem::replace(&mut self.is_searching, true)
    }
}
