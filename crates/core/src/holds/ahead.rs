//! Renews holds while the view ends (L18).
//!
//! A view change can wait for a slow disk or link, and the holders cannot wait with it. So wedged members restart their
//! timers *ahead* of the next view. Such a renewal needs a majority, and every member that one of the replies names.
//! Whichever value is decided then keeps the hold until its deadline:
//!
//! * A value that exists has the promise of a member of that majority, which names the owner of the ballot. The owner
//!   has the table of the value, and names its survivors. These keep their timers in the next view, and newcomers take
//!   them over (L10).
//! * A value that is computed later is *cautious*: all timers start again when its view begins.

use super::{
    hold::HoldId,
    machine::{Cx, Holds, Notice},
    mutation::Mutation,
    types::Body,
};

impl Holds {
    /// Takes the positions that this member names in its replies. It does not renew ahead without them.
    pub(crate) fn set_renewers(&mut self, renewers: Option<u64>) {
        self.renewers = renewers;
    }

    /// Restarts the timers for the member at `from`, which may be this one.
    pub(super) fn on_renew_ahead(
        &mut self,
        from: usize,
        number: u64,
        ids: &[HoldId],
        cx: &mut Cx<'_>,
    ) {
        let Some((members, needed)) = self.role.members().cloned().zip(self.renewers) else {
            return;
        };
        let needed = if self.omits(Mutation::IgnoresNamedMembers) { 0 } else { needed };

        if !ids.is_empty() && !self.omits(Mutation::ForgetsRenewalsAhead) {
            self.notices.push_back(Notice::RenewedAhead);
        }

        let refused = self.restart_timers(ids, cx.now());
        if from == members.me {
            self.renewals.on_renewed_ahead(from, number, &refused, needed);
        } else {
            members.send(1 << from, Body::RenewedAhead { number, refused, needed }, cx);
        }
    }
}
