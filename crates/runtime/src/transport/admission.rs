//! Decides which nodes may connect to this one.

use crate::wire::Hello;
use roundelay_core::{InstanceId, Name, NodeId, bootstrap::GroupId};
use std::{
    collections::BTreeMap,
    sync::{PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard},
};

/// What the driver shares with the tasks that dial and accept.
#[derive(Debug, Default)]
pub(crate) struct Admission(RwLock<Known>);

#[derive(Debug, Default)]
struct Known {
    /// The group of this node, if others can join it.
    group: Option<GroupId>,
    /// The origin of that group, or 0 if it is unknown.
    origin: u64,
    /// Whether this node is to be a member of such a group.
    wants_group: bool,
    /// The peers with a link from this node.
    reached: BTreeMap<NodeId, Reached>,
}

#[derive(Debug)]
struct Reached {
    life: InstanceId,
    address: String,
    /// Whether the peer has sent anything recently.
    speaks: bool,
}

impl Known {
    /// Returns the groups of this node and the caller, if they have nothing in common. Groups of one origin keep their
    /// links, so that one of them can give way (V12).
    fn unrelated(&self, hello: &Hello) -> Option<(GroupId, GroupId)> {
        let is_related = self.origin != 0 && self.origin == hello.origin;
        self.group.zip(hello.group).filter(|(own, its)| !is_related && own.is_apart_from(*its))
    }
}

impl Admission {
    pub(crate) fn new(wants_group: bool) -> Self {
        Self(RwLock::new(Known { wants_group, ..Known::default() }))
    }

    /// Returns whether this node still has to find its group.
    pub(crate) fn lacks_group(&self) -> bool {
        let known = self.read();
        known.wants_group && known.group.is_none()
    }

    pub(crate) fn group(&self) -> Option<GroupId> {
        self.read().group
    }

    pub(crate) fn origin(&self) -> u64 {
        self.read().origin
    }

    pub(crate) fn set_group(&self, group: Option<GroupId>, origin: u64) {
        let mut known = self.write();
        (known.group, known.origin) = (group, origin);
    }

    pub(crate) fn reached(&self, peer: NodeId, life: InstanceId, address: String) {
        self.write().reached.insert(peer, Reached { life, address, speaks: true });
    }

    /// Notes whether this peer has sent anything recently.
    pub(crate) fn hears(&self, peer: NodeId, speaks: bool) {
        if let Some(reached) = self.write().reached.get_mut(&peer) {
            reached.speaks = speaks;
        }
    }

    pub(crate) fn lost(&self, peer: NodeId) {
        self.write().reached.remove(&peer);
    }

    pub(crate) fn reaches_nobody(&self) -> bool {
        self.read().reached.is_empty()
    }

    /// Returns whether a caller from another group mistakes this node for one of its members.
    pub(crate) fn is_taken_for_another(&self, hello: &Hello) -> bool {
        hello.callee.is_some() && self.read().unrelated(hello).is_some()
    }

    /// Returns why a caller that listens at `dial` is refused, if it is.
    pub(crate) fn refuses(&self, hello: &Hello, dial: Option<&str>) -> Option<String> {
        let known = self.read();
        if let Some((own, its)) = known.unrelated(hello) {
            return Some(apart(hello, its, own));
        }
        // A restarted node has the same address as before, or its earlier instance is silent. A node that only
        // asks where it can join waits until the earlier one is gone.
        let asks = hello.callee.is_none();
        let reached =
            known.reached.get(&hello.name.id()).filter(|reached| asks || reached.speaks)?;
        let is_taken = reached.life != hello.life && dial != Some(reached.address.as_str());
        is_taken.then(|| taken(&hello.name, &reached.address))
    }

    fn read(&self) -> RwLockReadGuard<'_, Known> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, Known> {
        self.0.write().unwrap_or_else(PoisonError::into_inner)
    }
}

fn taken(name: &Name, address: &str) -> String {
    format!(
        "the name {name} is already used by the node at {address}; stop that node, or choose another name"
    )
}

fn apart(hello: &Hello, its: GroupId, own: GroupId) -> String {
    let (caller, its, own) = (&hello.name, its.run, own.run);
    if let Some(callee) = &hello.callee {
        // The caller knows this node, which has probably restarted without its data directory.
        return format!(
            "{callee} is no longer in the group of {caller}; an agent that has just restarted rejoins by itself. \
             Only if this persists, restart {callee} with an empty data directory and let it join {caller}"
        );
    }
    format!(
        "{caller} belongs to a different group ({its:016x}) than this node ({own:016x}); to merge them, choose the \
         group to keep, stop every member of the other one, move their data directories away, and let them join \
         the group that you keep"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hello(life: u128, callee: Option<&str>, group: Option<GroupId>) -> Hello {
        let name = |name| Name::new(name).unwrap();
        let listen = "h:1".into();
        Hello {
            name: name("a"),
            life: InstanceId(life),
            callee: callee.map(name),
            listen,
            group,
            origin: 0,
            reverse: false,
            stays: false,
        }
    }

    #[test]
    fn name_stays_taken_while_its_node_is_reached() {
        let admission = Admission::default();
        let a = hello(2, None, None);
        assert_eq!(admission.refuses(&a, Some("h:1")), None);
        admission.reached(a.name.id(), InstanceId(1), "h:2".into());
        assert!(admission.refuses(&a, Some("h:1")).unwrap().contains("used by the node at h:2"));
        // Two processes cannot listen at the same address, so the earlier one has ended.
        assert_eq!(admission.refuses(&a, Some("h:2")), None);
        assert_eq!(admission.refuses(&hello(1, None, None), Some("h:1")), None);
        // A peer that restarts at another address can connect once the earlier instance is silent.
        let peer = hello(2, Some("b"), None);
        assert!(admission.refuses(&peer, Some("h:1")).is_some());
        admission.hears(a.name.id(), false);
        assert_eq!(admission.refuses(&peer, Some("h:1")), None);
        assert!(admission.refuses(&a, Some("h:1")).is_some());
        admission.lost(a.name.id());
        assert_eq!(admission.refuses(&a, Some("h:1")), None);
    }

    #[test]
    fn other_groups_are_refused() {
        let admission = Admission::default();
        let group = |run, epoch| Some(GroupId { run, epoch });
        let refuses = |group| admission.refuses(&hello(1, Some("b"), group), None).is_some();
        assert!(!refuses(group(7, 0)));
        admission.set_group(group(8, 0), 5);
        assert!(refuses(group(7, 0)));
        assert!(admission.is_taken_for_another(&hello(1, Some("b"), group(7, 0))));
        assert!(!admission.is_taken_for_another(&hello(1, None, group(7, 0))), "it only asks");
        let sibling = Hello { origin: 5, ..hello(1, Some("b"), group(7, 0)) };
        assert_eq!(admission.refuses(&sibling, None), None);
        assert!(!refuses(None) && !refuses(group(8, 0)) && !refuses(group(7, 1)));
        assert!(!admission.is_taken_for_another(&hello(1, Some("b"), group(8, 0))));
    }
}
