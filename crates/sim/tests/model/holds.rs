//! Holds: a client takes one at any time after its grant, and may release its guard at any time.
//!
//! Time does not pass, so the hold never expires, and nobody releases it.

use super::{
    adapter::{Action, Goal, NOW, Setup, State},
    check::{exhaust, explore, find_violation},
    lock::lock,
    member::Member,
    views::SECOND_VIEW,
};
use roundelay_core::{
    Name,
    holds::{self, Mutation, Terms},
    stack::{Command, Timer},
    tokenring::{Access, LockName, Mode},
};
use roundelay_sim::invariant::Violation;
use std::time::Duration;

const TAKEN: Goal = ("the hold is taken", |_, state| state.counts().any(|it| it.taken_in > 0));

const TAKEN_LATE: Goal =
    ("the take is repeated in view 2", |_, state| state.counts().any(|it| it.taken_in == 2));

const OUTLIVES_VIEW: Goal = ("the hold of view 1 is in view 2", |_, state| {
    state.counts().any(|it| it.taken_in == 1) && state.counts().any(|it| it.views == 2)
});

/// Checks a state in which the first grant has become a hold: there is no other grant, and no member lacks the hold.
pub(crate) fn violation(state: &State) -> Option<Violation> {
    let view = state.counts().map(|counts| counts.taken_in).find(|view| *view > 0)?;
    let lacks_hold = |member: &Member| {
        let is_member = member.machine.view().is_some_and(|own| own.number >= view.into());
        is_member && member.machine.holds().is_some_and(|holds| holds.count() == 0)
    };

    let (member, what) = state.members.iter().find_map(|member| match member.counts {
        ref counts if counts.granted > 0 && counts.taken_in == 0 => {
            Some((member, "has granted a held lock"))
        }
        _ => lacks_hold(member).then_some((member, "lacks the hold")),
    })?;
    let (invariant, source) = ("hold_exclusion", "docs/internals/holds.md: exclusion");
    Some(Violation { invariant, source, time: NOW, node: member.machine.id(), what: what.into() })
}

/// Takes a hold from the first grant of the lock.
fn take() -> Command {
    let terms = Terms::new(Name::new("client").unwrap(), Duration::from_secs(1), 0).into();
    let (lock, access) = (LockName::default_lock(), Access::Exclusive);
    Command::Holds(holds::Command::Take { ticket: 2, lock, fence: 1, access, slot: 0, terms })
}

fn holding(scripts: &[&[Command]]) -> Setup {
    let fires = |timer: &Timer| matches!(timer, Timer::Change(_));
    Setup { lock: Some(Mode::Rest), fires, goals: vec![TAKEN], ..Setup::new(scripts) }
}

fn with_rival() -> Setup {
    holding(&[&[lock(1), take()], &[lock(1)], &[]])
}

/// The first of two members ends the view while the second one takes a hold.
fn with_view_change() -> Setup {
    let mut setup = holding(&[&[], &[lock(1), take()]]);
    setup.suspects[0] = vec![1];
    setup.goals.extend([SECOND_VIEW, OUTLIVES_VIEW]);
    setup
}

#[test]
fn take_meets_a_rival() {
    exhaust("holds, 3 nodes, 1 takes, 1 waits", &with_rival());
}

#[test]
fn take_meets_an_exclusion() {
    exhaust("holds, 2 nodes, the taker is left out", &with_view_change());
}

#[test]
#[ignore = "a long model (make model)"]
fn take_meets_a_view_change() {
    let mut setup = holding(&[&[lock(1), take()], &[], &[]]);
    setup.suspects[0] = vec![2];
    setup.opening = vec![Action::Request(0, 0)];
    setup.goals.extend([SECOND_VIEW, OUTLIVES_VIEW, TAKEN_LATE]);
    explore("holds, 3 nodes, 1 takes, 1 is left out", &setup, 12);
}

#[test]
fn missing_rules_are_detected() {
    for mutation in
        [Mutation::TakenWithoutGuard, Mutation::ChangedByMajority, Mutation::GrantsDespiteHold]
    {
        let setup = Setup { hold_mutation: Some(mutation), ..with_rival() };
        assert_eq!(find_violation(&format!("{mutation:?}"), &setup), "hold_exclusion");
    }
}
