//! The total order: two of three nodes send at the same time.
//!
//! A single message would not reveal most errors, and a third sender would hide them.

use super::{
    adapter::{Goal, Setup},
    check::{exhaust, explore},
    lock::ONE_LEFT,
};
use bytes::Bytes;
use roundelay_core::{
    change,
    multicast::{Command as Order, Ticket, Timer as OrderTimer},
    stack::{Command, Timer},
};

pub(crate) fn send(ticket: Ticket, text: &'static str) -> Command {
    Command::Order(Order::Send { ticket, payload: Bytes::from_static(text.as_bytes()) })
}

const ALL_DELIVERED: Goal =
    ("all is delivered everywhere, and its senders know", |group, state| {
        let is_send = |command: &&Command| matches!(command, Command::Order(Order::Send { .. }));
        let sends = |script: &Vec<Command>| script.iter().filter(is_send).count();
        let scripts = &group.setup.scripts;
        let all: usize = scripts.iter().map(sends).sum();
        scripts.iter().zip(state.counts()).all(|(script, counts)| {
            usize::from(counts.delivered) == all && usize::from(counts.sent) == sends(script)
        })
    });

const ONE_DELIVERED: Goal =
    ("something is delivered", |_, state| state.counts().any(|counts| counts.delivered > 0));

/// A group whose members send messages, and announce their clocks at the end of a batch. Sent
/// messages stay on the network, so no repetition is needed.
pub(crate) fn ordering(scripts: &[&[Command]]) -> Setup {
    let fires = |timer: &Timer| *timer == Timer::Order(OrderTimer::Flush);
    Setup { order: Some(8), goals: vec![ALL_DELIVERED], fires, ..Setup::new(scripts) }
}

/// The same group with all timers, so that clocks are also repeated and requested.
fn repeating(scripts: &[&[Command]]) -> Setup {
    Setup { fires: |timer| matches!(timer, Timer::Order(_)), ..ordering(scripts) }
}

#[test]
fn one_message() {
    exhaust("order, 3 nodes, 1 message", &ordering(&[&[send(1, "a")], &[], &[]]));
}

#[test]
#[ignore = "a long model (make model)"]
fn two_senders() {
    exhaust("order, 3 nodes, 2 messages", &ordering(&[&[send(1, "a")], &[send(1, "b")], &[]]));
}

#[test]
#[ignore = "a long model (make model)"]
fn two_senders_repeat() {
    let mut setup = repeating(&[&[send(1, "a")], &[send(1, "b")], &[]]);
    setup.goals = vec![ONE_DELIVERED];
    explore("order, 3 nodes, 2 messages, all timers", &setup, 8);
}

#[test]
#[ignore = "a long model (make model)"]
fn one_sender_repeats() {
    let setup = repeating(&[&[send(1, "a")], &[], &[]]);
    explore("order, 3 nodes, 1 message, all timers", &setup, 12);
}

#[test]
#[ignore = "a long model (make model)"]
fn one_of_two_senders_sends_twice() {
    let mut setup = ordering(&[&[send(1, "a"), send(2, "b")], &[send(1, "c")], &[]]);
    setup.goals = vec![ONE_DELIVERED];
    explore("order, 3 nodes, 3 messages of 2 senders", &setup, 10);
}

#[test]
#[ignore = "a long model (make model)"]
fn message_in_two_chunks() {
    let mut setup = ordering(&[&[send(1, "ab")], &[send(1, "c")], &[]]);
    setup.order = Some(1);
    exhaust("order, 3 nodes, 2 messages, 1 in two chunks", &setup);
}

fn leaving(scripts: &[&[Command]]) -> Setup {
    let fires = |timer: &Timer| {
        matches!(timer, Timer::Order(OrderTimer::Flush) | Timer::Change(change::Timer::Patience))
    };
    Setup { goals: vec![ONE_LEFT], fires, ..ordering(scripts) }
}

#[test]
#[ignore = "a long model (make model)"]
fn one_sender_leaves() {
    let setup = leaving(&[&[send(1, "a"), Command::Leave], &[], &[]]);
    explore("order, 3 nodes, 1 message, its sender leaves", &setup, 16);
}

#[test]
#[ignore = "a long model (make model)"]
fn one_sends_and_another_leaves() {
    let setup = leaving(&[&[Command::Leave], &[send(1, "a")], &[]]);
    explore("order, 3 nodes, 1 message, another leaves", &setup, 11);
}
