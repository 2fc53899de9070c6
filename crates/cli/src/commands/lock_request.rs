//! Requests the lock of `roundelay lock`, and explains waits and refusals.

use super::{
    calls::{CHECK_DELAY, ask, long_call, status},
    deadline::Deadline,
    holds::lacks_holds,
    job_call::{JobCall, NotRun},
    reporter::Reporter,
};
use crate::{
    args::client::Lock,
    failure::{error_text, exit_code},
};
use roundelay::jobs::JobError;
use roundelay_agent::health::embargo;
use roundelay_client::{
    api::{
        Failure,
        jobs::Withheld,
        random_id,
        v1::{self, lock_event::Kind},
        versions,
    },
    boot,
    connection::{Agent, NoAgent},
    link::{Patience, RETRY_DELAY},
};
use roundelay_program::{
    Usage,
    args::Format,
    output::{OtherGroup, describe_holders, lasting},
};
use std::{
    cell::Cell,
    env, mem,
    process::ExitCode,
    time::{Duration, UNIX_EPOCH},
};
use tokio::time::{Instant, sleep};
use tonic::{Code, Status, Streaming};

/// The environment variable that tells the command which lock it runs under.
pub(super) const LOCK: &str = "ROUNDELAY_LOCK";
/// The environment variable with the locks of all enclosing commands, one per line.
pub(super) const LOCKS: &str = "ROUNDELAY_LOCKS";
/// Printed if a nested command requests the same lock again.
const SELF_DEADLOCK: &str = "the command that started this one holds the same lock";

/// Printed if an agent refuses a job because it finds no period in the request.
const OLD_JOBS: &str = "the agent or its member runs a version that knows only jobs with plain --every; upgrade it first";

/// The agent refuses the lock.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Refused(String);

/// A temporary failure: the agent does not know who holds the lock, or has exited.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Unavailable(String);

/// A lock that an agent has just granted.
pub(super) struct Grant {
    pub(super) granted: v1::Granted,
    pub(super) deadline: Deadline,
    pub(super) due: Option<v1::Due>,
    pub(super) events: Streaming<v1::LockEvent>,
    /// The request that resumes the lock, with the id of its hold if it has one yet.
    pub(super) resume: v1::LockRequest,
}

/// The request of one `roundelay lock`. Retries keep its start time.
pub(super) struct Request<'a> {
    args: &'a Lock,
    reporter: Reporter,
    /// The time of the call, on the boot clock.
    called: Duration,
    job: Option<JobCall>,
    /// The longest wait.
    limit: Option<Duration>,
    patience: Patience,
    /// With these two, the agent finds what an earlier attempt has left in the group.
    id: u64,
    attempts: Cell<u32>,
}

impl<'a> Request<'a> {
    pub(super) fn new(args: &'a Lock, reporter: Reporter) -> Result<Self, Usage> {
        let called_ms = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
        let job = JobCall::new(args, called_ms)?;

        let try_limit = args.try_only.then_some(Duration::ZERO);
        let job_limit = job.as_ref().and_then(|job| job.longest_wait);
        let limit = [try_limit, args.timeout, job_limit].into_iter().flatten().min();

        // A job also has a limit without `--timeout`, but waits that long for its agent only if it repeats itself.
        let is_patient = args.job.repeat || args.timeout.is_some_and(|timeout| !timeout.is_zero());
        let patience = if is_patient { Patience::within(limit) } else { Patience::Brief };
        Ok(Self {
            args,
            reporter,
            called: boot::now(),
            job,
            limit,
            patience,
            id: random_id(),
            attempts: Cell::new(0),
        })
    }

    pub(super) fn waited(&self) -> Duration {
        boot::now().saturating_sub(self.called)
    }

    /// Requests the lock until the agent grants it, also across a restart of the agent.
    pub(super) async fn until_granted(&self) -> anyhow::Result<(Agent, Grant)> {
        Box::pin(self.repeat(async |agent| self.attempt(agent).await)).await
    }

    /// Requests a detached hold until the agent grants it, also across a restart of the agent.
    pub(super) async fn until_detached(&self) -> anyhow::Result<(Agent, v1::Hold)> {
        self.repeat(async |agent| {
            let reply = agent.calls.clone().detach(self.next_attempt()).await;
            Ok(reply.map_err(|status| self.explain(agent, &status))?.into_inner())
        })
        .await
    }

    /// Repeats an attempt while the agent is away or unavailable.
    async fn repeat<T>(
        &self,
        attempt: impl AsyncFn(&Agent) -> anyhow::Result<T>,
    ) -> anyhow::Result<(Agent, T)> {
        let mut absent_since: Option<Instant> = None;
        let mut has_connected = false;

        loop {
            let asked = Instant::now();
            let requested = async {
                let (mut agent, status) = self.connect().await?;
                if !mem::replace(&mut has_connected, true) {
                    self.warn_of_strays(status);
                }
                let on_delay = async |reason| self.explain_wait(&agent, reason).await;
                let grant = long_call(&agent, attempt(&agent), on_delay).await??;

                // The time limit ends with the grant.
                agent.waits_until = None;
                anyhow::Ok((agent, grant))
            };

            let awaits_agent = absent_since.is_some() || self.patience != Patience::Brief;
            let error = match requested.await {
                Err(error)
                    if error.is::<Unavailable>() || awaits_agent && error.is::<NoAgent>() =>
                {
                    error
                }
                answered => return answered,
            };
            // The agent has accepted the request in between, so this is a new absence.
            absent_since =
                absent_since.filter(|_| error.is::<NoAgent>() || asked.elapsed() < CHECK_DELAY);
            let deadline = absent_since.and_then(|since| self.patience.after_loss(since));
            if self.wait_ms() == Some(0) || deadline.is_some_and(|it| it <= Instant::now()) {
                let reason = format!("{error}{}", self.outcome(&error));
                return Err(NoAgent(self.failure(&reason)).into());
            }
            if absent_since.is_none() {
                absent_since = Some(Instant::now());
                self.print_waiting(&format!(": {error}; trying again"));
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Says what remains of a request that is given up. An agent that has failed cannot have undone it.
    fn outcome(&self, error: &anyhow::Error) -> &'static str {
        match (self.args.detach, self.attempts.get() > 0 && error.is::<NoAgent>()) {
            (false, _) => "; the command was not run",
            (true, true) => {
                "; if the group has stored the hold before that, `roundelay locks` shows its id"
            }
            (true, false) => "",
        }
    }

    /// Connects to the agent, and checks that it knows all flags. After a grant, a refusal would
    /// leave a job with a run that never happened.
    async fn connect(&self) -> anyhow::Result<(Agent, v1::StatusResponse)> {
        let Lock { target, detach, ttl, note, grace, .. } = self.args;
        let agent = target.to_target().reach(self.patience).await?;
        let status = if *detach { status(&agent).await? } else { local_status(&agent).await? };

        if grace.is_some() && versions::lacks_grace(&status) {
            return Err(self.too_old(&agent, "does not know --grace").await);
        }

        let flags = [("--detach", *detach), ("--ttl", ttl.is_some()), ("--note", note.is_some())];
        let used = flags.into_iter().find(|(_, is_used)| *is_used);
        match used.and_then(|(flag, _)| lacks_holds(&status, flag)) {
            Some(reason) => Err(Usage(self.failure(&reason)).into()),
            None => Ok((agent, status)),
        }
    }

    /// Makes one `Lock` call, and waits for the grant.
    async fn attempt(&self, agent: &Agent) -> anyhow::Result<Grant> {
        let failed = |status| self.explain(agent, &status);
        let mut calls = agent.calls.clone();
        let request = self.next_attempt();
        let mut events = calls.lock(request.clone()).await.map_err(failed)?.into_inner();
        let mut granted = None::<v1::Granted>;
        let mut due = None;
        let mut resume = v1::LockRequest { wait_ms: None, ..request };
        while let Some(event) = events.message().await.map_err(failed)? {
            match event.kind {
                Some(Kind::Granted(now)) if now.grace_ms < self.grace_ms() => {
                    return Err(self.too_old(agent, "does not know --grace").await);
                }
                Some(Kind::Granted(now)) => granted = Some(now),
                Some(Kind::Renewed(renewed)) => {
                    if let Some(granted) = &mut granted {
                        granted.deadline_ns = renewed.deadline_ns.max(granted.deadline_ns);
                    }
                }
                Some(Kind::Held(held)) => resume.resume = held.hold,
                Some(Kind::Due(job)) => due = Some(job),
                Some(Kind::Skipped(success)) => return Err(NotRun::Skipped(success.into()).into()),
                // The command has not started, so the request can be repeated.
                Some(Kind::Lost(lost)) => return Err(Unavailable(lost.reason).into()),
                Some(Kind::Waiting(_)) | None => {}
            }
            // An agent that was just cut off grants locks until its lease expires, but cannot renew them.
            let leaves_time = |granted: &mut _| boot::now() < self.deadline(granted).term_at();
            let Some(granted) = granted.take_if(leaves_time) else { continue };

            return match &self.job {
                Some(_) if due.is_none() => Err(self.too_old(agent, "cannot remember jobs").await),
                Some(job) if job.longest_wait.is_some_and(|longest| self.waited() > longest) => {
                    Err(Refused(JobError::TooLate.to_string()).into())
                }
                _ => Ok(Grant { deadline: self.deadline(&granted), granted, due, events, resume }),
            };
        }
        Err(stopped(agent))
    }

    fn next_attempt(&self) -> v1::LockRequest {
        let args = self.args;
        let job = self.job.as_ref().map(|job| job.message.clone());
        let must_wait = job.as_ref().is_some_and(|job| !job.now);

        v1::LockRequest {
            lock: args.name.to_string(),
            wait_ms: self.wait_ms().map(|wait| wait.max(must_wait.into())),
            shared: args.shared,
            permits: args.permits.unwrap_or(0).into(),
            nested: env::var_os(LOCK).is_some(),
            job,
            grace_ms: self.grace_ms(),
            hold: true,
            request_id: self.id,
            attempt: self.attempts.replace(self.attempts.get() + 1),
            ttl_ms: args.ttl.map_or(0, |ttl| ttl.as_millis() as u64),
            note: args.note.as_ref().map(ToString::to_string).unwrap_or_default(),
            ..<_>::default()
        }
    }

    fn grace_ms(&self) -> u64 {
        self.args.grace.map_or(0, |grace| grace.as_millis() as u64)
    }

    fn deadline(&self, granted: &v1::Granted) -> Deadline {
        let lease = Duration::from_millis(granted.lease_ms);
        Deadline::new(Duration::from_nanos(granted.deadline_ns), lease, self.args.grace)
    }

    /// The rest of the time limit.
    fn wait_ms(&self) -> Option<u64> {
        self.limit.map(|limit| limit.saturating_sub(self.waited()).as_millis() as u64)
    }

    /// Whether an enclosing command holds this lock exclusively. Shared locks and permits can nest.
    fn is_reentrant(&self) -> bool {
        let Lock { name, shared, permits, .. } = self.args;
        let lists_it = |variable| {
            env::var(variable).is_ok_and(|outer| outer.lines().any(|it| it == name.as_str()))
        };
        (lists_it(LOCK) || lists_it(LOCKS)) && !shared && permits.is_none()
    }

    fn explain(&self, agent: &Agent, status: &Status) -> anyhow::Error {
        let reason = status.message();
        if let Some(withheld) = Withheld::of(status) {
            return NotRun::Withheld(withheld, reason.into()).into();
        }

        match Failure::of(status) {
            _ if versions::lacks_schedules(status) => Usage(self.failure(OLD_JOBS)).into(),
            Failure::Unsupported => agent.explain(status),
            Failure::Disconnected => stopped(agent),
            // The lock may be free, so the caller must not assume that the work runs elsewhere.
            Failure::RefusedForNow | Failure::Unknown(_) => Unavailable(reason.into()).into(),
            // Waiting would not help.
            Failure::Refused(Code::FailedPrecondition) => Usage(self.failure(reason)).into(),
            Failure::Refused(Code::DeadlineExceeded) if self.is_reentrant() => {
                Refused(format!("{SELF_DEADLOCK}; lock only once")).into()
            }
            Failure::Refused(_) => Refused(reason.into()).into(),
        }
    }

    /// The error for an agent whose version ignores a flag.
    async fn too_old(&self, agent: &Agent, lack: &str) -> anyhow::Error {
        let v1::StatusResponse { node, through, .. } = status(agent).await.unwrap_or_default();
        let name = if through.is_empty() { node } else { format!("{node} or {through}") };
        let reason = format!("{name} runs a version that {lack}; upgrade it first");
        Usage(self.failure(&reason)).into()
    }

    fn failure(&self, reason: &str) -> String {
        format!("cannot acquire the lock {}: {reason}", self.args.name)
    }

    /// Explains the wait at a terminal, or if something is wrong.
    async fn explain_wait(&self, agent: &Agent, obstacle: Option<String>) {
        if let Some(reason) = obstacle {
            self.print_waiting(&format!(": {reason}"));
        } else if self.is_reentrant() {
            let details = format!(": {SELF_DEADLOCK}, so this may wait forever; lock only once");
            self.print_waiting(&details);
        } else if env::var_os(LOCK).is_none()
            && status(agent).await.is_ok_and(|it| it.draining.is_some())
        {
            self.print_waiting(": the agent is draining; trying again after its restart");
        } else if self.reporter.format == Format::Human && self.reporter.is_terminal {
            let reason = self.ordinary_reason(agent).await.map(|reason| format!(": {reason}"));
            self.print_waiting(reason.as_deref().unwrap_or("…"));
        }
    }

    /// Says why a working group does not grant the lock yet.
    async fn ordinary_reason(&self, agent: &Agent) -> Option<String> {
        if let Some(embargo) = embargo(&status(agent).await.ok()?) {
            return Some(embargo);
        }
        if let Some(holders) = self.holders(agent).await {
            return Some(holders);
        }

        let request = v1::LocksRequest { lock: Some(self.args.name.to_string()), ..<_>::default() };
        let locks = ask(agent, agent.calls.clone().locks(request)).await.ok()?.locks;
        let left = lasting(locks.first()?.lease_ms?.next_multiple_of(1000));
        Some(format!("a lost member may still hold it; its lease ends in at most {left}"))
    }

    async fn holders(&self, agent: &Agent) -> Option<String> {
        let mut calls = agent.calls.clone();
        let lock = self.args.name.to_string();
        let mut holders = ask(agent, calls.holders(v1::HoldersRequest { lock })).await.ok()?;
        // One of them is this request.
        holders.waiting = holders.waiting.saturating_sub(1);
        describe_holders(&holders)
    }

    /// A stray that cannot reach this group, or runs an earlier version, grants the same lock.
    fn warn_of_strays(&self, status: v1::StatusResponse) {
        for stray in status.strays {
            self.reporter.waiting(&format!("warning: {}", OtherGroup::from(stray).calls()));
        }
    }

    fn print_waiting(&self, details: &str) {
        self.reporter.waiting(&format!("waiting for the lock {}{details}", self.args.name));
    }
}

/// Reports how `roundelay lock` has ended, and returns its exit code.
pub(super) fn conclude(
    ended: anyhow::Result<ExitCode>,
    args: &Lock,
    reporter: Reporter,
) -> anyhow::Result<ExitCode> {
    match ended {
        Err(error) if error.is::<Refused>() => {
            reporter.error(&format!("cannot acquire the lock {}: {error}", args.name));
            Ok(ExitCode::from(args.conflict_exit_code))
        }
        Err(ref error) if let Some(not_run) = error.downcast_ref::<NotRun>() => {
            Ok(not_run.conclude(args, reporter).into())
        }
        Err(error) if reporter.format == Format::Json => {
            reporter.error(&error_text(&error));
            Ok(exit_code(&error))
        }
        ended => ended,
    }
}

/// Reads the status of the agent. It has to be on this machine, because deadlines refer to its clock.
pub(super) async fn local_status(agent: &Agent) -> anyhow::Result<v1::StatusResponse> {
    if !agent.is_here {
        let text = "`roundelay lock` needs an agent on the machine where the command runs; start one here, and omit \
                    --agent";
        return Err(Usage(text.into()).into());
    }

    let asked = boot::now();
    let status = status(agent).await?;
    if !shares_boot_clock(&status, asked) {
        let text = "the agent runs on another machine or has its own clock (a tunnel or a virtual machine?), but \
                    `roundelay lock` needs an agent on the machine where the command runs; start one here";
        return Err(Usage(text.into()).into());
    }
    Ok(status)
}

fn stopped(agent: &Agent) -> anyhow::Error {
    Unavailable(agent.stopped().0).into()
}

/// Whether the deadlines of an agent refer to the boot clock of this machine.
fn shares_boot_clock(status: &v1::StatusResponse, asked: Duration) -> bool {
    let read = Duration::from_nanos(status.clock_ns);
    read.is_zero() || (asked..=boot::now()).contains(&read)
}
