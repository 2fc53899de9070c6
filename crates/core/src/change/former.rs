//! Recovers a group from the data of a former member, when no member of its last view is left (V14).

use super::{
    next_view::NextView,
    recovery::{POSITIONS_SKIPPED, first_view_after},
    state::{Cx, MemberState, Role, ViewChange},
    suspects::Suspects,
    types::ForceError,
};
use crate::{
    holds,
    mutation::RestartMutation,
    roles::Absent,
    view::{EPOCH_VIEWS, Member, Recovery, Value},
};
use alloc::{vec, vec::Vec};

impl ViewChange {
    /// Returns the newest decided value that this node has: its view, or one that has left it out.
    pub(crate) fn newest_value(&self) -> Option<&Value> {
        match &self.role {
            Role::Member(member) => Some(&member.installed),
            Role::Outside(outside) => outside.decided.as_deref(),
            Role::None => None,
        }
    }

    /// Returns the number of this node's last view as a member, or 0. A witness that has voted knows only that it was the
    /// last node to leave, so it names the view before the witnessed one.
    pub(crate) fn stored_view(&self) -> u64 {
        let saved = self.node.saved.as_ref().filter(|_| self.newest_value().is_some());
        let Some(view) = saved.map(|record| &record.installed.view) else { return 0 };

        let is_listed = view.position(self.node.id).is_some();
        if is_listed { view.number } else { view.number.saturating_sub(1) }
    }

    pub(crate) fn is_former_member(&self) -> bool {
        self.member().is_none_or(MemberState::has_agreed_to_go)
    }

    /// Continues alone as another group. `last` is the newest view that this node has heard of, and the new one gets
    /// at least the number `least`.
    ///
    /// This asks nobody, because all members of the last view were declared dead. Any other node of the group is in an
    /// earlier view or in none, so it can decide nothing new, and gives way (V12).
    pub(crate) fn recover_alone(
        &mut self,
        last: u64,
        least: u64,
        cx: &mut Cx<'_>,
    ) -> Result<(), ForceError> {
        let node = &self.node;
        let newest = self.newest_value().ok_or(ForceError::NotAMember)?;

        // The lost members may have used `force` themselves since this node last heard of them.
        // Suppose A left in view 5, and B later forced the group into the next epoch and granted
        // locks in several views there. If A began that same epoch, its fences would be below B's.
        // Skipping an epoch covers one such recovery.
        let unknown = if cx.omits(RestartMutation::SkipsNoEpoch) { 0 } else { EPOCH_VIEWS };
        let number =
            first_view_after(last.saturating_add(unknown), least).ok_or(ForceError::UsedUp)?;

        let next = NextView {
            group_id: node.group_id,
            instance: node.config.life,
            number,
            installed: newest,
            me: 0,
            reports: vec![None; newest.view.len()],
            witness: None,
            keep: 0,
            leavers: 0,
            unfit: 0,
            joiners: Vec::new(),
            holds: self
                .member()
                .map_or_else(|| holds::stored_table(newest), |it| &it.attachment.table),
            up: &node.links.trusted,
            places: &node.places,
            absent: &Absent::default(),
            suspects: Suspects::default(),
            is_second_copy: false,
        };
        let me = Member {
            id: node.id,
            name: node.config.name.clone(),
            life: node.config.life,
            incarnation: number,
        };
        let ceiling = node.saved.as_ref().map_or(0, |record| record.ceiling);
        let position = ceiling.max(newest.order.position) + POSITIONS_SKIPPED;

        let group_id = cx.random() | 1; // The id 0 means that there is no group.
        let recovery =
            Recovery { cluster: group_id, former: node.group_id, after: newest.view.number };
        let value = next.force_alone(me, position, recovery, cx);
        self.install(value, cx);
        Ok(())
    }
}
