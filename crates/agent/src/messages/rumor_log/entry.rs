//! The blocks of the rumor log, and the entries in them.

use super::copies::Place;
use bytes::Bytes;
use roundelay::{
    InstanceId, Stamp, Topic, core::gossip::Block, host::clock::wall_ms, values::Version,
};
use roundelay_client::{
    api::{
        cursor::{self, Cursor},
        v1,
    },
    boot,
};
use std::{ops::Range, sync::Arc, time::Duration};

/// What a block and each of its entries count for besides payloads and topics, as in the node.
pub(super) const BLOCK_BYTES: usize = 320;
pub(super) const ENTRY_BYTES: usize = 64;
/// How long a rumor is stored after its publication.
pub(crate) const AGE_MAX: Duration = Duration::from_hours(24);

pub(crate) struct Origin {
    pub(crate) name: String,
    pub(crate) instance: InstanceId,
}

/// Messages that have arrived together. The node has the same topic and payload, and shares their memory.
pub(crate) struct StoredBlock {
    /// The number of its first entry.
    pub(super) number: u64,
    pub(crate) origin: Arc<Origin>,
    pub(crate) topic: Topic,
    pub(super) arrived: Now,
    /// The time of publication, in milliseconds since 1970.
    pub(crate) time_ms: u64,
    /// Whether an earlier entry has the same id. Such a message is alone in its block.
    pub(crate) is_repetition: bool,
    /// The sequence number of its first message.
    pub(super) sequence: u64,
    pub(super) hops: u32,
    pub(super) payload: Bytes,
}

/// One message of the log.
#[derive(Clone, Copy)]
pub(crate) struct Entry<'a> {
    pub(crate) block: &'a StoredBlock,
    pub(super) index: usize,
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

impl StoredBlock {
    pub(super) fn first(&self) -> Entry<'_> {
        Entry { block: self, index: 0 }
    }

    /// The numbers of its entries.
    pub(super) fn numbers(&self) -> Range<u64> {
        self.number..self.number + self.topic.messages()
    }

    /// The time of publication on the boot clock of this machine, which never jumps. It is negative before the boot.
    pub(crate) fn published_ms(&self) -> i64 {
        ms_before(self.arrived.boot_ms, self.first().stamp().age_ms)
    }

    /// The size of the payloads before this entry.
    pub(super) fn offset(&self, index: usize) -> usize {
        let Some(previous) = index.checked_sub(1) else { return 0 };
        self.messages().ends().get(previous).map_or(self.payload.len(), |end| usize::from(*end))
    }

    pub(super) fn sequences(&self) -> Range<u64> {
        self.first().sequences().start..self.sequence + self.topic.messages()
    }

    pub(super) fn bytes(&self) -> usize {
        let entry_bytes = ENTRY_BYTES + self.topic.as_str().len();
        BLOCK_BYTES + entry_bytes * self.messages().count() + self.payload.len()
    }

    pub(super) fn is_old(&self, now_ms: u64) -> bool {
        self.first().age_ms(now_ms) > AGE_MAX.as_millis() as u64
    }

    fn messages(&self) -> Block<'_> {
        Block::of(&self.topic, &self.payload)
    }
}

impl<'a> Entry<'a> {
    pub(crate) fn sequence(self) -> u64 {
        self.block.sequence + self.index as u64
    }

    pub(crate) fn instance(self) -> InstanceId {
        self.block.origin.instance
    }

    pub(crate) fn topic(self) -> &'a Topic {
        &self.block.topic
    }

    pub(crate) fn payload(self) -> &'a [u8] {
        self.block.messages().payload(self.index)
    }

    pub(crate) fn stamp(self) -> Stamp {
        self.block.messages().stamp(self.index).unwrap_or_default()
    }

    /// The time since the publication. It does not depend on the clock of the publisher.
    pub(crate) fn age_ms(self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.block.arrived.boot_ms).saturating_add(self.stamp().age_ms)
    }

    pub(crate) fn retention(self) -> Retention {
        match self.stamp() {
            Stamp { version: None, .. } => Retention::None,
            Stamp { is_removal: false, .. } => Retention::Retain,
            Stamp { is_removal: true, .. } => Retention::Remove,
        }
    }

    /// The time of publication on the own clock, in milliseconds since 1970.
    pub(crate) fn own_time_ms(self) -> u64 {
        self.block.arrived.wall_ms.saturating_sub(self.stamp().age_ms)
    }

    /// The same, if the node has fetched this rumor later.
    pub(crate) fn fetched_from_ms(self) -> Option<u64> {
        (self.stamp().age_ms > 0).then(|| self.own_time_ms())
    }

    pub(crate) fn is_passed_by(self, cursor: &Cursor) -> bool {
        cursor.passed.get(&self.instance()).is_some_and(|it| it.contains(&self.sequence()))
    }

    pub(crate) fn place(self) -> Place {
        (self.instance(), self.sequences())
    }

    pub(crate) fn sequences(self) -> Range<u64> {
        cursor::sequences(self.sequence(), self.payload().len())
    }
}

/// The time on the boot clock that lies `age_ms` before another one.
pub(crate) fn ms_before(boot_ms: u64, age_ms: u64) -> i64 {
    boot_ms.cast_signed().saturating_sub_unsigned(age_ms)
}

/// The time of publication, or an estimate if the publisher has not stated it.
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
