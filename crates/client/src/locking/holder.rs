//! A lock that the agent has granted: its deadline, its loss and its release.

use super::{
    Deadline,
    call::{CallEvent, LockCall},
};
use crate::{
    api::{Failure, v1},
    boot,
    link::RESTART_MAX,
};
use futures_util::FutureExt as _;
use std::{future::ready, pin::pin, time::Duration};
use tokio::{
    task::yield_now,
    time::{sleep, timeout},
};

/// The time limit for the agent to confirm the release.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);
/// The time limit for recording a job, which may wait until the group removes a silent member.
const RECORD_TIMEOUT: Duration = Duration::from_secs(30);

/// Holds a lock. It does not depend on the agent to report a loss, because it knows the deadline (H11).
#[derive(Debug)]
pub struct Holder {
    pub call: LockCall,
    pub granted: v1::Granted,
    pub due: Option<v1::Due>,
    pub deadline: Deadline,
    /// The reason if the lock was lost. It never changes back (H7).
    pub lost: Option<String>,
    /// Set each time that the hold has outlived its agent.
    pub has_resumed: bool,
    /// Set if processes that have inherited the grant go on after its release.
    pub leaves_processes: bool,
    /// The details for the release, if the run of a job has failed.
    pub failure: Option<v1::RunFailure>,
}

impl Holder {
    /// Names this grant of `lock` for changes of values.
    pub fn grant(&self, lock: String) -> v1::Grant {
        v1::Grant { agent: self.granted.agent, lock, fence: self.granted.fence }
    }

    /// Waits for the next event of the agent, and applies it. This is cancel safe.
    pub async fn changed(&mut self) {
        let event = self.call.next().await;
        self.on_event(event);
    }

    /// Checks the clock. The lock counts as lost when only the time to stop the command remains.
    pub async fn check_deadline(&mut self) {
        if self.lost.is_some() || boot::now() < self.deadline.term_at() {
            return;
        }

        self.catch_up().await;
        if self.deadline.term_at() <= boot::now() {
            self.lost.get_or_insert_with(|| self.call.delay_reason());
            self.call.stop_resuming();
        }
    }

    /// Releases the lock, so that the next command on this machine finds it free. Returns the
    /// reason if the agent has not confirmed that, and so may not have recorded the job's exit
    /// code. If the agent is away, this waits for it, but only briefly once `stop` has completed.
    pub async fn release(
        &mut self,
        exit_code: Option<u8>,
        stop: impl Future<Output = ()>,
    ) -> Option<String> {
        let valid_for = self.deadline.expires().saturating_sub(boot::now());
        let patience = timeout(valid_for.min(RESTART_MAX), async {
            stop.await;
            sleep(RELEASE_TIMEOUT).await;
        });
        let released = self.unlock(exit_code, patience.map(drop)).await;

        // If the agent has not confirmed the release, ending the call has the same effect.
        // Without an agent, the hold expires.
        self.call.close();
        released.err()
    }

    /// Releases the lock before any work, so that the run of a job is withdrawn (J13). If the agent does not answer,
    /// the run counts as one that has not reported back.
    pub async fn decline(mut self) {
        let request = v1::DeclineRequest { ticket: self.granted.ticket };
        let answer = timeout(RELEASE_TIMEOUT, self.call.agent.calls.decline(request)).await;

        if matches!(answer, Ok(Err(_))) {
            self.release(None, ready(())).await;
        }
        self.call.close();
    }

    /// Calls `Unlock`, again after each restart of the agent until `patience` completes.
    async fn unlock(
        &mut self,
        exit_code: Option<u8>,
        patience: impl Future<Output = ()>,
    ) -> Result<(), String> {
        let limit = if exit_code.is_some() { RECORD_TIMEOUT } else { RELEASE_TIMEOUT };
        let request = v1::UnlockRequest {
            ticket: 0,
            exit_code: exit_code.map(u32::from),
            is_lost: self.lost.is_some(),
            leaves_processes: self.leaves_processes,
            failure: self.failure.take(),
        };
        let mut patience = pin!(patience);

        loop {
            let ticket = tokio::select! {
                biased;
                ticket = self.call.resumed() => ticket?,
                () = &mut patience => return Err(self.call.delay_reason()),
            };

            let agent = &mut self.call.agent;
            let request = v1::UnlockRequest { ticket, ..request.clone() };
            let answer = timeout(limit, agent.calls.unlock(request)).await;
            let Err(status) = answer.map_err(|_| agent.silent().to_string())? else {
                return Ok(());
            };

            let reason = agent.explain(&status).to_string();
            let is_restart = Failure::of(&status).is_temporary()
                && timeout(RELEASE_TIMEOUT, self.call.is_interrupted()).await == Ok(true);
            if !is_restart {
                return Err(reason);
            }
        }
    }

    /// Handles the events that arrived while this process was stopped.
    async fn catch_up(&mut self) {
        const TURNS: u32 = 8;
        for _ in 0..TURNS {
            yield_now().await;
            while let Some(event) = self.call.next().now_or_never() {
                self.on_event(event);
            }
        }
    }

    fn on_event(&mut self, event: CallEvent) {
        match event {
            CallEvent::Lost { reason, deadline } => {
                match deadline {
                    Some(deadline) => self.deadline.end_by(deadline),
                    // The end of the call does not shorten a grace period that has begun.
                    None if self.lost.is_some() => {}
                    None => self.deadline.end_within_lease(boot::now()),
                }
                self.lost.get_or_insert(reason);
            }
            CallEvent::Renewed(expires) if self.lost.is_none() => self.deadline.renew(expires),
            CallEvent::Resumed(expires) if self.lost.is_none() => {
                self.deadline.renew(expires);
                self.has_resumed = true;
            }
            CallEvent::Renewed(_) | CallEvent::Resumed(_) | CallEvent::Interrupted => {}
        }
    }
}
