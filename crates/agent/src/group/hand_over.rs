//! Keeps an agent from leaving with the only copy of its values, job records or published messages (K8).

use super::GroupState;
use roundelay::{Topic, core::stack::Progress};
use roundelay_program::output::first_names;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

/// A hand-over fails when it has made no progress for this time.
const PATIENCE: Duration = Duration::from_secs(20);
/// A request for confirmations is repeated after this time, because a neighbour may get the messages later.
const REPEAT: Duration = Duration::from_millis(100);

/// The agent changes values only under a lock, and does not promise to keep those of others, while one of these exists.
pub(crate) struct HandOver<'a> {
    group: &'a GroupState,
}

impl GroupState {
    /// Begins to hand over all that the agent has now.
    pub(crate) fn begin_hand_over(&self) -> HandOver<'_> {
        self.count_hand_overs(|count| count + 1);
        HandOver { group: self }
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
    pub(crate) async fn finish(&self, deadline: Instant) -> Result<(), String> {
        let can_advance = |it: &Progress| it.has_receiver || is_passing_messages(it);
        let progress = self.wait_while(can_advance, deadline).await;

        let owed = self.owed(progress).await.join(" and ");
        if owed.is_empty() {
            Ok(())
        } else if can_advance(&progress) {
            Err(format!("no remaining agent has saved all {owed} in time"))
        } else {
            Err(format!("no remaining agent is reachable to keep all {owed}"))
        }
    }

    /// Waits until another agent has the messages that were published here. Returns whether it has.
    pub(crate) async fn finish_messages(&self, deadline: Instant) -> bool {
        !self.wait_while(is_passing_messages, deadline).await.owes_rumors
    }

    /// Lets the hand-over go on until the agent exits. Dropping it would end it.
    pub(crate) fn continue_until_exit(self) {
        std::mem::forget(self);
    }

    /// Waits while the hand-over can advance, and does. Returns the last progress.
    async fn wait_while(&self, can_advance: fn(&Progress) -> bool, deadline: Instant) -> Progress {
        let node = &self.group.node;
        let mut progress = node.progress().await;

        while can_advance(&progress) {
            let handed_over = progress.handed_over;
            let news = tokio::select! {
                news = node.wait_progress(|it| it.handed_over > handed_over || !can_advance(it)) => news,
                () = sleep_until(deadline) => None,
                () = self.lose_patience() => None,
                () = self.request_confirmations(), if progress.owes_rumors => None,
            };

            let Some(news) = news else { break };
            progress = news;
        }
        progress
    }

    /// Returns after the time of the patience, once no link has a queue. A link stays up only while it advances, and
    /// the request for a confirmation waits behind its messages.
    async fn lose_patience(&self) {
        loop {
            let is_idle = self.group.node.links().await.iter().all(|link| link.waiting_bytes == 0);
            sleep(PATIENCE).await;
            if is_idle {
                return;
            }
        }
    }

    /// Never returns.
    async fn request_confirmations(&self) {
        loop {
            self.group.node.unconfirmed().await;
            sleep(REPEAT).await;
        }
    }

    async fn owed(&self, progress: Progress) -> Vec<String> {
        let node = &self.group.node;
        let stores_rumors =
            node.brief_status().await.gossip.is_some_and(|gossip| gossip.retained > 0);
        let topics = node.unkept_topics().await;

        let mut owed = Vec::new();
        if progress.owes_jobs {
            owed.push("job records".into());
        }
        if progress.owes_values && !topics.is_empty() {
            let topics = first_names(&topics.iter().map(Topic::as_str).collect::<Vec<_>>());
            owed.push(format!("values (topics: {topics})"));
        }
        if progress.owes_rumors || (progress.owes_values && (stores_rumors || topics.is_empty())) {
            owed.push("published messages".into());
        }
        owed
    }
}

impl Drop for HandOver<'_> {
    fn drop(&mut self) {
        self.group.count_hand_overs(|count| count.checked_sub(1).expect("this one is counted"));
    }
}

fn is_passing_messages(progress: &Progress) -> bool {
    progress.owes_rumors && progress.has_listener
}
