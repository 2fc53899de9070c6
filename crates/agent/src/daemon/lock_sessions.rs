//! Holds locks for the clients of this agent.
//!
//! The agent tells a client again and again until when it holds the lock. The client ends what the lock protects by
//! that time, even if this process has died, is suspended or is cut off. So the agent releases a lock before that time
//! only if the client has said so, or is gone itself (H11).

use super::{
    acquire::{Acquirer, Answers, FAREWELL, Lock, event},
    drain::Drain,
    grants::{Grants, Release},
    relayed_lock::Acquired,
};
use crate::{
    api::{
        outcome::refused,
        v1::{self, lock_event::Kind},
    },
    boot,
    shutdown::Shutdown,
};
use futures_util::FutureExt as _;
use roundelay::{Access, LockName};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::mpsc,
    time::{Instant, interval, sleep, timeout},
};
use tonic::{Code, Status};

/// The number of renewals per lease.
const RENEWALS: u32 = 8;
/// How long a client has to confirm that it has ended its command.
const LAST_WORDS: Duration = Duration::from_millis(300);

/// The reason that clients read when the agent leaves.
const LEAVING: &str = "the agent is leaving its group";

/// Whether this process has ended a connection, and not its client.
pub(super) type Cut = Arc<AtomicBool>;

/// The calls of clients that want a lock or hold one.
#[derive(Debug)]
pub(super) struct LockSessions {
    pub(super) acquirer: Acquirer,
    grants: Arc<Grants>,
    drain: Arc<Drain>,
    leaving: Shutdown,
}

/// A lock that a client holds.
struct Session {
    lock: Lock,
    lease: Duration,
    /// Until when the client has been told that it holds the lock, on the boot clock.
    told: Duration,
    /// Whether the client may go on though its call has ended.
    cut: Cut,
}

impl LockSessions {
    pub(super) fn new(acquirer: Acquirer, grants: Arc<Grants>, drain: Arc<Drain>) -> Self {
        Self { acquirer, grants, drain, leaving: Shutdown::new() }
    }

    /// Makes all clients end what they hold a lock for. Returns whether they have.
    pub(super) async fn end_all(&self) -> bool {
        self.leaving.request();
        timeout(FAREWELL + LAST_WORDS, self.grants.all_released()).await.is_ok()
    }

    /// Acquires a lock for a client, and holds it for as long as the client wants and the group permits. Thousands may
    /// wait: what this borrows has its room once, and what only a holder needs comes when it is one.
    pub(super) async fn serve(
        &self,
        request: &v1::LockRequest,
        (lock, access): (&LockName, Access),
        answers: &Answers,
        cut: &Cut,
    ) {
        let waiting = event(Kind::Waiting(v1::Waiting::default()));
        if request.wait_ms != Some(0) && answers.try_send(waiting).is_err() {
            return;
        }
        let asked = Instant::now();
        let acquired = async {
            tokio::select! {
                biased;
                // A command that holds a lock may need another one to finish.
                () = self.drain.started(), if !request.nested => Box::pin(self.postpone(request, lock, asked)).await,
                acquired = self.acquirer.acquire(request, (lock, access), answers) => acquired,
            }
        };
        let granted = tokio::select! {
            granted = acquired => granted,
            () = answers.closed() => return,
            () = self.leaving.requested() => Err(refused(Code::Unavailable, LEAVING)),
        };
        match granted {
            // An error says that the client is gone.
            Ok(Acquired::Skipped(success)) => {
                drop(answers.try_send(event(Kind::Skipped(*success))));
            }
            Ok(Acquired::Held(granted)) => {
                // It is unknown when a client of an observer ends.
                let is_relayed = request.relayed;
                let cut = if is_relayed { Arc::new(true.into()) } else { Arc::clone(cut) };
                Box::pin(self.hold(lock, granted, answers, cut)).await;
            }
            Err(status) => refuse(answers, status).await,
        }
    }

    /// Keeps a request waiting while the agent drains. Its client asks again after the restart, unless its time is over
    /// before, or another machine runs its job.
    async fn postpone(
        &self,
        request: &v1::LockRequest,
        lock: &LockName,
        asked: Instant,
    ) -> Result<Acquired<Lock>, Status> {
        const DRAINS: &str = "the agent is draining, and grants no locks until it is restarted";
        const LOOK: Duration = Duration::from_secs(1);
        if request.relayed {
            // An error without an outcome makes the observer ask another member.
            return Err(Status::unavailable(DRAINS));
        }
        let wait = request.wait_ms.map_or(Duration::MAX, Duration::from_millis);
        loop {
            if let Some(job) = &request.job
                && let Some(success) = self.acquirer.known_success(job, lock).await
            {
                return Ok(Acquired::Skipped(success));
            }
            let left = wait
                .checked_sub(asked.elapsed())
                .ok_or_else(|| refused(Code::Unavailable, DRAINS))?;
            sleep(left.min(LOOK)).await;
        }
    }

    /// Holds a lock that was granted for a client, and releases it.
    async fn hold(&self, name: &LockName, lock: Lock, answers: &Answers, cut: Cut) {
        let lease = match &lock {
            // A node that holds a lock is in a view, or has just lost both.
            Lock::Own(..) => self.acquirer.node.view().map_or(Duration::ZERO, |view| view.lease),
            Lock::Relayed(lock) => Duration::from_millis(lock.granted.lease_ms),
        };
        let times = &self.grants.times;
        times.waits.observe(lock.waited().as_secs_f64());
        let mut session = Session { lock, lease, told: Duration::ZERO, cut };
        let since = Instant::now();

        // It may have come together with the wish to leave, and nobody waits for it any more.
        if self.leaving.requested().now_or_never().is_some() {
            return refuse(answers, refused(Code::Unavailable, LEAVING)).await;
        }
        let (ticket, mut releases) = self.grants.add(name.clone(), session.lock.fence(), since);
        let asked = self.keep(&mut session, ticket, answers, &mut releases).await;
        let released = Instant::now();
        let recorded = session.lock.release(asked.as_ref().and_then(|asked| asked.exit_code)).await;
        times.releases.observe(released.elapsed().as_secs_f64());
        times.holds.observe(since.elapsed().as_secs_f64());
        self.grants.remove(ticket);
        // An error says that nobody waits for it any more.
        asked.map(|asked| asked.done.send(recorded));
    }

    /// Returns when the lock may be released, with the request to release it if there is one.
    async fn keep(
        &self,
        session: &mut Session,
        ticket: u64,
        answers: &Answers,
        releases: &mut mpsc::Receiver<Release>,
    ) -> Option<Release> {
        let deadline_ns = session.renew();
        let lease_ms = u64::try_from(session.lease.as_millis()).unwrap_or(u64::MAX);
        let (fence, slot) = (session.lock.fence(), session.lock.slot());
        let granted = v1::Granted { fence, ticket, deadline_ns, lease_ms, slot };
        // An error says that the client is gone, which is noticed below.
        for kind in session.lock.due().map(Kind::Due).into_iter().chain([Kind::Granted(granted)]) {
            let _ = answers.try_send(event(kind));
        }
        let mut beat = interval((session.lease / RENEWALS).max(Duration::from_millis(1)));
        let reason = loop {
            tokio::select! {
                () = answers.closed() => {
                    session.part().await;
                    return None;
                }
                asked = releases.recv() => return asked,
                why = session.lock.lost() => break why,
                () = self.leaving.requested() => break LEAVING.to_owned(),
                _ = beat.tick() => {
                    let renewed = v1::Renewed { deadline_ns: session.renew() };
                    // A client that does not read misses some: then it expects to have less time.
                    let _ = answers.try_send(event(Kind::Renewed(renewed)));
                }
            }
        };
        let until = session.told.min(boot::now() + FAREWELL);
        let lost = v1::Lost { reason, deadline_ns: nanos(until) };
        tokio::select! {
            biased; // The client learns of the loss in any case.
            () = async {
                let _ = answers.send(event(Kind::Lost(lost))).await;
                answers.closed().await;
                session.part().await;
            } => None,
            asked = releases.recv() => asked,
            () = reached(session.told) => None,
        }
    }
}

impl Session {
    /// Extends the time until when the client holds the lock, and returns it.
    fn renew(&mut self) -> u64 {
        // The clock first: the time between the two makes the deadline earlier.
        let now = boot::now();
        // Not longer than the lease, also in a group of one: it is how long a client waits for word
        // of an agent that does not respond.
        let left = self.lock.valid_for().min(self.lease);
        if !left.is_zero() {
            self.told = self.told.max(now + left);
        }
        nanos(self.told)
    }

    /// The call has ended. If this process has ended it, the client may go on until its deadline.
    async fn part(&self) {
        if self.cut.load(Ordering::Acquire) {
            reached(self.told).await;
        }
    }
}

/// Waits for a time on the boot clock, which timers do not go by.
async fn reached(time: Duration) {
    const LOOK: Duration = Duration::from_millis(250);
    while let Some(left) = time.checked_sub(boot::now()).filter(|left| !left.is_zero()) {
        sleep(left.min(LOOK)).await;
    }
}

/// Ends a call with this error.
async fn refuse(answers: &Answers, status: Status) {
    // An error says that the client is gone.
    let _ = answers.send(Box::new(Err(status))).await;
}

fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}
