//! The part of the view change that concerns [holds](crate::holds) (L9, L13, L18).

use super::{
    paxos::{Phase, Proposer},
    state::{Cx, MemberState, Role, ViewChange},
    types::Report,
};
use crate::view::{
    Ballot, View,
    positions::{all, select},
};
use bytes::Bytes;

/// The holds that this member adds to a value if it proposes a new one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Attachment {
    /// The holds, in their stored form.
    pub(crate) table: Bytes,
    /// The form that allows for renewals that members have missed (L18).
    pub(crate) cautious_table: Bytes,
    /// The positions whose tables a restarted member has not received.
    pub(crate) missing: u64,
}

/// The members that a wedged one names in its reply to a renewal. That renewal needs their replies, too (L18).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Renewers {
    positions: u64,
    /// Whether this member has computed a value whose view could end without its survivors.
    are_too_few: bool,
    /// Whether this member has replied to such a renewal.
    pub(super) has_replied: bool,
}

impl Renewers {
    /// Adds the owner of a promised ballot. Only that member knows whether it has computed a value.
    pub(super) fn add_owner(&mut self, ballot: Ballot) {
        self.positions |= 1 << ballot.by;
    }

    /// Adds the members that keep their timers if this member's new value is decided.
    pub(super) fn add_survivors(&mut self, view: &View, next: &View) {
        let survives = |p: usize| {
            let position = next.position(view.members[p].id);
            position.is_some_and(|it| !next.members[it].is_new(next.number))
        };
        let survivors = select(all(view.len()), survives);

        // Suppose A admits J, and J ends their view with the witness while A still renews here. J would end the holds.
        self.are_too_few |= (survivors.count_ones() as usize) < next.majority();
        self.positions |= survivors;
    }
}

impl ViewChange {
    /// Sets the holds with which the view ends. A ballot may have waited for them.
    pub(crate) fn attach(&mut self, attachment: Attachment, cx: &mut Cx<'_>) {
        let Role::Member(member) = &mut self.role else { return };
        member.attachment = attachment;

        if member.mute && member.paxos.proposer.is_some() {
            member.check_view(&mut self.node, cx);
            self.install_successor(cx);
        }
    }

    /// Returns the positions that a renewal ahead needs, if this member can take part in one (L18).
    pub(crate) fn renewers(&self) -> Option<u64> {
        let member = self.member()?;
        let has_promised = member.paxos.promised.is_some() && member.ending.report.is_some();
        let Renewers { positions, are_too_few, .. } = member.ending.renewers;
        if !has_promised || are_too_few {
            return None;
        }

        // A renewal ahead just before the own value would make that cautious, and so prolong the holds of dead machines.
        // Until the value exists, only a renewal at all members counts.
        let is_collecting =
            member.paxos.proposer.as_ref().is_some_and(|it| it.phase == Phase::Collecting);
        Some(if is_collecting { member.all() } else { positions })
    }

    /// Notes for all later values that this member has renewed holds ahead (L18).
    pub(crate) fn note_renewal_ahead(&mut self) {
        if let Some(member) = self.role.member_mut() {
            member.ending.renewers.has_replied = true;
        }
    }

    /// Returns the positions whose tables the ballot of this member waits for.
    pub(crate) fn missing_tables(&self) -> u64 {
        let Some(member) = self.member() else { return 0 };
        member.paxos.proposer.as_ref().map_or(0, |proposer| member.missing_tables(proposer))
    }
}

impl MemberState {
    /// Returns the holds for a new value of this ballot.
    pub(super) fn next_table(&self, proposer: &Proposer) -> &[u8] {
        // Suppose A and B renew a hold for A's value, while C is cut off. A fails, and B and C decide another value.
        // C's timer has run out, so C would end the hold before its deadline. But every quorum has a member like B. It
        // has either renewed before its promise, or has named the owner, which has then renewed as well (L18).
        let mut reports = proposer.reports(self.view()).into_iter().flatten();
        let has_renewed =
            self.ending.renewers.has_replied || reports.any(Report::has_renewed_ahead);

        // A recovery has no quorum that could tell.
        if has_renewed || self.ending.forcing.is_some() {
            &self.attachment.cautious_table
        } else {
            &self.attachment.table
        }
    }

    /// Returns the members that have promised this ballot, and whose tables have not arrived.
    pub(super) fn missing_tables(&self, proposer: &Proposer) -> u64 {
        if self.attachment.missing == 0 {
            return 0;
        }

        let reports = proposer.reports(self.view());
        select(self.attachment.missing, |position| reports[position].is_some())
    }
}
