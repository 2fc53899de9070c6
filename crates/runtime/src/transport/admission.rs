//! Decides which nodes may connect to this one.

use crate::{sync::lock, wire::Hello};
use roundelay_core::{InstanceId, NodeId, bootstrap::GroupId};
use std::{collections::BTreeMap, sync::Mutex};

/// The driver updates this, and the tasks that dial and accept read it.
#[derive(Default)]
pub(crate) struct Admission(Mutex<State>);

#[derive(Default)]
struct State {
    /// The group of this node, if others can join it.
    group: Option<GroupId>,
    /// The first group in the history of `group`, or 0 if it is unknown.
    origin: u64,
    /// Whether this node is configured for a group that others can join.
    wants_group: bool,
    /// The peers that this node has dialed successfully.
    reached: BTreeMap<NodeId, Reached>,
}

struct Reached {
    instance: InstanceId,
    address: String,
    /// Whether the peer has sent anything recently.
    is_responsive: bool,
}

impl State {
    /// Returns the groups of this node and of the caller, if they are unrelated. Branches of one
    /// group keep their links, so that one of them can give way (V12).
    fn unrelated(&self, hello: &Hello) -> Option<(GroupId, GroupId)> {
        let is_related = self.origin != 0 && self.origin == hello.origin;
        self.group.zip(hello.group).filter(|(own, its)| !is_related && own.is_apart_from(*its))
    }
}

impl Admission {
    pub(crate) fn new(wants_group: bool) -> Self {
        Self(Mutex::new(State { wants_group, ..State::default() }))
    }

    /// Returns whether this node still has to find its group.
    pub(crate) fn needs_group(&self) -> bool {
        let state = lock(&self.0);
        state.wants_group && state.group.is_none()
    }

    /// Returns the group of this node, and its origin.
    pub(crate) fn group(&self) -> (Option<GroupId>, u64) {
        let state = lock(&self.0);
        (state.group, state.origin)
    }

    /// Sets the group of this node, if others can join it. Nodes of other groups are refused.
    pub(crate) fn set_group(&self, group: Option<GroupId>, origin: u64) {
        let mut state = lock(&self.0);
        (state.group, state.origin) = (group, origin);
    }

    pub(crate) fn reached(&self, peer: NodeId, instance: InstanceId, address: String) {
        lock(&self.0).reached.insert(peer, Reached { instance, address, is_responsive: true });
    }

    /// Notes whether this peer has sent anything recently. If so, no other node can use its name.
    pub(crate) fn set_responsive(&self, peer: NodeId, is_responsive: bool) {
        if let Some(reached) = lock(&self.0).reached.get_mut(&peer) {
            reached.is_responsive = is_responsive;
        }
    }

    pub(crate) fn lost(&self, peer: NodeId) {
        lock(&self.0).reached.remove(&peer);
    }

    pub(crate) fn has_no_links(&self) -> bool {
        lock(&self.0).reached.is_empty()
    }

    /// Returns whether a caller from another group mistakes this node for one of its members.
    pub(crate) fn is_mistaken_for_member(&self, hello: &Hello) -> bool {
        hello.callee.is_some() && lock(&self.0).unrelated(hello).is_some()
    }

    /// Returns why a caller that listens at `dial` is refused, if it is.
    pub(crate) fn refuses(&self, hello: &Hello, dial: Option<&str>) -> Option<String> {
        let state = lock(&self.0);
        if let Some((own, its)) = state.unrelated(hello) {
            return Some(explain_other_group(hello, its, own));
        }
        // A caller may take over a name if it has the same address as the earlier instance, or if
        // that instance is silent. A caller that wants to join waits until the link to the earlier
        // instance is gone.
        let is_joining = hello.callee.is_none();
        let reached = state
            .reached
            .get(&hello.name.id())
            .filter(|reached| is_joining || reached.is_responsive)?;
        let is_taken = reached.instance != hello.instance && dial != Some(reached.address.as_str());
        let (name, address) = (&hello.name, &reached.address);
        is_taken.then(|| {
            format!(
                "the name {name} is already used by the node at {address}; stop that node, or \
                 choose another name"
            )
        })
    }
}

fn explain_other_group(hello: &Hello, its: GroupId, own: GroupId) -> String {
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
    use crate::testing::name;

    fn hello(instance: u128, callee: Option<&str>, group: Option<GroupId>) -> Hello {
        Hello { callee: callee.map(name), group, ..Hello::of(name("a"), InstanceId(instance)) }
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
        admission.set_responsive(a.name.id(), false);
        assert_eq!(admission.refuses(&peer, Some("h:1")), None);
        assert!(admission.refuses(&a, Some("h:1")).is_some());
        admission.lost(a.name.id());
        assert_eq!(admission.refuses(&a, Some("h:1")), None);
    }

    #[test]
    fn other_groups_are_refused() {
        let admission = Admission::default();
        let group = |run, lineage| Some(GroupId { run, lineage });
        let refuses = |group| admission.refuses(&hello(1, Some("b"), group), None).is_some();
        assert!(!refuses(group(7, 0)));
        admission.set_group(group(8, 0), 5);
        assert!(refuses(group(7, 0)));
        assert!(admission.is_mistaken_for_member(&hello(1, Some("b"), group(7, 0))));
        let joiner = hello(1, None, group(7, 0));
        assert!(!admission.is_mistaken_for_member(&joiner));
        let sibling = Hello { origin: 5, ..hello(1, Some("b"), group(7, 0)) };
        assert_eq!(admission.refuses(&sibling, None), None);
        assert!(!refuses(None) && !refuses(group(8, 0)) && !refuses(group(7, 1)));
        assert!(!admission.is_mistaken_for_member(&hello(1, Some("b"), group(8, 0))));
    }
}
