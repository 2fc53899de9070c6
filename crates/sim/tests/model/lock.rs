//! The lock: groups of three and four nodes that request it at the same time.

use super::{
    adapter::{Goal, Setup},
    check::{exhaust, explore},
};
use roundelay_core::{
    change,
    stack::{Command, Message, Timer},
    tokenring::{self, Access, Body, LockName, Mode, Ticket, Wait},
};

pub(crate) fn lock(ticket: Ticket) -> Command {
    want(ticket, Access::Exclusive, Wait::Queue)
}

fn want(ticket: Ticket, access: Access, wait: Wait) -> Command {
    Command::Lock(tokenring::Command::Lock { lock: LockName::default_lock(), ticket, access, wait })
}

fn try_lock(ticket: Ticket) -> Command {
    want(ticket, Access::Exclusive, Wait::Try)
}

fn unlock(ticket: Ticket) -> Command {
    Command::Lock(tokenring::Command::Unlock { lock: LockName::default_lock(), ticket })
}

/// Every requesting node has had the lock, and has released it.
const ALL_RELEASED: Goal = ("all had the lock", |group, state| {
    let locks = |it: &&Command| matches!(it, Command::Lock(tokenring::Command::Lock { .. }));
    let requests = group.setup.scripts.iter().map(|script| script.iter().filter(locks).count());
    requests.eq(state.counts().map(|counts| usize::from(counts.released)))
});

pub(crate) const ONE_LEFT: Goal = ("one has left", |_, state| state.counts().any(|it| it.left));

const LOCK_HANDED_OVER: Goal = ("one has left, and the other has the lock", |_, state| {
    state.counts().any(|it| it.left) && state.counts().any(|it| it.granted > 0 && !it.left)
});

const TWO_HOLDERS: Goal = ("two hold the lock together", |_, state| {
    state.members.iter().filter(|member| !member.held.is_empty()).count() == 2
});

/// A group with a token on demand, whose clients request it.
pub(crate) fn on_demand(scripts: &[&[Command]]) -> Setup {
    Setup { lock: Some(Mode::Rest), goals: vec![ALL_RELEASED], ..Setup::new(scripts) }
}

/// A group with a circulating token. The pass after `HOPS` hops is lost, so that the exploration
/// ends.
fn circulating<const HOPS: u64>(scripts: &[&[Command]]) -> Setup {
    let carries = |message: &Message| match message {
        Message::Lock(tokenring::Message { body: Body::Pass { token, .. }, .. }) => {
            token.hops <= HOPS
        }
        message => !matches!(message, Message::Detector(_)),
    };
    Setup { lock: Some(Mode::Circulate), goals: vec![ALL_RELEASED], carries, ..Setup::new(scripts) }
}

#[test]
fn two_of_three_want_it() {
    exhaust("lock, 3 nodes, 2 want it", &on_demand(&[&[lock(1)], &[lock(1)], &[]]));
}

#[test]
#[ignore = "a long model (make model)"]
fn one_gives_up() {
    let mut setup = on_demand(&[&[lock(1), unlock(1)], &[lock(1)], &[]]);
    setup.goals = vec![
        ("both had it", |_, state| state.counts().take(2).all(|it| it.released == 1)),
        ("one gave up", |_, state| state.counts().any(|it| it.refused == 1)),
    ];
    exhaust("lock, 3 nodes, 2 want it, 1 gives up", &setup);
}

#[test]
#[ignore = "a long model (make model)"]
fn one_of_three_wants_it_again() {
    let setup = on_demand(&[&[lock(1), lock(2)], &[lock(1)], &[]]);
    exhaust("lock, 3 nodes, 2 want it, 1 of them twice", &setup);
}

#[test]
#[ignore = "a long model (make model)"]
fn all_three_want_it() {
    let mut setup = on_demand(&[&[lock(1)], &[lock(1)], &[lock(1)]]);
    setup.goals =
        vec![("two had it", |_, state| state.counts().filter(|it| it.released > 0).count() == 2)];
    explore("lock, 3 nodes, 3 want it", &setup, 16);
}

#[test]
#[ignore = "a long model (make model)"]
fn two_of_four_want_it() {
    let setup = on_demand(&[&[lock(1)], &[], &[lock(1)], &[]]);
    explore("lock, 4 nodes, 2 want it", &setup, 18);
}

#[test]
#[ignore = "a long model (make model)"]
fn one_tries() {
    let mut setup = on_demand(&[&[lock(1)], &[try_lock(1), try_lock(2)], &[]]);
    setup.goals = vec![
        ("both had it", |_, state| state.counts().take(2).all(|it| it.released > 0)),
        ("both tries were refused", |_, state| state.counts().any(|it| it.refused == 2)),
    ];
    explore("lock, 3 nodes, 1 wants it, 1 tries twice", &setup, 20);
}

pub(crate) fn share(ticket: Ticket) -> Command {
    want(ticket, Access::Shared, Wait::Queue)
}

fn one_of_two(ticket: Ticket) -> Command {
    want(ticket, Access::Counted(2), Wait::Queue)
}

#[test]
fn a_reader_and_a_writer() {
    let setup = on_demand(&[&[share(1)], &[lock(1)], &[]]);
    exhaust("lock, 3 nodes, a reader and a writer", &setup);
}

#[test]
#[ignore = "a long model (make model)"]
fn two_readers_and_a_writer() {
    let mut setup = on_demand(&[&[share(1)], &[share(1)], &[lock(1)]]);
    setup.goals = vec![TWO_HOLDERS];
    explore("lock, 3 nodes, 2 readers and a writer", &setup, 13);
}

#[test]
#[ignore = "a long model (make model)"]
fn three_want_one_of_two_permits() {
    let mut setup = on_demand(&[&[one_of_two(1)], &[one_of_two(1)], &[one_of_two(1)]]);
    setup.goals = vec![TWO_HOLDERS];
    explore("lock, 3 nodes, 3 want one of 2 permits", &setup, 13);
}

#[test]
#[ignore = "a long model (make model)"]
fn one_leaves() {
    let mut setup = on_demand(&[&[lock(1), Command::Leave], &[lock(1)], &[]]);
    setup.goals = vec![ONE_LEFT, LOCK_HANDED_OVER];
    setup.fires = |timer| matches!(timer, Timer::Lock(_) | Timer::Change(change::Timer::Patience));
    explore("lock, 3 nodes, 2 want it, 1 leaves", &setup, 10);
}

#[test]
fn a_token_circulates_among_three() {
    let setup = circulating::<4>(&[&[lock(1)], &[lock(1)], &[]]);
    exhaust("lock, 3 nodes, circulating 4 hops, 2 want it", &setup);
}

#[test]
#[ignore = "a long model (make model)"]
fn a_token_circulates_among_four() {
    let setup = circulating::<6>(&[&[lock(1)], &[], &[lock(1)], &[]]);
    exhaust("lock, 4 nodes, circulating 6 hops, 2 want it", &setup);
}
