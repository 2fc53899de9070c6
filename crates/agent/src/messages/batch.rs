//! Cuts the messages of a call into batches for the node, and limits how many of them wait for their answers.

use bytes::Bytes;
use roundelay::MessageId;
use std::{collections::VecDeque, iter, sync::Arc};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tonic::Status;

/// The most messages in one [`window`]. A pipe that publishes counts each of its batches as one.
pub(super) const WINDOW: usize = 4096;
/// The limits of a batch, unless its first message is larger. So a message that is too large is refused alone.
pub(super) const MESSAGES_MAX: usize = 256;
const BYTES_MAX: usize = 64 << 10;

/// The first unsent messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next {
    /// One message, which an earlier attempt has sent with this position or sequence number.
    Repeated(u64),
    /// This many new messages.
    New(usize),
}

impl Next {
    /// `checked` is the id of the first message, if an earlier attempt may have sent it. `earlier` looks for that.
    pub(super) fn of(
        unsent: &VecDeque<Bytes>,
        checked: Option<MessageId>,
        earlier: impl Fn(Option<MessageId>, &Bytes) -> Result<Option<u64>, Status>,
    ) -> Result<Self, Status> {
        let mut ids = ids_from(checked);
        if let Some(number) = earlier(ids.next(), &unsent[0])? {
            return Ok(Self::Repeated(number));
        }

        // A repetition or an error begins the next batch.
        let mut bytes = unsent[0].len();
        let further = unsent.iter().take(MESSAGES_MAX).skip(1).take_while(|payload| {
            bytes += payload.len();
            bytes <= BYTES_MAX && matches!(earlier(ids.next(), payload), Ok(None))
        });
        Ok(Self::New(1 + further.count()))
    }

    pub(super) fn len(self) -> usize {
        match self {
            Self::Repeated(_) => 1,
            Self::New(count) => count,
        }
    }
}

/// The ids of consecutive messages, if they have any.
pub(super) fn ids_from(first: Option<MessageId>) -> impl Iterator<Item = MessageId> {
    iter::successors(first, |id| Some(id.next()))
}

/// Creates a queue of batches that have at most [`WINDOW`] messages together.
pub(super) fn window<T>() -> (Sender<T>, Receiver<T>) {
    let (batches, queue) = mpsc::unbounded_channel();
    (Sender { room: Arc::new(Semaphore::new(WINDOW)), batches }, Receiver(queue))
}

pub(super) struct Sender<T> {
    room: Arc<Semaphore>,
    batches: mpsc::UnboundedSender<(T, OwnedSemaphorePermit)>,
}

pub(super) struct Receiver<T>(mpsc::UnboundedReceiver<(T, OwnedSemaphorePermit)>);

/// The room for one batch.
pub(super) struct Room<'a, T> {
    sender: &'a Sender<T>,
    permits: OwnedSemaphorePermit,
}

impl<T> Room<'_, T> {
    pub(super) fn shrink_to(&mut self, messages: usize) {
        drop(self.permits.split(self.permits.num_permits() - messages));
    }

    pub(super) fn add(self, batch: T) {
        // An error means that the call has ended.
        drop(self.sender.batches.send((batch, self.permits)));
    }
}

impl<T> Sender<T> {
    /// Waits for room for this many messages.
    pub(super) async fn reserve(&self, messages: usize) -> Room<'_, T> {
        let permits = Arc::clone(&self.room).acquire_many_owned(messages.min(WINDOW) as u32);
        Room { sender: self, permits: permits.await.expect("the semaphore stays open") }
    }

    pub(super) async fn closed(&self) {
        self.batches.closed().await;
    }
}

impl<T> Receiver<T> {
    pub(super) async fn next(&mut self) -> Option<T> {
        self.0.recv().await.map(|(batch, _)| batch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt as _;

    #[test]
    fn batch_ends_before_a_repetition_or_an_error() {
        let earlier = |id: Option<MessageId>, _: &Bytes| match id.unwrap().number {
            3 => Ok(Some(30)),
            7 => Err(Status::already_exists("another content")),
            _ => Ok(None),
        };
        let unsent = VecDeque::from(vec![Bytes::new(); 1000]);
        let next = |number| Next::of(&unsent, Some(MessageId::new("a", number)), earlier).ok();

        assert_eq!([1, 3, 4].map(next), [Next::New(2), Next::Repeated(30), Next::New(3)].map(Some));
        assert_eq!([7, 8].map(next), [None, Some(Next::New(MESSAGES_MAX))]);
    }

    #[test]
    fn large_message_is_a_batch_of_its_own() {
        for sizes in [[0, BYTES_MAX + 1], [BYTES_MAX + 1, 0]] {
            let unsent = sizes.map(|size| Bytes::from(vec![0; size])).into();
            assert_eq!(Next::of(&unsent, None, |_, _| Ok(None)).unwrap(), Next::New(1));
        }
    }

    #[tokio::test]
    async fn window_counts_messages() {
        let (sender, mut receiver) = window();
        sender.reserve(WINDOW - 1).await.add("first");
        assert!(sender.reserve(2).now_or_never().is_none());

        assert_eq!(receiver.next().await, Some("first"));
        assert!(sender.reserve(2 * WINDOW).now_or_never().is_some());
    }
}
