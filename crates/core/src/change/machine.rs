//! Routes each input to its handler, by the role of the node.

use super::{
    joiners::Joiner,
    paxos::Promise,
    positions::each,
    state::{Cx, Leaving, Local, MemberState, Outside, Role, ViewChange},
    types::{Body, Command, Config, Event, ForceError, Message, Report, Status, Timer},
    validity::{follows, is_possible},
};
use crate::{
    id::{Name, NodeId},
    protocol::{Context, Input, InputOf, Protocol},
    view::{Ballot, Record, View},
};
use alloc::vec::Vec;

impl Protocol for ViewChange {
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    fn handle(&mut self, input: InputOf<Self>, cx: &mut Context<'_, Self>) {
        let node = &mut self.node;
        node.repeating &= !matches!(input, Input::Timer(Timer::Repeat));
        match (input, &mut self.role) {
            (Input::Start(Some(saved)), _) => self.on_start(saved.record, cx),
            (Input::Message { from, message }, _) => self.on_message(from, message, cx),
            (Input::Timer(Timer::Grace), _) => self.on_grace(cx),
            (Input::Timer(Timer::Repeat), Role::Member(member)) => member.on_repeat(node, cx),
            (Input::Timer(Timer::Repeat), Role::Outside(outside)) => outside.on_repeat(node, cx),
            (Input::Timer(Timer::Patience), Role::Member(member)) => member.on_patience(node, cx),
            (Input::Timer(Timer::Patience), Role::Outside(it)) => it.on_patience(node, cx),
            (Input::Command(Command::Found { cluster, value }), Role::None | Role::Outside(_)) => {
                node.cluster = cluster;
                self.install(*value, cx);
            }
            (Input::Command(Command::Join { cluster }), _) => self.on_join(cluster),
            (Input::Command(Command::Trust(peer)), _) => self.on_trust(peer, cx),
            (Input::Command(Command::Suspect { peer, link }), _) => self.on_suspect(peer, link, cx),
            (Input::Command(Command::Remember(report)), _) => node.stored_order = Some(report),
            (Input::Command(Command::Lacking), _) => self.on_cut_missing(cx),
            (Input::Command(Command::Leave), _) => self.on_leave(cx),
            (Input::Command(Command::Pace(pace)), Role::Member(it)) => it.on_pace(pace, node, cx),
            (Input::Command(Command::Beat), Role::Member(member)) => member.on_beat_due(node, cx),
            (Input::Command(Command::Beat), Role::Outside(outside)) => outside.notified.clear(),
            (Input::Command(Command::Report { order, lock }), Role::Member(member)) => {
                let report = Report { order, lock: lock.map(|lock| *lock), ..Report::default() };
                member.on_report(report, node, cx);
            }
            (Input::Command(Command::Gathered), Role::Member(it)) => it.on_gathered(node, cx),
            (Input::Command(Command::Stray { peer, view }), Role::Member(member)) => {
                member.on_stray(peer, view, node, cx);
            }
            (Input::Command(Command::Raise { position }), Role::Member(member)) => {
                member.on_raise(position, node, cx);
            }
            (Input::Command(Command::Renew), Role::Member(member)) => member.on_renew(0, node, cx),
            (Input::Command(Command::Exceed(view)), Role::Member(member)) => {
                member.on_renew(view, node, cx);
            }
            (Input::Command(Command::Ready), Role::Outside(outside)) => outside.on_ready(node, cx),
            (Input::Command(Command::Force(names)), _) => self.on_force(&names, cx),
            // The other inputs mean nothing in this role.
            _ => {}
        }
        self.install_successor(cx);
    }
}

impl ViewChange {
    fn on_start(&mut self, record: Record, cx: &mut Cx<'_>) {
        self.node.earlier.clone_from(&record.lives);
        if record.is_blank() {
            self.node.saved = Some(record.into());
        } else {
            self.restore(record, cx);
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

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        if message.body.value().is_some_and(|value| !is_possible(value)) {
            self.node.ignored.add();
        } else if message.cluster != self.node.cluster || self.node.cluster == 0 {
            self.on_other_group(from, &message, cx);
        } else if let Body::Decided { value } = message.body {
            self.on_decided(from, *value, cx);
        } else if let Role::Member(member) = &mut self.role {
            member.on_message(from, message, &mut self.node, cx);
        } else if let Role::Outside(outside) = &mut self.role {
            outside.on_message(from, &message, &mut self.node, cx);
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

impl MemberState {
    /// Handles any message but `Decided`.
    fn on_message(&mut self, peer: NodeId, message: Message, node: &mut Local, cx: &mut Cx<'_>) {
        let Message { view, body, .. } = message;
        if let Body::Beat { .. } = body {
            self.ending.highest_view = self.ending.highest_view.max(view);
        }
        let position = self.view().position(peer).filter(|position| *position != self.me);
        let owns = |ballot: Ballot| position == Some(ballot.by.into());
        match (body, position) {
            (Body::Join { name, life: instance, next, hears, .. }, _) if name.id() == peer => {
                let (first, last) = (cx.now(), cx.now());
                self.on_join(Joiner { name, instance, next, hears, first, last }, node, cx);
            }
            (Body::JoinRefused { .. }, _) => {}
            _ if view != self.view().number => self.on_stray(peer, view, node, cx),
            (Body::Beat { hears, joiners, wedged, pace }, Some(from)) => {
                (self.paces.reported[from], self.joiners.heard_by[from]) = (pace, joiners);
                self.on_beat(from, hears, wedged, node, cx);
            }
            (Body::Prepare { ballot }, _) if owns(ballot) => self.on_prepare(ballot, node, cx),
            (Body::Promise { ballot, accepted, report }, Some(from)) => {
                self.on_promise(from, ballot, Promise { accepted, report }, node, cx);
            }
            (Body::Refuse { promised }, Some(_)) => self.on_refused(promised, node, cx),
            (Body::Accept { ballot, value }, _)
                if owns(ballot) && follows(&value, &self.installed) =>
            {
                self.on_accept(ballot, *value, node, cx);
            }
            (Body::Accepted { ballot }, Some(from)) => self.on_accepted(from, ballot, node, cx),
            (Body::Leave, Some(from)) => self.on_leave(from, node, cx),
            (Body::Prepare { .. } | Body::Accept { .. }, _) | (_, None) => node.ignored.add(),
            (Body::Ask | Body::Claim(_) | Body::Decided { .. } | Body::Join { .. }, _) => {}
        }
    }
}
