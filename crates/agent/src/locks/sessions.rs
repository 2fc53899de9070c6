//! Holds locks for the clients of this agent.
//!
//! The agent sends a client a deadline for its lock, and keeps extending it. The client stops its
//! work by that deadline, even if the agent has died, is suspended or is cut off. So the agent
//! releases a lock before the deadline only if the client has asked for it or is gone (H11).

use super::{
    acquire::{Acquirer, Grant},
    call::{LockCall, NotGranted},
    drain::{Drain, extend_stop_timeout},
    grants::{Grants, Release},
};
use crate::group::stray;
use roundelay_client::{
    api::{
        grace::{self, STOP_GRACE},
        refused, unavailable,
        v1::{self, lock_event::Kind},
    },
    boot::{self, nanos},
};
use roundelay_program::Shutdown;
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::mpsc,
    time::{Instant, interval, sleep, timeout},
};
use tonic::{Code, Status};

const RENEWALS_PER_LEASE: u32 = 8;
/// A client with a grace period stops earlier before its deadline, so it needs a fresher one.
const RENEWALS_WITH_GRACE: u32 = 32;
/// How long a client has to confirm that it has stopped its command.
const CONFIRM_TIMEOUT: Duration = Duration::from_millis(300);

const LEAVING: &str = "the agent is leaving its group";
const DRAINING: &str = "the agent is draining, and grants no locks until it is restarted";

/// Serves the calls of clients that wait for a lock or hold one.
pub(crate) struct LockSessions {
    pub(crate) acquirer: Acquirer,
    grants: Arc<Grants>,
    drain: Arc<Drain>,
    leaving: Shutdown,
}

impl LockSessions {
    pub(crate) fn new(acquirer: Acquirer, grants: Arc<Grants>, drain: Arc<Drain>) -> Self {
        Self { acquirer, grants, drain, leaving: Shutdown::new() }
    }

    /// Tells all clients to stop their work. Returns whether all locks were released in time.
    pub(crate) async fn end_all(&self) -> bool {
        self.leaving.request();
        let stop_time = self.grants.stop_time();
        if stop_time > STOP_GRACE {
            extend_stop_timeout(stop_time);
        }

        timeout(stop_time + CONFIRM_TIMEOUT, self.grants.all_released()).await.is_ok()
    }

    /// Acquires a lock, and holds it for as long as the client wants and the group permits.
    /// Thousands of calls may wait, so the futures that waiting does not need are boxed.
    pub(crate) async fn serve(&self, call: &LockCall) {
        // An agent that does not know the lease yet checks this after the grant.
        if let Some(view) = self.acquirer.node.view()
            && let Err(error) = check_grace(call, view.lease)
        {
            Box::pin(call.send(Err(error))).await;
            return;
        }

        let waits = call.request.wait_ms != Some(0);
        if waits && !call.try_send(Kind::Waiting(v1::Waiting::default())) {
            return;
        }

        let started = Instant::now();
        let acquire = async {
            tokio::select! {
                biased;
                problem = self.acquirer.group.stray.closed() => Err(stray::refusal(problem).into()),
                // A command that holds a lock may need another one to finish.
                () = self.drain.started(), if !call.request.nested => {
                    Err(Box::pin(self.postpone(call, started)).await)
                }
                acquired = self.acquirer.acquire(call) => acquired,
            }
        };
        let acquired = tokio::select! {
            acquired = acquire => acquired,
            () = call.closed() => return,
            () = self.leaving.requested() => Err(unavailable(LEAVING).into()),
        };

        match acquired {
            Ok(grant) => Box::pin(self.hold(call, grant)).await,
            Err(NotGranted::Skipped(success)) => _ = call.try_send(Kind::Skipped(*success)),
            Err(NotGranted::Failed(error)) => Box::pin(call.send(Err(error))).await,
        }
    }

    /// Keeps a call waiting while the agent drains. Its client asks again after the restart, unless
    /// its time limit expires or another machine runs its job first.
    async fn postpone(&self, call: &LockCall, started: Instant) -> NotGranted {
        const POLL: Duration = Duration::from_secs(1);
        if call.request.relayed {
            // An error without an outcome makes the observer ask another member.
            return Status::unavailable(DRAINING).into();
        }

        loop {
            if let Err(skipped) = self.acquirer.check_due(call).await {
                return skipped;
            }
            match call.wait().unwrap_or(Duration::MAX).checked_sub(started.elapsed()) {
                Some(left) => sleep(left.min(POLL)).await,
                None => return unavailable(DRAINING).into(),
            }
        }
    }

    /// Holds a granted lock, and releases it at the end.
    async fn hold(&self, call: &LockCall, mut grant: Grant) {
        let grants = &self.grants;
        let granted = self.acquirer.granted(call, &grant);
        grants.wait_times.observe(grant.waited().as_secs_f64());
        let since = Instant::now();

        // `end_all` does not wait for a lock that is granted after it has begun.
        if self.leaving.is_requested() {
            call.send(Err(unavailable(LEAVING))).await;
            return;
        }
        if let Err(error) = check_grace(call, Duration::from_millis(granted.lease_ms)) {
            // Only the result of a job can fail to be recorded.
            let _ = grant.release(None).await;
            call.send(Err(error)).await;
            return;
        }

        let (ticket, mut releases) =
            grants.add(call.lock.clone(), granted.fence, since, stop_time(call));
        let granted = v1::Granted { ticket, ..granted };
        let release = self.renew_until_done(call, &mut grant, granted, &mut releases).await;

        let released = Instant::now();
        let recorded = grant.release(release.as_ref().and_then(|release| release.exit_code)).await;
        grants.release_times.observe(released.elapsed().as_secs_f64());
        grants.hold_times.observe(since.elapsed().as_secs_f64());
        grants.remove(ticket);

        if let Some(release) = release {
            // An error means that the `Unlock` call has ended.
            let _ = release.done.send(recorded);
        }
    }

    /// Reports the grant and extends its deadline. Returns when the lock may be released, with the
    /// client's request to release it if there is one.
    async fn renew_until_done(
        &self,
        call: &LockCall,
        grant: &mut Grant,
        mut granted: v1::Granted,
        releases: &mut mpsc::Receiver<Release>,
    ) -> Option<Release> {
        let lease = Duration::from_millis(granted.lease_ms);
        let mut deadline = extended(Duration::ZERO, grant, lease);
        granted.deadline_ns = nanos(deadline);

        // If the client is gone, the loop below notices it.
        if let Some(due) = grant.due() {
            call.try_send(Kind::Due(due));
        }
        call.try_send(Kind::Granted(granted));

        let per_lease =
            if call.request.grace_ms > 0 { RENEWALS_WITH_GRACE } else { RENEWALS_PER_LEASE };
        let mut renewals = interval((lease / per_lease).max(Duration::from_millis(1)));
        let reason = loop {
            tokio::select! {
                () = call.closed() => {
                    client_stopped(call, deadline).await;
                    return None;
                }
                release = releases.recv() => return release,
                reason = grant.lost() => break reason,
                problem = self.acquirer.group.stray.closed() => break problem,
                () = self.leaving.requested() => break LEAVING.to_owned(),
                _ = renewals.tick() => {
                    deadline = extended(deadline, grant, lease);
                    // A client that does not read misses renewals, and only stops earlier.
                    call.try_send(Kind::Renewed(v1::Renewed { deadline_ns: nanos(deadline) }));
                }
            }
        };

        let lost =
            v1::Lost { reason, deadline_ns: nanos(deadline.min(boot::now() + stop_time(call))) };
        let report_loss = async {
            call.send(Ok(Kind::Lost(lost))).await;
            call.closed().await;
            client_stopped(call, deadline).await;
        };
        tokio::select! {
            biased; // The client learns of the loss in any case.
            () = report_loss => None,
            release = releases.recv() => release,
            () = boot::sleep_until(deadline) => None,
        }
    }
}

/// Refuses a call whose grace period the lease does not allow.
fn check_grace(call: &LockCall, lease: Duration) -> Result<(), Status> {
    // A node without a view has no lease to report, and its lock is lost already.
    if lease.is_zero() {
        return Ok(());
    }

    let checked = grace::check(Duration::from_millis(call.request.grace_ms), lease);
    checked.map_err(|reason| refused(Code::FailedPrecondition, reason))
}

/// How long the client may take to stop its work, if its deadline allows that.
fn stop_time(call: &LockCall) -> Duration {
    grace::stop_time(Duration::from_millis(call.request.grace_ms))
}

/// The next deadline of a client, on the boot clock.
fn extended(deadline: Duration, grant: &Grant, lease: Duration) -> Duration {
    // The clock is read first, so that a delay between the two makes the deadline earlier.
    let now = boot::now();
    // Even in a group of one, a client must not wait longer than a lease for a silent agent.
    let left = grant.valid_for().min(lease);
    if left.is_zero() { deadline } else { deadline.max(now + left) }
}

/// Waits until the client of an ended call has certainly stopped its work.
async fn client_stopped(call: &LockCall, deadline: Duration) {
    if call.client_may_continue() {
        boot::sleep_until(deadline).await;
    }
}
