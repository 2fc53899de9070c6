//! Takes the items of a stream one by one, and finishes each when the next is requested.

use super::feed::Feed;
use crate::{
    Error,
    fault::CallResult,
    streams::{Durability, Inbox, Item, Ticket},
};

#[derive(Debug)]
pub(super) struct Reader {
    feed: Feed,
    inbox: Inbox,
    /// The item that the program has got last.
    current: Option<Ticket>,
    /// The error that has ended the source.
    failure: Option<Error>,
}

impl Reader {
    pub(super) async fn start((feed, inbox): (Feed, Inbox)) -> CallResult<Self> {
        let mut reader = Self { feed, inbox, current: None, failure: None };
        reader.save().await?;
        Ok(reader)
    }

    /// Counts the last item as finished, and waits for the next one. This is cancel safe.
    pub(super) async fn next(&mut self) -> Result<Option<Item>, Error> {
        loop {
            self.save().await.map_err(Error::of)?;

            if let Some((ticket, item)) = self.inbox.take().map_err(Error::of)? {
                self.current = Some(ticket);
                return Ok(Some(item));
            }

            match self.feed.receive().await {
                Ok(Some(batch)) => self.inbox.add(batch),
                Ok(None) => return self.failure.clone().map_or(Ok(None), Err),
                Err(error) => self.failure = Some(Error::of(error)),
            }
        }
    }

    /// Finishes the last item, and saves the position after it.
    pub(super) async fn save(&mut self) -> CallResult<()> {
        if let Some(ticket) = self.current.take() {
            self.inbox.finish(ticket);
        }

        let progress = || {
            self.inbox.begin(1);
            Ok((self.inbox.progress()?, Durability::Now))
        };
        self.feed.save(progress).await
    }
}
