//! Each call of the client ends when `docs/scripts.md` says, on members and observers.

use super::{OBSERVER, observed, on_fleet};
use crate::{
    fleet::{Fleet, Program, connect},
    manual::{ANSWER_MARGIN, RESTART_MAX},
    millis, secs, trace,
};
use roundelay_client::{Audience, Client, Error, Schedule};
use std::{ops::RangeInclusive, time::Duration};
use tokio::time::{Instant, sleep_until};

const LIMIT: Duration = secs(8);
/// The time that a program gets to connect and to take its locks, before the fault.
const PREPARATION: Duration = secs(2);
/// An agent notices within this time that it is cut off.
const NOTICE: Duration = secs(8);
const TTL: Duration = secs(600);
/// The time for a few messages between a client and its agent.
const SLACK: Duration = millis(300);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Call {
    Lock,
    Job,
    Acquire,
    Renew,
    Release,
    Break,
    Send,
    Publish,
    PublishToAll,
    Set,
    Get,
    SetUnderLock,
    GetUnderLock,
    SetLocally,
    GetLocally,
    Subscribe,
    Deliveries,
    Members,
    Jobs,
    Pause,
}

const CALLS: [Call; 20] = [
    Call::Lock,
    Call::Job,
    Call::Acquire,
    Call::Renew,
    Call::Release,
    Call::Break,
    Call::Send,
    Call::Publish,
    Call::PublishToAll,
    Call::Set,
    Call::Get,
    Call::SetUnderLock,
    Call::GetUnderLock,
    Call::SetLocally,
    Call::GetLocally,
    Call::Subscribe,
    Call::Deliveries,
    Call::Members,
    Call::Jobs,
    Call::Pause,
];
const UNDER_LOCK: [Call; 2] = [Call::SetUnderLock, Call::GetUnderLock];
const VALUES: [Call; 4] = [Call::Set, Call::Get, Call::SetUnderLock, Call::GetUnderLock];

#[test]
fn call_waits_for_an_absent_or_frozen_agent_until_its_limit() {
    for fault in [Fleet::kill, Fleet::freeze] {
        expect_times(&CALLS, fault, Some(LIMIT), |call| LIMIT..=LIMIT + call.margin());
    }
}

#[test]
fn call_that_needs_other_machines_waits_for_them_until_its_limit() {
    let calls = [[Call::Lock, Call::Job, Call::Acquire, Call::Send], VALUES].concat();
    expect_times(&calls, Fleet::isolate, Some(LIMIT), |call| LIMIT..=LIMIT + call.margin());
}

#[test]
fn call_that_is_refused_without_a_majority_is_repeated_until_its_limit() {
    let calls = [Call::Renew, Call::Release, Call::Break, Call::Pause];
    expect_times(&calls, Fleet::isolate, Some(LIMIT), |_| LIMIT..=LIMIT);
}

#[test]
fn read_waits_for_a_majority_for_at_least_half_of_its_limit() {
    let calls = [Call::GetLocally, Call::Jobs];
    expect_times(&calls, Fleet::isolate, Some(LIMIT), |_| LIMIT / 2..=LIMIT);
}

#[test]
fn call_without_a_limit_waits_as_long_as_for_a_restart() {
    expect_times(&CALLS, Fleet::kill, None, |_| RESTART_MAX..=RESTART_MAX);
}

#[test]
fn call_without_a_limit_gives_up_a_frozen_agent() {
    expect_times(&CALLS, Fleet::freeze, None, |_| RESTART_MAX..=RESTART_MAX + secs(2));
}

#[test]
fn values_wait_for_a_majority_for_30_to_40_seconds() {
    expect_times(&VALUES, Fleet::isolate, None, |_| secs(30)..=secs(40));
}

/// Makes the calls on a member and on an observer after a fault of their agents, and checks when each fails.
fn expect_times(
    calls: &[Call],
    fault: fn(&mut Fleet, usize),
    limit: Option<Duration>,
    expected: fn(Call) -> RangeInclusive<Duration>,
) {
    on_fleet(observed(), |fleet| {
        let machines = [1, OBSERVER];
        let cases = calls.iter().flat_map(|call| machines.map(|at| (*call, at)));
        let programs: Vec<_> =
            cases.map(|(call, at)| (call, at, call.start(fleet, at, limit))).collect();

        fleet.wait(PREPARATION);
        for at in machines {
            fault(fleet, at);
        }

        for (call, at, program) in programs {
            let time = fleet.join(program);
            let expected = expected(call);
            if time < *expected.start() || time > *expected.end() + SLACK {
                fleet.judge.fail(format!("{call:?} on n{at} takes {time:?}, not {expected:?}"));
            }
        }
    });
}

impl Call {
    /// Returns the time that the call gives its agent beyond the limit.
    fn margin(self) -> Duration {
        match self {
            Self::Lock | Self::Job | Self::Acquire | Self::PublishToAll => ANSWER_MARGIN,
            _ => Duration::ZERO,
        }
    }

    /// Starts a program that makes this call after the fault, and returns how long it has taken.
    fn start(self, fleet: &mut Fleet, at: usize, limit: Option<Duration>) -> Program<Duration> {
        fleet.spawn(at, async move {
            let start = Instant::now() + PREPARATION + NOTICE;
            let name = format!("{self:?}{at}");
            let client = connect().await;

            let hold = client.acquire(&name, TTL).await.unwrap();
            let lock = client.lock(&format!("outer-{name}")).ttl(TTL);
            let _guard = if UNDER_LOCK.contains(&self) { Some(lock.await.unwrap()) } else { None };
            sleep_until(start).await;

            let client = limit.map_or(client.clone(), |limit| client.with_timeout(limit));
            let result = self.run(&client, &name, &hold.id).await;
            trace::note(format!("{self:?}: {result:?}"));
            assert!(result.is_err(), "{self:?} succeeds");
            start.elapsed()
        })
    }

    async fn run(self, client: &Client, name: &str, hold: &str) -> Result<(), Error> {
        let daily = Schedule::Every(Duration::from_hours(24));

        match self {
            Self::Lock => client.lock("free").await.map(drop),
            Self::Job => client.job("job", daily).timezone("UTC").await.map(drop),
            Self::Acquire => client.acquire("free", TTL).await.map(drop),
            Self::Renew => client.renew(name, hold).await.map(drop),
            Self::Release => client.release(name, hold).await,
            Self::Break => client.break_lock(name).by("operator").await.map(drop),
            Self::Send => client.send("text").await.map(drop),
            Self::Publish => client.publish(name, "text").await.map(drop),
            Self::PublishToAll => client.publish(name, "text").wait(Audience::All).await.map(drop),
            Self::Set | Self::SetUnderLock => client.set(name, "text").await.map(drop),
            Self::Get | Self::GetUnderLock => client.get(name).await.map(drop),
            Self::SetLocally => client.local().set(name, "text").await.map(drop),
            Self::GetLocally => client.local().get(name).await.map(drop),
            Self::Subscribe => client.subscribe(name).await.map(drop),
            Self::Deliveries => client.deliveries().await.map(drop),
            Self::Members => client.members().await.map(drop),
            Self::Jobs => client.jobs().await.map(drop),
            Self::Pause => client.pause("job").await,
        }
    }
}
