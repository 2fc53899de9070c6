//! The nodes that ask a member to admit them (V4).

use super::{positions::each, types::JoinRefusal};
use crate::{
    id::{InstanceId, Name, NodeId},
    time::Time,
    view::View,
};
use alloc::{collections::BTreeMap, vec, vec::Vec};

/// A node that asks to join.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Candidate {
    pub(super) name: Name,
    pub(super) life: InstanceId,
    pub(super) next: Option<Name>,
    pub(super) hears: Vec<NodeId>,
    /// The time of its first request.
    pub(super) since: Time,
    /// The time of its last request.
    pub(super) heard: Time,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Joiners {
    me: usize,
    pub(super) asking: BTreeMap<NodeId, Candidate>,
    /// For each position, the joiners that it can hear.
    pub(super) heard_by: Vec<Vec<InstanceId>>,
}

impl Joiners {
    pub(super) fn new(view: &View, me: usize) -> Self {
        Self { me, asking: BTreeMap::new(), heard_by: vec![Vec::new(); view.len()] }
    }

    pub(super) fn find(&self, id: NodeId, instance: InstanceId) -> Option<&Candidate> {
        self.asking.get(&id).filter(|joiner| joiner.life == instance)
    }

    /// The joiners that can be admitted beside these members.
    pub(super) fn admissible(&self, view: &View, keep: u64) -> Vec<&Candidate> {
        self.asking.values().filter(|it| self.missing_link(view, keep, it).is_none()).collect()
    }

    /// The missing connection that keeps a joiner out: it and all remaining members must hear each other.
    pub(super) fn missing_link(
        &self,
        view: &View,
        keep: u64,
        of: &Candidate,
    ) -> Option<JoinRefusal> {
        let joiner = of.name.id();
        each(keep).find_map(|p| {
            let member = view.members[p].id;
            if member == joiner || !of.hears.contains(&member) {
                return Some(JoinRefusal::Unheard { of: member, by: joiner });
            }
            let is_heard = p == self.me || self.heard_by[p].contains(&of.life);
            (!is_heard).then_some(JoinRefusal::Unheard { of: joiner, by: member })
        })
    }
}
