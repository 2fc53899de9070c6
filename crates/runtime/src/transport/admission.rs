//! Decides which nodes may have links with this one.

use crate::{
    mismatch::{Mismatch, Mismatches},
    plan::GroupOptions,
    stray::Strays,
    sync::lock,
    wire::Hello,
};
use roundelay_core::{InstanceId, Name, NodeId, bootstrap::GroupId, stray::Stance};
use std::{
    collections::{BTreeMap, BTreeSet},
    mem::replace,
    net::IpAddr,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{
    sync::Notify,
    time::{Instant, sleep},
};

/// The driver updates this, and the tasks that dial and accept read it.
#[derive(Default)]
pub(crate) struct Admission {
    state: Mutex<State>,
    group_changed: Notify,
    /// The start of this node, and how long joiners have to wait after it.
    join_delay: Option<(Instant, Duration)>,
    /// The origin of the group that this node has given up.
    avoided: Option<u64>,
    pub(crate) strays: Arc<Strays>,
    pub(crate) mismatches: Arc<Mismatches>,
}

#[derive(Default)]
struct State {
    /// The group of this node, if others can join it.
    group: Option<GroupId>,
    /// The first group in the history of `group`, or 0 if it is unknown.
    origin: u64,
    /// Whether this node is configured for a group that others can join.
    wants_group: bool,
    /// Whether the network of this node has a member of the group. An observer may never get a group of its own.
    has_member: bool,
    /// The addresses of the nodes that gossip has reported alive, while this one has no group.
    network: BTreeSet<String>,
    /// The peers that this node has an outgoing link to, whichever side has dialed it.
    reached: BTreeMap<NodeId, Reached>,
}

impl State {
    fn lacks_group(&self) -> bool {
        self.wants_group && self.group.is_none()
    }
}

/// An instance that has dialed this node.
#[derive(Clone, Copy)]
pub(crate) struct Call {
    pub(crate) instance: InstanceId,
    /// The source address of its connection.
    pub(crate) source: IpAddr,
}

/// The instance that has a name. It keeps the name for as long as it is linked and responds.
struct Reached {
    instance: InstanceId,
    address: String,
    /// The last admitted call under this name. After a restart, it precedes the link to the new instance.
    call: Option<Call>,
    /// Whether the peer has sent anything recently.
    is_responsive: bool,
}

impl Reached {
    fn has_admitted(&self, instance: InstanceId) -> bool {
        self.instance == instance || self.call.is_some_and(|call| call.instance == instance)
    }
}

impl Admission {
    pub(crate) fn new(
        group: Option<&GroupOptions>,
        strays: Arc<Strays>,
        mismatches: Arc<Mismatches>,
    ) -> Self {
        let wants_group = group.is_some_and(|group| group.open);

        Self {
            state: Mutex::new(State { wants_group, ..State::default() }),
            group_changed: Notify::new(),
            join_delay: group.map(|group| (Instant::now(), group.join_delay)),
            avoided: group.and_then(|group| group.avoided),
            strays,
            mismatches,
        }
    }

    /// Waits until this caller may be answered. Only a joiner without a group has to wait.
    pub(crate) async fn wait_turn(&self, hello: &Hello) {
        let Some((started, delay)) = self.join_delay else { return };

        let left = delay.saturating_sub(started.elapsed());
        if hello.callee.is_none() && hello.group.is_none() && !left.is_zero() {
            sleep(left).await;
        }
    }

    /// Returns whether this node still has to find a member of its group. A saved group does not end that search.
    pub(crate) fn needs_group(&self) -> bool {
        let state = lock(&self.state);
        state.wants_group && !state.has_member
    }

    /// Notes whether the network has a member of the group. Returns whether this node has to search for one again.
    pub(crate) fn set_has_member(&self, has_member: bool) -> bool {
        let mut state = lock(&self.state);
        let had_member = replace(&mut state.has_member, has_member);
        state.wants_group && had_member && !has_member
    }

    /// Notes that another node has arrived in the network, or is gone.
    pub(crate) fn note_member(&self, address: &str, is_alive: bool) {
        let mut state = lock(&self.state);
        if is_alive && state.lacks_group() {
            state.network.insert(address.to_owned());
        } else {
            state.network.remove(address);
        }
    }

    /// Returns the number of nodes that wait for a group together, this one included.
    pub(crate) fn network_size(&self) -> u32 {
        lock(&self.state).network.len() as u32 + 1
    }

    pub(crate) fn is_in_network(&self, address: &str) -> bool {
        lock(&self.state).network.contains(address)
    }

    /// Waits until this node has a group. Only one task may wait.
    pub(crate) async fn wait_group(&self) {
        while self.group().0.is_none() {
            self.group_changed.notified().await;
        }
    }

    /// Returns the group of this node, and its origin.
    pub(crate) fn group(&self) -> (Option<GroupId>, u64) {
        let state = lock(&self.state);
        (state.group, state.origin)
    }

    /// Sets the group of this node, if others can join it. Nodes of other groups are refused.
    pub(crate) fn set_group(&self, group: Option<GroupId>, origin: u64) {
        let mut state = lock(&self.state);
        state.group = group;
        state.origin = origin;
        self.group_changed.notify_one();
    }

    /// Notes a new outgoing link. `call` has opened the incoming link of that peer.
    pub(crate) fn reached(
        &self,
        peer: NodeId,
        instance: InstanceId,
        address: String,
        call: Option<Call>,
    ) {
        let reached = Reached { instance, address, call, is_responsive: true };
        lock(&self.state).reached.insert(peer, reached);
    }

    /// Notes a new incoming link that the peer has dialed.
    pub(crate) fn note_call(&self, peer: NodeId, call: Call) {
        if let Some(reached) = lock(&self.state).reached.get_mut(&peer) {
            reached.call = Some(call);
        }
    }

    /// Notes whether this peer has sent anything recently. If so, no other node can use its name.
    pub(crate) fn set_responsive(&self, peer: NodeId, is_responsive: bool) {
        if let Some(reached) = lock(&self.state).reached.get_mut(&peer) {
            reached.is_responsive = is_responsive;
        }
    }

    pub(crate) fn lost(&self, peer: NodeId) {
        lock(&self.state).reached.remove(&peer);
    }

    pub(crate) fn has_no_links(&self) -> bool {
        lock(&self.state).reached.is_empty()
    }

    /// Returns whether a caller from another group mistakes this node for one of its members.
    pub(crate) fn is_mistaken_for_member(&self, hello: &Hello) -> bool {
        expected_member(hello).is_some() && self.unrelated(hello).is_some()
    }

    /// Returns what this node tells a caller about its group.
    pub(crate) fn stance(&self, hello: &Hello) -> Stance {
        let own = self.group().0.or_else(|| Some(self.strays.observed()?.0));
        if own.is_some() && own == hello.group { Stance::Shares } else { self.strays.stance() }
    }

    /// Returns the groups of this node and of the caller, if they are unrelated. Branches of one
    /// group keep their links, so that one of them can give way (V12).
    fn unrelated(&self, hello: &Hello) -> Option<(GroupId, GroupId)> {
        let (own, origin) = self.own_group(hello)?;
        let its = hello.group?;
        if origin != 0 && origin == hello.origin {
            return None;
        }

        // A record of version 0.1.0 lacks the origin, so a member that missed a recovery may name another one.
        // Such a member has no doubts, and calls by name.
        let may_be_stray = expected_member(hello).is_none() || self.strays.doubts(&hello.name);
        let has_other_origin = origin != 0 && hello.origin != 0 && own.run != its.run;
        let is_unrelated = own.is_apart_from(its) || (may_be_stray && has_other_origin);

        is_unrelated.then_some((own, its))
    }

    /// Returns the group that a caller is compared with, and its origin. An observed group counts only
    /// for a caller that is joining.
    fn own_group(&self, hello: &Hello) -> Option<(GroupId, u64)> {
        if let (Some(group), origin) = self.group() {
            return Some((group, origin));
        }

        let observed = self.strays.observed();
        if hello.callee.is_none() { observed } else { None }
    }

    /// Returns the origin of the group that this node belongs to or observes, or 0.
    pub(crate) fn used_origin(&self) -> u64 {
        match self.group() {
            (Some(_), origin) => origin,
            (None, _) => self.strays.observed().map_or(0, |(_, origin)| origin),
        }
    }

    /// Returns why there may be no link with a node of this origin in either direction, if this node has given that
    /// group up and is no member of another one. An observer counts, too, because its gossip leads to the members.
    pub(crate) fn avoids(&self, peer: &Name, origin: u64) -> Option<String> {
        let is_avoided = self.avoided == Some(origin) && self.group().0.is_none();
        is_avoided
            .then(|| format!("this node has given up the group of {peer}, and joins another one"))
    }

    /// Notes a caller with another protocol. Returns whether it is listed now.
    ///
    /// Its group counts whether it calls a former member or a join address. Either call can come first.
    pub(crate) fn note_mismatch(&self, hello: &Hello, mismatch: &Mismatch) -> bool {
        self.mismatches.note(mismatch, hello.group.is_some())
    }

    /// Returns why there may be no link with a node of this origin in either direction, if both know no group, and
    /// one with another protocol still runs.
    ///
    /// Suppose three of five members restart with a new protocol and without their data, and their list names only these
    /// three. A link to one of the other two would tell them of the group. Without it, they would create a second one.
    pub(crate) fn awaits_upgrade(&self, origin: u64) -> Option<String> {
        if origin != 0 || !lock(&self.state).lacks_group() {
            return None;
        }

        let mismatch = self.mismatches.caller_with_group()?;
        Some(format!("no new group is created while {} is in one: {mismatch}", mismatch.name()))
    }

    /// Returns why a caller that connects from `source` and listens at `dial` is refused, if it is.
    pub(crate) fn refuses(
        &self,
        hello: &Hello,
        dial: Option<&str>,
        source: IpAddr,
    ) -> Option<String> {
        let is_joining = hello.callee.is_none();
        if let Some((own, its)) = self.unrelated(hello) {
            if is_joining {
                self.strays.note_caller(&hello.name, dial.unwrap_or(&hello.listen));
            }
            return Some(explain_other_group(hello, its, own));
        }

        if let Some(reason) = self.avoids(&hello.name, hello.used_origin) {
            return Some(reason);
        }

        self.awaits_upgrade(hello.used_origin).or_else(|| self.refuses_name(hello, dial, source))
    }

    /// Returns why there may be no link to an instance that has answered a dial, if another one has its name.
    ///
    /// Suppose a machine was replaced, and boots once more. This node may still dial its address.
    pub(crate) fn refuses_answer(&self, name: &Name, instance: InstanceId) -> Option<String> {
        let state = lock(&self.state);
        let reached = state.reached.get(&name.id())?;

        let is_taken = reached.is_responsive && !reached.has_admitted(instance);
        is_taken.then(|| explain_name_taken(name, &reached.address))
    }

    /// Returns why a caller is refused, if another instance has its name.
    fn refuses_name(&self, hello: &Hello, dial: Option<&str>, source: IpAddr) -> Option<String> {
        let state = lock(&self.state);
        let reached = state.reached.get(&hello.name.id())?;
        if reached.has_admitted(hello.instance) {
            return None;
        }

        if dial == Some(reached.address.as_str()) {
            // Two processes of one machine cannot listen at the same address, so the earlier one has ended. But two
            // machines can advertise the same address, such as a host name that has moved to the replacement.
            let other =
                reached.call.filter(|call| call.source != source && reached.is_responsive)?;
            return Some(explain_name_taken(&hello.name, &other.source.to_string()));
        }

        // A caller that wants to join waits until the link to a silent instance is gone.
        let is_taken = reached.is_responsive || hello.callee.is_none();
        is_taken.then(|| explain_name_taken(&hello.name, &reached.address))
    }
}

/// The name under which the caller takes this node for a member of its group. A stray has names
/// only from its file.
fn expected_member(hello: &Hello) -> Option<&Name> {
    if hello.has_doubts { None } else { hello.callee.as_ref() }
}

fn explain_name_taken(name: &Name, address: &str) -> String {
    format!(
        "the name {name} is already used by the node at {address}, which came first; stop the one that \
         is no longer needed, or give it another name"
    )
}

fn explain_other_group(hello: &Hello, its: GroupId, own: GroupId) -> String {
    let caller = &hello.name;
    if let Some(callee) = expected_member(hello) {
        // The caller knows this node, which has probably restarted without its data directory.
        return format!(
            "{callee} is no longer in the group of {caller}; an agent that has just restarted rejoins by itself. \
             Only if this persists, and the group of {caller} is the one to keep, restart {callee} with an empty data \
             directory and let it join {caller}"
        );
    }

    let its = its.run;
    let own = own.run;
    format!(
        "{caller} belongs to a different group ({its:016x}) than this node ({own:016x}), and groups never merge; \
         each member of the group that you do not keep has to give up its data and join the other one"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{testing::name, wire::Version};
    use std::net::Ipv4Addr;

    const HERE: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1));
    const THERE: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 2));

    fn hello(instance: u128, callee: Option<&str>, group: Option<GroupId>) -> Hello {
        Hello { callee: callee.map(name), group, ..Hello::of(name("a"), InstanceId(instance)) }
    }

    #[test]
    fn name_stays_taken_while_its_node_is_reached() {
        let admission = Admission::default();
        let a = hello(2, None, None);
        assert_eq!(admission.refuses(&a, Some("h:1"), HERE), None);

        admission.reached(a.name.id(), InstanceId(1), "h:2".into(), None);
        assert!(
            admission.refuses(&a, Some("h:1"), HERE).unwrap().contains("used by the node at h:2")
        );

        // Two processes cannot listen at the same address, so the earlier one has ended.
        assert_eq!(admission.refuses(&a, Some("h:2"), HERE), None);
        assert_eq!(admission.refuses(&hello(1, None, None), Some("h:1"), HERE), None);

        // A peer that restarts at another address can connect once the earlier instance is silent.
        let peer = hello(2, Some("b"), None);
        assert!(admission.refuses(&peer, Some("h:1"), HERE).is_some());

        admission.set_responsive(a.name.id(), false);
        assert_eq!(admission.refuses(&peer, Some("h:1"), HERE), None);
        assert!(admission.refuses(&a, Some("h:1"), HERE).is_some());

        admission.lost(a.name.id());
        assert_eq!(admission.refuses(&a, Some("h:1"), HERE), None);
    }

    #[test]
    fn same_address_means_a_restart_only_on_the_same_machine() {
        let admission = Admission::default();
        let a = hello(2, None, None);
        let call = Call { instance: InstanceId(1), source: HERE };
        admission.reached(a.name.id(), call.instance, "h:1".into(), Some(call));

        assert_eq!(admission.refuses(&a, Some("h:1"), HERE), None);
        assert!(admission.refuses(&a, Some("h:1"), THERE).unwrap().contains("at 10.0.0.1,"));

        admission.set_responsive(a.name.id(), false);
        assert_eq!(admission.refuses(&a, Some("h:1"), THERE), None);
    }

    #[test]
    fn second_instance_may_answer_once_it_is_admitted() {
        let admission = Admission::default();
        let a = name("a");
        admission.reached(a.id(), InstanceId(1), "h:1".into(), None);

        assert_eq!(admission.refuses_answer(&a, InstanceId(1)), None);
        assert!(admission.refuses_answer(&a, InstanceId(2)).is_some());

        admission.note_call(a.id(), Call { instance: InstanceId(2), source: HERE });
        assert_eq!(admission.refuses_answer(&a, InstanceId(2)), None);
    }

    #[tokio::test]
    async fn any_call_from_a_group_with_another_protocol_holds_back_a_new_one() {
        let version = Version { protocol: 2, release: "0.1".into() };
        let mismatch = Mismatch::new(name("b"), name("a"), version);
        let group = GroupId { run: 7, lineage: 0 };

        for (callee, group) in [(Some("b"), Some(group)), (None, Some(group)), (None, None)] {
            let admission = Admission::default();
            lock(&admission.state).wants_group = true;

            admission.note_mismatch(&hello(1, callee, group), &mismatch);
            assert_eq!(admission.awaits_upgrade(0).is_some(), group.is_some(), "{callee:?}");
        }
    }

    #[test]
    fn other_groups_are_refused() {
        let admission = Admission::default();
        let group = |id, lineage| Some(GroupId { run: id, lineage });
        let refuses = |group| admission.refuses(&hello(1, Some("b"), group), None, HERE).is_some();
        assert!(!refuses(group(7, 0)));

        admission.set_group(group(8, 0), 5);
        assert!(refuses(group(7, 0)));
        assert!(admission.is_mistaken_for_member(&hello(1, Some("b"), group(7, 0))));

        let joiner = hello(1, None, group(7, 0));
        assert!(!admission.is_mistaken_for_member(&joiner));

        let sibling = Hello { origin: 5, ..hello(1, Some("b"), group(7, 0)) };
        assert_eq!(admission.refuses(&sibling, None, HERE), None);

        assert!(!refuses(None) && !refuses(group(8, 0)) && !refuses(group(7, 1)));
        assert!(!admission.is_mistaken_for_member(&hello(1, Some("b"), group(8, 0))));
    }

    #[test]
    fn stray_of_another_origin_is_refused_in_any_epoch() {
        let admission = Admission::default();
        admission.set_group(Some(GroupId { run: 8, lineage: 1 }), 5);
        let refuses = |callee, origin| {
            let group = Some(GroupId { run: 7, lineage: 0 });
            admission.refuses(&Hello { origin, ..hello(1, callee, group) }, None, HERE).is_some()
        };

        assert!(refuses(None, 7));
        assert!(!refuses(None, 5) && !refuses(None, 0) && !refuses(Some("b"), 7));

        let group = Some(GroupId { run: 7, lineage: 0 });
        let stray = Hello { origin: 7, has_doubts: true, ..hello(1, Some("b"), group) };
        assert!(admission.refuses(&stray, None, HERE).unwrap().contains("groups never merge"));
        assert!(!admission.is_mistaken_for_member(&stray));
    }
}
