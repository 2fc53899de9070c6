//! Labels: facts about an ordered message that travel beside it.
//!
//! A label is never part of a payload, and the core never sees it. The order is therefore the same
//! with and without labels, and a node that lacks one still delivers the message.

use roundelay_core::{Name, NodeId, id::MessageId, multicast::Delivery};

/// The label of one message. It names its message, so it is valid wherever it arrives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Label {
    pub(crate) message: MessageKey,
    pub(crate) facts: Facts,
}

/// The content of a label. A message without a label has the default.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Facts {
    /// The node on whose behalf a member has sent the message.
    pub(crate) origin: Option<Name>,
    /// The id that the sender has given to the message.
    pub(crate) id: Option<MessageId>,
}

/// Identifies a message within a group. Keys sort by time, as the total order does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct MessageKey {
    pub(crate) time: u64,
    pub(crate) sequence: u64,
    pub(crate) sender: NodeId,
    pub(crate) incarnation: u64,
}

impl MessageKey {
    pub(crate) fn of(delivery: &Delivery) -> Self {
        let Delivery { time, sequence, sender, incarnation, .. } = *delivery;
        Self { time, sequence, sender, incarnation }
    }
}
