//! Hands the items of a source to a program, and saves its progress.

mod builders;

pub use builders::{DeliveriesBuilder, SubscribeBuilder};

use crate::{
    Error,
    streams::{Batch, Item, Notice, Place, Position},
};
use futures_util::future::OptionFuture;
use roundelay::host::thread::spawn_blocking;
use std::{collections::VecDeque, convert::Infallible, ops::RangeInclusive, sync::Arc};
use tokio::{
    sync::{Mutex, mpsc},
    task::JoinSet,
};

/// An item of a [`Stream`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Event<T> {
    /// The next message.
    Message(T),
    /// Any ordered messages at these positions are no longer available.
    Gap(RangeInclusive<u64>),
    /// Published messages are no longer available. The text says whose.
    Missed(String),
    /// The group was replaced or restored. Discard the state from earlier ordered messages: they start at position 1 again.
    Reset,
    /// A line for the log, which says that messages may be old or incomplete, or that this has ended.
    Warning(String),
}

/// A sequence of messages that continues across restarts of the agent.
///
/// A named stream waits for its agent without a limit. It saves its place when the program asks for the next event, or
/// calls [`Stream::close`]. So the last message comes again after a crash, or if the stream is only dropped.
#[derive(Debug)]
#[non_exhaustive]
pub struct Stream<T> {
    /// Dropping this ends the source.
    source: JoinSet<anyhow::Result<()>>,
    batches: mpsc::Receiver<Batch>,
    waiting: VecDeque<Item>,
    /// The position after the waiting items.
    position: Option<Position>,
    /// The item that the program has got last.
    current: Option<Item>,
    place: Option<Arc<Mutex<Place>>>,
    convert: fn(Item) -> Option<T>,
    /// The error that has ended the source.
    failure: Option<Error>,
}

impl<T> Stream<T> {
    /// Returns once the start is fixed, so that the stream has every message that is sent afterwards.
    async fn start(
        read: impl Future<Output = anyhow::Result<()>> + Send + 'static,
        report: Option<impl Future<Output = Infallible> + Send + 'static>,
        batches: mpsc::Receiver<Batch>,
        place: Option<Place>,
        convert: fn(Item) -> Option<T>,
    ) -> anyhow::Result<Self> {
        let mut source = JoinSet::new();
        source.spawn(async {
            tokio::select! {
                ended = read => ended,
                Some(never) = OptionFuture::from(report) => match never {},
            }
        });

        let place = place.map(|place| Arc::new(Mutex::new(place)));
        let mut stream = Self {
            source,
            batches,
            waiting: VecDeque::new(),
            position: None,
            current: None,
            place,
            convert,
            failure: None,
        };

        // A named stream may get warnings before it has a position.
        while stream.receive().await? && stream.place.is_some() && stream.position.is_none() {}
        stream.save().await?;
        Ok(stream)
    }

    /// Waits for the next event. Returns None at the end of a stream with `once`. This is cancel safe.
    pub async fn next(&mut self) -> Result<Option<Event<T>>, Error> {
        loop {
            self.save().await.map_err(Error::of)?;

            self.current = self.waiting.pop_front();
            match self.current.clone() {
                Some(Item::Notice(notice)) => return Ok(Some(to_event(notice))),
                Some(item) => return Ok((self.convert)(item).map(Event::Message)),
                None => match self.receive().await {
                    Ok(true) => {}
                    Ok(false) => return self.failure.clone().map_or(Ok(None), Err),
                    Err(error) => self.failure = Some(Error::of(error)),
                },
            }
        }
    }

    /// Counts the last message as finished, and frees the name of the stream.
    pub async fn close(mut self) -> Result<(), Error> {
        self.save().await.map_err(Error::of)
    }

    /// Waits for a batch. Returns false after the last one.
    async fn receive(&mut self) -> anyhow::Result<bool> {
        let Some(Batch { items, position }) = self.batches.recv().await else {
            self.source.join_next().await.transpose()?.transpose()?;
            return Ok(false);
        };

        self.waiting.extend(items);
        self.position = position;
        Ok(true)
    }

    /// Saves the position before the waiting items.
    async fn save(&mut self) -> anyhow::Result<()> {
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

fn to_event<T>(notice: Notice) -> Event<T> {
    match notice {
        Notice::Gap(gap) => Event::Gap(gap.positions().0..=gap.positions().1),
        Notice::MissedRumors(text) => Event::Missed(text),
        Notice::Reset => Event::Reset,
        Notice::Warning(line) => Event::Warning(line),
    }
}
