//! A newcomer takes over the remaining times of the holds from the other members (L10).
//!
//! It starts with full timers, because it has missed the renewals. If it kept them, a hold would never end in a group
//! whose members restart in turn.

use super::{
    exchange::{Exchange, Members},
    hold::HoldId,
    machine::{Cx, Holds},
    mutation::Mutation,
    types::Body,
};
use crate::time::Time;
use core::time::Duration;

impl Holds {
    /// Asks the other members for their timers, if some of the own ones are only estimates.
    pub(super) fn ask_for_timers(&mut self, members: &Members, cx: &mut Cx<'_>) {
        let others = members.all() & !(1 << members.me);

        // Suppose a holder with a ttl of one day has died, and each member restarts twice a day. If
        // each began a full timer and kept it, no timer would ever run out.
        let can_ask = others != 0 && !self.omits(Mutation::KeepsFullTimers);

        if !can_ask {
            self.expiry.confirm_estimates();
        } else if self.expiry.has_estimates() {
            let number = self.next_exchange();
            let question = Body::AskTimers { number };
            self.timer_exchange = Some(Exchange::among(others, number, question, members, cx));
        }
    }

    pub(super) fn on_ask_timers(&mut self, from: usize, number: u64, cx: &mut Cx<'_>) {
        let left = self.expiry.remaining(cx.now());
        self.reply(from, Body::Timers { number, left }, cx);
    }

    /// Replaces the estimates with the timers of another member of this view.
    ///
    /// Those cover all renewals of earlier views, because a member does not report its own estimates. A renewal of this
    /// view needs this member, too, and replaces the estimate whether it arrives before this answer or after it.
    ///
    /// The time gets no further margin, or it would grow with each restart. A timer is long enough for the fastest
    /// clock (L5), so it is also long enough if several clocks measure its parts one after the other.
    pub(super) fn on_timers(
        &mut self,
        from: usize,
        number: u64,
        left: &[(HoldId, Duration)],
        now: Time,
    ) {
        let Some(exchange) = &mut self.timer_exchange else { return };
        if !exchange.on_reply(from, number) {
            return;
        }

        for (id, span) in left {
            self.expiry.replace_estimate(*id, now + *span);
        }
        if exchange.has_all_replies() {
            self.timer_exchange = None;
            self.expiry.confirm_estimates();
        }
    }
}
