//! The content of the rumor log, and its limits.

use super::{
    continuity::Continuity,
    copies::{Copies, Place},
    entry::{AGE_MAX, Entry, Now, Origin, StoredBlock, ms_before, time_of},
    history::{History, Interest, SequenceSets, Since, Undated},
    run::Run,
    summary::Publisher,
};
use bytes::Bytes;
use rangemap::RangeSet;
use roundelay::{
    InstanceId, MessageId, RUMOR_BYTES_MAX, Rumor, Topic, core::values::Table,
    host::limits::published_bytes, values::Value,
};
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
    pub(super) history: History,
    pub(crate) continuity: Continuity,
    /// The messages from the stops of agents that the log lacks, but that their running publishers can still bring.
    pub(super) expected: Vec<Publisher>,
    /// The start of the agent on the boot clock.
    pub(super) started_ms: u64,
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
    /// Those of the gone ones that the agent knows only from a summary, and the latest time of their publication.
    pub(crate) recalled: RangeSet<u64>,
    pub(crate) recalled_ms: i64,
    /// The first sequence number that is known to be published after the start of the agent.
    first_recent: u64,
}

impl Stored {
    /// The entries of each block.
    pub(crate) fn runs(&self) -> impl DoubleEndedIterator<Item = Run<'_>> {
        self.reserve.iter().chain(&self.blocks).map(Run::of)
    }

    pub(crate) fn entries(&self) -> impl DoubleEndedIterator<Item = Entry<'_>> {
        self.runs().flat_map(Run::entries)
    }

    /// The first entries with these numbers that are still stored, up to the end of their block.
    pub(crate) fn first_run(&self, numbers: Range<u64>) -> Option<Run<'_>> {
        let block = [&self.reserve, &self.blocks].into_iter().find_map(|blocks| {
            blocks.get(blocks.partition_point(|block| block.numbers().end <= numbers.start))
        })?;

        let first = block.number.max(numbers.start);
        let run = Run::of(block).skip(first - block.number)?;
        (first < numbers.end).then(|| run.take(numbers.end - first))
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
        let is_recent = stamp.age_ms <= now.boot_ms.saturating_sub(self.started_ms);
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
        // An agent that was out of reach may still have had a message that a summary lists.
        if stream.recalled.overlaps(&block.sequences()) {
            stream.recalled.remove(block.sequences());
            stream.gone.remove(block.sequences());
        }
        if is_recent {
            stream.first_recent = stream.first_recent.min(sequence);
        }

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
        let number = self.copies.first(id)?;
        let entry = self.first_run(number..number + 1)?.first;
        (!entry.block.is_old(now.boot_ms)).then_some(entry)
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

    pub(super) fn merge_value(&mut self, value: Arc<Value>) {
        self.values.merge(value);
        self.values.trim();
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

    pub(crate) fn has_copies(&self, run: Run<'_>) -> bool {
        run.first.stamp().id.is_some_and(|id| self.copies.has_any(id, run.count))
    }

    /// Returns the messages that are gone since the beginning of a reader, and that may concern it.
    pub(crate) fn lost(
        &self,
        since: Since<'_>,
        interest: Interest<'_>,
        undated: Undated,
    ) -> SequenceSets {
        let mut lost = self.history.since(since, interest, undated);

        // The history may have joined ranges across messages that are still stored.
        lost.retain(|instance, ranges| {
            *ranges = ranges.intersection(&self.streams[instance].gone).collect();
            !ranges.is_empty()
        });
        lost
    }

    /// Whether the log knows the topics of all these gone messages.
    pub(crate) fn knows_topics(&self, instance: InstanceId, sequences: &[Range<u64>]) -> bool {
        !self.history.lacks_topics(instance, sequences)
    }

    /// Whether the log has all messages for a reader since its beginning, as far as the agent knows of them.
    pub(crate) fn is_whole(&self, since: Since<'_>, interest: Interest<'_>, now_ms: u64) -> bool {
        let lacks = |undated| !self.lost(since, interest, undated).is_empty();

        // The other agents have dropped an undated message for its age, or to make room for newer ones. In the second
        // case, those fill their stores but for the size of that message, and this agent has fetched them.
        let may_have_expired = since.ms < Some(ms_before(now_ms, AGE_MAX.as_millis() as u64));
        let may_be_displaced = || {
            let newer = self.blocks.iter().filter(|block| Some(block.published_ms()) >= since.ms);
            newer.map(StoredBlock::bytes).sum::<usize>()
                >= published_bytes(BYTES_MAX - RUMOR_BYTES_MAX)
        };

        let lacks_undated = lacks(Undated::Included) && (may_have_expired || may_be_displaced());
        !lacks_undated && !lacks(Undated::Excluded)
    }

    /// Notes that no further rumor of this instance up to `last` arrives.
    pub(crate) fn settle(
        &mut self,
        instance: InstanceId,
        last: u64,
        now: Now,
        name: impl FnOnce() -> String,
    ) {
        let stream = self.stream(instance, name);
        let lost: Vec<_> = stream.known.gaps(&(1..last.saturating_add(1))).collect();
        stream.known.extend(lost.iter().cloned());
        stream.gone.extend(lost.iter().cloned());

        let Some(latest) = lost.last() else { return };
        // Only while it catches up does the agent hear of rumors from long ago.
        let is_recent =
            latest.start > stream.first_recent || self.catch_up == v1::CatchUp::Complete;

        let published_ms = self.latest_time_before(instance, latest.end, now);
        self.losses += lost.len() as u64;
        self.history.note_on_any_topic(instance, lost, published_ms, is_recent);
    }

    /// The latest time at which an instance can have published the rumors before this one.
    fn latest_time_before(&self, instance: InstanceId, sequence: u64, now: Now) -> i64 {
        let mut firsts = self.runs().map(|run| run.first);
        let later = firsts.find(|it| it.instance() == instance && it.sequence() >= sequence);
        later.map_or(now.boot_ms.cast_signed(), |it| it.block.published_ms())
    }

    /// Whether the agent is about to learn more of the time before its start.
    pub(crate) fn is_surveying(&self) -> bool {
        let survey = self.continuity.survey;
        let is_due = match self.catch_up {
            v1::CatchUp::Running => !survey.is_over,
            v1::CatchUp::Complete => survey.has_asked < Some(self.is_current),
            v1::CatchUp::Overdue => false,
        };
        survey.is_early || is_due
    }

    /// Whether the agent has just started and caught up, and is about to get the summaries of the others.
    pub(crate) fn awaits_first_answers(&self) -> bool {
        let survey = self.continuity.survey;
        let has_caught_up = self.catch_up == v1::CatchUp::Complete;
        survey.is_early && has_caught_up && survey.has_asked < Some(self.is_current)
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

        let bytes_max = published_bytes(BYTES_MAX);
        while let Some(block) =
            self.blocks.pop_front_if(|block| self.bytes > bytes_max || block.is_old(now_ms))
        {
            self.first = block.numbers().end;
            self.bytes -= block.bytes();
            if self.topic_bytes[&block.topic] <= published_bytes(QUIET_BYTES) {
                self.reserve_bytes += block.bytes();
                // A small payload shares its memory with its neighbors, which may be dropped now.
                let payload = Bytes::copy_from_slice(&block.payload);
                self.reserve.push_back(StoredBlock { payload, ..block });
            } else {
                self.discard(&block);
            }
        }

        let reserve_max = published_bytes(RESERVE_BYTES);
        while let Some(block) = self
            .reserve
            .pop_front_if(|block| self.reserve_bytes > reserve_max || block.is_old(now_ms))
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

        let instance = block.origin.instance;
        if let Some(stream) = self.streams.get_mut(&instance) {
            stream.gone.insert(block.sequences());
            self.history.note(block);
        }
    }

    pub(super) fn stream(
        &mut self,
        instance: InstanceId,
        name: impl FnOnce() -> String,
    ) -> &mut Stream {
        if self.streams.len() >= STREAMS_MAX && !self.streams.contains_key(&instance) {
            let expired = self.streams.extract_if(.., |_, stream| stream.is_expired()).next();
            if let Some((instance, _)) = expired {
                self.history.forget(instance);
            }
        }

        self.streams.entry(instance).or_insert_with(|| Stream {
            origin: Arc::new(Origin { name: name(), instance }),
            known: RangeSet::new(),
            gone: RangeSet::new(),
            recalled: RangeSet::new(),
            recalled_ms: i64::MIN,
            first_recent: u64::MAX,
        })
    }
}

impl Stream {
    /// Whether none of its rumors has an entry.
    pub(crate) fn is_expired(&self) -> bool {
        self.known == self.gone
    }
}
