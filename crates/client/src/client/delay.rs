//! Warns in the log of a wait that does not end by itself.

use super::guards::Guards;
use crate::{
    LOG_TARGET,
    api::{readiness::Subject, v1::Reason},
    calls::{CHECK_BACKOFF, CHECK_DELAY, status},
    connection::Agent,
    connector::Connector,
    doubt::doubt_of,
    link::Patience,
    locking::Waiter,
    waits::{excess_audience, is_enclosing_lock},
    writer::{Channel, Listener},
};
use std::{convert::Infallible, future::pending};
use tokio::time::sleep;

/// Explains the wait for a lock.
pub(super) struct LockDelay {
    pub(super) lock: String,
    pub(super) guards: Guards,
}

/// Explains the wait of a message.
pub(super) struct MessageDelay(pub(super) Channel);

impl Waiter for LockDelay {
    async fn on_delay(&self, agent: &Agent) {
        let Self { lock, guards } = self;

        // This is no error: the caller may have passed its guard to another task, which releases it.
        if guards.is_from_this_task(lock) || is_enclosing_lock(lock) {
            tracing::warn!(target: LOG_TARGET, "the caller already holds the lock {lock}, so this may wait forever");
        } else {
            let doubt = first_reason(|| doubt(agent)).await;
            tracing::warn!(target: LOG_TARGET, "waiting for the lock {lock}: {doubt}");
        }
    }
}

impl Listener for MessageDelay {
    async fn while_waiting(&self, agent: &Agent) -> Infallible {
        sleep(CHECK_DELAY).await;
        let reason = match self.0 {
            Channel::Topic { audience: Some(nodes), .. } => {
                first_reason(|| excess_audience(agent, nodes)).await
            }
            _ => first_reason(|| doubt(agent)).await,
        };

        tracing::warn!(target: LOG_TARGET, "the message is waiting: {reason}");
        pending().await
    }
}

/// Explains the wait of any other call.
pub(super) async fn explain_call(connector: &Connector) -> Infallible {
    sleep(CHECK_DELAY).await;
    let check = || async { doubt(&connector.reach(Patience::Brief).await.ok()?).await };
    let reason = first_reason(check).await;

    tracing::warn!(target: LOG_TARGET, "the call is waiting: {reason}");
    pending().await
}

/// Repeats a check until it finds a reason.
async fn first_reason<F: Future<Output = Option<String>>>(check: impl Fn() -> F) -> String {
    let mut backoff = CHECK_BACKOFF;
    loop {
        if let Some(reason) = check().await {
            return reason;
        }
        backoff.wait().await;
    }
}

/// Returns a doubt of the agent that may last. The call itself reports an agent that has failed.
async fn doubt(agent: &Agent) -> Option<String> {
    let doubt = doubt_of(&status(agent).await.ok()?, Subject::Group)?;
    matches!(doubt, Reason::Outside | Reason::NoMajority).then(|| doubt.to_string())
}
