//! The calls that the benchmark makes at the agents of a fleet.

use anyhow::{Context as _, bail};
use roundelay_client::{
    api::v1::{self, lock_event::Kind},
    connection::{Agent, Client},
};
use std::time::{Duration, Instant, UNIX_EPOCH};
use tokio::time::{sleep, timeout};
use tonic::Streaming;

/// The time limit of each step. It only detects a fleet that is stuck.
const STEP_TIMEOUT: Duration = Duration::from_mins(5);
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// A long wait pauses for this part of its time so far. Its calls would otherwise delay the agents that it waits for.
const PAUSES_PER_WAIT: u32 = 20;

pub(super) async fn connect(address: &str) -> anyhow::Result<Client> {
    Ok(Box::pin(Agent::reach(address, None)).await?.calls)
}

pub(super) async fn in_time<F: Future>(what: &str, work: F) -> anyhow::Result<F::Output> {
    let output = timeout(STEP_TIMEOUT, work).await.ok();
    output.with_context(|| format!("waited {STEP_TIMEOUT:?} for {what}"))
}

/// Repeats an attempt until it succeeds. After the time limit, it fails with the last error.
pub(super) async fn eventually<T>(
    what: &str,
    mut attempt: impl AsyncFnMut() -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let mut reason = "there is no answer".to_owned();
    let started = Instant::now();
    let attempts = async {
        loop {
            match attempt().await {
                Ok(value) => return value,
                Err(error) => reason = format!("{error:#}"),
            }
            sleep(RETRY_PAUSE.max(started.elapsed() / PAUSES_PER_WAIT)).await;
        }
    };

    let value = in_time(what, Box::pin(attempts)).await;
    value.map_err(|error| anyhow::anyhow!("{error}: {reason}"))
}

/// Requests a lock. Returns the grant and the open call, or None if a job is not due.
pub(super) async fn acquire(
    calls: &mut Client,
    request: v1::LockRequest,
) -> anyhow::Result<Option<(v1::Granted, Streaming<v1::LockEvent>)>> {
    let mut events = calls.lock(request).await?.into_inner();

    loop {
        match events.message().await?.context("the agent has ended a call")?.kind {
            Some(Kind::Granted(granted)) => return Ok(Some((granted, events))),
            Some(Kind::Skipped(_)) => return Ok(None),
            Some(Kind::Lost(lost)) => bail!("the lock is lost: {}", lost.reason),
            _ => {}
        }
    }
}

/// Acquires and releases a lock.
pub(super) async fn lock_once(address: &str, lock: &str) -> anyhow::Result<()> {
    let mut calls = connect(address).await?;
    let request = v1::LockRequest { lock: lock.into(), ..Default::default() };

    let (granted, _call) = acquire(&mut calls, request).await?.context("the lock was skipped")?;
    calls.unlock(v1::UnlockRequest { ticket: granted.ticket, ..<_>::default() }).await?;
    Ok(())
}

/// Returns a call of a job that is made now, and its time in milliseconds since 1970.
pub(super) fn job_request(lock: &str, period: Duration) -> (v1::LockRequest, u64) {
    let called_ms = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
    let period_ms = period.as_millis() as u64;

    let job = v1::Job { period_ms, called_ms: Some(called_ms), ..Default::default() };
    (v1::LockRequest { lock: lock.into(), job: Some(job), ..Default::default() }, called_ms)
}
