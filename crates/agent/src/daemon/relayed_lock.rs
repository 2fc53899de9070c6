//! A lock that a member holds for a client of an observer.
//!
//! The client ends what the lock protects by a deadline on the clock of its own machine. The member
//! releases the lock before its own deadline only on request: if it loses the observer, the client
//! may still run (H11).

use super::observer::{Upstream, relayed};
use crate::{
    api::{
        OUTCOME,
        outcome::{refused, unknown},
        v1::{self, agent_client::AgentClient, lock_event::Kind},
    },
    args::agent::Whom,
    boot,
    connection::{Agent, Connection},
    log::TARGET,
};
use roundelay::core::time::shortest_elsewhere;
use std::time::Duration;
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout, timeout_at},
};
use tonic::{Code, Status, Streaming};

/// The pause before another member is asked.
const AGAIN: Duration = Duration::from_millis(200);
/// How long a member may take to answer.
const ANSWER: Duration = Duration::from_secs(3);
/// The interval between checks of the clock. Timers stand still while the machine sleeps.
const LOOK: Duration = Duration::from_millis(250);

/// The answer to a request that was not refused.
pub(super) enum Acquired<T> {
    Held(T),
    /// The job of the lock is not due, because this run has succeeded.
    Skipped(Box<v1::Run>),
}

impl<T> Acquired<T> {
    pub(super) fn map<U>(self, convert: impl FnOnce(T) -> U) -> Acquired<U> {
        match self {
            Self::Held(lock) => Acquired::Held(convert(lock)),
            Self::Skipped(success) => Acquired::Skipped(success),
        }
    }
}

/// A lock that a member holds for a client of this machine.
#[derive(Debug)]
pub(super) struct RelayedLock {
    pub(super) granted: v1::Granted,
    pub(super) due: Option<v1::Due>,
    pub(super) waited: Duration,
    calls: AgentClient<Connection>,
    /// A task receives the events of the member as long as this exists.
    held: watch::Receiver<Held>,
}

/// The last known state of the lock.
#[derive(Debug)]
struct Held {
    /// On the boot clock of this machine.
    deadline: Duration,
    /// The reason if the lock is lost.
    lost: Option<String>,
}

impl RelayedLock {
    /// The time limit for a client that does not wait for the lock. It leaves time to notice that a
    /// member is gone.
    pub(super) const PATIENCE: Duration = Duration::from_secs(15);

    /// Asks one member after the other, for as long as the client waits.
    pub(super) async fn acquire(
        upstream: &Upstream,
        request: &v1::LockRequest,
    ) -> Result<Acquired<Self>, Status> {
        let begun = Instant::now();
        let wait = request.wait_ms.map(Duration::from_millis);
        let end = wait.and_then(|wait| begun.checked_add((wait + ANSWER).max(Self::PATIENCE)));
        let attempts = async {
            let mut turn = 0;
            loop {
                turn += 1;
                let left = wait.map(|wait| wait.saturating_sub(begun.elapsed()));
                let wait_ms = left.map(|left| u64::try_from(left.as_millis()).unwrap_or(u64::MAX));
                let request = v1::LockRequest { wait_ms, relayed: true, ..request.clone() };
                match Self::attempt(upstream.member_for_locks(turn).await, request).await {
                    // The member has granted nothing, and another one may be available.
                    Err(error) if !error.metadata().contains_key(OUTCOME) => {
                        tracing::debug!(target: TARGET, %error, "the member that should grant the lock is gone");
                    }
                    answered => return answered,
                }
                sleep(AGAIN).await;
            }
        };
        let lock = match end {
            Some(end) => timeout_at(end, attempts).await.unwrap_or_else(|_| {
                Err(refused(Code::Unavailable, "no member of the group responds"))
            }),
            None => attempts.await,
        };
        Ok(lock?.map(|lock| Self { waited: begun.elapsed(), ..lock }))
    }

    /// An error without an outcome means that the member is gone, or drains.
    async fn attempt(
        member: Option<Whom>,
        request: v1::LockRequest,
    ) -> Result<Acquired<Self>, Status> {
        let gone = |error: anyhow::Error| Status::unavailable(error.to_string());
        let Some(member) = member else {
            return Err(Status::unavailable("no member is reachable"));
        };
        // A connection of its own: that of all calls would run out of streams.
        let Agent { mut calls, .. } = Agent::reach(&member).await.map_err(gone)?;
        // It accepts the call at once, and reports the grant later.
        let called = timeout(ANSWER, calls.lock(request)).await;
        let mut events = called.map_err(|_| Status::unavailable("no answer"))??.into_inner();
        let mut due = None;
        let granted = loop {
            let event = tokio::select! {
                event = events.message() => event?,
                () = sleep(ANSWER) => {
                    // It may be suspended, or its machine may be off.
                    here(&mut calls, 0).await?;
                    continue;
                }
            };
            match event {
                Some(v1::LockEvent { kind: Some(Kind::Granted(granted)) }) => break granted,
                Some(v1::LockEvent { kind: Some(Kind::Due(job)) }) => due = Some(job),
                Some(v1::LockEvent { kind: Some(Kind::Skipped(success)) }) => {
                    return Ok(Acquired::Skipped(success.into()));
                }
                Some(_) => {}
                None => return Err(Status::unavailable("it ended the call")),
            }
        };
        let deadline = here(&mut calls, granted.deadline_ns).await?;
        let (hears, held) = watch::channel(Held { deadline, lost: None });
        tokio::spawn(hear(events, calls.clone(), hears));
        Ok(Acquired::Held(Self { granted, due, waited: Duration::ZERO, calls, held }))
    }

    /// How long it is held if nothing renews it.
    pub(super) fn valid_for(&self) -> Duration {
        self.held.borrow().deadline.saturating_sub(boot::now())
    }

    /// Waits until the lock is lost, and returns the reason. A suspended member reports nothing.
    pub(super) async fn lost(&mut self) -> String {
        while !self.valid_for().is_zero() {
            let left = self.valid_for().min(LOOK);
            let lost = self.held.wait_for(|held| held.lost.is_some());
            if let Ok(lost) = timeout(left, lost).await {
                return lost.ok().and_then(|held| held.lost.clone()).unwrap_or_default();
            }
        }
        "the member that granted the lock does not renew it".into()
    }

    /// Releases the lock. Fails if the result of its job may not be recorded.
    pub(super) async fn release(mut self, exit_code: Option<u32>) -> Result<(), Status> {
        let request = v1::UnlockRequest { ticket: self.granted.ticket, exit_code };
        let limit = if exit_code.is_some() { Self::PATIENCE } else { ANSWER };
        let released = timeout(limit, self.calls.unlock(request)).await;
        let silent = |_| Err(unknown("the member that granted the lock does not respond"));
        let Err(error) = released.map_or_else(silent, relayed) else { return Ok(()) };
        tracing::debug!(target: TARGET, "the lock becomes available when its deadline has passed");
        exit_code.map_or(Ok(()), |_| Err(error))
    }
}

/// Receives the renewals of the lock until it is lost.
async fn hear(
    mut events: Streaming<v1::LockEvent>,
    mut calls: AgentClient<Connection>,
    held: watch::Sender<Held>,
) {
    let lost = loop {
        let said = tokio::select! {
            said = events.message() => said,
            () = held.closed() => return,
        };
        let renewed = match said {
            Ok(Some(v1::LockEvent { kind: Some(Kind::Renewed(renewed)) })) => renewed,
            Ok(Some(v1::LockEvent { kind: Some(Kind::Lost(lost)) })) => break lost.reason,
            Ok(Some(_)) => continue,
            Ok(None) | Err(_) => {
                break "the connection to the member that granted the lock is gone".into();
            }
        };
        // If this fails, the next message fails, too.
        if let Ok(deadline) = here(&mut calls, renewed.deadline_ns).await {
            held.send_modify(|held| held.deadline = held.deadline.max(deadline));
        }
    };
    held.send_modify(|held| held.lost = Some(lost));
}

/// Converts a time on the clock of a member to the clock of this machine. The result is never too
/// late.
async fn here(calls: &mut AgentClient<Connection>, there_ns: u64) -> Result<Duration, Status> {
    let asked = boot::now();
    let status = timeout(ANSWER, calls.status(v1::StatusRequest {})).await;
    let status = status.map_err(|_| Status::unavailable("no answer"))??.into_inner();
    // The member has read its clock after this request was sent.
    let left = Duration::from_nanos(there_ns.saturating_sub(status.clock_ns));
    Ok(asked + shortest_elsewhere(left))
}
