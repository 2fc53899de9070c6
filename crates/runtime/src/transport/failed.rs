//! Remembers which links currently fail, and why.

use crate::sync::lock;
use std::sync::Mutex;

/// A link that fails because the other side refuses it, has another name, or is not trusted. A peer
/// that is merely unreachable is not listed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedLink {
    /// The name of the peer, or `None` for a join address.
    pub peer: Option<String>,
    /// The address, `host:port`.
    pub address: String,
    /// Why the link fails, in words for operators.
    pub reason: String,
    /// Whether one side refuses the other. Then the peer is running.
    pub is_refused: bool,
}

/// The links, and for each whether it fails because of a clock.
#[derive(Default)]
pub(crate) struct FailedLinks(Mutex<Vec<(FailedLink, bool)>>);

impl FailedLinks {
    pub(crate) fn list(&self) -> Vec<FailedLink> {
        lock(&self.0).iter().map(|(link, _)| link.clone()).collect()
    }

    pub(crate) fn has_clock_failure(&self) -> bool {
        lock(&self.0).iter().any(|(_, is_clock)| *is_clock)
    }

    pub(super) fn note(&self, link: FailedLink, is_clock: bool) {
        let mut links = lock(&self.0);
        links.retain(|(other, _)| !other.is_to(link.peer.as_deref(), &link.address));
        links.push((link, is_clock));
    }

    pub(super) fn clear(&self, peer: Option<&str>, address: &str) {
        lock(&self.0).retain(|(link, _)| !link.is_to(peer, address));
    }
}

impl FailedLink {
    /// Returns whether this is the link to `peer`, or without a name, to `address`.
    fn is_to(&self, peer: Option<&str>, address: &str) -> bool {
        self.peer.as_deref() == peer && (peer.is_some() || self.address == address)
    }
}
