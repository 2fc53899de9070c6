//! Keeps an agent from leaving with the only copy of its values or job records.

use super::GroupState;
use roundelay::core::stack::Progress;
use roundelay_agent_core::readiness::DATA_TIMEOUT;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const POLL: Duration = Duration::from_millis(20);

/// The agent changes no values, and does not promise to keep those of others, while one of these exists.
pub(crate) struct HandOver<'a>(&'a GroupState);

impl GroupState {
    pub(crate) fn begin_hand_over(&self) -> HandOver<'_> {
        self.count_hand_overs(|count| count + 1);
        HandOver(self)
    }

    fn count_hand_overs(&self, change: impl FnOnce(usize) -> usize) {
        let mut count = self.hand_overs.lock().expect("nothing panics with this lock");
        *count = change(*count);

        self.readiness.send_modify(|readiness| readiness.on_hand_over(*count > 0));
        self.node.hand_over_values(*count > 0);
    }
}

impl HandOver<'_> {
    /// Waits until no remaining agent needs this one. The error says what they lack at the time limit.
    pub(crate) async fn finish(&self, began: Instant) -> Result<(), String> {
        loop {
            let Progress { owes_values, owes_jobs, .. } = self.0.node.progress().await;
            let owed = match (owes_values, owes_jobs) {
                (false, false) => return Ok(()),
                (true, false) => "values",
                (false, true) => "job records",
                (true, true) => "values and job records",
            };

            if began.elapsed() >= DATA_TIMEOUT {
                return Err(format!(
                    "the remaining agents have not got all {owed} of this one within {DATA_TIMEOUT:?}"
                ));
            }
            sleep(POLL).await;
        }
    }

    /// Keeps the hand-over until the agent exits.
    pub(crate) fn keep(self) {
        std::mem::forget(self);
    }
}

impl Drop for HandOver<'_> {
    fn drop(&mut self) {
        self.0.count_hand_overs(|count| count - 1);
    }
}
