//! Decides whether an unfit node does without a place (V15).

use super::{
    Message,
    plan::{Plan, SIZE_MIN, Voter},
    storage::can_witness,
};
use crate::{
    fitness::{Cause, Handicap},
    id::{Name, NodeId},
    time::Time,
};
use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;

/// A member repeats the report of its handicap with each heartbeat. It counts for this long.
const REPORT_LIFETIME: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Rest {
    /// Whether this node takes no place at present.
    pub(super) is_active: bool,
    /// Whether this node would be a member if it had not rested.
    pub(super) has_cost_place: bool,
    /// The handicap that each member has reported, and the time of its report.
    reports: BTreeMap<NodeId, (Handicap, Time)>,
}

impl Rest {
    pub(super) fn on_report(&mut self, member: NodeId, handicap: Handicap, now: Time) {
        self.reports.retain(|_, (_, time)| now.since(*time) < REPORT_LIFETIME);
        self.reports.insert(member, (handicap, now));
    }

    pub(super) fn reported(&self, member: NodeId, now: Time) -> Option<Handicap> {
        let (handicap, time) = self.reports.get(&member)?;
        (now.since(*time) < REPORT_LIFETIME).then_some(*handicap)
    }

    /// Whether the group is better off without a node that has this handicap: it goes on, and most of its members are much
    /// better. Otherwise each restart would cost a group of equally bad machines a member.
    ///
    /// Silence shows that a member is fit only if it `would_report` to this node.
    pub(super) fn helps(
        &self,
        own: Handicap,
        staying: &[Voter],
        would_report: impl Fn(NodeId) -> bool,
        now: Time,
    ) -> bool {
        let is_no_better = |voter: &Voter| {
            let id = voter.name.id();
            match self.reported(id, now) {
                Some(theirs) => Some(own.is_matched_by(theirs)),
                None => would_report(id).then_some(false),
            }
        };

        let known: Vec<bool> = staying.iter().filter_map(is_no_better).collect();
        let no_better = known.iter().filter(|it| **it).count();

        // Suppose A stops, and C, the witness, stalls through the ballot that would admit it (W4). B would be left alone,
        // and its failure would stop the group for as long as C rests.
        let fewest = if own.cause == Cause::Stalls { 2 } else { 1 };
        staying.len() >= fewest && 2 * no_better < known.len().max(1)
    }

    /// Whether the view can do without this member: most of its members stay, and report no handicap. Two members
    /// also need a witness, or the failure of the first one would stop the group.
    pub(super) fn can_spare(&self, me: &Name, plan: &Plan, staying: &[Voter], now: Time) -> bool {
        let is_fit = |it: &&Voter| it.name != *me && self.reported(it.name.id(), now).is_none();
        let fit: Vec<&Voter> = staying.iter().filter(is_fit).collect();

        let bears_failure = fit.len() >= SIZE_MIN || fit.iter().all(|it| can_witness(it.instance));
        2 * fit.len() > plan.voters.len() && bears_failure
    }
}

impl From<Handicap> for Message {
    fn from(Handicap { cause, delay }: Handicap) -> Self {
        match cause {
            Cause::SlowDisk => Self::SlowDisk(delay),
            Cause::CannotSave => Self::CannotSave,
            Cause::Stalls => Self::Stalled(delay),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        id::InstanceId,
        roles::{Storage, automatic, fixed},
        testing::name,
    };

    const STALLS: Handicap = Handicap { cause: Cause::Stalls, delay: Duration::from_secs(2) };

    fn voters(count: usize) -> Vec<Voter> {
        let instance = |node| automatic(InstanceId(node as u128), Storage::DataDir);
        (0..count).map(|node| Voter::new(name(node), instance(node), None)).collect()
    }

    fn with_stalls(members: &[usize]) -> Rest {
        let mut rest = Rest::default();
        for member in members {
            rest.on_report(name(*member).id(), STALLS, Time::ZERO);
        }
        rest
    }

    /// Returns whether the first of these members can go.
    fn can_spare(rest: &Rest, voters: &[Voter]) -> bool {
        let plan = Plan::new(1, 1, 1, Some(7), voters.to_vec());
        rest.can_spare(&name(0), &plan, voters, Time::ZERO)
    }

    #[test]
    fn member_goes_only_beside_a_fit_majority() {
        assert!(can_spare(&with_stalls(&[]), &voters(3)));
        assert!(can_spare(&with_stalls(&[1]), &voters(5)));

        assert!(!can_spare(&with_stalls(&[]), &voters(2)));
        assert!(!can_spare(&with_stalls(&[1]), &voters(4)));
    }

    #[test]
    fn member_stays_if_two_without_a_witness_would_remain() {
        for (members, can_go) in [(3, false), (4, true)] {
            let mut voters = voters(members);
            voters[1].instance = fixed(InstanceId(1), Storage::DataDir);
            assert_eq!(can_spare(&Rest::default(), &voters), can_go);
        }
    }

    #[test]
    fn observer_compares_itself_with_the_members_that_it_hears() {
        let helps = |stalling: &[usize], linked: usize| {
            let is_linked = |id| (0..linked).any(|member| name(member).id() == id);
            with_stalls(stalling).helps(STALLS, &voters(7), is_linked, Time::ZERO)
        };

        assert!(helps(&[], 0) && helps(&[], 1) && helps(&[0], 7));
        assert!(!helps(&[0], 1) && !helps(&[0, 1, 2, 3], 7));
    }
}
