//! Each check fails on a history that breaks its promise.

use super::*;
use crate::{
    dice::Dice,
    fleet::{Fleet, Storage, TINY_STORES},
};

/// Returns the checks with two messages that are under way.
fn order(storage: Storage) -> Order {
    let order = Order::new(Judge::of_three(), Setup { storage, ..Setup::of(3) });
    order.begin(true);
    order.begin(true);
    order
}

#[test]
fn two_messages_at_one_position_fail() {
    let order = order(Storage::DataDir);
    order.check_position(0, 1);
    order.check_position(1, 1);
    order.judge.expect_violation("position 1 has the messages 0 and 1");
}

#[test]
fn one_message_at_two_positions_fails() {
    let order = order(Storage::DataDir);
    order.check_position(0, 1);
    order.check_position(0, 2);
    order.judge.expect_violation("the message 0 is at the positions 1 and 2");
}

#[test]
fn refusal_before_or_after_a_delivery_fails() {
    let order = order(Storage::DataDir);
    order.note_answer(0, Answer::Refused);
    order.check_position(0, 1);
    order.judge.expect_violation("the refused message 0 is delivered");

    order.check_position(1, 2);
    order.note_answer(1, Answer::Refused);
    order.judge.expect_violation("the delivered message 1 is refused");
}

#[test]
fn reader_that_repeats_or_skips_a_position_fails() {
    let order = order(Storage::DataDir);
    order.check_position(0, 1);

    order.check_sequence("n0", 2, 1);
    order.judge.expect_violation("a reader gets position 1 after 1");

    order.check_sequence("n0", 1, 2);
    order.check_skipped();
    order.judge.expect_violation("silently skipped position 1");
}

#[test]
fn loss_after_a_crash_of_all_fails_only_with_durable_logs() {
    for storage in [Storage::DataDir, Storage::Durable] {
        let order = order(storage);
        for machine in ["n0", "n1", "n2"] {
            order.judge.record(machine, Fact::Crashed);
        }
        order.judge.record("n0", Fact::AnnouncedLoss(7));

        order.check_announced_losses();
        if storage == Storage::Durable {
            order.judge.expect_violation("n0 has announced a loss after position 7");
        } else {
            order.judge.expect_excuses(&[Excuse::AnnouncedLoss]);
        }
    }
}

#[test]
fn message_may_be_gone_only_when_all_members_have_ended() {
    let order = order(Storage::DataDir);
    let message = order.messages.borrow()[0].clone();

    order.judge.record("n0", Fact::Crashed);
    order.judge.record("n1", Fact::Crashed);
    assert_eq!(order.excuse_absence(&message), None);

    order.judge.record("n2", Fact::Stopped);
    assert_eq!(order.excuse_absence(&message), Some(Excuse::MessagesNotOnDisk));
}

#[test]
fn audit_fails_without_a_confirmed_message() {
    let setup = Setup::of(1);
    let mut fleet = Fleet::new(setup, Dice::new(0));
    fleet.start_all(&[0]);

    let order = Order::new(Rc::clone(&fleet.judge), setup);
    order.note_answer(order.begin(false), Answer::Confirmed(trace::now()));
    fleet.run(0, async move {
        order.audit(&User::connect("n0".into(), setup, Dice::new(0)).await).await;
    });
    fleet.judge.expect_violation("the confirmed message 0 at None is gone");
}

#[test]
fn audit_of_a_durable_group_fails_without_an_old_message() {
    let setup = Setup { storage: Storage::Durable, limits: TINY_STORES, ..Setup::of(1) };
    let mut fleet = Fleet::new(setup, Dice::new(0));
    fleet.start_all(&[0]);

    let order = Order::new(Rc::clone(&fleet.judge), setup);
    order.note_answer(order.begin(false), Answer::Confirmed(trace::now()));
    order.check_position(order.begin(false), 500);
    fleet.run(0, async move {
        order.audit(&User::connect("n0".into(), setup, Dice::new(0)).await).await;
    });
    fleet.judge.expect_violation("the confirmed message 0 at None is gone");
}

#[test]
fn history_is_whole_while_all_its_disks_are_at_members() {
    assert!(!order(Storage::DataDir).has_whole_history());

    let order = order(Storage::Durable);
    order.judge.view(2, &["n0", "n1"]);
    assert!(!order.has_whole_history());
    order.judge.view(3, &["n0", "n1", "n2"]);
    assert!(order.has_whole_history());

    order.judge.lose_disk("n2");
    assert!(!order.has_whole_history());
}

#[test]
fn audit_fails_if_the_order_ends_early() {
    let setup = Setup::of(1);
    let mut fleet = Fleet::new(setup, Dice::new(0));
    fleet.start_all(&[0]);

    let order = Order::new(Rc::clone(&fleet.judge), setup);
    order.note_answer(order.begin(false), Answer::Confirmed(trace::now()));
    order.check_position(0, 1);
    fleet.run(0, async move {
        order.audit(&User::connect("n0".into(), setup, Dice::new(0)).await).await;
    });
    fleet.judge.expect_violation("cannot read up to position Some(1)");
}

#[test]
fn order_that_starts_again_fails() {
    let order = order(Storage::DataDir);
    order.on_reset();
    order.judge.expect_violation("the order starts again");
}
