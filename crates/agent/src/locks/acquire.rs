//! Acquires locks for clients: from the node, or from a member if this agent is an observer.

use super::{
    call::{FirstGrant, LockCall, NotGranted},
    grants::{Grants, RunResult, slot},
    hold_calls::HoldCalls,
    hold_file::HoldFile,
    holds::{self, MemberHolds},
    jobs::{self, announcer::Announcer, metrics::Waiter, request::JobRequest, run::to_failure},
    relayed::{self, QUORUM_WAIT, RelayedLock},
    releaser::Releaser,
    table::{LockTable, Usage},
};
use crate::{group::GroupState, peer};
use futures_util::future::BoxFuture;
use roundelay::{
    Guard, LockError, LockName, Node,
    holds::HoldId,
    jobs::{JobError, Running, Skip, Turn},
};
use roundelay_agent_core::{
    readiness::{Need, Reason},
    session::Loss,
};
use roundelay_client::api::{
    grace::STOP_GRACE, invalid, jobs::job_name, obstacle::SEARCH, refused, unavailable, unknown, v1,
};
use roundelay_program::output::describe_holders;
use std::{
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::{
    sync::Mutex,
    time::{Instant, sleep, timeout},
};
use tonic::{Code, Status};

/// A refusal within this time comes from the holder of the lock, and not from a timeout.
const HOLDER_TIMEOUT: Duration = Duration::from_millis(800);
/// The pause between attempts while the state of a lock is unknown.
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// The node is not asked for missing members more often, so that quick hand-offs do not wait for that.
const ADVICE_AGE_MAX: Duration = Duration::from_millis(10);

const OBSERVING: &str = "the agent is an observer now";

/// A lock that was granted to a client of this agent.
pub(crate) enum Grant {
    /// Granted by the node of this agent, with the run of the job if the call has one.
    Own(Arc<Guard>, Option<Running>),
    /// Granted by a member, because this agent is an observer.
    Relayed(Box<RelayedLock>),
}

impl Grant {
    pub(crate) fn waited(&self) -> Duration {
        match self {
            Self::Own(guard, _) => guard.waited(),
            Self::Relayed(lock) => lock.waited,
        }
    }

    pub(crate) fn fence(&self) -> u64 {
        match self {
            Self::Own(guard, _) => guard.fence(),
            Self::Relayed(lock) => lock.granted.fence,
        }
    }

    /// The guard, if the node of this agent has granted the lock.
    pub(crate) fn own_guard(&self) -> Weak<Guard> {
        match self {
            Self::Own(guard, _) => Arc::downgrade(guard),
            Self::Relayed(_) => Weak::new(),
        }
    }

    /// How long the lock stays valid without a renewal.
    pub(crate) fn valid_for(&self) -> Duration {
        match self {
            Self::Own(guard, _) => guard.valid_for(),
            Self::Relayed(lock) => lock.valid_for(),
        }
    }

    /// Waits until a member has extended the lock. Never returns for a guard of this node, which the session polls.
    pub(crate) async fn extended(&self) {
        match self {
            Self::Own(..) => std::future::pending().await,
            Self::Relayed(lock) => lock.extended.notified().await,
        }
    }

    /// Waits until the lock is lost, and returns the reason.
    pub(crate) async fn lost(&self) -> Loss {
        match self {
            Self::Own(guard, _) => Loss::Guard(guard.lost().await.to_string()),
            Self::Relayed(lock) => Box::pin(lock.lost()).await,
        }
    }

    /// The event that tells the client to run its job.
    pub(crate) fn due(&self, call: &LockCall) -> Option<v1::Due> {
        match self {
            Self::Own(_, job) => {
                let job = job.as_ref()?;
                let request = call.job.as_deref().map(JobRequest::current);
                let describe = |previous| jobs::call::previous(previous, request.as_ref());
                let schedule = job.stands_for().and_then(|slot| slot.schedule.as_ref());
                Some(v1::Due {
                    previous: job.previous_attempt().map(describe),
                    scheduled_ms: job.stands_for().map(|slot| slot.time_ms),
                    attempt: job.stands_for().map_or(0, |slot| slot.attempt),
                    timezone: schedule.map_or_default(|it| it.zone.to_string()),
                })
            }
            Self::Relayed(lock) => lock.due.clone(),
        }
    }

    /// Releases the lock in any case. Fails if the result of its job may not be recorded.
    pub(crate) async fn release(self, result: Option<RunResult>) -> Result<(), Status> {
        let (guard, job) = match self {
            Self::Own(guard, job) => (guard, job),
            Self::Relayed(lock) => return Box::pin(lock.release(result)).await,
        };

        let recorded = match job.zip(result) {
            Some((job, RunResult { exit_code, failure })) => {
                let finish = guard.finish_job_with(job, exit_code, to_failure(failure));
                Box::pin(finish).await.map_err(unknown)
            }
            None => Ok(()),
        };
        // A take that is under way for an observer releases the guard when it ends.
        if let Some(guard) = Arc::into_inner(guard) {
            guard.release().await;
        }
        recorded
    }
}

/// Acquires locks from the node or from a member.
pub(crate) struct Acquirer {
    pub(crate) node: Node,
    pub(crate) group: Arc<GroupState>,
    pub(super) grants: Arc<Grants>,
    table: Arc<LockTable>,
    pub(crate) releaser: Arc<Releaser>,
    /// The last answer of [`Node::advises_hold`], and its time.
    advice: Mutex<Option<(bool, Instant)>>,
}

/// A job that begins under a guard. Its run is withdrawn if the call ends before the group has answered.
struct Beginning<'a> {
    acquirer: &'a Acquirer,
    call: &'a LockCall,
    fence: u64,
    is_answered: bool,
}

impl Drop for Beginning<'_> {
    fn drop(&mut self) {
        self.acquirer.grants.note_beginning(self.call, self.fence, false);
        if !self.is_answered {
            self.acquirer.releaser.begin_withdrawal(&self.call.request, self.fence);
        }
    }
}

impl Acquirer {
    pub(crate) fn new(table: Arc<LockTable>, holds: Arc<MemberHolds>, file: HoldFile) -> Self {
        let releaser = Arc::new(Releaser::new(HoldCalls(holds), file));
        Self {
            node: table.node.clone(),
            group: table.group.clone(),
            grants: table.grants.clone(),
            table,
            releaser,
            advice: Mutex::default(),
        }
    }

    /// Acquires the lock of a call within its time limit. Thousands of calls may wait, so the
    /// futures of rare cases are boxed.
    pub(crate) async fn acquire(&self, call: &LockCall) -> Result<Grant, NotGranted> {
        loop {
            if !self.node.observes() {
                match self.acquire_own(call).await {
                    Err(NotGranted::Failed(error)) if self.group.route.has_moved(&error) => {}
                    acquired => return acquired,
                }
            }

            if call.request.relayed {
                return Err(call.turn_away(OBSERVING).into());
            }
            if let Some(lock) = Box::pin(relayed::acquire(&self.group, call)).await? {
                return Ok(Grant::Relayed(Box::new(lock)));
            }
        }
    }

    /// Acquires an ordinary lock in place of the hold with this id. The client keeps its fencing token.
    pub(crate) async fn replace(
        &self,
        call: &LockCall,
        hold: HoldId,
        first: FirstGrant,
    ) -> Option<Grant> {
        let hold = &hold.to_string();
        if !self.node.observes() {
            return self.return_hold(call, hold).await.ok();
        }

        let lock = RelayedLock::replace(&self.group.route, call, hold, first).await.ok()?;
        Some(Grant::Relayed(Box::new(lock)))
    }

    /// Whether this node or the member that has granted a lock sees a risk to its guard (L17).
    pub(crate) async fn advises_hold(&self, grant: &Grant) -> bool {
        if matches!(grant, Grant::Relayed(lock) if lock.granted.advises_hold) {
            return true;
        }

        let mut advice = self.advice.lock().await;
        match *advice {
            Some((advises, asked)) if asked.elapsed() < ADVICE_AGE_MAX => advises,
            _ => advice.insert((self.node.advises_hold().await, Instant::now())).0,
        }
    }

    /// Stores a granted lock as a hold, through the member that has granted it.
    pub(crate) fn take_hold(
        &self,
        call: &LockCall,
        grant: &Grant,
        request: peer::TakeHoldRequest,
    ) -> BoxFuture<'_, Result<v1::Hold, Status>> {
        match grant {
            Grant::Own(guard, _) => {
                let guard = Arc::clone(guard);
                let owner = call.owner.clone();
                Box::pin(async move { holds::take(&self.node, &guard, owner, request).await })
            }
            Grant::Relayed(lock) => Box::pin(lock.take_hold(request)),
        }
    }

    /// Returns how long a client may rely on an ordinary lock, at most.
    pub(crate) fn lease_of(&self, call: &LockCall, grant: &Grant) -> Duration {
        let lease = match grant {
            Grant::Own(..) => self.group.lease(),
            Grant::Relayed(lock) => Duration::from_millis(lock.granted.lease_ms),
        };
        call.ttl().map_or(lease, |ttl| lease.min(ttl))
    }

    /// The event that reports a grant. The caller fills in the ticket and the deadline.
    pub(crate) fn granted(&self, call: &LockCall, grant: &Grant) -> v1::Granted {
        let lease_ms = self.lease_of(call, grant).as_millis() as u64;
        match grant {
            Grant::Own(guard, _) => v1::Granted {
                fence: guard.fence(),
                slot: slot(guard.access(), guard.slot()),
                lease_ms,
                grace_ms: call.request.grace_ms,
                ..v1::Granted::default()
            },
            Grant::Relayed(lock) => v1::Granted { lease_ms, ..lock.granted },
        }
    }

    /// Removes the record of a job, unless its lock is held.
    pub(crate) async fn forget_job(&self, name: &str) -> Result<(), Status> {
        let job = self.node.job(job_name(name).map_err(invalid)?).await;
        let job = job.ok_or_else(|| jobs::call::explain(JobError::Unknown))?;

        let lock = job.lock().to_string();
        let request = v1::LockRequest { lock, wait_ms: Some(0), ..Default::default() };
        let (call, _) = LockCall::new(request, &self.node, Arc::default())?;
        let guard = self.lock(&call).await.map_err(|error| match error.code() {
            Code::DeadlineExceeded => refused(
                error.code(),
                format!("its lock is {}; try again when it is free", error.message()),
            ),
            _ => error,
        })?;
        guard.forget_named_job(job.name.clone()).await.map_err(unknown)
    }

    /// Skips a job if this agent knows of its success, which needs no lock to confirm it.
    pub(crate) async fn check_due(&self, call: &LockCall) -> Result<(), NotGranted> {
        let Some(job) = &call.job else { return Ok(()) };

        let success = match self.group.route.upstream_if_observing() {
            Some(upstream) => Box::pin(jobs::call::success_at(upstream, &call.request)).await,
            None => Box::pin(self.announcer(call, job).known_success()).await,
        };
        success.map_or(Ok(()), |success| Err(NotGranted::Skipped(success.into())))
    }

    async fn acquire_own(&self, call: &LockCall) -> Result<Grant, NotGranted> {
        match &call.job {
            _ if !call.request.replaces.is_empty() => {
                Ok(Box::pin(self.return_hold(call, &call.request.replaces)).await?)
            }
            Some(job) => Box::pin(self.begin_job(call, job)).await,
            None => Ok(Grant::Own(self.lock(call).await?.into(), None)),
        }
    }

    fn announcer<'a>(&'a self, call: &'a LockCall, job: &'a JobRequest) -> Announcer<'a> {
        Announcer { call, job, node: &self.node, group: &self.group }
    }

    async fn begin_job(&self, call: &LockCall, job: &JobRequest) -> Result<Grant, NotGranted> {
        let announcer = self.announcer(call, job);

        loop {
            let guard = self.lock_for_job(&announcer).await?;
            let skip = match self.ask_for_turn(&announcer, &guard).await? {
                Turn::Due(run) => return Ok(Grant::Own(guard.into(), Some(run))),
                Turn::NotDue(skip) => skip,
                _ => return Err(unavailable("the job cannot start now").into()),
            };
            let Skip::Early(until_ms) = *skip else { return Err(NotGranted::of(*skip, job)) };

            // Other jobs may share the lock, and a run by hand needs it.
            guard.release().await;
            Box::pin(self.pause(&announcer, until_ms)).await?;
        }
    }

    async fn ask_for_turn(&self, announcer: &Announcer<'_>, guard: &Guard) -> Result<Turn, Status> {
        let call = announcer.call;
        let fence = guard.fence();
        self.grants.note_beginning(call, fence, true);
        let mut beginning = Beginning { acquirer: self, call, fence, is_answered: false };

        // The previous holder may have given the job its time zone.
        let prepare = async {
            let request = announcer.request().await?;
            if call.request.attempt > 0 {
                self.node.withdraw_runs(request.clone(), fence).await?;
            }
            Ok::<_, JobError>(request)
        };
        let request = tokio::select! {
            request = prepare => request,
            _ = guard.lost() => Err(JobError::Lost),
        };
        let request = request.map_err(jobs::call::explain)?;

        let turn = guard.begin_request_after(request, call.job_age()).await;
        beginning.is_answered = !matches!(turn, Err(JobError::Lost));
        turn.map_err(|error| jobs::call::explain_call(error, announcer.job))
    }

    /// Waits until the next attempt may start (J22), unless the call ends before.
    async fn pause(&self, announcer: &Announcer<'_>, until_ms: u64) -> Result<(), NotGranted> {
        let left = Duration::from_millis(until_ms.saturating_sub(announcer.now_ms()));
        if announcer.call.wait().is_some_and(|wait| wait < left) {
            return Err(NotGranted::of(Skip::Early(until_ms), announcer.job));
        }

        let _waiter = Waiter::new(&self.grants.job_waiters);
        tokio::select! {
            ended = announcer.until_ended() => Err(ended),
            () = sleep(left) => Ok(()),
        }
    }

    /// Waits for the lock of a job, or for its result. All waiters learn that together.
    async fn lock_for_job(&self, announcer: &Announcer<'_>) -> Result<Guard, NotGranted> {
        let call = announcer.call;
        if let Err(skipped) = self.check_due(call).await {
            announcer.ended(false).await;
            return Err(skipped);
        }

        let _waiter = Waiter::new(&self.grants.job_waiters);
        let granted = tokio::select! {
            ended = announcer.until_ended() => return Err(ended),
            granted = self.lock(call) => granted,
        };

        if granted.as_ref().is_err_and(|error| error.code() == Code::DeadlineExceeded) {
            announcer.ended(true).await;
        }
        Ok(granted?)
    }

    async fn return_hold(&self, call: &LockCall, hold: &str) -> Result<Grant, Status> {
        let id = hold.parse().map_err(invalid)?;
        match self.node.return_hold(call.lock.clone(), id).await {
            Ok(guard) => Ok(Grant::Own(guard.into(), None)),
            Err(error) => Err(holds::explain(&error)),
        }
    }

    /// Requests the lock from the node. Gives up when the node observes, because it then gets no view.
    async fn lock(&self, call: &LockCall) -> Result<Guard, Status> {
        let _listed = self.table.waiters.add(&call.lock, &call.owner.machine, call.job.is_some());

        tokio::select! {
            biased;
            granted = self.lock_as_member(call) => granted,
            () = self.node.wait_role(true) => Err(unavailable(OBSERVING)),
        }
    }

    async fn lock_as_member(&self, call: &LockCall) -> Result<Guard, Status> {
        let request = async {
            self.group.admit_to_lock().await?;
            Ok::<_, Status>(self.node.lock_as(call.lock.clone(), call.access).await)
        };

        let granted = match call.wait() {
            None => request.await?,
            Some(Duration::ZERO) => return Box::pin(self.try_lock(call)).await,
            Some(wait) => match timeout(wait, request).await {
                Ok(granted) => granted?,
                Err(_) if !self.group.has(Need::Grant) || !Box::pin(self.is_taken(call)).await => {
                    return Err(Box::pin(self.cannot_know()).await);
                }
                Err(_) => Err(LockError::NotAvailable),
            },
        };

        match granted {
            Ok(guard) => Ok(guard),
            Err(error) => match Box::pin(self.explain(&error, &call.lock)).await {
                Some(refusal) => Err(refusal),
                None => Err(Box::pin(self.cannot_know()).await),
            },
        }
    }

    /// Acquires the lock if it is free. After a view change, or while a member does not respond,
    /// that is unknown for a while. Then this tries again until it gets the lock or finds a holder.
    async fn try_lock(&self, call: &LockCall) -> Result<Guard, Status> {
        let lease = self.group.lease();
        let started = Instant::now();
        let limit = 2 * lease + STOP_GRACE;
        let mut is_announced = false;

        loop {
            if self.node.view().is_some() && !self.group.has(Need::Grant) {
                call.announce_delay(limit + 2 * lease);
                tokio::select! {
                    biased;
                    admitted = self.group.admit_to_lock() => admitted?,
                    // All other waits for a grant end by themselves.
                    problem = self.group.init.until_unconfirmed() => return Err(unavailable(problem)),
                }
            }

            let asked = Instant::now();
            let error = match self.node.try_lock_as(call.lock.clone(), call.access).await {
                // The first view has brought both the lock and the wait for a forgotten group.
                Ok(guard) if !self.group.has(Need::Grant) => {
                    guard.release().await;
                    continue;
                }
                Ok(guard) => return Ok(guard),
                Err(error) => error,
            };

            if self.is_final(&error, call, asked).await
                && let Some(refusal) = self.explain(&error, &call.lock).await
            {
                return Err(refusal);
            }
            let wait_max = if self.group.has(Need::Vote) { limit } else { QUORUM_WAIT };
            if started.elapsed() >= wait_max {
                return Err(self.cannot_know().await);
            }

            if !is_announced {
                is_announced = true;
                call.announce_delay(limit);
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Whether the refusal of a try, which began at `asked`, is a definite answer.
    async fn is_final(&self, error: &LockError, call: &LockCall, asked: Instant) -> bool {
        if *error != LockError::NotAvailable {
            return true;
        }

        let is_from_holder =
            asked.elapsed() < HOLDER_TIMEOUT && self.group.grants_free_locks().await;
        is_from_holder || self.is_taken(call).await
    }

    /// Whether a lock that was not available is known to be in use.
    async fn is_taken(&self, call: &LockCall) -> bool {
        match self.table.usage(&call.lock, call.access).await {
            Usage::Held => true,
            Usage::Free => false,
            // While the group changes, clients also wait for a lock that nobody holds.
            Usage::Wanted | Usage::Unknown => self.group.grants_free_locks().await,
        }
    }

    /// The error for a client that does not get the lock. None if the agent cannot know whether the lock is free.
    async fn explain(&self, error: &LockError, lock: &LockName) -> Option<Status> {
        if let Some(obstacle) = self.group.init.obstacle().await {
            return Some(obstacle);
        }

        let code = match error {
            LockError::NotStarted => return Some(unavailable("the agent is not in a group yet")),
            LockError::NotAvailable => return self.explain_busy(lock).await,
            LockError::OtherKind { .. } => {
                let holders = self.table.holders(lock).await.ok();
                let holders = holders.as_ref().and_then(describe_holders);
                let rest = holders.map_or_default(|holders| format!("; it is {holders}"));
                return Some(refused(Code::FailedPrecondition, format!("{error}{rest}")));
            }
            LockError::NoLock => Code::FailedPrecondition,
            LockError::NoSuchPermits | LockError::BadName(_) => Code::InvalidArgument,
            LockError::TooMany | LockError::FencesUsedUp => Code::ResourceExhausted,
            LockError::Leaving | LockError::Stopped => Code::Unavailable,
        };
        Some(refused(code, error))
    }

    async fn explain_busy(&self, lock: &LockName) -> Option<Status> {
        if !self.group.has(Need::Vote) {
            return Some(self.cannot_know().await);
        }

        let listed = self.table.holders(lock).await.unwrap_or_default();
        let text = match describe_holders(&listed) {
            Some(holders) => match jobs::list::leftover_under(lock, &self.table).await {
                Some(leftover) => format!("{holders}; {leftover}"),
                None => holders,
            },
            // The holder has just gone.
            None if listed.silent.is_empty() => LockError::NotAvailable.to_string(),
            // The silent members may be the only obstacle.
            None => return None,
        };
        Some(refused(Code::DeadlineExceeded, text))
    }

    async fn cannot_know(&self) -> Status {
        if let Some(obstacle) = self.group.init.obstacle().await {
            return obstacle;
        }

        let doubt = self.group.check(Need::Grant).err();
        unavailable(if doubt.is_some_and(|doubt| doubt.reason == Reason::Searching) {
            SEARCH
        } else if self.group.has(Need::Vote) {
            "the group is changing, so the agent does not know yet whether the lock is free; \
             if this lasts, run `roundelay doctor`"
        } else {
            "the agent cannot reach a majority of the group, so it cannot know whether the lock is free"
        })
    }
}
