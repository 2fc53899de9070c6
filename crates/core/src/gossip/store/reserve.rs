//! Keeps the rumors of quiet topics when busy topics fill the store.

use super::cost;
use crate::gossip::{Config, Content, Origin, Rumor, Topic};
use alloc::collections::{BTreeMap, VecDeque};

/// A topic is quiet while it takes at most this fraction of the limit of the store.
const QUIET_ONE_IN: usize = 64;
/// The reserve adds this fraction to the limit of the store.
const RESERVE_ONE_IN: usize = 16;

/// The rumors that the store would have dropped for lack of room. Only stamped ones qualify: without an age, nodes
/// would hand them to each other for ever.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Reserve {
    quiet_bytes: usize,
    piece_bytes: usize,
    pub(super) bytes_max: usize,
    /// The cost of all stamped rumors of each topic, in the reserve or not.
    topic_bytes: BTreeMap<Topic, usize>,
    /// The rumors with their costs, oldest first.
    rumors: VecDeque<(Origin, u64, usize)>,
    pub(super) bytes: usize,
}

impl Reserve {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            quiet_bytes: config.retention_bytes / QUIET_ONE_IN,
            piece_bytes: config.piece_bytes,
            bytes_max: config.retention_bytes / RESERVE_ONE_IN,
            topic_bytes: BTreeMap::new(),
            rumors: VecDeque::new(),
            bytes: 0,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.rumors.len()
    }

    pub(super) fn note_stored(&mut self, rumor: &Rumor) {
        let Some(topic) = stamped_topic(rumor) else { return };

        match self.topic_bytes.get_mut(topic) {
            Some(bytes) => *bytes += cost(rumor),
            None => _ = self.topic_bytes.insert(topic.clone(), cost(rumor)),
        }
    }

    pub(super) fn note_dropped(&mut self, rumor: &Rumor) {
        let Some(topic) = stamped_topic(rumor) else { return };

        let bytes = self.topic_bytes.get_mut(topic).expect("each stored rumor is counted");
        *bytes -= cost(rumor);
        if *bytes == 0 {
            self.topic_bytes.remove(topic);
        }
    }

    /// Takes a rumor if its topic is quiet. Returns whether it did.
    pub(super) fn admit(&mut self, rumor: &Rumor) -> bool {
        // The last chunks of a large rumor are of no use without the first ones.
        let is_large = matches!(rumor.content, Content::Piece { count, .. }
            if count as usize * self.piece_bytes > self.quiet_bytes);
        let is_quiet = |topic| self.topic_bytes[topic] <= self.quiet_bytes;
        if is_large || !stamped_topic(rumor).is_some_and(is_quiet) {
            return false;
        }

        self.rumors.push_back((rumor.origin, rumor.sequence, cost(rumor)));
        self.bytes += cost(rumor);
        true
    }

    pub(super) fn oldest(&self) -> Option<(Origin, u64)> {
        self.rumors.front().map(|(origin, sequence, _)| (*origin, *sequence))
    }

    pub(super) fn remove_oldest(&mut self) {
        self.bytes -= self.rumors.pop_front().map_or(0, |(.., bytes)| bytes);
    }

    pub(super) fn forget(&mut self, is_forgotten: impl Fn(&Origin) -> bool) {
        self.rumors.retain(|(origin, ..)| !is_forgotten(origin));
        self.bytes = self.rumors.iter().map(|(.., bytes)| bytes).sum();
    }
}

fn stamped_topic(rumor: &Rumor) -> Option<&Topic> {
    rumor.topic().filter(|topic| topic.stamp().is_some())
}
