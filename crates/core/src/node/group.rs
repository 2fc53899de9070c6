//! A member of a group: combines bootstrap, view change, lock and total order.
//!
//! Events of one protocol that another one must handle pass through here. A decided view reaches
//! the lock and the total order, and their state enters the next decision.

mod branches;

use super::{Child, Command, Event, GroupConfig, Node, Timer, rivals::Rivals};
use crate::{
    bootstrap::{self, Bootstrap},
    change::{self, ForceError, ViewChange},
    detector,
    id::{Name, NodeId},
    jobs::{self, Jobs},
    multicast::{self, Multicast},
    protocol::{Context, Input},
    tokenring::{self, TokenRing},
    view::{Record, Saved, Value, View},
};
use alloc::{boxed::Box, collections::BTreeSet, vec, vec::Vec};

type Cx<'a> = Context<'a, Node>;

/// A current or future member of a group.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Group {
    pub(super) bootstrap: Child<Bootstrap>,
    pub(super) change: Child<ViewChange>,
    pub(super) lock: Option<Child<TokenRing>>,
    pub(super) order: Option<Child<Multicast>>,
    pub(super) jobs: Child<Jobs>,
    pub(super) rivals: Rivals,
    /// The peers that are up.
    up: BTreeSet<NodeId>,
    /// The peers that are active in the same group.
    trusted: BTreeSet<NodeId>,
    leaving: Leaving,
    /// Whether no message was ever sent or acknowledged here, according to the record (V5).
    silent: bool,
    /// Whether the application has sent a message, perhaps before the first view.
    sends: bool,
}

/// The progress of leaving the group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Leaving {
    No,
    /// Waits for the first view, because the others count on this member.
    Later,
    /// Waits until the messages sent here have positions.
    Draining,
    /// Waits for a view without this node.
    Asking,
    /// The group has been left, and that has yet to be reported.
    Done,
    /// The group has been left.
    Left,
}

impl Group {
    pub(super) fn new(me: NodeId, config: GroupConfig) -> Self {
        Self {
            bootstrap: Child::new(Bootstrap::new(config.bootstrap)),
            change: Child::new(ViewChange::new(config.change)),
            lock: config.lock.map(TokenRing::new).map(Child::new),
            order: config.order.map(Multicast::new).map(Child::new),
            jobs: Child::new(Jobs::new(me)),
            rivals: Rivals::default(),
            up: BTreeSet::new(),
            trusted: BTreeSet::new(),
            leaving: Leaving::No,
            silent: false,
            sends: false,
        }
    }

    /// Returns true once after the group has been left.
    pub(super) fn has_left(&mut self) -> bool {
        let done = self.leaving == Leaving::Done;
        if done {
            self.leaving = Leaving::Left;
        }
        done
    }

    // ---- Inputs ----

    pub(super) fn on_start(&mut self, saved: Option<Saved>, cx: &mut Cx<'_>) {
        let record = saved.as_ref().map(|saved| saved.record.clone());
        let alone = || record.clone().map(|record| Box::new(record.into()));
        self.bootstrap.handle(Input::Start(alone()), cx);
        self.tell_lock(Input::Start(None), cx);
        self.tell_order(Input::Start(saved.map(Box::new)), cx);
        if let Some(record) = record.as_ref().filter(|record| !record.is_blank()) {
            self.remember(record, cx);
        }
        if let Some(record) = record.as_ref().filter(|record| record.gave_way()) {
            self.enter_branch(&record.installed);
            self.rivals.gave_way = self.rivals.branch.is_some();
        }
        self.change.handle(Input::Start(alone()), cx);
    }

    /// Passes on the stored state of the total order, which is reported with the first promise: the
    /// log (T9), or what the last member had when it stopped (V5).
    fn remember(&mut self, record: &Record, cx: &mut Cx<'_>) {
        let Value { view, order: cut, .. } = record.installed.clone();
        let members = view.len();
        self.tell_order(Input::Command(multicast::Command::Restore { view, cut }), cx);
        let has_log = self.order.as_ref().is_some_and(|order| order.machine.is_durable());
        let stopped = record.stopped.clone().filter(|_| !has_log);
        if let Some(report) = self.order_report(members).or(stopped) {
            self.change.handle(Input::Command(change::Command::Remember(report)), cx);
        }
    }

    pub(super) fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_>) {
        match timer {
            Timer::Bootstrap(timer) => self.bootstrap.handle(Input::Timer(timer), cx),
            Timer::Change(timer) => self.change.handle(Input::Timer(timer), cx),
            Timer::Lock(timer) => self.tell_lock(Input::Timer(timer), cx),
            Timer::Order(timer) => self.tell_order(Input::Timer(timer), cx),
            Timer::Jobs(timer) => self.jobs.handle(Input::Timer(timer), cx),
            Timer::Detector(_) | Timer::Gossip(_) => {}
        }
    }

    pub(super) fn on_command(&mut self, command: Command, cx: &mut Cx<'_>) {
        match command {
            Command::Start => {
                self.bootstrap.handle(Input::Command(bootstrap::Command::Start), cx);
            }
            Command::StartWithout(names) => {
                let command = bootstrap::Command::StartWithout(names);
                self.bootstrap.handle(Input::Command(command), cx);
            }
            Command::AllowAbsent => {
                self.bootstrap.handle(Input::Command(bootstrap::Command::AllowAbsent), cx);
            }
            Command::Force(names) => match self.objection_to_force(&names, cx) {
                Some(error) => cx.emit(Event::Change(change::Event::ForceRefused(error))),
                None => self.change.handle(Input::Command(change::Command::Force(names)), cx),
            },
            Command::Lock(command) => self.tell_lock(Input::Command(command), cx),
            Command::Order(command) => {
                if matches!(command, multicast::Command::Send { .. }) {
                    self.sends = true;
                    self.end_silence(cx);
                }
                self.tell_order(Input::Command(command), cx);
            }
            Command::Jobs(command) => self.jobs.handle(Input::Command(command), cx),
            Command::Gossip(_) | Command::Holders(_) | Command::Leave => {}
        }
    }

    /// A heartbeat is due. All additions to it leave in one frame.
    pub(super) fn on_beat(&mut self, cx: &mut Cx<'_>) {
        self.repeat_claim(cx);
        self.say_pace(cx);
        self.change.handle(Input::Command(change::Command::Beat), cx);
        self.tell_lock(Input::Command(tokenring::Command::Beat), cx);
    }

    /// The heartbeat names members that delay the total order (V11).
    fn say_pace(&mut self, cx: &mut Cx<'_>) {
        if let Some(allowed) = self.change.machine.evict_slow() {
            let underway = self.change.machine.underway();
            self.tell_order(Input::Command(multicast::Command::Watch { allowed, underway }), cx);
        }
        if self.order.is_some() {
            self.report_pace(cx);
        }
    }

    pub(super) fn on_lock_message(
        &mut self,
        from: NodeId,
        message: tokenring::Message,
        cx: &mut Cx<'_>,
    ) {
        if self.knows(from) {
            self.note_stray(from, message.view, cx);
            self.tell_lock(Input::Message { from, message }, cx);
        }
    }

    pub(super) fn on_jobs_message(
        &mut self,
        from: NodeId,
        message: jobs::Message,
        cx: &mut Cx<'_>,
    ) {
        if self.knows(from) {
            self.jobs.handle(Input::Message { from, message }, cx);
        }
    }

    pub(super) fn on_order_message(
        &mut self,
        from: NodeId,
        message: multicast::Message,
        cx: &mut Cx<'_>,
    ) {
        use multicast::Body;
        match message.body {
            // A joiner is not active yet. A rival would carry these messages into its branch (V12).
            Body::Learn { .. } | Body::Load { .. } => {
                if self.rivals.all(self.local(cx)).any(|(rival, _)| rival == from) {
                    return;
                }
            }
            _ if !self.knows(from) => return,
            Body::Lesson { .. } | Body::Loaded { .. } if self.rivals.is_doubtful(from) => return,
            Body::Lesson { .. }
            | Body::Loaded { .. }
            | Body::Fetch { .. }
            | Body::Fetched { .. } => {}
            Body::Data { .. } => {
                self.note_stray(from, message.view, cx);
                self.end_silence(cx);
            }
            _ => self.note_stray(from, message.view, cx),
        }
        self.tell_order(Input::Message { from, message }, cx);
    }

    /// Refuses a recovery if a member that was declared dead is active elsewhere (V9), or if another
    /// branch works (V12).
    fn objection_to_force(&self, dead: &[Name], cx: &Cx<'_>) -> Option<ForceError> {
        let is_alive = |name: &&Name| {
            let id = name.id();
            self.up.contains(&id)
                && (self.bootstrap.machine.is_active_elsewhere(id) || self.rivals.is_apart(id))
        };
        let Some(name) = dead.iter().find(is_alive).cloned() else {
            return self.rivals.is_replaced(self.local(cx)).then_some(ForceError::Majority);
        };
        Some(ForceError::Alive { name, by: self.change.machine.config().name.clone() })
    }

    /// Lock and total order accept only messages of nodes that are active in the same group, and on
    /// the same branch.
    fn knows(&self, peer: NodeId) -> bool {
        self.bootstrap.machine.is_active_with(peer) && !self.rivals.is_apart(peer)
    }

    /// Tells the view change about a message of another view or of a frozen one (V1, V10).
    fn note_stray(&mut self, peer: NodeId, view: u64, cx: &mut Cx<'_>) {
        if !self.change.machine.is_open(view) {
            self.change.handle(Input::Command(change::Command::Stray { peer, view }), cx);
        }
    }

    /// A peer that reported to be active before this node was counts from now on (rule 6).
    pub(super) fn on_bootstrap_message(
        &mut self,
        from: NodeId,
        message: bootstrap::Message,
        cx: &mut Cx<'_>,
    ) {
        if self.rivals.is_apart(from) && !self.change.machine.is_listed() {
            return; // A joiner must not be led to another branch.
        }
        let before = self.bootstrap.machine.run();
        let asks = match message {
            bootstrap::Message::Active { run, answer } => answer && before == Some(run),
            _ => false,
        };
        self.bootstrap.handle(Input::Message { from, message }, cx);
        if self.bootstrap.machine.is_superseded() {
            self.change.machine.note_superseded();
        }
        if self.bootstrap.machine.run() != before {
            self.update_branch(cx);
            self.review_up(cx);
        }
        // The peer may have missed that view 1 has begun and ended.
        let view = self.change.machine.view();
        if asks && view.is_some_and(|view| view.number > 1 && view.position(from).is_none()) {
            self.change.handle(Input::Command(change::Command::Stray { peer: from, view: 1 }), cx);
        }
    }

    pub(super) fn on_change_message(
        &mut self,
        from: NodeId,
        message: change::Message,
        cx: &mut Cx<'_>,
    ) {
        self.update_branch(cx);
        let decided = self.decided_branch(&message);
        if self.rivals.is_apart(from)
            || decided.as_ref().is_some_and(|it| self.rivals.excludes(it, self.local(cx)))
        {
            return;
        }
        // The successor of view 1 was decided by members that used view 1.
        let follows = matches!(message.body, change::Body::Decided { .. }) || message.view > 1;
        if follows && self.bootstrap.machine.run() == Some(message.cluster) {
            self.bootstrap.handle(Input::Command(bootstrap::Command::Use), cx);
        }
        // Ignore a joiner that is no longer up, because the group would wait for it.
        if matches!(message.body, change::Body::Join { .. }) && !self.up.contains(&from) {
            return;
        }
        self.change.handle(Input::Message { from, message }, cx);
        if let Some(branch) = decided.filter(|_| self.change.machine.is_outside()) {
            self.rivals.follow(branch);
        }
    }

    fn review_up(&mut self, cx: &mut Cx<'_>) {
        for peer in self.up.clone() {
            self.review(peer, Some(detector::State::Up), cx);
        }
    }

    /// Updates the state of a peer for the protocols that depend on it.
    pub(super) fn review(&mut self, peer: NodeId, state: Option<detector::State>, cx: &mut Cx<'_>) {
        let is_up = state == Some(detector::State::Up);
        let is_lost = !is_up && self.up.remove(&peer);
        if is_up {
            self.up.insert(peer);
        }
        let active = self.knows(peer);
        let trusted = active && is_up;
        let link = !matches!(state, Some(detector::State::Suspect | detector::State::Left));
        if trusted == self.trusted.contains(&peer) {
            if is_lost {
                // It may have asked to join before it was known to be active.
                self.change.handle(Input::Command(change::Command::Suspect { peer, link }), cx);
            }
            return;
        }
        if trusted {
            self.trusted.insert(peer);
            self.change.handle(Input::Command(change::Command::Trust(peer)), cx);
            self.tell_lock(Input::LinkUp(peer), cx);
            self.tell_order(Input::LinkUp(peer), cx);
        } else {
            self.trusted.remove(&peer);
            self.change.handle(Input::Command(change::Command::Suspect { peer, link }), cx);
            self.tell_lock(Input::LinkDown(peer), cx);
            self.tell_order(Input::LinkDown(peer), cx);
        }
        if self.change.machine.is_outside() {
            self.learn(cx);
        }
    }

    pub(super) fn on_leave(&mut self, cx: &mut Cx<'_>) {
        self.bootstrap.handle(Input::Command(bootstrap::Command::Leave), cx);
        // The others already count on this member, so it must leave properly.
        let active = self.bootstrap.machine.status().phase == bootstrap::Phase::Active;
        self.leaving = if active { Leaving::Later } else { Leaving::Draining };
        if !active {
            self.drain(cx);
        }
    }

    fn drain(&mut self, cx: &mut Cx<'_>) {
        self.leaving = Leaving::Draining;
        self.tell_lock(Input::Command(tokenring::Command::Leave), cx);
        let waits = self.order.is_some() && self.change.machine.view().is_some();
        self.tell_order(Input::Command(multicast::Command::Leave), cx);
        if !waits {
            self.ask_to_leave(cx);
        }
    }

    fn ask_to_leave(&mut self, cx: &mut Cx<'_>) {
        if self.leaving == Leaving::Draining {
            self.leaving = Leaving::Asking;
            self.change.handle(Input::Command(change::Command::Leave), cx);
        }
    }

    /// The others wait until a newcomer has caught up (V4).
    fn report_pace(&mut self, cx: &mut Cx<'_>) {
        let pace = self.order.as_ref().map(|order| order.machine.pace()).unwrap_or_default();
        self.change.handle(Input::Command(change::Command::Pace(pace)), cx);
    }

    /// The record is updated before the first message is sent or acknowledged here (V5).
    fn end_silence(&mut self, cx: &mut Cx<'_>) {
        if core::mem::take(&mut self.silent) {
            self.change.handle(Input::Command(change::Command::Raise { position: 0 }), cx);
        }
    }

    // ---- Events ----

    /// Whether a protocol has an event for the node.
    pub(super) fn has_events(&self) -> bool {
        !self.bootstrap.events.is_empty()
            || !self.change.events.is_empty()
            || self.lock.as_ref().is_some_and(|lock| !lock.events.is_empty())
            || self.order.as_ref().is_some_and(|order| !order.events.is_empty())
    }

    /// Handles the events of the protocols. Those of the view change come first, in order.
    pub(super) fn on_events(&mut self, cx: &mut Cx<'_>) {
        while self.has_events() {
            if !self.change.events.is_empty() {
                let event = self.change.events.remove(0);
                self.on_change_event(event, cx);
            } else if !self.bootstrap.events.is_empty() {
                let event = self.bootstrap.events.remove(0);
                self.on_bootstrap_event(event, cx);
            } else if let Some(lock) = self.lock.as_mut().filter(|lock| !lock.events.is_empty()) {
                // The only event of this kind means that the fences are used up (H10).
                lock.events.clear();
                self.change.handle(Input::Command(change::Command::Renew), cx);
            } else if let Some(order) = &mut self.order {
                let event = order.events.remove(0);
                self.on_order_event(&event, cx);
            }
        }
    }

    fn on_bootstrap_event(&mut self, event: bootstrap::Event, cx: &mut Cx<'_>) {
        match event {
            bootstrap::Event::Installed { run, value } => {
                let command = change::Command::Found { cluster: run, value };
                self.change.handle(Input::Command(command), cx);
            }
            bootstrap::Event::Outside { run } => {
                let command = change::Command::Join { cluster: run };
                self.change.handle(Input::Command(command), cx);
                cx.emit(Event::Out { left: false, slow: false });
                self.learn(cx);
            }
            bootstrap::Event::WaitingFor(_)
            | bootstrap::Event::Refused(_)
            | bootstrap::Event::OtherGroup { .. } => {}
        }
    }

    fn on_change_event(&mut self, event: change::Event, cx: &mut Cx<'_>) {
        match event {
            change::Event::Restored { value } => {
                self.enter_branch(&value);
                self.change_group(&value, cx);
                let Value { view, order: cut, .. } = *value;
                let command = multicast::Command::Restore { view: view.clone(), cut };
                self.tell_order(Input::Command(command), cx);
                // This outside node is one of the acceptors, so the others must be able to hear it
                // (V6).
                self.adopt(view, cx);
            }
            change::Event::Wedged => self.on_wedged(cx),
            change::Event::Gather { cut, holders, insists } => {
                if self.order.is_none() {
                    return self.change.handle(Input::Command(change::Command::Gathered), cx);
                }
                let command = multicast::Command::Gather { cut, holders, insists };
                self.tell_order(Input::Command(command), cx);
            }
            change::Event::Installed { value, joins } => {
                self.enter_branch(&value);
                self.on_installed(*value, joins, cx);
                self.claim_view(cx);
            }
            change::Event::Out { left, slow } => {
                self.tell_lock(Input::Command(tokenring::Command::Out), cx);
                self.jobs.handle(Input::Command(jobs::Command::Out), cx);
                self.tell_order(Input::Command(multicast::Command::Out), cx);
                if left || self.leaving == Leaving::No {
                    cx.emit(Event::Out { left, slow });
                }
                if left {
                    self.leaving = Leaving::Done;
                } else if self.leaving == Leaving::No {
                    self.learn(cx);
                } else {
                    self.change.handle(Input::Command(change::Command::Leave), cx);
                }
            }
            change::Event::Quorum { .. }
            | change::Event::JoinRefused(_)
            | change::Event::Split { .. }
            | change::Event::GaveWay { .. }
            | change::Event::ForceRefused(_) => {}
        }
    }

    /// V2: freezes the lock and the total order, and reports their state. A group without one of
    /// them does not use it.
    fn on_wedged(&mut self, cx: &mut Cx<'_>) {
        self.tell_lock(Input::Command(tokenring::Command::Wedge), cx);
        self.tell_order(Input::Command(multicast::Command::Wedge), cx);
        let members = self.change.machine.view().map_or(0, View::len);
        let order = self.order_report(members);
        let lock = self.lock.as_ref().map_or_else(
            || {
                let received = vec![tokenring::Received::default(); members];
                tokenring::Report { received, ..tokenring::Report::default() }
            },
            |lock| lock.machine.report(),
        );
        let lock = Some(lock.into());
        self.change.handle(Input::Command(change::Command::Report { order, lock }), cx);
    }

    /// The state of the total order in a view with this number of members. Without a total order,
    /// there is nothing to forget.
    fn order_report(&self, members: usize) -> Option<multicast::Report> {
        match &self.order {
            Some(order) => order.machine.report(),
            None => Some(multicast::Report { received: vec![0; members], clock: 0 }),
        }
    }

    fn on_installed(&mut self, value: Value, joins: bool, cx: &mut Cx<'_>) {
        self.change_group(&value, cx);
        let Value { view, order: cut, lock: placement, loss, .. } = value;
        if !joins && view.number > 1 {
            self.tell_order(
                Input::Command(multicast::Command::Close { cut: cut.clone().into() }),
                cx,
            );
        }
        self.silent = self.change.machine.is_silent();
        if self.sends || self.order.as_ref().is_some_and(|order| order.machine.is_durable()) {
            // Earlier messages, including those from the log of an earlier instance, can be sent
            // when the view begins.
            self.end_silence(cx);
        }
        // Reported before anything is sent or done in the view.
        cx.emit(Event::View { view: view.clone(), joins, loss, position: cut.position });
        if joins {
            self.adopt(view.clone(), cx);
        }
        let command = tokenring::Command::Install { view: view.clone(), placement, joins };
        self.tell_lock(Input::Command(command), cx);
        self.jobs.handle(Input::Command(jobs::Command::Install(view.clone())), cx);
        self.tell_order(Input::Command(multicast::Command::Install { view, cut: cut.into() }), cx);
        // A newcomer counts as behind until it reports otherwise.
        if joins != self.order.as_ref().is_some_and(|order| order.machine.is_behind()) {
            self.report_pace(cx);
        }
        if self.leaving == Leaving::Later {
            self.drain(cx);
        }
    }

    /// The group has admitted this instance, so the others must hear that it is active.
    fn adopt(&mut self, view: View, cx: &mut Cx<'_>) {
        let run = self.change.machine.cluster();
        self.bootstrap.handle(Input::Command(bootstrap::Command::Adopt { run, view }), cx);
    }

    /// In the first view after a recovery without a quorum, peers count only after they have
    /// reported to be in the new group (V9).
    fn change_group(&mut self, value: &Value, cx: &mut Cx<'_>) {
        let Some(run) = value.recovery.map(|recovery| recovery.cluster) else { return };
        if self.bootstrap.machine.run() == Some(run) {
            return;
        }
        let view = value.view.clone();
        self.bootstrap.handle(Input::Command(bootstrap::Command::Change { run, view }), cx);
        for peer in core::mem::take(&mut self.trusted) {
            self.tell_lock(Input::LinkDown(peer), cx);
            self.tell_order(Input::LinkDown(peer), cx);
        }
        self.review_up(cx);
    }

    fn on_order_event(&mut self, event: &multicast::Event, cx: &mut Cx<'_>) {
        let command = match event {
            multicast::Event::Gathered => change::Command::Gathered,
            multicast::Event::Lacking => change::Command::Lacking,
            multicast::Event::Learned => change::Command::Ready,
            multicast::Event::Advanced { position } => {
                change::Command::Raise { position: *position }
            }
            multicast::Event::CaughtUp => return self.report_pace(cx),
            multicast::Event::Drained => return self.ask_to_leave(cx),
            _ => return,
        };
        self.change.handle(Input::Command(command), cx);
    }

    /// A node outside of the group catches up and then asks to join.
    fn learn(&mut self, cx: &mut Cx<'_>) {
        if self.leaving != Leaving::No {
            return;
        }
        if self.order.is_none() {
            return self.change.handle(Input::Command(change::Command::Ready), cx);
        }
        let teachers: Vec<NodeId> = self.trusted.iter().copied().collect();
        self.tell_order(Input::Command(multicast::Command::Learn { teachers }), cx);
    }

    fn tell_lock(&mut self, input: crate::InputOf<TokenRing>, cx: &mut Cx<'_>) {
        if let Some(lock) = &mut self.lock {
            lock.handle(input, cx);
        }
    }

    pub(super) fn tell_order(&mut self, input: crate::InputOf<Multicast>, cx: &mut Cx<'_>) {
        if let Some(order) = &mut self.order {
            order.handle(input, cx);
        }
    }
}
