//! Each check fails on a history that breaks its promise.

use super::*;
use crate::{
    dice::Dice,
    fleet::{Fleet, Setup},
};
use std::time::UNIX_EPOCH;

const UNKNOWN_GAP: &str = "messages may be missing";

/// Returns the checks with one message, which `n0` has published.
fn published() -> Gossip {
    let gossip = Gossip::new(Judge::of_three(), Kind::Message, Setup::of(3));
    gossip.begin("n0");
    gossip
}

#[test]
fn refused_message_that_arrives_fails() {
    let gossip = published();
    gossip.writes.borrow_mut()[0].answer = Answer::Refused;

    gossip.note_read(0, "n1");
    gossip.judge.expect_violation("the refused Message/0 has arrived");
}

#[test]
fn same_copy_twice_fails_even_after_a_restart() {
    let gossip = published();
    gossip.on_copy("n1", 0, UNIX_EPOCH, None);
    gossip.judge.record("n1", Fact::Stopped);

    gossip.on_copy("n1", 0, UNIX_EPOCH, Some(UNIX_EPOCH));
    gossip.judge.expect_violation("a subscriber gets Message/0 twice");
}

#[test]
fn second_copy_fails_while_an_agent_has_the_first() {
    let gossip = published();
    let repeat = || gossip.on_copy("n1", 0, UNIX_EPOCH + secs(1), Some(UNIX_EPOCH));
    gossip.on_copy("n1", 0, UNIX_EPOCH, None);
    gossip.on_copy("n2", 0, UNIX_EPOCH, None);

    gossip.judge.record("n1", Fact::Crashed);
    repeat();
    gossip.judge.expect_violation("a subscriber gets Message/0 twice");

    gossip.judge.record("n2", Fact::Crashed);
    repeat();
    gossip.judge.expect_excuses(&[Excuse::FirstCopyForgotten]);
}

#[test]
fn missed_message_of_a_running_agent_fails() {
    let gossip = published();
    gossip.judge.record("n1", Fact::Crashed);

    gossip.check_missed("n2", "1 message is missing: published by n1 on this topic");
    gossip.judge.expect_excuses(&[Excuse::OnlyCopyLost]);
    gossip.check_missed("n2", "1 message is missing: published by n0 on this topic");
    gossip.judge.expect_violation("published by n0");
}

#[test]
fn gap_of_an_earlier_round_needs_a_restart_of_the_own_agent() {
    let gossip = published();
    let notice = "1 message is missing: published by n0 on this topic";
    gossip.judge.record("n0", Fact::Crashed);
    gossip.judge.record("n0", Fact::Started);
    trace::advance(secs(1));
    gossip.judge.begin_round();
    gossip.judge.record("n1", Fact::Crashed);

    gossip.check_missed("n1", notice);
    gossip.judge.expect_excuses(&[Excuse::EarlierGap]);
    gossip.check_missed("n2", notice);
    gossip.judge.expect_violation(notice);
}

#[test]
fn late_gap_needs_the_promotion_of_its_publisher() {
    let gossip = published();
    let notice = "1 message is missing: published by n0 on this topic";
    gossip.judge.record("n0", Fact::Crashed);
    gossip.judge.record("n0", Fact::Started);
    trace::advance(secs(1));
    gossip.judge.begin_round();

    gossip.judge.view(2, &["n0", "n1", "n2"]);
    gossip.check_missed("n1", notice);
    gossip.judge.expect_violation(notice);

    gossip.judge.view(3, &["n1", "n2"]);
    gossip.judge.view(4, &["n1", "n2", "n0"]);
    gossip.check_missed("n1", notice);
    gossip.judge.expect_excuses(&[Excuse::EarlierGap]);
}

#[test]
fn unknown_gap_after_a_single_restart_fails() {
    let gossip = published();
    gossip.judge.record("n1", Fact::Crashed);

    gossip.check_missed("n1", UNKNOWN_GAP);
    gossip.judge.expect_violation(UNKNOWN_GAP);
}

#[test]
fn unknown_gap_at_an_agent_that_has_kept_running_fails() {
    let gossip = published();
    gossip.judge.record("n0", Fact::Crashed);
    gossip.judge.record("n1", Fact::Crashed);

    gossip.check_missed("n1", UNKNOWN_GAP);
    gossip.judge.expect_excuses(&[]);
    gossip.check_missed("n2", UNKNOWN_GAP);
    gossip.judge.expect_violation(UNKNOWN_GAP);
}

#[test]
fn unknown_gap_just_after_an_orderly_restart_of_all_fails() {
    let restart = [Fact::AskedToStop, Fact::Stopped, Fact::Started];
    let judge_notice = |setup: Setup, facts: &[Fact], delay: Duration| {
        let gossip = Gossip::new(Judge::of_three(), Kind::Message, setup);
        for fact in facts {
            for machine in ["n0", "n1", "n2"] {
                gossip.judge.record(machine, *fact);
            }
        }

        trace::advance(delay);
        gossip.check_missed("n0", UNKNOWN_GAP);
        gossip.judge
    };

    let setup = Setup::of(3);
    judge_notice(setup, &restart, secs(1)).expect_violation(UNKNOWN_GAP);

    judge_notice(setup, &restart, secs(5)).expect_excuses(&[]);
    judge_notice(setup, &restart.repeat(2), secs(1)).expect_excuses(&[]);
    judge_notice(setup, &[Fact::Crashed, Fact::Started], secs(1)).expect_excuses(&[]);
    judge_notice(Setup { has_key: false, ..setup }, &restart, secs(1)).expect_excuses(&[]);
}

#[test]
fn subscriber_is_owed_a_notice_once_all_agents_have_ended() {
    let gossip = Gossip::new(Rc::new(Judge::new(true)), Kind::Message, Setup::of(2));
    let fleet = &mut Fleet::new(Setup::of(2), Dice::new(0));
    for machine in ["n0", "n1"] {
        gossip.judge.record(machine, Fact::Started);
    }
    fleet.wait(secs(1));
    gossip.begin("n0");

    for (machine, expected) in [("n0", false), ("n1", true)] {
        gossip.judge.record(machine, Fact::Crashed);
        assert_eq!(gossip.is_before_end_of_all(&gossip.writes.borrow()[0]), expected);
    }
}

#[test]
fn audit_fails_without_a_confirmed_write() {
    let setup = Setup::of(1);
    let mut fleet = Fleet::new(setup, Dice::new(0));
    fleet.start_all(&[0]);

    for kind in [Kind::Message, Kind::Value] {
        let gossip = Gossip::new(Rc::clone(&fleet.judge), kind, setup);
        let index = gossip.begin("n0");
        gossip.writes.borrow_mut()[index].answer = Answer::Confirmed(trace::now());

        fleet.run(0, async move {
            gossip.audit(&User::connect("n0".into(), setup, Dice::new(0)).await).await;
        });
        fleet.judge.expect_violation(&format!("the confirmed {kind:?}/0 is missing"));
    }
}

#[test]
fn confirmed_message_has_to_survive_one_crash() {
    let gossip = published();
    gossip.judge.record("n0", Fact::Crashed);
    assert_eq!(gossip.excuse_absence(0), None);

    gossip.judge.record("n1", Fact::Crashed);
    assert_eq!(gossip.excuse_absence(0), Some(Excuse::OnlyCopyLost));
}
