//! Reads the changes of one neighbour (K4): first a list of versions, then the values that are newer.

use super::{LIST_MAX, Message, Table, Version};
use crate::{gossip::Topic, id::NodeId};
use alloc::{collections::VecDeque, sync::Arc, vec::Vec};

/// An answer ends with the value that brings it to this size, in bytes.
const ANSWER_BYTES: usize = 256 << 10;

/// The open request of a node. It has one at a time, so that each value is transferred once.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Fetch {
    pub(super) peer: NodeId,
    pub(super) request: u64,
    /// Whether the peer was informed, and not stale, before it was asked (K7).
    pub(super) is_current: bool,
    /// The last change in the list that has arrived.
    pub(super) last: u64,
    /// Whether that list has reached the end of the table.
    pub(super) is_final: bool,
    /// Whether it has named a value that this node lacked.
    pub(super) had_news: bool,
    /// The topics of that list whose values have yet to arrive.
    pub(super) wanted: VecDeque<(Topic, Version)>,
}

impl Fetch {
    pub(super) fn new(peer: NodeId, request: u64, is_current: bool) -> Self {
        let wanted = VecDeque::new();
        Self { peer, request, is_current, last: 0, is_final: false, had_news: false, wanted }
    }

    pub(super) fn on_changes(&mut self, last: u64, versions: Vec<(Topic, Version)>) {
        self.last = last;
        self.is_final = versions.len() < LIST_MAX;
        self.wanted = versions.into();
    }

    /// Notes that an answer has covered this many topics. It covers one at least, so that each fetch ends.
    pub(super) fn on_covered(&mut self, covered: u64) {
        let covered = covered.max(1).min(self.wanted.len() as u64);
        self.wanted.drain(..covered as usize);
    }

    /// Returns the topics to ask for. Others have arrived as rumors meanwhile, or were current already.
    pub(super) fn wanted(&mut self, table: &Table) -> Vec<Topic> {
        self.wanted.retain(|(topic, version)| table.lacks(topic, *version));
        self.wanted.iter().map(|(topic, _)| topic.clone()).collect()
    }
}

/// Answers [`Message::Ask`].
pub(super) fn changes(request: u64, after: u64, table: &Table) -> Message {
    let mut changes = table.changes_after(after);
    let listed = changes.by_ref().take(LIST_MAX);
    let versions = listed.map(|(_, value)| (value.topic.clone(), value.version)).collect();

    let last = changes.next().map_or(table.end(), |(next, _)| next - 1);
    Message::Changes { request, last, versions }
}

/// Answers [`Message::Want`].
pub(super) fn values(request: u64, topics: &[Topic], table: &Table) -> Message {
    let mut values = Vec::new();
    let mut bytes = 0;
    let mut covered = 0;

    for topic in topics.iter().take(LIST_MAX) {
        if bytes >= ANSWER_BYTES {
            break;
        }

        covered += 1;
        if let Some(value) = table.get(topic) {
            bytes += value.bytes();
            values.push(Arc::clone(value));
        }
    }

    Message::Values { request, covered, values }
}
