//! Step tests. Times are in milliseconds.

use super::{
    Config,
    Effect::{
        self, Abandon, Announce, Extend, Finish, Refuse, ReleaseGuard, ReleaseHold, Start, Suspend,
    },
    Input, Loss, NotTaken, Reading, Renewed, Session, Take,
};
use crate::timing::HOLD_DELAY;
use alloc::vec::Vec;
use core::time::Duration;
use roundelay_core::{holds::HoldId, id::mix64, time::Time};

const ID: HoldId = HoldId(7);
const NEXT_ID: HoldId = HoldId(mix64(!ID.0));
const LEASE: Duration = Duration::from_secs(5);
const GRANTED: Input = Input::Granted { lease: LEASE, advises_hold: false };
const TTL: Duration = Duration::from_secs(10);
const TAKEN: Input = Input::Taken { id: ID, ttl: TTL };

fn at(ms: u64) -> Time {
    Time::ZERO + Duration::from_millis(ms)
}

impl Session {
    /// Handles an input while the guard, if any, is valid for four more seconds.
    fn at(&mut self, ms: u64, input: Input) -> Vec<Effect> {
        let effects = self.handle(input, Reading { now: at(ms), guard_until: at(ms + 4000) });
        self.check_invariants();
        effects
    }
}

fn new(take: Take) -> Session {
    let stop_time = Duration::from_secs(2);
    Session::new(
        Config { take, stop_time, grace: Duration::ZERO, first_id: ID, mutation: None },
        Time::ZERO,
    )
}

fn renewed(sent: u64, is_extended: Result<bool, Loss>, must_return: bool) -> Input {
    Input::Renewed(Renewed { sent: at(sent), is_extended, must_return })
}

fn broken() -> Loss {
    Loss::Broken("by an operator".into())
}

/// The client works under its guard until 4000.
fn guarded() -> Session {
    let mut session = new(Take::After(HOLD_DELAY));
    assert_eq!(session.at(0, GRANTED), [Start(at(4000))]);
    session
}

/// The same, with a take that was sent at 100.
fn taking() -> Session {
    let mut session = guarded();
    assert_eq!(session.next_timer(), Some(at(100)));
    assert_eq!(session.at(100, Input::Timer), [Effect::Take(ID)]);
    session
}

/// The client works under its hold until 10,100.
fn held() -> Session {
    let mut session = taking();
    assert_eq!(session.at(300, TAKEN), [Announce(Some(ID)), ReleaseGuard, Extend(at(10_100))]);
    session
}

/// The same, but the group wants the hold back, and has granted a guard.
fn returning() -> Session {
    let mut session = held();
    assert_eq!(session.at(1000, renewed(900, Ok(false), true)), [Effect::Return(ID)]);
    assert_eq!(session.at(1100, GRANTED), [Extend(at(10_100))]);
    session
}

/// The client waits for a take that was sent at 0.
fn waiting(take: Take) -> Session {
    let mut session = new(take);
    assert_eq!(session.at(0, GRANTED), [Effect::Take(ID)]);
    session
}

#[test]
fn short_command_takes_no_hold() {
    assert_eq!(guarded().at(50, Input::Stopped), [Finish]);
}

#[test]
fn deadline_of_a_guard_is_at_most_a_lease_away() {
    let reading = Reading { now: Time::ZERO, guard_until: Time::MAX };
    assert_eq!(new(Take::Never).handle(GRANTED, reading), [Start(at(5000))]);
}

#[test]
fn renewal_counts_from_its_request() {
    let mut session = held();
    assert_eq!(session.at(5000, renewed(2000, Ok(true), false)), [Extend(at(12_000))]);
    assert_eq!(session.at(6000, renewed(1000, Ok(true), false)), []);
    assert_eq!(session.at(7000, renewed(6900, Ok(false), false)), []);

    assert_eq!(session.next_timer(), Some(at(12_000)));
    assert_eq!(session.at(12_000, Input::Timer), [Effect::Stop(Loss::Expired, at(12_000)), Finish]);
}

#[test]
fn guard_stays_after_a_slow_take_until_the_hold_covers_the_deadline() {
    let mut session = taking();
    assert_eq!(session.at(8000, Input::Timer), [Extend(at(12_000))]);
    assert_eq!(session.at(9000, TAKEN), []);

    let effects = session.at(9600, renewed(9500, Ok(true), false));
    assert_eq!(effects, [Announce(Some(ID)), ReleaseGuard, Extend(at(19_500))]);
}

#[test]
fn hold_that_has_expired_on_its_way_is_replaced() {
    assert_eq!(
        taking().at(11_000, TAKEN),
        [ReleaseHold, Extend(at(15_000)), Effect::Take(NEXT_ID)]
    );
}

#[test]
fn failed_take_is_repeated_unless_the_lock_is_broken() {
    let mut session = taking();
    assert_eq!(session.at(200, Input::NotTaken(NotTaken::Refused)), []);
    assert_eq!(session.at(1200, Input::Timer), [Extend(at(5200)), Effect::Take(NEXT_ID)]);
    assert_eq!(
        session.at(1300, Input::NotTaken(NotTaken::Broken("by an operator".into()))),
        [Effect::Stop(broken(), at(3300))]
    );
}

#[test]
fn session_waits_for_its_take() {
    let mut session = taking();
    assert_eq!(session.at(200, Input::Stopped), []);
    assert!(!session.is_in_use());
    assert_eq!(session.at(300, TAKEN), [Finish]);
}

#[test]
fn returned_hold_stays_until_the_guard_covers_the_deadline() {
    let mut session = returning();
    assert_eq!(session.at(5000, renewed(4900, Ok(true), true)), [Extend(at(10_100))]);

    let effects = session.at(6200, Input::Timer);
    assert_eq!(effects, [Announce(None), ReleaseHold, Extend(at(10_200)), Effect::Take(NEXT_ID)]);
}

#[test]
fn return_is_undone_if_the_group_wants_holds_again() {
    let effects = returning().at(2000, renewed(1900, Ok(true), false));
    assert_eq!(effects, [ReleaseGuard, Extend(at(11_900))]);
}

#[test]
fn break_stops_a_client_whose_hold_returns() {
    let effects = returning().at(2000, renewed(1900, Err(broken()), true));
    assert_eq!(effects, [Effect::Stop(broken(), at(4000))]);
}

#[test]
fn lock_outlasts_a_client_that_may_still_work() {
    for input in [Input::Disconnected, Input::Stop(broken()), Input::GuardLost("gone".into())] {
        let mut session = guarded();
        assert!(!session.at(50, input).contains(&Finish));

        assert_eq!(session.at(3999, Input::Timer), []);
        assert_eq!(session.next_timer(), Some(at(4000)));
        assert_eq!(session.at(4000, Input::Timer), [Finish]);
    }
}

#[test]
fn hold_outlasts_its_session() {
    assert_eq!(held().at(400, Input::Disconnected), [Suspend]);
    assert_eq!(held().at(400, Input::Exit), [Suspend]);

    let resumed = Input::Resumed { id: ID, ttl: TTL, sent: at(500) };
    assert_eq!(new(Take::Required).at(900, resumed), [Announce(Some(ID)), Start(at(10_500))]);
}

#[test]
fn exiting_agent_makes_one_attempt_to_take_a_hold() {
    let exiting = || {
        let mut session = guarded();
        assert_eq!(session.at(10, Input::Exit), [Effect::Take(ID)]);
        session
    };

    let effects = exiting().at(20, TAKEN);
    assert_eq!(effects, [Announce(Some(ID)), ReleaseGuard, Extend(at(10_010)), Suspend]);
    assert_eq!(
        exiting().at(20, Input::NotTaken(NotTaken::Refused)),
        [Effect::Stop(Loss::Exit, at(2020))]
    );
    assert_eq!(exiting().at(1010, Input::Timer).pop(), Some(Effect::Stop(Loss::Exit, at(3010))));
}

#[test]
fn client_can_wait_for_its_hold() {
    for take in [Take::First, Take::Required] {
        let mut session = waiting(take);
        assert_eq!(session.at(50, TAKEN), [Announce(Some(ID)), ReleaseGuard]);
        assert_eq!(session.at(60, Input::GuardReleased), [Start(at(10_000))]);
    }

    let failed = |take| waiting(take).at(50, Input::NotTaken(NotTaken::Refused));
    assert_eq!(failed(Take::First), [Start(at(4050))]);
    assert_eq!(failed(Take::Required), [Refuse(Loss::NotStored), Finish]);
}

#[test]
fn hold_of_a_client_that_never_starts_is_released() {
    for input in [Input::Exit, Input::Disconnected, Input::Stopped, Input::Stop(broken())] {
        let mut session = waiting(Take::Required);
        assert!(!session.at(10, input).contains(&Finish));
        assert_eq!(session.at(50, TAKEN), [Finish]);
    }
}

#[test]
fn client_does_not_start_with_a_lost_guard() {
    let lost = || {
        let mut session = waiting(Take::First);
        assert_eq!(session.at(10, Input::GuardLost("gone".into())), []);
        session
    };
    assert_eq!(
        lost().at(20, Input::NotTaken(NotTaken::Refused)),
        [Refuse(Loss::Guard("gone".into())), Finish]
    );
    assert_eq!(lost().at(20, TAKEN), [Announce(Some(ID)), ReleaseGuard]);

    // The report of the loss may come second.
    let reading = Reading { now: at(10), guard_until: at(10) };
    assert_eq!(
        waiting(Take::First).handle(Input::NotTaken(NotTaken::Refused), reading),
        [Start(at(10))]
    );
}

#[test]
fn take_from_before_the_exit_is_not_the_last_attempt() {
    let mut session = taking();
    assert_eq!(session.at(200, Input::Exit), []);
    assert_eq!(session.at(300, Input::NotTaken(NotTaken::Refused)), [Effect::Take(NEXT_ID)]);
}

#[test]
fn extension_of_a_member_reaches_the_client_at_once() {
    let mut session = guarded();
    assert_eq!(session.at(50, Input::Timer), []);
    assert_eq!(session.at(60, Input::GuardExtended), [Extend(at(4060))]);
}

#[test]
fn take_without_an_answer_is_abandoned() {
    const UNCERTAIN: Input = Input::NotTaken(NotTaken::Uncertain);
    assert_eq!(taking().at(200, UNCERTAIN), [Abandon(ID)]);
    assert_eq!(
        waiting(Take::First).at(200, UNCERTAIN),
        [Abandon(ID), Refuse(Loss::NotStored), Finish]
    );
    assert_eq!(waiting(Take::Detached).at(200, Input::Exit), [Refuse(Loss::Exit), Abandon(ID)]);
}

#[test]
fn client_waits_for_its_hold_while_a_member_is_missing() {
    let granted = |take| new(take).at(0, Input::Granted { lease: LEASE, advises_hold: true });
    assert_eq!(granted(Take::After(HOLD_DELAY)), [Effect::Take(ID)]);
    assert_eq!(granted(Take::Never), [Start(at(4000))]);
}

#[test]
fn detached_hold_is_left_to_its_client() {
    let mut session = waiting(Take::Detached);
    assert_eq!(session.at(50, TAKEN), [Announce(Some(ID)), ReleaseGuard]);
    assert_eq!(session.at(60, Input::GuardReleased), [Start(at(10_000)), Suspend]);
}

#[test]
fn long_grace_period_never_depends_on_a_guard() {
    let config = Config { grace: Duration::from_secs(4), ..new(Take::After(HOLD_DELAY)).config };

    let mut session = Session::new(config, Time::ZERO);
    assert_eq!(session.at(0, GRANTED), [Effect::Take(ID)]);
    assert_eq!(
        session.at(10, Input::NotTaken(NotTaken::Refused)),
        [Refuse(Loss::NotStored), Finish]
    );

    // A resumed session learns the lease only from a guard.
    let mut session = Session::new(config, Time::ZERO);
    session.at(0, Input::Resumed { id: ID, ttl: TTL, sent: at(0) });
    assert_eq!(session.at(1000, renewed(900, Ok(false), true)), [Effect::Return(ID)]);
    assert_eq!(session.at(1100, GRANTED), [ReleaseGuard]);
    assert_eq!(session.at(5000, renewed(4900, Ok(true), true)), [Extend(at(14_900))]);
}

#[test]
fn waiting_client_gets_one_more_take_if_the_first_comes_too_late() {
    let mut session = waiting(Take::Required);
    assert_eq!(session.at(11_000, TAKEN), [ReleaseHold, Effect::Take(NEXT_ID)]);
    assert_eq!(session.at(22_000, TAKEN), [Refuse(Loss::NotStored), Finish]);
}

#[test]
fn waiting_client_starts_after_one_renewal_among_stalling_members() {
    let mut session = waiting(Take::Required);
    assert_eq!(session.at(4000, TAKEN), []);

    let slow_renewal = renewed(4000, Ok(true), false);
    assert_eq!(session.at(8000, slow_renewal), [Announce(Some(ID)), ReleaseGuard]);
}

#[test]
fn waiting_client_starts_only_after_a_renewal_if_its_take_was_slow() {
    let after_slow_take = || {
        let mut session = waiting(Take::Required);
        assert_eq!(session.at(9000, TAKEN), []);
        assert_eq!(session.next_timer(), Some(at(10_000)));
        session
    };

    let mut session = after_slow_take();
    assert_eq!(
        session.at(9200, renewed(9100, Ok(true), false)),
        [Announce(Some(ID)), ReleaseGuard]
    );
    assert_eq!(session.at(9300, Input::GuardReleased), [Start(at(19_100))]);

    // Without a renewal, it gets one more take.
    let mut session = after_slow_take();
    assert_eq!(session.at(10_000, Input::Timer), [ReleaseHold, Effect::Take(NEXT_ID)]);
    assert_eq!(session.at(19_000, Input::Taken { id: NEXT_ID, ttl: TTL }), []);
    assert_eq!(session.at(20_000, Input::Timer), [Refuse(Loss::NotStored), Finish]);
}
