//! Finds out whether the other agents accept the clock of this machine after it has jumped ahead (A5).

use super::{GroupState, observer::ANSWER_TIMEOUT};
use roundelay::host::clock::since_epoch;
use roundelay_agent_core::readiness::Readiness;
use roundelay_client::boot;
use std::time::Duration;
use tokio::time::timeout;

/// Returns the wall clock minus the time since boot.
pub(super) fn offset() -> Duration {
    since_epoch().saturating_sub(boot::now())
}

impl GroupState {
    /// Checks the clock after each jump. Never returns.
    pub(crate) async fn watch_clock(&self) {
        let mut changes = self.changes();
        for round in 0.. {
            let _ = changes.changed().await;

            let offset = offset();
            if self.read(Readiness::has_clock_jumped)
                && Box::pin(self.is_clock_accepted(round)).await
            {
                self.readiness.send_modify(|readiness| readiness.on_clock_accepted(offset));
            }
        }
    }

    /// Only a new connection checks the certificates against both clocks.
    async fn is_clock_accepted(&self, round: usize) -> bool {
        let mut others = self.node.members().await;
        others.retain(|other| other.name != *self.node.name());

        let is_alone = others.is_empty() && self.node.view().is_some_and(|view| view.len() == 1);
        if is_alone || self.node.credentials().is_none() {
            return true;
        }

        // Nodes of the library and those behind a firewall never answer, so each round calls another one.
        let Some(index) = round.checked_rem(others.len()) else { return false };
        let dialing = self.route.dial(others.swap_remove(index).address);
        matches!(timeout(ANSWER_TIMEOUT, dialing).await, Ok(Ok(_)))
    }
}
