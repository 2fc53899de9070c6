//! To which members a node delegates a rumor, and which delegations may have been lost.

use crate::{
    gossip::{Origin, Rumor, prefix},
    id::NodeId,
    time::Time,
};
use alloc::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    vec::Vec,
};
use core::time::Duration;

/// How long and how many delegations are remembered, to redirect them if the delegate is lost.
/// Older ones are left to repair.
const DELEGATED_AGE: Duration = Duration::from_secs(3);
const DELEGATED_MAX: usize = 256;

/// Members that get a rumor, and its level for them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Delegates {
    pub(crate) level: u8,
    pub(crate) to: Arc<[NodeId]>,
}

/// A rumor that was delegated to a member.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Delegated {
    at: Time,
    pub(crate) origin: Origin,
    pub(crate) sequence: u64,
    pub(crate) level: u8,
    pub(crate) to: NodeId,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Delegation {
    /// The delegates of each level, until the members or the links change.
    pub(super) delegates: BTreeMap<u8, Arc<[Delegates]>>,
    recent: VecDeque<Delegated>,
}

impl Delegation {
    /// Clears the cached delegates after a change of members or links.
    pub(crate) fn reset(&mut self) {
        self.delegates.clear();
    }

    /// Remembers that a rumor was delegated to these members.
    pub(crate) fn note(&mut self, rumor: &Rumor, delegates: &Delegates, now: Time) {
        let (origin, sequence, level) = (rumor.origin, rumor.sequence, delegates.level);
        let delegated = |to: &NodeId| Delegated { at: now, origin, sequence, level, to: *to };
        self.recent.extend(delegates.to.iter().map(delegated));
        let excess = self.recent.len().saturating_sub(DELEGATED_MAX);
        self.recent.drain(..excess);
    }

    /// Finds other members for the rumors that `lost` may not have forwarded. `linked` are the
    /// members with a link. Rumors that are not retained are left to repair.
    pub(crate) fn redirect(
        &mut self,
        lost: NodeId,
        linked: &[NodeId],
        is_retained: impl Fn(Origin, u64) -> bool,
        now: Time,
    ) -> Vec<Delegated> {
        self.recent.retain(|delegated| now.since(delegated.at) < DELEGATED_AGE);
        let mut redirected = Vec::new();
        for delegated in self.recent.iter_mut().filter(|delegated| delegated.to == lost) {
            if let Some(other) = prefix::stand_in(linked, lost, delegated.level)
                && is_retained(delegated.origin, delegated.sequence)
            {
                delegated.to = other;
                redirected.push(delegated.clone());
            }
        }
        redirected
    }
}
