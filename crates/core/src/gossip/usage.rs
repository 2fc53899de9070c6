//! Counts the messages of users, without the records and announcements that nodes publish by themselves.

use super::{Content, Gossip, Rumor, Topic};

/// The counters of [`Status`](super::Status) for the messages of users. A large message counts once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Usage {
    /// The number of received messages that were known already.
    pub duplicates: u64,
    /// The number of messages that had to be requested.
    pub repaired: u64,
    /// The number of messages that are retained for repair.
    pub retained: usize,
    /// The size of their payloads.
    pub retained_bytes: usize,
}

/// Whether the programs of Roundelay use this topic among themselves.
pub fn is_internal(topic: &Topic) -> bool {
    topic.as_str().starts_with("roundelay.")
}

impl Gossip {
    /// Counts the messages of users. The cost grows with the retained rumors.
    #[doc(hidden)]
    pub fn usage(&self) -> Usage {
        let mut usage = Usage {
            duplicates: self.shared.counters.user_duplicates.count(),
            repaired: self.shared.counters.user_repaired.count(),
            ..Usage::default()
        };

        for rumor in self.shared.store.user_rumors().map(|retained| &retained.rumor) {
            if let Content::User { topic, payload } | Content::Piece { topic, payload, .. } =
                &rumor.content
                && !is_internal(topic)
            {
                usage.retained += rumor.user_messages() as usize;
                usage.retained_bytes += payload.len();
            }
        }
        usage
    }
}

impl Rumor {
    /// How many messages of users begin in this rumor.
    pub(super) fn user_messages(&self) -> u64 {
        match &self.content {
            Content::User { topic, .. } | Content::Piece { index: 0, topic, .. }
                if !is_internal(topic) =>
            {
                self.count()
            }
            _ => 0,
        }
    }
}
