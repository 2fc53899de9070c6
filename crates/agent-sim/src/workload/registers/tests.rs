//! The check finds planted faults, and excuses only what follows a loss of disks.

use super::*;
use crate::{
    fleet::{Fleet, Setup},
    judge::Excuse,
};

const NOT_LINEARIZABLE: &str = "the calls on register/0/a are not linearizable";

/// Sets a value on one machine around a partition, reads it on another one, and returns the judge of that history.
fn across_partition(plant: Option<Plant>, writer: usize, reader: usize) -> Rc<Judge> {
    let setup = Setup { plant, ..Setup::of(3) };
    let mut fleet = Fleet::new(setup, Dice::new(0));
    fleet.start_all(&[0, 1, 2]);

    let registers = Rc::new(Registers::new(Rc::clone(&fleet.judge), plant));
    let call = |fleet: &mut Fleet, at: usize, payload: Option<usize>| {
        let registers = Rc::clone(&registers);
        fleet.run(at, async move {
            let user = &mut User::connect(format!("n{at}"), setup, patient_dice()).await;
            let [topic, _] = registers.pair();
            match payload {
                Some(_) => _ = registers.change(user, &topic, payload, Condition::Always).await,
                None => registers.read(user, &topic).await,
            }
        });
    };

    call(&mut fleet, writer, Some(1));
    fleet.wait(secs(1));
    fleet.cut_off(&[0]);
    call(&mut fleet, writer, Some(2));
    call(&mut fleet, reader, None);

    registers.check();
    Rc::clone(&fleet.judge)
}

/// Returns dice that give the first call the longest time limit.
fn patient_dice() -> Dice {
    Dice::new((0..100).find(|seed| Dice::new(*seed).below(3) == 2).unwrap())
}

#[test]
fn local_read_fails() {
    across_partition(None, 1, 0).expect_excuses(&[]);
    across_partition(Some(Plant::LocalRead), 1, 0).expect_violation(NOT_LINEARIZABLE);
}

#[test]
fn confirmation_before_the_majority_fails() {
    across_partition(None, 0, 1).expect_excuses(&[]);
    across_partition(Some(Plant::EarlyCommit), 0, 1).expect_violation(NOT_LINEARIZABLE);
}

/// Returns the judge of a value that disappears, with these machines losing their disks before and after that.
fn lose_value(before: &[&str], after: &[&str]) -> Rc<Judge> {
    let registers = Registers::new(Judge::of_three(), None);
    let [topic, _] = registers.pair();
    let call = |request, value, lost: &[&str]| {
        let mut history = topic.history.borrow_mut();
        let index = history.begin("n0", request);
        history.end(index, Reply::Done(value));

        trace::advance(secs(1));
        for machine in lost {
            registers.judge.lose_disk(machine);
        }
    };

    let value = Stored { payload: 1, version: "v1".into() };
    call(Request::Change(Some(1), Condition::Always), Some(value), before);
    call(Request::Read, None, after);

    registers.check();
    registers.judge
}

#[test]
fn only_an_earlier_loss_of_most_disks_excuses_a_lost_value() {
    lose_value(&["n0", "n1"], &[]).expect_excuses(&[Excuse::DisksLost]);
    lose_value(&["n0"], &[]).expect_violation(NOT_LINEARIZABLE);
    lose_value(&[], &["n0", "n1"]).expect_violation(NOT_LINEARIZABLE);
}

#[test]
fn round_without_changes_fails() {
    let registers = Registers::new(Judge::of_three(), None);
    registers.check_enough();
    registers.judge.expect_violation("only 0 changes");
}
