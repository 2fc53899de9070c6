//! Turns the events of one protocol into commands for the others.
//!
//! A decided view reaches the lock and the total order here, and their state enters the next
//! decision.

use super::{Group, Leaving};
use crate::{
    bootstrap, change,
    holds::Holds,
    multicast::{self, Multicast},
    protocol::Input,
    roles::declared_storage,
    scheduler,
    stack::{Cx, Event},
    tokenring,
    view::{Value, View},
};
use alloc::vec;
use core::mem::replace;

impl Group {
    /// Returns whether a protocol has an event that the stack must handle.
    pub(in crate::stack) fn has_events(&self) -> bool {
        !self.bootstrap.events.is_empty()
            || !self.change.events.is_empty()
            || self.lock.as_ref().is_some_and(|lock| !lock.events.is_empty())
            || self.order.as_ref().is_some_and(|order| !order.events.is_empty())
    }

    /// Handles the events of the protocols. Those of the view change come first, in order. Returns
    /// true if they complete the leave of this node.
    pub(in crate::stack) fn on_events(&mut self, cx: &mut Cx<'_>) -> bool {
        let had_left = self.leaving == Leaving::Left;

        while self.has_events() {
            if !self.change.events.is_empty() {
                let event = self.change.events.remove(0);
                self.on_change_event(event, cx);
            } else if !self.bootstrap.events.is_empty() {
                let event = self.bootstrap.events.remove(0);
                self.on_bootstrap_event(event, cx);
            } else if let Some(lock) = &mut self.lock
                && !lock.events.is_empty()
            {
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
            bootstrap::Event::Installed { run: group_id, value } => {
                self.change.command(change::Command::Found { cluster: group_id, value }, cx);
            }
            bootstrap::Event::Outside { run: group_id } => {
                self.change.command(change::Command::Join { cluster: group_id }, cx);
                if !self.observes {
                    cx.emit(Event::Out { left: false, slow: false });
                }
                self.catch_up(cx);
            }
            bootstrap::Event::WaitingFor(_)
            | bootstrap::Event::Refused(_)
            | bootstrap::Event::OtherGroup { .. } => {}
        }
    }

    fn on_change_event(&mut self, event: change::Event, cx: &mut Cx<'_>) {
        match event {
            change::Event::Restored { value } => self.on_restored(*value, cx),
            change::Event::Wedged => self.on_wedged(cx),
            change::Event::Gather { .. } if self.order.is_none() => {
                self.change.command(change::Command::Gathered, cx);
            }
            change::Event::Gather { cut, holders, insists } => {
                let command = multicast::Command::Gather { cut, holders, insists };
                self.drive_order(Input::Command(command), cx);
                self.skip_cut_without_room(cx);
            }
            change::Event::Installed { value, joins } => {
                self.enter_branch(&value);
                self.on_installed(*value, joins, cx);
                self.claim_view(cx);
                // A node that this view leaves out may have to compare its disk with this one (V15).
                self.test_disk(cx);
            }
            change::Event::Out { left, slow } => self.on_out(left, slow, cx),
            change::Event::Quorum { .. }
            | change::Event::JoinRefused(_)
            | change::Event::Split { .. }
            | change::Event::GaveWay { .. }
            | change::Event::Completeness(_)
            | change::Event::ForceRefused(_) => {}
        }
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
            multicast::Event::Drained => return self.on_drained(cx),
            _ => return,
        };

        self.change.command(command, cx);
    }

    /// Takes the place of an earlier instance in its view (V6).
    fn on_restored(&mut self, value: Value, cx: &mut Cx<'_>) {
        self.enter_branch(&value);
        self.change_group(&value, cx);
        self.with_holds(cx, |holds, cx| holds.restore(&value, cx));
        self.attach_holds(cx);

        let Value { view, order: cut, .. } = value;
        let command = multicast::Command::Restore { view: view.clone(), cut };
        self.drive_order(Input::Command(command), cx);

        // This node is outside, but the others need it as an acceptor.
        self.adopt(view, cx);
    }

    /// Freezes the lock, the total order and the holds, and reports their state (V2). A disabled protocol
    /// reports an empty state.
    fn on_wedged(&mut self, cx: &mut Cx<'_>) {
        // A reading is otherwise returned only with the next heartbeat, so a lease can be two heartbeats old when the view
        // change begins. The rest of it would not outlast the wait for a member that stalls. These stamps are safe, because
        // they precede the promise like those of any heartbeat (H6). The classic programs and the lecture do without them.
        if declared_storage(self.change.machine.config().life).is_some() {
            self.drive_lock(Input::Command(tokenring::Command::Beat), cx);
        }

        self.drive_lock(Input::Command(tokenring::Command::Wedge), cx);
        self.drive_order(Input::Command(multicast::Command::Wedge), cx);
        self.with_holds(cx, |holds, _| holds.wedge());
        self.attach_holds(cx);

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

    fn on_installed(&mut self, value: Value, joins: bool, cx: &mut Cx<'_>) {
        self.change_group(&value, cx);

        let had_witness = replace(&mut self.has_witness, self.change.machine.has_witness());
        if let Some(lock) = &mut self.lock {
            lock.machine.set_witness(self.has_witness);
        }

        let Value { view, order: cut, lock: placement, loss, later, .. } = value;
        if !joins && view.number > 1 {
            if let Some(order) = self.order.as_mut().filter(|_| had_witness || self.has_witness) {
                order.step(cx, |order, cx| order.withhold_answers(cx));
            }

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

        // The lock must know the holds before it grants anything (L2).
        self.with_holds(cx, |holds, cx| holds.install(&view, &later, joins, cx));
        let command = tokenring::Command::Install { view: view.clone(), placement, joins };
        self.drive_lock(Input::Command(command), cx);
        self.scheduler.command(scheduler::Command::Install(view.clone()), cx);
        self.drive_order(Input::Command(multicast::Command::Install { view, cut: cut.into() }), cx);

        // A newcomer counts as behind until it reports otherwise.
        let is_behind = self.order.as_ref().is_some_and(|order| order.machine.is_behind());
        if joins != is_behind {
            self.report_pace(cx);
        }

        if self.leaving == Leaving::Later {
            self.drain(cx);
        }
    }

    /// Ends the view of all protocols. The node then tries to rejoin, unless it is leaving.
    fn on_out(&mut self, left: bool, slow: bool, cx: &mut Cx<'_>) {
        self.drive_lock(Input::Command(tokenring::Command::Out), cx);
        self.with_holds(cx, Holds::leave_view);
        self.scheduler.command(scheduler::Command::Out, cx);

        if let Some(order) = &mut self.order {
            order.step(cx, Multicast::log_position);
        }
        self.drive_order(Input::Command(multicast::Command::Out), cx);

        if left {
            cx.emit(Event::Out { left, slow });
            self.leaving = Leaving::Left;
        } else if self.leaving == Leaving::No {
            cx.emit(Event::Out { left, slow });
            // A slow save of the record makes a node silent, and would do so again in the next view (V15).
            self.test_disk(cx);
            self.catch_up(cx);
        } else {
            self.change.command(change::Command::Leave, cx);
        }
    }

    /// Announces that this instance is active, after the group has admitted it.
    fn adopt(&mut self, view: View, cx: &mut Cx<'_>) {
        let group_id = self.change.machine.group_id();
        self.bootstrap.command(bootstrap::Command::Adopt { run: group_id, view }, cx);
    }

    /// Moves to the new group in the first view after a recovery without quorum. Peers count again
    /// only once they are active in that group (V9).
    fn change_group(&mut self, value: &Value, cx: &mut Cx<'_>) {
        let Some(group_id) = value.lineage.map(|recovery| recovery.cluster) else { return };
        if self.bootstrap.machine.group_id() == Some(group_id) {
            return;
        }

        let view = value.view.clone();
        self.bootstrap.command(bootstrap::Command::Change { run: group_id, view }, cx);

        for peer in core::mem::take(&mut self.trusted) {
            self.drive_lock(Input::LinkDown(peer), cx);
            self.drive_order(Input::LinkDown(peer), cx);
        }
        self.update_peers(cx);
    }
}
