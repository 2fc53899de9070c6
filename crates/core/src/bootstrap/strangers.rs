//! Other groups among the listed nodes (V9). After a recovery without quorum, members that return are still in the
//! former group. A node changes to another group only if it has agreed to that.

use super::{
    Event, GroupId, Kin, Message, Timer,
    state::{Active, Bootstrap, REPEAT, State},
};
use crate::{
    id::NodeId,
    protocol::Context,
    view::{EPOCH_VIEWS, View},
};
use core::cmp::Ordering;

/// A node that is changing from one group to the other has the time of this many questions to arrive there.
const QUESTIONS: u32 = 40;

impl Bootstrap {
    /// The group that this node is active in, or was active in before the others removed it.
    pub fn run(&self) -> Option<u64> {
        match &self.state {
            State::Active(active) | State::Outside(active) => Some(active.run),
            State::Idle | State::Tentative(_) => None,
        }
    }

    /// The same, if other nodes can join it.
    pub fn open_group(&self) -> Option<GroupId> {
        match &self.state {
            State::Active(active) | State::Outside(active) if self.config.open => {
                let epoch = active.view.number / EPOCH_VIEWS;
                Some(GroupId { run: active.run, epoch })
            }
            _ => None,
        }
    }

    /// Whether recovery without quorum has replaced the group of this node, without this node (V9).
    pub(crate) fn is_superseded(&self) -> bool {
        self.strangers.values().any(|stranger| stranger.newer)
    }

    /// Whether this peer is active in another group than this node.
    pub(crate) fn is_active_elsewhere(&self, peer: NodeId) -> bool {
        self.groups.get(&peer).is_some_and(|group| self.run().is_some_and(|own| own != *group))
    }

    /// The peer says that it is active in another group. This may be old, so it is asked for its group.
    pub(super) fn on_stranger(&mut self, from: NodeId, answer: bool, cx: &mut Context<'_, Self>) {
        let Some(run) = self.run() else { return };
        let stranger = self.strangers.entry(from).or_default();
        if !stranger.told {
            stranger.asked += 1;
            self.ask(from, cx);
        }
        if answer && matches!(self.state, State::Active(_)) {
            cx.send(from, Message::Active { run, answer: false });
        }
    }

    /// The peer is active in this other group.
    pub(super) fn on_other_group(
        &mut self,
        from: NodeId,
        its: u64,
        view: &View,
        cx: &mut Context<'_, Self>,
    ) {
        let (State::Active(active) | State::Outside(active)) = &self.state else { return };
        let epoch = |view: &View| view.number / EPOCH_VIEWS;
        let (own, order) = (active.run, epoch(view).cmp(&epoch(&active.view)));
        let (kin, moves) = match order {
            Ordering::Less => (Kin::Older, active.view.position(from).is_some()),
            Ordering::Equal => (Kin::Apart, false),
            Ordering::Greater => {
                let listed = view.position(self.ids[usize::from(self.me)]);
                let life = listed.map(|position| view.members[position].life);
                (Kin::Newer, life.is_some_and(|life| self.has_lived(life)))
            }
        };
        if kin == Kin::Newer && !moves && matches!(self.state, State::Outside(_)) {
            // This node was never a member of the former group, so it may join the new one.
            self.state = State::Outside(Active::new(its, view.clone(), self.me, false));
            return cx.emit(Event::Outside { run: its });
        }
        let stranger = self.strangers.entry(from).or_default();
        stranger.newer = kin == Kin::Newer && !moves;
        if !stranger.told && (!moves || stranger.asked > QUESTIONS) {
            stranger.told = true;
            cx.emit(Event::OtherGroup { peer: from, its, own, kin });
        }
    }

    /// This node continues in another group. The other members of that group have to say that they are there, too.
    pub(super) fn on_change(&mut self, run: u64, view: View, cx: &mut Context<'_, Self>) {
        let founder = match &self.state {
            State::Active(active) | State::Outside(active) => active.founder,
            State::Idle | State::Tentative(_) => self.me,
        };
        self.state = State::Active(Active::new(run, view, founder, true));
        self.strangers.clear();
        cx.send_many(&self.peers(), Message::Active { run, answer: true });
        cx.set_timer(Timer::Repeat, REPEAT);
    }
}
