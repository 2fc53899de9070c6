//! The nodes that ask a member to admit them (V4).

use super::types::JoinRefusal;
use crate::{
    id::{InstanceId, Name, NodeId},
    time::Time,
    view::{View, positions::each},
};
use alloc::{collections::BTreeMap, vec, vec::Vec};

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

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Joiners {
    me: usize,
    pub(super) asking: BTreeMap<NodeId, Joiner>,
    /// For each position, the joiners that the member can hear.
    pub(super) heard_by: Vec<Vec<InstanceId>>,
}

impl Joiners {
    pub(super) fn new(view: &View, me: usize) -> Self {
        Self { me, asking: BTreeMap::new(), heard_by: vec![Vec::new(); view.len()] }
    }

    pub(super) fn find(&self, id: NodeId, instance: InstanceId) -> Option<&Joiner> {
        self.asking.get(&id).filter(|joiner| joiner.instance == instance)
    }

    /// The joiners that can be admitted beside these members.
    pub(super) fn admissible(&self, view: &View, keep: u64) -> Vec<&Joiner> {
        self.asking.values().filter(|it| self.missing_link(view, keep, it).is_none()).collect()
    }

    /// The missing link that keeps a joiner out: it needs links to and from all remaining members.
    pub(super) fn missing_link(&self, view: &View, keep: u64, of: &Joiner) -> Option<JoinRefusal> {
        let joiner = of.name.id();
        each(keep).find_map(|p| {
            let member = view.members[p].id;
            if member == joiner || !of.hears.contains(&member) {
                return Some(JoinRefusal::Unheard { of: member, by: joiner });
            }
            let is_heard = p == self.me || self.heard_by[p].contains(&of.instance);
            (!is_heard).then_some(JoinRefusal::Unheard { of: joiner, by: member })
        })
    }
}
