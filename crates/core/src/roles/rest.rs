//! Decides whether an unfit node does without a place (V15).

use super::{
    Message,
    plan::{Plan, SIZE_MIN, Voter},
    storage::{can_witness, storage_of},
};
use crate::{
    disk::SLOW,
    fitness::{Cause, Handicap},
    id::{Name, NodeId},
    time::Time,
};
use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;

/// A member repeats the report of its handicap with each heartbeat. It counts for this long.
const REPORT_LIFETIME: Duration = Duration::from_secs(10);
/// A member with a full disk that has not given up its place within this time counts as staying.
const YIELD_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Rest {
    /// Whether this node takes no place at present.
    pub(super) is_active: bool,
    /// Whether this node would be a member if it had not rested.
    pub(super) has_cost_place: bool,
    /// The handicap that each member has reported, and the time of its report.
    reports: BTreeMap<NodeId, (Handicap, Time)>,
    /// The first report of each member whose disk is full. These and their reports include this node.
    full_since: BTreeMap<NodeId, Time>,
}

impl Rest {
    pub(super) fn on_report(&mut self, member: NodeId, handicap: Handicap, now: Time) {
        self.reports.retain(|_, (_, time)| now.since(*time) < REPORT_LIFETIME);
        self.full_since.retain(|member, _| self.reports.contains_key(member));
        self.reports.insert(member, (handicap, now));
    }

    pub(super) fn on_disk_report(&mut self, member: NodeId, is_full: bool, now: Time) {
        if is_full {
            self.on_report(member, Handicap::FULL_DISK, now);
            self.full_since.entry(member).or_insert(now);
        } else if self.full_since.remove(&member).is_some() {
            self.reports.remove(&member);
        }
    }

    pub(super) fn knows_full_disk(&self, now: Time) -> bool {
        self.full_since.keys().any(|member| self.reported(*member, now).is_some())
    }

    /// Returns the members with full disks that cannot give up their places, or have not done so in time.
    pub(super) fn full_members(&self, plan: &Plan, staying: &[Voter], now: Time) -> Vec<Name> {
        let is_full = |it: &&Voter| self.reported(it.name.id(), now) == Some(Handicap::FULL_DISK);
        let will_go = |it: &Voter| {
            let is_automatic = storage_of(it.instance).is_some();
            let since = self.full_since.get(&it.name.id());
            let is_overdue = since.is_some_and(|since| now.since(*since) >= YIELD_TIMEOUT);

            is_automatic && !is_overdue && self.can_spare(&it.name, plan, staying, now)
        };

        staying.iter().filter(is_full).filter(|it| !will_go(it)).map(|it| it.name.clone()).collect()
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
        me: NodeId,
        own: Handicap,
        (plan, staying): (&Plan, &[Voter]),
        would_report: impl Fn(NodeId) -> bool,
        now: Time,
    ) -> bool {
        let is_no_better = |voter: &Voter| {
            let id = voter.name.id();
            match self.reported(id, now).filter(|_| id != me) {
                Some(theirs) => Some(own.is_matched_by(theirs)),
                None => would_report(id).then_some(false),
            }
        };

        let known: Vec<bool> = staying.iter().filter_map(is_no_better).collect();
        let no_better = known.iter().filter(|it| **it).count();

        // Suppose A stops, and C, the witness, stalls through the ballot that would admit it (W4). B would be left alone,
        // and its failure would stop the group for as long as C rests.
        let gets_witness = |it: &Voter| plan.absent.has_witness || can_witness(it.instance);
        let are_enough = own.cause != Cause::Stalls || bear_failure(staying.iter(), gets_witness);
        !staying.is_empty() && are_enough && 2 * no_better < known.len().max(1)
    }

    /// Whether the lease needs a member that stalls, or the group will remove one that stalls or has a slow disk. That view
    /// change may wait for a slow member, and no lease is renewed meanwhile. A member that stalls and stays is no risk
    /// beside a steady majority.
    pub(super) fn is_lease_at_risk(&self, plan: &Plan, now: Time) -> bool {
        let slowed_by = |cause| {
            plan.voters.iter().filter(move |voter| {
                let handicap = self.reported(voter.name.id(), now);
                handicap.is_some_and(|it| it.cause == cause && it.delay >= SLOW)
            })
        };
        let will_go =
            |it: &Voter| it.is_automatic() && self.can_spare(&it.name, plan, &plan.voters, now);

        2 * slowed_by(Cause::Stalls).count() >= plan.voters.len()
            || slowed_by(Cause::Stalls).chain(slowed_by(Cause::SlowDisk)).any(will_go)
    }

    /// Whether the view can do without this member: most of its members stay, report no handicap, and bear a failure.
    pub(super) fn can_spare(&self, me: &Name, plan: &Plan, staying: &[Voter], now: Time) -> bool {
        let is_fit = |it: &&Voter| it.name != *me && self.reported(it.name.id(), now).is_none();
        let fit: Vec<&Voter> = staying.iter().filter(is_fit).collect();

        // The member would stay on as their witness, even without a disk (W7).
        2 * fit.len() > plan.voters.len() && bear_failure(fit.into_iter(), Voter::is_automatic)
    }
}

/// Whether these members continue after the failure of any one of them. Two need a witness for that.
fn bear_failure<'a>(
    mut members: impl ExactSizeIterator<Item = &'a Voter>,
    gets_witness: impl Fn(&Voter) -> bool,
) -> bool {
    let count = members.len();
    count >= SIZE_MIN || (count == 2 && members.all(gets_witness))
}

impl From<Handicap> for Message {
    fn from(Handicap { cause, delay }: Handicap) -> Self {
        match cause {
            Cause::SlowDisk => Self::SlowDisk(delay),
            Cause::CannotSave => Self::CannotSave,
            Cause::FullDisk => Self::FullDisk(true),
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
    fn full_member_stops_the_senders_only_if_it_stays() {
        let voters = voters(3);
        let plan = Plan::new(1, 1, 1, Some(7), voters.clone());
        let mut rest = Rest::default();
        let mut report = |member, is_full, second| {
            let now = Time::ZERO + Duration::from_secs(second);
            rest.on_disk_report(name(member).id(), is_full, now);
            rest.full_members(&plan, &voters, now)
        };

        assert_eq!(report(0, true, 0), []);
        assert_eq!(report(1, true, 1), [name(0), name(1)]);
        assert_eq!(report(1, false, 2), []);

        assert_eq!([9, 18].map(|second| report(0, true, second)), [[], []]);
        assert_eq!(report(0, true, 20), [name(0)]);
    }

    #[test]
    fn observer_compares_itself_with_the_members_that_it_hears() {
        let helps = |stalling: &[usize], linked: usize| {
            let is_linked = |id| (0..linked).any(|member| name(member).id() == id);
            let plan = Plan::new(1, 1, 1, Some(7), voters(7));
            with_stalls(stalling).helps(
                name(7).id(),
                STALLS,
                (&plan, &plan.voters),
                is_linked,
                Time::ZERO,
            )
        };

        assert!(helps(&[], 0) && helps(&[], 1) && helps(&[0], 7));
        assert!(!helps(&[0], 1) && !helps(&[0, 1, 2, 3], 7));
    }
}
