//! Renews holds while the view ends (L18).
//!
//! A view change can wait for a slow disk or link, and the holders cannot wait with it. So wedged members restart their
//! timers *ahead* of the next view. Such a renewal needs a majority, and every member that one of the replies names.
//! Whichever value is decided then keeps the hold until its deadline:
//!
//! * A value that exists has the promise of a member of that majority, which names the owner of the ballot. The owner
//!   has the table of the value, and names its survivors. These keep their timers in the next view, and newcomers take
//!   them over (L10).
//! * A value that is computed later is *cautious*: the timers start again when its view begins.
//!
//! A renewal that all members answer needs no such caution, because it restarts the timer of every possible survivor.
//! So a wedged member also answers an ordinary renewal, and the wedge costs the holders no round trip.

use super::{
    hold::{Hold, HoldId},
    machine::{Cx, Holds, Notice},
    mutation::Mutation,
    types::Body,
};
use crate::time::Time;
use alloc::vec::Vec;
use core::time::Duration;

/// A hold with a longer time to live outlasts a view change by itself. It is not renewed ahead, so that a cautious value
/// need not prolong it.
const TTL_MAX: Duration = Duration::from_mins(1);

impl Hold {
    pub(super) fn renews_ahead(&self) -> bool {
        self.terms.ttl <= TTL_MAX
    }
}

impl Holds {
    /// Takes the positions that this member names in its replies. It does not renew ahead without them.
    pub(crate) fn set_renewers(&mut self, renewers: Option<u64>) {
        self.renewers = renewers;
    }

    pub(super) fn renews_ahead(&self, id: HoldId) -> bool {
        self.table.get(id).is_some_and(Hold::renews_ahead)
    }

    /// Begins a view with a cautious value. This member may have missed renewals, so no earlier expiry counts.
    pub(super) fn allow_for_missed_renewals(&mut self, now: Time) {
        let holds = self.table.holds().filter(|hold| hold.renews_ahead());

        for id in holds.map(|hold| hold.id).collect::<Vec<_>>() {
            self.restart_timer(id, now);
            self.requests.closing.remove(&id);
        }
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

        // If the renewal needs all members anyway, each survivor has a restarted timer. No value has to be cautious then,
        // so this member does not vouch for one.
        if needed == members.all() {
            return self.on_renew(from, number, ids, cx);
        }
        if !self.omits(Mutation::ForgetsRenewalsAhead) {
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
