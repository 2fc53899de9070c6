//! Locks and their guards.

use super::{
    delay::LockDelay, guards::Registration, jobs::to_run, log::warn, millis, non_empty,
    status::Status,
};
use crate::{
    Client, Error, Run,
    api::v1,
    boot,
    fault::{CallResult, Fault},
    locking::{Holder, Options, Request},
    under_lock::Grant,
};
use futures_util::future::BoxFuture;
use std::{
    future::pending,
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use tokio::{sync::oneshot, task::JoinHandle};

/// The options of [`Client::lock`].
#[derive(Debug)]
#[must_use = "the call starts when it is awaited"]
#[non_exhaustive]
pub struct LockBuilder {
    pub(super) client: Client,
    pub(super) message: v1::LockRequest,
}

/// Holds a lock until it is dropped.
///
/// Nothing interrupts the work when the lock is lost, so run it beside [`Guard::lost`]. A task applies the renewals: if
/// the work blocks the runtime for seconds, the lock counts as lost.
#[derive(Debug)]
#[must_use = "dropping the guard releases the lock"]
#[non_exhaustive]
pub struct Guard {
    granted: v1::Granted,
    due: Option<Box<v1::Due>>,
    /// The time of the call of a job. A run out of turn counts for it if no other time was due.
    called_ms: Option<u64>,
    status: Arc<Status>,
    exit_code: oneshot::Sender<Option<u8>>,
    /// Returns the reason if the agent has not confirmed the release.
    task: JoinHandle<Option<String>>,
    _registration: Registration,
}

/// The task's handle of the status. A runtime that shuts down drops the task, which releases the lock.
struct Reporter(Arc<Status>);

impl Drop for Reporter {
    fn drop(&mut self) {
        self.0.lose("its runtime has stopped");
    }
}

impl LockBuilder {
    pub(super) fn new(client: Client, name: &str) -> Self {
        Self { client, message: v1::LockRequest { lock: name.into(), ..<_>::default() } }
    }

    /// Shares the lock with other clients that set this, such as readers.
    pub fn shared(mut self) -> Self {
        self.message.shared = true;
        self
    }

    /// Lets up to this many clients hold the lock. All of them have to give the same number.
    pub fn permits(mut self, permits: u16) -> Self {
        self.message.permits = permits.into();
        self
    }

    /// Sets how long the lock outlasts its last renewal, as while the agent restarts. The default is twice the lease.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.message.ttl_ms = millis(ttl);
        self
    }

    /// Sets the time that the work needs to stop after [`Guard::lost`]. The default is a fifth of the lease.
    pub fn grace(mut self, grace: Duration) -> Self {
        self.message.grace_ms = millis(grace);
        self
    }

    /// Sets one line for others who want the lock.
    pub fn note(mut self, note: &str) -> Self {
        self.message.note = note.into();
        self
    }

    /// Checks the request now, which may read the environment. Returns the future that makes it.
    #[doc(hidden)]
    pub fn begin(self) -> CallResult<impl Future<Output = CallResult<Guard>> + Send> {
        let guards = self.client.guards.clone();
        let lock = self.message.lock.clone();
        let job = self.message.job.as_ref().and_then(|job| non_empty(job.name.clone()));
        let request = self.request(false)?;

        Ok(async move {
            let granted = request.until_granted().await;
            if let Some(run) = earlier_run(&granted).filter(|run| !run.mismatch.is_empty()) {
                let job = job.as_ref().unwrap_or(&lock);
                warn(format!(
                    "the job {job} is not called the same way everywhere: {}",
                    run.mismatch
                ));
            }

            let holder = granted?;
            let grant = Grant::new(holder.grant(lock));
            let registration = guards.register(Arc::clone(&grant));
            let called_ms = request.job().map(|job| job.call.time_ms);
            Ok(Guard::new(holder, called_ms, grant, registration))
        })
    }

    pub(super) fn request(self, is_detached: bool) -> CallResult<Request<LockDelay>> {
        let Self { client, mut message } = self;
        // An agent that drains waits for the outer lock, so it has to grant this one.
        message.nested = client.is_under_lock();

        let Client { locks, timeout, has_answered, guards, .. } = client;
        let delay = LockDelay { lock: message.lock.clone(), guards };
        let options = Options { message, timeout, is_detached, has_answered, is_patient: false };
        Request::new(locks, options, delay)
    }
}

impl IntoFuture for LockBuilder {
    type Output = Result<Guard, Error>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async { self.begin().map_err(Error::of)?.await.map_err(Error::of) })
    }
}

impl Guard {
    fn new(
        holder: Holder,
        called_ms: Option<u64>,
        grant: Arc<Grant>,
        registration: Registration,
    ) -> Self {
        let granted = holder.granted;
        let due = holder.due.clone().map(Box::new);
        let status = Arc::new(Status::new(holder.deadline.term_at(), None));
        let (exit_code, ended) = oneshot::channel();

        let task = tokio::spawn(hold(holder, grant, Reporter(Arc::clone(&status)), ended));
        Self { granted, due, called_ms, status, exit_code, task, _registration: registration }
    }

    /// Returns the fencing token, which is larger than that of every earlier grant. A resource that rejects smaller tokens
    /// than it has seen is safe even from a holder that was suspended.
    pub fn fence(&self) -> u64 {
        self.granted.fence
    }

    /// Returns the number of the permit, from 0, if the lock has permits.
    pub fn slot(&self) -> Option<u32> {
        self.granted.slot
    }

    /// Returns the time that the run of a job counts for. Out of turn, that is the time that was due, or else that of the call.
    pub fn scheduled(&self) -> Option<SystemTime> {
        Some(
            UNIX_EPOCH + Duration::from_millis(self.due.as_ref()?.scheduled_ms.or(self.called_ms)?),
        )
    }

    /// Returns the number of this run among those of its job for the same time, from 1.
    pub fn attempt(&self) -> Option<u32> {
        Some(self.due.as_ref()?.attempt.max(1))
    }

    /// Returns the run of a job before this one. Without an exit code, it may have left its work half done.
    pub fn previous(&self) -> Option<Run> {
        self.due.as_ref()?.previous.clone().map(to_run)
    }

    /// Fails if the lock is lost. A lost lock never comes back.
    pub fn check(&self) -> Result<(), Error> {
        self.status.check().map_or(Ok(()), |reason| Err(lost(reason)))
    }

    /// Waits until the lock is lost. Stop the work then, and drop the guard. This is cancel safe.
    pub async fn lost(&self) -> Error {
        lost(self.status.lost().await)
    }

    /// Tells the agent that the work has begun to stop. Call this on SIGTERM.
    ///
    /// If the whole machine shuts down, the agent then waits for the release, for two seconds or a longer
    /// [`grace`](LockBuilder::grace). The work can save its state meanwhile. Work that goes on keeps its lock.
    pub fn begin_stop(&self) {
        self.status.begin_stop();
    }

    /// Releases the lock, and waits briefly for the agent to confirm that. Fails if the lock was lost before.
    pub async fn release(self) -> Result<(), Error> {
        self.end(None).await.map(drop)
    }

    /// Like [`Guard::release`], and records the result of a job: 0 for a success. Otherwise the job may run again.
    pub async fn finish(self, exit_code: u8) -> Result<(), Error> {
        let Some(reason) = self.end(Some(exit_code)).await? else { return Ok(()) };
        let reason = format!("the result may not be recorded: {reason}");
        Err(Error::of(Fault::Undecided.because(reason)).uncertain())
    }

    /// Returns the grant, the run of a job, and the part that other threads can use.
    #[doc(hidden)]
    pub fn parts(&self) -> (v1::Granted, Option<v1::Due>, Arc<Status>) {
        (self.granted, self.due.as_deref().cloned(), Arc::clone(&self.status))
    }

    /// Releases the lock. Returns the reason if the agent has not confirmed that.
    #[doc(hidden)]
    pub async fn end(self, exit_code: Option<u8>) -> Result<Option<String>, Error> {
        // J2: a run that has lost its lock has no result.
        let held = self.check();
        let _ = self.exit_code.send(exit_code.filter(|_| held.is_ok()));

        held.and(self.task.await.map_err(Error::of))
    }
}

fn lost(reason: &str) -> Error {
    Error::of(Fault::LockLost.because(format!("lost the lock: {reason}")))
}

/// Returns the last run of a job, if the agent has reported one.
fn earlier_run(granted: &CallResult<Holder>) -> Option<&v1::Run> {
    match granted {
        Ok(holder) => holder.due.as_ref()?.previous.as_ref(),
        Err(error) if let Fault::NotDue(success) = error.kind() => Some(success),
        Err(_) => None,
    }
}

/// Keeps the call open until the guard ends, even after a loss: the next holder may start as soon as it is closed.
async fn hold(
    mut holder: Holder,
    grant: Arc<Grant>,
    reporter: Reporter,
    mut ended: oneshot::Receiver<Option<u8>>,
) -> Option<String> {
    let status = &reporter.0;
    let exit_code = loop {
        holder.check_deadline().await;
        let stop_at = holder.deadline.term_at();
        status.renew(stop_at);
        if let Some(reason) = &holder.lost {
            status.lose(reason);
        }

        let is_held = holder.lost.is_none();
        tokio::select! {
            biased;
            () = holder.changed() => {}
            () = status.stopping() => holder.call.report_stopping(),
            exit_code = &mut ended => break exit_code.ok().flatten(),
            () = boot::sleep_until(stop_at), if is_held => {}
        }
    };

    if holder.lost.is_none() {
        grant.note_release();
    }

    let unconfirmed = holder.release(exit_code.filter(|_| holder.lost.is_none()), pending()).await;
    holder.lost.or(unconfirmed)
}
