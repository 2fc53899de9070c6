//! Keeps calls that wait from taking all connections.
//!
//! Suppose that waiters for a lock had them all. Its holder could then neither make the calls that finish its work, nor
//! resume the lock after a restart of the agent. So a connection may begin to wait only while enough others stay free.

use super::service::Calls;
use crate::admission::{Admission, Room};
use roundelay_client::api::{unavailable, v1};
use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};
use tokio::sync::{Notify, OwnedSemaphorePermit, futures::Notified};
use tonic::Status;

/// The room that one connection takes.
pub(crate) struct Slot {
    pub(super) admission: Arc<Admission>,
    /// Whether further calls that wait take no room from others.
    may_wait: AtomicBool,
    refused: Notify,
}

impl Slot {
    pub(super) fn new(admission: Arc<Admission>, may_wait: bool) -> Self {
        Self { admission, may_wait: may_wait.into(), refused: Notify::new() }
    }

    /// Admits a call that can stay open for any time.
    pub(super) fn admit_waiter(&self, calls: &Calls) -> Result<(), Status> {
        if self.may_wait.load(Ordering::Relaxed) {
            return Ok(());
        }

        if let Err(reason) = self.admission.check_reserve(calls.sessions.awaited_holders()) {
            self.refused.notify_one();
            return Err(unavailable(reason));
        }
        self.may_wait.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Admits a request for a lock. An observer opens a connection to a member for it, whose room this returns.
    pub(super) fn admit_lock(
        &self,
        request: &v1::LockRequest,
        calls: &Calls,
    ) -> Result<Option<OwnedSemaphorePermit>, Status> {
        let is_relayed = calls.node.observes() && request.resume.is_empty();
        let relay = is_relayed.then(|| self.admission.admit_client(Room::LOCAL));
        let relay = relay.transpose().map_err(unavailable)?;

        // The waiters depend on a client that has a lock already, so it may use the reserve.
        let is_holder =
            request.nested || !request.resume.is_empty() || !request.replaces.is_empty();
        if is_holder {
            self.may_wait.store(true, Ordering::Relaxed);
            return Ok(relay);
        }

        self.admit_waiter(calls)?;
        if is_relayed {
            self.admission.check_reserve(calls.sessions.awaited_holders()).map_err(unavailable)?;
        }
        Ok(relay)
    }

    /// Completes when the connection has to close. A refused client would otherwise keep it until its next attempt.
    pub(super) fn refused(&self) -> Notified<'_> {
        self.refused.notified()
    }
}
