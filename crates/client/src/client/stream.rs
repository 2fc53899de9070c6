//! Hands the items of a source to a program.

mod builders;
pub(super) mod feed;
mod reader;

pub use builders::{DeliveriesBuilder, SubscribeBuilder};

use crate::{
    Error,
    streams::{Item, Notice},
};
use futures_util::{future::BoxFuture, stream::FusedStream};
use reader::Reader;
use std::{
    fmt,
    future::poll_fn,
    ops::RangeInclusive,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};
use tokio::sync::Mutex;

type Read = BoxFuture<'static, Result<Option<Item>, Error>>;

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
///
/// It is also a [`futures::Stream`](futures_util::Stream), which ends after its first error. An adapter that reads
/// ahead, such as `buffered`, makes a named stream count messages as finished too early.
#[non_exhaustive]
pub struct Stream<T> {
    reader: Arc<Mutex<Reader>>,
    /// The read that is under way. The mutex only makes the stream `Sync`.
    read: Mutex<Option<Read>>,
    convert: fn(Item) -> Option<T>,
    /// Whether `poll_next` has returned the end or an error.
    is_terminated: bool,
}

impl<T> Stream<T> {
    fn new(reader: Reader, convert: fn(Item) -> Option<T>) -> Self {
        let reader = Arc::new(Mutex::new(reader));
        Self { reader, read: Mutex::new(None), convert, is_terminated: false }
    }

    /// Waits for the next event. Returns None at the end of a stream with `once`. This is cancel safe.
    ///
    /// If `StreamExt` is imported, its `next` hides this one behind a `Box` or a `Pin`. Call `try_next` there.
    pub async fn next(&mut self) -> Result<Option<Event<T>>, Error> {
        poll_fn(|cx| self.poll_event(cx)).await
    }

    /// Counts the last message as finished, and frees the name of the stream.
    pub async fn close(self) -> Result<(), Error> {
        // A read that was cancelled still has the reader.
        drop(self.read);
        self.reader.lock().await.save().await.map_err(Error::of)
    }

    fn poll_event(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Event<T>>, Error>> {
        let read = self.read.get_mut().get_or_insert_with(|| {
            let reader = Arc::clone(&self.reader);
            Box::pin(async move { reader.lock().await.next().await })
        });
        let item = ready!(read.as_mut().poll(cx));
        *self.read.get_mut() = None;

        Poll::Ready(Ok(item?.and_then(|item| match item {
            Item::Notice(notice) => Some(to_event(notice)),
            message => (self.convert)(message).map(Event::Message),
        })))
    }
}

impl<T> futures_util::Stream for Stream<T> {
    type Item = Result<Event<T>, Error>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if self.is_terminated {
            return Poll::Ready(None);
        }

        let item = ready!(self.poll_event(cx)).transpose();
        self.is_terminated = !matches!(item, Some(Ok(_)));
        Poll::Ready(item)
    }
}

impl<T> FusedStream for Stream<T> {
    fn is_terminated(&self) -> bool {
        self.is_terminated
    }
}

impl<T> fmt::Debug for Stream<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Stream").field("reader", &self.reader).finish_non_exhaustive()
    }
}

fn to_event<T>(notice: Notice) -> Event<T> {
    match notice {
        Notice::Gap(gap) => Event::Gap(gap.positions().0..=gap.positions().1),
        Notice::MissedRumors(_, text) => Event::Missed(text.for_program),
        Notice::Reset => Event::Reset,
        Notice::Warning(line) => Event::Warning(line),
    }
}
