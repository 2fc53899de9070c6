//! The part of the view change that concerns [holds](crate::holds) (L9, L13).

use super::{
    paxos::Proposer,
    state::{Cx, MemberState, Role, ViewChange},
};
use crate::view::positions::select;
use bytes::Bytes;

/// The holds that this member adds to a value if it proposes a new one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Attachment {
    /// The holds, in their stored form.
    pub(crate) table: Bytes,
    /// The positions whose tables a restarted member has not received.
    pub(crate) missing: u64,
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

    /// Returns the positions whose tables the ballot of this member waits for.
    pub(crate) fn missing_tables(&self) -> u64 {
        let Some(member) = self.member() else { return 0 };
        member.paxos.proposer.as_ref().map_or(0, |proposer| member.missing_tables(proposer))
    }
}

impl MemberState {
    /// Returns the members that have promised this ballot, and whose tables have not arrived.
    pub(super) fn missing_tables(&self, proposer: &Proposer) -> u64 {
        if self.attachment.missing == 0 {
            return 0;
        }

        let reports = proposer.reports(self.view());
        select(self.attachment.missing, |position| reports[position].is_some())
    }
}
