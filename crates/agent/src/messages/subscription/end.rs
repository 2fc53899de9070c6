//! Fixes the end of a call with `once`, so that a reader keeps it across reconnections.

use crate::messages::rumor_log::{SequenceSets, Stored};
use bytes::Bytes;
use rangemap::RangeSet;
use roundelay::InstanceId;
use roundelay_client::api::{cursor::Cursor, invalid};
use tonic::Status;

/// The messages that the agent knew when the reader made its first call.
pub(super) struct End {
    /// The number after their last entry.
    pub(super) number: u64,
    /// It omits the instances of which the reader needs nothing.
    sequences: SequenceSets,
    none: RangeSet<u64>,
}

impl End {
    /// Continues with the end of an earlier call, unless that is empty.
    pub(super) fn new(earlier: &[u8], cursor: &Cursor, log: &Stored) -> Result<Self, Status> {
        let sequences = if earlier.is_empty() {
            let known = log.streams.iter().map(|(instance, stream)| (*instance, &stream.known));
            let needed = known.filter(|(instance, known)| {
                let is_omitted =
                    has_omitted(cursor, *instance) && log.streams[instance].is_expired();
                !is_omitted && !covers(cursor.passed.get(instance), known)
            });
            needed.map(|(instance, known)| (instance, known.clone())).collect()
        } else {
            let reason = "the end is invalid; pass that of the first event unchanged";
            Cursor::decode(earlier).ok_or_else(|| invalid(reason))?.passed
        };
        Ok(Self { number: log.end(), sequences, none: RangeSet::new() })
    }

    pub(super) fn encode(&self) -> Bytes {
        Cursor { passed: self.sequences.clone(), ..Cursor::default() }.encode()
    }

    pub(super) fn sequences_of(&self, instance: InstanceId) -> &RangeSet<u64> {
        self.sequences.get(&instance).unwrap_or(&self.none)
    }

    /// Whether the agent can return each remaining message, or report it as a gap.
    pub(super) fn is_known(&self, cursor: &Cursor, log: &Stored) -> bool {
        self.sequences.iter().all(|(instance, needed)| {
            let mut accounted = cursor.passed.get(instance).cloned().unwrap_or_default();
            accounted.extend(log.streams.get(instance).into_iter().flat_map(|it| it.known.clone()));
            has_omitted(cursor, *instance) || covers(Some(&accounted), needed)
        })
    }
}

fn has_omitted(cursor: &Cursor, instance: InstanceId) -> bool {
    Some(instance) <= cursor.horizon && !cursor.passed.contains_key(&instance)
}

fn covers(outer: Option<&RangeSet<u64>>, inner: &RangeSet<u64>) -> bool {
    inner.iter().all(|range| outer.is_some_and(|outer| outer.gaps(range).next().is_none()))
}
