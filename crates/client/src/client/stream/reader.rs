//! Takes the items of a source one by one, and saves the progress of a name.

use crate::{
    Error,
    fault::CallResult,
    streams::{Batch, Item, Notice, Place, Position},
};
use futures_util::future::OptionFuture;
use roundelay::host::thread::spawn_blocking;
use std::{collections::VecDeque, convert::Infallible, sync::Arc};
use tokio::{
    sync::{Mutex, mpsc},
    task::JoinSet,
};

#[derive(Debug)]
pub(super) struct Reader {
    /// Dropping this ends the source.
    source: JoinSet<CallResult<()>>,
    batches: mpsc::Receiver<Batch>,
    waiting: VecDeque<Item>,
    /// The position after the waiting items.
    position: Option<Position>,
    /// The item that the program has got last.
    current: Option<Item>,
    place: Option<Arc<Mutex<Place>>>,
    /// The error that has ended the source.
    failure: Option<Error>,
}

impl Reader {
    /// Returns once the start is fixed, so that the stream has every message that is sent afterwards.
    pub(super) async fn start(
        read: impl Future<Output = CallResult<()>> + Send + 'static,
        report: Option<impl Future<Output = Infallible> + Send + 'static>,
        batches: mpsc::Receiver<Batch>,
        place: Option<Place>,
    ) -> CallResult<Self> {
        let mut source = JoinSet::new();
        source.spawn(async {
            tokio::select! {
                ended = read => ended,
                Some(never) = OptionFuture::from(report) => match never {},
            }
        });

        let place = place.map(|place| Arc::new(Mutex::new(place)));
        let mut reader = Self {
            source,
            batches,
            waiting: VecDeque::new(),
            position: None,
            current: None,
            place,
            failure: None,
        };

        // A named stream may get warnings before it has a position.
        while reader.receive().await? && reader.place.is_some() && reader.position.is_none() {}
        reader.save().await?;
        Ok(reader)
    }

    /// Counts the last item as finished, and waits for the next one. This is cancel safe.
    pub(super) async fn next(&mut self) -> Result<Option<Item>, Error> {
        loop {
            self.save().await.map_err(Error::of)?;

            self.current = self.waiting.pop_front();
            if self.current.is_some() {
                return Ok(self.current.clone());
            }

            match self.receive().await {
                Ok(true) => {}
                Ok(false) => return self.failure.clone().map_or(Ok(None), Err),
                Err(error) => self.failure = Some(Error::of(error)),
            }
        }
    }

    /// Waits for a batch. Returns false after the last one.
    async fn receive(&mut self) -> CallResult<bool> {
        let Some(mut batch) = self.batches.recv().await else {
            self.source.join_next().await.transpose()?.transpose()?;
            return Ok(false);
        };

        batch.unpack();
        self.waiting.extend(batch.items);
        self.position = batch.position;
        Ok(true)
    }

    /// Saves the position before the waiting items.
    pub(super) async fn save(&mut self) -> CallResult<()> {
        let Some((place, mut position)) = self.place.as_ref().zip(self.position.clone()) else {
            return Ok(());
        };

        let mut place = Arc::clone(place).lock_owned().await;
        if let Some(Item::Rumor(rumor)) = self.current.take() {
            place.finish(&rumor);
        }

        let first = match self.waiting.front() {
            // The position has passed the cause of the notice, which has to come again after a crash.
            Some(Item::Notice(Notice::Gap(gap))) => {
                if let Position::Order(order) = &mut position {
                    order.next = gap.positions().0;
                }
                None
            }
            Some(Item::Notice(_)) => return Ok(()),
            Some(Item::Rumor(rumor)) => {
                place.begin(rumor);
                None
            }
            Some(Item::Message(message)) => Some(message),
            None => None,
        };

        let rumors = self
            .waiting
            .iter()
            .filter_map(|item| if let Item::Rumor(rumor) = item { Some(rumor) } else { None });
        let position = position.before(rumors, first)?;
        if place.has_saved(&position) {
            return Ok(());
        }
        spawn_blocking(move || place.stage(position).and_then(|update| place.commit(update)))
            .await?
    }
}
