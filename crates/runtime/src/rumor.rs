//! Rumors, and how far they have spread.

use crate::limits::RUMOR_BYTES_MAX;
use bytes::Bytes;
use roundelay_core::{
    InstanceId,
    gossip::{Block, Heard, Stamp, Topic},
};

/// How many rumors a subscriber may leave unread before it lags. A block counts once.
pub(crate) const UNREAD_RUMORS_MAX: usize = 65_536;
/// How many bytes of rumors a subscriber may leave unread before it lags.
pub(crate) const UNREAD_RUMOR_BYTES_MAX: usize = 2 * RUMOR_BYTES_MAX;

/// A rumor that this node has received or published. Each rumor is delivered once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rumor {
    /// The name of the node that published the rumor.
    pub origin: String,
    /// The instance that published the rumor. It changes when the origin restarts.
    pub life: InstanceId,
    /// The number of the rumor among those of the instance, from 1.
    pub sequence: u64,
    /// How many links the rumor crossed. Zero at its origin.
    pub hops: u32,
    /// The topic.
    pub topic: Topic,
    /// The content.
    pub payload: Bytes,
}

impl Rumor {
    /// Returns the time of publication, and further facts.
    pub fn stamp(&self) -> Stamp {
        self.topic.stamp().copied().unwrap_or_default()
    }

    /// Returns the messages in a rumor from [`Rumors::next_block`](crate::Rumors::next_block).
    #[doc(hidden)]
    pub fn block(&self) -> Block<'_> {
        Block::of(&self.topic, &self.payload)
    }

    /// Returns one of them as a rumor of its own.
    #[doc(hidden)]
    #[must_use]
    pub fn message(&self, index: usize) -> Self {
        let (topic, payload) = self.block().message(index);
        let sequence = self.sequence + index as u64;
        Self { origin: self.origin.clone(), sequence, topic, payload, ..*self }
    }
}

impl From<Heard> for Rumor {
    fn from(heard: Heard) -> Self {
        let Heard { origin, name, sequence, hops, topic, payload } = heard;
        Self { origin: name.to_string(), life: origin.life, sequence, hops, topic, payload }
    }
}

/// How many nodes have received a rumor. See [`Node::spread`](crate::Node::spread).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reach {
    /// How many nodes are known to have the rumor, including its origin.
    pub heard: usize,
    /// How many live nodes are not known to have the rumor. With fixed neighbors, only neighbors count.
    pub lacking: usize,
    /// The names of the nodes that are not known to have the rumor. Incomplete if there are many.
    pub missing: Vec<String>,
}

/// The number of rumors that a subscriber has missed.
///
/// Either the subscriber was too slow, or no node retained the rumors for
/// [`Node::subscribe_fifo`](crate::Node::subscribe_fifo). In the second case, rumors of all topics count, and
/// each fragment of a large rumor counts as one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0} messages were missed")]
pub struct Lagged(pub u64);

/// An item of a subscription.
pub(crate) type RumorItem = Result<Rumor, Lagged>;
