//! A lock that a member holds for a client of an observer.
//!
//! The client stops its work by a deadline on the clock of its own machine. The member releases the
//! lock before its own deadline only on request: if it loses the observer, the client may still
//! run (H11).

use super::{
    call::{FirstGrant, LockCall, NotGranted},
    grants::RunResult,
};
use crate::group::{
    GroupState,
    observer::{ANSWER_TIMEOUT, no_member, relay_error},
    route::{Dialed, Hop, RETRY_DELAY, Route, Timed},
};
use crate::peer;
use roundelay::Time;
use roundelay_agent_core::{readiness::Need, session::Loss, timing::local_deadline};
use roundelay_client::{
    api::{
        Failure, Reply, unavailable, unknown,
        v1::{self, lock_event::Kind},
    },
    boot,
    connection::Client,
};
use roundelay_program::log::TARGET;
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep, timeout},
};
use tonic::{Response, Status, Streaming};

/// How long a call that does not wait for the lock still waits for a quorum.
pub(super) const QUORUM_WAIT: Duration = Duration::from_secs(2);
/// The time limit for calls that may have to wait until the group notices a dead member.
const SLOW_TIMEOUT: Duration = Duration::from_secs(15);
/// The time of a member is not read again within this time. An older reading makes a deadline earlier, by a fifth of its age.
const READING_AGE_MAX: Duration = Duration::from_millis(100);
/// Renewals that have arrived during a reading are handled within this time after its answer.
const BACKLOG_TIME: Duration = Duration::from_millis(5);

const SILENT: &str = "no member of the group responds";

/// A lock that a member holds for a client of this machine.
pub(crate) struct RelayedLock {
    pub(super) granted: v1::Granted,
    pub(super) due: Option<v1::Due>,
    pub(super) waited: Duration,
    /// Signals each new deadline.
    pub(super) extended: Arc<Notify>,
    calls: Client,
    peer: peer::Client,
    /// A task updates this from the events of the member, until the lock is dropped.
    validity: watch::Receiver<Validity>,
}

struct Validity {
    /// When the lock expires, on the boot clock of this machine.
    deadline: Duration,
    /// The reason if the lock is lost.
    lost: Option<Loss>,
}

/// Asks one member after the other, for as long as the client waits. Returns None if this agent is a member now.
pub(super) async fn acquire(
    group: &GroupState,
    call: &LockCall,
) -> Result<Option<RelayedLock>, NotGranted> {
    let started = Instant::now();
    if call.wait().is_some() {
        call.announce_delay(SLOW_TIMEOUT);
    }

    // A call that does not wait for the lock still waits for the group, as on a member.
    let is_try = call.request.wait_ms == Some(0);
    let time_left = |of_try: Duration| match call.wait() {
        Some(_) if is_try => of_try.saturating_sub(started.elapsed()),
        wait => wait.unwrap_or(Duration::MAX),
    };

    let mut turn = 0;
    loop {
        let patience = if is_try { QUORUM_WAIT } else { time_left(Duration::ZERO) };
        let hop = timeout(patience, group.route.next_hop()).await.map_err(|_| no_member())?;
        let Hop::Member(member) = hop else { return Ok(None) };

        // A member takes a limit of zero for a try, which can last much longer.
        let wait_ms = call.wait().map(|left| (left.as_millis() as u64).max((!is_try).into()));
        // The member before may have begun the job, so each turn counts as an attempt.
        let attempt = call.request.attempt.saturating_add(turn as u32);
        let limit = time_left(Duration::MAX).saturating_add(ANSWER_TIMEOUT);

        let attempt = async {
            let dialed = group.route.dial_for_lock(&member, turn).await?;
            let job = call.job_for_member(dialed.status.answer.clock_ns);
            let request = v1::LockRequest { wait_ms, attempt, job, ..relayed_request(call) };
            RelayedLock::attempt(dialed, request, call, || group.has(Need::Majority)).await
        };
        let error = match timeout(limit, attempt).await.map_err(|_| unavailable(SILENT))? {
            Ok(lock) => return Ok(Some(RelayedLock { waited: started.elapsed(), ..lock })),
            Err(NotGranted::Failed(error)) => error,
            Err(skipped) => return Err(skipped),
        };
        let error = match Failure::of(&error) {
            Failure::Disconnected => {
                tracing::debug!(target: TARGET, %error, "the member that should grant the lock is gone");
                unavailable(SILENT)
            }
            // A member has already made a try wait for the group.
            failure if failure.is_temporary() && !is_try => error,
            _ => return Err(error.into()),
        };

        if time_left(SLOW_TIMEOUT).is_zero() {
            return Err(error.into());
        }
        group.route.upstream().check().await;
        group.route.upstream().pause_after(&member, RETRY_DELAY).await;
        turn += 1;
    }
}

impl RelayedLock {
    /// Asks a member for an ordinary lock in place of a hold.
    pub(super) async fn replace(
        route: &Route,
        call: &LockCall,
        hold: &str,
        first: FirstGrant,
    ) -> Result<Self, NotGranted> {
        let request = v1::LockRequest {
            replaces: hold.into(),
            first_fence: first.fence,
            held_ms: first.held_ms(),
            resume: String::new(),
            wait_ms: None,
            job: None,
            ..relayed_request(call)
        };
        // A repeated attempt asks another member, if the usual one drains.
        let turn = boot::now().as_secs() as usize;
        let member = route.upstream().refreshed().await.ok_or_else(no_member)?;
        Self::attempt(route.dial_for_lock(&member, turn).await?, request, call, || false).await
    }

    /// Asks the member to store the lock as a hold.
    pub(super) fn take_hold(
        &self,
        request: peer::TakeHoldRequest,
    ) -> impl Future<Output = Result<v1::Hold, Status>> + use<> {
        let request = peer::TakeHoldRequest { ticket: self.granted.ticket, ..request };
        let mut peer = self.peer.clone();

        async move {
            match timeout(SLOW_TIMEOUT, peer.take_hold(request)).await {
                Ok(Ok(hold)) => Ok(hold.into_inner()),
                Ok(Err(error)) => Err(error),
                Err(_) => Err(unknown(SILENT)),
            }
        }
    }

    /// An error without an outcome means that another member may grant the lock.
    async fn attempt(
        member: Box<Dialed>,
        request: v1::LockRequest,
        call: &LockCall,
        has_majority_elsewhere: impl Fn() -> bool,
    ) -> Result<Self, NotGranted> {
        let Dialed { mut calls, peer, status } = *member;
        let clock = Timed { asked: status.asked, answer: status.answer.clock_ns };

        // The member accepts the call at once, and reports the grant later.
        let mut events = answer(calls.lock(request)).await?;
        let mut due = None;
        let granted = loop {
            let event = tokio::select! {
                event = events.message() => event?,
                () = sleep(ANSWER_TIMEOUT) => {
                    // Fails if the member is suspended, or its machine is off.
                    let status = answer(calls.status(v1::StatusRequest::default())).await?;
                    if !status.quorum && has_majority_elsewhere() {
                        return Err(Status::unavailable("it has no majority").into());
                    }
                    continue;
                }
            };
            match event.ok_or_else(|| Status::unavailable("it ended the call"))?.kind {
                Some(Kind::Granted(granted)) => break granted,
                Some(Kind::Due(job)) => due = Some(job),
                Some(Kind::Skipped(success)) => return Err(NotGranted::Skipped(success.into())),
                Some(warning @ Kind::Warning(_)) => _ = call.try_send(warning),
                Some(Kind::Waiting(waiting)) if waiting.within_ms > 0 => {
                    call.announce_delay(Duration::from_millis(waiting.within_ms).max(SLOW_TIMEOUT));
                }
                _ => {}
            }
        };

        let is_fresh = boot::now() < clock.asked + READING_AGE_MAX;
        let clock = if is_fresh { clock } else { read_clock(&mut calls).await? };
        let deadline = to_local_time(&clock, granted.deadline_ns);

        let (updates, validity) = watch::channel(Validity { deadline, lost: None });
        let extended = Arc::new(Notify::new());
        tokio::spawn(follow_renewals(events, calls.clone(), clock, updates, extended.clone()));
        Ok(Self { granted, due, waited: Duration::ZERO, extended, calls, peer, validity })
    }

    /// How long the lock stays valid without a renewal.
    pub(super) fn valid_for(&self) -> Duration {
        self.validity.borrow().deadline.saturating_sub(boot::now())
    }

    /// Waits until the lock is lost, and returns the reason. A suspended member reports nothing.
    pub(super) async fn lost(&self) -> Loss {
        let mut validity = self.validity.clone();
        while !self.valid_for().is_zero() {
            let left = self.valid_for().min(boot::POLL);
            let lost = validity.wait_for(|validity| validity.lost.is_some());
            if let Ok(lost) = timeout(left, lost).await {
                return lost.ok().and_then(|validity| validity.lost.clone()).unwrap_or(Loss::Exit);
            }
        }
        Loss::Guard("the member that granted the lock does not renew it".into())
    }

    /// Releases the lock. Fails if the result of its job may not be recorded.
    pub(super) async fn release(mut self, result: Option<RunResult>) -> Result<(), Status> {
        let exit_code = result.as_ref().map(|result| result.exit_code);
        let failure = result.and_then(|result| result.failure);
        let request =
            v1::UnlockRequest { ticket: self.granted.ticket, exit_code, failure, ..<_>::default() };

        let limit = if exit_code.is_some() { SLOW_TIMEOUT } else { ANSWER_TIMEOUT };
        let error = match timeout(limit, self.calls.unlock(request)).await {
            Ok(Ok(_)) => return Ok(()),
            Ok(Err(error)) => relay_error(error),
            Err(_) => unknown("the member that granted the lock does not respond"),
        };

        tracing::debug!(target: TARGET, "the lock becomes available when its deadline has passed");
        if exit_code.is_some() { Err(error) } else { Ok(()) }
    }
}

/// The request that a member gets for the call of a client.
fn relayed_request(call: &LockCall) -> v1::LockRequest {
    v1::LockRequest {
        relayed: true,
        machine: call.owner.machine.to_string(),
        ..call.request.clone()
    }
}

/// Receives the renewals of the lock until it is lost.
async fn follow_renewals(
    mut events: Streaming<v1::LockEvent>,
    mut calls: Client,
    mut clock: Timed<u64>,
    validity: watch::Sender<Validity>,
    extended: Arc<Notify>,
) {
    let mut last_answer = boot::now();
    let lost = loop {
        let event = tokio::select! {
            event = events.message() => event,
            () = validity.closed() => return,
        };
        let renewed = match event {
            Ok(Some(v1::LockEvent { kind: Some(Kind::Renewed(renewed)) })) => renewed,
            Ok(Some(v1::LockEvent { kind: Some(Kind::Lost(lost)) })) => {
                break if lost.broken() {
                    Loss::Broken(lost.reason)
                } else {
                    Loss::Guard(lost.reason)
                };
            }
            Ok(Some(_)) => continue,
            Ok(None) | Err(_) => {
                break Loss::Guard(
                    "the connection to the member that granted the lock is gone".into(),
                );
            }
        };

        // Renewals that arrive during a reading share it, or they would pile up on a slow link. An older
        // reading only makes a deadline earlier.
        if boot::now() >= last_answer + BACKLOG_TIME {
            // If this fails, the next message fails, too.
            let Ok(reading) = read_clock(&mut calls).await else { continue };
            clock = reading;
            last_answer = boot::now();
        }

        let deadline = to_local_time(&clock, renewed.deadline_ns);
        validity.send_modify(|validity| validity.deadline = validity.deadline.max(deadline));
        extended.notify_one();
    };

    validity.send_modify(|validity| validity.lost = Some(lost));
}

/// Converts a time on the clock of a member to the local clock. The result is never too late.
fn to_local_time(clock: &Timed<u64>, remote_ns: u64) -> Duration {
    let asked = Time::ZERO + clock.asked;
    local_deadline(asked, Time::from_nanos(clock.answer), Time::from_nanos(remote_ns))
        .since(Time::ZERO)
}

/// Reads the boot clock of a member, in nanoseconds.
async fn read_clock(calls: &mut Client) -> Result<Timed<u64>, Status> {
    let asked = boot::now();
    let status = answer(calls.status(v1::StatusRequest::default())).await?;
    Ok(Timed { asked, answer: status.clock_ns })
}

/// Waits for the answer of a member. The error for a timeout has no outcome.
async fn answer<T>(call: impl Future<Output = Reply<T>>) -> Result<T, Status> {
    let answer =
        timeout(ANSWER_TIMEOUT, call).await.map_err(|_| Status::unavailable("no answer"))?;
    answer.map(Response::into_inner)
}
