//! The part of the view change that concerns [holds](crate::holds) (L9, L12, L13).

use super::{
    joiners::Joiner,
    paxos::Proposer,
    state::{Cx, MemberState, Role, ViewChange},
};
use crate::{
    id::{InstanceId, Name},
    rules,
    view::positions::select,
};
use alloc::vec::Vec;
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

    /// Notes whether holds exist, so that nodes of earlier versions must stay out.
    pub(crate) fn exclude_old_nodes(&mut self, excludes: bool) {
        if let Some(member) = self.role.member_mut() {
            member.excludes_old_nodes = excludes;
        }
    }

    /// Returns the positions whose tables the ballot of this member waits for.
    pub(crate) fn missing_tables(&self) -> u64 {
        let Some(member) = self.member() else { return 0 };
        member.paxos.proposer.as_ref().map_or(0, |proposer| member.missing_tables(proposer))
    }

    /// Returns a node of an earlier version that only holds could keep out.
    pub(crate) fn old_joiner(&self) -> Option<&Name> {
        let member = self.member().filter(|member| !member.joiners.asking.is_empty())?;
        let linked = member.joiners.admissible(member.view(), member.keep(&self.node));

        let old = linked.into_iter().find(|joiner| !knows_holds(joiner.instance));
        old.map(|joiner| &joiner.name)
    }
}

impl MemberState {
    /// Returns the joiners that can be admitted beside these members.
    pub(super) fn admissible(&self, keep: u64) -> Vec<&Joiner> {
        let mut joiners = self.joiners.admissible(self.view(), keep);
        joiners.retain(|joiner| !self.excludes_old_nodes || knows_holds(joiner.instance));
        joiners
    }

    /// Returns the members that have promised this ballot, and whose tables have not arrived.
    pub(super) fn missing_tables(&self, proposer: &Proposer) -> u64 {
        if self.attachment.missing == 0 {
            return 0;
        }

        // A member may have been downgraded since the view began.
        let reports = proposer.reports(self.view());
        let has_table =
            |position: usize| reports[position].and_then(|it| it.life).is_some_and(knows_holds);
        select(self.attachment.missing, has_table)
    }
}

fn knows_holds(instance: InstanceId) -> bool {
    rules::known_to(instance) >= rules::HOLDS
}
