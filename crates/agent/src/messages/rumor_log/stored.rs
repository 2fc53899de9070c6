//! The content of the rumor log, and its limits.

use super::copies::{Copies, Place};
use bytes::Bytes;
use rangemap::RangeSet;
use roundelay::{
    InstanceId, MessageId, RUMOR_BYTES_MAX, Rumor, Stamp, Topic, core::values::Table,
    host::clock::wall_ms, values::Version,
};
use roundelay_client::{
    api::{
        cursor::{self, Cursor},
        v1,
    },
    boot,
};
use std::{
    collections::{BTreeMap, VecDeque},
    ops::Range,
    sync::Arc,
    time::Duration,
};

/// The memory limit of the log. Two of the largest rumors fit into it. The node has the same limits for the rumors that
/// it keeps for other nodes (`gossip/store/reserve.rs`).
const BYTES_MAX: usize = 2 * RUMOR_BYTES_MAX + (1 << 20);
/// The memory of an entry without payload and topic, including allocator overhead.
const ENTRY_BYTES: usize = 384;
/// A topic with at most this many bytes in the log is quiet. When busy topics fill the log, the
/// entries of quiet ones move to a reserve.
const QUIET_BYTES: usize = 2 << 20;
const RESERVE_BYTES: usize = 8 << 20;
/// How long a rumor is stored after its publication.
pub(crate) const AGE_MAX: Duration = Duration::from_hours(24);
/// The most instances that are remembered, unless all of them have entries.
const STREAMS_MAX: usize = 200_000;
/// An agent that has not looked at its log for this long was frozen. The rumors of that time then arrive within as long again.
const FREEZE_MS: u64 = 3_000;

/// The content of the log. Entries are numbered from 0.
#[derive(Default)]
pub(crate) struct Stored {
    entries: VecDeque<Entry>,
    /// The number of the first of `entries`.
    pub(crate) first: u64,
    /// Earlier entries of quiet topics, with their numbers.
    reserve: VecDeque<(u64, Entry)>,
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

pub(crate) struct Origin {
    pub(crate) name: String,
    pub(crate) instance: InstanceId,
}

pub(crate) struct Entry {
    pub(crate) origin: Arc<Origin>,
    pub(crate) topic: Topic,
    arrived: Now,
    /// The time of publication, in milliseconds since 1970.
    pub(crate) time_ms: u64,
    /// Whether an earlier entry has the same id.
    pub(crate) is_repetition: bool,
    pub(crate) sequence: u64,
    hops: u32,
    pub(crate) payload: Bytes,
}

/// The effect of a message on the value of its topic.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Retention {
    None,
    Retain,
    Remove,
}

/// A moment on both clocks of this machine, in milliseconds.
#[derive(Clone, Copy)]
pub(crate) struct Now {
    pub(crate) boot_ms: u64,
    /// The time since 1970.
    pub(crate) wall_ms: u64,
}

impl Now {
    pub(crate) fn read() -> Self {
        let wall_ms = wall_ms();
        Self { boot_ms: boot::now().as_millis() as u64, wall_ms }
    }
}

impl Stored {
    pub(crate) fn get(&self, number: u64) -> Option<&Entry> {
        self.starting_at(number).next().and_then(|(at, entry)| (at == number).then_some(entry))
    }

    /// The entries from this number on, with their numbers.
    pub(crate) fn starting_at(
        &self,
        number: u64,
    ) -> impl DoubleEndedIterator<Item = (u64, &Entry)> {
        let start = self.reserve.partition_point(|(reserved, _)| *reserved < number);
        let reserve = self.reserve.range(start..);

        let numbers = number.max(self.first)..self.end();
        let entries = numbers.map(|number| (number, &self.entries[(number - self.first) as usize]));
        reserve.map(|(number, entry)| (*number, entry)).chain(entries)
    }

    /// The number of the next entry.
    pub(crate) fn end(&self) -> u64 {
        self.first + self.entries.len() as u64
    }

    pub(crate) fn add(&mut self, rumor: Rumor, now: Now) {
        let stamp = rumor.stamp();
        let Rumor { origin, life: instance, sequence, hops, topic, payload } = rumor;
        let stream = self.stream(instance, || origin.clone());
        if stream.origin.name != origin {
            // The name was not known when the first rumors were given up.
            stream.origin = Arc::new(Origin { name: origin, instance });
        }

        let origin = Arc::clone(&stream.origin);
        let time_ms = time_of(&stamp, now);
        let mut entry = Entry {
            origin,
            topic,
            arrived: now,
            time_ms,
            is_repetition: false,
            sequence,
            hops,
            payload,
        };
        stream.known.insert(entry.sequences());

        if let Some(id) = stamp.id {
            entry.is_repetition = self.note_id(id, &entry, now);
        }

        self.bytes += entry.bytes();
        *self.topic_bytes.entry(entry.topic.clone()).or_default() += entry.bytes();
        self.entries.push_back(entry);
        self.expire(now.boot_ms);
    }

    /// The first entry with this id. An entry may stay beyond its age, if a younger one has arrived before it.
    pub(crate) fn first_with(&self, id: MessageId, now: Now) -> Option<&Entry> {
        self.get(self.copies.first(id)?).filter(|entry| !entry.is_old(now.boot_ms))
    }

    /// Returns whether the next entry is a copy. Agents that are cut off may accept other contents for the same id.
    fn note_id(&mut self, id: MessageId, entry: &Entry, now: Now) -> bool {
        let Some(first) = self.first_with(id, now) else {
            self.copies.add_first(id, self.end());
            return false;
        };

        let is_copy = first.payload == entry.payload && first.retention() == entry.retention();
        if is_copy {
            self.copies.add_copy(id, first.place(), entry.place());
        }
        is_copy
    }

    /// Whether an entry has a value that is no longer the current one.
    pub(crate) fn is_replaced(&self, entry: &Entry) -> bool {
        let versions = entry.stamp().version.zip(self.values.get(&entry.topic));
        versions.is_some_and(|(version, current)| version < current.version)
    }

    /// The places of all copies of an entry, if it has several.
    pub(crate) fn copies_of(&self, entry: &Entry) -> &[Place] {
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
    pub(crate) fn is_late(&self, entry: &Entry) -> bool {
        self.after_freeze.contains(&entry.arrived.boot_ms)
    }

    /// Drops the oldest entries beyond the limits. The agent calls this about once per second.
    pub(crate) fn expire(&mut self, now_ms: u64) {
        if self.running_ms.replace(now_ms).is_some_and(|last| now_ms >= last + FREEZE_MS) {
            self.after_freeze = now_ms..now_ms + FREEZE_MS;
        }

        while let Some(entry) =
            self.entries.pop_front_if(|entry| self.bytes > BYTES_MAX || entry.is_old(now_ms))
        {
            self.bytes -= entry.bytes();
            if self.topic_bytes[&entry.topic] <= QUIET_BYTES {
                self.reserve_bytes += entry.bytes();
                // A small payload shares its memory with its neighbors, which may be dropped now.
                let payload = Bytes::copy_from_slice(&entry.payload);
                self.reserve.push_back((self.first, Entry { payload, ..entry }));
            } else {
                self.discard(self.first, &entry);
            }
            self.first += 1;
        }

        while let Some((number, entry)) = self
            .reserve
            .pop_front_if(|(_, entry)| self.reserve_bytes > RESERVE_BYTES || entry.is_old(now_ms))
        {
            self.reserve_bytes -= entry.bytes();
            self.discard(number, &entry);
        }
    }

    fn discard(&mut self, number: u64, entry: &Entry) {
        self.dropped += 1;
        if let Some(id) = entry.stamp().id {
            self.copies.remove(id, number);
        }

        let bytes = self.topic_bytes.get_mut(&entry.topic).expect("each entry is counted");
        *bytes -= entry.bytes();
        if *bytes == 0 {
            self.topic_bytes.remove(&entry.topic);
        }

        if let Some(stream) = self.streams.get_mut(&entry.origin.instance) {
            stream.gone.insert(entry.sequences());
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

impl Entry {
    pub(crate) fn stamp(&self) -> Stamp {
        self.topic.stamp().copied().unwrap_or_default()
    }

    /// The time since the publication. It does not depend on the clock of the publisher.
    pub(crate) fn age_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.arrived.boot_ms).saturating_add(self.stamp().age_ms)
    }

    fn is_old(&self, now_ms: u64) -> bool {
        self.age_ms(now_ms) > AGE_MAX.as_millis() as u64
    }

    pub(crate) fn retention(&self) -> Retention {
        match self.stamp() {
            Stamp { version: None, .. } => Retention::None,
            Stamp { is_removal: false, .. } => Retention::Retain,
            Stamp { is_removal: true, .. } => Retention::Remove,
        }
    }

    /// The time of publication on the own clock, if the node has fetched this rumor later.
    pub(crate) fn fetched_from_ms(&self) -> Option<u64> {
        let age_ms = self.stamp().age_ms;
        (age_ms > 0).then(|| self.arrived.wall_ms.saturating_sub(age_ms))
    }

    pub(crate) fn is_passed_by(&self, cursor: &Cursor) -> bool {
        cursor.passed.get(&self.origin.instance).is_some_and(|it| it.contains(&self.sequence))
    }

    pub(crate) fn place(&self) -> Place {
        (self.origin.instance, self.sequences())
    }

    pub(crate) fn sequences(&self) -> Range<u64> {
        cursor::sequences(self.sequence, self.payload.len())
    }

    pub(crate) fn bytes(&self) -> usize {
        ENTRY_BYTES + self.topic.as_str().len() + self.payload.len()
    }

    pub(crate) fn to_rumor(&self) -> v1::Rumor {
        let rumor = v1::Rumor {
            origin: self.origin.name.clone(),
            sequence: self.sequence,
            hops: self.hops,
            payload: self.payload.clone(),
            topic: self.topic.as_str().to_owned(),
            instance: cursor::instance_bytes(self.origin.instance),
            time_ms: self.time_ms,
            ..v1::Rumor::default()
        };
        with_stamp(rumor, &self.stamp())
    }
}

/// The time of publication. Earlier versions do not say it.
pub(crate) fn time_of(stamp: &Stamp, arrived: Now) -> u64 {
    if stamp.time_ms > 0 { stamp.time_ms } else { arrived.wall_ms.saturating_sub(stamp.age_ms) }
}

/// Marks a rumor that changes a value.
pub(crate) fn with_stamp(rumor: v1::Rumor, stamp: &Stamp) -> v1::Rumor {
    match stamp.version {
        Some(version) => with_version(rumor, version, stamp.is_removal),
        None => rumor,
    }
}

pub(crate) fn with_version(rumor: v1::Rumor, version: Version, removed: bool) -> v1::Rumor {
    v1::Rumor { version: cursor::version_bytes(version.to_number()), removed, ..rumor }
}
