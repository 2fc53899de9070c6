//! Describes published messages without their content. Agents exchange this format and store it, so fields can only be added.

use prost::Message;
use rangemap::RangeSet;
use roundelay::InstanceId;

/// The most publishers in a summary.
pub(super) const PUBLISHERS_MAX: usize = 4096;

/// The knowledge of one instance of an agent.
#[derive(Clone, Message)]
pub(super) struct Summary {
    /// The time of the summary on both clocks of its author.
    #[prost(uint64, tag = "1")]
    pub(super) boot_ms: u64,
    #[prost(uint64, tag = "2")]
    pub(super) wall_ms: u64,
    /// See [`super::continuity`].
    #[prost(message, repeated, tag = "3")]
    pub(super) covered: Vec<Instance>,
    /// The messages that are gone.
    #[prost(message, repeated, tag = "4")]
    pub(super) publishers: Vec<Publisher>,
    /// The last stop of the agent, if it was an orderly one.
    #[prost(message, optional, tag = "5")]
    pub(super) stop: Option<Stop>,
    /// Whether the author is still waiting for other agents.
    #[prost(bool, tag = "6")]
    pub(super) is_pending: bool,
    /// The oldest covered instance whose agent had run before.
    #[prost(message, optional, tag = "7")]
    pub(super) first_rerun: Option<Instance>,
}

/// The knowledge of an instance at its end.
#[derive(Clone, Message)]
pub(super) struct Stop {
    /// Empty if the rest may be incomplete.
    #[prost(message, repeated, tag = "1")]
    pub(super) covered: Vec<Instance>,
    /// All messages, including those that it still stored.
    #[prost(message, repeated, tag = "2")]
    pub(super) publishers: Vec<Publisher>,
    #[prost(message, repeated, tag = "3")]
    pub(super) others: Vec<Other>,
    /// As in [`Summary`].
    #[prost(message, optional, tag = "4")]
    pub(super) first_rerun: Option<Instance>,
}

/// Another agent at the time of a stop. It was still running, unless one of the flags is set.
#[derive(Clone, Message)]
pub(super) struct Other {
    #[prost(string, tag = "1")]
    pub(super) name: String,
    #[prost(message, required, tag = "2")]
    pub(super) instance: Instance,
    #[prost(bool, tag = "3")]
    pub(super) has_left: bool,
    #[prost(bool, tag = "4")]
    pub(super) has_died: bool,
}

#[derive(Clone, Message)]
pub(super) struct Publisher {
    #[prost(string, tag = "1")]
    pub(super) name: String,
    #[prost(message, required, tag = "2")]
    pub(super) instance: Instance,
    /// The sequence numbers of the messages, as [`to_bounds`].
    #[prost(uint64, repeated, tag = "3")]
    pub(super) bounds: Vec<u64>,
    /// Each of those messages is in one of these, at least.
    #[prost(message, repeated, tag = "4")]
    pub(super) parts: Vec<Part>,
}

/// The messages of a publisher on one topic. Its ranges may include other messages.
#[derive(Clone, Message)]
pub(super) struct Part {
    /// None if they may be on any topic.
    #[prost(string, optional, tag = "1")]
    pub(super) topic: Option<String>,
    #[prost(uint64, repeated, tag = "2")]
    pub(super) bounds: Vec<u64>,
    /// The latest time of their publication, on the boot clock.
    #[prost(sfixed64, tag = "3")]
    pub(super) latest_ms: i64,
    /// Whether they may be much older than that.
    #[prost(bool, tag = "4")]
    pub(super) is_undated: bool,
    #[prost(bool, tag = "5")]
    pub(super) has_values: bool,
}

#[derive(Clone, Copy, Message)]
pub(super) struct Instance {
    #[prost(fixed64, tag = "1")]
    high: u64,
    #[prost(fixed64, tag = "2")]
    low: u64,
}

impl Summary {
    /// Moves all times to the boot clock of this machine, on which the summary was made at this time.
    pub(super) fn date_at(&mut self, boot_ms: i64) {
        let offset = boot_ms.saturating_sub_unsigned(self.boot_ms);
        let earlier = self.stop.iter_mut().flat_map(|stop| &mut stop.publishers);

        for part in self.publishers.iter_mut().chain(earlier).flat_map(|it| &mut it.parts) {
            part.latest_ms = part.latest_ms.saturating_add(offset);
        }
    }
}

impl Other {
    pub(super) fn has_ended(&self) -> bool {
        self.has_left || self.has_died
    }
}

impl Publisher {
    pub(super) fn latest_ms(&self) -> i64 {
        self.parts.iter().map(|part| part.latest_ms).max().unwrap_or(i64::MAX)
    }
}

impl Instance {
    pub(super) fn of(id: InstanceId) -> Self {
        Self { high: (id.0 >> 64) as u64, low: id.0 as u64 }
    }

    pub(super) fn id(self) -> InstanceId {
        InstanceId(u128::from(self.high) << 64 | u128::from(self.low))
    }
}

/// Keeps this number of publishers, those with the latest messages.
pub(super) fn keep_latest(publishers: &mut Vec<Publisher>, count: usize) {
    if publishers.len() > count {
        publishers.sort_by_cached_key(|publisher| std::cmp::Reverse(publisher.latest_ms()));
        publishers.truncate(count);
    }
}

/// Returns the start and the exclusive end of each range.
pub(super) fn to_bounds(sequences: &RangeSet<u64>) -> Vec<u64> {
    sequences.iter().flat_map(|range| [range.start, range.end]).collect()
}

pub(super) fn from_bounds(bounds: &[u64]) -> RangeSet<u64> {
    let ranges = bounds.as_chunks().0.iter().map(|&[start, end]| start..end);
    ranges.filter(|range| !range.is_empty()).collect()
}
