//! Sends rumors to the members that forward them, and to others if these members are lost.

use super::{links::Links, members::Members};
use crate::{
    gossip::{
        Message, Origin, Rumor,
        effects::{Cx, send_shared},
        neighbors::NeighborTable,
        prefix::{self, LEVELS},
        shared::Shared,
    },
    id::NodeId,
    time::Time,
};
use alloc::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};
use core::time::Duration;

/// How long and how many delegations are remembered, to redirect them if the delegate is lost.
/// Older ones are left to repair.
const DELEGATED_AGE: Duration = Duration::from_secs(3);
const DELEGATED_MAX: usize = 256;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Delegation {
    /// The delegates of each level, until the members or the links change.
    cached: BTreeMap<u8, Arc<[Delegates]>>,
    recent: VecDeque<Delegated>,
}

/// Members that get a rumor, and its level for them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Delegates {
    pub(crate) level: u8,
    pub(crate) to: Arc<[NodeId]>,
}

/// A rumor that was delegated to a member.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Delegated {
    at: Time,
    origin: Origin,
    sequence: u64,
    level: u8,
    to: NodeId,
}

impl Delegation {
    /// The members that get a message of this level from this node.
    pub(super) fn delegates(
        &mut self,
        level: u8,
        width: usize,
        members: &Members,
        links: &Links,
        neighbors: &NeighborTable,
    ) -> Arc<[Delegates]> {
        if level >= LEVELS {
            return Arc::default();
        }
        if let Some(delegates) = self.cached.get(&level) {
            return delegates.clone();
        }

        let linked = members.linked(neighbors);
        let is_lost = |id| links.is_replaced(id);
        let found = prefix::delegates(members.live(), members.me(), level, &linked, is_lost, width);
        let found = found.into_iter().filter(|(_, to)| !to.is_empty());
        let delegates: Arc<[Delegates]> =
            found.map(|(level, to)| Delegates { level, to: to.into() }).collect();

        self.cached.insert(level, delegates.clone());
        delegates
    }

    /// Clears the cached delegates after a change of members or links.
    pub(super) fn reset(&mut self) {
        self.cached.clear();
    }

    pub(super) fn send(&mut self, rumor: &Rumor, all: &[Delegates], cx: &mut Cx<'_>) {
        for delegates in all {
            let message = Message::Delegated { level: delegates.level, rumor: rumor.forwarded() };
            send_shared(&delegates.to, message, cx);

            if delegates.level < LEVELS {
                self.remember(rumor, delegates, cx.now());
            }
        }
    }

    /// Sends recent rumors that `lost` may not have forwarded to other members of its block. Rumors
    /// that are not retained are left to repair.
    pub(super) fn redirect(
        &mut self,
        lost: NodeId,
        members: &Members,
        shared: &Shared,
        cx: &mut Cx<'_>,
    ) {
        self.recent.retain(|delegated| cx.now().since(delegated.at) < DELEGATED_AGE);

        let linked = members.linked(&shared.neighbors);
        for delegated in self.recent.iter_mut().filter(|delegated| delegated.to == lost) {
            let Delegated { origin, sequence, level, .. } = *delegated;
            let Some(other) = prefix::stand_in(&linked, lost, level) else { continue };
            let Some(retained) = shared.store.get(origin, sequence) else { continue };

            delegated.to = other;
            cx.send(other, Message::Delegated { level, rumor: retained.rumor.forwarded() });
        }
    }

    pub(super) fn check_invariants(&self) {
        assert!(self.recent.len() <= DELEGATED_MAX, "few delegations are remembered");
    }

    fn remember(&mut self, rumor: &Rumor, delegates: &Delegates, now: Time) {
        let Rumor { origin, sequence, .. } = *rumor;
        let level = delegates.level;
        let delegated = |to: &NodeId| Delegated { at: now, origin, sequence, level, to: *to };
        self.recent.extend(delegates.to.iter().map(delegated));

        let excess = self.recent.len().saturating_sub(DELEGATED_MAX);
        self.recent.drain(..excess);
    }
}
