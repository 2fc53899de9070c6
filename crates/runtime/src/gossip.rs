//! Gossip: methods of the node, and the streams that they return.

use crate::{
    backoff::Backoff,
    bounded_queue::Stopped,
    error::{PublishError, TopicError},
    mailbox::{Mailbox, Subscribers, Wanted},
    node::Node,
    request::{Publication, Publish, Request},
    rumor::{Lagged, Reach, Rumor, RumorItem, UNREAD_RUMOR_BYTES_MAX, UNREAD_RUMORS_MAX},
};
use bytes::Bytes;
use futures_core::Stream;
use futures_util::StreamExt;
use roundelay_core::{
    InstanceId, NodeId,
    gossip::{Block, Gossip, Member, Origin, Topic},
    id::MessageId,
};
use std::{
    future::poll_fn,
    ops::Range,
    pin::Pin,
    sync::{Arc, atomic::Ordering},
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::sync::{OwnedSemaphorePermit, oneshot, watch};

/// The pauses between the checks of [`Node::request_keeper`].
const KEEPER_BACKOFF: Backoff = Backoff::new(Duration::from_millis(2), Duration::from_secs(1));

impl Node {
    /// Publishes a rumor, which every connected node receives once. Waits while too many earlier rumors are
    /// unconfirmed. Returns the number of the rumor among those of this instance, from 1.
    ///
    /// # Errors
    ///
    /// Gossip is disabled, the rumor is too large, or the node has stopped. See [`PublishError`].
    pub async fn publish(
        &self,
        topic: Topic,
        payload: impl Into<Bytes>,
    ) -> Result<u64, PublishError> {
        let published = self.enqueue_rumor(topic, payload.into()).await?;
        published.await
    }

    /// Like [`Node::publish`], with the name of the topic.
    ///
    /// # Errors
    ///
    /// The name is not valid, or [`Node::publish`] fails.
    pub async fn publish_to(
        &self,
        topic: &str,
        payload: impl Into<Bytes>,
    ) -> Result<u64, TopicError> {
        let topic = Topic::new(topic).ok_or(TopicError::BadName)?;
        Ok(self.publish(topic, payload).await?)
    }

    /// Queues a rumor, and returns a future for the result of [`Node::publish`]. Rumors are
    /// numbered in the order of these calls, so a task can have many of them in flight.
    ///
    /// # Errors
    ///
    /// The same as for [`Node::publish`].
    pub async fn enqueue_rumor(
        &self,
        topic: Topic,
        payload: Bytes,
    ) -> Result<impl Future<Output = Result<u64, PublishError>> + use<>, PublishError> {
        self.publisher(topic).enqueue(payload).await
    }

    /// Returns a handle that publishes on a topic, with an id or as its [value](crate::values).
    pub fn publisher(&self, topic: Topic) -> Publisher<'_> {
        Publisher { node: self, topic, id: None, wants_receipt: false }
    }

    /// Tracks how many nodes receive a rumor of this instance, given the number that [`Node::publish`] returned.
    /// Returns `None` if the rumor is unknown or the node has stopped.
    ///
    /// A node tracks up to 16,384 rumors. Further calls wait until an earlier [`Spread`] is dropped.
    ///
    /// ```no_run
    /// # async fn f(node: roundelay::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// let number = node.publish_to("news", "hello").await?;
    /// if let Some(mut spread) = node.spread(number).await {
    ///     let reach = spread.until(|reach| reach.heard >= 3).await?;
    ///     println!("{} nodes have the rumor, {} do not", reach.heard, reach.lacking);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn spread(&self, sequence: u64) -> Option<Spread> {
        let permit = Arc::clone(&self.requests().followers).acquire_owned().await.ok()?;

        // Created first, so that the tracking also ends if the caller gives up.
        let tracking = Tracking { sequence, node: self.clone(), _permit: permit };
        let (sender, reach) = watch::channel(None);
        let mut spread = Spread { reach, _tracking: tracking };

        self.requests().send(Request::Follow { sequence, reach: sender }).await.ok()?;
        spread.reach.wait_for(Option::is_some).await.ok()?;
        Some(spread)
    }

    /// Returns how many rumors of this node no neighbor has confirmed. The call also requests confirmations, so a
    /// later call may return less. After the node has stopped, the number is 0.
    pub async fn unconfirmed(&self) -> usize {
        self.ask(Request::Unconfirmed).await.unwrap_or_default()
    }

    /// Returns the numbers from the first own rumor that no neighbor has confirmed to the last own one. The range is
    /// empty if all are confirmed. Returns `None` without gossip, or after the node has stopped.
    pub async fn unconfirmed_span(&self) -> Option<Range<u64>> {
        self.inspect(|core| core.gossip().map(Gossip::unconfirmed_span)).await
    }

    /// Returns the number of the first own rumor that no neighbor has confirmed, or of the next one.
    #[doc(hidden)]
    pub fn kept_end(&self) -> u64 {
        *self.shared().kept_end.borrow()
    }

    /// Waits until neighbors have confirmed this own rumor and all earlier ones. That takes one round trip if it was published
    /// [with a receipt](Publisher::with_receipt). A node that is its whole network waits for nobody.
    #[doc(hidden)]
    pub async fn wait_kept(&self, sequence: u64) -> Result<(), PublishError> {
        let mut kept_end = self.shared().kept_end.subscribe();
        let mut stopped = self.shared().stopped.subscribe();

        tokio::select! {
            biased;
            _ = kept_end.wait_for(|end| *end > sequence) => Ok(()),
            _ = stopped.wait_for(|stopped| *stopped) => Err(PublishError::Stopped),
        }
    }

    /// Returns whether the confirmed own rumors from this one on all have a receipt. A neighbor may lack the others, or
    /// some of their chunks, so they need [`Node::request_keeper`].
    #[doc(hidden)]
    pub fn has_receipts_from(&self, sequence: u64) -> bool {
        self.shared().receipts_from.load(Ordering::Acquire) <= sequence
    }

    /// Requests receipts for delivered rumors of any origin, until one neighbor has them whole. Returns the number after
    /// the following rumors that it has, too.
    #[doc(hidden)]
    pub async fn request_keeper(
        &self,
        origin: InstanceId,
        sequences: Range<u64>,
    ) -> Result<u64, PublishError> {
        let mut backoff = KEEPER_BACKOFF;
        loop {
            let request = |reply| Request::Keeper { origin, sequences: sequences.clone(), reply };
            let end = self.ask(request).await.map_err(|Stopped| PublishError::Stopped)?;
            if end >= sequences.end {
                return Ok(end);
            }

            self.shared().sleep(backoff.pause()).await;
            backoff.grow();
        }
    }

    /// Returns a sequence number for each origin: this node has delivered or given up all rumors up
    /// to that number. A subscriber that has emptied its stream and misses one of them will never
    /// receive it.
    pub async fn settled_rumors(&self) -> Vec<(Origin, u64)> {
        self.inspect(|core| core.gossip().into_iter().flat_map(Gossip::settled).collect()).await
    }

    /// Returns the members of the joined network that have died or left, as far as this node remembers them.
    pub async fn former_members(&self) -> Vec<Member> {
        self.inspect(|core| {
            core.gossip().into_iter().flat_map(Gossip::former_members).cloned().collect()
        })
        .await
    }

    /// Returns the nodes that the only member of a group knew before its restart, and has not heard of since.
    #[doc(hidden)]
    pub async fn remembered_members(&self) -> Vec<Member> {
        self.inspect(|core| {
            let gossip = core.gossip().filter(|_| core.view().is_some_and(|view| view.len() == 1));
            gossip.into_iter().flat_map(Gossip::remembered).cloned().collect()
        })
        .await
    }

    /// Subscribes to the rumors of a topic from now on.
    pub fn subscribe(&self, topic: Topic) -> Rumors {
        Rumors::new(Some(topic), &self.shared().rumors)
    }

    /// Like [`Node::subscribe`], with the name of the topic.
    ///
    /// # Errors
    ///
    /// The name is not valid.
    ///
    /// ```no_run
    /// # async fn f(node: roundelay::Node) -> Result<(), Box<dyn std::error::Error>> {
    /// let mut rumors = node.subscribe_to("deploys")?;
    /// node.publish_to("deploys", "web 2.1 is out").await?;
    /// while let Some(heard) = rumors.next().await {
    ///     match heard {
    ///         Ok(rumor) => println!("{}: {:?}", rumor.origin, rumor.payload),
    ///         Err(lagged) => println!("{lagged}"),
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn subscribe_to(&self, topic: &str) -> Result<Rumors, TopicError> {
        let topic = Topic::new(topic).ok_or(TopicError::BadName)?;
        Ok(self.subscribe(topic))
    }

    /// Subscribes to the rumors of all topics from now on.
    pub fn subscribe_all(&self) -> Rumors {
        Rumors::new(None, &self.shared().rumors)
    }

    /// Subscribes to the rumors of a topic, or of all topics, in FIFO order: the rumors of each node arrive in the
    /// order in which the node published them.
    ///
    /// A rumor that overtakes an earlier one is held back until the earlier one arrives, for up to 10 seconds.
    /// Then [`Lagged`] takes the place of the missing rumors. After a restart, a node counts as a different one.
    pub fn subscribe_fifo(&self, topic: Option<Topic>) -> Rumors {
        let rumors = Rumors::new(topic, &self.shared().fifo_rumors);
        self.shared().wants_fifo.store(true, Ordering::SeqCst);
        rumors
    }

    /// Returns the name of the neighbor that forwarded each of these rumors. The entry is `None`
    /// for rumors of this node, and for those whose path is no longer known.
    pub async fn brought_by(&self, rumors: &[Rumor]) -> Vec<Option<String>> {
        let ids: Vec<_> = rumors.iter().map(|rumor| (origin_of(rumor), rumor.sequence)).collect();
        let mut neighbors: Vec<Option<NodeId>> = self
            .inspect(|core| {
                let neighbor = |(origin, sequence)| core.gossip()?.brought_by(origin, sequence);
                ids.into_iter().map(neighbor).collect()
            })
            .await;

        // A node that has stopped returns no entries.
        neighbors.resize(rumors.len(), None);
        neighbors.into_iter().map(|neighbor| neighbor.map(|id| self.name_of(id))).collect()
    }
}

/// Publishes on one topic. See [`Node::publisher`].
#[derive(Clone, Debug)]
pub struct Publisher<'a> {
    pub(crate) node: &'a Node,
    topic: Topic,
    id: Option<MessageId>,
    wants_receipt: bool,
}

impl Publisher<'_> {
    /// Returns a handle whose rumors have this id. Subscribers find it in the [stamp](Rumor::stamp), and can skip a
    /// repetition. The node delivers every copy.
    #[must_use]
    pub fn with_id(self, id: MessageId) -> Self {
        Self { id: Some(id), ..self }
    }

    /// Returns a handle that says whether a neighbor should confirm its rumors at once. See [`Node::wait_kept`].
    #[doc(hidden)]
    #[must_use]
    pub fn with_receipt(self, wants_receipt: bool) -> Self {
        Self { wants_receipt, ..self }
    }

    /// Queues a rumor, as [`Node::enqueue_rumor`] does.
    ///
    /// # Errors
    ///
    /// The same as for [`Node::publish`].
    pub async fn enqueue(
        &self,
        payload: Bytes,
    ) -> Result<impl Future<Output = Result<u64, PublishError>> + use<>, PublishError> {
        let (reply, answer) = oneshot::channel();
        self.push(Publication::Plain { payload, reply }).await?;

        Ok(async { answer.await.unwrap_or(Err(PublishError::Stopped)) })
    }

    /// Like [`Publisher::enqueue`] for each payload, but faster and with less memory. The future returns all their results.
    ///
    /// Each payload is a rumor of its own. The [id](Publisher::with_id) is that of the first, and the others get the
    /// following ones.
    ///
    /// # Errors
    ///
    /// The same as for [`Node::publish`]. None of the rumors is published then.
    pub async fn enqueue_all(
        &self,
        payloads: Vec<Bytes>,
    ) -> Result<impl Future<Output = Vec<Result<u64, PublishError>>> + use<>, PublishError> {
        let limits = &self.node.shared().limits;
        let bytes_max = limits.fragment_bytes.min(limits.rumor_bytes_max);
        let mut requests = Vec::new();
        let mut answers = Vec::new();
        let mut id = self.id;

        for (topic, payload) in Block::pack(&self.topic, &payloads, bytes_max) {
            let count = topic.messages();
            let (reply, answer) = oneshot::channel();
            let content = Publication::Plain { payload, reply };
            requests.push(Publish { topic, id, wants_receipt: self.wants_receipt, content });
            answers.push((answer, count));
            id = id.map(|id| id.after(count));
        }
        drop(payloads);
        self.push_all(requests).await?;

        Ok(async {
            let mut results = Vec::new();
            for (answer, count) in answers {
                let first = answer.await.unwrap_or(Err(PublishError::Stopped));
                results.extend((0..count).map(|index| Ok(first? + index)));
            }
            results
        })
    }

    pub(crate) async fn push(&self, content: Publication) -> Result<(), PublishError> {
        let Self { id, wants_receipt, .. } = *self;
        self.push_all([Publish { topic: self.topic.clone(), id, wants_receipt, content }]).await
    }

    async fn push_all(
        &self,
        requests: impl AsRef<[Publish]> + IntoIterator<Item = Publish>,
    ) -> Result<(), PublishError> {
        let shared = self.node.shared();
        if !shared.services.gossip {
            return Err(PublishError::NoGossip);
        }

        let limit = shared.limits.rumor_bytes_max;
        if requests.as_ref().iter().any(|publish| publish.content.bytes() > limit) {
            return Err(PublishError::TooLarge { limit });
        }

        let bytes = requests.as_ref().iter().map(Publish::queued_bytes).sum();
        let queued = self.node.requests().publications.push(requests, bytes);
        queued.await.map_err(|Stopped| PublishError::Stopped)
    }
}

/// Tracks how many nodes have received a rumor. See [`Node::spread`].
#[derive(Debug)]
pub struct Spread {
    // Dropped first: the driver only stops tracking a rumor whose receivers are all gone.
    reach: watch::Receiver<Option<Reach>>,
    _tracking: Tracking,
}

/// Stops the tracking of a rumor when it is dropped.
#[derive(Debug)]
struct Tracking {
    sequence: u64,
    node: Node,
    _permit: OwnedSemaphorePermit,
}

impl Spread {
    /// Returns how many nodes have the rumor by now.
    pub fn reach(&self) -> Reach {
        self.reach.borrow().clone().expect("the first answer has arrived")
    }

    /// Waits until `enough` is true. The rumor continues to spread if the caller gives up.
    ///
    /// # Errors
    ///
    /// [`PublishError::Stopped`] if the node stops first.
    pub async fn until(
        &mut self,
        mut enough: impl FnMut(&Reach) -> bool,
    ) -> Result<Reach, PublishError> {
        let reached = self.reach.wait_for(|reach| reach.as_ref().is_some_and(&mut enough)).await;
        reached.map_err(|_| PublishError::Stopped)?;
        Ok(self.reach())
    }
}

impl Drop for Tracking {
    fn drop(&mut self) {
        self.node.requests().send_now(Request::Unfollow { sequence: self.sequence });
    }
}

/// A stream of rumors. [`Node::subscribe_to`] has an example.
#[derive(Debug)]
pub struct Rumors {
    mailbox: Arc<Mailbox<RumorItem>>,
    /// A block that is partly read, and the index of its next message.
    begun: Option<(Rumor, usize)>,
}

impl Rumors {
    fn new(topic: Option<Topic>, subscribers: &Subscribers<RumorItem>) -> Self {
        let wanted = topic.map(only_topic);
        Self::of(subscribers.subscribe(UNREAD_RUMORS_MAX, UNREAD_RUMOR_BYTES_MAX, wanted))
    }

    pub(crate) fn of(mailbox: Arc<Mailbox<RumorItem>>) -> Self {
        Self { mailbox, begun: None }
    }

    /// Like [`Self::next`], but the rumor can be a [block](Rumor::block) of several messages.
    #[doc(hidden)]
    pub async fn next_block(&mut self) -> Option<Result<Rumor, Lagged>> {
        if self.begun.is_some() {
            return self.next().await;
        }
        poll_fn(|cx| self.mailbox.poll(cx)).await.map(Result::flatten)
    }

    /// Waits for the next rumor. Returns `None` after the node has stopped, and an error if rumors were missed.
    pub async fn next(&mut self) -> Option<Result<Rumor, Lagged>> {
        StreamExt::next(self).await
    }
}

impl Stream for Rumors {
    type Item = Result<Rumor, Lagged>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let (rumor, index) = match self.begun.take() {
            Some(begun) => begun,
            None => match ready!(self.mailbox.poll(cx)).map(Result::flatten) {
                Some(Ok(rumor)) if rumor.block().count() > 1 => (rumor, 0),
                other => return Poll::Ready(other),
            },
        };

        let message = rumor.message(index);
        self.begun = (index + 1 < rumor.block().count()).then_some((rumor, index + 1));
        Poll::Ready(Some(Ok(message)))
    }
}

/// Selects the rumors of a topic, and all notices of missed rumors.
fn only_topic(topic: Topic) -> Wanted<RumorItem> {
    Box::new(move |item| match item {
        Ok(rumor) => rumor.topic == topic,
        Err(Lagged(_)) => true,
    })
}

fn origin_of(rumor: &Rumor) -> Origin {
    Origin { node: NodeId::from_name(&rumor.origin), life: rumor.life }
}
