//! Tells a publisher how many of its answered messages would be lost with this agent.

use super::{Messages, repetition::Accepted};
use std::{collections::VecDeque, sync::Arc, time::Duration};
use tokio::time::{Instant, sleep_until};

/// The interval between looks at the confirmations. They arrive with the regular comparisons, so a call adds no traffic.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// Further answers count as a part of the last batch.
const BATCHES_MAX: usize = 1024;

/// The answers of one call, from the first message that no other node has confirmed.
pub(super) struct Unconfirmed {
    messages: Arc<Messages>,
    batches: VecDeque<Batch>,
    count: u64,
    next_check: Instant,
}

struct Batch {
    count: u64,
    /// The batch is safe once all own rumors below this number are confirmed.
    end: u64,
}

impl Unconfirmed {
    pub(super) fn new(messages: Arc<Messages>) -> Self {
        Self { messages, batches: VecDeque::new(), count: 0, next_check: Instant::now() }
    }

    pub(super) fn count(&self) -> u64 {
        self.count
    }

    /// Notes the next answers of the call.
    pub(super) async fn add(&mut self, answers: &[Accepted]) {
        let new = answers.iter().filter(|it| !it.is_repetition);
        let mut end = new.map(|it| it.number + 1).max().unwrap_or_default();

        // The first copy may be any rumor of this node, or one of another node, with a number from there.
        if answers.iter().any(|it| it.is_repetition) {
            end = self.messages.node.unconfirmed_span().await.map_or(u64::MAX, |span| span.end);
        }

        let count = answers.len() as u64;
        self.count += count;

        let is_full = self.batches.len() == BATCHES_MAX;
        match self.batches.back_mut().filter(|_| is_full) {
            Some(last) => *last = Batch { count: last.count + count, end: last.end.max(end) },
            None => self.batches.push_back(Batch { count, end }),
        }
    }

    /// Waits until it is time for [`Self::check`].
    pub(super) async fn check_due(&self) {
        sleep_until(self.next_check).await;
    }

    /// Drops the batches that are confirmed. Returns whether there were any.
    pub(super) async fn check(&mut self) -> bool {
        let span = self.messages.node.unconfirmed_span().await;
        self.next_check = Instant::now() + CHECK_INTERVAL;
        self.drop_below(span.unwrap_or_default().start)
    }

    /// The last check. If the agent is stopping, this waits until it has passed on what it could.
    pub(super) async fn check_at_end(&mut self) {
        if !self.messages.closing.is_requested() {
            self.check().await;
            return;
        }

        let mut flushed = self.messages.flushed.subscribe();
        let safe_end = *flushed.wait_for(Option::is_some).await.expect("`self` holds the sender");
        self.drop_below(safe_end.unwrap_or_default());
    }

    fn drop_below(&mut self, safe_end: u64) -> bool {
        let before = self.count;
        while let Some(batch) = self.batches.pop_front_if(|batch| batch.end <= safe_end) {
            self.count -= batch.count;
        }
        self.count < before
    }
}

impl Messages {
    /// Notes that the stopping agent no longer waits for confirmations. Its node must still run.
    pub(crate) async fn note_flushed(&self, has_loss: bool) {
        // An agent that is its whole group has nobody to pass messages to, so its stop takes them from nobody.
        let is_whole_group = self.node.view().is_some_and(|view| view.len() == 1)
            && self.node.members().await.len() == 1
            && !self.group.is_given_up();

        // After a loss, the confirmations may be those of agents that have stopped, too.
        let span = self.node.unconfirmed_span().await.filter(|_| !has_loss).unwrap_or_default();
        self.flushed.send_replace(Some(if is_whole_group { u64::MAX } else { span.start }));
    }
}
