//! Single steps of Paxos (V1, V3).

use super::*;

fn accept(round: u32, by: u16, value: Value) -> InputOf<Idle> {
    message(by.into(), Body::Accept { ballot: ballot(round, by), value: value.into() })
}

#[test]
fn smaller_ballot_is_refused() {
    assert_eq!(answers(&[prepare(3, 1), prepare(2, 2)]), [Body::Refuse { promised: ballot(3, 1) }]);
    let repeated = answers(&[prepare(3, 1), prepare(3, 1)]);
    assert!(matches!(repeated[..], [Body::Promise { accepted: None, .. }]));
}

/// The proposer and the other of two members are a quorum, so no further message is needed.
#[test]
fn acceptor_in_quorum_installs_at_once() {
    let mut p2 = Driver::of(machine(1, 1));
    p2.feed(&[Input::Command(bootstrap(2)), prepare(1, 0), accept(1, 0, second(2))]);
    assert_eq!(p2.machine.change.view().map(|view| view.number), Some(2));
}

/// A quorum may have accepted the value, and a member may have installed it.
#[test]
fn promise_contains_accepted_value() {
    let answers = answers(&[prepare(1, 1), accept(1, 1, second(5)), prepare(2, 2)]);
    let [Body::Promise { accepted, .. }] = &answers[..] else { panic!("{answers:?}") };
    assert_eq!(accepted.as_deref(), Some(&(ballot(1, 1), second(5))));
}

/// p2 is gone. p1 and the others have accepted its value.
#[test]
fn accepted_value_is_proposed_unchanged() {
    let accepted = Some((ballot(1, 1), second(5)).into());
    let promise =
        Body::Promise { ballot: ballot(2, 0), accepted, report: Report::default().into() };
    let mut inputs = vec![prepare(1, 1), accept(1, 1, second(5)), suspect(1)];
    inputs.extend((2..5).map(|from| message(from, promise.clone())));

    assert_eq!(proposal(None, &inputs), Some(second(5)));
    assert_ne!(proposal(Some(Mutation::ProposesAnew), &inputs), Some(second(5)));
}

/// If every answer takes longer than the patience, larger ballots would never succeed.
#[test]
fn late_promises_count() {
    let inputs = [suspect(4), Input::Timer(Timer::Patience), promise(1), promise(2)];
    assert!(proposal(None, &inputs).is_some());
}

/// p1 is in view 2 with p2 to p4, and p5 asks it to accept another one.
#[test]
fn late_proposal_is_answered_with_decision() {
    let mut value = second(5);
    value.view.members = first(4).view.members;
    let decided = Body::Decided { value: value.into() };

    assert_eq!(answers(&[message(1, decided.clone()), accept(1, 4, second(5))]), [decided]);
}

#[test]
fn impossible_decision_is_ignored() {
    let mut value = second(5);
    value.order.position = u64::MAX - 5;
    assert_eq!(answers(&[message(1, Body::Decided { value: value.into() })]), []);
}
