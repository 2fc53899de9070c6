//! Provides connections to the agent: a new one each time for a command, and shared ones in a program.

use crate::{
    connection::Agent,
    fault::CallResult,
    target::{Patience, Target},
};
use futures_util::{
    FutureExt as _,
    future::{BoxFuture, Shared},
};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use tokio::{
    runtime::{self, Handle},
    sync::oneshot,
};

/// With this many references, a connection takes no further calls. A call has one to three. This keeps a burst of
/// calls below the limits of HTTP/2.
const REFERENCES_MAX: usize = 1000;
/// The same for streams. Each may leave a whole window of small answers unread.
const STREAM_REFERENCES_MAX: usize = 100;

/// One attempt to connect. Each caller drives it, so none depends on a future that is no longer polled.
type Attempt = Shared<BoxFuture<'static, CallResult<Agent>>>;

/// Connects calls to their agent.
#[derive(Clone, Debug)]
pub struct Connector {
    pub(crate) target: Target,
    /// None if each call has its own connection.
    shared: Option<Arc<Mutex<Vec<RuntimeSlot>>>>,
    references_max: usize,
}

/// A connection works only while its runtime runs, so each runtime has its own.
#[derive(Debug)]
struct RuntimeSlot {
    runtime: runtime::Id,
    /// A task owns the slot. The end of the runtime then closes the connection, which releases its locks.
    slot: Weak<Slot>,
    /// Dropping this ends that task.
    _owner: oneshot::Sender<()>,
}

/// The connection that the next call uses.
#[derive(Debug, Default)]
struct Slot(Mutex<Option<Attempt>>);

impl From<Target> for Connector {
    fn from(target: Target) -> Self {
        Self { target, shared: None, references_max: REFERENCES_MAX }
    }
}

impl Connector {
    /// Returns a connector whose clones share their connection.
    pub(crate) fn shared(target: Target) -> Self {
        Self { shared: Some(Arc::default()), ..target.into() }
    }

    /// Like [`Self::shared`], for calls whose answers may stay unread.
    pub(crate) fn for_streams(target: Target) -> Self {
        Self { references_max: STREAM_REFERENCES_MAX, ..Self::shared(target) }
    }

    pub(crate) fn is_shared(&self) -> bool {
        self.shared.is_some()
    }

    /// Whether the caller is a program, which needs other texts than a command. Only programs share connections.
    pub(crate) fn serves_program(&self) -> bool {
        self.is_shared()
    }

    /// Makes one attempt to connect, unless there is a shared connection. That may have ended long ago.
    pub(crate) async fn reach(&self, patience: Patience) -> CallResult<Agent> {
        let Some(slot) = self.slot() else { return self.target.reach(patience).await };

        loop {
            let agent = slot.attempt(self).await?;
            // Any number of callers may have waited for the same attempt.
            if references(&agent) <= self.references_max {
                return Ok(Agent { waits_until: patience.deadline(), ..agent });
            }
        }
    }

    /// Gives a connection to no further calls. Its open calls go on.
    pub(crate) fn retire(&self, agent: &Agent) {
        let Some(slot) = self.slot() else { return };

        // Another caller may have replaced it already.
        lock(&slot.0).take_if(|attempt| {
            matches!(attempt.peek(), Some(Ok(current)) if Arc::ptr_eq(&current.socket, &agent.socket))
        });
    }

    /// Returns the slot of the current runtime, if connections are shared.
    fn slot(&self) -> Option<Arc<Slot>> {
        let mut slots = lock(self.shared.as_ref()?);
        slots.retain(|it| it.slot.strong_count() > 0);

        let runtime = Handle::current().id();
        if let Some(own) = slots.iter().find(|it| it.runtime == runtime) {
            return own.slot.upgrade();
        }

        let slot = Arc::default();
        let (owner, dropped) = oneshot::channel();
        slots.push(RuntimeSlot { runtime, slot: Arc::downgrade(&slot), _owner: owner });

        let owned = Arc::clone(&slot);
        tokio::spawn(async move {
            let _ = dropped.await;
            drop(owned);
        });
        Some(slot)
    }
}

impl Slot {
    /// Returns the last attempt, or a new one if that has failed, or its connection is full or closed.
    fn attempt(&self, connector: &Connector) -> Attempt {
        let mut last = lock(&self.0);
        last.take_if(|attempt| match attempt.peek() {
            Some(Ok(agent)) => {
                agent.connection.is_closed() || references(agent) >= connector.references_max
            }
            Some(Err(_)) => true,
            None => false,
        });

        let begin = || {
            let target = connector.target.clone();
            async move { target.reach(Patience::Brief).await }.boxed().shared()
        };
        last.get_or_insert_with(begin).clone()
    }
}

fn references(agent: &Agent) -> usize {
    Arc::strong_count(&agent.socket)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
