//! Measures how long a machine could not renew its holds. "Outages" in `docs/lock-rules.md` has the rules.

use super::{Entry, Fact, Impairment, Judge, Names};
use crate::{manual::REMOVAL, secs, trace};
use std::{ops::Range, time::Duration};

/// Two outages count as one unless the agent has this time between them, to reconnect and to renew.
const RECOVERY: Duration = secs(2);
/// A connection has failed if it is silent for this time.
const SILENCE: Duration = secs(3);

/// One failure of the link between a machine that loses packets and a peer.
pub(crate) struct Silence {
    pub(crate) lossy: String,
    pub(crate) peer: String,
    pub(crate) began: Duration,
}

/// The machines that reach a majority.
pub(super) struct Connected {
    pub(super) at_all: Names,
    /// The machines that are not starved, and need no starved member for that.
    pub(super) without_stalls: Names,
}

impl Judge {
    pub(crate) fn record_stall(&self, lossy: &str, peer: &str, time: Range<Duration>) {
        self.stalls.borrow_mut().entry([lossy.into(), peer.into()]).or_default().push(time);
    }

    /// Returns the failures that lost packets have caused since this time.
    pub(crate) fn silences(&self, since: Duration) -> Vec<Silence> {
        let is_failure = |it: &&Range<Duration>| it.end > since && it.start + SILENCE <= it.end;

        let mut silences = Vec::new();
        for ([lossy, peer], stalls) in &*self.stalls.borrow() {
            for time in joined(stalls.iter().filter(is_failure).cloned(), Duration::ZERO) {
                silences.push(Silence {
                    lossy: lossy.clone(),
                    peer: peer.clone(),
                    began: time.start,
                });
            }
        }
        silences
    }

    /// Returns for how long the agent of a machine has reached no member of a majority, since this time.
    pub(crate) fn time_cut_off(&self, machine: &str, since: Duration) -> Duration {
        let cut_offs = self.times_when(|it| !it.without_stalls.contains(machine));
        cut_offs.iter().map(|time| length_since(time, since)).sum()
    }

    /// Returns whether only stalls have kept a machine from a majority at some point since this time.
    pub(crate) fn has_waited_for_stalls(&self, machine: &str, since: Duration) -> bool {
        let waits =
            |it: &Connected| it.at_all.contains(machine) && !it.without_stalls.contains(machine);
        self.times_when(waits).iter().any(|time| !length_since(time, since).is_zero())
    }

    /// Stalls begin no outage. They only prolong one, because a starved agent never runs for long enough to recover.
    pub(crate) fn longest_outage(&self, machine: &str, since: Duration) -> Duration {
        let mut causes = self.times_when(|it| !it.at_all.contains(machine));
        causes.extend(self.removals(machine));
        causes.retain(|time| !length_since(time, since).is_zero());

        let stalls = self.times_when(|it| !it.without_stalls.contains(machine));
        let outages = joined(causes.iter().cloned().chain(stalls), RECOVERY);

        let length = |cause: &Range<Duration>| {
            let outage = outages.iter().find(|it| it.contains(&cause.start))?;
            Some(length_since(&(cause.start..outage.end), since))
        };
        causes.iter().filter_map(length).max().unwrap_or_default()
    }

    fn times_when(&self, applies: impl Fn(&Connected) -> bool) -> Vec<Range<Duration>> {
        let mut times = Vec::new();
        let mut end = trace::now();

        for (start, connected) in self.connected.borrow().iter().rev() {
            if applies(connected) {
                times.push(*start..end);
            }
            end = *start;
        }
        times
    }

    /// Returns when renewals have waited for a member that had gone silent, to all or only to this machine.
    fn removals(&self, machine: &str) -> Vec<Range<Duration>> {
        use Impairment::{CutOff, Fading, FarEnd, FullDisk, SlowDisk, Starved};

        let entries = self.entries.borrow();
        let goes_silent = |it: &&Entry| match it.fact {
            Fact::Impaired(SlowDisk | FullDisk | Starved) => false,
            Fact::Impaired(CutOff | FarEnd | Fading) if it.machine == machine => true,
            fact => fact.is_failure() && it.is_member && it.machine != machine,
        };

        let wait = |failure: &Entry| {
            let removal =
                entries.iter().find(|it| it.fact == Fact::Removed && it.time > failure.time);
            failure.time..removal.map_or(trace::now(), |it| it.time).min(failure.time + REMOVAL)
        };
        entries.iter().filter(goes_silent).map(wait).collect()
    }
}

fn length_since(time: &Range<Duration>, since: Duration) -> Duration {
    time.end.saturating_sub(time.start.max(since))
}

/// Joins the times that are less than `gap` apart.
fn joined(times: impl Iterator<Item = Range<Duration>>, gap: Duration) -> Vec<Range<Duration>> {
    let mut times: Vec<_> = times.filter(|time| !time.is_empty()).collect();
    times.sort_by_key(|time| time.start);

    let mut joined = Vec::<Range<Duration>>::new();
    for time in times {
        match joined.last_mut() {
            Some(last) if time.start < last.end + gap => last.end = last.end.max(time.end),
            _ => joined.push(time),
        }
    }
    joined
}

mod tests {
    use super::*;

    /// Returns the longest outage of `n0` after these facts, each with the seconds that follow it.
    fn outage_after(facts: &[(&str, Fact, u64)]) -> u64 {
        let judge = Judge::of_three();
        let began = trace::now();

        for (machine, fact, seconds) in facts {
            judge.record(machine, *fact);
            trace::advance(secs(*seconds));
        }
        judge.longest_outage("n0", began).as_secs()
    }

    #[test]
    fn outages_add_up_only_without_a_renewal_between_them() {
        let crash = ("n0", Fact::Crashed, 4);
        assert_eq!(outage_after(&[crash, ("n0", Fact::Started, 1), crash]), 9);
        assert_eq!(outage_after(&[crash, ("n0", Fact::Started, 2), crash]), 4);
    }

    #[test]
    fn silent_member_counts_until_its_removal_is_due() {
        let frozen = Fact::Impaired(Impairment::Frozen);
        let slow_disk = Fact::Impaired(Impairment::SlowDisk);

        assert_eq!(outage_after(&[("n1", frozen, 9)]), 4);
        assert_eq!(outage_after(&[("n1", frozen, 3), ("n0", frozen, 5)]), 8);
        assert_eq!(outage_after(&[("n1", slow_disk, 3), ("n0", frozen, 5)]), 5);
        assert_eq!(outage_after(&[("n0", Fact::Impaired(Impairment::Fading), 9)]), 4);
    }

    #[test]
    fn stalls_count_only_after_another_failure() {
        let starved = |machine| (machine, Fact::Impaired(Impairment::Starved), 20);
        let crash = ("n2", Fact::Crashed, 9);

        assert_eq!(outage_after(&[starved("n0")]), 0);
        assert_eq!(outage_after(&[starved("n1"), starved("n2")]), 0);
        assert_eq!(outage_after(&[starved("n0"), crash]), 9);
        assert_eq!(outage_after(&[starved("n1"), crash]), 9);
        assert_eq!(outage_after(&[starved("n2"), crash]), 4);
    }
}
