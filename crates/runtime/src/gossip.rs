//! Gossip: methods of the node, and the streams that they return.

use crate::{
    error::{PublishError, TopicError},
    mailbox::{Mailbox, Subscribers, Taken, Wanted},
    node::Node,
    request::{Request, Stopped},
    rumor::{Lagged, Reach, Rumor, Told, UNREAD_RUMOR_BYTES_MAX, UNREAD_RUMORS_MAX},
};
use bytes::Bytes;
use futures_core::Stream;
use roundelay_core::{
    NodeId,
    gossip::{Member, Origin, Topic},
};
use std::{
    pin::Pin,
    sync::{Arc, atomic::Ordering},
    task::{Context, Poll},
};
use tokio::sync::{OwnedSemaphorePermit, oneshot, watch};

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
        self.enqueue_rumor(topic, payload.into()).await?.await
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
        Ok(self.publish(Topic::new(topic).ok_or(TopicError::BadName)?, payload).await?)
    }

    /// Hands a rumor to this node, and returns a future for the result of [`Node::publish`]. Rumors get their numbers
    /// in the order of these calls, so a task can have many of them under way.
    ///
    /// # Errors
    ///
    /// The same as for [`Node::publish`].
    pub async fn enqueue_rumor(
        &self,
        topic: Topic,
        payload: Bytes,
    ) -> Result<impl Future<Output = Result<u64, PublishError>> + use<>, PublishError> {
        if !self.shared().offers.gossip {
            return Err(PublishError::NoGossip);
        }
        let limit = self.shared().limits.rumor_bytes_max;
        if payload.len() > limit {
            return Err(PublishError::TooLarge { limit });
        }
        let (reply, answer) = oneshot::channel();
        let published = self.requests().publish(topic, payload, reply).await;
        published.map_err(|Stopped| PublishError::Stopped)?;
        Ok(async { answer.await.unwrap_or(Err(PublishError::Stopped)) })
    }

    /// Tracks how many nodes receive a rumor of this instance, given the number that [`Node::publish`] returned.
    /// Returns `None` if the rumor is unknown or the node has stopped.
    ///
    /// A node tracks up to 1000 rumors. Further calls wait until an earlier [`Spread`] is dropped.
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
        let permit = self.requests().may_follow().await;
        let (reach, reached) = watch::channel(None);
        // Created first, because dropping it stops the tracking.
        let mut spread =
            Spread { sequence, reach: Some(reached), node: self.clone(), _permit: permit };
        self.requests().ask(Request::Follow { sequence, reach }).await.ok()?;
        spread.is_followed().await.then_some(spread)
    }

    /// Returns how many rumors of this node no neighbor has confirmed. The call also requests confirmations, so a
    /// later call may return less. After the node has stopped, the number is 0.
    pub async fn unconfirmed(&self) -> usize {
        self.ask(|reply| Request::Unconfirmed { reply }).await.unwrap_or_default()
    }

    /// Returns, for each origin, the number up to which this node has delivered all rumors or given them up. A
    /// subscriber that has read all waiting rumors and lacks one of these will never receive it.
    pub async fn settled_rumors(&self) -> Vec<(Origin, u64)> {
        self.ask(|reply| Request::SettledRumors { reply }).await.unwrap_or_default()
    }

    /// Returns the members of the joined network that have died or left, as far as this node remembers them.
    pub async fn former_members(&self) -> Vec<Member> {
        self.ask(|reply| Request::FormerMembers { reply }).await.unwrap_or_default()
    }

    /// Subscribes to the rumors of a topic from now on.
    pub fn subscribe(&self, topic: Topic) -> Rumors {
        Rumors::about(Some(topic), &self.shared().rumors)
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
        Ok(self.subscribe(Topic::new(topic).ok_or(TopicError::BadName)?))
    }

    /// Subscribes to the rumors of all topics from now on.
    pub fn subscribe_all(&self) -> Rumors {
        Rumors::about(None, &self.shared().rumors)
    }

    /// Subscribes to the rumors of a topic, or of all topics, in FIFO order: the rumors of each node arrive in the
    /// order in which the node published them.
    ///
    /// A rumor that overtakes an earlier one is held back until the earlier one arrives, for up to 10 seconds.
    /// Then [`Lagged`] takes the place of the missing rumors. After a restart, a node counts as a different one.
    pub fn subscribe_fifo(&self, topic: Option<Topic>) -> Rumors {
        let rumors = Rumors::about(topic, &self.shared().rumors_in_order);
        self.shared().in_order.store(true, Ordering::SeqCst);
        rumors
    }

    /// Returns the name of the node from which each of these rumors arrived. The entry is `None` for rumors of
    /// this node, and for those whose path is no longer known.
    pub async fn brought_by(&self, rumors: &[Rumor]) -> Vec<Option<String>> {
        let stream =
            |rumor: &Rumor| Origin { node: NodeId::from_name(&rumor.origin), life: rumor.life };
        let numbers = rumors.iter().map(|rumor| (stream(rumor), rumor.sequence)).collect();
        let from = self.ask(|reply| Request::BroughtBy { rumors: numbers, reply }).await;
        let from = from.unwrap_or_else(|Stopped| vec![None; rumors.len()]);
        from.into_iter().map(|from| Some(self.name_of(from?))).collect()
    }
}

/// Tracks how many nodes have received a rumor. See [`Node::spread`].
#[derive(Debug)]
pub struct Spread {
    sequence: u64,
    /// `None` while it is dropped.
    reach: Option<watch::Receiver<Option<Reach>>>,
    node: Node,
    _permit: OwnedSemaphorePermit,
}

impl Spread {
    /// Waits for the first answer. It is false if there is no such rumor.
    async fn is_followed(&mut self) -> bool {
        match &mut self.reach {
            Some(reach) => reach.wait_for(Option::is_some).await.is_ok(),
            None => false,
        }
    }

    /// Returns how many nodes have the rumor by now.
    pub fn reach(&self) -> Reach {
        let reach = self.reach.as_ref().and_then(|reach| reach.borrow().clone());
        reach.expect("the first answer has arrived")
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
        let reach = self.reach.as_mut().expect("it is only removed by the drop");
        let reached = reach.wait_for(|reach| reach.as_ref().is_some_and(&mut enough)).await;
        reached.map_err(|_| PublishError::Stopped)?;
        Ok(self.reach())
    }
}

impl Drop for Spread {
    fn drop(&mut self) {
        self.reach = None;
        // An error says that the node has stopped.
        let _ = self.node.requests().say(Request::Unfollow { sequence: self.sequence });
    }
}

/// A stream of rumors. [`Node::subscribe_to`] has an example.
#[derive(Debug)]
pub struct Rumors {
    pub(crate) mailbox: Arc<Mailbox<Told>>,
}

impl Rumors {
    fn about(topic: Option<Topic>, subscribers: &Subscribers<Told>) -> Self {
        let wanted = topic.map(|topic| -> Wanted<Told> {
            Box::new(move |told| told.as_ref().map_or(true, |rumor| rumor.topic == topic))
        });
        let unread = (UNREAD_RUMORS_MAX, UNREAD_RUMOR_BYTES_MAX);
        Self { mailbox: subscribers.subscribe(unread, wanted) }
    }

    /// Waits for the next rumor. Returns `None` after the node has stopped, and an error if rumors were missed.
    pub async fn next(&mut self) -> Option<Result<Rumor, Lagged>> {
        std::future::poll_fn(|cx| self.poll(cx)).await
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Rumor, Lagged>>> {
        self.mailbox.poll(cx).map(|taken| {
            Some(match taken? {
                Taken::Item(told, _) => told,
                Taken::Missed(rumors) => Err(Lagged(rumors)),
            })
        })
    }
}

impl Stream for Rumors {
    type Item = Result<Rumor, Lagged>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.poll(cx)
    }
}
