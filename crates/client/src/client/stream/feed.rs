//! Runs the source of a stream in a task, and saves the progress of its name on another thread.

use crate::{
    fault::CallResult,
    streams::{Batch, Durability, Inbox, Place, Progress},
};
use futures_util::future::OptionFuture;
use roundelay::host::thread::spawn_blocking;
use std::{convert::Infallible, sync::Arc};
use tokio::{
    sync::{Mutex, mpsc},
    task::JoinSet,
};

/// The parts of a stream that wait for the agent or the disk.
#[derive(Debug)]
pub struct Feed {
    /// Dropping this ends the source.
    source: JoinSet<CallResult<()>>,
    batches: mpsc::Receiver<Batch>,
    place: Option<Arc<Mutex<Place>>>,
}

impl Feed {
    /// Returns once the start is fixed, so that the stream has every message that is sent afterwards.
    pub(super) async fn start(
        read: impl Future<Output = CallResult<()>> + Send + 'static,
        report: Option<impl Future<Output = Infallible> + Send + 'static>,
        batches: mpsc::Receiver<Batch>,
        place: Option<Place>,
        on_batch: &mut (dyn FnMut(&mut Batch) + Send),
    ) -> CallResult<(Self, Inbox)> {
        let mut source = JoinSet::new();
        source.spawn(async {
            tokio::select! {
                ended = read => ended,
                Some(never) = OptionFuture::from(report) => match never {},
            }
        });

        let is_named = place.is_some();
        let mut inbox = Inbox::new(is_named);
        let mut feed = Self { source, batches, place: place.map(Mutex::new).map(Arc::new) };

        // A named stream may get warnings before it has a position.
        while let Some(mut batch) = feed.receive().await? {
            on_batch(&mut batch);
            inbox.add(batch);
            if !is_named || inbox.has_position() {
                break;
            }
        }
        Ok((feed, inbox))
    }

    /// Whether the stream saves its progress.
    pub fn is_named(&self) -> bool {
        self.place.is_some()
    }

    /// Waits for a batch. Returns None after the last one. This is cancel safe.
    pub async fn receive(&mut self) -> CallResult<Option<Batch>> {
        let batch = self.batches.recv().await;
        if batch.is_none() {
            self.source.join_next().await.transpose()?.transpose()?;
        }
        Ok(batch)
    }

    /// Saves the progress that a function returns. If this is cancelled, the next call saves that, too.
    pub async fn save(
        &self,
        progress: impl FnOnce() -> CallResult<(Progress, Durability)>,
    ) -> CallResult<()> {
        let Some(place) = &self.place else { return Ok(()) };
        let mut place = Arc::clone(place).lock_owned().await;

        let (progress, durability) = progress()?;
        let Some(position) = place.advance(progress, durability) else { return Ok(()) };
        spawn_blocking(move || place.save(position, durability)).await?
    }

    /// Ends the source, and frees the name. That may write to the disk.
    pub async fn close(self) -> CallResult<()> {
        let Some(place) = self.place else { return Ok(()) };
        Ok(spawn_blocking(move || drop(place)).await?)
    }
}
