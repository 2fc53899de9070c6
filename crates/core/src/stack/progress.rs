//! Tells the application how far this node has caught up, and what others still need from it.

use super::Stack;
use crate::{
    detector::State,
    gossip::{Gossip, Member, MemberState},
    holds::Holds,
    id::NodeId,
    scheduler::Scheduler,
    time::Time,
    values::Values,
};
use alloc::{collections::BTreeSet, vec::Vec};

/// How far a node has caught up, and whether others still need its data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
#[expect(clippy::struct_excessive_bools, reason = "the facts are independent")]
pub struct Progress {
    /// Whether it has the values from before its start (K6).
    pub is_informed: bool,
    /// Whether it has read the tables of all responsive neighbours (K7).
    pub has_compared: bool,
    /// Whether one of those neighbours is informed, and not stale (K7).
    pub has_source: bool,
    /// Whether other nodes may exist, and none responds.
    pub is_isolated: bool,
    /// Since when it lacks a value that a neighbour has listed.
    pub lacks_since: Option<Time>,
    /// Whether it lacks a value that a former neighbour has listed (K9), or one that may be confirmed (K15).
    pub misses_values: bool,
    /// A number that grows with each change of its values.
    pub changes: u64,
    /// The hash of its values, which is the same on nodes with equal tables.
    pub values_hash: u64,
    /// Whether it has all rumors that its neighbours have announced.
    pub has_rumors: bool,
    /// Whether an informed neighbour has shown it all its rumors on the current link, or all other members have.
    pub has_rumor_source: bool,
    /// Whether it is fetching rumors.
    pub fetches_rumors: bool,
    /// Whether all members have handed it their job records (J15).
    pub has_jobs: bool,
    /// Whether it hands its values over, and a remaining node may still need them, or the rumors that it stores (K8).
    pub owes_values: bool,
    /// The same for its job records (J16).
    pub owes_jobs: bool,
    /// Whether such a node may still answer, so that waiting can help.
    pub has_receiver: bool,
    /// Whether no neighbour has confirmed a rumor that it has published before its hand-over.
    pub owes_rumors: bool,
    /// Whether a neighbour may still do so.
    pub has_listener: bool,
    /// A number that grows while others take its values and rumors.
    pub handed_over: u64,
    /// Whether it is a member that hears all others, it and a majority have caught up, and no view change is under way.
    pub has_steady_view: bool,
    /// The last position before its view, or 0 if it is no member. It may not have delivered that far.
    pub view_position: u64,
    /// Whether gossip knows all members of its view.
    pub knows_members: bool,
}

impl Stack {
    /// Returns how far this node has caught up.
    pub fn progress(&self) -> Progress {
        let gossip = self.gossip();
        let values = self.values();
        let change = self.group.as_ref().map(|group| &group.change.machine);
        let is_only_member = self.view().is_some_and(|view| view.len() == 1);

        Progress {
            is_informed: self.is_informed(),
            has_compared: values
                .is_none_or(|it| !it.uncompared().any(|peer| self.is_responsive(peer))),
            has_source: values.is_none_or(|it| it.sources().any(|peer| self.is_up(peer))),
            is_isolated: values
                .is_some_and(|it| !is_only_member && !it.peers().any(|peer| self.is_up(peer))),
            lacks_since: values.and_then(Values::lacks_since),
            misses_values: values.is_some_and(Values::misses_values),
            changes: values.map_or(0, |it| it.table().end()),
            values_hash: values.map_or(0, |it| it.table().hash()),
            has_rumors: gossip.is_none_or(Gossip::has_caught_up),
            has_rumor_source: self.has_rumor_source(),
            fetches_rumors: gossip.is_some_and(Gossip::misses_rumors),
            has_jobs: self.scheduler().is_none_or(Scheduler::has_all),
            has_steady_view: change.is_some_and(|it| it.is_steady() && it.has_majority_caught_up())
                && self.order().is_none_or(|order| !order.is_behind()),
            view_position: self.view_position().unwrap_or(0),
            knows_members: gossip.filter(|it| it.live_count() > 0).is_none_or(|gossip| {
                self.view_members().all(|member| gossip.member(member).is_some())
            }),
            ..self.hand_over_progress()
        }
    }

    /// Returns the members whose answers the oldest open changes of values, jobs, holds and the order lack.
    #[doc(hidden)]
    pub fn awaited_members(&self) -> Vec<NodeId> {
        let order = self.order().and_then(|order| order.status().waiting_for);

        let mut members: BTreeSet<NodeId> = order.map(|(member, _)| member).into_iter().collect();
        members.extend(self.values().into_iter().flat_map(Values::awaited_members));
        members.extend(self.scheduler().into_iter().flat_map(Scheduler::awaited_members));
        members.extend(self.holds().into_iter().flat_map(Holds::awaited_members));
        members.into_iter().filter(|member| *member != self.id).collect()
    }

    /// Members that start together count for each other, as they do for values (K6).
    fn has_rumor_source(&self) -> bool {
        let Some((values, gossip)) = self.values().zip(self.gossip()) else { return true };
        let has_compared = |peer| gossip.has_compared_with(peer);

        let mut others = self.view_members().filter(|member| *member != self.id).peekable();
        values.informed_peers().any(has_compared)
            || (others.peek().is_some() && others.all(has_compared))
    }

    fn view_position(&self) -> Option<u64> {
        let change = &self.group.as_ref()?.change.machine;
        change.view().and(change.newest_value()).map(|value| value.order.position)
    }

    /// Returns the part of the progress that says what others still need from this node.
    pub(super) fn hand_over_progress(&self) -> Progress {
        let values = self.values().filter(|values| values.hands_over());
        let Some((values, gossip)) = values.zip(self.gossip()) else { return Progress::default() };

        let remaining = self.remaining_nodes(values, gossip);
        let owes_values = |node: &NodeId| values.owes(*node);
        let owes_jobs = |node: &NodeId| self.owes_jobs(*node);
        // For an own change, even a lost link is worth the wait.
        let has_only_copy = values.has_only_copy();
        let mut receivers = remaining.iter().filter(|node| owes_values(node) || owes_jobs(node));

        // Nodes that leave can have the last copy of a rumor only if no other one remains. A node that seems dead may
        // only be cut off. Waiting does not help it, but the rumors are still owed.
        let is_leaving = |node: &NodeId| values.is_leaving(*node);
        let all_leave = remaining.iter().all(is_leaving);
        let is_last = all_leave && !gossip.former_members().any(|it| it.state == MemberState::Dead);
        let unpassed = self.first_owed_rumor(gossip, all_leave);

        let is_joining = self.view().is_none() && self.plan().is_none();
        let neighbors = values.peers().chain(remaining.iter().copied());
        let mut listeners =
            neighbors.filter(|node| !is_leaving(node) || (all_leave && unpassed.is_some()));

        // Rumors that another node has had are not worth the wait for one that is down.
        let has_values = values.table().end() > 0;
        let has_unconfirmed = !gossip.unconfirmed_span().is_empty();
        let is_awaited =
            |node, is_patient| self.is_up(node) || (is_patient && self.may_answer(node));

        Progress {
            owes_values: remaining.iter().any(owes_values),
            owes_jobs: remaining.iter().any(owes_jobs),
            has_receiver: receivers
                .any(|node| has_only_copy || is_awaited(*node, has_values || owes_jobs(node))),
            owes_rumors: self.first_owed_rumor(gossip, is_last).is_some(),
            has_listener: is_joining || listeners.any(|node| is_awaited(node, has_unconfirmed)),
            handed_over: unpassed.unwrap_or(self.owed_rumors.end) + values.served(),
            ..Progress::default()
        }
    }

    /// Returns the first own rumor that the hand-over waits for.
    fn first_owed_rumor(&self, gossip: &Gossip, all_leave: bool) -> Option<u64> {
        if gossip.live_count() == 1 && self.view().is_some_and(|view| view.len() == 1) {
            return None;
        }

        let confirmed = gossip.unconfirmed_span().start;
        let first = if all_leave { confirmed } else { confirmed.min(self.owed_rumors.start) };
        (first < self.owed_rumors.end).then_some(first)
    }

    /// Returns the nodes that may go on after this one has left, with or without a link.
    fn remaining_nodes(&self, values: &Values, gossip: &Gossip) -> Vec<NodeId> {
        let mut nodes: BTreeSet<NodeId> = self.view_members().collect();
        nodes.extend(values.peers().filter(|peer| self.may_answer(*peer)));

        // Neighbours stand for the rest of a fleet. Without them, all live nodes count.
        let is_cut_off = !values.peers().any(|peer| self.is_responsive(peer));
        if is_cut_off {
            nodes.extend(gossip.members().map(|it| it.name.id()));
        }
        if is_cut_off || !self.observes() {
            nodes.extend(gossip.group_members().map(|it| it.name.id()));
        }

        // A member that seems dead may only be cut off, together with neighbours that leave as well.
        if !values.peers().any(|peer| self.is_responsive(peer) && !values.is_leaving(peer)) {
            let dead = gossip.group_members().filter(|it| it.state == MemberState::Dead);
            nodes.extend(dead.map(|it| it.name.id()));
        }

        let remains = |node: &NodeId| match gossip.member(*node) {
            Some(known) if known.state == MemberState::Left => false,
            Some(known) if !known.is_announced() => true,
            _ => self.keeps_values(*node),
        };
        nodes.into_iter().filter(|node| *node != self.id).filter(remains).collect()
    }

    /// Returns whether the hand-over of the job records has to wait for this remaining node (J16).
    fn owes_jobs(&self, node: NodeId) -> bool {
        let Some((scheduler, values)) = self.scheduler().zip(self.values()) else { return false };

        let is_member = self.gossip().is_some_and(|gossip| gossip.misses(node));
        let can_keep = (is_member || self.awaits_promotion(node)) && self.may_succeed(node);
        let could_promise = scheduler.seeks_keeper() && can_keep && !values.is_leaving(node);
        could_promise || scheduler.receivers().contains(&node)
    }

    /// Returns whether this node would leave the group to that one (R11).
    fn may_succeed(&self, node: NodeId) -> bool {
        let known = self.gossip().and_then(|gossip| gossip.member(node));
        let places = self.role.as_ref().map(|role| role.roles.machine.places());
        places.zip(known).is_none_or(|(places, known)| places.accepts_successor(known.life))
    }

    /// Returns whether the group has a free place for this observer, or this node has announced its own as free (R10).
    fn awaits_promotion(&self, node: NodeId) -> bool {
        let known = self.gossip().and_then(|gossip| gossip.member(node));
        let Some((plan, known)) = self.plan().zip(known) else { return false };

        let is_departing = self.role.as_ref().is_some_and(|it| it.roles.machine.is_departing());
        let has_quorum = self.group.as_ref().is_some_and(|it| it.change.machine.reaches_quorum());
        has_quorum && plan.accepts(known.life) && (plan.vacancies() > 0 || is_departing)
    }

    /// Returns whether a node responds, or is a neighbour or member that gossip has not declared dead.
    fn may_answer(&self, node: NodeId) -> bool {
        let known = self.gossip().and_then(|gossip| gossip.member(node));
        let is_alive = known.is_some_and(|it| it.state == MemberState::Alive);
        let neighbors = self.values().into_iter().flat_map(Values::peers);

        self.is_up(node) || (is_alive && self.view_members().chain(neighbors).any(|id| id == node))
    }

    fn view_members(&self) -> impl Iterator<Item = NodeId> {
        self.view().into_iter().flat_map(|view| view.members.iter()).map(|member| member.id)
    }

    pub(super) fn is_up(&self, peer: NodeId) -> bool {
        self.detector.machine.state(peer) == Some(State::Up)
    }

    fn is_responsive(&self, peer: NodeId) -> bool {
        self.is_up(peer) && self.keeps_values(peer)
    }

    fn keeps_values(&self, node: NodeId) -> bool {
        let known = self.gossip().and_then(|gossip| gossip.member(node));
        known.is_some_and(Member::is_announced)
            || self.values().is_some_and(|it| it.has_summary(node))
    }
}
