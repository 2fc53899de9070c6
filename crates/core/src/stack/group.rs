//! A member of a group: combines bootstrap, view change, lock and total order.
//!
//! Events of one protocol that another one must handle pass through here. A decided view reaches
//! the lock and the total order, and their state enters the next decision.

mod branches;

use super::{Child, Command, Cx, Event, GroupConfig, link_input, rivals::Rivals};
use crate::{
    bootstrap::{self, Bootstrap},
    change::{self, ForceError, ViewChange},
    detector::State,
    id::{Name, NodeId},
    jobs::{self, Jobs},
    multicast::{self, Multicast},
    protocol::{Input, InputOf},
    tokenring::{self, TokenRing},
    view::{Record, Saved, Value, View},
};
use alloc::{boxed::Box, collections::BTreeSet, vec};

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
    /// The peers that are up and active in the same group. Only they count as reachable for the
    /// view change, the lock and the total order. A restarted member is not among them at first.
    trusted: BTreeSet<NodeId>,
    leaving: Leaving,
    /// Whether no message was ever sent or acknowledged here, according to the record (V5).
    is_silent: bool,
    /// Whether the total order has accepted a message, which may wait for the next view.
    has_sent: bool,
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
    Left,
}

impl Group {
    pub(super) fn new(me: NodeId, config: GroupConfig) -> Self {
        Self {
            bootstrap: Child::new(Bootstrap::with_marked_id(config.founding)),
            change: Child::new(ViewChange::with_marked_id(config.change)),
            lock: config.lock.map(TokenRing::new).map(Child::new),
            order: config.order.map(Multicast::new).map(Child::new),
            jobs: Child::new(Jobs::new(me)),
            rivals: Rivals::default(),
            up: BTreeSet::new(),
            trusted: BTreeSet::new(),
            leaving: Leaving::No,
            is_silent: false,
            has_sent: false,
        }
    }

    /// Panics if the state between two inputs is inconsistent.
    pub(super) fn check_invariants(&self) {
        assert!(!self.has_events(), "each input handles the events that it causes");
        assert!(self.trusted.is_subset(&self.up), "only peers that are up are trusted");
    }

    // ---- Inputs ----

    pub(super) fn on_start(&mut self, saved: Option<Box<Saved>>, cx: &mut Cx<'_>) {
        let record = saved.as_ref().map(|saved| saved.record.clone());
        let without_log = || record.clone().map(|record| Box::new(record.into()));
        self.bootstrap.handle(Input::Start(without_log()), cx);
        self.drive_lock(Input::Start(None), cx);
        self.drive_order(Input::Start(saved), cx);
        match &record {
            Some(record) if !record.is_blank() => self.restore_order(record, cx),
            Some(record) if record.gave_way() => {
                self.enter_branch(&record.installed);
                self.rivals.gave_way = self.rivals.branch.is_some();
            }
            _ => {}
        }
        self.change.handle(Input::Start(without_log()), cx);
    }

    /// Restores the total order, whose state is reported with the first promise. That state is the
    /// log (T9), or the report that the last member saved when it stopped (V5).
    fn restore_order(&mut self, record: &Record, cx: &mut Cx<'_>) {
        let Value { view, order: cut, .. } = record.installed.clone();
        let members = view.len();
        self.drive_order(Input::Command(multicast::Command::Restore { view, cut }), cx);
        let stopped = record.stopped.clone().filter(|_| !self.has_log());
        if let Some(report) = self.order_report(members).or(stopped) {
            self.change.command(change::Command::Remember(report), cx);
        }
    }

    fn has_log(&self) -> bool {
        self.order.as_ref().is_some_and(|order| order.machine.is_durable())
    }

    pub(super) fn on_command(&mut self, command: Command, cx: &mut Cx<'_>) {
        match command {
            Command::Start => self.bootstrap.command(bootstrap::Command::Start, cx),
            Command::StartWithout(names) => {
                self.bootstrap.command(bootstrap::Command::StartWithout(names), cx);
            }
            Command::AllowAbsent => self.bootstrap.command(bootstrap::Command::AllowAbsent, cx),
            Command::Force(names) => match self.recovery_error(&names, cx) {
                Some(error) => cx.emit(Event::Change(change::Event::ForceRefused(error))),
                None => self.change.command(change::Command::Force(names), cx),
            },
            Command::Lock(command) => self.drive_lock(Input::Command(command), cx),
            Command::Order(command) => {
                if !self.has_sent
                    && let multicast::Command::Send { payload, .. } = &command
                    && self.order.as_ref().is_some_and(|it| !it.machine.refuses(payload.len()))
                {
                    self.has_sent = true;
                    self.end_silence(cx);
                }
                self.drive_order(Input::Command(command), cx);
            }
            Command::Jobs(command) => self.jobs.command(command, cx),
            Command::Gossip(_) | Command::Holders(_) | Command::Leave => {}
        }
    }

    /// Sends the periodic messages of the group, which share a frame with the heartbeat.
    pub(super) fn on_beat(&mut self, cx: &mut Cx<'_>) {
        self.repeat_claim(cx);
        // V11: the heartbeat names the members that delay the total order.
        if let Some(allowed) = self.change.machine.evict_slow() {
            let underway = self.change.machine.underway();
            self.drive_order(Input::Command(multicast::Command::Watch { allowed, underway }), cx);
        }
        if self.order.is_some() {
            self.report_pace(cx);
        }
        self.change.command(change::Command::Beat, cx);
        self.drive_lock(Input::Command(tokenring::Command::Beat), cx);
    }

    /// The others learn at once that a slow transfer has begun or ended (V10).
    pub(super) fn on_order_timer(&mut self, timer: multicast::Timer, cx: &mut Cx<'_>) {
        let Some(order) = &mut self.order else { return };
        let was_loading = order.machine.is_loading();
        order.handle(Input::Timer(timer), cx);
        if order.machine.is_loading() != was_loading {
            self.report_pace(cx);
        }
    }

    pub(super) fn on_lock_message(
        &mut self,
        from: NodeId,
        message: tokenring::Message,
        cx: &mut Cx<'_>,
    ) {
        if self.is_in_group(from) {
            self.note_stray(from, message.view, cx);
            self.drive_lock(Input::Message { from, message }, cx);
        }
    }

    pub(super) fn on_jobs_message(
        &mut self,
        from: NodeId,
        message: jobs::Message,
        cx: &mut Cx<'_>,
    ) {
        if self.is_in_group(from) {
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
            // A joiner may request history although it is not active yet. A rival may not, because
            // it would carry the messages into its branch (V12).
            Body::Learn { .. } | Body::Load { .. } => {
                if self.rivals.all(self.local(cx)).any(|(rival, _)| rival == from) {
                    return;
                }
            }
            _ if !self.is_in_group(from) => return,
            Body::Lesson { .. } | Body::Loaded { .. } if self.rivals.is_unverified(from) => return,
            Body::Lesson { ref deliveries, .. } if deliveries.is_empty() => {}
            Body::Lesson { .. } | Body::Loaded { .. } if self.change.machine.is_listed() => {}
            Body::Lesson { .. } | Body::Loaded { .. } => self.rivals.follow_source(from),
            Body::Fetch { .. } | Body::Fetched { .. } => {}
            Body::Data { .. } => {
                self.note_stray(from, message.view, cx);
                self.end_silence(cx);
            }
            _ => self.note_stray(from, message.view, cx),
        }
        self.drive_order(Input::Message { from, message }, cx);
    }

    /// Returns why a recovery without quorum is refused: a member that was declared dead is active
    /// elsewhere (V9), or another branch works (V12).
    fn recovery_error(&self, dead: &[Name], cx: &Cx<'_>) -> Option<ForceError> {
        let is_alive = |name: &&Name| {
            let id = name.id();
            self.up.contains(&id)
                && (self.bootstrap.machine.is_active_elsewhere(id) || self.rivals.has_diverged(id))
        };
        let Some(name) = dead.iter().find(is_alive).cloned() else {
            return self.rivals.is_replaced(self.local(cx)).then_some(ForceError::Majority);
        };
        Some(ForceError::Alive { name, by: self.change.machine.config().name.clone() })
    }

    /// Returns whether a peer is active in the same group and on the same branch. The lock, the
    /// total order and jobs ignore all other peers (V8, rule 6).
    fn is_in_group(&self, peer: NodeId) -> bool {
        self.bootstrap.machine.is_active_with(peer) && !self.rivals.has_diverged(peer)
    }

    /// Tells the view change about a message of another view or of a frozen one (V1, V10).
    fn note_stray(&mut self, peer: NodeId, view: u64, cx: &mut Cx<'_>) {
        if !self.change.machine.is_open(view) {
            self.change.command(change::Command::Stray { peer, view }, cx);
        }
    }

    pub(super) fn on_bootstrap_message(
        &mut self,
        from: NodeId,
        message: bootstrap::Message,
        cx: &mut Cx<'_>,
    ) {
        if self.rivals.has_diverged(from) && !self.change.machine.is_listed() {
            return; // A joiner must not be led to another branch.
        }
        let before = self.bootstrap.machine.run();
        let is_query = match message {
            bootstrap::Message::Active { run, answer } => answer && before == Some(run),
            _ => false,
        };
        self.bootstrap.handle(Input::Message { from, message }, cx);
        if self.bootstrap.machine.is_superseded() {
            self.change.machine.note_superseded();
        }
        if self.bootstrap.machine.run() != before {
            // Peers that became active before this node count from now on (V8, rule 6).
            self.update_branch(cx);
            self.update_peers(cx);
        }
        // The peer may have missed that view 1 has begun and ended.
        let view = self.change.machine.view();
        if is_query && view.is_some_and(|view| view.number > 1 && view.position(from).is_none()) {
            self.change.command(change::Command::Stray { peer: from, view: 1 }, cx);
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
        if self.rivals.has_diverged(from)
            || decided.as_ref().is_some_and(|it| self.rivals.excludes(it, self.local(cx)))
        {
            return;
        }
        if self.shows_view_in_use(&message) {
            self.bootstrap.command(bootstrap::Command::Use, cx);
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

    /// Returns whether a message shows that another member takes part in a view of this group, if
    /// only as a voter. That member may need this node for a quorum (V8, rule 4).
    fn shows_view_in_use(&self, message: &change::Message) -> bool {
        let is_proof = match message.body {
            change::Body::Decided { .. } | change::Body::Beat { .. } => true,
            _ => message.view > 1,
        };
        is_proof && self.bootstrap.machine.run() == Some(message.cluster)
    }

    fn update_peers(&mut self, cx: &mut Cx<'_>) {
        for peer in self.up.clone() {
            self.update_peer(peer, Some(State::Up), cx);
        }
    }

    /// Updates the state of a peer for the protocols that depend on it.
    pub(super) fn update_peer(&mut self, peer: NodeId, state: Option<State>, cx: &mut Cx<'_>) {
        let is_up = state == Some(State::Up);
        let went_down = !is_up && self.up.remove(&peer);
        if is_up {
            self.up.insert(peer);
        }
        let is_trusted = is_up && self.is_in_group(peer);
        let link = !matches!(state, Some(State::Suspect | State::Left));
        if is_trusted && self.trusted.insert(peer) {
            self.change.command(change::Command::Trust(peer), cx);
        } else if !is_trusted && self.trusted.remove(&peer) {
            self.change.command(change::Command::Suspect { peer, link }, cx);
        } else {
            if went_down {
                // It may have asked to join before it was known to be active.
                self.change.command(change::Command::Suspect { peer, link }, cx);
            }
            return;
        }
        self.drive_lock(link_input(peer, is_trusted), cx);
        self.drive_order(link_input(peer, is_trusted), cx);
        if self.change.machine.is_outside() {
            self.catch_up(cx);
        }
    }

    pub(super) fn on_leave(&mut self, cx: &mut Cx<'_>) {
        self.bootstrap.command(bootstrap::Command::Leave, cx);
        if self.bootstrap.machine.status().phase == bootstrap::Phase::Active {
            self.leaving = Leaving::Later;
        } else {
            self.drain(cx);
        }
    }

    /// Dismisses the clients, and waits until the messages sent here have positions.
    fn drain(&mut self, cx: &mut Cx<'_>) {
        self.leaving = Leaving::Draining;
        self.drive_lock(Input::Command(tokenring::Command::Leave), cx);
        let waits = self.order.is_some() && self.change.machine.view().is_some();
        self.drive_order(Input::Command(multicast::Command::Leave), cx);
        if !waits {
            self.ask_to_leave(cx);
        }
    }

    fn ask_to_leave(&mut self, cx: &mut Cx<'_>) {
        if self.leaving == Leaving::Draining {
            self.leaving = Leaving::Asking;
            self.change.command(change::Command::Leave, cx);
        }
    }

    /// Tells the view change how far the total order is. The others wait until a newcomer has
    /// caught up (V4).
    fn report_pace(&mut self, cx: &mut Cx<'_>) {
        let pace = self.order.as_ref().map(|order| order.machine.pace()).unwrap_or_default();
        self.change.command(change::Command::Pace(pace), cx);
    }

    /// Updates the record before this node sends or acknowledges its first message (V5).
    fn end_silence(&mut self, cx: &mut Cx<'_>) {
        if core::mem::take(&mut self.is_silent) {
            self.change.command(change::Command::Raise { position: 0 }, cx);
        }
    }

    // ---- Events ----

    /// Returns whether a protocol has an event that the node must handle.
    pub(super) fn has_events(&self) -> bool {
        !self.bootstrap.events.is_empty()
            || !self.change.events.is_empty()
            || self.lock.as_ref().is_some_and(|lock| !lock.events.is_empty())
            || self.order.as_ref().is_some_and(|order| !order.events.is_empty())
    }

    /// Handles the events of the protocols. Those of the view change come first, in order. Returns
    /// true if they complete the leave of this node.
    pub(super) fn on_events(&mut self, cx: &mut Cx<'_>) -> bool {
        let had_left = self.leaving == Leaving::Left;
        while self.has_events() {
            if !self.change.events.is_empty() {
                let event = self.change.events.remove(0);
                self.on_change_event(event, cx);
            } else if !self.bootstrap.events.is_empty() {
                let event = self.bootstrap.events.remove(0);
                self.on_bootstrap_event(event, cx);
            } else if let Some(lock) = self.lock.as_mut().filter(|lock| !lock.events.is_empty()) {
                // The only internal event of the lock is `FencesUsedUp` (H10).
                lock.events.clear();
                self.change.command(change::Command::Renew, cx);
            } else if let Some(order) = &mut self.order {
                let event = order.events.remove(0);
                self.on_order_event(&event, cx);
            }
        }
        !had_left && self.leaving == Leaving::Left
    }

    fn on_bootstrap_event(&mut self, event: bootstrap::Event, cx: &mut Cx<'_>) {
        match event {
            bootstrap::Event::Installed { run, value } => {
                self.change.command(change::Command::Found { cluster: run, value }, cx);
            }
            bootstrap::Event::Outside { run } => {
                self.change.command(change::Command::Join { cluster: run }, cx);
                cx.emit(Event::Out { left: false, slow: false });
                self.catch_up(cx);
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
                self.drive_order(Input::Command(command), cx);
                // V6: this node is outside, but the others need it as an acceptor.
                self.adopt(view, cx);
            }
            change::Event::Wedged => self.on_wedged(cx),
            change::Event::Gather { cut, holders, insists } => {
                if self.order.is_none() {
                    return self.change.command(change::Command::Gathered, cx);
                }
                let command = multicast::Command::Gather { cut, holders, insists };
                self.drive_order(Input::Command(command), cx);
            }
            change::Event::Installed { value, joins } => {
                self.enter_branch(&value);
                self.on_installed(*value, joins, cx);
                self.claim_view(cx);
            }
            change::Event::Out { left, slow } => {
                self.drive_lock(Input::Command(tokenring::Command::Out), cx);
                self.jobs.command(jobs::Command::Out, cx);
                self.drive_order(Input::Command(multicast::Command::Out), cx);
                if left || self.leaving == Leaving::No {
                    cx.emit(Event::Out { left, slow });
                }
                if left {
                    self.leaving = Leaving::Left;
                } else if self.leaving == Leaving::No {
                    self.catch_up(cx);
                } else {
                    self.change.command(change::Command::Leave, cx);
                }
            }
            change::Event::Quorum { .. }
            | change::Event::JoinRefused(_)
            | change::Event::Split { .. }
            | change::Event::GaveWay { .. }
            | change::Event::ForceRefused(_) => {}
        }
    }

    /// Freezes the lock and the total order, and reports their state (V2). A disabled protocol
    /// reports an empty state.
    fn on_wedged(&mut self, cx: &mut Cx<'_>) {
        self.drive_lock(Input::Command(tokenring::Command::Wedge), cx);
        self.drive_order(Input::Command(multicast::Command::Wedge), cx);
        let members = self.change.machine.view().map_or(0, View::len);
        let order = self.order_report(members);
        let lock = if let Some(lock) = &self.lock {
            lock.machine.report()
        } else {
            let received = vec![tokenring::Received::default(); members];
            tokenring::Report { received, ..tokenring::Report::default() }
        };
        self.change.command(change::Command::Report { order, lock: Some(lock.into()) }, cx);
    }

    /// Returns the report of the total order for a view of this size. A disabled total order has
    /// nothing to forget, so it always has a report.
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
            let close = multicast::Command::Close { cut: cut.clone().into() };
            self.drive_order(Input::Command(close), cx);
        }
        self.is_silent = self.change.machine.is_silent();
        if self.has_sent || self.has_log() {
            // Earlier messages, including those from the log of an earlier instance, can be sent
            // when the view begins.
            self.end_silence(cx);
        }
        // The application learns of the view before anything happens in it.
        cx.emit(Event::View { view: view.clone(), joins, loss, position: cut.position });
        if joins {
            self.adopt(view.clone(), cx);
        }
        let command = tokenring::Command::Install { view: view.clone(), placement, joins };
        self.drive_lock(Input::Command(command), cx);
        self.jobs.command(jobs::Command::Install(view.clone()), cx);
        self.drive_order(Input::Command(multicast::Command::Install { view, cut: cut.into() }), cx);
        // A newcomer counts as behind until it reports otherwise.
        if joins != self.order.as_ref().is_some_and(|order| order.machine.is_behind()) {
            self.report_pace(cx);
        }
        if self.leaving == Leaving::Later {
            self.drain(cx);
        }
    }

    /// Announces that this instance is active, after the group has admitted it.
    fn adopt(&mut self, view: View, cx: &mut Cx<'_>) {
        let run = self.change.machine.cluster();
        self.bootstrap.command(bootstrap::Command::Adopt { run, view }, cx);
    }

    /// Moves to the new group in the first view after a recovery without quorum. Peers count again
    /// only once they are active in that group (V9).
    fn change_group(&mut self, value: &Value, cx: &mut Cx<'_>) {
        let Some(run) = value.lineage.map(|recovery| recovery.cluster) else { return };
        if self.bootstrap.machine.run() == Some(run) {
            return;
        }
        let view = value.view.clone();
        self.bootstrap.command(bootstrap::Command::Change { run, view }, cx);
        for peer in core::mem::take(&mut self.trusted) {
            self.drive_lock(Input::LinkDown(peer), cx);
            self.drive_order(Input::LinkDown(peer), cx);
        }
        self.update_peers(cx);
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
        self.change.command(command, cx);
    }

    /// Catches up with the total order, after which a node outside of the group asks to join.
    fn catch_up(&mut self, cx: &mut Cx<'_>) {
        if self.leaving != Leaving::No {
            return;
        }
        if self.order.is_none() {
            return self.change.command(change::Command::Ready, cx);
        }
        let teachers = self.trusted.iter().copied().collect();
        self.drive_order(Input::Command(multicast::Command::Learn { teachers }), cx);
    }

    pub(super) fn drive_lock(&mut self, input: InputOf<TokenRing>, cx: &mut Cx<'_>) {
        if let Some(lock) = &mut self.lock {
            lock.handle(input, cx);
        }
    }

    pub(super) fn drive_order(&mut self, input: InputOf<Multicast>, cx: &mut Cx<'_>) {
        if let Some(order) = &mut self.order {
            order.handle(input, cx);
        }
    }
}
