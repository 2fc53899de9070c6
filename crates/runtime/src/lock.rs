//! The lock: methods of the node, and the guard of a lock that is held.

use crate::{
    bounded_queue::Stopped,
    error::{LockError, Loss},
    lease::{Grant, Lease},
    node::Node,
    request::{Reply, Request},
};
use roundelay_core::{
    holds::Hold,
    tokenring::{Access, LockName, Refusal, Wait},
};
use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};
use tokio::{sync::oneshot, time::Instant};

impl Node {
    /// Acquires a lock, and waits as long as necessary, also for the group to be created. To give up, drop the
    /// future, for example with a timeout.
    ///
    /// # Errors
    ///
    /// The name is not valid, a limit is reached, or the node is leaving. See [`LockError`].
    ///
    /// ```no_run
    /// # async fn f(node: roundelay::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// let guard = node.lock("nightly").await?;
    /// println!("locked with fencing token {}", guard.fence());
    /// guard.release().await;
    /// # Ok(())
    /// # }
    /// ```
    pub fn lock<N>(&self, lock: N) -> impl Future<Output = Result<Guard, LockError>> + Send + use<N>
    where
        N: TryInto<LockName, Error: Into<LockError>>,
    {
        self.lock_as(lock, Access::Exclusive)
    }

    /// Acquires a lock without waiting for other clients.
    ///
    /// # Errors
    ///
    /// [`LockError::NotAvailable`] if another client holds the lock, and all errors of [`Node::lock`].
    pub fn try_lock<N>(
        &self,
        lock: N,
    ) -> impl Future<Output = Result<Guard, LockError>> + Send + use<N>
    where
        N: TryInto<LockName, Error: Into<LockError>>,
    {
        self.try_lock_as(lock, Access::Exclusive)
    }

    /// Acquires a lock with the given [`Access`]: exclusively, shared with other readers, or as one of a number of
    /// permits. Clients that wait for exclusive access take precedence over later readers.
    ///
    /// # Errors
    ///
    /// Those of [`Node::lock`], and [`LockError::OtherKind`] if other clients use the lock with a different number
    /// of permits.
    ///
    /// ```no_run
    /// # async fn f(node: roundelay::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// use roundelay::Access;
    ///
    /// let reader = node.lock_as("catalog", Access::Shared).await?;
    /// let device = node.lock_as("gpu", Access::Counted(4)).await?;
    /// println!("using device {}", device.slot());
    /// # Ok(())
    /// # }
    /// ```
    pub fn lock_as<N>(
        &self,
        lock: N,
        access: Access,
    ) -> impl Future<Output = Result<Guard, LockError>> + Send + use<N>
    where
        N: TryInto<LockName, Error: Into<LockError>>,
    {
        acquire(self.clone(), lock.try_into().map_err(Into::into), access, Wait::Queue)
    }

    /// Acquires a lock with the given [`Access`], without waiting for other clients.
    ///
    /// # Errors
    ///
    /// [`LockError::NotAvailable`] if the lock is not free for this access, and all errors of [`Node::lock_as`].
    pub fn try_lock_as<N>(
        &self,
        lock: N,
        access: Access,
    ) -> impl Future<Output = Result<Guard, LockError>> + Send + use<N>
    where
        N: TryInto<LockName, Error: Into<LockError>>,
    {
        acquire(self.clone(), lock.try_into().map_err(Into::into), access, Wait::Try)
    }
}

/// A lock that is held. Dropping the guard releases the lock.
///
/// A node that cannot reach a majority of its group loses its locks when the lease expires
/// ([`Group::lease`](crate::Group::lease)). Another client may then acquire them. A guard that has lost its lock
/// never becomes valid again.
///
/// ```no_run
/// # async fn f(node: roundelay::Node) -> Result<(), Box<dyn std::error::Error>> {
/// # async fn back_up(fence: u64) {}
/// let guard = node.lock("nightly").await?;
/// tokio::select! {
///     () = back_up(guard.fence()) => guard.release().await,
///     why = guard.lost() => println!("lock lost: {why}"),
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Guard {
    claim: Claim,
    grant: Grant,
    waited: Duration,
    /// Whether the guard has been seen to be invalid (H7).
    lost: AtomicBool,
}

impl Guard {
    /// Returns the fencing token. It is larger than the tokens of all earlier grants of this lock.
    ///
    /// Send it along with each write. If the resource remembers the largest token, and rejects smaller ones, a
    /// client that has lost its lock without noticing cannot do any damage.
    ///
    /// Several guards of a shared or counted lock are valid at the same time. Compare the tokens of readers only
    /// with those of writers, and those of permits only with those of the same [slot](Self::slot).
    pub fn fence(&self) -> u64 {
        self.grant.fence
    }

    /// Returns the number of the permit, from 0, for [`Access::Counted`]. No other client has the same one.
    pub fn slot(&self) -> u16 {
        self.grant.slot
    }

    /// Returns how the lock was acquired.
    pub fn access(&self) -> Access {
        self.claim.access
    }

    /// Returns the name of the lock.
    pub fn lock(&self) -> &LockName {
        &self.claim.lock
    }

    /// Returns how long it took to acquire the lock.
    pub fn waited(&self) -> Duration {
        self.waited
    }

    /// Returns whether the lock is still held. Once this is false, it stays false.
    ///
    /// The lock may be lost directly after this check. To protect a resource, use the [fencing token](Self::fence).
    pub fn is_valid(&self) -> bool {
        // Compares the lease with the clock, because a timer may be late (§4).
        let is_valid = !self.lost.load(Ordering::Acquire) && self.lease().holds(self.claim.ticket);
        if !is_valid {
            self.lost.store(true, Ordering::Release);
        }
        is_valid
    }

    /// Returns how long the lock stays valid if the lease is not renewed. Zero once the lock is lost.
    ///
    /// To calculate a deadline, read the clock before you call this method.
    pub fn valid_for(&self) -> Duration {
        let left = self.lease().left();
        if self.is_valid() { left } else { Duration::ZERO }
    }

    /// Waits until the lock is lost, and returns the reason.
    pub async fn lost(&self) -> Loss {
        let why = self.lease().lost_by(self.claim.ticket, &self.lost).await;
        self.lost.store(true, Ordering::Release);
        why
    }

    /// Releases the lock, and returns once the next client can acquire it.
    pub async fn release(mut self) {
        let (done, released) = oneshot::channel();
        self.claim.release(Some(done));
        // A node that has stopped holds no locks.
        let _ = released.await;
    }

    /// Waits for a guard in place of a hold (L14).
    pub(crate) async fn beside(
        node: &Node,
        lock: &LockName,
        hold: &Hold,
    ) -> Result<Result<Self, Refusal>, Stopped> {
        let since = Instant::now();
        loop {
            let mut claim = Claim::new(node, lock, hold.access);
            let request =
                |lock, ticket, reply| Request::ReturnHold { lock, ticket, id: hold.id, reply };
            let answer = claim.ask(request).await?;

            match answer.map(|grant| Self::new(claim, grant, since)) {
                // The lease may have expired since the grant, if this task was delayed (§4).
                Ok(guard) if !guard.is_valid() => {}
                answer => return Ok(answer),
            }
        }
    }

    fn new(claim: Claim, grant: Grant, since: Instant) -> Self {
        Self { claim, grant, waited: since.elapsed(), lost: AtomicBool::new(false) }
    }

    pub(crate) fn node(&self) -> &Node {
        &self.claim.node
    }

    fn lease(&self) -> &Lease {
        &self.claim.node.shared().lease
    }
}

/// A request for a lock. Dropping it cancels the request, or releases the lock.
#[derive(Debug)]
struct Claim {
    node: Node,
    lock: LockName,
    access: Access,
    ticket: u64,
    /// Whether the driver knows the request.
    is_sent: bool,
}

impl Claim {
    fn new(node: &Node, lock: &LockName, access: Access) -> Self {
        let ticket = node.shared().ticket();
        Self { node: node.clone(), lock: lock.clone(), access, ticket, is_sent: false }
    }

    async fn wait(&mut self, wait: Wait) -> Result<Grant, LockError> {
        let access = self.access;
        let request = |lock, ticket, reply| Request::Lock { lock, ticket, access, wait, reply };

        let answer = self.ask(request).await.map_err(|Stopped| LockError::Stopped)?;
        answer.map_err(|refusal| LockError::from_refusal(refusal, access))
    }

    async fn ask(
        &mut self,
        request: impl FnOnce(LockName, u64, Reply<Grant, Refusal>) -> Request,
    ) -> Result<Result<Grant, Refusal>, Stopped> {
        let (reply, answer) = oneshot::channel();
        self.node.requests().send(request(self.lock.clone(), self.ticket, reply)).await?;
        self.is_sent = true;

        let answer = answer.await.map_err(|_| Stopped)?;
        // The driver forgets a request that it has refused.
        self.is_sent = answer.is_ok();
        Ok(answer)
    }

    fn release(&mut self, done: Option<oneshot::Sender<()>>) {
        if std::mem::take(&mut self.is_sent) {
            let request = Request::Unlock { lock: self.lock.clone(), ticket: self.ticket, done };
            self.node.requests().send_now(request);
        }
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.release(None);
    }
}

async fn acquire(
    node: Node,
    lock: Result<LockName, LockError>,
    access: Access,
    wait: Wait,
) -> Result<Guard, LockError> {
    let lock = lock?;
    if !node.shared().services.lock {
        return Err(LockError::NoLock);
    }

    let since = Instant::now();
    loop {
        let mut claim = Claim::new(&node, &lock, access);
        let grant = claim.wait(wait).await?;
        let guard = Guard::new(claim, grant, since);

        // The lease may have expired since the grant, if this task was delayed (§4).
        if guard.is_valid() {
            return Ok(guard);
        }
        if wait == Wait::Try {
            return Err(LockError::NotAvailable);
        }
    }
}
