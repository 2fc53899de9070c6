//! Warns in the log of a wait that does not end by itself.

use super::{guards::Guards, log::warn};
use crate::{
    api::obstacle::obstacle,
    calls::{CHECK_BACKOFF, status},
    connection::Agent,
    enclosing::is_enclosing_lock,
    locking::Waiter,
    waits::Wait,
    writing::Listener,
};
use std::convert::Infallible;

/// Explains the wait for a lock.
pub(super) struct LockDelay {
    pub(super) lock: String,
    pub(super) guards: Guards,
}

impl Waiter for LockDelay {
    fn on_warning(&self, text: String) {
        warn(text);
    }

    async fn on_delay(&self, agent: &Agent) {
        let Self { lock, guards } = self;

        // This is no error: the caller may have passed its guard to another task, which releases it.
        if guards.is_from_this_task(lock) || is_enclosing_lock(lock) {
            warn(format!("the caller already holds the lock {lock}, so this may wait forever"));
        } else {
            let obstacle = first_obstacle(agent).await;
            warn(format!("waiting for the lock {lock}: {obstacle}"));
        }
    }
}

impl Listener for Wait {
    async fn while_waiting(&self) -> Infallible {
        warn_of(self, "message").await
    }
}

/// Logs each cause for which a message or a call waits.
pub(super) async fn warn_of(wait: &Wait, subject: &'static str) -> Infallible {
    wait.explain(|cause| async move { warn(format!("the {subject} is waiting: {cause}")) }).await
}

/// Waits until the agent has an obstacle. The request itself reports an agent that has failed.
async fn first_obstacle(agent: &Agent) -> String {
    let mut backoff = CHECK_BACKOFF;
    loop {
        if let Some(obstacle) = status(agent).await.ok().as_ref().and_then(obstacle) {
            return obstacle;
        }
        backoff.wait().await;
    }
}
