//! The total order: methods of the node, and the stream of deliveries.

use crate::{
    batch::{self, Receipt},
    bounded_queue::Stopped,
    delivered::{Delivered, Item, Items},
    error::SendError,
    label::Facts,
    node::Node,
    request::{Request, Submit},
    shared::Shared,
};
use bytes::Bytes;
use futures_core::Stream;
use futures_util::StreamExt;
use roundelay_core::{Name, id::MessageId, multicast::Delivery};
use std::{
    fmt, iter,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::sync::oneshot;

/// A send overdraws the backlog if its own task has read nothing from a full backlog for this long.
const STALL: Duration = Duration::from_millis(20);
/// Once the overdraft is used up, the send fails after this time.
const DEADLOCK: Duration = Duration::from_secs(5);

impl Node {
    /// Returns a handle that sends totally ordered messages.
    pub fn multicast(&self) -> Multicast {
        Multicast { node: self.clone(), facts: Facts::default() }
    }

    /// Returns the total order: all members deliver the same messages at the same positions.
    ///
    /// The first reader starts with the oldest retained message, and each later one continues where the last reader
    /// stopped. While a reader exists, unread messages hold back the senders of the whole group, so keep reading or
    /// drop the stream.
    ///
    /// The task that reads may also send. While it waits for its own send, the node buffers up to 16 times
    /// [`Limits::unread_bytes_max`](crate::Limits::unread_bytes_max) more. If that is not enough, the send fails.
    ///
    /// ```no_run
    /// # async fn f(node: roundelay::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// use roundelay::Delivered;
    ///
    /// let mut deliveries = node.deliveries();
    /// let position = node.multicast().send("hello").await?;
    /// while let Some(delivered) = deliveries.next().await {
    ///     match delivered {
    ///         Delivered::Message(message) => println!("{} {:?}", message.position, message.payload),
    ///         Delivered::Missed { from, to } => println!("messages {from} to {to} are lost"),
    ///         _ => {}
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn deliveries(&self) -> Deliveries {
        self.shared().unread.add_reader();
        Deliveries {
            shared: Arc::clone(self.shared()),
            taken: Items::new(),
            facts: Facts::default(),
        }
    }

    /// Retains the messages after this position beyond their usual number, also in the durable log, because the application
    /// has yet to save them. [`Limits::history_bytes_max`](crate::Limits::history_bytes_max) still applies.
    #[doc(hidden)]
    pub fn keep_after(&self, position: u64) {
        self.requests().send_now(Request::KeepAfter(position));
    }

    /// Returns the retained messages, oldest first. Their positions have a gap wherever this node has
    /// [missed](crate::Delivered::Missed) messages. After the node has stopped, the list is empty.
    pub async fn history(&self) -> Vec<Delivery> {
        let history = self.inspect(|core| Some(core.order()?.history(1).cloned().collect()));
        history.await.unwrap_or_default()
    }
}

/// Sends totally ordered messages. [`Node::deliveries`] has an example.
#[derive(Clone, Debug)]
pub struct Multicast {
    node: Node,
    facts: Facts,
}

impl Multicast {
    /// Returns a handle that sends on behalf of another node, for example one outside the group.
    /// Readers get that name from [`Deliveries::origin`]. The payload stays as it is, and this node
    /// remains the [`Delivery::sender`].
    #[must_use]
    pub fn on_behalf_of(self, origin: Name) -> Self {
        Self { facts: Facts { origin: Some(origin), ..self.facts }, ..self }
    }

    /// Returns a handle whose messages have this id. Readers get it from [`Deliveries::id`], and can
    /// skip a repetition. The node delivers every copy.
    #[must_use]
    pub fn with_id(self, id: MessageId) -> Self {
        Self { facts: Facts { id: Some(id), ..self.facts }, ..self }
    }

    /// Sends a message, and returns its position in the total order, from 1. By then a majority of the members has
    /// the message, so the position is final.
    ///
    /// Waits until the group exists, and while too many messages are in transit. If the caller gives up, the
    /// message may still be delivered.
    ///
    /// # Errors
    ///
    /// The message is too large, the node is leaving, or this task has left too many [deliveries](Node::deliveries)
    /// unread. After [`SendError::Unknown`] and [`SendError::Stopped`], the message may still be delivered.
    pub async fn send(&self, payload: impl Into<Bytes>) -> Result<u64, SendError> {
        let (reply, answer) = oneshot::channel();
        self.push([self.single(payload.into(), Some(Receipt::Single(reply)))]).await?;
        self.position(answer).await
    }

    /// Queues a message, without waiting for its position. The messages of a node are delivered in
    /// the order of these calls.
    ///
    /// Waits while too many messages are queued. If the node later fails to send the message, it emits
    /// [`Event::NotSent`](crate::Event::NotSent).
    ///
    /// # Errors
    ///
    /// The message is too large, the node has stopped, or this task has left too many [deliveries](Node::deliveries) unread.
    pub async fn submit(&self, payload: impl Into<Bytes>) -> Result<(), SendError> {
        self.push([self.single(payload.into(), None)]).await
    }

    /// Like [`Multicast::submit`], but returns a future for the result of [`Multicast::send`]. This
    /// lets a task have many messages in flight, which keep their order.
    ///
    /// # Errors
    ///
    /// The same as for [`Multicast::submit`].
    pub async fn enqueue(
        &self,
        payload: Bytes,
    ) -> Result<impl Future<Output = Result<u64, SendError>> + use<>, SendError> {
        let (reply, answer) = oneshot::channel();
        self.push([self.single(payload, Some(Receipt::Single(reply)))]).await?;

        let this = self.clone();
        Ok(async move { this.position(answer).await })
    }

    /// Like [`Multicast::enqueue`] for each payload, but faster. The future returns all their results.
    ///
    /// Each payload is a message of its own. The [id](Multicast::with_id) is that of the first, and the others get the
    /// following ones.
    ///
    /// # Errors
    ///
    /// The same as for [`Multicast::submit`]. None of the messages is sent then.
    pub async fn enqueue_all(
        &self,
        payloads: Vec<Bytes>,
    ) -> Result<impl Future<Output = Vec<Result<u64, SendError>>> + use<>, SendError> {
        let count = payloads.len();
        let (receipts, answer) = batch::receipts(count);

        let mut ids = iter::successors(self.facts.id, |id| Some(id.next()));
        let submits = iter::zip(payloads, receipts).map(|(payload, receipt)| Submit {
            payload,
            facts: Facts { id: ids.next(), ..self.facts.clone() },
            reply: Some(receipt),
        });
        self.push(submits.collect::<Vec<_>>()).await?;

        let this = self.clone();
        Ok(async move {
            let results = this.unless_deadlocked(answer).await.and_then(Result::ok);
            results.unwrap_or_else(|| vec![Err(SendError::Unknown); count])
        })
    }

    fn single(&self, payload: Bytes, reply: Option<Receipt>) -> Submit {
        Submit { payload, facts: self.facts.clone(), reply }
    }

    async fn position(
        &self,
        answer: oneshot::Receiver<Result<u64, SendError>>,
    ) -> Result<u64, SendError> {
        match self.unless_deadlocked(answer).await {
            Some(Ok(result)) => result,
            Some(Err(_)) => Err(SendError::Stopped),
            None => Err(SendError::Unknown),
        }
    }

    async fn push(
        &self,
        submits: impl AsRef<[Submit]> + IntoIterator<Item = Submit>,
    ) -> Result<(), SendError> {
        let shared = self.node.shared();
        if !shared.services.order {
            return Err(SendError::NoOrder);
        }

        let limit = shared.limits.message_bytes_max;
        if submits.as_ref().iter().any(|submit| submit.payload.len() > limit) {
            return Err(SendError::TooLarge { limit });
        }

        let bytes = submits.as_ref().iter().map(|submit| submit.payload.len()).sum();
        let queued = self.node.requests().sends.push(submits, bytes);
        match self.unless_deadlocked(queued).await {
            Some(Ok(())) => Ok(()),
            Some(Err(Stopped)) => Err(SendError::Stopped),
            None => Err(SendError::WindowFull),
        }
    }

    /// Waits for a step of a send. Returns `None` if the step cannot complete until the current task reads.
    async fn unless_deadlocked<T>(&self, step: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            done = step => Some(done),
            () = self.overdraw_for_reader() => None,
        }
    }

    /// Overdraws the backlog whenever it blocks a send of the task that reads the deliveries.
    /// Returns when the overdraft is used up.
    async fn overdraw_for_reader(&self) {
        let unread = &self.node.shared().unread;
        while unread.backlog.is_reader() {
            unread.backlog.wait_full().await;
            if !self.is_reader_stalled(STALL).await {
                continue;
            }

            if unread.backlog.overdraw() {
                unread.wake_driver();
            } else if self.is_reader_stalled(DEADLOCK).await {
                tracing::warn!(
                    "a send has failed, because its task leaves too many deliveries unread; read them between \
                     sends, or in another task"
                );
                return;
            }
        }

        // Only a send of the reading task can block itself.
        std::future::pending::<()>().await;
    }

    /// Waits for this time, and returns whether the current task has left the backlog full and untouched.
    async fn is_reader_stalled(&self, time: Duration) -> bool {
        let shared = self.node.shared();
        let unread = &shared.unread;
        let before = unread.next();

        // Boxed, because few sends get here.
        Box::pin(shared.sleep(time)).await;

        unread.next() == before && unread.backlog.is_full() && unread.backlog.is_reader()
    }
}

/// The total order, as a stream. [`Node::deliveries`] has an example.
pub struct Deliveries {
    shared: Arc<Shared>,
    /// Items that were taken from the driver, and not read yet.
    taken: Items,
    /// The label of the last item that was read.
    facts: Facts,
}

impl Deliveries {
    /// Waits for the next item. Returns `None` after the node has stopped.
    pub async fn next(&mut self) -> Option<Delivered> {
        StreamExt::next(self).await
    }

    /// Waits for the next message, and skips all other items. Returns `None` after the node has stopped.
    pub async fn next_message(&mut self) -> Option<Delivery> {
        loop {
            if let Some(delivery) = self.next().await?.message() {
                return Some(delivery);
            }
        }
    }

    /// Returns the node on whose behalf the last item was sent, if it is a message from
    /// [`Multicast::on_behalf_of`].
    ///
    /// The name can be missing, as in a log of version 0.1.1. Do not let a replicated state depend on it.
    pub fn origin(&self) -> Option<&Name> {
        self.facts.origin.as_ref()
    }

    /// Returns the id of the last item, if it is a message from [`Multicast::with_id`]. It may be
    /// missing for the same reason as the [origin](Deliveries::origin).
    pub fn id(&self) -> Option<MessageId> {
        self.facts.id
    }
}

impl Stream for Deliveries {
    type Item = Delivered;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Delivered>> {
        let Self { shared, taken, facts: last_facts } = self.get_mut();
        if taken.is_empty() {
            ready!(shared.unread.poll_all(taken, cx));
        }

        let Some(Item { delivered, bytes, facts }) = taken.pop_front() else {
            return Poll::Ready(None);
        };
        *last_facts = facts;
        shared.unread.note_read(&delivered, bytes, taken.is_empty());
        Poll::Ready(Some(delivered))
    }
}

impl Drop for Deliveries {
    fn drop(&mut self) {
        self.shared.unread.remove_reader(&mut self.taken);
    }
}

impl fmt::Debug for Deliveries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Deliveries").finish_non_exhaustive()
    }
}
