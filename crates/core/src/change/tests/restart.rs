//! Restarted members with the record of an earlier instance (V6), and their reports (V5).

use super::*;
use crate::testing::view_with;
use crate::view::{INSTANCES_MAX, Record, Saved};

/// The record of instance 0 of p1, in a view of five.
fn record() -> Record {
    Record::of(GROUP_ID, [instance_id(0)].into(), first(5))
}

/// Instance 100 of p1, started with this record.
fn restarted(mutation: Option<Mutation>, record: Record) -> Driver<Idle> {
    let mut p1 = Driver { mutation, ..Driver::of(machine(0, 100)) };
    p1.handle(Input::Start(Some(Saved::from(record).into())));
    p1
}

/// The promise of a member of five that has no memory of the view.
fn without_memory(from: usize, instance: usize) -> InputOf<Idle> {
    promise_with(from, 1, Report { order: None, lock: None, ..idle_report(5, instance) })
}

#[test]
fn stored_votes_bind_the_next_instance() {
    let promised = ballot(3, 1);
    let accepted = (ballot(3, 1), second(5));
    let record = Record { promised: Some(promised), accepted: Some(accepted.clone()), ..record() };
    let answer = |mutation, round| {
        let mut p1 = restarted(mutation, record.clone());
        sent(p1.handle(prepare(round, 2))).next().unwrap().1
    };

    assert_eq!(answer(None, 2), Body::Refuse { promised });
    assert!(matches!(answer(None, 4), Body::Promise { accepted: Some(it), .. } if *it == accepted));

    let forgotten = answer(Some(Mutation::RestartForgets), 2);
    assert!(matches!(forgotten, Body::Promise { accepted: None, .. }));
}

/// Instances 7 and 8 asked to join, and ended before they learned the result. The view that lists
/// instance 7 waits for the current one.
#[test]
fn view_may_list_any_earlier_instance() {
    let record = Record::of(GROUP_ID, [0, 7, 8].map(instance_id).into(), first(3));
    // Instance 0 has acknowledged messages, which this one does not remember.
    let record = Record { ceiling: 1, ..record };

    let mut value = Value::first(view_with(2, &[(0, 2), (1, 1), (2, 1)]), 0);
    alloc::sync::Arc::make_mut(&mut value.view.members)[0].life = instance_id(7);
    value.order.ends = vec![0; 3];
    value.order.stable = vec![0; 3];

    let decided = message(1, Body::Decided { value: value.clone().into() });
    let effects = restarted(None, record).handle(decided);

    let event = effects.into_iter().find(|effect| matches!(effect, Effect::Emit(_)));
    assert_eq!(event, Some(Effect::Emit(Event::Restored { value: value.into() })));
}

/// Runs an instance of p1 until its patience ends, and returns its last record.
fn run_instance(instance: u128, record: Record, inputs: &[InputOf<Idle>]) -> Record {
    let mut p1 = Driver::of(Idle { change: ViewChange::new(config(0, instance)), members: 0 });
    p1.handle(Input::Start(Some(Saved::from(record).into())));
    p1.feed(inputs);
    p1.pass(3000 * MS);
    p1.handle(Input::Timer(Timer::Grace));

    *p1.machine.change.node.saved.unwrap()
}

/// Instances 7 and 8 answer the same ballot, so the next view may list either. Their successors hear nobody.
#[test]
fn crash_loop_keeps_the_instances_that_promised() {
    let mut record = record();
    for instance in [7, 8] {
        record = run_instance(instance, record, &[prepare(1, 2)]);
    }
    for instance in (100..).take(2 * INSTANCES_MAX) {
        record = run_instance(instance, record, &[]);
    }

    assert_eq!(record.lives, [0, 7, 8].map(instance_id));
}

/// The first of two members is a quorum, so each of its instances starts a ballot. Without memory, it proposes nothing.
#[test]
fn unanswered_ballot_adds_no_instance() {
    let record = Record { ceiling: 1, ..Record::of(GROUP_ID, [instance_id(0)].into(), first(2)) };
    let record = run_instance(7, record, &[]);

    assert_eq!(record.promised, Some(ballot(1, 0)));
    assert_eq!(record.lives, [instance_id(0)]);
}

#[test]
fn mute_member_is_not_kept() {
    let value = proposal(None, &[suspect(4), without_memory(1, 1), promise(2), promise(3)]);
    assert_eq!(names(&value.unwrap()), ["p1", "p3", "p4"]);
}

/// If two members have restarted and one is gone, these three may have delivered messages that the
/// other two never had.
#[test]
fn cut_needs_three_memories_of_five() {
    let p2 = without_memory(1, 100);
    let p3 = without_memory(2, 100);

    assert_eq!(proposal(None, &[suspect(4), p2.clone(), p3.clone(), promise(3)]), None);
    assert!(proposal(None, &[suspect(4), p2.clone(), promise(2), promise(3)]).is_some());

    let inputs = [suspect(4), promise(1), p2, p3, promise(3)];
    assert!(proposal(None, &inputs).is_some(), "p2 has reported before its restart");
}

/// A new value may be replaced by another one or by one with a loss, so its proposer needs all
/// messages of its cut, even without delivering any. A value that may have been decided must stay
/// unchanged.
#[test]
fn new_value_needs_all_its_messages() {
    let complete = (ballot(1, 1), second(5));
    let mut value = complete.clone();
    value.1.order.ends[0] = 1;

    let mut report = idle_report(5, 1);
    report.order.as_mut().unwrap().received[0] = 1;
    let has_message = promise_with(1, 1, report);

    for (accepted, p2, expected) in [
        (None, promise(1), true),
        (Some(complete), promise(1), false),
        (Some(value.clone()), has_message, false),
        // The value was not decided, and its message was lost in the restart of its only acceptor (V3.3).
        (Some(value), promise(1), true),
    ] {
        let mut p1 = restarted(None, Record { accepted, ceiling: 1, ..record() });
        p1.link_up(1..5);
        p1.feed(&[1, 2, 3, 4].map(|peer| beat(peer, 0b11111)));

        // The others had time to report that the group has moved on.
        p1.pass(3000 * MS);
        let inputs = [Input::Timer(Timer::Grace), p2, promise(2), promise(3), promise(4)];
        let insists = p1.feed(&inputs).into_iter().find_map(|effect| match effect {
            Effect::Emit(Event::Gather { insists, .. }) => Some(insists),
            _ => None,
        });
        assert_eq!(insists, Some(expected));
    }
}

/// p1 cannot get the messages of a decided cut. They may be at p3, which is unreachable at first.
#[test]
fn member_keeps_memory_until_holders_had_time() {
    let instance = instance_id(0);
    let mut installed = first(3);
    alloc::sync::Arc::make_mut(&mut installed.view.members)[0].life = instance;
    let mut next = installed.clone();
    next.view.number = 2;
    next.order.ends = vec![0; 3];
    next.order.stable = vec![0; 3];

    let mut p1 = Driver::of(ViewChange::new(config(0, instance.0)));
    p1.command(Command::Found { cluster: GROUP_ID, value: installed.into() });
    p1.handle(message(1, Body::Decided { value: next.into() }));

    let mut keeps_memory = |command: Command, millis: u32| {
        p1.command(command);
        p1.pass(millis * MS);
        p1.command(Command::Lacking);
        p1.machine.view().is_some()
    };
    let trust = |i: usize| Command::Trust(id(i));

    assert!(keeps_memory(trust(1), 10_000));
    assert!(keeps_memory(trust(2), 10_000), "the wait begins only now");
    assert!(keeps_memory(Command::Suspect { peer: id(2), link: false }, 10_000));
    assert!(keeps_memory(trust(2), 0), "it begins again");
    assert!(keeps_memory(Command::Beat, 2999));
    assert!(!keeps_memory(Command::Beat, 1));
}
