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
    /// The group that this node is active in, or was active in before the others removed it.
    pub fn run(&self) -> Option<u64> {
        self.group().map(|group| group.run)
    }

    fn group(&self) -> Option<&Active> {
        match &self.state {
            State::Active(group) | State::Outside(group) => Some(group),
            State::Idle | State::Tentative(_) => None,
        }
    }

    /// Returns the group of this node, if other nodes can join it.
    pub fn open_group(&self) -> Option<GroupId> {
        let group = self.group().filter(|_| self.config.open)?;
        Some(GroupId { run: group.run, lineage: group.view.number / EPOCH_VIEWS })
    }

    /// Whether recovery without quorum has replaced the group of this node, without this node (V9).
    pub(crate) fn is_superseded(&self) -> bool {
        self.outsiders.values().any(|outsider| outsider.is_newer)
    }

    /// Whether this peer is active in another group than this node.
    pub(crate) fn is_active_elsewhere(&self, peer: NodeId) -> bool {
        self.groups.get(&peer).is_some_and(|group| self.run().is_some_and(|own| own != *group))
    }

    /// Handles a peer that claims to be active in another group. The claim may be outdated, so this
    /// node asks for the peer's view.
    pub(super) fn on_outsider(&mut self, from: NodeId, answer: bool, cx: &mut Cx<'_>) {
        let Some(run) = self.run() else { return };
        let outsider = self.outsiders.entry(from).or_default();
        if !outsider.is_reported {
            outsider.asked += 1;
            self.ask(from, cx);
        }
        if answer && matches!(self.state, State::Active(_)) {
            cx.send(from, Message::Active { run, answer: false });
        }
    }

    /// Handles a fresh answer that a peer is active in the group `its`.
    pub(super) fn on_other_group(&mut self, from: NodeId, its: u64, view: &View, cx: &mut Cx<'_>) {
        let Some(active) = self.group() else { return };
        let epoch = |view: &View| view.number / EPOCH_VIEWS;
        let (own, order) = (active.run, epoch(view).cmp(&epoch(&active.view)));
        let (kin, is_moving) = match order {
            Ordering::Less => (Kin::Older, active.view.position(from).is_some()),
            Ordering::Equal => (Kin::Apart, false),
            Ordering::Greater => {
                let listed = view.position(self.id(self.me));
                (Kin::Newer, listed.is_some_and(|p| self.is_self(view.members[p].life)))
            }
        };
        if kin == Kin::Newer && !is_moving && matches!(self.state, State::Outside(_)) {
            // This node was never a member of the former group, so it may join the new one.
            self.state = State::Outside(Active::new(its, view.clone(), self.me, false));
            return cx.emit(Event::Outside { run: its });
        }
        let outsider = self.outsiders.entry(from).or_default();
        outsider.is_newer = kin == Kin::Newer && !is_moving;
        if !outsider.is_reported && (!is_moving || outsider.asked > QUESTIONS_MAX) {
            outsider.is_reported = true;
            cx.emit(Event::OtherGroup { peer: from, its, own, kin });
        }
    }

    /// Moves this node to another group. Its other members count once they are active there, too.
    pub(super) fn on_change(&mut self, run: u64, view: View, cx: &mut Cx<'_>) {
        let leader = self.group().map_or(self.me, |group| group.leader);
        self.outsiders.clear();
        self.enter(Active::new(run, view, leader, true), cx);
    }
}
