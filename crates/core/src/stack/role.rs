//! Connects the role of a node to gossip and to the group.
//!
//! The group uses a link only if both ends take part in it. To its protocols, an observer is therefore a node that is
//! cut off from all others, which is a fault that they tolerate.

use super::{Child, Config, Cx, Stack, group::Group};
use crate::{
    bootstrap,
    change::ViewChange,
    detector::State,
    gossip::{MemberState, Neighbors},
    id::NodeId,
    protocol::{Input, InputOf},
    roles::{Action, Roles, Standing},
};
use alloc::collections::BTreeSet;

/// The last members wait at most this number of heartbeats for observers to take over.
const HANDOVER_BEATS_MAX: u32 = 48;

/// The role of a node, and its effect on the group.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct RoleState {
    pub(super) roles: Child<Roles>,
    /// The peers whose link the group does not use.
    hidden: BTreeSet<NodeId>,
    /// The group and the view whose plan the roles have got.
    planned: Option<(u64, u64)>,
    /// Counts the heartbeats while this node leaves as one of the last members, and waits for successors.
    handover_beats: u32,
}

impl RoleState {
    /// Returns the roles of a node in a joined network, unless its group is closed.
    pub(super) fn of(config: &Config) -> Option<Self> {
        let is_joined = matches!(config.gossip.as_ref()?.neighbors, Neighbors::Joined { .. });
        let bootstrap = config.group.as_ref().map(|group| &group.founding);
        let is_open = bootstrap.is_none_or(|bootstrap| bootstrap.open);
        if !is_joined || !is_open {
            return None;
        }

        let listed = bootstrap.map_or(&[][..], |bootstrap| &bootstrap.list);
        let roles = Child::new(Roles::new(config.name.clone(), config.life, listed));
        Some(Self { roles, hidden: BTreeSet::new(), planned: None, handover_beats: 0 })
    }
}

impl Stack {
    /// Returns whether the group of this node is cut off on purpose.
    pub(super) fn is_dormant(&self) -> bool {
        self.group.as_ref().is_some_and(|group| group.is_dormant)
    }

    /// Returns whether the group does not use the link to this peer.
    pub(super) fn hides(&self, peer: NodeId) -> bool {
        self.role.as_ref().is_some_and(|role| role.hidden.contains(&peer))
    }

    /// Passes a message to the bootstrap. A node with a plan follows any member of that group, and a joiner no other node.
    pub(super) fn on_bootstrap_message(
        &mut self,
        from: NodeId,
        message: bootstrap::Message,
        cx: &mut Cx<'_>,
    ) {
        let planned = self.planned_group();
        let is_joiner = self.role.as_ref().is_some_and(|role| role.roles.machine.is_joiner());
        let has_silent_contact = self.has_silent_contact();
        let Some(group) = &mut self.group else { return };

        if let Some(planned) = planned
            && let bootstrap::Message::Announce { run, .. } | bootstrap::Message::Active { run, .. } =
                message
        {
            if run != planned && is_joiner {
                return;
            }
            // The contact of gossip may be outside the group, too, and wait for this node.
            if run == planned && !has_silent_contact {
                group.bootstrap.command(bootstrap::Command::Follow(from), cx);
            }
        }

        group.on_bootstrap_message(from, message, cx);
        self.update_peer(from, cx);
    }

    /// Returns whether the contact of gossip has not announced itself, so that the known plan may be of another group.
    fn has_silent_contact(&self) -> bool {
        let contact = self.group.as_ref().and_then(|group| group.bootstrap.machine.contact());
        let known = contact.zip(self.gossip()).and_then(|(id, gossip)| gossip.member(id));
        known.is_some_and(|member| !member.is_announced())
    }

    /// Returns the group that this node should join, if it has none yet.
    fn planned_group(&self) -> Option<u64> {
        let (role, gossip) = self.role.as_ref().zip(self.gossip())?;
        role.roles.machine.group_to_join(gossip).filter(|_| self.open_group().is_none())
    }

    pub(super) fn drive_roles(&mut self, input: InputOf<Roles>, cx: &mut Cx<'_>) {
        let Some(role) = &mut self.role else { return };
        role.roles.handle(input, cx);
        self.update_role(cx);
    }

    /// Passes a link on to the roles, and to the group if both ends take part in it.
    pub(super) fn route_link(&mut self, peer: NodeId, is_up: bool, cx: &mut Cx<'_>) {
        let is_hidden = is_up && !self.shares_group(peer);
        let mut was_hidden = false;

        if let Some(role) = &mut self.role {
            role.roles.handle(super::link_input(peer, is_up), cx);
            was_hidden = role.hidden.remove(&peer);
            role.hidden.extend(is_hidden.then_some(peer));
        }

        if is_up && !is_hidden {
            self.link_group(peer, true, cx);
        } else if !was_hidden {
            self.link_group(peer, false, cx);
        }
    }

    /// Reacts to a message that may have changed the member table.
    pub(super) fn on_table_changed(&mut self, cx: &mut Cx<'_>) {
        let Some(role) = &self.role else { return };

        if role.roles.machine.depends_on_table() {
            self.update_role(cx);
        }
        self.follow_peers(cx);
    }

    /// Reacts to a message that may have released a retired member. That causes no event.
    pub(super) fn follow_planned_view(&mut self, cx: &mut Cx<'_>) {
        if let (Some(role), Some(group)) = (&self.role, &self.group)
            && role.planned != group.change.machine.planned_view(role.roles.machine.observes())
        {
            self.update_role(cx);
        }
    }

    /// Does the work of the roles that is repeated with each heartbeat.
    pub(super) fn on_roles_beat(&mut self, cx: &mut Cx<'_>) {
        let standing = self.standing();
        let (Some(role), Some(gossip)) = (&mut self.role, &self.gossip) else { return };

        let mut action = None;
        role.roles.step(cx, |roles, cx| {
            for peer in self.group.iter().flat_map(Group::peers_up) {
                roles.introduce(peer, cx);
            }
            if self.group.as_ref().is_some_and(|group| group.change.machine.has_transfers()) {
                roles.postpone_resize(cx.now());
            }

            let is_waiting = |peer| self.group.as_ref().is_some_and(|group| group.is_waiting(peer));
            action = roles.on_beat(standing, &gossip.machine, is_waiting, cx);
        });

        self.perform(action, cx);
        self.update_role(cx);
        self.follow_peers(cx);
        self.continue_handover(cx);
    }

    /// Returns whether this node stays until observers have taken over the group (R8).
    pub(super) fn is_handing_over(&self) -> bool {
        self.role
            .as_ref()
            .is_some_and(|role| (1..=HANDOVER_BEATS_MAX).contains(&role.handover_beats))
    }

    fn continue_handover(&mut self, cx: &Cx<'_>) {
        let change = self.group.as_ref().map(|group| &group.change.machine);
        let is_needed = self.leaving && change.is_some_and(ViewChange::is_needed_for_quorum);
        // Gossip may also list the members of another group, which would wait for this one in turn.
        let has_peer = self.group.as_ref().is_some_and(Group::has_own_peer);
        let (Some(role), Some(gossip)) = (&mut self.role, &self.gossip) else { return };

        let roles = &role.roles.machine;
        let has_volunteer = has_peer && roles.has_volunteer(&gossip.machine);
        let is_candidate = |peer: &NodeId| roles.is_candidate(*peer, &gossip.machine);
        let waits = is_needed && (has_volunteer || role.hidden.iter().any(is_candidate));

        role.handover_beats = if waits { role.handover_beats.saturating_add(1) } else { 0 };
        if self.is_handing_over() {
            self.await_successors(cx);
        }
    }

    /// Lets the last member wait for observers that can take over the group (R8).
    fn await_successors(&mut self, cx: &Cx<'_>) {
        let Some((role, gossip)) = self.role.as_ref().zip(self.gossip()) else { return };

        if role.roles.machine.has_successor(gossip)
            && let Some(group) = &mut self.group
        {
            group.change.machine.await_successors(cx.now());
        }
    }

    /// Lets the roles decide, and makes gossip and the group follow.
    pub(super) fn update_role(&mut self, cx: &mut Cx<'_>) {
        // The stack calls this again when the group has handled its events.
        if self.role.is_none() || self.group.as_ref().is_some_and(Group::has_events) {
            return;
        }

        let standing = self.standing();
        let (Some(role), Some(gossip)) = (&mut self.role, &self.gossip) else { return };
        let change = self.group.as_ref().map(|group| &group.change.machine);
        let observes = role.roles.machine.observes();
        let planned = change.and_then(|change| change.planned_view(observes));
        let is_new_view = core::mem::replace(&mut role.planned, planned) != planned;

        let mut action = None;
        role.roles.step(cx, |roles, cx| {
            if is_new_view && let Some(plan) = change.and_then(|change| change.plan(observes)) {
                roles.on_view(plan, &gossip.machine, cx);
            }
            action = roles.update(standing, &gossip.machine, cx);
        });

        let Some(group) = &mut self.group else { return self.continue_departure(cx) };
        let roles = &role.roles.machine;
        group.change.machine.set_places(roles.places());
        group.set_observing(roles.observes(), cx);

        // A leaving node finishes in the role that it has.
        let is_dormant = !roles.takes_part(standing) || self.test_volunteer(cx);
        if is_dormant != self.is_dormant() && !self.leaving {
            self.set_dormant(is_dormant, cx);
        }
        self.perform(action, cx);
        self.continue_departure(cx);
    }

    /// Lets a node go that has announced its departure, once the roles allow that (R10, R11).
    pub(super) fn continue_departure(&mut self, cx: &mut Cx<'_>) {
        let (Some(role), Some(gossip)) = (&mut self.role, &self.gossip) else { return };
        if !role.roles.machine.is_departing() || self.group.as_ref().is_some_and(Group::has_events)
        {
            return;
        }

        let condition = self.group.as_ref().and_then(Group::condition);
        let mut exit = None;
        role.roles.step(cx, |roles, cx| exit = roles.depart(condition, &gossip.machine, cx));
        if let Some(group) = &mut self.group {
            group.change.machine.set_places(role.roles.machine.places());
            group.change.step(cx, ViewChange::remove_excluded);
        }

        let is_ready = self.group.as_ref().is_some_and(|it| it.is_drained() && !it.has_events());
        let Some(exit) = exit.filter(|_| is_ready) else { return };
        self.await_successors(cx);
        if let Some(group) = &mut self.group {
            group.exit(exit, cx);
        }
    }

    fn set_dormant(&mut self, is_dormant: bool, cx: &mut Cx<'_>) {
        let (Some(gossip), Some(group)) = (&mut self.gossip, &mut self.group) else { return };

        gossip.step(cx, |gossip, cx| gossip.set_in_group(!is_dormant, cx));
        group.set_dormant(is_dormant, cx);
        self.update_links(cx);
    }

    fn perform(&mut self, action: Option<Action>, cx: &mut Cx<'_>) {
        if let Some((action, group)) = action.zip(self.group.as_mut())
            && !self.leaving
        {
            group.perform(action, cx);
        }
    }

    fn standing(&self) -> Standing {
        self.group
            .as_ref()
            .map_or(Standing::Outside { origin: None, lacks_link: false }, Group::standing)
    }

    /// Returns whether this node and a peer take part in the group, as far as this node knows.
    fn shares_group(&self, peer: NodeId) -> bool {
        let (Some(_), Some(group)) = (&self.role, &self.group) else { return true };

        let known = self.gossip().and_then(|gossip| gossip.member(peer));
        let observes = known.is_some_and(|it| it.state == MemberState::Alive && !it.in_group);
        !group.is_dormant && (!observes || group.change.machine.lists(peer))
    }

    /// Adapts the links to the roles of the peers. A dormant group has none of them anyway.
    fn follow_peers(&mut self, cx: &mut Cx<'_>) {
        if self.group.as_ref().is_some_and(|group| !group.is_dormant) {
            self.update_links(cx);
        }
    }

    /// Shows links to the group, or hides them, after this node or its peers have changed their roles.
    fn update_links(&mut self, cx: &mut Cx<'_>) {
        for (peer, state) in self.detector.machine.peers() {
            let is_shown = self.shares_group(peer);
            let is_linked = matches!(state, State::Up | State::Suspect);
            if !is_linked || is_shown != self.hides(peer) {
                continue;
            }

            if let Some(role) = &mut self.role
                && !role.hidden.remove(&peer)
            {
                role.hidden.insert(peer);
            }
            self.link_group(peer, is_shown, cx);
            self.update_peer(peer, cx);
        }
    }

    fn link_group(&mut self, peer: NodeId, is_up: bool, cx: &mut Cx<'_>) {
        let Some(group) = &mut self.group else { return };
        if !is_up {
            return group.bootstrap.handle(Input::LinkDown(peer), cx);
        }

        group.introduce(peer, cx);
        if let Some(role) = &mut self.role {
            role.roles.step(cx, |roles, cx| roles.introduce(peer, cx));
        }
        group.bootstrap.handle(Input::LinkUp(peer), cx);
    }
}
