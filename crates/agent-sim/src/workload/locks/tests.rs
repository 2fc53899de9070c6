//! Each check fails on a history that breaks its promise.

use super::*;
use crate::{judge::Impairment, workload::user::Answer};

fn locks() -> Locks {
    Locks::new(Judge::of_three(), Setup::of(3))
}

#[test]
fn writer_beside_a_reader_fails() {
    let locks = locks();
    let _readers = [1, 2].map(|fence| locks.on_grant("n0", READER, fence, None));
    locks.judge.expect_excuses(&[]);

    locks.on_grant("n1", WRITER, 3, None);
    locks.judge.expect_violation("n0 still holds the lock file");
}

#[test]
fn permit_that_is_taken_or_does_not_exist_fails() {
    let locks = locks();
    let _holder = locks.on_grant("n0", WORKER, 1, Some(0));

    locks.on_grant("n1", WORKER, 2, Some(0));
    locks.judge.expect_violation("n0 still holds the lock pool");
    locks.on_grant("n1", WORKER, 3, Some(2));
    locks.judge.expect_violation("has no permit");
}

#[test]
fn token_that_does_not_grow_fails() {
    let locks = locks();
    locks.on_grant("n0", READER, 7, None);
    locks.on_grant("n1", WRITER, 7, None);
    locks.judge.expect_violation("the token 7 of the lock file follows 7");
}

#[test]
fn loss_fails_until_the_agent_was_away_for_long() {
    for (request, survived) in [(WRITER, secs(7)), (SERVICE, secs(37))] {
        let locks = locks();
        let holder = locks.on_grant("n0", request, 1, None);
        trace::advance(secs(1));
        locks.judge.record("n0", Fact::Crashed);

        trace::advance(survived);
        locks.on_loss(&holder, "lost");
        locks.judge.expect_violation("lost");

        trace::advance(millis(10));
        locks.on_loss(&holder, "lost");
        locks.judge.expect_excuses(&[Excuse::HolderCutOff]);
    }
}

#[test]
fn outage_before_the_request_excuses_no_loss() {
    let locks = locks();
    let early = Request { asked: trace::now(), ..SERVICE };
    locks.judge.record("n0", Fact::Crashed);
    trace::advance(secs(40));
    locks.judge.record("n0", Fact::Started);
    let late = Request { asked: trace::now(), ..SERVICE };
    trace::advance(secs(1));

    locks.on_loss(&locks.on_grant("n0", early, 1, None), "lost");
    locks.judge.expect_excuses(&[Excuse::HolderCutOff]);
    locks.on_loss(&locks.on_grant("n0", late, 2, None), "lost");
    locks.judge.expect_violation("lost");
}

#[test]
fn failure_at_the_grant_excuses_only_the_holders_of_the_failed_member() {
    let locks = locks();
    let holders = [("n0", 1), ("n1", 2)].map(|(at, fence)| locks.on_grant(at, READER, fence, None));
    locks.judge.record("n0", Fact::Crashed);

    locks.on_loss(&holders[0], "lost");
    locks.judge.expect_excuses(&[Excuse::NotYetAHold]);
    locks.on_loss(&holders[1], "lost");
    locks.judge.expect_violation("lost");
}

#[test]
fn failure_of_the_only_other_member_excuses_a_new_holder() {
    let locks = locks();
    locks.judge.view(2, &["n0", "n1"]);
    let early = locks.on_grant("n0", READER, 1, None);
    trace::advance(secs(5));
    locks.judge.record("n1", Fact::Crashed);
    let late = locks.on_grant("n0", READER, 2, None);

    locks.on_loss(&late, "lost");
    locks.judge.expect_excuses(&[Excuse::NotYetAHold]);
    locks.on_loss(&early, "lost");
    locks.judge.expect_violation("lost");
}

#[test]
fn stop_excuses_only_the_holders_that_began_at_a_failure() {
    let locks = locks();
    let early = locks.on_grant("n0", READER, 1, None);
    trace::advance(secs(1));
    let late = locks.on_grant("n0", READER, 2, None);
    locks.judge.record("n1", Fact::Crashed);
    locks.judge.record("n0", Fact::AskedToStop);

    locks.on_loss(&late, "lost");
    locks.judge.expect_excuses(&[Excuse::NotYetAHold]);
    locks.on_loss(&early, "lost");
    locks.judge.expect_violation("lost");
}

/// Returns the judge of a loss on `n0`, after these facts before and after its grant.
fn loss_after(before: &[(&str, Fact)], after: &[(&str, Fact)], has_key: bool) -> Rc<Judge> {
    let locks = Locks::new(Judge::of_three(), Setup { has_key, ..Setup::of(3) });
    let tell = |facts: &[(&str, Fact)]| {
        for (machine, fact) in facts {
            locks.judge.record(machine, *fact);
        }
    };

    tell(before);
    trace::advance(secs(20));
    let holder = locks.on_grant("n0", WRITER, 1, None);
    trace::advance(secs(1));

    tell(after);
    locks.on_loss(&holder, "lost");
    locks.judge
}

#[test]
fn leave_excuses_only_the_holders_of_that_agent() {
    let leave = ("n0", Fact::AskedToLeave);
    loss_after(&[], &[leave], true).expect_excuses(&[Excuse::AgentLeft]);
    loss_after(&[leave, ("n0", Fact::Started)], &[], true).expect_violation("lost");
}

#[test]
fn slow_disk_excuses_only_the_holders_that_began_on_it() {
    let slow = ("n0", Fact::Impaired(Impairment::SlowDisk));
    loss_after(&[slow], &[], true).expect_excuses(&[Excuse::HolderOnBadDisk]);
    loss_after(&[], &[slow], true).expect_violation("lost");
}

#[test]
fn slow_member_excuses_only_a_new_holder_on_an_observer_at_its_removal() {
    let loss = |machine, request, removed_for: Option<u64>| {
        let locks = locks();
        locks.judge.record("n3", Fact::Started);
        locks.judge.record("n1", Fact::Impaired(Impairment::SlowDisk));
        trace::advance(secs(5));
        let holder = locks.on_grant(machine, Request { asked: trace::now(), ..request }, 1, None);

        if let Some(seconds) = removed_for {
            locks.judge.view(2, &["n0", "n2"]);
            trace::advance(secs(seconds));
        }
        locks.on_loss(&holder, "lost");
        locks.judge
    };

    loss("n3", WRITER, Some(1)).expect_excuses(&[Excuse::HolderOnBadDisk]);
    loss("n3", WRITER, None).expect_violation("lost");
    loss("n3", WRITER, Some(6)).expect_violation("lost");
    loss("n3", SERVICE, Some(1)).expect_violation("lost");
    loss("n0", WRITER, Some(1)).expect_violation("lost");
}

#[test]
fn silent_link_excuses_a_new_holder_at_its_end_before_the_view_is_printed() {
    let locks = locks();
    let holders = [("n0", 1), ("n2", 2)].map(|(at, fence)| locks.on_grant(at, READER, fence, None));
    locks.judge.record("n1", Fact::Impaired(Impairment::PacketLoss));
    locks.judge.record_stall("n1", "n2", trace::now()..trace::now() + secs(4));
    trace::advance(secs(4));

    locks.on_loss(&holders[1], "lost");
    locks.judge.expect_excuses(&[Excuse::NotYetAHold]);
    locks.on_loss(&holders[0], "lost");
    locks.judge.expect_violation("lost");
}

#[test]
fn stalls_of_another_member_excuse_no_holder() {
    let starved = |machine| [(machine, Fact::Impaired(Impairment::Starved))];
    loss_after(&starved("n0"), &[], true).expect_excuses(&[Excuse::NotYetAHold]);
    loss_after(&[], &starved("n0"), true).expect_excuses(&[Excuse::NotYetAHold]);
    loss_after(&starved("n1"), &[], true).expect_violation("lost");
}

#[test]
fn stop_beside_a_starved_member_excuses_only_new_holders() {
    let locks = locks();
    locks.judge.record("n1", Fact::Impaired(Impairment::Starved));
    trace::advance(secs(10));
    let early = locks.on_grant("n0", READER, 1, None);
    trace::advance(secs(6));
    let late = locks.on_grant("n0", READER, 2, None);
    locks.judge.record("n0", Fact::AskedToStop);

    locks.on_loss(&late, "lost");
    locks.judge.expect_excuses(&[Excuse::NotYetAHold]);
    locks.on_loss(&early, "lost");
    locks.judge.expect_violation("lost");
}

#[test]
fn starved_member_excuses_no_unrelated_loss() {
    let starved = ("n1", Fact::Impaired(Impairment::Starved));
    loss_after(&[], &[starved, ("n0", Fact::AskedToStop)], true).expect_violation("lost");

    let locks = locks();
    locks.judge.record(starved.0, starved.1);
    trace::advance(secs(20));
    let holder = locks.on_grant("n0", WRITER, 1, None);
    trace::advance(secs(1));
    locks.judge.record("n0", Fact::Crashed);
    trace::advance(secs(1));

    locks.on_loss(&holder, "lost");
    locks.judge.expect_violation("lost");
}

#[test]
fn starved_majority_excuses_a_new_holder() {
    let starved = ["n1", "n2"].map(|machine| (machine, Fact::Impaired(Impairment::Starved)));
    loss_after(&starved, &[], true).expect_excuses(&[Excuse::NotYetAHold]);
}

#[test]
fn stalls_alone_excuse_no_loss_of_a_hold() {
    let locks = locks();
    let holder = locks.on_grant("n0", WRITER, 1, None);
    trace::advance(secs(1));
    locks.judge.record("n0", Fact::Impaired(Impairment::Starved));

    trace::advance(secs(20));
    locks.on_loss(&holder, "lost");
    locks.judge.expect_violation("lost");
}

#[test]
fn starved_observer_needs_a_starved_majority_for_an_excuse() {
    let loss_on_observer = |starved: &[&str]| {
        let locks = locks();
        locks.judge.record("n3", Fact::Started);
        let holder = locks.on_grant("n3", WRITER, 1, None);
        trace::advance(secs(20));

        for machine in starved {
            locks.judge.record(machine, Fact::Impaired(Impairment::Starved));
        }
        trace::advance(secs(20));
        locks.on_loss(&holder, "lost");
        locks.judge
    };

    loss_on_observer(&["n0", "n1", "n3"]).expect_excuses(&[Excuse::ObserverAmongStalls]);
    loss_on_observer(&["n0", "n3"]).expect_violation("lost");
    loss_on_observer(&["n0", "n1"]).expect_violation("lost");
}

#[test]
fn stop_of_a_starved_agent_needs_another_starved_member_for_an_excuse() {
    let loss_at_stop = |starved: &[&str]| {
        let locks = locks();
        let holder = locks.on_grant("n0", WRITER, 1, None);
        trace::advance(secs(20));

        for machine in starved {
            locks.judge.record(machine, Fact::Impaired(Impairment::Starved));
        }
        trace::advance(secs(20));
        locks.judge.record("n0", Fact::HandedOver);
        locks.on_loss(&holder, "lost");
        locks.judge
    };

    loss_at_stop(&["n0", "n1"]).expect_excuses(&[Excuse::StopAmongStalls]);
    loss_at_stop(&["n0"]).expect_violation("lost");
    loss_at_stop(&["n1"]).expect_violation("lost");
}

#[test]
fn removal_excuses_a_holder_only_without_a_key() {
    let removal = [("n0", Fact::Removed)];
    loss_after(&[], &removal, false).expect_excuses(&[Excuse::CannotObserve]);
    loss_after(&[], &removal, true).expect_violation("lost");
}

#[test]
fn second_failure_has_to_hit_another_machine() {
    let crashes = |machines: [&'static str; 2]| machines.map(|it| (it, Fact::Crashed));
    loss_after(&[], &crashes(["n1", "n2"]), true).expect_excuses(&[Excuse::SecondFailure]);
    loss_after(&[], &crashes(["n0", "n1"]), true).expect_violation("lost");
}

#[test]
fn fading_machine_excuses_a_holder_only_with_its_second_link() {
    let link = ("n1", Fact::Impaired(Impairment::Fading));
    loss_after(&[], &[link, link], true).expect_excuses(&[Excuse::RepeatedFailure]);
    loss_after(&[link], &[link], true).expect_violation("lost");
}

#[test]
fn packet_loss_excuses_a_holder_only_if_it_silences_a_member_twice() {
    let loss_after_stalls = |machine, stalls: &[u64]| {
        let locks = locks();
        let holder = locks.on_grant("n0", WRITER, 1, None);
        trace::advance(secs(1));
        locks.judge.record(machine, Fact::Impaired(Impairment::PacketLoss));

        for seconds in stalls {
            locks.judge.record_stall(machine, "n2", trace::now()..trace::now() + secs(*seconds));
            trace::advance(secs(*seconds));
        }
        locks.on_loss(&holder, "lost");
        locks.judge
    };

    loss_after_stalls("n1", &[3, 3]).expect_excuses(&[Excuse::RepeatedFailure]);
    loss_after_stalls("n1", &[1, 1, 6]).expect_violation("lost");
    loss_after_stalls("n3", &[3, 3]).expect_violation("lost");
}

#[test]
fn crash_of_an_observer_excuses_only_its_own_new_holders_and_only_for_a_lease() {
    let locks = locks();
    locks.judge.record("n3", Fact::Started);
    trace::advance(secs(20));
    let [own, other] = [("n3", 1), ("n0", 2)].map(|(at, it)| locks.on_grant(at, READER, it, None));
    locks.judge.record("n3", Fact::Crashed);
    locks.judge.record("n3", Fact::Started);
    locks.judge.record("n0", Fact::AskedToStop);

    locks.on_loss(&own, "lost");
    locks.judge.expect_excuses(&[Excuse::NotYetAHold]);
    locks.on_loss(&other, "lost");
    locks.judge.expect_violation("lost");

    trace::advance(secs(6));
    locks.on_loss(&own, "lost");
    locks.judge.expect_violation("lost");
}

#[test]
fn break_stops_only_holders_of_its_lock_that_overlap() {
    let locks = locks();
    let reason = format!("it was broken by {} on n1", locks.begin_break("file"));
    let stop = |request, fence| locks.on_loss(&locks.on_grant("n0", request, fence, None), &reason);

    stop(READER, 1);
    stop(READER, 2);
    locks.judge.expect_excuses(&[]);

    stop(WRITER, 3);
    locks.judge.expect_violation("successive holders of file");
    stop(SERVICE, 1);
    locks.judge.expect_violation("without a call");
}

#[test]
fn holder_that_outlasts_a_confirmed_break_fails() {
    let locks = locks();
    let holder = locks.on_grant("n0", WRITER, 1, None);
    locks.end_break(locks.begin_break("file"), Answer::Confirmed(trace::now()));

    trace::advance(secs(10));
    locks.check_not_broken(&holder);
    locks.judge.expect_excuses(&[]);

    trace::advance(secs(2));
    locks.check_not_broken(&holder);
    locks.judge.expect_violation("has outlasted a break");
}
