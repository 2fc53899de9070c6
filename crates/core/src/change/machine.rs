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
    view::{Ballot, Record, Value, View, positions::each},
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
            Input::Command(Command::Found { cluster, value }) => self.on_found(cluster, *value, cx),
            Input::Command(Command::Join { cluster }) => self.on_join(cluster),
            Input::Command(Command::Trust(peer)) => self.on_trust(peer, cx),
            Input::Command(Command::Suspect { peer, link }) => self.on_suspect(peer, link, cx),
            Input::Command(Command::Pace(pace)) => {
                self.in_view(|member, node| member.on_pace(pace, node, cx));
            }
            Input::Command(Command::Beat) => self.on_beat_due(cx),
            Input::Command(Command::Report { order, lock }) => {
                let report = Report { order, lock: lock.map(|lock| *lock), ..Report::default() };
                self.in_view(|member, node| member.on_report(report, node, cx));
            }
            Input::Command(Command::Remember(report)) => self.node.stored_order = Some(report),
            Input::Command(Command::Gathered) => {
                self.in_view(|member, node| member.on_gathered(node, cx));
            }
            Input::Command(Command::Lacking) => self.on_cut_missing(cx),
            Input::Command(Command::Stray { peer, view }) => {
                self.in_view(|member, node| member.on_stray(peer, view, node, cx));
            }
            Input::Command(Command::Raise { position }) => {
                self.in_view(|member, node| member.on_raise(position, node, cx));
            }
            Input::Command(Command::Renew) => self.in_view(|it, node| it.on_renew(0, node, cx)),
            Input::Command(Command::Exceed(view)) => {
                self.in_view(|member, node| member.on_renew(view, node, cx));
            }
            Input::Command(Command::Ready) => self.on_ready(cx),
            Input::Command(Command::Leave) => self.on_leave(cx),
            Input::Command(Command::Force(names)) => self.on_force(&names, cx),
            Input::Start(None) | Input::LinkUp(_) | Input::LinkDown(_) | Input::Appended(_) => {}
        }
        self.install_successor(cx);
    }
}

impl ViewChange {
    fn on_message(&mut self, peer: NodeId, message: Message, cx: &mut Cx<'_>) {
        if message.body.value().is_some_and(|value| !is_possible(value)) {
            return self.node.ignored.add();
        }
        if message.cluster != self.node.cluster || self.node.cluster == 0 {
            return self.on_other_group(peer, &message, cx);
        }
        self.announce_removal(peer, &message, cx);
        let Message { view, body, .. } = message;
        let (node, mut member) = (&mut self.node, self.role.member_mut());
        if let (Body::Beat { .. }, Some(member)) = (&body, &mut member) {
            member.ending.highest_view = member.ending.highest_view.max(view);
        }
        let from = member.as_ref().and_then(|member| member.peer_position(peer));
        let owns = |ballot: Ballot| from == Some(ballot.by.into());
        match (body, member, from) {
            (Body::Decided { value }, ..) => self.on_decided(peer, *value, cx),
            (Body::JoinRefused { reason }, ..) => self.on_join_refused(reason, cx),
            (Body::Beat { .. }, None, _) => self.on_beat_outside(peer, view, cx),
            (_, None, _) => {} // The other messages are for members.
            (Body::Join { name, life, next, hears, .. }, Some(member), _) if name.id() == peer => {
                let (first, last) = (cx.now(), cx.now());
                member.on_join(Joiner { name, instance: life, next, hears, first, last }, node, cx);
            }
            (_, Some(member), _) if view != member.view().number => {
                member.on_stray(peer, view, node, cx);
            }
            (Body::Beat { hears, joiners, wedged, pace }, Some(member), Some(from)) => {
                (member.paces.reported[from], member.joiners.heard_by[from]) = (pace, joiners);
                member.on_beat(from, hears, wedged, node, cx);
            }
            (Body::Prepare { ballot }, Some(member), _) if owns(ballot) => {
                member.on_prepare(ballot, node, cx);
            }
            (Body::Promise { ballot, accepted, report }, Some(member), Some(from)) => {
                member.on_promise(from, ballot, Promise { accepted, report }, node, cx);
            }
            (Body::Refuse { promised }, Some(member), Some(_)) => {
                member.on_refused(promised, node, cx);
            }
            (Body::Accept { ballot, value }, Some(member), _)
                if owns(ballot) && follows(&value, &member.installed) =>
            {
                member.on_accept(ballot, *value, node, cx);
            }
            (Body::Accepted { ballot }, Some(member), Some(from)) => {
                member.on_accepted(from, ballot, node, cx);
            }
            (Body::Leave, Some(member), Some(from)) => member.on_leave(from, node, cx),
            // No correct member sends these.
            (Body::Prepare { .. } | Body::Accept { .. }, ..) | (_, _, None) => node.ignored.add(),
            (Body::Ask | Body::Claim(_) | Body::Join { .. }, ..) => {}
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

    fn on_found(&mut self, cluster: u64, value: Value, cx: &mut Cx<'_>) {
        if !self.is_listed() {
            self.node.cluster = cluster;
            self.install(value, cx);
        }
    }

    fn on_join(&mut self, cluster: u64) {
        if !self.is_listed() && self.node.cluster != cluster {
            (self.node.cluster, self.role) = (cluster, Role::Outside(Outside::default()));
        }
    }

    fn on_force(&mut self, names: &[Name], cx: &mut Cx<'_>) {
        match &mut self.role {
            Role::Member(member) => member.on_force(names, &mut self.node, cx),
            _ => cx.emit(Event::ForceRefused(ForceError::NotAMember)),
        }
    }

    fn on_trust(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        self.node.links.trusted.insert(peer);
        self.node.links.in_grace.remove(&peer);
        match &mut self.role {
            Role::Member(member) => {
                if member.mute {
                    // The answer tells whether the group has moved on (V6).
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
            self.node.arm_grace(self.member().and_then(|it| it.connectivity.beats_due), cx);
        }
        if let Role::Member(member) = &mut self.role {
            // The group would wait for a joiner that has left. A running one repeats its request.
            member.joiners.asking.remove(&peer);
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

    /// Notes that others have recovered the group without this node.
    pub(crate) fn note_superseded(&mut self) {
        self.node.superseded = Some(self.node.cluster);
    }

    /// Notes whether another branch works in place of this one.
    pub(crate) fn note_replaced(&mut self, replaced: bool) {
        self.node.replaced = replaced;
    }

    pub(crate) fn config(&self) -> &Config {
        &self.node.config
    }

    /// Whether the installed view lists this instance or an earlier one.
    pub(crate) fn is_listed(&self) -> bool {
        self.member().is_some()
    }

    /// Whether this node and a quorum could hear each other at the last check.
    pub(crate) fn reaches_quorum(&self) -> bool {
        self.node.quorum
    }

    /// The group, or 0 before there is one.
    pub fn cluster(&self) -> u64 {
        self.node.cluster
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
        self.member().iter().flat_map(|it| &it.paces.reported).map(|pace| pace.underway).collect()
    }

    /// Whether a view change would have to wait for slow transfers (V10).
    pub(crate) fn has_transfers(&self) -> bool {
        self.member().is_some_and(|member| member.awaits_transfers(member.keep(&self.node)))
    }

    /// Whether a view change waits for slow transfers. New messages would prolong them (V10).
    pub(crate) fn is_postponed(&self) -> bool {
        self.member().is_some_and(|member| member.ending.is_postponed)
    }

    /// The current status.
    pub fn status(&self) -> Status {
        let Some(member) = self.member() else { return Status::default() };
        Status {
            view: Some(member.view().clone()),
            member: !member.mute,
            mute: member.mute,
            wedged: member.is_wedged(),
            quorum: self.node.quorum,
            unheard: each(member.all() & !member.heard(&self.node)).map(|p| member.id(p)).collect(),
            complete: member.paces.behind() == 0 && !member.connectivity.reported.contains(&None),
            ignored: self.node.ignored.count(),
        }
    }
}
