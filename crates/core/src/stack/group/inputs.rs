//! Passes the start, commands, timers and messages to the protocols of the group.

use super::Group;
use crate::{
    bootstrap,
    change::{self, ForceError},
    id::{Name, NodeId},
    multicast,
    protocol::Input,
    scheduler,
    stack::{Command, Cx, Event},
    tokenring,
    view::{Record, Saved, Value},
};
use alloc::boxed::Box;

impl Group {
    pub(in crate::stack) fn on_start(&mut self, saved: Option<Box<Saved>>, cx: &mut Cx<'_>) {
        let record = saved.as_ref().map(|saved| saved.record.clone());
        let without_log = || record.clone().map(|record| Box::new(record.into()));

        self.bootstrap.handle(Input::Start(without_log()), cx);
        self.drive_lock(Input::Start(None), cx);
        self.drive_order(Input::Start(saved), cx);

        let me = self.change.machine.config().name.id();
        match &record {
            // This node has voted as a witness (W3).
            Some(record) if record.installed.view.position(me).is_none() => {
                self.enter_branch(&record.installed);
            }
            Some(record) if !record.is_blank() => self.restore_order(record, cx),
            Some(record) if record.gave_way() => {
                self.enter_branch(&record.installed);
                self.rivals.gave_way = true;
            }
            _ => {}
        }

        self.change.handle(Input::Start(without_log()), cx);
    }

    pub(in crate::stack) fn on_command(&mut self, command: Command, cx: &mut Cx<'_>) {
        if self.observes
            && let Some(refusal) = Self::refusal_of_observer(&command)
        {
            if let Command::Lock(tokenring::Command::Relock { lock, ticket, .. }) = command {
                self.drive_lock(Input::Command(tokenring::Command::Unlock { lock, ticket }), cx);
            }
            return cx.emit(refusal);
        }

        match command {
            Command::Start => self.bootstrap.command(bootstrap::Command::Start, cx),
            Command::StartWithout(names) => {
                self.bootstrap.command(bootstrap::Command::StartWithout(names), cx);
            }
            Command::StartAbove(fence) => {
                self.bootstrap.command(bootstrap::Command::StartAbove(fence), cx);
            }
            Command::AllowAbsent => self.bootstrap.command(bootstrap::Command::AllowAbsent, cx),
            Command::Force(names) => match self.recovery_error(&names, cx) {
                Some(error) => cx.emit(Event::Change(change::Event::ForceRefused(error))),
                None => self.change.command(change::Command::Force(names), cx),
            },
            Command::Lock(command) => {
                self.is_overridden |= changes_view_of_lock(&command);
                self.drive_lock(Input::Command(command), cx);
            }
            Command::Order(command) => {
                self.is_overridden |= changes_view_of_order(&command);
                if !self.has_sent && self.is_accepted_send(&command) {
                    self.has_sent = true;
                    self.end_silence(cx);
                }
                self.drive_order(Input::Command(command), cx);
            }
            Command::Scheduler(command) => self.scheduler.command(command, cx),
            Command::Holds(command) => self.drive_holds(Input::Command(command), cx),
            Command::Halt => self.halt(cx),
            Command::Gossip(_)
            | Command::Jobs(_)
            | Command::Holders(_)
            | Command::Roles(_)
            | Command::Values(_)
            | Command::Recover { .. }
            | Command::HasDisk
            | Command::SendAll(_)
            | Command::DiskTested(_)
            | Command::DiskFailed(_)
            | Command::DiskFull(_)
            | Command::Incomplete(_)
            | Command::Stalled(_)
            | Command::Leave => {}
        }
    }

    /// Sends the periodic messages of the group, which share a frame with the heartbeat.
    pub(in crate::stack) fn on_beat(&mut self, cx: &mut Cx<'_>) {
        self.repeat_claim(cx);

        // V11: the heartbeat names the members that delay the total order.
        if let Some(allowed) = self.change.machine.evict_slow() {
            let underway = self.change.machine.underway();
            self.drive_order(Input::Command(multicast::Command::Watch { allowed, underway }), cx);
        }
        if self.order.is_some() || self.judges_fitness() {
            self.report_pace(cx);
        }

        if let Some(order) = &mut self.order {
            order.step(cx, multicast::Multicast::save_position);
        }

        self.change.command(change::Command::Beat, cx);
        self.drive_lock(Input::Command(tokenring::Command::Beat), cx);
        self.on_holds_beat(cx);
    }

    /// The others learn at once that a slow transfer has begun or ended (V10).
    pub(in crate::stack) fn on_order_timer(&mut self, timer: multicast::Timer, cx: &mut Cx<'_>) {
        let Some(order) = &mut self.order else { return };
        let was_loading = order.machine.is_loading();

        order.handle(Input::Timer(timer), cx);
        if order.machine.is_loading() != was_loading {
            self.report_pace(cx);
        }
    }

    pub(in crate::stack) fn on_bootstrap_message(
        &mut self,
        from: NodeId,
        message: bootstrap::Message,
        cx: &mut Cx<'_>,
    ) {
        if self.rivals.has_diverged(from) && !self.change.machine.is_listed() {
            return; // A joiner must not be led to another branch.
        }

        let before = self.bootstrap.machine.group_id();
        let is_query = match message {
            bootstrap::Message::Active { run: group_id, answer } => {
                answer && before == Some(group_id)
            }
            _ => false,
        };

        self.bootstrap.handle(Input::Message { from, message }, cx);
        if self.bootstrap.machine.is_superseded() {
            self.change.machine.note_superseded();
        }
        if self.bootstrap.machine.group_id() != before {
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

    pub(in crate::stack) fn on_change_message(
        &mut self,
        from: NodeId,
        message: change::Message,
        cx: &mut Cx<'_>,
    ) {
        self.update_branch(cx);
        let decided = self.decided_branch(&message);
        let is_excluded = |branch| self.rivals.diverges(branch);
        if self.rivals.has_diverged(from) || decided.as_ref().is_some_and(is_excluded) {
            return;
        }

        if self.shows_view_in_use(&message) {
            self.bootstrap.command(bootstrap::Command::Use, cx);
        }

        // Ignore a joiner that is no longer up, because the group would wait for it.
        if matches!(message.body, change::Body::Join { .. }) && !self.up.contains(&from) {
            return;
        }

        let is_promise = matches!(message.body, change::Body::Promise { .. });
        self.change.handle(Input::Message { from, message }, cx);
        if is_promise {
            self.ask_for_tables(Some(from), cx);
        }

        if let Some(branch) = decided
            && self.change.machine.is_outside()
        {
            self.rivals.follow(branch);
        }
    }

    pub(in crate::stack) fn on_lock_message(
        &mut self,
        from: NodeId,
        message: tokenring::Message,
        cx: &mut Cx<'_>,
    ) {
        if self.is_in_group(from) {
            self.note_view_mismatch(from, message.view, cx);
            self.drive_lock(Input::Message { from, message }, cx);
        }
    }

    pub(in crate::stack) fn on_order_message(
        &mut self,
        from: NodeId,
        message: multicast::Message,
        cx: &mut Cx<'_>,
    ) {
        use multicast::Body;

        match &message.body {
            // A joiner may request history although it is not active yet. A rival may not, because
            // it would carry the messages into its branch (V12).
            Body::Learn { .. } | Body::Load { .. } => {
                // The joiner may not have heard yet that `force` has moved this node to another group.
                let wants_other = ![0, self.change.machine.group_id()].contains(&message.view);
                if wants_other || self.is_rival(from, cx) {
                    return;
                }
            }
            _ if !self.is_in_group(from) => return,
            Body::Lesson { .. } | Body::Loaded { .. } => {
                if self.rivals.is_unverified(from) {
                    return;
                }

                // A joiner that takes messages from a source is then on the branch of that source.
                let is_empty = matches!(&message.body, Body::Lesson { deliveries, .. } if deliveries.is_empty());
                if !is_empty && !self.change.machine.is_listed() {
                    self.rivals.follow_source(from);
                }
            }
            Body::Fetch { .. } | Body::Fetched { .. } => {}
            Body::Data { .. } => {
                self.note_view_mismatch(from, message.view, cx);
                self.end_silence(cx);
            }
            _ => self.note_view_mismatch(from, message.view, cx),
        }

        self.drive_order(Input::Message { from, message }, cx);
    }

    pub(in crate::stack) fn on_order_block(
        &mut self,
        from: NodeId,
        block: multicast::Block,
        cx: &mut Cx<'_>,
    ) {
        if !self.is_in_group(from) {
            return;
        }

        self.note_view_mismatch(from, block.view, cx);
        self.end_silence(cx);
        if let Some(order) = &mut self.order {
            order.step(cx, |order, cx| order.on_block(from, block, cx));
        }
    }

    pub(in crate::stack) fn on_scheduler_message(
        &mut self,
        from: NodeId,
        message: scheduler::Message,
        cx: &mut Cx<'_>,
    ) {
        if self.is_in_group(from) {
            self.scheduler.handle(Input::Message { from, message }, cx);
        }
    }

    /// Restores the total order, whose state is reported with the first promise. That state is the
    /// log (T9), or the report that the member saved when it stopped (V5).
    fn restore_order(&mut self, record: &Record, cx: &mut Cx<'_>) {
        let Value { view, order: cut, .. } = record.installed.clone();
        let members = view.len();
        self.drive_order(Input::Command(multicast::Command::Restore { view, cut }), cx);

        // The saved report also counts beside a log that lacks the view, as when the node has just been made durable.
        // All members had delivered its messages before they stopped, so the next cut needs none of them (R11).
        if let Some(report) = self.order_report(members).or_else(|| record.stopped.clone()) {
            self.change.command(change::Command::Remember(report), cx);
        }
    }

    /// Whether this command sends a message that the total order accepts.
    fn is_accepted_send(&self, command: &multicast::Command) -> bool {
        let multicast::Command::Send { payload, .. } = command else { return false };
        self.order.as_ref().is_some_and(|order| !order.machine.refuses(payload.len()))
    }

    /// Returns why a recovery without quorum is refused: a member that was declared dead is active
    /// elsewhere (V9), or another branch works (V12).
    pub(in crate::stack) fn recovery_error(
        &self,
        dead: &[Name],
        cx: &Cx<'_>,
    ) -> Option<ForceError> {
        let is_alive = |name: &&Name| {
            let id = name.id();
            self.up.contains(&id)
                && (self.bootstrap.machine.is_active_elsewhere(id) || self.rivals.has_diverged(id))
        };

        if let Some(name) = dead.iter().find(is_alive) {
            let by = self.change.machine.config().name.clone();
            Some(ForceError::Alive { name: name.clone(), by })
        } else if self.rivals.is_replaced(self.local(cx)) {
            Some(ForceError::Majority)
        } else {
            None
        }
    }

    /// The last claim of a peer that is active in this group may be from before a recovery.
    fn is_rival(&self, peer: NodeId, cx: &Cx<'_>) -> bool {
        !self.is_in_group(peer) && self.rivals.all(self.local(cx)).any(|(rival, _)| rival == peer)
    }

    /// Tells the view change about a message of another view or of a frozen one (V1, V10).
    fn note_view_mismatch(&mut self, peer: NodeId, view: u64, cx: &mut Cx<'_>) {
        if !self.change.machine.is_open(view) {
            self.change.command(change::Command::Stray { peer, view }, cx);
        }
    }

    /// Returns whether a message shows that another member takes part in a view of this group, if
    /// only as a voter. That member may need this node for a quorum (V8, rule 4).
    fn shows_view_in_use(&self, message: &change::Message) -> bool {
        let is_proof = match message.body {
            change::Body::Decided { .. } | change::Body::Beat { .. } => true,
            _ => message.view > 1,
        };
        is_proof && self.bootstrap.machine.group_id() == Some(message.cluster)
    }
}

/// Whether this command normally follows from an event of the view change.
fn changes_view_of_lock(command: &tokenring::Command) -> bool {
    use tokenring::Command::{Install, Out, Wedge};
    matches!(command, Install { .. } | Wedge | Out)
}

/// Whether this command normally follows from an event of the view change.
fn changes_view_of_order(command: &multicast::Command) -> bool {
    use multicast::Command::{Close, Gather, Install, Out, Restore, Wedge};
    matches!(command, Install { .. } | Restore { .. } | Wedge | Gather { .. } | Close { .. } | Out)
}
