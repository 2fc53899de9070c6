//! The nodes that ask a member to admit them (V4).

use super::types::JoinRefusal;
use crate::{
    id::{InstanceId, Name, NodeId},
    time::Time,
    view::{MEMBERS_MAX, View, positions::each},
};
use alloc::{collections::BTreeMap, vec, vec::Vec};
use core::{mem::replace, time::Duration};

/// A node that asks to join.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Joiner {
    pub(super) name: Name,
    pub(super) instance: InstanceId,
    /// The member before which the joiner wants to stand on the ring.
    pub(super) next: Option<Name>,
    pub(super) hears: Vec<NodeId>,
    /// The time of the first request.
    pub(super) first: Time,
    /// The time of the last request.
    pub(super) last: Time,
}

impl Joiner {
    /// A voter that joins with the view that it has voted for, whether or not it has asked (W4).
    pub(super) fn voter(name: Name, instance: InstanceId) -> Self {
        Self { name, instance, next: None, hears: Vec::new(), first: Time::ZERO, last: Time::ZERO }
    }
}

/// The joiners that one member knows.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Joiners {
    me: usize,
    pub(super) asking: BTreeMap<NodeId, Joiner>,
    /// For each position, the joiners that the member can hear.
    pub(super) heard_by: Vec<Vec<InstanceId>>,
    /// The time of the last heartbeat of this member.
    last_beat: Time,
}

impl Joiners {
    pub(super) fn new(view: &View, me: usize) -> Self {
        let heard_by = vec![Vec::new(); view.len()];
        Self { me, asking: BTreeMap::new(), heard_by, last_beat: Time::ZERO }
    }

    /// Forgets the joiners that have asked neither within this time, nor since the previous heartbeat.
    ///
    /// Suppose A stalls for longer than that time, and its heartbeat comes before the requests that have waited. If it forgot
    /// the joiner, the ballot for that join would admit nobody. One view would follow the other, and renewals wait for each.
    pub(super) fn on_beat_due(&mut self, stale: Duration, now: Time) {
        let previous = replace(&mut self.last_beat, now);
        self.asking.retain(|_, joiner| now.since(joiner.last) < stale || joiner.last >= previous);
    }

    /// Notes a request, and returns whether there is room for it. All members keep the joiners with the lowest ids, so
    /// that they hear the same ones.
    pub(super) fn add(&mut self, joiner: Joiner) -> bool {
        let id = joiner.name.id();

        self.asking.insert(id, joiner);
        if self.asking.len() > MEMBERS_MAX {
            self.asking.pop_last();
        }
        self.asking.contains_key(&id)
    }

    pub(super) fn find(&self, id: NodeId, instance: InstanceId) -> Option<&Joiner> {
        self.asking.get(&id).filter(|joiner| joiner.instance == instance)
    }

    /// The joiners that can be admitted beside these members.
    pub(super) fn admissible(&self, view: &View, keep: u64) -> Vec<&Joiner> {
        let is_linked = |joiner: &&Joiner| self.missing_link(view, keep, joiner).is_none();
        self.asking.values().filter(is_linked).collect()
    }

    /// The missing link that keeps a joiner out: it needs links to and from all remaining members.
    pub(super) fn missing_link(
        &self,
        view: &View,
        keep: u64,
        joiner: &Joiner,
    ) -> Option<JoinRefusal> {
        let id = joiner.name.id();

        for position in each(keep) {
            let member = view.members[position].id;
            if member == id || !joiner.hears.contains(&member) {
                return Some(JoinRefusal::Unheard { of: member, by: id });
            }
            if position != self.me && !self.heard_by[position].contains(&joiner.instance) {
                return Some(JoinRefusal::Unheard { of: id, by: member });
            }
        }
        None
    }
}
