//! Explains why a group does not continue, with the cases that `docs/group-rules.md` names.
//!
//! Each case needs a member that is absent with its data. The simulator knows which disks it has taken away.

use super::Goals;
use crate::{excuse::Excuse, invariant::Instance, scenario::Scenario};
use roundelay_core::{roles, view::View};

/// What has become of a member of a view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    Running,
    /// A later instance runs with its disk.
    Restarted,
    /// No process has its disk.
    Absent,
}

impl Goals {
    /// Returns the reason why this view may never end, if there is one.
    pub(crate) fn standstill(
        &self,
        view: &View,
        scenario: &Scenario,
        fate: impl Fn(Instance) -> Fate,
    ) -> Option<Excuse> {
        let members = || view.members.iter().map(Instance::of);
        let absent = members().filter(|who| fate(*who) == Fate::Absent).count();
        if absent == 0 {
            return None;
        }

        if let Some(witness) = self.witness(view) {
            let remaining = members().find(|who| fate(*who) != Fate::Absent);
            return match remaining.filter(|_| fate(witness) != Fate::Absent) {
                Some(member) => self.wait_with_witness(view, scenario, member, fate(member)),
                None => Some(Excuse::MajorityLost),
            };
        }

        // One half continues if it has the first member, unless the group is still being created.
        let has_begun =
            members().any(|who| fate(who) != Fate::Absent && self.beats.contains_key(&who));
        let has_first = fate(Instance::of(&view.members[0])) != Fate::Absent;
        let wins_tie = has_first && (view.number > 1 || has_begun);
        if 2 * absent > view.len() || (2 * absent == view.len() && !wins_tie) {
            return Some(Excuse::MajorityLost);
        }

        let with = |wanted| members().filter(|who| fate(*who) == wanted).collect::<Vec<_>>();
        let running = with(Fate::Running);
        let half_remembers = 2 * running.len() >= view.len()
            && running.iter().any(|who| self.has_caught_up(*who, view));

        if !self.has_messages || half_remembers {
            return None;
        }

        let restarted = with(Fate::Restarted);
        if 2 * restarted.len() <= view.len() {
            return Some(Excuse::WitnessLost);
        }
        self.wait_after_restart(view, scenario, &restarted, !running.is_empty())
    }

    /// A member and the witness may wait only if that member lacks messages, and the group cannot announce a loss.
    fn wait_with_witness(
        &self,
        view: &View,
        scenario: &Scenario,
        member: Instance,
        fate: Fate,
    ) -> Option<Excuse> {
        let has_memory = fate == Fate::Running || scenario.has_log(member.node);
        let remembers = has_memory && self.has_caught_up(member, view);
        let may_lose =
            fate == Fate::Restarted && view.members.iter().any(|it| roles::lacks_log(it.life));

        (self.has_messages && !remembers && !may_lose).then_some(Excuse::WitnessLost)
    }

    /// A restarted majority may wait only if some members remember the messages, but fewer than half.
    fn wait_after_restart(
        &self,
        view: &View,
        scenario: &Scenario,
        restarted: &[Instance],
        has_survivor: bool,
    ) -> Option<Excuse> {
        let has_log = |who: &Instance| scenario.has_log(who.node);
        let logs = restarted.iter().filter(|who| has_log(who) && self.has_caught_up(**who, view));
        let may_remember = |who: &Instance| {
            let had_no_messages = self.delivered(*who) == 0 || !self.has_caught_up(*who, view);
            has_log(who) || self.has_left(*who) || had_no_messages
        };
        if 2 * logs.count() >= view.len() || !restarted.iter().any(may_remember) {
            return None;
        }

        let counts_as_durable = !view.members.iter().any(|member| roles::lacks_log(member.life));
        (has_survivor || counts_as_durable).then_some(Excuse::WitnessLost)
    }

    pub(super) fn on_beat(&mut self, who: Instance, view: u64, is_wedged: bool) {
        self.beats.insert(who, view);
        if is_wedged && self.is_behind(who, view) {
            self.wedged_behind.insert(who, view);
        }
    }

    /// Whether a member has worked in this view, and has delivered all messages from before it in time for its report.
    fn has_caught_up(&self, who: Instance, view: &View) -> bool {
        self.beats.get(&who) >= Some(&view.number)
            && !self.is_behind(who, view.number)
            && self.wedged_behind.get(&who) != Some(&view.number)
    }

    fn is_behind(&self, who: Instance, view: u64) -> bool {
        self.delivered(who) < self.bases.get(&view).copied().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::{Fate::*, *};
    use crate::invariant::testing::{view_of, who};

    fn standstill(fates: &[Fate], has_messages: bool) -> Option<Excuse> {
        let numbers: Vec<u64> = (1..=fates.len() as u64).collect();
        let view = view_of(2, &numbers, &[]);
        let beats = numbers.iter().map(|number| (who(*number), 2)).collect();
        let delivered = numbers.iter().map(|number| (who(*number), 1)).collect();
        let goals = Goals { beats, has_messages, delivered, ..Goals::default() };

        let scenario = Scenario { nodes: Vec::new(), ..Scenario::new(1) };
        goals.standstill(&view, &scenario, |who| fates[view.position(who.node).unwrap()])
    }

    #[test]
    fn majority_of_disks_has_no_excuse() {
        assert_eq!(standstill(&[Running, Restarted, Restarted], true), None);
        assert_eq!(standstill(&[Absent, Restarted, Restarted], true), None);
        assert_eq!(standstill(&[Absent, Running, Running], true), None);
        assert_eq!(standstill(&[Running, Absent], true), None);
        assert_eq!(standstill(&[Absent, Running], true), Some(Excuse::MajorityLost));
    }

    #[test]
    fn witness_counts_as_third_voter() {
        let view = view_of(2, &[1, 2], &[]);
        let goals = Goals { witnesses: [(2, who(3))].into(), ..Goals::default() };
        let scenario = Scenario::new(1);
        let without = |absent: &[u64]| {
            let fate = |it| if absent.iter().any(|n| who(*n) == it) { Absent } else { Running };
            goals.standstill(&view, &scenario, fate)
        };

        assert_eq!([without(&[1]), without(&[2]), without(&[3])], [None; 3]);
        assert_eq!(without(&[2, 3]), Some(Excuse::MajorityLost));
    }

    #[test]
    fn member_that_catches_up_after_its_promise_has_no_memory() {
        let view = view_of(2, &[1, 2], &[]);
        for is_wedged in [false, true] {
            let mut goals = Goals { bases: [(2, 5)].into(), ..Goals::default() };
            goals.on_beat(who(1), 2, is_wedged);
            goals.delivered.insert(who(1), 5);
            goals.on_beat(who(1), 2, true);

            assert_eq!(goals.has_caught_up(who(1), &view), !is_wedged);
        }
    }

    #[test]
    fn only_messages_need_a_witness() {
        assert_eq!(standstill(&[Absent, Running, Restarted], true), Some(Excuse::WitnessLost));
        assert_eq!(standstill(&[Absent, Running, Restarted], false), None);
    }
}
