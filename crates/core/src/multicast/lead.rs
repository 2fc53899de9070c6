//! A late member promises its clock in advance, so that the others need not wait for it (T13).
//!
//! Delivery needs the clock of every member, but the receipts of only a majority. A *lead* is a clock (T1) that lies far ahead.
//! Messages use it up, and time does not. It ends with the view.

use super::{
    state::{Cx, Membership, Multicast},
    types::{Body, UNSTABLE_MESSAGES_MAX},
};
use crate::mutation::RestartMutation;

/// The length of a lead. It is renewed halfway, so a sender's window fills before the lead ends.
///
/// Each message of a late member raises the time by this much. The full windows of 64 such members amount to about 2³⁹,
/// which is still a valid leap (T6).
pub(super) const LEAD: u64 = 2 * UNSTABLE_MESSAGES_MAX as u64;
/// No member leads beyond this time, so that times stay exact as numbers in JSON.
pub(super) const LEAD_TIME_MAX: u64 = 1 << 52;

impl Multicast {
    /// A late member announces its lead each time, because the last announcement may be lost.
    pub(super) fn on_late(&mut self, is_late: bool, cx: &mut Cx<'_>) {
        self.order_mut().is_late = is_late;
        self.in_view(|member| member.announce_lead(cx));
    }
}

impl Membership {
    /// Takes the lead of `from`. Returns false if it is invalid.
    ///
    /// Unlike a clock, a lead does not raise the own clock. The next own message would lie beyond it, and wait again.
    pub(super) fn on_lead(&mut self, from: usize, time: u64, after: u64) -> bool {
        !self.is_leap(time) && self.queue.streams[from].take_clock(time, after)
    }

    /// Announces a new lead if half of the last one is used up.
    pub(super) fn renew_lead(&mut self, cx: &mut Cx<'_>) {
        if self.lead < self.order.clock.saturating_add(LEAD / 2) {
            self.announce_lead(cx);
        }
    }

    fn announce_lead(&mut self, cx: &mut Cx<'_>) {
        if !self.order.is_late || !self.is_active() || self.order.clock > LEAD_TIME_MAX {
            return;
        }

        // Suppose A's message of time 5 waits for the disk (T9). A lead would promise that no such message follows.
        let after = self.sent();
        if after < self.order.window.last() && !cx.omits(RestartMutation::LeadsPastUnsent) {
            return;
        }

        self.lead = self.order.clock + LEAD;
        cx.send_many(&self.others, self.message(Body::Lead { time: self.lead, after }));
    }
}
