//! A stream that any number of threads or tasks read. Its call receives batches and saves the progress.

mod state;

use crate::{
    failure::{self, Failure},
    locked,
    process::Local,
    task::News,
};
use pyo3::{exceptions::PyKeyError, prelude::*};
use roundelay_client::{
    DeliveriesBuilder, SubscribeBuilder,
    binding::{Feed, Line},
    fault::CallResult,
    streams::{Batch, Durability, Item, Notice, Ticket},
};
use state::{Entry, State};
use std::{
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};
use tokio::{sync::Notify, time::Instant};

/// A backlog of values waits for the disk only this often.
const SYNC_INTERVAL: Duration = Duration::from_secs(1);

const RESET: &str = "a new group has replaced the old one, or the group was restored from a backup; ordered messages \
                     start at position 1 again";

/// The messages that a stream reads.
pub(crate) enum Source {
    Published(SubscribeBuilder),
    Ordered(DeliveriesBuilder),
}

/// Closes its stream when it is dropped.
#[pyclass(frozen, module = "roundelay._native")]
pub(crate) struct Stream(Local<Handle>);

struct Handle(Arc<Shared>);

struct Shared {
    state: Mutex<State>,
    /// Wakes the call.
    changed: Notify,
    /// Wakes the readers.
    news: Arc<News>,
}

impl Stream {
    /// Returns the handle, and the call. That fails if the stream cannot begin, or cannot save its progress.
    pub(crate) fn new(
        source: Source,
        news: Arc<News>,
    ) -> (Self, impl Future<Output = CallResult<()>>) {
        let shared = Arc::new(Shared { state: Mutex::default(), changed: Notify::new(), news });
        let stream = Self(Local::new(Handle(Arc::clone(&shared))));
        (stream, async move { shared.run(source).await })
    }

    /// Uses the state, and wakes the call if it has work then.
    fn update<T>(&self, update: impl FnOnce(&mut State) -> T) -> PyResult<T> {
        let shared = &self.0.get()?.0;
        let mut state = shared.state();
        let had_work = state.has_work();

        let result = update(&mut state);
        if state.has_work() && !had_work {
            shared.changed.notify_one();
        }
        Ok(result)
    }
}

#[pymethods]
impl Stream {
    /// Whether the stream gets all messages from now on.
    fn is_open(&self) -> PyResult<bool> {
        self.update(|state| state.is_open)
    }

    /// Whether `look` or `end` has an answer.
    fn is_readable(&self) -> PyResult<bool> {
        self.update(State::is_readable)
    }

    /// Returns the next entry with its ticket, if the progress before it is saved. `del` then takes it.
    fn look(&self) -> PyResult<Option<(Ticket, Entry)>> {
        self.update(State::look)
    }

    /// Takes an entry, unless another reader was faster. Unlike after a call, Python runs no signal handler after this.
    fn __delitem__(&self, ticket: Ticket) -> PyResult<()> {
        self.update(|state| state.take(ticket))?
            .then_some(())
            .ok_or_else(|| PyKeyError::new_err(ticket))
    }

    fn finish(&self, ticket: Ticket) -> PyResult<()> {
        self.update(|state| state.finish(ticket))
    }

    /// Notes that an entry will never be finished.
    fn abandon(&self, ticket: Ticket) -> PyResult<()> {
        self.update(|state| state.abandon(ticket))
    }

    /// Returns the reason why no further entry comes.
    fn end(&self) -> PyResult<Option<Failure>> {
        let closed = |text: &str| Some(("StreamClosed", text.into(), None));

        Ok(match self.update(|state| (state.is_closed, state.saved_end()))? {
            (true, _) => closed("the stream is closed"),
            (_, Some(Ok(()))) => closed("the stream has returned all of its messages"),
            (_, Some(Err(error))) => Some(failure::describe(&error)),
            (_, None) => None,
        })
    }

    /// Ends the reads. The call ends once it has saved the progress, and has freed the name.
    fn close(&self) {
        if let Some(handle) = self.0.own() {
            handle.close();
        }
    }
}

impl Handle {
    fn close(&self) {
        self.0.state().is_closed = true;
        self.0.changed.notify_one();
        self.0.news.announce();
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        self.close();
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        locked(&self.state)
    }

    async fn run(&self, source: Source) -> CallResult<()> {
        let on_batch = &mut |batch: &mut Batch| self.log_notices(batch);
        let opening = async {
            match source {
                Source::Published(builder) => builder.feed(on_batch).await,
                Source::Ordered(builder) => builder.feed(on_batch).await,
            }
        };
        let (mut feed, inbox) = tokio::select! {
            biased;
            () = self.closed() => return Ok(()),
            opened = opening => opened?,
        };

        self.state().begin(inbox, feed.is_named());
        let end = self.follow(&mut feed).await;
        feed.close().await?;

        // A program that has read the end may use the name again at once.
        self.state().end = end?;
        Ok(())
    }

    /// Returns the end of the source once all messages are finished, or None if the stream is closed before that.
    async fn follow(&self, feed: &mut Feed) -> CallResult<Option<CallResult<()>>> {
        let mut source_end = None;
        let mut synced = Instant::now();

        loop {
            if self.state().is_closed {
                feed.save(|| Ok((self.state().last_progress()?, Durability::Now))).await?;
                return Ok(None);
            }
            self.save(feed, &mut synced).await?;

            let is_empty = {
                let mut state = self.state();
                state.is_open = true;
                if let Some(end) = source_end.as_ref().and_then(|end| state.conclude(end)) {
                    if state.is_finished() {
                        return Ok(Some(end));
                    }
                    state.end = Some(end);
                }
                state.is_empty()
            };
            self.news.announce();

            tokio::select! {
                biased;
                () = self.changed.notified() => {}
                received = feed.receive(), if is_empty && source_end.is_none() => match received {
                    Ok(Some(mut batch)) => {
                        self.log_notices(&mut batch);
                        self.state().add(batch);
                    }
                    ended => source_end = Some(ended.map(drop)),
                },
            }
        }
    }

    /// Saves the progress if a reader waits for that.
    async fn save(&self, feed: &Feed, synced: &mut Instant) -> CallResult<()> {
        let Some((progress, changes)) = self.state().wanted_progress()? else { return Ok(()) };

        let may_wait = progress.is_among_values() && synced.elapsed() < SYNC_INTERVAL;
        let durability = if may_wait { Durability::Later } else { Durability::Now };
        feed.save(|| Ok((progress, durability))).await?;

        if !may_wait {
            *synced = Instant::now();
        }
        self.state().note_saved(changes);
        Ok(())
    }

    async fn closed(&self) {
        while !self.state().is_closed {
            self.changed.notified().await;
        }
    }

    /// Logs the notices at once, because no further message may come. Warnings need no reader.
    fn log_notices(&self, batch: &mut Batch) {
        for item in &batch.items {
            let line = match item {
                Item::Notice(Notice::MissedRumors(_, text)) => {
                    Line::Warning(text.for_program.clone())
                }
                Item::Notice(Notice::Reset) => Line::Warning(RESET.into()),
                Item::Notice(Notice::Warning(line)) => match line.strip_prefix("warning: ") {
                    Some(problem) => Line::Warning(problem.into()),
                    None => Line::Return(line.clone()),
                },
                Item::Notice(Notice::Gap(_)) | Item::Rumor(_) | Item::Message(_) => continue,
            };
            self.news.add(line);
        }
        batch.items.retain(|item| !matches!(item, Item::Notice(Notice::Warning(_))));
    }
}
