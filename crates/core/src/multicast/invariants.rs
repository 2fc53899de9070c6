//! The invariants that hold after every input, whatever the peers send.
//!
//! This file checks how the parts of the state relate to each other. Each part checks its private
//! fields next to them.

use super::state::{Membership, Multicast, Order, Timers};
use crate::view::positions::contains;

impl Multicast {
    /// Panics if the state is inconsistent. The cost grows only with the number of members.
    pub(super) fn check_invariants(&self) {
        assert!(self.membership.is_some() != self.order.is_some(), "the order is in one place");
        self.order().check_invariants();

        if let Some(member) = &self.membership {
            member.check_invariants();
        }
        self.check_catch_up();
    }

    fn check_catch_up(&self) {
        let Some(catch_up) = &self.catch_up else { return };
        catch_up.check_invariants();

        let Some(member) = &self.membership else {
            assert!(catch_up.base.is_none(), "catch-up has no end outside a view");
            return;
        };
        assert!(member.role.is_behind, "a member catches up only while it is behind");
        assert!(
            catch_up.base.is_some_and(|base| member.order.position <= base),
            "catch-up ends where the view begins"
        );
    }
}

impl Order {
    fn check_invariants(&self) {
        self.window.check_invariants();
        self.history.check_invariants(self.position);

        assert_eq!(self.journal.is_some(), self.config.durable, "a durable node has a journal");
        if let Some(journal) = &self.journal {
            journal.check_invariants();
        }

        if let Some(donation) = &self.donation {
            assert!(donation.position <= self.position, "a snapshot covers delivered messages");
        }
        if self.is_drained {
            assert!(self.is_leaving, "only a leaving node is drained");
            assert!(!self.has_pending_sends(), "a drained node has no pending sends");
        }
    }
}

impl Membership {
    fn check_invariants(&self) {
        let n = self.members.len();
        assert_eq!(self.members[self.me], self.order.config.me, "this node is at its position");
        assert!(self.incarnations.len() == n && self.resends.len() == n, "sizes match the view");

        let peers = self.acks.replies | self.collector.supporting | self.slow.accused;
        assert!(!contains(peers, self.me), "this member is not its own peer");

        self.queue.check_invariants();
        if let Some(gathering) = &self.gathering {
            gathering.check_invariants();
        }

        self.check_role();
        if self.is_active() {
            self.check_nothing_is_due();
        }

        // An earlier instance has left its messages in the log, but no window and no receipts.
        if !self.role.is_restored() {
            self.check_own_messages();
            self.check_receipts();
        }
    }

    fn check_role(&self) {
        let role = &self.role;
        let is_wedged = self.report.is_some();
        assert!(role.is_mute || !role.is_behind, "a member that is behind is mute (V4)");
        assert!(!role.is_mute || role.is_behind || is_wedged, "a mute member is behind or wedged");
        assert!(is_wedged || self.gathering.is_none(), "only a wedged member gathers a cut");

        if role.is_restored() {
            assert!(role.is_mute && is_wedged, "an earlier instance is mute and wedged (V6)");
            assert_eq!(self.order.incarnation, 0, "an earlier instance accepts no sends (V6)");
        }
        if let Some(report) = &self.report {
            assert_eq!(report.clock, self.order.clock, "the clock of a wedged member stops (V2)");
        }
        if !self.is_active() {
            assert_eq!(self.timers, Timers::default(), "only an active member has timers");
        }
    }

    /// Checks that an active member has done everything that it can do without another input.
    fn check_nothing_is_due(&self) {
        if let Some(head) = self.queue.head() {
            let is_ready = head.time <= self.queue.lowest_clock() && self.queue.has_majority(head);
            assert!(!is_ready || self.order.is_paused(), "every deliverable message is delivered");
        }

        let window = &self.order.window;
        if let Some((_, payload)) = &window.parked {
            assert!(!window.has_room(payload.len()), "a message is parked only without room");
        }

        assert!(self.order.former.sends.is_empty(), "former sends are resolved first (T8)");
        assert!(self.timers.heartbeat || !self.is_unsettled(), "open messages have a heartbeat");
    }

    fn check_own_messages(&self) {
        let own = &self.queue.streams[self.me];
        assert_eq!(self.order.window.last(), own.received(), "own messages are in the queue");
        assert!(self.order.tickets.len() >= own.undelivered(), "every own message has a ticket");

        let acknowledged = self.queue.receipts.column(self.me);
        assert!(
            acknowledged.iter().all(|sequence| *sequence <= own.received()),
            "only existing own messages are acknowledged"
        );
        assert!(self.acks.announced <= self.order.clock, "the announced time is reached (T1)");
    }

    /// Checks for each sender that acknowledged ≤ on disk ≤ received.
    fn check_receipts(&self) {
        for (sender, stream) in self.queue.streams.iter().enumerate() {
            let stored = self.queue.receipts.of(self.me, sender);
            assert!(self.acks.received[sender] <= stored, "acknowledged messages are stored (T9)");
            assert!(stored <= stream.received(), "stored messages are received (T5)");
            assert!(
                stored == stream.received() || self.order.config.durable,
                "only a disk delays the own receipt"
            );

            if let Some(report) = &self.report {
                assert_eq!(report.received[sender], stored, "the report stays true (V2)");
            }
            assert!(!self.is_leap(stream.clock()), "no clock is far ahead of the own one (T6)");
        }
    }
}
