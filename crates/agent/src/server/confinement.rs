//! Limits a connection to the lock that it holds.
//!
//! A command inherits the connection of `roundelay lock`, so that its lock lasts as long as any of its processes. It
//! may change to a user who has no access. The agent cannot tell which process has written a call, so it takes the
//! rights from the connection itself.

use futures_util::{Stream, StreamExt as _};
use roundelay_client::api::{
    confine::Confine,
    refused,
    v1::{self, lock_event::Kind},
};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tonic::{Code, Request, Status};

pub(super) const SERVICE_PATH: &str = "/roundelay.client.v1.Agent/";
/// The calls of a confined connection. The service checks that each one concerns the lock of that connection.
const LOCK_CALLS: [&str; 5] = ["Lock", "Unlock", "Decline", "ReportStopping", "ReportLeftover"];

/// The rights that one connection has left. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Confinement(Arc<Mutex<Scope>>);

#[derive(Default)]
enum Scope {
    /// The connection has all rights of its caller.
    #[default]
    Everything,
    /// It may make only this request.
    Announced(Box<v1::LockRequest>),
    /// It has made that request, and may only wait.
    Requested,
    /// It may release this grant, and report on it.
    Granted { lock: String, ticket: u64, fence: u64 },
}

/// What the agent does with a `Lock` call.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum LockUse {
    Ordinary,
    /// The events have to pass through [`Confinement::watch`].
    Confining,
    /// The call requests nothing.
    Announcement,
}

impl Confinement {
    /// Returns the confinement that [`Self::admit`] has added. The calls of the agent itself have none.
    pub(crate) fn of<T>(call: &Request<T>) -> Self {
        call.extensions().get().cloned().unwrap_or_default()
    }

    /// Refuses a call or a page that cannot concern the lock of a confined connection.
    pub(crate) fn admit<B>(&self, request: &mut http::Request<B>) -> Result<(), Status> {
        let name = request.uri().path().strip_prefix(SERVICE_PATH);
        if !name.is_some_and(|name| LOCK_CALLS.contains(&name)) {
            return require(matches!(*self.scope(), Scope::Everything));
        }

        request.extensions_mut().insert(self.clone());
        Ok(())
    }

    pub(crate) fn admit_lock(&self, call: &Request<v1::LockRequest>) -> Result<LockUse, Status> {
        let mut scope = self.scope();
        match (&*scope, Confine::of(call)) {
            (Scope::Everything, None) => Ok(LockUse::Ordinary),
            (Scope::Everything, Some(Confine::AtGrant)) => Ok(LockUse::Confining),
            (Scope::Everything, Some(Confine::Now)) => {
                *scope = Scope::Announced(Box::new(call.get_ref().clone()));
                Ok(LockUse::Announcement)
            }
            (Scope::Announced(request), _) if **request == *call.get_ref() => {
                *scope = Scope::Requested;
                Ok(LockUse::Confining)
            }
            _ => Err(refusal()),
        }
    }

    /// Confines the connection to each grant in these events, before its client can see that grant.
    pub(crate) fn watch<S>(self, lock: String, events: S) -> impl Stream<Item = S::Item>
    where
        S: Stream<Item = Result<v1::LockEvent, Status>>,
    {
        events.inspect(move |event| {
            if let Ok(v1::LockEvent { kind: Some(Kind::Granted(granted)) }) = event {
                let v1::Granted { ticket, fence, .. } = *granted;
                *self.scope() = Scope::Granted { lock: lock.clone(), ticket, fence };
            }
        })
    }

    /// Refuses the ticket of another grant. Tickets are consecutive, so they are no secret.
    pub(crate) fn check_ticket(&self, wanted: u64) -> Result<(), Status> {
        match &*self.scope() {
            Scope::Everything => Ok(()),
            Scope::Granted { ticket, .. } => require(*ticket == wanted),
            Scope::Announced(_) | Scope::Requested => Err(refusal()),
        }
    }

    /// Refuses a report on another grant.
    pub(crate) fn check_leftover(&self, report: &v1::LeftoverRequest) -> Result<(), Status> {
        match &*self.scope() {
            Scope::Everything => Ok(()),
            Scope::Granted { lock, fence, .. } => {
                require(*lock == report.lock && *fence == report.fence)
            }
            Scope::Announced(_) | Scope::Requested => Err(refusal()),
        }
    }

    fn scope(&self) -> MutexGuard<'_, Scope> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn refusal() -> Status {
    refused(Code::PermissionDenied, "this connection only keeps a lock; open a new one")
}

fn require(is_allowed: bool) -> Result<(), Status> {
    if is_allowed { Ok(()) } else { Err(refusal()) }
}
