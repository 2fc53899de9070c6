//! Locks and their guards.

use super::{delay::LockDelay, guards::Registration, jobs::to_run, millis};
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
use tokio::{
    sync::{Notify, oneshot, watch},
    task::JoinHandle,
};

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
    state: watch::Sender<State>,
    stopping: Arc<Notify>,
    exit_code: oneshot::Sender<Option<u8>>,
    /// Returns the reason if the agent has not confirmed the release.
    task: JoinHandle<Option<String>>,
    _registration: Registration,
}

#[derive(Debug)]
struct State {
    /// The work has to begin to stop at this time of the boot clock.
    stop_at: Duration,
    lost: Option<String>,
}

impl State {
    fn lose(&mut self, reason: &str) {
        self.lost.get_or_insert_with(|| reason.into());
    }
}

/// The task's handle of the state. A runtime that shuts down drops the task, which releases the lock.
struct Reporter(watch::Sender<State>);

impl Drop for Reporter {
    fn drop(&mut self) {
        self.0.send_modify(|state| state.lose("its runtime has stopped"));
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

    pub(super) async fn acquire(self) -> CallResult<Guard> {
        let guards = self.client.guards.clone();
        let lock = self.message.lock.clone();

        let holder = self.request(false)?.until_granted().await?;
        let grant = Grant::new(holder.grant(lock));
        let registration = guards.register(Arc::clone(&grant));
        Ok(Guard::new(holder, grant, registration))
    }

    pub(super) fn request(self, is_detached: bool) -> CallResult<Request<LockDelay>> {
        let Self { client, mut message } = self;
        // An agent that drains waits for the outer lock, so it has to grant this one.
        message.nested = client.is_under_lock();

        let Client { locks, timeout, guards, .. } = client;
        let delay = LockDelay { lock: message.lock.clone(), guards };
        let options =
            Options { message, timeout, is_detached, has_answered: true, is_patient: false };
        Request::new(locks, options, delay)
    }
}

impl IntoFuture for LockBuilder {
    type Output = Result<Guard, Error>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async { self.acquire().await.map_err(Error::of) })
    }
}

impl Guard {
    fn new(holder: Holder, grant: Arc<Grant>, registration: Registration) -> Self {
        let granted = holder.granted;
        let due = holder.due.clone().map(Box::new);
        let state = watch::Sender::new(State { stop_at: holder.deadline.term_at(), lost: None });
        let (exit_code, ended) = oneshot::channel();
        let stopping = Arc::default();

        let task = tokio::spawn(hold(
            holder,
            grant,
            Reporter(state.clone()),
            Arc::clone(&stopping),
            ended,
        ));
        Self { granted, due, state, stopping, exit_code, task, _registration: registration }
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
        Some(UNIX_EPOCH + Duration::from_millis(self.due.as_ref()?.scheduled_ms?))
    }

    /// Returns the number of this run among those of its job for the same time, from 1.
    pub fn attempt(&self) -> Option<u32> {
        Some(self.due.as_ref()?.attempt)
    }

    /// Returns the run of a job before this one. Without an exit code, it may have left its work half done.
    pub fn previous(&self) -> Option<Run> {
        self.due.as_ref()?.previous.clone().map(to_run)
    }

    /// Fails if the lock is lost. A lost lock never comes back.
    pub fn check(&self) -> Result<(), Error> {
        // The task may not have run since the deadline.
        self.state.send_if_modified(|state| {
            let has_expired = state.lost.is_none() && boot::now() >= state.stop_at;
            if has_expired {
                state.lose("it was not renewed in time");
            }
            has_expired
        });

        match &self.state.borrow().lost {
            Some(reason) => {
                Err(Error::of(Fault::LockLost.because(format!("lost the lock: {reason}"))))
            }
            None => Ok(()),
        }
    }

    /// Waits until the lock is lost. Stop the work then, and drop the guard. This is cancel safe.
    pub async fn lost(&self) -> Error {
        let mut changes = self.state.subscribe();
        loop {
            if let Err(error) = self.check() {
                return error;
            }
            changes.changed().await.expect("`self` holds a sender");
        }
    }

    /// Tells the agent that the work has begun to stop. Call this on SIGTERM.
    ///
    /// If the whole machine shuts down, the agent then waits for the release, for two seconds or a longer
    /// [`grace`](LockBuilder::grace). The work can save its state meanwhile. Work that goes on keeps its lock.
    pub fn begin_stop(&self) {
        self.stopping.notify_one();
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

    async fn end(self, exit_code: Option<u8>) -> Result<Option<String>, Error> {
        // J2: a run that has lost its lock has no result.
        let held = self.check();
        let _ = self.exit_code.send(exit_code.filter(|_| held.is_ok()));

        held.and(self.task.await.map_err(Error::of))
    }
}

/// Keeps the call open until the guard ends, even after a loss: the next holder may start as soon as it is closed.
async fn hold(
    mut holder: Holder,
    grant: Arc<Grant>,
    reporter: Reporter,
    stopping: Arc<Notify>,
    mut ended: oneshot::Receiver<Option<u8>>,
) -> Option<String> {
    let exit_code = loop {
        holder.check_deadline().await;
        let stop_at = holder.deadline.term_at();
        reporter.0.send_modify(|state| {
            state.stop_at = stop_at;
            if let Some(reason) = &holder.lost {
                state.lose(reason);
            }
        });

        let is_held = holder.lost.is_none();
        tokio::select! {
            biased;
            () = holder.changed() => {}
            () = stopping.notified() => holder.call.report_stopping(),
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
