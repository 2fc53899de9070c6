//! Holds: locks that belong to the group, and outlive the node that granted them.
//!
//! A [`Guard`] depends on its node. A hold is stored by every member, so its holder can renew and release it through
//! any of them. It ends when it is released, or when nobody has renewed it for its time to live.
//!
//! ```no_run
//! # async fn f(node: roundelay::Node, other: roundelay::Node) -> Result<(), Box<dyn std::error::Error>> {
//! use std::time::Duration;
//!
//! let terms = node.hold_terms(Duration::from_mins(30));
//! let hold = node.lock("deploy").await?.detach(terms).await?;
//! node.leave().await;
//!
//! other.renew_hold("deploy", hold.id).await?;
//! other.unlock("deploy", hold.id).await?;
//! # Ok(())
//! # }
//! ```
//!
//! A request waits until all members have replied, or the group has removed those that do not. To give up, drop its
//! future. This undoes a take, but any other request may still take effect.

mod error;
mod listing;
mod query;

pub use error::HoldError;
pub use listing::{HoldsStatus, Listed};
pub use roundelay_core::holds::{
    BadHoldId, BadNote, Hold, HoldId, NOTE_BYTES_MAX, Note, Renewal, State, Terms, default_ttl,
};

use crate::{bounded_queue::Stopped, host::clock::wall_ms, lock::Guard, node::Node};
use roundelay_core::{
    holds::{Answer, Command, Refusal},
    tokenring::{self, LockName},
};
use std::{ops::RangeInclusive, time::Duration};

/// The times to live that a hold can have.
pub const TTLS: RangeInclusive<Duration> = Duration::from_secs(2)..=Duration::from_hours(366 * 24);

/// How often a take is tried if it lasts longer than its time to live.
const TAKE_ATTEMPTS: usize = 3;

impl Guard {
    /// Stores this lock as a hold of a running process. Release the guard afterwards.
    ///
    /// The hold is valid for its time to live, counted from this call. If the call itself has used up much of that time,
    /// renew the hold before you release the guard. The holder must stop before the hold expires, and then calls
    /// [`Node::end_hold`].
    ///
    /// # Errors
    ///
    /// See [`HoldError`]. There is no hold then, and the guard stays valid unless [`Guard::is_valid`] says otherwise.
    pub async fn hold(&self, terms: Terms) -> Result<Hold, HoldError> {
        let take = |ticket| Command::Take {
            ticket,
            lock: self.lock().clone(),
            fence: self.fence(),
            access: self.access(),
            slot: self.slot(),
            terms: Box::new(terms.clone()),
        };

        for _ in 0..TAKE_ATTEMPTS {
            if let Some(hold) = self.take(terms.ttl, take).await? {
                return Ok(hold);
            }
        }
        Err(HoldError::Lost)
    }

    /// Like [`Guard::hold`], with a random id of the caller. If this node fails during the call, the caller can end the
    /// hold through another one. **Never use an id twice,** not even after an error.
    ///
    /// A take that lasts longer than the time to live is repeated with another id. Such a hold expires soon by itself.
    ///
    /// # Errors
    ///
    /// See [`HoldError`].
    pub async fn hold_as(&self, id: HoldId, terms: Terms) -> Result<Hold, HoldError> {
        let ttl = terms.ttl;
        let hold = Hold::new(
            id,
            self.lock().clone(),
            self.fence(),
            self.access(),
            self.slot(),
            terms.clone(),
        );

        match self.take(ttl, |ticket| Command::TakeAs { ticket, hold: hold.into() }).await? {
            Some(hold) => Ok(hold),
            None => self.hold(terms).await,
        }
    }

    /// Turns this lock into a detached hold, for which no running process stands. Anybody who has its id can
    /// [renew](Node::renew_hold) and [release](Node::unlock) it. All members need a data directory.
    ///
    /// # Errors
    ///
    /// See [`HoldError`]. The lock is released then.
    pub async fn detach(self, mut terms: Terms) -> Result<Hold, HoldError> {
        terms.is_detached = true;

        // Dropping the guard releases it. A wait for that would let a caller that gives up lose the id of its hold.
        self.hold(terms).await
    }

    /// Sends one take. Returns None if it has lasted longer than its time to live.
    async fn take(
        &self,
        ttl: Duration,
        command: impl FnOnce(u64) -> Command,
    ) -> Result<Option<Hold>, HoldError> {
        if !TTLS.contains(&ttl) {
            return Err(HoldError::BadTtl);
        }

        let answer = tokio::select! {
            biased;
            _ = self.lost() => return Err(HoldError::Lost),
            answer = query::send(self.node(), command) => answer?,
        };
        match answer {
            Answer::Taken(hold) => Ok(Some(*hold)),
            Answer::Refused(Refusal::TooLate) => Ok(None),
            answer => Err(error_of(answer)),
        }
    }
}

impl Node {
    /// Creates the terms for a hold of this machine that begins now.
    pub fn hold_terms(&self, ttl: Duration) -> Terms {
        Terms::new(self.name().clone(), ttl, wall_ms())
    }

    /// Renews a hold, and returns it. It is valid for its time to live, counted from this call.
    ///
    /// # Errors
    ///
    /// The hold has ended, was broken, or belongs to another lock. Nothing is renewed then.
    pub async fn renew_hold<N>(&self, lock: N, id: HoldId) -> Result<Hold, HoldError>
    where
        N: TryInto<LockName, Error: Into<HoldError>>,
    {
        let lock = lock.try_into().map_err(Into::into)?;
        let hold = self.find_hold(id).await?;
        if hold.lock != lock {
            return Err(HoldError::OtherLock(hold.lock));
        }

        // The core pauses between renewals, so this loop does not spin.
        loop {
            match self.renew_holds(vec![id]).await?.pop() {
                Some(Renewal::Extended(_)) => return Ok(hold),
                Some(Renewal::Broken(by)) => return Err(HoldError::Broken(by)),
                Some(Renewal::Ended) => return Err(HoldError::Unknown),
                _ => {}
            }
        }
    }

    /// Renews many holds with one message to each member, and returns their results in the same order.
    ///
    /// # Errors
    ///
    /// The node is not a member, or too many renewals wait. The holds stay valid until their earlier deadlines.
    pub async fn renew_holds(&self, ids: Vec<HoldId>) -> Result<Vec<Renewal>, HoldError> {
        match query::send(self, |ticket| Command::Renew { ticket, ids }).await? {
            Answer::Renewed(renewals) => Ok(renewals),
            answer => Err(error_of(answer)),
        }
    }

    /// Releases a detached hold, and returns once the next client can acquire the lock.
    ///
    /// # Errors
    ///
    /// The hold has ended, belongs to another lock, or belongs to a running process. Nothing changes then.
    pub async fn unlock<N>(&self, lock: N, id: HoldId) -> Result<(), HoldError>
    where
        N: TryInto<LockName, Error: Into<HoldError>>,
    {
        let lock = lock.try_into().map_err(Into::into)?;
        self.release_hold(lock, id, false).await
    }

    /// Like [`Node::unlock`], for any hold. Call this only if you know that its holder has stopped.
    ///
    /// # Errors
    ///
    /// The hold has ended, or belongs to another lock. Nothing changes then.
    pub async fn end_hold<N>(&self, lock: N, id: HoldId) -> Result<(), HoldError>
    where
        N: TryInto<LockName, Error: Into<HoldError>>,
    {
        let lock = lock.try_into().map_err(Into::into)?;
        self.release_hold(lock, id, true).await
    }

    /// Breaks all holds of a lock, and returns them as they were before. Guards are not affected.
    ///
    /// A broken hold cannot be renewed, and its holder learns `by` when it tries. The hold blocks the lock until it is
    /// released or expires, because its holder may run until then.
    ///
    /// # Errors
    ///
    /// The name is not valid, or the node is not a member.
    pub async fn break_lock<N>(&self, lock: N, by: Note) -> Result<Vec<Hold>, HoldError>
    where
        N: TryInto<LockName, Error: Into<HoldError>>,
    {
        let lock = lock.try_into().map_err(Into::into)?;

        match query::send(self, |ticket| Command::Break { ticket, lock, by }).await? {
            Answer::Broken(holds) => Ok(holds),
            answer => Err(error_of(answer)),
        }
    }

    /// Like [`Node::break_lock`], but only for the holders that use these fencing tokens.
    ///
    /// # Errors
    ///
    /// The node is not a member.
    pub async fn break_holders(
        &self,
        lock: LockName,
        fences: Vec<u64>,
        by: Note,
    ) -> Result<Vec<Hold>, HoldError> {
        match query::send(self, |ticket| Command::BreakOnly { ticket, lock, by, fences }).await? {
            Answer::Broken(holds) => Ok(holds),
            answer => Err(error_of(answer)),
        }
    }

    /// Acquires an ordinary guard beside a hold, before all waiting clients. Keep renewing the hold until this returns,
    /// and [end](Node::end_hold) it afterwards.
    ///
    /// Call this when [`HoldsStatus::obstacle`] is [`HoldError::Stalled`].
    /// At other times, clients that wait at other members can delay it until the hold ends.
    ///
    /// # Errors
    ///
    /// [`HoldError::Unknown`]: the lock has no such hold, the hold was broken, or a later call has replaced this one.
    pub async fn return_hold(&self, lock: LockName, id: HoldId) -> Result<Guard, HoldError> {
        use tokenring::Refusal;

        let hold = self.find_hold(id).await?;
        if !self.shared().services.lock {
            return Err(HoldError::Outside);
        }

        match Guard::beside(self, &lock, &hold).await.map_err(|Stopped| HoldError::Stopped)? {
            Ok(guard) => Ok(guard),
            Err(Refusal::NotStarted | Refusal::Leaving) => Err(HoldError::Outside),
            Err(Refusal::TooMany | Refusal::FencesUsedUp) => Err(HoldError::TooMany),
            Err(_) => {
                // A member that is excluded forgets all holds, although they continue.
                self.confirm_holds().await?;
                Err(HoldError::Unknown)
            }
        }
    }

    /// Waits until all members have replied in the view of this node. That proves that it has missed no hold.
    pub(crate) async fn confirm_holds(&self) -> Result<(), HoldError> {
        self.renew_holds(Vec::new()).await.map(drop)
    }

    /// Returns a hold. It is only unknown if the table of this member is up to date.
    async fn find_hold(&self, id: HoldId) -> Result<Hold, HoldError> {
        let look_up = || self.inspect(move |core| core.holds()?.get(id).cloned());
        if let Some(hold) = look_up().await {
            return Ok(hold);
        }

        self.confirm_holds().await?;
        look_up().await.ok_or(HoldError::Unknown)
    }

    async fn release_hold(
        &self,
        lock: LockName,
        id: HoldId,
        is_holder: bool,
    ) -> Result<(), HoldError> {
        match query::send(self, |ticket| Command::Release { ticket, lock, id, is_holder }).await? {
            Answer::Released => Ok(()),
            answer => Err(error_of(answer)),
        }
    }
}

/// Returns the error for an answer that is not the success of its request.
fn error_of(answer: Answer) -> HoldError {
    let Answer::Refused(refusal) = answer else {
        unreachable!("{answer:?} answers another kind of request");
    };
    HoldError::from_refusal(refusal)
}
