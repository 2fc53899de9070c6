//! Other groups among the listed nodes (V9). After a recovery without quorum, members that return are still in the
//! former group. A node changes to another group only if it has agreed to that.

use super::{
    Event, GroupId, Kin, Message,
    state::{Active, Bootstrap, Cx, State},
};
use crate::{
    id::NodeId,
    view::{EPOCH_VIEWS, View},
};
use core::cmp::Ordering;

/// A node that is moving between two groups is reported only after this many questions.
const QUESTIONS_MAX: u32 = 40;

impl Bootstrap {
    /// The id of the group that this node is active in, or was active in before the others removed
    /// it.
    pub fn group_id(&self) -> Option<u64> {
        self.group().map(|group| group.group_id)
    }

    fn group(&self) -> Option<&Active> {
        match &self.state {
            State::Active(group) | State::Outside(group) => Some(group),
            State::Idle | State::Tentative(_) => None,
        }
    }

    /// Returns the group of this node, if other nodes can join it.
    pub fn open_group(&self) -> Option<GroupId> {
        if !self.config.open {
            return None;
        }

        let group = self.group()?;
        Some(GroupId { run: group.group_id, lineage: epoch(&group.view) })
    }

    /// Whether recovery without quorum has replaced the group of this node, without this node (V9).
    pub(crate) fn is_superseded(&self) -> bool {
        self.outsiders.values().any(|outsider| outsider.is_newer)
    }

    /// Whether this peer is active in any group.
    pub(crate) fn is_active(&self, peer: NodeId) -> bool {
        self.groups.contains_key(&peer)
    }

    /// Whether this peer is active in another group than this node.
    pub(crate) fn is_active_elsewhere(&self, peer: NodeId) -> bool {
        self.groups.get(&peer).is_some_and(|group| self.group_id().is_some_and(|own| own != *group))
    }

    /// Handles a peer that claims to be active in another group. The claim may be outdated, so this
    /// node asks for the peer's view.
    pub(super) fn on_outsider(&mut self, from: NodeId, answer: bool, cx: &mut Cx<'_>) {
        let Some(group_id) = self.group_id() else { return };

        let outsider = self.outsiders.entry(from).or_default();
        if !outsider.is_reported {
            outsider.asked += 1;
            self.ask(from, cx);
        }

        if answer && matches!(self.state, State::Active(_)) {
            cx.send(from, Message::Active { run: group_id, answer: false });
        }
    }

    /// Handles a fresh answer that a peer is active in the group `its`.
    pub(super) fn on_other_group(&mut self, from: NodeId, its: u64, view: &View, cx: &mut Cx<'_>) {
        let Some(active) = self.group() else { return };
        let own = active.group_id;
        let kin = match epoch(view).cmp(&epoch(&active.view)) {
            Ordering::Less => Kin::Older,
            Ordering::Equal => Kin::Apart,
            Ordering::Greater => Kin::Newer,
        };

        // A node that the newer group lists has agreed to the recovery, and will soon follow.
        let is_moving = match kin {
            Kin::Older => active.view.position(from).is_some(),
            Kin::Apart => false,
            Kin::Newer => self.is_listed_in(view),
        };
        let is_superseded = kin == Kin::Newer && !is_moving;

        if is_superseded && matches!(self.state, State::Outside(_)) {
            // This node was never a member of the former group, so it may join the new one.
            self.state = State::Outside(Active::new(its, view.clone(), self.me, false));
            cx.emit(Event::Outside { run: its });
            return;
        }

        let outsider = self.outsiders.entry(from).or_default();
        outsider.is_newer = is_superseded;
        if !outsider.is_reported && (!is_moving || outsider.asked > QUESTIONS_MAX) {
            outsider.is_reported = true;
            cx.emit(Event::OtherGroup { peer: from, its, own, kin });
        }
    }

    /// Moves this node to another group. Its other members count once they are active there, too.
    pub(super) fn on_change(&mut self, group_id: u64, view: View, cx: &mut Cx<'_>) {
        let leader = self.group().map_or(self.me, |group| group.leader);
        self.outsiders.clear();
        self.enter(Active::new(group_id, view, leader, true), cx);
    }

    /// Whether the view lists this instance or an earlier one of this node.
    fn is_listed_in(&self, view: &View) -> bool {
        let position = view.position(self.id(self.me));
        position.is_some_and(|position| self.is_self(view.members[position].life))
    }
}

/// The recovery epoch of a view (V9).
fn epoch(view: &View) -> u64 {
    view.number / EPOCH_VIEWS
}
