//! Routes each input to its handler.

use super::{
    joiners::Joiner,
    paxos::Promise,
    state::{Cx, Leaving, Local, MemberState, Outside, Role, ViewChange},
    types::{Body, Command, Config, Event, ForceError, Message, Report, Status, Timer},
    validity::{follows, is_possible},
};
use crate::{
    id::{Name, NodeId},
    protocol::{Context, Input, InputOf, Protocol},
    time::Time,
    view::{Ballot, Record, Value, View, positions::each, quorum::WITNESS},
};
use alloc::vec::Vec;

impl Protocol for ViewChange {
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    fn handle(&mut self, input: InputOf<Self>, cx: &mut Context<'_, Self>) {
        match input {
            Input::Start(Some(saved)) => self.on_start(saved.record, cx),
            Input::Message { from, message } => self.on_message(from, message, cx),
            Input::Timer(Timer::Grace) => self.on_grace(cx),
            Input::Timer(Timer::Repeat) => self.on_repeat(cx),
            Input::Timer(Timer::Patience) => self.on_patience(cx),
            Input::Command(command) => self.on_command(command, cx),
            Input::Start(None) | Input::LinkUp(_) | Input::LinkDown(_) | Input::Appended(_) => {}
        }

        self.install_successor(cx);

        if cx.checks_invariants() {
            self.check_invariants();
        }
    }
}

impl ViewChange {
    fn on_command(&mut self, command: Command, cx: &mut Cx<'_>) {
        match command {
            Command::Found { cluster: group_id, value } => self.on_first_view(group_id, *value, cx),
            Command::Join { cluster: group_id } => self.on_join(group_id),
            Command::Trust(peer) => self.on_trust(peer, cx),
            Command::Suspect { peer, link } => self.on_suspect(peer, link, cx),
            Command::Pace(pace) => self.in_view(|member, node| member.on_pace(pace, node, cx)),
            Command::Beat => self.on_beat_due(cx),
            Command::Report { order, lock } => {
                let report = Report { order, lock: lock.map(|lock| *lock), ..Report::default() };
                self.in_view(|member, node| member.on_report(report, node, cx));
            }
            Command::Remember(report) => self.node.stored_order = Some(report),
            Command::Gathered => self.in_view(|member, node| member.on_gathered(node, cx)),
            Command::Lacking => self.on_cut_missing(cx),
            Command::Stray { peer, view } => {
                self.in_view(|member, node| member.on_view_mismatch(peer, view, node, cx));
            }
            Command::Raise { position } => {
                self.in_view(|member, node| member.on_raise(position, node, cx));
            }
            Command::Renew => self.in_view(|member, node| member.on_renew(0, node, cx)),
            Command::Exceed(view) => self.in_view(|member, node| member.on_renew(view, node, cx)),
            Command::Ready => self.on_ready(cx),
            Command::Leave => self.on_leave(cx),
            Command::Force(names) => self.force(&names, 0, cx),
        }
    }

    fn on_message(&mut self, peer: NodeId, message: Message, cx: &mut Cx<'_>) {
        if message.body.value().is_some_and(|value| !is_possible(value)) {
            return self.node.ignored.add();
        }
        if message.cluster != self.node.group_id || self.node.group_id == 0 {
            return self.on_other_group(peer, &message, cx);
        }

        self.announce_removal(peer, &message, cx);

        let Message { view, body, .. } = message;
        match (body, self.role.member_mut()) {
            (Body::Decided { value }, _) => self.on_decided(peer, *value, cx),
            (Body::JoinRefused { reason }, _) => self.on_join_refused(reason, cx),
            (body, Some(member)) => member.on_message(peer, view, body, &mut self.node, cx),
            (body, None) => {
                if matches!(body, Body::Beat { .. }) {
                    self.on_beat_outside(peer, view, cx);
                }
                self.answer_as_witness(peer, view, body, cx);
            }
        }
    }

    /// Calls `handle` if the installed view lists this node.
    fn in_view(&mut self, handle: impl FnOnce(&mut MemberState, &mut Local)) {
        if let Some(member) = self.role.member_mut() {
            handle(member, &mut self.node);
        }
    }

    fn on_start(&mut self, record: Record, cx: &mut Cx<'_>) {
        self.node.earlier.clone_from(&record.lives);

        if record.is_blank() {
            self.node.saved = Some(record.into());
        } else {
            self.restore(record, cx);
        }
    }

    fn on_first_view(&mut self, group_id: u64, value: Value, cx: &mut Cx<'_>) {
        if !self.is_listed() {
            self.node.group_id = group_id;
            self.install(value, cx);
        }
    }

    fn on_join(&mut self, group_id: u64) {
        if !self.is_listed() && self.node.group_id != group_id {
            self.node.group_id = group_id;
            self.role = Role::Outside(Outside::default());
        }
    }

    /// Starts a recovery without a quorum, whose view gets at least the number `least` (V9).
    pub(crate) fn force(&mut self, names: &[Name], least: u64, cx: &mut Cx<'_>) {
        self.skip_lost_cut(names, cx);

        match &mut self.role {
            Role::Member(member) => member.on_force(names, least, &mut self.node, cx),
            _ => cx.emit(Event::ForceRefused(ForceError::NotAMember)),
        }
        self.install_successor(cx);
    }

    fn on_trust(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        self.node.links.trusted.insert(peer);
        self.node.links.in_grace.remove(&peer);

        match &mut self.role {
            Role::Member(member) => {
                if member.mute || member.witness() == Some(peer) {
                    // The answer tells whether the group has moved on (V6), or that the witness votes.
                    cx.send(peer, member.beat(&self.node));
                }
                member.on_links_changed(&mut self.node, cx);
            }
            Role::Outside(outside) => outside.ask_to_join(Some(peer), &self.node, cx),
            Role::None => {}
        }
    }

    fn on_suspect(&mut self, peer: NodeId, link: bool, cx: &mut Cx<'_>) {
        let was_trusted = self.node.links.trusted.remove(&peer);
        if !link {
            self.node.links.in_grace.remove(&peer);
        } else if was_trusted {
            // A link that is restored at once does not count as lost.
            self.node.links.in_grace.insert(peer, cx.now() + self.node.config.grace);
            let beats_due = self.member().and_then(|member| member.connectivity.beats_due);
            self.node.arm_grace(beats_due, cx);
        }

        if let Role::Member(member) = &mut self.role {
            // The group would wait for a joiner that has left. A running one repeats its request.
            member.joiners.asking.remove(&peer);
            if member.witness() == Some(peer) {
                member.connectivity.set_witness(false);
            }
            member.on_links_changed(&mut self.node, cx);
        }
    }

    fn on_grace(&mut self, cx: &mut Cx<'_>) {
        self.node.links.in_grace.retain(|_, until| *until > cx.now());

        let Role::Member(member) = &mut self.role else { return self.node.arm_grace(None, cx) };
        member.connectivity.expire(cx.now());
        self.node.arm_grace(member.connectivity.beats_due, cx);

        member.on_links_changed(&mut self.node, cx);
    }

    fn on_repeat(&mut self, cx: &mut Cx<'_>) {
        self.node.repeating = false;

        match &self.role {
            Role::Member(member) => member.on_repeat(&mut self.node, cx),
            Role::Outside(outside) => outside.on_repeat(&mut self.node, cx),
            Role::None => {}
        }
    }

    fn on_patience(&mut self, cx: &mut Cx<'_>) {
        match &mut self.role {
            Role::Member(member) => member.on_patience(&mut self.node, cx),
            Role::Outside(outside) => outside.on_patience(&mut self.node, cx),
            Role::None => {}
        }
    }

    fn on_beat_due(&mut self, cx: &mut Cx<'_>) {
        self.node.waking_until.take_if(|until| *until <= cx.now());

        match &mut self.role {
            Role::Member(member) => member.on_beat_due(&mut self.node, cx),
            Role::Outside(outside) => outside.notified.clear(),
            Role::None => {}
        }
    }

    fn on_leave(&mut self, cx: &mut Cx<'_>) {
        self.node.leaving = self.node.leaving.max(Leaving::Asked);

        match &mut self.role {
            Role::Member(member) => member.continue_leaving(&mut self.node, cx),
            Role::Outside(outside) => outside.leave(&mut self.node, cx),
            Role::None => self.node.finish_leaving(cx),
        }
    }
}

// The queries and settings for the stack.
impl ViewChange {
    /// Notes that others have recovered the group without this node.
    pub(crate) fn note_superseded(&mut self) {
        self.node.superseded = Some(self.node.group_id);
    }

    /// Notes whether another branch works in place of this one.
    pub(crate) fn note_replaced(&mut self, replaced: bool) {
        self.node.replaced = replaced;
    }

    /// Notes that this node has stood still for so long that its peers may suspect it (V10).
    pub(crate) fn note_pause(&mut self, now: Time) {
        self.node.waking_until = Some(now + self.node.config.patience);
    }

    /// Sets whether this node is late (V16). The next beat tells the others.
    pub(crate) fn set_late(&mut self, is_late: bool) {
        self.node.is_late = is_late;
        self.in_view(|member, _| member.connectivity.set_late(member.me, is_late));
    }

    /// Whether the installed view has a witness.
    pub(crate) fn has_witness(&self) -> bool {
        self.member().is_some_and(|member| member.absent.has_witness)
    }

    /// Whether the view can have a witness as soon as this member has all data of the first one (W2).
    pub(crate) fn awaits_second_copy(&self) -> bool {
        let second = self.member().filter(|it| it.me == 1 && !it.absent.has_witness);
        second.is_some_and(|it| it.absent.candidate(it.view()).is_some())
    }

    /// Ends the view, so that the next one has a witness. This member has all data of the first one.
    pub(crate) fn ask_for_witness(&mut self, cx: &mut Cx<'_>) {
        self.in_view(|member, node| {
            member.is_second_copy = true;
            member.on_renew(0, node, cx);
        });
        self.install_successor(cx);
    }

    pub(crate) fn config(&self) -> &Config {
        &self.node.config
    }

    /// Whether the installed view lists this instance or an earlier one.
    pub(crate) fn is_listed(&self) -> bool {
        self.member().is_some()
    }

    /// Whether this member has reported the state of its lock and total order in this view (V2).
    pub(crate) fn has_reported(&self) -> bool {
        self.member().is_some_and(|member| member.ending.report.is_some())
    }

    /// Whether this node has asked to leave, and the group no longer needs it.
    pub(crate) fn has_left(&self) -> bool {
        self.node.leaving >= Leaving::Done
    }

    /// Whether this node can change its view together with others, or a member still needs it to install the next one.
    pub(crate) fn works_with_others(&self) -> bool {
        match &self.role {
            Role::Member(member) => self.node.quorum && !member.mute && !member.peers.is_empty(),
            Role::Outside(outside) => outside.is_awaited,
            Role::None => false,
        }
    }

    /// Whether this node and a quorum could hear each other at the last check.
    pub(crate) fn reaches_quorum(&self) -> bool {
        self.node.quorum
    }

    /// Whether this instance is a member with a quorum, hears all others, and takes part in no view change.
    pub(crate) fn is_steady(&self) -> bool {
        self.member().is_some_and(|member| {
            let hears_all = member.heard(&self.node) == member.all();
            self.node.quorum && hears_all && !member.mute && !member.is_wedged()
        })
    }

    /// Whether a majority of the members has caught up. Until then, only this one may have the messages of the last cut (W5).
    pub(crate) fn has_majority_caught_up(&self) -> bool {
        self.member().is_some_and(|it| it.caught_up().count_ones() as usize >= it.view().majority())
    }

    /// The id of the group, or 0 before there is one.
    pub fn group_id(&self) -> u64 {
        self.node.group_id
    }

    /// The installed view, if this instance is a member.
    pub fn view(&self) -> Option<&View> {
        self.member().filter(|member| !member.mute).map(MemberState::view)
    }

    /// Whether this view is installed here and not wedged.
    pub fn is_open(&self, view: u64) -> bool {
        self.member().is_some_and(|member| member.view().number == view && !member.is_wedged())
    }

    /// Whether no message was ever sent or acknowledged here, according to the record (V5).
    pub fn is_silent(&self) -> bool {
        self.member().is_some_and(|member| member.silent)
    }

    /// Whether the group is known and this instance is not a member.
    pub fn is_outside(&self) -> bool {
        matches!(self.role, Role::Outside(_))
    }

    /// How long a member may delay the total order, if there is a limit.
    pub fn evict_slow(&self) -> Option<core::time::Duration> {
        self.node.config.evict_slow
    }

    /// For each position, the last [`Pace::underway`](crate::multicast::Pace::underway).
    pub fn underway(&self) -> Vec<u64> {
        let Some(member) = self.member() else { return Vec::new() };
        member.paces.reported.iter().map(|pace| pace.underway).collect()
    }

    /// Whether a view change would have to wait for slow transfers (V10).
    pub(crate) fn has_transfers(&self) -> bool {
        self.member().is_some_and(|member| member.awaits_transfers(member.keep(&self.node)))
    }

    /// Whether a view change waits for slow transfers. New messages would prolong them (V10).
    pub(crate) fn is_postponed(&self) -> bool {
        self.member().is_some_and(|member| member.ending.is_postponed)
    }

    /// Whether a quorum has lost a member, but waits for slow transfers before it changes the view (V10).
    pub(crate) fn is_stalled(&self) -> bool {
        let has_lost = |member: &MemberState| member.has_lost_member(&self.node);
        self.is_postponed() && self.reaches_quorum() && self.member().is_some_and(has_lost)
    }

    /// The current status.
    pub fn status(&self) -> Status {
        let Some(member) = self.member() else { return Status::default() };
        let unheard = member.all() & !member.heard(&self.node);

        Status {
            view: Some(member.view().clone()),
            member: !member.mute,
            mute: member.mute,
            wedged: member.is_wedged(),
            quorum: self.node.quorum,
            unheard: each(unheard).map(|position| member.id(position)).collect(),
            late: each(member.connectivity.late).map(|position| member.id(position)).collect(),
            complete: member.has_caught_up(),
            awaits_data: member.awaits_data(&self.node),
            ignored: self.node.ignored.count(),
        }
    }
}

impl MemberState {
    /// Routes a message of this group about `view`.
    fn on_message(
        &mut self,
        peer: NodeId,
        view: u64,
        body: Body,
        node: &mut Local,
        cx: &mut Cx<'_>,
    ) {
        if matches!(body, Body::Beat { .. }) {
            self.ending.highest_view = self.ending.highest_view.max(view);
        }

        let from = self.peer_position(peer);
        let is_owner = |ballot: Ballot| from == Some(ballot.by.into());
        let is_witness = self.witness() == Some(peer);

        match (body, from.or(is_witness.then_some(WITNESS))) {
            (Body::Join { name, life: instance, next, hears, .. }, _) if name.id() == peer => {
                let joiner =
                    Joiner { name, instance, next, hears, first: cx.now(), last: cx.now() };
                self.on_join(joiner, node, cx);
            }
            _ if view != self.view().number => self.on_view_mismatch(peer, view, node, cx),
            (Body::Beat { .. }, _) if is_witness => {
                self.connectivity.set_witness(true);
                self.check_view(node, cx);
            }
            (Body::Beat { hears, joiners, wedged, pace }, Some(from)) => {
                self.paces.reported[from] = pace;
                self.joiners.heard_by[from] = joiners;
                self.on_beat(from, hears, wedged, node, cx);
            }
            (Body::Prepare { .. } | Body::Accept { .. }, _) if self.abstains(node) => {}
            (Body::Prepare { ballot }, _) if is_owner(ballot) => self.on_prepare(ballot, node, cx),
            (Body::Promise { ballot, accepted, report }, Some(from)) => {
                self.on_promise(from, ballot, Promise { accepted, report }, node, cx);
            }
            (Body::Refuse { promised }, Some(_)) => self.on_refused(promised, node, cx),
            (Body::Accept { ballot, value }, _)
                if is_owner(ballot) && follows(&value, &self.installed) =>
            {
                self.on_accept(ballot, *value, node, cx);
            }
            (Body::Accepted { ballot }, Some(from)) => self.on_accepted(from, ballot, node, cx),
            (Body::Leave, Some(from)) if !is_witness => self.on_leave(from, node, cx),
            // No correct member sends these.
            (Body::Prepare { .. } | Body::Accept { .. } | Body::Leave, _) | (_, None) => {
                node.ignored.add();
            }
            (Body::Ask | Body::Claim(_) | Body::Join { .. }, _) => {}
            // The caller handles these in every role.
            (Body::Decided { .. } | Body::JoinRefused { .. }, _) => {}
        }
    }
}
