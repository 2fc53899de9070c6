//! Acquires locks for clients: from the node, or from a member if this agent is an observer.

use super::{
    grants::slot,
    group::GroupState,
    jobs,
    lock_table::LockTable,
    observer::Upstream,
    relayed_lock::{Acquired, RelayedLock},
};
use crate::api::{
    outcome::{refused, unknown},
    v1::{self, lock_event::Kind},
};
use roundelay::{
    Access, Guard, LockError, LockName, Node,
    jobs::{Running, Turn},
};
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep, timeout},
};
use tonic::{Code, Status};

/// The time for clients to end their commands when this agent leaves.
pub(super) const FAREWELL: Duration = Duration::from_secs(2);
/// The time within which the holder of a lock answers.
const SILENCE: Duration = Duration::from_millis(800);
/// How long an agent without a majority waits for one, for a client that does not want to wait.
const HOPE: Duration = Duration::from_secs(2);
/// The pause before the next attempt while nobody can tell whether the lock is free.
const AGAIN: Duration = Duration::from_millis(250);

/// An answer of a call. Boxed, since a channel has room for 32 of them from the start, and thousands may wait.
pub(super) type Answer = Box<Result<v1::LockEvent, Status>>;

/// Where the answers of a call go.
pub(super) type Answers = mpsc::Sender<Answer>;

/// A lock that was granted to a client of this agent.
pub(super) enum Lock {
    /// By the node of this agent, with the run of its job if it has one.
    Own(Guard, Option<Running>),
    /// By a member, since this agent is an observer.
    Relayed(Box<RelayedLock>),
}

impl Lock {
    pub(super) fn fence(&self) -> u64 {
        match self {
            Self::Own(guard, _) => guard.fence(),
            Self::Relayed(lock) => lock.granted.fence,
        }
    }

    /// The number of the permit, if the lock has several.
    pub(super) fn slot(&self) -> Option<u32> {
        match self {
            Self::Own(guard, _) => slot(guard.access(), guard.slot()),
            Self::Relayed(lock) => lock.granted.slot,
        }
    }

    pub(super) fn waited(&self) -> Duration {
        match self {
            Self::Own(guard, _) => guard.waited(),
            Self::Relayed(lock) => lock.waited,
        }
    }

    /// How long it is held if nothing renews it.
    pub(super) fn valid_for(&self) -> Duration {
        match self {
            Self::Own(guard, _) => guard.valid_for(),
            Self::Relayed(lock) => lock.valid_for(),
        }
    }

    /// Waits until it is lost, and says why.
    pub(super) async fn lost(&mut self) -> String {
        match self {
            Self::Own(guard, _) => guard.lost().await.to_string(),
            Self::Relayed(lock) => Box::pin(lock.lost()).await,
        }
    }

    /// The event that tells the client to run its job.
    pub(super) fn due(&self) -> Option<v1::Due> {
        match self {
            Self::Own(_, job) => {
                Some(v1::Due { previous: job.as_ref()?.previous().map(Into::into) })
            }
            Self::Relayed(lock) => lock.due.clone(),
        }
    }

    /// Releases the lock in any case. Fails if the result of its job may not be recorded.
    pub(super) async fn release(self, exit_code: Option<u32>) -> Result<(), Status> {
        let (guard, job) = match self {
            Self::Own(guard, job) => (guard, job),
            Self::Relayed(lock) => return Box::pin(lock.release(exit_code)).await,
        };
        let recorded = match job.zip(exit_code) {
            Some((job, code)) => Box::pin(guard.finish_job(job, code)).await.map_err(unknown),
            None => Ok(()),
        };
        guard.release().await;
        recorded
    }
}

/// Acquires locks from the node or from a member.
#[derive(Debug)]
pub(super) struct Acquirer {
    pub(super) node: Node,
    pub(super) group: Arc<GroupState>,
    pub(super) table: Arc<LockTable>,
    pub(super) upstream: Option<Arc<Upstream>>,
}

impl Acquirer {
    /// Acquires a lock for a client, which waits no longer than it wants to.
    pub(super) async fn acquire(
        &self,
        request: &v1::LockRequest,
        (lock, access): (&LockName, Access),
        answers: &Answers,
    ) -> Result<Acquired<Lock>, Status> {
        let wait = request.wait_ms.map(Duration::from_millis);
        if let Some(upstream) = &self.upstream {
            if wait.is_some() {
                tell_patience(answers, RelayedLock::PATIENCE);
            }
            // What an observer does takes more room, which no client of a member should need.
            let relayed = Box::pin(RelayedLock::acquire(upstream, request)).await?;
            return Ok(relayed.map(|lock| Lock::Relayed(Box::new(lock))));
        }
        match &request.job {
            Some(job) => Box::pin(self.begin_job(job, lock, wait, answers)).await,
            None => Ok(Acquired::Held(Lock::Own(
                self.guard((lock, access), wait, answers).await?,
                None,
            ))),
        }
    }

    /// Removes the record of a job, unless its lock is held.
    pub(super) async fn forget_job(&self, lock: &LockName) -> Result<(), Status> {
        if jobs::record(lock, &self.node).await.is_none() {
            return Err(refused(
                Code::NotFound,
                "there is no such job; `roundelay jobs` lists them",
            ));
        }
        let guard = self.attempt(lock, Access::Exclusive, &mpsc::channel(1).0).await?;
        guard.forget_job().await.map_err(unknown)
    }

    /// The success that makes this call unnecessary, if this member knows one. It needs no lock to confirm it.
    pub(super) async fn known_success(
        &self,
        job: &v1::Job,
        lock: &LockName,
    ) -> Option<Box<v1::Run>> {
        let call = jobs::call(job, &self.node).ok()?;
        let success = jobs::record(lock, &self.node).await?.success?;
        (!call.is_due_after(success.call.time_ms)).then(|| jobs::skipped(success, job).into())
    }

    /// Acquires the lock of a job if that is due.
    async fn begin_job(
        &self,
        job: &v1::Job,
        lock: &LockName,
        wait: Option<Duration>,
        answers: &Answers,
    ) -> Result<Acquired<Lock>, Status> {
        let call = jobs::call(job, &self.node)?;
        if let Some(success) = self.known_success(job, lock).await {
            return Ok(Acquired::Skipped(success));
        }
        let guard = self.guard((lock, Access::Exclusive), wait, answers).await?;
        match guard.begin_job(call).await.map_err(jobs::explain)? {
            Turn::Due(job) => Ok(Acquired::Held(Lock::Own(guard, Some(job)))),
            Turn::Skipped(success) => Ok(Acquired::Skipped(jobs::skipped(success, job).into())),
            _ => Err(refused(Code::Unavailable, "the job cannot start now")),
        }
    }

    /// Acquires a lock from the node.
    async fn guard(
        &self,
        (lock, access): (&LockName, Access),
        wait: Option<Duration>,
        answers: &Answers,
    ) -> Result<Guard, Status> {
        let patient = async {
            self.group.caution().await;
            self.node.lock_as(lock.clone(), access).await
        };
        let granted = match wait {
            None => patient.await,
            // What is rare takes no room in thousands who wait.
            Some(Duration::ZERO) => return Box::pin(self.attempt(lock, access, answers)).await,
            Some(wait) => match timeout(wait, patient).await {
                Ok(granted) => granted,
                Err(_) if self.group.is_cautious() => return Err(self.cannot_know()),
                Err(_) if !Box::pin(self.is_taken(lock, access)).await => {
                    return Err(self.cannot_know());
                }
                Err(_) => Err(LockError::NotAvailable),
            },
        };
        match granted {
            Ok(guard) => Ok(guard),
            Err(error) => Err(Box::pin(self.explain(&error, lock)).await),
        }
    }

    /// Acquires the lock if nobody holds it. After a change of the group, or while a member does not respond, nobody can
    /// tell that at once: then the agent tries again until somebody can, or is seen to hold it.
    async fn attempt(
        &self,
        lock: &LockName,
        access: Access,
        answers: &Answers,
    ) -> Result<Guard, Status> {
        let lease = self.node.view().map_or(Duration::ZERO, |view| view.lease);
        let (begun, patience) = (Instant::now(), 2 * lease + FAREWELL);
        let mut told = false;
        loop {
            if self.node.view().is_some() && self.group.is_cautious() {
                tell_patience(answers, patience + lease);
                self.group.caution().await;
            }
            let asked = Instant::now();
            let error = match self.node.try_lock_as(lock.clone(), access).await {
                // It came with the first view.
                Ok(guard) if self.group.is_cautious() => {
                    guard.release().await;
                    continue;
                }
                Ok(guard) => return Ok(guard),
                Err(error) => error,
            };
            // Mostly it is as simple as that: the holder has answered.
            if error != LockError::NotAvailable
                || asked.elapsed() < SILENCE && self.group.is_at_rest().await
                || self.is_taken(lock, access).await
            {
                return Err(self.explain(&error, lock).await);
            }
            let hope = if self.group.is_cut_off() { HOPE } else { patience };
            if begun.elapsed() >= hope {
                return Err(self.cannot_know());
            }
            if !std::mem::replace(&mut told, true) {
                tell_patience(answers, patience);
            }
            sleep(AGAIN).await;
        }
    }

    /// Whether somebody holds a lock that was not available, rather than that nobody can tell.
    async fn is_taken(&self, lock: &LockName, access: Access) -> bool {
        match self.table.is_taken(lock, access).await {
            Some(is_taken) => is_taken,
            None => self.group.is_at_rest().await,
        }
    }

    /// The error for a client that does not get the lock.
    async fn explain(&self, error: &LockError, lock: &LockName) -> Status {
        let code = match error {
            LockError::NotStarted => {
                return refused(Code::Unavailable, "the agent is not in a group yet");
            }
            LockError::NotAvailable if self.group.is_cut_off() => return self.cannot_know(),
            LockError::NotAvailable => Code::DeadlineExceeded,
            LockError::OtherKind { .. } | LockError::OldMember { .. } | LockError::NoLock => {
                Code::FailedPrecondition
            }
            LockError::NoSuchPermits | LockError::BadName(_) => Code::InvalidArgument,
            LockError::TooMany | LockError::FencesUsedUp => Code::ResourceExhausted,
            LockError::Leaving | LockError::Stopped => Code::Unavailable,
        };
        let holders = match error {
            LockError::NotAvailable | LockError::OtherKind { .. } => {
                self.table.holders(lock).await.ok()
            }
            _ => None,
        };
        match holders.as_ref().and_then(v1::HoldersResponse::describe) {
            Some(holders) if *error == LockError::NotAvailable => refused(code, holders),
            Some(holders) => refused(code, format!("{error}; it is {holders}")),
            None => refused(code, error),
        }
    }

    fn cannot_know(&self) -> Status {
        let reason = if self.group.is_cut_off() {
            "the agent cannot reach a majority of the group, so it cannot know whether the lock is free"
        } else {
            "the group has just changed, and the agent does not know yet whether the lock is free"
        };
        refused(Code::Unavailable, reason)
    }
}

/// Tells a client that does not want to wait for the lock how long the answer may take.
fn tell_patience(answers: &Answers, within: Duration) {
    let within_ms = u64::try_from(within.as_millis()).unwrap_or(u64::MAX);
    // An error says that the client is gone.
    let _ = answers.try_send(event(Kind::Waiting(v1::Waiting { within_ms })));
}

#[allow(clippy::unnecessary_box_returns, reason = "that is how answers wait")]
pub(super) fn event(kind: Kind) -> Answer {
    Box::new(Ok(v1::LockEvent { kind: Some(kind) }))
}
