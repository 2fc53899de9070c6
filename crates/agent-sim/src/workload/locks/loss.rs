//! The cases in which a holder may lose its lock.

use super::Holder;
use crate::{
    judge::{Excuse, Fact, Impairment, Judge},
    millis, secs, trace,
};
use std::time::Duration;

const DEFAULT_TTL: Duration = secs(10);
/// A lock stays ordinary if it is granted this close to a failure.
const BEFORE_FAILURE: Duration = millis(500);
const AFTER_FAILURE: Duration = millis(2000);

/// Returns the excuse for a loss that the holder has just noticed.
pub(super) fn excuse(judge: &Judge, holder: &Holder, has_key: bool) -> Option<Excuse> {
    let machine = &holder.machine;
    let ttl = holder.request.ttl.unwrap_or(DEFAULT_TTL);
    // The slowest clock counts the time to live from here.
    let last_renewal = trace::now().saturating_sub(ttl * 10 / 9);

    // A holder outlasts a pause of 7.75 s of the default 10 s. It needs the other half of that to find the majority again.
    let is_cut_off = judge.time_cut_off(machine, last_renewal) >= ttl * 2 / 5;
    let has_left = judge.machines(&[Fact::AskedToLeave]).contains(machine);
    let cannot_observe = !has_key && judge.has_hit(machine, last_renewal, &[Fact::Removed]);

    let cases = [
        (is_cut_off, Excuse::HolderCutOff),
        (has_left, Excuse::AgentLeft),
        (is_ordinary(judge, holder) && has_lost_member(judge, holder), Excuse::NotYetAHold),
        (began_on_bad_disk(judge, holder), Excuse::HolderOnBadDisk),
        (cannot_observe, Excuse::CannotObserve),
        (has_two_failures(judge, last_renewal), Excuse::SecondFailure),
    ];
    let excuse = cases.into_iter().find_map(|(applies, excuse)| applies.then_some(excuse));
    excuse.or(judge.if_disks_lost(holder.granted))
}

fn is_ordinary(judge: &Judge, holder: &Holder) -> bool {
    let since = judge.since(holder.granted.saturating_sub(AFTER_FAILURE));
    let is_near_failure =
        since.iter().any(|it| it.fact.is_failure() && it.time <= holder.granted + BEFORE_FAILURE);
    is_near_failure && holder.request.ttl.is_none()
}

/// Whether the member that has granted the lock may have lost its place. The simulation does not know the member of an observer.
fn has_lost_member(judge: &Judge, holder: &Holder) -> bool {
    let Holder { machine, granted, is_on_member, .. } = holder;
    !is_on_member
        || judge.has_hit(machine, *granted, &[Fact::Crashed, Fact::Removed])
        || !judge.time_cut_off(machine, *granted).is_zero()
}

fn began_on_bad_disk(judge: &Judge, holder: &Holder) -> bool {
    judge.round().iter().any(|entry| {
        matches!(entry.fact, Fact::Impaired(Impairment::SlowDisk | Impairment::FullDisk))
            && entry.machine == holder.machine
            && entry.time <= holder.granted + BEFORE_FAILURE
    })
}

fn has_two_failures(judge: &Judge, since: Duration) -> bool {
    let mut failures = judge.since(since);
    failures.retain(|entry| entry.fact.is_failure());
    failures.iter().any(|entry| entry.machine != failures[0].machine)
}
