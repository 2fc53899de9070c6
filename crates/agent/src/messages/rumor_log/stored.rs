//! The content of the rumor log, and its limits.

use super::{
    copies::{Copies, Place},
    entry::{Entry, Now, Origin, StoredBlock, time_of},
};
use bytes::Bytes;
use rangemap::RangeSet;
use roundelay::{InstanceId, MessageId, RUMOR_BYTES_MAX, Rumor, Topic, core::values::Table};
use roundelay_client::api::v1;
use std::{
    collections::{BTreeMap, VecDeque},
    ops::Range,
    sync::Arc,
};

/// The memory limit of the log. Two of the largest rumors fit into it. The node has the same limits for the rumors that
/// it keeps for other nodes (`gossip/store/reserve.rs`).
const BYTES_MAX: usize = 2 * RUMOR_BYTES_MAX + (1 << 20);
/// A topic with at most this many bytes in the log is quiet. When busy topics fill the log, the
/// entries of quiet ones move to a reserve.
const QUIET_BYTES: usize = 2 << 20;
const RESERVE_BYTES: usize = 8 << 20;
/// The most instances that are remembered, unless all of them have entries.
const STREAMS_MAX: usize = 200_000;
/// An agent that has not looked at its log for this long was frozen. The rumors of that time then arrive within as long again.
const FREEZE_MS: u64 = 3_000;

/// The content of the log. Entries are numbered from 0.
#[derive(Default)]
pub(crate) struct Stored {
    blocks: VecDeque<StoredBlock>,
    /// The number of the first entry in `blocks`.
    pub(crate) first: u64,
    /// Earlier blocks of quiet topics.
    reserve: VecDeque<StoredBlock>,
    reserve_bytes: usize,
    topic_bytes: BTreeMap<Topic, usize>,
    /// The number of entries that were dropped.
    pub(crate) dropped: u64,
    pub(crate) streams: BTreeMap<InstanceId, Stream>,
    /// Grows when rumors are gone that never had an entry.
    pub(crate) losses: u64,
    copies: Copies,
    /// A copy of the values of the node.
    pub(crate) values: Table,
    pub(crate) catch_up: v1::CatchUp,
    /// Whether the agent vouches that these are the values of its group.
    pub(crate) is_current: bool,
    /// Whether the agent has no data directory, and so forgets its values when it stops.
    pub(crate) is_volatile: bool,
    /// Whether the node has stopped.
    pub(crate) has_ended: bool,
    /// The last time that the agent was seen running, and the time just after its last freeze.
    running_ms: Option<u64>,
    after_freeze: Range<u64>,
    bytes: usize,
}

/// The rumors of one instance.
pub(crate) struct Stream {
    pub(crate) origin: Arc<Origin>,
    /// The sequence numbers that have an entry or are gone.
    pub(crate) known: RangeSet<u64>,
    pub(crate) gone: RangeSet<u64>,
}

impl Stored {
    pub(crate) fn get(&self, number: u64) -> Option<Entry<'_>> {
        self.starting_at(number).next().and_then(|(at, entry)| (at == number).then_some(entry))
    }

    /// The entries from this number on, with their numbers.
    pub(crate) fn starting_at(
        &self,
        number: u64,
    ) -> impl DoubleEndedIterator<Item = (u64, Entry<'_>)> {
        let blocks = [&self.reserve, &self.blocks].into_iter().flat_map(move |blocks| {
            blocks.range(blocks.partition_point(|block| block.number <= number).saturating_sub(1)..)
        });
        blocks.flat_map(move |block| block.starting_at(number))
    }

    /// The number of the next entry.
    pub(crate) fn end(&self) -> u64 {
        self.blocks.back().map_or(self.first, |block| block.numbers().end)
    }

    /// Adds the messages of a rumor. If one of their ids is known, each of them is examined and stored alone.
    pub(crate) fn add(&mut self, rumor: Rumor, now: Now) {
        let count = rumor.block().count();
        if rumor.stamp().id.is_none_or(|id| self.copies.are_new(id, count as u64)) {
            self.add_block(rumor, now);
        } else {
            (0..count).for_each(|index| self.add_block(rumor.message(index), now));
        }
    }

    fn add_block(&mut self, rumor: Rumor, now: Now) {
        let number = self.end();
        let stamp = rumor.stamp();
        let Rumor { origin, life: instance, sequence, hops, topic, payload } = rumor;
        let stream = self.stream(instance, || origin.clone());
        if stream.origin.name != origin {
            // The name was not known when the first rumors were given up.
            stream.origin = Arc::new(Origin { name: origin, instance });
        }

        let origin = Arc::clone(&stream.origin);
        let time_ms = time_of(&stamp, now);
        let mut block = StoredBlock {
            number,
            origin,
            topic,
            arrived: now,
            time_ms,
            is_repetition: false,
            sequence,
            hops,
            payload,
        };
        stream.known.insert(block.sequences());

        if let Some(id) = stamp.id {
            block.is_repetition = self.note_id(id, &block, now);
        }

        self.bytes += block.bytes();
        *self.topic_bytes.entry(block.topic.clone()).or_default() += block.bytes();
        self.blocks.push_back(block);
        self.expire(now.boot_ms);
    }

    /// The first entry with this id. An entry may stay beyond its age, if a younger one has arrived before it.
    pub(crate) fn first_with(&self, id: MessageId, now: Now) -> Option<Entry<'_>> {
        self.get(self.copies.first(id)?).filter(|entry| !entry.block.is_old(now.boot_ms))
    }

    /// Returns whether the next block is a copy. Agents that are cut off may accept other contents for the same id.
    fn note_id(&mut self, id: MessageId, block: &StoredBlock, now: Now) -> bool {
        let Some(first) = self.first_with(id, now) else {
            self.copies.add_first(id, block.numbers());
            return false;
        };

        let entry = block.first();
        let is_copy = first.payload() == entry.payload() && first.retention() == entry.retention();
        if is_copy {
            self.copies.add_copy(id, first.place(), entry.place());
        }
        is_copy
    }

    /// Whether an entry has a value that is no longer the current one.
    pub(crate) fn is_replaced(&self, entry: Entry<'_>) -> bool {
        let versions = entry.stamp().version.zip(self.values.get(entry.topic()));
        versions.is_some_and(|(version, current)| version < current.version)
    }

    /// The places of all copies of an entry, if it has several.
    pub(crate) fn copies_of(&self, entry: Entry<'_>) -> &[Place] {
        self.copies.places(entry.stamp().id, &entry.place())
    }

    /// Notes that no further rumor of this instance up to `last` arrives.
    pub(crate) fn settle(
        &mut self,
        instance: InstanceId,
        last: u64,
        name: impl FnOnce() -> String,
    ) {
        let stream = self.stream(instance, name);
        let lost: Vec<_> = stream.known.gaps(&(1..last.saturating_add(1))).collect();
        stream.known.extend(lost.iter().cloned());
        stream.gone.extend(lost.iter().cloned());
        self.losses += lost.len() as u64;
    }

    /// Whether an entry may have waited for a frozen agent.
    pub(crate) fn is_late(&self, entry: Entry<'_>) -> bool {
        self.after_freeze.contains(&entry.block.arrived.boot_ms)
    }

    /// Drops the oldest blocks beyond the limits. The agent calls this about once per second.
    pub(crate) fn expire(&mut self, now_ms: u64) {
        if self.running_ms.replace(now_ms).is_some_and(|last| now_ms >= last + FREEZE_MS) {
            self.after_freeze = now_ms..now_ms + FREEZE_MS;
        }

        while let Some(block) =
            self.blocks.pop_front_if(|block| self.bytes > BYTES_MAX || block.is_old(now_ms))
        {
            self.first = block.numbers().end;
            self.bytes -= block.bytes();
            if self.topic_bytes[&block.topic] <= QUIET_BYTES {
                self.reserve_bytes += block.bytes();
                // A small payload shares its memory with its neighbors, which may be dropped now.
                let payload = Bytes::copy_from_slice(&block.payload);
                self.reserve.push_back(StoredBlock { payload, ..block });
            } else {
                self.discard(&block);
            }
        }

        while let Some(block) = self
            .reserve
            .pop_front_if(|block| self.reserve_bytes > RESERVE_BYTES || block.is_old(now_ms))
        {
            self.reserve_bytes -= block.bytes();
            self.discard(&block);
        }
    }

    fn discard(&mut self, block: &StoredBlock) {
        self.dropped += block.topic.messages();
        if let Some(id) = block.first().stamp().id {
            self.copies.remove(id, block.numbers());
        }

        let bytes = self.topic_bytes.get_mut(&block.topic).expect("each block is counted");
        *bytes -= block.bytes();
        if *bytes == 0 {
            self.topic_bytes.remove(&block.topic);
        }

        if let Some(stream) = self.streams.get_mut(&block.origin.instance) {
            stream.gone.insert(block.sequences());
        }
    }

    fn stream(&mut self, instance: InstanceId, name: impl FnOnce() -> String) -> &mut Stream {
        if self.streams.len() >= STREAMS_MAX && !self.streams.contains_key(&instance) {
            self.streams.extract_if(.., |_, stream| stream.is_expired()).next();
        }

        self.streams.entry(instance).or_insert_with(|| Stream {
            origin: Arc::new(Origin { name: name(), instance }),
            known: RangeSet::new(),
            gone: RangeSet::new(),
        })
    }
}

impl Stream {
    /// Whether none of its rumors has an entry.
    pub(crate) fn is_expired(&self) -> bool {
        self.known == self.gone
    }
}
