//! Recognizes groups that cannot continue, and so cannot reach their goals.

use super::Goals;
use crate::invariant::Instance;
use roundelay_core::{
    id::NodeId,
    rules,
    view::{Record, View},
};

impl Goals {
    /// Whether the group can never continue. That is the case if the members that could decide the
    /// view after the newest one are gone, together with their memory (V5, V6). A group that never
    /// sent an ordered message had nothing to remember.
    pub(crate) fn is_stuck<'a>(
        &self,
        running: &[Instance],
        is_durable: bool,
        record: impl Fn(NodeId) -> Option<&'a Record>,
    ) -> bool {
        let number = |who: &Instance| record(who.node).map(|record| record.installed.view.number);
        let saved = running.iter().filter_map(number);
        let installed = running.iter().filter_map(|who| self.views.get(who).copied());
        let newest = saved.chain(installed).max().unwrap_or(0);

        // A later view may be decided although none of its members has saved it.
        let later = self.newest.as_ref().filter(|view| view.number > newest);
        let mut views = self.decided.get(&newest).into_iter().chain(later);
        views.any(|view| self.is_stuck_in(view, running, is_durable, &record))
    }

    /// Whether these members can decide on the next view: they must be a quorum, and enough of them
    /// must remember the order. Recent joiners do not (V4).
    pub(crate) fn can_decide(&self, view: &View, stays: impl Fn(Instance) -> bool) -> bool {
        is_quorum(view, &stays) && self.count_caught_up(view, &stays) >= view.len().div_ceil(2)
    }

    /// Whether all members of the newest view have left, while other nodes still run.
    pub(crate) fn is_abandoned(&self) -> bool {
        let has_left = |member| self.left.contains(&Instance::of(member));
        self.newest.as_ref().is_some_and(|view| view.members.iter().all(has_left))
    }

    /// Whether the newest view admits a joiner that left before it could learn that. To the other
    /// members, it has crashed for good.
    pub(crate) fn lists_departed_joiner(&self) -> bool {
        let Some(view) = &self.newest else { return false };

        let has_begun = |who: Instance| self.beats.get(&who) == Some(&view.number);
        let joiners = view.members.iter().filter(|member| member.is_new(view.number));
        joiners.map(Instance::of).any(|who| self.left.contains(&who) && !has_begun(who))
    }

    fn is_stuck_in<'a>(
        &self,
        view: &View,
        running: &[Instance],
        is_durable: bool,
        record: impl Fn(NodeId) -> Option<&'a Record>,
    ) -> bool {
        let stays = |who: Instance| running.contains(&who) && !self.left.contains(&who);
        // A member with its disk can take part in decisions, even if it does not remember the
        // order.
        let restarted = |who: Instance| {
            let now = running.iter().find(|now| now.node == who.node);
            now.is_some_and(|now| !self.left.contains(now))
                && record(who.node).is_some_and(|record| record.lives.contains(&who.id))
        };
        let decides = |who: Instance| stays(who) || restarted(who);

        // A restarted majority continues from its logs, or announces a loss (V5). The log of a newcomer that had
        // not caught up does not count (T9), so the other logs wait for an absent member.
        let all_decide = view.members.iter().map(Instance::of).all(decides);
        let has_returned = |who: Instance| {
            !stays(who)
                && restarted(who)
                && record(who.node).is_some_and(|it| has_taken_part(it, view))
        };
        let returned = if is_durable {
            self.count_caught_up(view, has_returned)
        } else {
            count_members(view, has_returned)
        };
        let majority_continues = returned >= view.majority()
            && rules::known_to_all(
                view.members.iter().map(|it| it.life).chain(running.iter().map(|it| it.id)),
            ) >= rules::EARLY_LOSS;
        let remembers = all_decide
            || majority_continues
            || !self.has_messages
            || self.is_remembered(view, stays);

        !(self.can_begin(view, running, decides) && is_quorum(view, decides) && remembers)
    }

    /// Whether the remaining members remember every message that the view may have delivered (V5).
    /// A member that has not caught up has delivered nothing in the view (V4).
    fn is_remembered(&self, view: &View, stays: impl Fn(Instance) -> bool) -> bool {
        self.count_caught_up(view, &stays) > 0
            && count_members(view, &stays) >= view.len().div_ceil(2)
    }

    /// Whether the group has begun to work, or still can. The first view is used only once a strict
    /// majority is active, without the tie rule (V8). But once a member sends beats, the others
    /// follow.
    fn can_begin(
        &self,
        view: &View,
        running: &[Instance],
        decides: impl Fn(Instance) -> bool,
    ) -> bool {
        let is_past_first_view = self.newest.as_ref().is_some_and(|newest| newest.number > 1);

        let is_member = |now: &Instance| {
            let mut members = view.members.iter().map(Instance::of);
            members.any(|member| member.node == now.node && decides(member))
        };
        let is_beating = running.iter().any(|now| is_member(now) && self.beats.contains_key(now));

        is_past_first_view || is_beating || count_members(view, &decides) >= view.majority()
    }

    /// Counts the remaining members that have delivered all messages from before the view.
    fn count_caught_up(&self, view: &View, stays: impl Fn(Instance) -> bool) -> usize {
        let base = self.bases.get(&view.number).copied().unwrap_or(0);
        count_members(view, |who| stays(who) && self.delivered(who) >= base)
    }
}

/// Whether a record shows that its node may have received messages in this view.
fn has_taken_part(record: &Record, view: &View) -> bool {
    record.installed.view.number == view.number && record.ceiling > record.installed.order.position
}

/// Counts the members of a view that `takes_part` selects.
fn count_members(view: &View, takes_part: impl Fn(Instance) -> bool) -> usize {
    view.members.iter().map(Instance::of).filter(|who| takes_part(*who)).count()
}

/// Whether the members of a view that `takes_part` selects are a quorum.
fn is_quorum(view: &View, takes_part: impl Fn(Instance) -> bool) -> bool {
    let positions = (0..view.len()).filter(|at| takes_part(Instance::of(&view.members[*at])));
    view.is_quorum(positions.fold(0, |all, at| all | 1 << at))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariant::{
        Seen,
        testing::{view_of, who},
    };
    use roundelay_core::stack;

    #[test]
    fn only_unaware_joiner_counts_as_departed() {
        let view = view_of(2, &[1, 2], &[3]);
        let after_leave = |installers: &[u64], leaver: u64| {
            let mut goals = Goals::default();
            for node in installers {
                goals.on_view(who(*node), &view, false);
                goals.beats.insert(who(*node), view.number);
            }

            goals.see(who(leaver), Seen::Emitted(&stack::Event::LeaveDone));
            goals.on_end(who(leaver));
            goals.lists_departed_joiner()
        };

        assert!(after_leave(&[1, 2], 3));
        assert!(!after_leave(&[1, 2, 3], 3), "a member must wait for a view without it");
        assert!(!after_leave(&[1, 3], 2), "so must one that has missed the view");
    }
}
