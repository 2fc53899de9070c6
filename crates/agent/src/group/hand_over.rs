//! Keeps an agent from leaving with the only copy of its values or job records.

use super::GroupState;
use roundelay::{Topic, core::stack::Progress};
use roundelay_agent_core::readiness::DATA_TIMEOUT;
use roundelay_program::output::first_names;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const POLL: Duration = Duration::from_millis(20);

/// The agent changes no values, and does not promise to keep those of others, while one of these exists.
pub(crate) struct HandOver<'a> {
    group: &'a GroupState,
    began: Instant,
}

impl GroupState {
    pub(crate) fn begin_hand_over(&self) -> HandOver<'_> {
        self.count_hand_overs(|count| count + 1);
        HandOver { group: self, began: Instant::now() }
    }

    fn count_hand_overs(&self, change: impl FnOnce(usize) -> usize) {
        let mut count = self.hand_overs.lock().expect("nothing panics with this lock");
        *count = change(*count);

        self.readiness.send_modify(|readiness| readiness.on_hand_over(*count > 0));
        self.node.hand_over_values(*count > 0);
    }
}

impl HandOver<'_> {
    /// Waits until no remaining agent needs this one. The error says what they may lack.
    pub(crate) async fn finish(&self) -> Result<(), String> {
        loop {
            let progress = self.group.node.progress().await;
            if !progress.owes_values && !progress.owes_jobs {
                return Ok(());
            }

            if !progress.has_receiver {
                let owed = self.owed(progress).await;
                return Err(format!("no remaining agent is reachable to keep {owed}"));
            }
            if self.began.elapsed() >= DATA_TIMEOUT {
                let owed = self.owed(progress).await;
                return Err(format!("no remaining agent has saved {owed} within {DATA_TIMEOUT:?}"));
            }
            sleep(POLL).await;
        }
    }

    async fn owed(&self, progress: Progress) -> String {
        if !progress.owes_values {
            return "all job records".into();
        }

        let topics = self.group.node.unkept_topics().await;
        let topics = first_names(&topics.iter().map(Topic::as_str).collect::<Vec<_>>());
        let jobs = if progress.owes_jobs { "job records and " } else { "" };
        format!("all {jobs}values (topics: {topics})")
    }

    /// Keeps the hand-over until the agent exits.
    pub(crate) fn keep(self) {
        std::mem::forget(self);
    }
}

impl Drop for HandOver<'_> {
    fn drop(&mut self) {
        self.group.count_hand_overs(|count| count - 1);
    }
}
