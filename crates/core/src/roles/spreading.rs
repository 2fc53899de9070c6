//! Keeps the newest plan, and passes it on over the links of gossip (R3).

use super::{Event, Message, fleet::Fleet, leavers::Leavers, machine::Cx, plan::Plan};
use crate::id::{InstanceId, NodeId};
use alloc::{collections::BTreeSet, sync::Arc, vec::Vec};

/// A node forwards a new plan to this many peers. That reaches about 98 % of a fleet, and the repetitions
/// reach the rest.
const FANOUT: usize = 4;

/// The newest plan, and the peers that may need it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Spreading {
    pub(super) plan: Option<Arc<Plan>>,
    /// The group that the application has chosen.
    chosen_origin: Option<u64>,
    links: BTreeSet<NodeId>,
    pub(super) leavers: Leavers,
    pub(super) retired: Leavers,
}

impl Spreading {
    pub(super) fn on_link_up(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        self.links.insert(peer);
        if let Some(plan) = &self.plan {
            cx.send(peer, Message::Plan(Arc::clone(plan)));
        }
    }

    pub(super) fn on_link_down(&mut self, peer: NodeId) {
        self.links.remove(&peer);
    }

    pub(super) fn is_linked(&self, peer: NodeId) -> bool {
        self.links.contains(&peer)
    }

    /// Follows the plans of this group from now on.
    pub(super) fn choose(&mut self, origin: u64) {
        self.chosen_origin = Some(origin);
    }

    /// Takes the plan of a view that lists this node, and sends it to all peers.
    pub(super) fn announce(&mut self, plan: Arc<Plan>, fleet: Fleet<'_>, cx: &mut Cx<'_>) {
        self.chosen_origin = None;
        self.replace(plan, cx);
        self.send(usize::MAX, fleet, cx);
    }

    /// Takes the plan of a peer if it is better, and forwards it.
    pub(super) fn consider(&mut self, plan: &Arc<Plan>, fleet: Fleet<'_>, cx: &mut Cx<'_>) {
        if !self.is_better(plan, fleet) {
            return;
        }

        // The peers of a node without a plan have just started as well, and wait for one.
        let fanout = if self.plan.is_none() { usize::MAX } else { FANOUT };
        self.replace(Arc::clone(plan), cx);
        self.send(fanout, fleet, cx);
    }

    /// Answers a peer whose plan is older.
    pub(super) fn correct(&self, peer: NodeId, theirs: &Plan, cx: &mut Cx<'_>) {
        if let Some(own) = &self.plan
            && are_related(own, theirs)
            && own.view > theirs.view
        {
            cx.send(peer, Message::Plan(Arc::clone(own)));
        }
    }

    /// Sends the plan to this many random peers that may need it.
    pub(super) fn send(&self, count: usize, fleet: Fleet<'_>, cx: &mut Cx<'_>) {
        let Some(plan) = &self.plan else { return };

        let needy = self.links.iter().copied().filter(|peer| fleet.may_need(*peer, plan));
        let peers = choose(needy.collect(), count, cx);
        self.send_leavers(&peers, cx);
        cx.send_many(&peers, Message::Plan(Arc::clone(plan)));
    }

    /// Notes members that are about to stop. Forwards them and returns true if that is news.
    pub(super) fn on_leavers(&mut self, instances: &[InstanceId], cx: &mut Cx<'_>) -> bool {
        let is_news = instances.iter().filter(|it| self.leavers.add(**it)).count() > 0;
        if is_news {
            let peers = choose(self.links.iter().copied().collect(), FANOUT, cx);
            self.send_leavers(&peers, cx);
        }
        is_news
    }

    /// Tells all peers which members are about to stop.
    pub(super) fn announce_leavers(&self, cx: &mut Cx<'_>) {
        self.send_leavers(&self.links.iter().copied().collect(), cx);
    }

    /// Notes nodes that never return, and forwards them if that is news.
    pub(super) fn on_retired(&mut self, instances: &[InstanceId], cx: &mut Cx<'_>) {
        let Some(plan) = &self.plan else { return };

        let gone = instances.iter().filter(|it| is_gone(**it, plan, &self.leavers));
        if gone.filter(|it| self.retired.add(**it)).count() > 0 {
            self.announce_retired(cx);
        }
    }

    /// Tells all peers which nodes of the plan never return, if there are any.
    pub(super) fn announce_retired(&self, cx: &mut Cx<'_>) {
        let Some(plan) = &self.plan else { return };

        let listed = plan.voters.iter().chain(&plan.absent.members).map(|voter| voter.instance);
        let retired: Vec<InstanceId> = listed.filter(|it| self.retired.contains(*it)).collect();
        if !retired.is_empty() {
            self.send_to_all(Message::Retired(retired), cx);
        }
    }

    pub(super) fn send_to_all(&self, message: Message, cx: &mut Cx<'_>) {
        cx.send_many(&self.links.iter().copied().collect(), message);
    }

    fn send_leavers(&self, peers: &Arc<[NodeId]>, cx: &mut Cx<'_>) {
        let members = self.plan.iter().flat_map(|plan| &plan.voters).map(|voter| voter.instance);
        let leavers: Vec<InstanceId> = members.filter(|it| self.leavers.contains(*it)).collect();
        if !leavers.is_empty() {
            cx.send_many(peers, Message::Leaving(leavers));
        }
    }

    fn replace(&mut self, plan: Arc<Plan>, cx: &mut Cx<'_>) {
        // Suppose C is forgotten while it is cut off, and returns. When it fails later, it is a witness like any other.
        self.retired.retain(|instance| is_gone(instance, &plan, &self.leavers));

        cx.emit(Event::Plan(Arc::clone(&plan)));
        self.plan = Some(plan);
    }

    fn is_better(&self, plan: &Plan, fleet: Fleet<'_>) -> bool {
        let Some(own) = self.plan.as_deref() else { return true };
        if !are_related(own, plan) {
            return self.chosen_origin == Some(plan.origin);
        }

        // A branch with a larger view may have ended without meeting the one that works (V12).
        let replaces = |older, newer| fleet.has_outlived(newer) && fleet.has_running_member(older);
        if plan.view > own.view { !replaces(own, plan) } else { replaces(plan, own) }
    }
}

/// Whether an instance is absent, or about to stop.
fn is_gone(instance: InstanceId, plan: &Plan, leavers: &Leavers) -> bool {
    leavers.contains(instance) || plan.absent.members.iter().any(|it| it.instance == instance)
}

/// Returns up to this many of the peers, at random.
fn choose(mut peers: Vec<NodeId>, count: usize, cx: &mut Cx<'_>) -> Arc<[NodeId]> {
    while peers.len() > count {
        peers.swap_remove(cx.random_below(peers.len() as u64) as usize);
    }
    peers.into()
}

/// Whether two plans belong to one group. A recovery changes the id, and a view that version 0.1.0 has stored has
/// lost its origin.
fn are_related(a: &Plan, b: &Plan) -> bool {
    a.origin == b.origin || a.group_id == b.group_id
}
