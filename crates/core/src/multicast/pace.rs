//! A member within a view: it reports its own progress, and watches that of the others (V11).

use super::{
    state::{Cx, Membership},
    stream::Stream,
    types::Pace,
};
use core::time::Duration;

impl Membership {
    pub(super) fn pace(&self) -> Pace {
        let buffered: usize = self.queue.streams.iter().map(Stream::buffered_bytes).sum();

        // Until it has caught up, a member shows no other progress (V4).
        let behind = self.role.is_behind;
        let caught_up = if behind { self.order.position } else { 0 };

        let loading = if self.transfers.are_slow { Pace::LOADING } else { 0 };
        let underway = (caught_up + buffered as u64) | loading;
        Pace { accused: self.slow.accused, underway, behind }
    }

    /// Accuses the members that have delayed the order for longer than `allowed` (V11).
    pub(super) fn on_watch(&mut self, allowed: Duration, underway: &[u64], cx: &mut Cx<'_>) {
        let span = self.slow.begin_check(cx.now());
        if !self.is_active() || self.causes_delay() {
            return;
        }

        for (member, underway) in underway.iter().enumerate().take(self.members.len()) {
            if member == self.me {
                continue;
            }

            let is_stalled = self.slow.check(member, &self.queue, *underway, span, allowed);
            if is_stalled {
                // Perhaps only its clock was lost, which is not repeated (T2).
                self.request_clock(member, cx);
            }
        }
    }

    /// Whether this member delays the order itself: its application does not read, or the head of
    /// the queue waits for its disk (T9).
    fn causes_delay(&self) -> bool {
        let head = self.queue.head();
        let waits_for_disk = head.is_some_and(|head| !self.queue.has_received(self.me, head));
        self.order.is_paused() || waits_for_disk
    }
}
