//! The state machine of [`super`]: its state, and the routing of inputs.

use super::{
    Body, Command, Config, Event, Message, Status, Timer,
    attempt::is_possible,
    hearing::Hearing,
    joining::Candidate,
    pace::Dismissal,
    seat::{Seat, Standing},
};
use crate::{
    id::{InstanceId, Name, NodeId},
    multicast,
    protocol::{Context, Input, InputOf, Protocol},
    tally::Tally,
    time::Time,
    view::{MEMBERS_MAX, Record, Value, View},
};
use alloc::{
    boxed::Box,
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};

pub(super) type Cx<'a> = Context<'a, ViewChange>;

/// The part of one node in the view change protocol.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ViewChange {
    pub(super) config: Config,
    pub(super) me: NodeId,
    /// The group, or 0 before there is one.
    pub(super) cluster: u64,
    pub(super) hearing: Hearing,
    pub(super) standing: Standing,
    /// The last record that this instance or an earlier one saved.
    pub(super) saved: Option<Box<Record>>,
    /// Earlier instances that the group may know, the oldest first. Their record is on this disk.
    pub(super) earlier: Vec<InstanceId>,
    /// What they stored of the total order in the view that is about to be restored (T9).
    pub(super) remembered: Option<multicast::Report>,
    /// The value with which this group was recovered without a quorum, for members that agreed and
    /// have not heard of it (V9).
    pub(super) forced: Option<Box<Value>>,
    /// The group of this node, if others have recovered it without this node (V9).
    pub(super) superseded: Option<u64>,
    /// Whether another branch works in place of this one (V12).
    pub(super) replaced: bool,
    /// Whether this node last had a quorum, in this view or an earlier one.
    pub(super) quorum: bool,
    /// The progress of leaving.
    pub(super) leaving: Leaving,
    /// The last member does not leave before this time, because others will want to rejoin.
    pub(super) farewell: Time,
    /// The members that wanted to leave the previous view.
    pub(super) parting: BTreeSet<NodeId>,
    /// Instances that were left out because they were too slow.
    pub(super) dismissed: BTreeMap<InstanceId, Dismissal>,
    pub(super) repeating: bool,
    pub(super) ignored: Tally,
}

/// The progress of leaving.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Leaving {
    No,
    /// The node has asked to leave.
    Asked,
    /// The node has left.
    Done,
}

impl ViewChange {
    /// A node without a group.
    pub fn new(config: Config) -> Self {
        Self {
            me: config.name.id(),
            config,
            cluster: 0,
            hearing: Hearing::default(),
            standing: Standing::Nothing,
            saved: None,
            earlier: Vec::new(),
            remembered: None,
            forced: None,
            superseded: None,
            replaced: false,
            quorum: true,
            leaving: Leaving::No,
            farewell: Time::ZERO,
            parting: BTreeSet::new(),
            dismissed: BTreeMap::new(),
            repeating: false,
            ignored: Tally::default(),
        }
    }

    /// The name of this node.
    pub(crate) fn name(&self) -> &Name {
        &self.config.name
    }

    /// Others have recovered the group without this node.
    pub(crate) fn note_superseded(&mut self) {
        self.superseded = Some(self.cluster);
    }

    /// Notes whether another branch works in place of this one.
    pub(crate) fn note_replaced(&mut self, replaced: bool) {
        self.replaced = replaced;
    }

    /// The id of this instance.
    pub(crate) fn instance(&self) -> InstanceId {
        self.config.life
    }

    /// Whether the installed view lists this instance or an earlier one.
    pub(crate) fn is_listed(&self) -> bool {
        self.seat().is_some()
    }

    /// Whether this node and a quorum could hear each other at the last check.
    pub(crate) fn reaches_quorum(&self) -> bool {
        self.quorum
    }

    /// The group, or 0 before there is one.
    pub fn cluster(&self) -> u64 {
        self.cluster
    }

    /// The installed view, if this instance is a member.
    pub fn view(&self) -> Option<&View> {
        self.seat().filter(|seat| !seat.mute).map(Seat::view)
    }

    /// Whether this view is installed here and not wedged.
    pub fn is_open(&self, view: u64) -> bool {
        self.seat().is_some_and(|seat| seat.view().number == view && !seat.is_wedged())
    }

    /// Whether no message was ever sent or acknowledged here, according to the record (V5).
    pub fn is_silent(&self) -> bool {
        self.seat().is_some_and(|seat| seat.silent)
    }

    /// Whether the group is known and this instance is not a member.
    pub fn is_outside(&self) -> bool {
        matches!(self.standing, Standing::Outside(_))
    }

    /// The current status.
    pub fn status(&self) -> Status {
        let Standing::Member(seat) = &self.standing else { return Status::default() };
        let hears = self.hears();
        let unheard = (0..seat.view().len()).filter(|p| hears >> p & 1 == 0).map(|p| seat.id(p));
        let has_all = |p: usize| !seat.paces[p].behind && (p == seat.me || seat.hears[p].is_some());
        Status {
            view: Some(seat.view().clone()),
            member: !seat.mute,
            mute: seat.mute,
            wedged: seat.is_wedged(),
            quorum: self.quorum,
            unheard: unheard.collect(),
            complete: (0..seat.view().len()).all(has_all),
            ignored: self.ignored.count(),
        }
    }

    pub(super) fn seat(&self) -> Option<&Seat> {
        match &self.standing {
            Standing::Member(seat) => Some(seat),
            Standing::Nothing | Standing::Outside(_) => None,
        }
    }

    pub(super) fn seat_mut(&mut self) -> Option<&mut Seat> {
        match &mut self.standing {
            Standing::Member(seat) => Some(seat),
            Standing::Nothing | Standing::Outside(_) => None,
        }
    }

    /// A message about the installed view.
    pub(super) fn message(&self, body: Body) -> Message {
        let view = match &self.standing {
            Standing::Member(seat) => seat.view().number,
            Standing::Outside(outside) => outside.since,
            Standing::Nothing => 0,
        };
        Message { cluster: self.cluster, view, body }
    }

    /// A message with the decided end of the previous view.
    pub(super) fn decided(&self, value: Box<Value>) -> Message {
        let view = value.view.number - 1;
        Message { cluster: self.cluster, view, body: Body::Decided { value } }
    }

    /// Whether this node is leaving or has left.
    pub(super) fn leaves(&self) -> bool {
        self.leaving != Leaving::No
    }

    // ---- Messages ----

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        if message.body.value().is_some_and(|value| !is_possible(value)) {
            return self.ignored.add();
        }
        if message.cluster != self.cluster || self.cluster == 0 {
            return self.on_other_group(from, &message, cx);
        }
        if let Standing::Outside(outside) = &mut self.standing
            && message.view < outside.since
            && !matches!(message.body, Body::Decided { .. })
            && let Some(value) = &outside.decided
        {
            let goes_on = match &message.body {
                // A new instance of a member does not, and would repeat its `Join` forever.
                Body::Join { life, .. } => value.view.position_of(from, *life),
                _ => value.view.position(from),
            };
            outside.called |= goes_on.is_some();
            if outside.told.insert(from) {
                let value = value.clone();
                cx.send(from, self.decided(value));
            }
        }
        if matches!(message.body, Body::Beat { .. }) {
            self.on_successor(message.view, cx);
            self.ask_for_earlier(from, message.view, cx);
        }
        match message.body {
            Body::Decided { value }
                if keeps_members_after_loss(&value) || self.would_have_installed_before(&value) =>
            {
                return self.ignored.add();
            }
            Body::Decided { value } => return self.on_decided(from, *value, cx),
            Body::Join { name, life, next, hears, shares } if name.id() == from => {
                let (since, heard) = (cx.now(), cx.now());
                let candidate = Candidate { name, life, next, hears, shares, since, heard };
                return self.on_join(candidate, cx);
            }
            Body::JoinRefused { reason } => return self.on_join_refused(reason, cx),
            _ => {}
        }
        let Some(seat) = self.seat() else { return };
        if message.view != seat.view().number {
            return self.on_stray(from, message.view, cx);
        }
        let Some(position) = seat.view().position(from).filter(|position| *position != seat.me)
        else {
            return self.ignored.add();
        };
        match message.body {
            Body::Beat { hears, joiners, wedged, pace } => {
                self.note_pace(position, pace);
                self.on_beat(position, hears, joiners, wedged, cx);
            }
            Body::Prepare { ballot } => self.on_prepare(position, ballot, cx),
            Body::Promise { ballot, accepted, report } => {
                self.on_promise(position, ballot, accepted.map(|accepted| *accepted), *report, cx);
            }
            Body::Refuse { promised } => self.on_refused(promised, cx),
            Body::Accept { ballot, value } => self.on_accept(position, ballot, *value, cx),
            Body::Accepted { ballot } => self.on_accepted(position, ballot, cx),
            Body::Leave => self.on_peer_leaves(position, cx),
            Body::Ask
            | Body::Claim(_)
            | Body::Decided { .. }
            | Body::Join { .. }
            | Body::JoinRefused { .. } => {}
        }
    }

    /// Whether a newer view lists this instance as a member although it has not installed any view.
    /// A view keeps only members that reported from the previous one, so no correct group decides
    /// this.
    fn would_have_installed_before(&self, value: &Value) -> bool {
        let known = match &self.standing {
            Standing::Nothing => return false,
            Standing::Outside(outside) => outside.since,
            Standing::Member(seat) if seat.mute => seat.view().number,
            Standing::Member(_) => return false,
        };
        let View { number, members, .. } = &value.view;
        let listed = value.view.position_of(self.me, self.config.life);
        let is_kept = listed.is_some_and(|p| *number > 1 && !members[p].is_new(*number));
        *number > known && is_kept
    }

    /// Asks about a view that is unknown here. It may list an earlier instance of this node and
    /// wait for it (V6).
    fn ask_for_earlier(&self, from: NodeId, view: u64, cx: &mut Cx<'_>) {
        if let Standing::Outside(outside) = &self.standing
            && view > outside.since
            && !self.earlier.is_empty()
        {
            cx.send(from, self.message(Body::Ask));
        }
    }

    /// Handles a message of another view, or of this one while this member is wedged (V1, V10).
    pub(super) fn on_stray(&mut self, from: NodeId, view: u64, cx: &mut Cx<'_>) {
        let Some(seat) = self.seat_mut() else { return };
        if seat.told.len() >= 2 * MEMBERS_MAX || !seat.told.insert(from) {
            return;
        }
        let is_member = seat.view().position(from).is_some();
        if view < seat.view().number {
            let value = seat.installed.clone();
            cx.send(from, self.decided(value.into()));
            self.expect_back(from, cx.now());
        } else if is_member {
            if view > seat.view().number {
                cx.send(from, self.message(Body::Ask));
            } else if seat.is_wedged() {
                self.beat_to(from, cx);
            }
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_>) {
        match timer {
            Timer::Grace => {
                self.hearing.expire(cx.now());
                self.note_absent(cx.now());
                self.arm_grace(cx);
                self.on_hearing_changed(cx);
            }
            Timer::Repeat => self.on_repeat(cx),
            Timer::Patience => self.on_patience(cx),
        }
    }
}

/// Whether messages were lost but a member continues as if it had all of them. After a loss, all
/// members must start anew (V5).
fn keeps_members_after_loss(value: &Value) -> bool {
    let View { number, members, .. } = &value.view;
    value.order.lost && !members.iter().all(|member| member.is_new(*number))
}

impl Protocol for ViewChange {
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    fn handle(&mut self, input: InputOf<Self>, cx: &mut Context<'_, Self>) {
        match input {
            Input::Start(Some(saved)) => {
                self.earlier.clone_from(&saved.record.lives);
                if saved.record.is_blank() {
                    self.saved = Some(Box::new(saved.record));
                } else {
                    self.restore(saved.record, cx);
                }
            }
            Input::Start(None) | Input::Appended(_) | Input::LinkUp(_) | Input::LinkDown(_) => {}
            Input::Message { from, message } => self.on_message(from, message, cx),
            Input::Timer(timer) => self.on_timer(timer, cx),
            Input::Command(Command::Found { cluster, value }) => self.on_found(cluster, *value, cx),
            Input::Command(Command::Join { cluster }) => self.on_command_join(cluster),
            Input::Command(Command::Trust(peer)) => self.on_trust(peer, cx),
            Input::Command(Command::Suspect { peer, link }) => self.on_suspect(peer, link, cx),
            Input::Command(Command::Pace(pace)) => self.on_pace(pace, cx),
            Input::Command(Command::Beat) => self.on_beat_due(cx),
            Input::Command(Command::Report { order, lock }) => {
                self.on_report(order, lock.map(|lock| *lock), cx);
            }
            Input::Command(Command::Remember(report)) => self.remembered = Some(report),
            Input::Command(Command::Gathered) => self.on_gathered(cx),
            Input::Command(Command::Lacking) => self.on_lacking(cx),
            Input::Command(Command::Stray { peer, view }) => self.on_stray(peer, view, cx),
            Input::Command(Command::Raise { position }) => self.on_raise(position, cx),
            Input::Command(Command::Renew) => self.on_renew(cx),
            Input::Command(Command::Exceed(view)) => self.on_exceed(view, cx),
            Input::Command(Command::Ready) => self.on_ready(cx),
            Input::Command(Command::Leave) => self.on_leave(cx),
            Input::Command(Command::Force(names)) => self.on_force(&names, cx),
        }
    }
}
