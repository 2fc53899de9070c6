//! Values: every node of a [joined network](crate::Gossip::join) keeps the newest retained message of each topic.
//!
//! A value has no time limit and needs no majority. With a [data directory](crate::Builder::data_dir), it survives a
//! restart of all nodes.
//!
//! ```no_run
//! # async fn f(node: roundelay::Node) -> Result<(), Box<dyn std::error::Error>> {
//! let topic = roundelay::Topic::new("config/nginx").ok_or("not a topic")?;
//! node.publisher(topic.clone()).retain("worker_processes 4;").await?;
//!
//! // On any node, also on one that joins next month:
//! if let Some(value) = node.value(&topic).await {
//!     println!("{} has published {:?}", value.origin, value.payload);
//! }
//! # Ok(())
//! # }
//! ```

mod confirmed;

pub use roundelay_core::values::{BYTES_MAX, TOPICS_MAX, VALUE_BYTES_MAX, Value, Version};

use crate::{
    bounded_queue::Stopped,
    error::PublishError,
    gossip::Publisher,
    node::Node,
    request::{Publication, Request},
};
use bytes::Bytes;
use roundelay_core::{
    gossip::Topic,
    stack::{Progress, Stack},
    values::{Command, Refusal},
};
use std::{sync::Arc, time::Duration};
use tokio::sync::{oneshot, watch};

/// The reason why a value was not changed, or not saved.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RetainError {
    /// The node has fixed neighbors, or no gossip.
    #[error("this node keeps no values, because it has not joined a gossip network")]
    NoValues,
    /// The value is larger than [`VALUE_BYTES_MAX`].
    #[error("a retained value can have at most {} MiB; compress it, or retain its address", VALUE_BYTES_MAX >> 20)]
    TooLarge,
    /// [`TOPICS_MAX`] other topics have a value.
    #[error(
        "at most {TOPICS_MAX} topics can have a retained value; remove some that are no longer needed"
    )]
    TooMany,
    /// All values together would exceed [`BYTES_MAX`].
    #[error("all retained values together can have at most {} MiB; remove some that are no longer needed", BYTES_MAX >> 20)]
    Full,
    /// The rumor with the value was not published.
    #[error(transparent)]
    Publish(#[from] PublishError),
    /// The value is published, but it is not in the data directory yet. The node keeps trying.
    #[error("the value is published, but may not survive a restart: {0}")]
    Unsaved(String),
    /// The deadline of [`Publisher::change`] has passed.
    #[doc(hidden)]
    #[error("the lock has expired before the agent could change the value")]
    Expired,
}

impl RetainError {
    #[doc(hidden)]
    #[deny(clippy::wildcard_enum_match_arm, reason = "a new kind of refusal needs an arm")]
    pub fn from_refusal(refusal: Refusal) -> Self {
        match refusal {
            Refusal::TooLarge => Self::TooLarge,
            Refusal::TooMany => Self::TooMany,
            Refusal::Full => Self::Full,
            _ => unreachable!("the core has the same version, so all its refusals are listed"),
        }
    }
}

impl Publisher<'_> {
    /// Publishes a rumor that also becomes the value of its topic. Returns the number of the rumor, once the value is
    /// in the data directory.
    ///
    /// The value replaces every one that this node has seen. Of two that are published apart from each other, the one
    /// with the later time wins.
    ///
    /// # Errors
    ///
    /// A limit is reached, or the value cannot be published or saved. See [`RetainError`].
    pub async fn retain(&self, payload: impl Into<Bytes>) -> Result<u64, RetainError> {
        self.change(Some(payload.into()), None).await
    }

    /// Removes the value of the topic from all nodes. Subscribers get an empty rumor, whose stamp says so.
    ///
    /// # Errors
    ///
    /// The removal cannot be published or saved.
    pub async fn remove(&self) -> Result<u64, RetainError> {
        self.change(None, None).await
    }

    /// Sets or removes the value, unless the boot clock reaches the deadline first.
    #[doc(hidden)]
    pub async fn change(
        &self,
        payload: Option<Bytes>,
        deadline: Option<Duration>,
    ) -> Result<u64, RetainError> {
        if !self.node.shared().services.values {
            return Err(RetainError::NoValues);
        }

        let (reply, answer) = oneshot::channel();
        self.push(Publication::Value { payload, deadline, reply }).await?;
        let sequence = answer.await.map_err(|_| PublishError::Stopped)??;

        self.node.save_values().await?;
        Ok(sequence)
    }
}

impl Node {
    /// Returns the value of a topic, as far as this node knows it. A node that has just started may not have
    /// [caught up](Node::has_caught_up) yet.
    pub async fn value(&self, topic: &Topic) -> Option<Arc<Value>> {
        self.last_change(topic).await.filter(|value| value.payload.is_some())
    }

    /// Waits until the data directory, if there is one, has all values that this node knows.
    ///
    /// # Errors
    ///
    /// The values cannot be saved now, or the node has stopped.
    pub async fn save_values(&self) -> Result<(), RetainError> {
        let saved = self.ask(Request::SaveValues).await;
        saved.map_err(|Stopped| PublishError::Stopped)?.map_err(RetainError::Unsaved)
    }

    /// Follows the values of all topics, beginning with the current ones.
    pub fn value_changes(&self) -> ValueChanges {
        ValueChanges { node: self.clone(), end: self.shared().values_end.subscribe(), taken: 0 }
    }

    /// Returns whether this node has got the values of its group, and the rumors that its neighbors retain. Values count
    /// as complete only in a network that has a group.
    pub async fn has_caught_up(&self) -> bool {
        self.inspect(Stack::has_caught_up).await
    }

    /// Returns in detail how far this node has caught up, and whether others still need its data.
    pub async fn progress(&self) -> Progress {
        self.inspect(Stack::progress).await
    }

    /// Waits until the [progress](Node::progress) meets a condition, and returns it. Returns `None` if the node stops first.
    #[doc(hidden)]
    pub async fn wait_progress(
        &self,
        condition: impl FnMut(&Progress) -> bool,
    ) -> Option<Progress> {
        let watch = self.shared().progress.clone();
        let mut progress = watch.subscribe();
        let mut stopped = self.shared().stopped.subscribe();

        // The published progress is out of date if nobody else waits.
        let publish = move |stack: &Stack| {
            watch.publish(stack);
            Some(())
        };
        self.inspect(publish).await?;

        tokio::select! {
            biased;
            met = progress.wait_for(condition) => met.ok().as_deref().copied(),
            _ = stopped.wait_for(|stopped| *stopped) => None,
        }
    }

    /// Waits until the node reports its [progress](Node::progress). It does so about once per second, but only when it
    /// runs anyway, so the caller needs a time limit.
    #[doc(hidden)]
    pub async fn next_progress_report(&self) -> Progress {
        self.shared().progress.next_report().await
    }

    /// Reads the values of all neighbors again. After an outage, [`Progress::has_compared`] then tells when this node has them.
    pub fn compare_values(&self) {
        self.requests().send_now(Request::Values(Command::Compare));
    }

    /// Tells the neighbors whether this node may have missed changes. See [`Progress::has_source`].
    #[doc(hidden)]
    pub fn mark_values_stale(&self, is_stale: bool) {
        self.requests().send_now(Request::Values(Command::Stale(is_stale)));
    }

    /// Waits until this node has the values that the other members have now, and until they have its own, with a
    /// majority of them on disk. It waits for as long as this node is no member, or keeps no values.
    pub async fn exchange_values(&self) {
        let shared = self.shared();
        let ticket = shared.ticket();
        self.requests().send_now(Request::Values(Command::Exchange(ticket)));

        let mut exchanged = shared.exchanged.subscribe();
        let finished = exchanged.wait_for(|finished| *finished >= ticket).await;
        drop(finished.expect("this handle keeps the sender"));
    }

    /// Asks the neighbors to keep the values, job records and rumors of this node, or takes that back. See [`Progress::owes_values`].
    pub fn hand_over_values(&self, is_leaving: bool) {
        let command = if is_leaving { Command::HandOver } else { Command::Stay };
        self.requests().send_now(Request::Values(command));
    }

    /// Returns the topics whose values no other node has promised to keep, the last changed one first.
    pub async fn unkept_topics(&self) -> Vec<Topic> {
        self.inspect(|stack| {
            let Some(values) = stack.values() else { return Vec::new() };
            let mut topics: Vec<_> = values.unkept().map(|value| value.topic.clone()).collect();
            topics.reverse();
            topics
        })
        .await
    }
}

/// Follows the values of a node. A slow reader skips values that were replaced, and never gets an older one after a
/// newer one.
#[derive(Debug)]
pub struct ValueChanges {
    node: Node,
    /// The number of the last change.
    end: watch::Receiver<u64>,
    taken: u64,
}

impl ValueChanges {
    /// Waits until [`ValueChanges::take`] has something to return. This is cancel safe.
    pub async fn changed(&mut self) {
        let changed = self.end.wait_for(|end| *end > self.taken).await;
        drop(changed.expect("this handle keeps the sender"));
    }

    /// Returns whether [`ValueChanges::take`] has something to return.
    pub fn has_changed(&self) -> bool {
        *self.end.borrow() > self.taken
    }

    /// Returns the values that have changed since the last call. A removed one has no payload.
    pub async fn take(&mut self) -> Vec<Arc<Value>> {
        let taken = self.taken;
        let announced = *self.end.borrow();
        let read = move |core: &Stack| {
            let table = core.values()?.table();
            let changes = table.changes_after(taken).map(|(_, value)| Arc::clone(value));
            Some((table.end(), changes.collect()))
        };

        let (end, values) = self.node.inspect(read).await.unwrap_or((announced, Vec::new()));
        self.taken = end;
        values
    }
}
