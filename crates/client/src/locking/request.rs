//! Requests a lock until the agent grants or refuses it.

use super::{Deadline, Holder, LockCall, greeting::greet};
use crate::{
    api::{
        Failure,
        confine::Confine,
        jobs::{self, Withheld},
        lock_name,
        v1::{self, lock_event::Kind},
    },
    boot,
    calls::{CHECK_DELAY, long_call},
    connection::Agent,
    connector::Connector,
    explanation::Explanation,
    fault::{CallError, CallResult, Fault, WorkError as _},
    link::{ANSWER_MARGIN, Link, Notice, Patience, Policy},
    waits::{Awaited, Wait},
};
use roundelay::{
    LockName,
    host::{clock::wall_ms, random::number_from_system},
    jobs::{JobError, Request as JobCall},
};
use std::{
    future::pending,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    time::Duration,
};
use tokio::time::sleep;
use tonic::{Code, Status};

/// The lock that a client wants.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The fields that are the same in all attempts.
    pub message: v1::LockRequest,
    /// Limits the whole request, while `wait_ms` only limits the wait for other holders.
    pub timeout: Option<Duration>,
    /// Whether a job waits for its agent as long as for its lock.
    pub is_patient: bool,
    /// Whether the agent has answered before, so that its absence counts as a restart.
    pub has_answered: bool,
    pub is_detached: bool,
}

/// Learns why a request takes time.
pub trait Waiter: Send + Sync + 'static {
    /// Gets the first status of the agent.
    fn on_status(&self, _: v1::StatusResponse) {}

    fn on_outage(&self, _: &CallError) {}

    /// Gets a text of the agent about the call of a job.
    fn on_warning(&self, _: String) {}

    /// Runs beside an attempt that has waited for a while.
    fn on_delay(&self, _: &Agent) -> impl Future<Output = ()> {
        async {}
    }
}

impl Waiter for () {}

/// One request for a lock. Its attempts share the start time.
#[derive(Debug)]
pub struct Request<W> {
    connector: Connector,
    options: Options,
    waiter: Arc<W>,
    /// The time of the call, on the boot clock.
    called: Duration,
    job: Option<JobCall>,
    /// The longest wait.
    limit: Option<Duration>,
    patience: Patience,
    /// With this and the id of the request, the agent finds what an earlier attempt has left in the group.
    attempts: AtomicU32,
    /// Whether an attempt has ended without an outcome, and so may have left a detached hold.
    was_interrupted: AtomicBool,
}

impl<W: Waiter> Request<W> {
    pub fn new(
        connector: impl Into<Connector>,
        mut options: Options,
        waiter: W,
    ) -> CallResult<Self> {
        let message = &mut options.message;
        message.hold = true;
        message.request_id = number_from_system();

        let lock = lock_name(&message.lock).map_err(CallError::misconfigured)?;
        let job = message.job.as_mut().map(|job| complete(job, &lock)).transpose()?.flatten();
        let job_limit = job.as_ref().and_then(JobCall::longest_wait);
        let wait = message.wait_ms.map(Duration::from_millis);
        let limit = [wait, options.timeout, job_limit].into_iter().flatten().min();

        let is_patient =
            options.is_patient || options.timeout.is_some() || wait == Some(Duration::ZERO);
        let patience = if is_patient { Patience::within(limit) } else { Patience::Brief };
        Ok(Self {
            connector: connector.into(),
            options,
            waiter: Arc::new(waiter),
            called: boot::now(),
            job,
            limit,
            patience,
            attempts: AtomicU32::new(0),
            was_interrupted: AtomicBool::new(false),
        })
    }

    /// Says that a child of this process will inherit the connection. With `leaves_processes`, some may go on after the release.
    #[must_use]
    pub fn for_command(mut self, leaves_processes: bool) -> Self {
        let message = &mut self.options.message;
        message.runs_command = true;
        message.leaves_processes = leaves_processes;
        message.keeper = std::process::id();
        message.pid_namespace = crate::presence::pid_namespace().unwrap_or_default();
        self
    }

    /// Returns the call of a job, unless only the agent knows its time zone. The agent then keeps its time limit.
    pub fn job(&self) -> Option<&JobCall> {
        self.job.as_ref()
    }

    pub fn waited(&self) -> Duration {
        boot::now().saturating_sub(self.called)
    }

    /// Requests the lock until the agent grants it, also across a restart of the agent.
    pub async fn until_granted(&self) -> CallResult<Holder> {
        let holder = self.in_time(Box::pin(self.repeat(|agent| self.attempt(agent)))).await?;

        if self.job().and_then(JobCall::longest_wait).is_some_and(|limit| self.waited() > limit) {
            Box::pin(holder.decline()).await;
            return Err(Fault::LockBusy.because(JobError::TooLate.to_string()));
        }
        Ok(holder)
    }

    /// Requests a detached hold until the agent grants it, also across a restart of the agent.
    pub async fn until_detached(&self) -> CallResult<(Agent, v1::Hold)> {
        self.in_time(Box::pin(self.repeat(|agent| self.detach(agent)))).await
    }

    /// Keeps the time limit, even if the agent does not. The end of the call withdraws the request.
    async fn in_time<T>(&self, work: impl Future<Output = CallResult<T>>) -> CallResult<T> {
        let Some(limit) = self.options.timeout else { return work.await };
        let left = limit.saturating_sub(self.waited()).saturating_add(ANSWER_MARGIN);

        let wait = Wait::new(self.connector.clone(), Awaited::Change);
        wait.finish_or_explain(left, work).await.map_err(|cause| {
            let reason =
                cause.unwrap_or("the agent cannot tell in time whether the lock is free".into());
            self.give_up(Fault::NoAgent.because(reason).answered_if(wait.has_answered()))
        })?
    }

    /// Repeats an attempt while the agent is away or unavailable.
    async fn repeat<T, F>(&self, attempt: impl Fn(Agent) -> F) -> CallResult<T>
    where
        F: Future<Output = CallResult<T>>,
    {
        let mut link = self.open().await?;
        let left = self.limit.map(|limit| limit.saturating_sub(self.waited()));
        let policy = Patience::within(left).deadline().map_or(Policy::Open, Policy::OpenUntil);

        let ended = link.repeat(policy, async |link| {
            let status = self.check_agent(link).await?;
            if self.attempts.load(Ordering::Relaxed) == 0 {
                self.waiter.on_status(status);
            }

            // The time limit ends with the grant.
            let attempt = attempt(Agent { waits_until: None, ..link.agent.clone() });
            self.watch(link, attempt).await
        });
        ended.await.map_err(|error| self.give_up(error))
    }

    async fn open(&self) -> CallResult<Link> {
        let waiter = Arc::clone(&self.waiter);
        let notify = move |notice: Notice<'_>| {
            if let Some(cause) = notice.cause {
                waiter.on_outage(cause);
            }
        };

        let connector = self.connector.clone();
        let waits = self.patience != Patience::Brief && self.patience.has_time();
        if waits || self.options.has_answered {
            let link = Link::when_running(connector, self.patience, notify).await;
            link.map_err(|error| self.give_up(error))
        } else {
            Link::open(connector, self.patience, notify).await
        }
    }

    /// Waits for an attempt, unless the agent stays frozen.
    async fn watch<T>(
        &self,
        link: &Link,
        attempt: impl Future<Output = CallResult<T>>,
    ) -> CallResult<T> {
        let explain = async {
            sleep(CHECK_DELAY).await;
            self.waiter.on_delay(&link.agent).await;
            pending().await
        };
        tokio::select! {
            biased;
            answer = long_call(&link.agent, attempt) => answer?,
            never = explain => never,
        }
    }

    /// Says what remains of a request that is given up. An agent that has failed cannot have undone it.
    fn give_up(&self, error: CallError) -> CallError {
        let was_sent = self.attempts.load(Ordering::Relaxed) > 0;
        let was_interrupted = self.was_interrupted.load(Ordering::Relaxed);

        if !error.is_temporary() {
            // An agent that this client cannot use has not seen the request again.
            let is_unusable =
                matches!(error.kind(), Fault::Unsupported | Fault::NeedsKey | Fault::Misconfigured);
            return if was_interrupted && is_unusable { error.uncertain() } else { error };
        }

        let reason = self.failure(error.reason().clone());
        let has_answered = error.has_answered() || error.is_due_to(&Fault::Postponed);

        let given_up = if !self.options.is_detached {
            Fault::NoAgent.because(reason.then_for_command("; the command was not run"))
        } else if was_interrupted || (was_sent && error.is_due_to(&Fault::NoAgent)) {
            let hint =
                "if the group has stored the lock before that, `roundelay locks` shows its id";
            Fault::NoAgent.because(reason.map(|it| format!("{it}; {hint}"))).uncertain()
        } else {
            Fault::NoAgent.because(reason)
        };
        given_up.answered_if(has_answered)
    }

    async fn detach(&self, mut agent: Agent) -> CallResult<(Agent, v1::Hold)> {
        let reply = agent.calls.detach(self.next_attempt()).await;
        if reply.as_ref().is_err_and(|status| Failure::of(status).is_uncertain()) {
            self.was_interrupted.store(true, Ordering::Relaxed);
        }

        let hold = reply.map_err(|status| self.explain(&agent, &status))?;
        Ok((agent, hold.into_inner()))
    }

    /// Reads the status of the agent. Only a detached hold may use that of another machine.
    async fn check_agent(&self, link: &mut Link) -> CallResult<v1::StatusResponse> {
        if self.options.is_detached {
            link.greet(v1::StatusRequest::default()).await
        } else {
            greet(link).await
        }
    }

    /// Makes one `Lock` call, and waits for the grant.
    async fn attempt(&self, agent: Agent) -> CallResult<Holder> {
        let failed = |status| self.explain(&agent, &status);
        let mut calls = agent.calls.clone();
        let request = self.next_attempt();
        // Only a command passes its connection on to other processes.
        let call = if self.connector.is_shared() {
            tonic::Request::new(request.clone())
        } else {
            Confine::AtGrant.call(request.clone())
        };

        let mut events = calls.lock(call).await.map_err(failed)?.into_inner();
        let mut granted = None::<v1::Granted>;
        let mut due = None;
        let mut resume = v1::LockRequest { wait_ms: None, ..request };

        while let Some(event) = events.message().await.map_err(failed)? {
            match event.kind {
                Some(Kind::Granted(now)) => granted = Some(now),
                Some(Kind::Renewed(renewed)) => {
                    if let Some(granted) = &mut granted {
                        granted.deadline_ns = renewed.deadline_ns.max(granted.deadline_ns);
                    }
                }
                Some(Kind::Held(held)) => resume.resume = held.hold,
                Some(Kind::Due(job)) => due = Some(job),
                Some(Kind::Skipped(success)) => {
                    return Err(Fault::NotDue(success.into()).because("the job is not due"));
                }
                // The command has not started, so the request can be repeated.
                Some(Kind::Lost(lost)) => return Err(Fault::Postponed.because(lost.reason)),
                Some(Kind::Warning(text)) => self.waiter.on_warning(text),
                Some(Kind::Waiting(_)) | None => {}
            }

            // An agent that was just cut off grants locks until its lease expires, but cannot renew them.
            let leaves_time = |granted: &mut _| boot::now() < self.deadline(granted).term_at();
            let Some(granted) = granted.take_if(leaves_time) else { continue };

            let deadline = self.deadline(&granted);
            let call =
                LockCall::new(agent, self.connector.clone(), resume, granted.ticket, events)?;
            return Ok(Holder {
                call,
                granted,
                due,
                deadline,
                lost: None,
                has_resumed: false,
                leaves_processes: false,
                failure: None,
            });
        }
        Err(stopped(&agent))
    }

    fn next_attempt(&self) -> v1::LockRequest {
        let message = self.options.message.clone();
        let must_wait = message.job.as_ref().is_some_and(|job| !job.now);

        v1::LockRequest {
            wait_ms: self.wait_ms().map(|wait| wait.max(must_wait.into())),
            attempt: self.attempts.fetch_add(1, Ordering::Relaxed),
            ..message
        }
    }

    fn deadline(&self, granted: &v1::Granted) -> Deadline {
        let lease = Duration::from_millis(granted.lease_ms);
        let grace =
            Some(self.options.message.grace_ms).filter(|ms| *ms > 0).map(Duration::from_millis);
        Deadline::new(Duration::from_nanos(granted.deadline_ns), lease, grace)
    }

    /// The rest of the time limit.
    fn wait_ms(&self) -> Option<u64> {
        self.limit.map(|limit| limit.saturating_sub(self.waited()).as_millis() as u64)
    }

    fn explain(&self, agent: &Agent, status: &Status) -> CallError {
        if let Some(withheld) = Withheld::of(status) {
            return Fault::Withheld(withheld).because(status);
        }

        match Failure::of(status) {
            Failure::Unsupported => agent.explain(status),
            Failure::Disconnected => stopped(agent),
            // The lock may be free, so the caller must not assume that the work runs elsewhere.
            Failure::RefusedForNow | Failure::Unknown(_) => Fault::Postponed.because(status),
            // Waiting would not help.
            Failure::Refused(Code::FailedPrecondition) => {
                CallError::misconfigured(self.failure(status.into()))
            }
            Failure::Refused(Code::DeadlineExceeded) => Fault::LockBusy.because(status),
            Failure::Refused(code) => Fault::LockRefused(code).because(status),
        }
    }

    fn failure(&self, reason: Explanation) -> Explanation {
        reason.map(|reason| {
            format!("cannot acquire the lock {}: {reason}", self.options.message.lock)
        })
    }
}

/// Fills in the call of a job, and validates it. Returns None if its times depend on the zone of the agent.
fn complete(job: &mut v1::Job, lock: &LockName) -> CallResult<Option<JobCall>> {
    job.called_ms = Some(wall_ms());
    // The agent puts its own name here.
    job.machine = "caller".into();
    if job.name == lock.as_str() {
        job.name.clear();
    }

    if job.timezone.is_empty() && !job.schedule.is_empty() {
        return Ok(None);
    }
    jobs::request(job, lock).map(Some).map_err(CallError::misconfigured)
}

fn stopped(agent: &Agent) -> CallError {
    Fault::Postponed.because(agent.stopped().reason().clone())
}
