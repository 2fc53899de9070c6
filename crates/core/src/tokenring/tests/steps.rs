//! Turns, circulation and limits, each in one interleaving.

use super::*;
use crate::testing::{Faults, Group};

#[test]
fn local_relock_sends_no_messages() {
    let mut net = Stepper::new(3, Mode::Rest);
    let name = lock_with_home(3, 0);
    net.lock(1, &name, 0);

    let before = net.sent;
    for ticket in 1..=10 {
        net.unlock(1, &name, ticket - 1);
        net.lock(1, &name, ticket);
    }
    net.tick(50);

    assert_eq!((net.sent, net.grants().len()), (before, 11));
}

#[test]
fn member_passes_token_after_its_turn() {
    let mut net = Stepper::new(2, Mode::Rest);
    let name = name("default");
    (1..=20).for_each(|ticket| net.lock(0, &name, ticket));
    net.lock(1, &name, 21);

    (1..=3).for_each(|ticket| net.unlock(0, &name, ticket));
    assert_eq!(net.tickets(), [1, 2, 3, 21]);
}

#[test]
fn circulating_token_visits_all_members() {
    let mut group = Group::new(4, 1, |i| TokenRing::new(config(i)));
    group.start();
    (0..4).for_each(|i| group.command(i, install_first(4, Mode::Circulate)));

    group.faults = Faults { loss: 20, duplication: 20 };
    group.run(Duration::from_secs(20));

    assert!(group.events.len() > 40, "{:?}", group.events);
    for (i, (_, event)) in group.events.iter().enumerate() {
        assert_eq!(*event, Event::Token { view: 1, hop: i as u64 + 1, from: id(i % 4) });
    }
}

#[test]
fn circulating_token_serves_one_waiter_per_visit() {
    let mut net = Stepper::new(3, Mode::Circulate);
    let name = name("default");

    (0..6).for_each(|ticket| net.lock(ticket as usize % 3, &name, ticket));
    (0..6).for_each(|ticket| net.unlock(ticket as usize % 3, &name, ticket));

    assert_eq!(net.tickets(), [0, 1, 2, 3, 4, 5]);
}

#[test]
fn unreachable_successor_is_reported() {
    let mut net = Stepper::new(2, Mode::Circulate);
    net.input(0, Input::LinkDown(id(1)));
    net.tick(20);

    assert!(net.events.contains(&(0, Event::WaitingFor(id(1)))));
    assert_eq!(net.members[0].status().waiting_for, Some(id(1)));
}

#[test]
fn invalid_messages_are_ignored() {
    let mut node = Single::installed(0, 2);
    let pass = |number, token| Body::Pass { number, lock: name("a"), token };

    for body in [
        pass(1, Token::new(5, 0, false)),
        pass(u64::MAX, Token::new(2, 0, false)),
        pass(1, Token::new(2, u64::MAX, false)),
        pass(1, Token { sequence: u64::MAX, ..Token::new(2, 0, false) }),
        Body::Request { lock: name("a"), requester: 9, number: 1, hops: 0 },
        stamp(1, u64::MAX, false),
    ] {
        node.receive(1, body);
    }

    assert_eq!((node.machine.status().ignored, node.machine.tokens().count()), (6, 0));
}

#[test]
fn full_window_opens_again() {
    let mut net = Stepper::new(2, Mode::Rest);
    let names: Vec<LockName> = locks_with_home(2, 0).take(5_000).collect();

    for (name, ticket) in names.iter().zip(0..) {
        net.lock(0, name, ticket);
        net.unlock(0, name, ticket);
    }
    net.events.clear();

    for (name, ticket) in names.iter().zip(0..) {
        net.input(1, lock(name, ticket));
    }
    net.deliver();
    net.tick(200);

    assert_eq!(net.grants().len(), names.len());
}

#[test]
fn holder_waits_for_no_member() {
    let mut net = Stepper::new(3, Mode::Rest);
    net.lock(0, &name("default"), 1);
    net.lock(0, &name("default"), 2);

    net.input(0, Input::LinkDown(id(1)));
    net.tick(30);
    assert_eq!(net.members[0].status().waiting_for, None, "{:?}", net.events);
}

#[test]
fn full_home_refuses_request() {
    let mut net = Stepper::new(2, Mode::Rest);
    net.members[0].config.locks_max = 1;
    net.lock(0, &name("full"), 1);

    net.lock(1, &lock_with_home(2, 0), 2);
    assert_eq!(net.refusals(), [(2, Refusal::TooMany)]);
}

/// While its successor is unreachable, the member serves one local waiter after the other.
#[test]
fn circulation_resumes_when_successor_returns() {
    let mut net = Stepper::new(2, Mode::Circulate);
    let name = name("default");
    (1..=4).for_each(|ticket| net.input(0, lock(&name, ticket)));

    net.input(0, Input::LinkDown(id(1)));
    net.input(0, unlock(&name, 1));
    assert_eq!(net.token_at(&name), [0]);

    net.input(0, Input::LinkUp(id(1)));
    net.input(0, unlock(&name, 2));
    assert_eq!(net.grants().len(), 2);
    assert_eq!(net.token_at(&name), [], "the token is in flight");
}

/// The token carries the new request, so no other message is sent.
#[test]
fn relock_request_travels_in_token() {
    let tickets = |mutation| {
        let mut net = Stepper { mutation, ..Stepper::new(2, Mode::Rest) };
        net.lock(0, &name("default"), 1);
        net.lock(1, &name("default"), 2);

        let relock = Command::Relock {
            lock: name("default"),
            ticket: 1,
            next: 3,
            access: Access::Exclusive,
        };
        net.input(0, Input::Command(relock));
        assert!(net.queue.iter().all(|(.., message)| matches!(message.body, Body::Pass { .. })));

        net.deliver();
        net.unlock(1, &name("default"), 2);
        net.tickets()
    };

    assert_eq!(tickets(None), [1, 2, 3]);
    assert_eq!(tickets(Some(Mutation::EndlessTurn)), [1, 3]);
}
