//! The cases in which a holder may lose its lock.

use super::Holder;
use crate::{
    judge::{Entry, Excuse, Fact, Impairment, Judge},
    millis, secs, trace,
};
use std::time::Duration;

const DEFAULT_TTL: Duration = secs(10);
/// A lock stays ordinary if it is granted this close to a failure.
const BEFORE_FAILURE: Duration = millis(500);
const AFTER_FAILURE: Duration = millis(2000);
/// The holder of an ordinary lock notices within a lease that its member is gone, by the slowest clock.
const LEASE: Duration = millis(5600);

/// Returns the excuse for a loss that the holder has just noticed.
pub(super) fn excuse(judge: &Judge, holder: &Holder, has_key: bool) -> Option<Excuse> {
    let machine = &holder.machine;
    let ttl = holder.request.ttl.unwrap_or(DEFAULT_TTL);
    // The slowest clock counts the time to live from here.
    let last_renewal = trace::now().saturating_sub(ttl * 10 / 9);

    // By default, a holder waits 7.75 s for a renewal. After an outage of 4 s, reconnecting and a view change can take the rest.
    let is_cut_off = judge.time_cut_off(machine, last_renewal) >= ttl * 2 / 5;
    let cannot_observe = !has_key && judge.has_hit(machine, last_renewal, &[Fact::Removed]);

    let cases = [
        (is_cut_off, Excuse::HolderCutOff),
        (has_left(judge, holder), Excuse::AgentLeft),
        (is_ordinary(judge, holder) && has_lost_member(judge, holder), Excuse::NotYetAHold),
        (began_on_bad_disk(judge, holder), Excuse::HolderOnBadDisk),
        (cannot_observe, Excuse::CannotObserve),
        (has_two_other_failures(judge, machine, last_renewal), Excuse::SecondFailure),
        (has_repeated_failure(judge, last_renewal), Excuse::RepeatedFailure),
    ];
    let excuse = cases.into_iter().find_map(|(applies, excuse)| applies.then_some(excuse));
    excuse.or(judge.if_disks_lost(holder.granted))
}

fn has_left(judge: &Judge, holder: &Holder) -> bool {
    let mut entries = judge.round();
    entries.retain(|entry| entry.machine == holder.machine);

    // An earlier agent of its machine does not count.
    let is_start = |entry: &&Entry| entry.fact == Fact::Started && entry.time <= holder.granted;
    entries.iter().rev().take_while(|it| !is_start(it)).any(|it| it.fact == Fact::AskedToLeave)
}

/// Whether the lock was granted around a failure, and the next view has not made it a hold since.
fn is_ordinary(judge: &Judge, holder: &Holder) -> bool {
    let since = judge.since(holder.granted.saturating_sub(AFTER_FAILURE));
    let is_near = |it: &&Entry| it.fact.is_failure() && it.time <= holder.granted + BEFORE_FAILURE;
    let Some(failure) = since.iter().rfind(is_near) else { return false };

    let ordinary_from = failure.time.max(holder.granted);
    let next_view = since.iter().find(|it| it.fact == Fact::NewView && it.time > ordinary_from);
    holder.request.ttl.is_none() && next_view.is_none_or(|view| trace::now() <= view.time + LEASE)
}

/// Whether the member that has granted the lock may have lost its place. The simulation does not know the member of an observer.
fn has_lost_member(judge: &Judge, holder: &Holder) -> bool {
    let Holder { machine, granted, is_on_member, .. } = holder;
    !is_on_member
        || judge.has_hit(machine, *granted, &[Fact::Crashed, Fact::Removed, Fact::AskedToStop])
        || !judge.time_cut_off(machine, *granted).is_zero()
}

fn began_on_bad_disk(judge: &Judge, holder: &Holder) -> bool {
    let is_repair = |entry: &&Entry| entry.fact == Fact::Healed && entry.time <= holder.granted;
    // A hold waits for all disks, and an ordinary lock ends with its agent.
    let agent_stops = judge.has_hit(&holder.machine, holder.granted, &[Fact::AskedToStop]);

    judge.round().iter().rev().take_while(|it| !is_repair(it)).any(|entry| {
        matches!(entry.fact, Fact::Impaired(Impairment::SlowDisk | Impairment::FullDisk))
            && (entry.machine == holder.machine || agent_stops)
            && entry.time <= holder.granted + BEFORE_FAILURE
    })
}

fn has_two_other_failures(judge: &Judge, machine: &str, since: Duration) -> bool {
    let mut failures = judge.since(since);
    failures.retain(|entry| entry.fact.is_failure() && entry.machine != machine);
    failures.iter().any(|entry| entry.machine != failures[0].machine)
}

/// Whether a member has been losing packets since this time, or a fading link has been one of several failures.
fn has_repeated_failure(judge: &Judge, since: Duration) -> bool {
    let mut failures = judge.since(since);
    failures.retain(|entry| entry.fact.is_failure());
    let has_faded = failures.iter().any(|it| it.fact == Fact::Impaired(Impairment::Fading));

    let was_member = |it: &str| judge.is_member(it) || judge.has_hit(it, since, &[Fact::Removed]);
    let lossy = judge.impaired_since(since, Impairment::PacketLoss);
    (has_faded && failures.len() > 1) || lossy.iter().any(|machine| was_member(machine))
}
