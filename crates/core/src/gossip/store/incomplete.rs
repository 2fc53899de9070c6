//! Large rumors with missing chunks.

use super::{Origin, RUMOR_COST};
use crate::{
    gossip::{Content, Rumor, Topic},
    time::Time,
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use bytes::Bytes;
use core::time::Duration;

/// Maximum number of incomplete rumors. Chunks of others are refused until there is room.
const INCOMPLETE_MAX: usize = 1024;

/// The incomplete rumors, by origin and the number of their first chunk.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct IncompleteRumors {
    rumors: BTreeMap<(Origin, u64), Incomplete>,
    chunk_bytes: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Incomplete {
    /// The number of the last chunk.
    last: u64,
    /// The memory that all chunks together count for.
    bytes: usize,
    /// The chunks that are held, whatever the retention limits say. Empty after a timeout: the
    /// rumor can then be completed only while its chunks are retained.
    held: Vec<u64>,
    /// When the latest chunk arrived.
    latest: Time,
}

impl IncompleteRumors {
    pub(super) fn new(chunk_bytes: usize) -> Self {
        Self { rumors: BTreeMap::new(), chunk_bytes }
    }

    /// Whether there is room for all chunks of this chunk's rumor. There always is for one rumor,
    /// and for those that have begun.
    pub(super) fn has_room_for(&self, chunk: &Rumor, bytes_max: usize) -> bool {
        let Some((first, _)) = span(chunk) else { return true };
        let known = self.rumors.get(&(chunk.origin, first));
        if known.is_some_and(|rumor| !rumor.held.is_empty()) {
            return true;
        }
        if known.is_none() && self.rumors.len() >= INCOMPLETE_MAX {
            return false;
        }

        let held = self.rumors.values().filter(|rumor| !rumor.held.is_empty());
        let bytes: usize = held.map(|rumor| rumor.bytes).sum();
        bytes == 0 || bytes.saturating_add(self.total_cost(chunk)) <= bytes_max
    }

    /// Holds a chunk until its rumor is complete.
    pub(super) fn hold(&mut self, chunk: &Rumor, arrived: Time) {
        let Some((first, last)) = span(chunk) else { return };
        let bytes = self.total_cost(chunk);
        let begin = || Incomplete { last, bytes, held: Vec::new(), latest: arrived };

        let rumor = self.rumors.entry((chunk.origin, first)).or_insert_with(begin);
        rumor.held.push(chunk.sequence);
        rumor.latest = rumor.latest.max(arrived);
    }

    /// The memory that all chunks of this chunk's rumor count for.
    fn total_cost(&self, chunk: &Rumor) -> usize {
        let Content::Piece { count, .. } = chunk.content else { return 0 };
        (count as usize).saturating_mul(self.chunk_bytes + RUMOR_COST)
    }

    /// Whether this is the number of a chunk of an incomplete rumor.
    pub(super) fn contains(&self, origin: Origin, sequence: u64) -> bool {
        let before = self.rumors.range(..=(origin, sequence)).next_back();
        before.is_some_and(|((of, _), rumor)| *of == origin && sequence <= rumor.last)
    }

    /// The numbers of the first and the last chunk of each incomplete rumor of this origin, the earliest first.
    pub(super) fn spans(&self, origin: Origin) -> impl Iterator<Item = (u64, u64)> {
        let rumors = self.rumors.range((origin, 0)..=(origin, u64::MAX));
        rumors.map(|((_, first), rumor)| (*first, rumor.last))
    }

    /// Removes a rumor that is complete or lost. Returns the chunks that were held.
    pub(super) fn remove(&mut self, origin: Origin, first: u64) -> Option<Vec<u64>> {
        self.rumors.remove(&(origin, first)).map(|rumor| rumor.held)
    }

    pub(super) fn forget(&mut self, streams: &BTreeSet<Origin>) {
        self.rumors.retain(|(origin, _), _| !streams.contains(origin));
    }

    /// Calls `release` with the held chunks of each rumor that has made no progress for `timeout`.
    /// After `age_max` the rumor is lost, and `release` also gets the range of its chunks.
    pub(super) fn release_stalled(
        &mut self,
        timeout: Duration,
        age_max: Duration,
        now: Time,
        mut release: impl FnMut(Origin, Vec<u64>, Option<(u64, u64)>),
    ) {
        self.rumors.retain(|(origin, first), rumor| {
            let waited = now.since(rumor.latest);
            let is_lost = waited >= age_max.max(timeout);

            if waited >= timeout {
                let lost = is_lost.then_some((*first, rumor.last));
                release(*origin, core::mem::take(&mut rumor.held), lost);
            }
            !is_lost
        });
    }
}

/// The numbers of the first and the last chunk of this chunk's rumor.
pub(super) fn span(chunk: &Rumor) -> Option<(u64, u64)> {
    let Content::Piece { index, count, .. } = chunk.content else { return None };
    let first = chunk.sequence.checked_sub(index.into())?;
    Some((first, first.checked_add(u64::from(count))? - 1))
}

/// The topic and payload of a rumor, if these are all of its chunks.
pub(super) fn join(chunks: &[&Rumor]) -> Option<(Topic, Bytes)> {
    let bytes = chunks.iter().map(|chunk| chunk.payload_bytes()).sum();
    let mut joined = Vec::with_capacity(bytes);
    let mut common_topic = None;

    for (at, chunk) in chunks.iter().enumerate() {
        let Content::Piece { index, count, topic, payload } = &chunk.content else {
            return None;
        };
        if *index as usize != at || *count as usize != chunks.len() {
            return None;
        }

        joined.extend_from_slice(payload);
        common_topic = Some(topic);
    }

    Some((common_topic?.clone(), joined.into()))
}
