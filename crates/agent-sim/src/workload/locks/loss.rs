//! The cases in which a holder may lose its lock.

use super::Holder;
use crate::{
    fleet::Setup,
    judge::{Entry, Excuse, Fact, Impairment, Judge, Silence},
    manual::{DEFAULT_TTL, OUTAGE_MARGIN, on_fastest_clock, on_slowest_clock},
    millis, trace,
};
use std::{collections::BTreeSet, time::Duration};

/// A lock stays ordinary if it is granted this close to a failure.
const BEFORE_FAILURE: Duration = millis(500);
const AFTER_FAILURE: Duration = millis(2000);
/// The holder of an ordinary lock notices within a lease that its member is gone, by the slowest clock.
const LEASE: Duration = millis(5600);

/// Returns the excuse for a loss that the holder has just noticed.
pub(super) fn excuse(judge: &Judge, holder: &Holder, setup: Setup) -> Option<Excuse> {
    let machine = &holder.machine;
    let ttl = holder.request.ttl.unwrap_or(DEFAULT_TTL);
    let last_renewal = trace::now().saturating_sub(on_slowest_clock(ttl));

    let survived = ttl.saturating_sub(OUTAGE_MARGIN);
    let survived = if setup.has_wrong_clocks { on_fastest_clock(survived) } else { survived };
    // The time to live begins with the request at the earliest, so an earlier outage has used up none of it.
    let outage = judge.longest_outage(machine, last_renewal.max(holder.request.asked));
    let cannot_observe = !setup.has_key && judge.has_hit(machine, last_renewal, &[Fact::Removed]);

    let cases = [
        (outage > survived, Excuse::HolderCutOff),
        (has_left(judge, holder), Excuse::AgentLeft),
        (is_ordinary(judge, holder) && has_lost_member(judge, holder), Excuse::NotYetAHold),
        (began_in_stall(judge, holder), Excuse::NotYetAHold),
        (stopped_beside_stalls(judge, holder), Excuse::NotYetAHold),
        (observes_among_stalls(judge, machine, last_renewal), Excuse::ObserverAmongStalls),
        (stops_among_stalls(judge, machine, last_renewal), Excuse::StopAmongStalls),
        (began_on_bad_disk(judge, holder), Excuse::HolderOnBadDisk),
        (began_on_slow_member(judge, holder), Excuse::HolderOnBadDisk),
        (cannot_observe, Excuse::CannotObserve),
        (has_two_other_failures(judge, machine, last_renewal), Excuse::SecondFailure),
        (has_repeated_failure(judge, machine, last_renewal), Excuse::RepeatedFailure),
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

/// Whether the lock was granted around a failure that keeps it from becoming a hold, and that has not ended since.
fn is_ordinary(judge: &Judge, holder: &Holder) -> bool {
    let mut since = judge.since(holder.granted.saturating_sub(AFTER_FAILURE));
    since.extend(judge.silences(holder.granted).into_iter().map(|silence| Entry {
        time: silence.began,
        is_member: judge.was_member_since(&silence.lossy, silence.began),
        machine: silence.lossy,
        fact: Fact::Impaired(Impairment::PacketLoss),
    }));
    let is_near = |it: &&Entry| it.fact.is_failure() && it.time <= holder.granted + BEFORE_FAILURE;

    let still_matters = |failure: &Entry| {
        let began = failure.time.max(holder.granted);
        let is_repair = |it: &Entry| it.fact == Fact::Healed && failure.fact != Fact::Crashed;
        let is_end = |it: &&Entry| (it.fact == Fact::NewView || is_repair(it)) && it.time > began;

        if failure.is_member {
            since.iter().find(is_end).is_none_or(|end| trace::now() <= end.time + LEASE)
        } else {
            // No hold waits for an observer, except its own.
            failure.machine == holder.machine && trace::now() <= began + LEASE
        }
    };
    holder.request.ttl.is_none() && since.iter().filter(is_near).any(still_matters)
}

/// Whether the member that has granted the lock may have lost its place. The simulation does not know the member of an observer.
fn has_lost_member(judge: &Judge, holder: &Holder) -> bool {
    let Holder { machine, granted, is_on_member, .. } = holder;
    // An agent that cannot save ends its locks a moment before it exits.
    let ends =
        [Fact::Crashed, Fact::Removed, Fact::AskedToStop, Fact::Impaired(Impairment::FullDisk)];

    // One end of a broken link has to go, and can learn that before any member prints the view.
    let broken_links =
        [Impairment::CutOff, Impairment::FarEnd, Impairment::Fading].map(Fact::Impaired);
    let before_grant = granted.saturating_sub(AFTER_FAILURE);
    let breaks_link =
        |it: &Silence| it.peer == *machine && judge.was_member_since(&it.lossy, it.began);

    !is_on_member
        || judge.has_hit(machine, before_grant, &broken_links)
        || judge.silences(before_grant).iter().any(breaks_link)
        || judge.has_hit(machine, *granted, &ends)
        || !judge.time_cut_off(machine, *granted).is_zero()
        || lacks_only_partner(judge, machine, before_grant)
}

/// Whether the other one of two members has failed. A witness extends no lease until it has replaced that member.
fn lacks_only_partner(judge: &Judge, machine: &str, since: Duration) -> bool {
    let hits_partner =
        |it: &Entry| it.fact.is_failure() && it.machine != machine && judge.is_member(&it.machine);
    judge.member_count() == 2 && judge.since(since).iter().any(hits_partner)
}

/// Whether the first lease of an ordinary lock has run out, because its own agent, the member that has granted it, or the majority stalls.
fn began_in_stall(judge: &Judge, holder: &Holder) -> bool {
    let Holder { machine, granted, is_on_member, .. } = holder;
    let needs_others = !is_on_member || judge.has_waited_for_stalls(machine, *granted);
    let is_needed = |it: &String| needs_others && judge.was_member_since(it, *granted);

    holder.request.ttl.is_none()
        && trace::now() <= *granted + LEASE
        && judge.starved_since(*granted).iter().any(|it| it == machine || is_needed(it))
}

/// Whether the agent was asked to stop while an ordinary lock still waited for a starved member, to become a hold.
fn stopped_beside_stalls(judge: &Judge, holder: &Holder) -> bool {
    let Holder { machine, granted, .. } = holder;
    let is_early_stop = |it: &Entry| {
        it.fact == Fact::AskedToStop && it.machine == *machine && it.time <= *granted + LEASE
    };
    let starves_member = |it: &Entry| {
        it.fact == Fact::Impaired(Impairment::Starved)
            && judge.was_member_since(&it.machine, *granted)
    };

    holder.request.ttl.is_none()
        && judge.since(*granted).iter().any(is_early_stop)
        && at_grant(judge, holder).iter().any(starves_member)
}

/// Whether a starved observer depends on a starved majority. A renewal then waits for a stall at each of its four steps.
fn observes_among_stalls(judge: &Judge, machine: &str, since: Duration) -> bool {
    let starved = judge.starved_since(since);
    let starved_members = starved.iter().filter(|it| judge.is_member(it)).count();

    !judge.is_member(machine)
        && starved.iter().any(|it| it == machine)
        && 2 * starved_members > judge.member_count()
}

/// Whether a starved agent has stopped while its renewals also waited for another starved member. These outages add up.
fn stops_among_stalls(judge: &Judge, machine: &str, since: Duration) -> bool {
    let starved = judge.starved_since(since);

    judge.has_hit(machine, since, &[Fact::HandedOver])
        && starved.contains(machine)
        && starved.iter().any(|it| it != machine && judge.was_member_since(it, since))
}

fn began_on_bad_disk(judge: &Judge, holder: &Holder) -> bool {
    // A hold waits for all disks, and an ordinary lock ends with its agent.
    let agent_stops = judge.has_hit(&holder.machine, holder.granted, &[Fact::AskedToStop]);

    at_grant(judge, holder).iter().any(|entry| {
        matches!(entry.fact, Fact::Impaired(Impairment::SlowDisk | Impairment::FullDisk))
            && (entry.machine == holder.machine || agent_stops)
    })
}

/// Whether an observer has got an ordinary lock beside a member with a slow disk, and the group has just removed that member.
/// The simulation does not know the member of an observer.
fn began_on_slow_member(judge: &Judge, holder: &Holder) -> bool {
    let recently = holder.granted.max(trace::now().saturating_sub(LEASE));
    let is_slow_and_removed = |it: &Entry| {
        it.fact == Fact::Impaired(Impairment::SlowDisk)
            && judge.has_hit(&it.machine, recently, &[Fact::Removed])
    };

    !holder.is_on_member
        && holder.request.ttl.is_none()
        && at_grant(judge, holder).iter().any(is_slow_and_removed)
}

/// Returns what has happened between the last repair before the grant, and a moment after the grant.
fn at_grant(judge: &Judge, holder: &Holder) -> Vec<Entry> {
    let is_repair = |entry: &Entry| entry.fact == Fact::Healed && entry.time <= holder.granted;

    let unrepaired = judge.round().into_iter().rev().take_while(|it| !is_repair(it));
    unrepaired.filter(|entry| entry.time <= holder.granted + BEFORE_FAILURE).collect()
}

fn has_two_other_failures(judge: &Judge, machine: &str, since: Duration) -> bool {
    let mut failures = judge.since(since);
    failures.retain(|entry| entry.fact.is_failure() && entry.machine != machine);
    failures.iter().any(|entry| entry.machine != failures[0].machine)
}

/// Whether the bad network of one member has broken or silenced its links at least twice since this time.
fn has_repeated_failure(judge: &Judge, holder: &str, since: Duration) -> bool {
    let was_member = |it: &str| judge.was_member_since(it, since);

    let mut silences = judge.silences(since);
    silences.retain(|it| it.peer == holder || was_member(&it.peer));
    let mut faded = judge.since(since);
    faded.retain(|entry| entry.fact == Fact::Impaired(Impairment::Fading));

    let failed = silences.iter().map(|it| &it.lossy).chain(faded.iter().map(|it| &it.machine));
    let mut seen = BTreeSet::new();
    failed.filter(|it| was_member(it)).any(|member| !seen.insert(member))
}
