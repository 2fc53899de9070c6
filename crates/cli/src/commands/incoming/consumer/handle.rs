//! Starts the runs of a handler, and saves the position before its unfinished items.

use super::{Consumer, tasks::Tasks};
use crate::commands::incoming::{
    batch::{Batch, Item},
    handler::{Handler, Outcome},
    replacements::Replacement,
    task::Task,
};
use futures_util::{FutureExt as _, StreamExt as _, future::abortable, stream::FuturesUnordered};
use roundelay_client::streams::Ticket;
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

struct Handling<'a, 'c> {
    consumer: &'c mut Consumer<'a>,
    handler: &'c Handler<'c>,
    parallel: usize,
    tasks: Tasks,
    /// New items go before retries until this time. After each retry, they get as much time as that has taken, so that
    /// neither starves the other.
    retries_yield_until: Instant,
    /// Whether the source may have further batches.
    is_open: bool,
    /// The topics whose current value has yet to come.
    replaced: BTreeMap<String, Replacement>,
    /// The number of items that were skipped after their last retry.
    given_up: u64,
    error: Option<anyhow::Error>,
}

impl Consumer<'_> {
    /// Runs the handler for each item, at most `parallel` at a time.
    pub(in crate::commands::incoming) async fn handle(
        &mut self,
        handler: &Handler<'_>,
        parallel: usize,
    ) -> anyhow::Result<()> {
        let mut handling = Handling {
            consumer: self,
            handler,
            parallel,
            tasks: Tasks::default(),
            retries_yield_until: Instant::now(),
            is_open: true,
            replaced: BTreeMap::new(),
            given_up: 0,
            error: None,
        };

        handling.run().await;
        handling.verdict()
    }
}

impl Handling<'_, '_> {
    async fn run(&mut self) {
        let handler = self.handler;
        let mut running = FuturesUnordered::new();
        let mut pauses = FuturesUnordered::new();

        loop {
            self.tell_notices().await;

            // The turn of the new items includes those of the next batch.
            if self.do_retries_yield()
                && self.wants_batch()
                && let Some(batch) = self.consumer.next().now_or_never()
            {
                self.on_batch(batch);
                continue;
            }

            if running.len() < self.parallel
                && let Some((ticket, mut task)) = self.next_task().await
            {
                let retried_at = (task.failures > 0).then(Instant::now);
                running.push(async move {
                    (ticket, handler.attempt(&mut task).await, task, retried_at)
                });
                continue;
            }

            if let Err(error) = self.save() {
                self.fail(error);
            }
            let wants_batch = self.wants_batch();

            tokio::select! {
                Some((ticket, outcome, task, retried_at)) = running.next() => {
                    if let Some(start) = retried_at {
                        self.yield_for(start.elapsed());
                    }
                    let Some(time) = self.on_outcome(ticket, outcome, &task) else { continue };

                    let paused = task.clone();
                    let (pause, abort) = abortable(async move {
                        handler.pause(&paused, time).await;
                        ticket
                    });
                    self.tasks.pause(ticket, task, abort);
                    pauses.push(pause);
                }
                Some(woken) = pauses.next() => {
                    if let Ok(ticket) = woken {
                        self.tasks.wake(ticket);
                    }
                }
                batch = self.consumer.next(), if wants_batch => self.on_batch(batch),
                else => match self.last_value() {
                    Some(value) => self.consumer.inbox.push(value),
                    None => return,
                },
            }
        }
    }

    async fn tell_notices(&mut self) {
        while self.waiting().is_some_and(|it| it.is_notice() && self.consumer.wants(it))
            && let Some((ticket, Item::Notice(notice))) = self.take()
        {
            if self.consumer.tell_before_save(notice).await {
                self.consumer.inbox.finish(ticket);
            }
        }
    }

    /// The next item that has not started.
    fn waiting(&self) -> Option<&Item> {
        Some(self.consumer.inbox.peek()?.1)
    }

    fn take(&mut self) -> Option<(Ticket, Item)> {
        self.consumer.inbox.take().map_err(|error| self.fail(error.into())).ok()?
    }

    async fn next_task(&mut self) -> Option<(Ticket, Task)> {
        if self.consumer.stop.is_requested() {
            return None;
        }

        let may_start = self.consumer.remaining > 0
            && self.tasks.has_room(self.parallel)
            && self.waiting().is_some_and(|item| !self.tasks.must_wait(item));
        if !(may_start && self.do_retries_yield())
            && let Some(retry) = self.tasks.start_due()
        {
            return Some(retry);
        }

        let (ticket, item) = may_start.then(|| self.take())??;
        match self.tasks.replace_by(&item) {
            // `--count` has already counted the older one.
            Some((ticket, older)) => {
                self.consumer.inbox.discard(ticket);
                self.handler.tell_replaced(&older).await;
            }
            None => self.consumer.remaining -= 1,
        }

        self.consumer.note_message();
        if let Some(topic) = item.value_topic() {
            self.replaced.remove(topic);
        }
        Some((ticket, self.tasks.start(ticket, item)))
    }

    fn do_retries_yield(&self) -> bool {
        Instant::now() < self.retries_yield_until
    }

    fn yield_for(&mut self, time: Duration) {
        self.retries_yield_until = self.retries_yield_until.max(Instant::now() + time);
    }

    /// Returns the pause before the next run, if the task gets one.
    fn on_outcome(
        &mut self,
        ticket: Ticket,
        outcome: anyhow::Result<Outcome>,
        task: &Task,
    ) -> Option<Duration> {
        match outcome {
            Ok(Outcome::Finished) => self.finish(ticket, true),
            Ok(Outcome::GivenUp) => {
                self.given_up += 1;
                self.finish(ticket, false);
            }
            Ok(Outcome::Replaced(replacement)) => {
                self.tasks.remove(ticket);
                self.consumer.inbox.discard(ticket);
                self.replaced.extend(task.item.value_topic().map(|it| (it.into(), replacement)));
                self.consumer.remaining += 1;
            }
            Ok(Outcome::Paused(time)) => return Some(time),
            Ok(Outcome::Abandoned) => self.tasks.abandon(ticket, task.clone()),
            Ok(Outcome::Stopped) => {}
            Err(error) => self.fail(error),
        }
        None
    }

    fn finish(&mut self, ticket: Ticket, is_handled: bool) {
        self.tasks.remove(ticket);
        if let Some(place) = &self.consumer.place {
            place.note_result(is_handled);
        }
        self.consumer.inbox.finish(ticket);
    }

    /// Ends the command with this error, when the running handlers have finished.
    fn fail(&mut self, error: anyhow::Error) {
        self.error.get_or_insert(error);
        self.consumer.stop.request();
    }

    fn wants_batch(&self) -> bool {
        // The command has to fail anyway, and the rest of `--count` may never come.
        let awaits_count = self.consumer.receive.count.is_some() && !self.consumer.is_once;
        let is_in_vain = awaits_count && self.tasks.abandoned().next().is_some();
        let has_room = self.waiting().is_none() && self.tasks.has_room(self.parallel);

        self.is_open && self.consumer.remaining > 0 && has_room && !is_in_vain
    }

    fn on_batch(&mut self, batch: Option<Batch>) {
        match batch {
            Some(batch) => self.consumer.inbox.add(batch),
            None => self.is_open = false,
        }
    }

    fn save(&mut self) -> anyhow::Result<()> {
        if let Some(place) = &self.consumer.place {
            place.note_failing(self.tasks.failing() as u64);
        }

        let progress = self.consumer.inbox.progress()?;
        self.consumer.save(progress)
    }

    /// Returns a current value that the source has ended without, as with `--once`.
    fn last_value(&self) -> Option<Item> {
        if self.is_cut_short() || self.waiting().is_some() {
            return None;
        }

        self.replaced.values().find_map(|replacement| match replacement {
            Replacement::Value(value) => Some(Item::Rumor(*value.clone())),
            Replacement::Removal => None,
        })
    }

    /// A replacement beyond `--count` is left for the next run, like any other message.
    fn is_cut_short(&self) -> bool {
        self.consumer.stop.is_requested() || self.consumer.remaining == 0
    }

    /// Fails if the handler has not applied all of its items, unless the command was stopped.
    fn verdict(mut self) -> anyhow::Result<()> {
        self.error.take().map_or(Ok(()), Err)?;

        let mut abandoned = self.tasks.abandoned();
        if let Some(first) = abandoned.next() {
            return Err(self.handler.failure(first, abandoned.count()));
        }

        if let Some(topic) = self.replaced.keys().next().filter(|_| !self.is_cut_short()) {
            anyhow::bail!(
                "the handler has not got the current value of {topic}; run the command again"
            );
        }

        anyhow::ensure!(
            self.given_up == 0 || self.consumer.stop.is_requested(),
            "the handler has failed for {} of {} messages",
            self.given_up,
            self.tasks.count
        );
        Ok(())
    }
}
