//! Catch-up: fetches the missing part of the order, or a snapshot, from one source after another.

use super::{
    snapshot::PATIENCE,
    types::{Body, SNAPSHOT_BYTES_MAX},
};
use crate::{id::NodeId, time::Time};
use alloc::{collections::BTreeMap, vec::Vec};
use bytes::{Bytes, BytesMut};
use core::time::Duration;

/// How long a donor may send nothing new while a view waits for this node (V4).
const PATIENCE_IN_VIEW: Duration = Duration::from_secs(3);

/// How long a node outside a view looks for a donor at least. It may not have reached all members.
const DONOR_SEARCH: Duration = Duration::from_secs(3);

/// The requested position in an empty chunk that announces a large one. No node requests it.
pub(super) const ANNOUNCEMENT: u64 = 0;

/// How long a source keeps its turn after an announcement. It answers each request with another one.
const PATIENCE_ANNOUNCED: Duration = Duration::from_secs(3);

/// The most timer intervals that a silent source keeps its turn.
const INTERVALS_MAX: u32 = 16;

/// The progress of catch-up.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(super) struct CatchUp {
    sources: Vec<NodeId>,
    /// The index of the source to ask.
    turn: usize,
    /// The last position before this node's view, if it is in one. Catch-up ends there.
    pub(super) base: Option<u64>,
    /// Whether this node has reported that it is near the end of the order.
    pub(super) is_reported: bool,
    /// The number of consecutive sources without new messages.
    failures: usize,
    /// The first position that any of those sources keeps.
    first_kept: Option<u64>,
    snapshot: Snapshot,
    /// Whether catch-up pauses, because the application does not read or the disk is slow.
    pub(super) is_paused: bool,
    /// Whether messages have arrived since the timer was set.
    has_progress: bool,
    /// The number of timer intervals that a silent source keeps its turn, and how many have passed.
    intervals: u32,
    silent_intervals: u32,
    /// Until this time, a large chunk from the source counts as being on its way.
    announced_until: Time,
    /// The time of the last request.
    pub(super) since: Time,
    /// The number of this node's view if it has only newcomers, which may all miss a message.
    pub(super) view_of_newcomers: Option<u64>,
    /// Whether that view began with a loss, so that its members share what they have delivered (T12).
    pub(super) follows_loss: bool,
    /// The positions that sources have reported while they were behind in that view.
    behind: BTreeMap<NodeId, u64>,
}

/// Whether a snapshot replaces messages that no source keeps.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Snapshot {
    Unrequested,
    /// The source whose turn it is sends one.
    Loading(Download),
    /// No source has one.
    Unavailable,
}

/// A snapshot that this node loads.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Download {
    /// The name of the snapshot, or 0 before the first part.
    snapshot: u64,
    state: BytesMut,
    /// The number of donors that could not help.
    failures: usize,
    /// The time of the first request.
    began: Time,
    /// The time of the last new part, or of its announcement.
    since: Time,
}

/// A received part of a snapshot: the fields of [`Body::Loaded`].
#[derive(Debug)]
pub(super) struct Part {
    pub(super) snapshot: u64,
    pub(super) position: u64,
    pub(super) size: u64,
    pub(super) offset: u64,
    pub(super) bytes: Bytes,
}

/// The effect of a part.
#[derive(Debug)]
pub(super) enum PartOutcome {
    /// No correct donor sends this.
    Invalid,
    /// The part is a duplicate, or does not continue the state.
    Nothing,
    /// More parts follow.
    Partial,
    Complete(Bytes),
}

impl CatchUp {
    pub(super) fn new(sources: Vec<NodeId>, base: Option<u64>, now: Time) -> Self {
        Self {
            sources,
            turn: 0,
            base,
            is_reported: base.is_some(),
            failures: 0,
            first_kept: None,
            snapshot: Snapshot::Unrequested,
            is_paused: false,
            has_progress: false,
            intervals: 1,
            silent_intervals: 0,
            announced_until: Time::ZERO,
            since: now,
            view_of_newcomers: None,
            follows_loss: false,
            behind: BTreeMap::new(),
        }
    }

    /// Continues to load the snapshot of an earlier catch-up, if its donor is still a source.
    pub(super) fn continue_download(&mut self, before: Self) {
        if let Some(donor) = before.source()
            && let Some(turn) = self.turn_of(donor)
            && let Snapshot::Loading(download) = before.snapshot
        {
            self.turn = turn;
            self.snapshot = Snapshot::Loading(Download { failures: 0, ..download });
        }
    }

    /// The source whose turn it is.
    pub(super) fn source(&self) -> Option<NodeId> {
        self.sources.get(self.turn).copied()
    }

    /// Whether this node needs more messages to join or to take part in its view. Otherwise it only
    /// stays near the end of the order.
    pub(super) fn is_needed(&self) -> bool {
        self.base.is_some() || !self.is_reported
    }

    /// Whether a node at `position` has everything from before its view.
    pub(super) fn is_complete(&self, position: u64) -> bool {
        self.base.is_some_and(|base| position >= base)
    }

    /// The first position after the loss, if this node is still before it.
    pub(super) fn end_of_loss(&self, position: u64) -> Option<u64> {
        self.base.filter(|base| self.follows_loss && position < *base).map(|base| base + 1)
    }

    /// The sources whose turn it is not.
    pub(super) fn other_sources(&self) -> impl Iterator<Item = NodeId> {
        self.sources.iter().copied().filter(|source| Some(*source) != self.source())
    }

    pub(super) fn has_source(&self, node: NodeId) -> bool {
        self.sources.contains(&node)
    }

    /// Returns the next request with its receiver, unless catch-up pauses.
    pub(super) fn next_request(&mut self, position: u64, now: Time) -> Option<(NodeId, Body)> {
        if self.is_paused {
            return None;
        }

        let source = self.source()?;
        self.since = now;

        let body = match &self.snapshot {
            Snapshot::Loading(download) => {
                Body::Load { snapshot: download.snapshot, offset: download.state.len() as u64 }
            }
            Snapshot::Unrequested | Snapshot::Unavailable => Body::Learn { from: position + 1 },
        };
        Some((source, body))
    }

    /// Changes the source if it has sent nothing new. The result is that of [`Self::next_source`].
    pub(super) fn on_timeout(&mut self, position: u64, snapshots: bool, now: Time) -> Option<u64> {
        if let Snapshot::Loading(download) = &mut self.snapshot {
            let patience = if self.base.is_some() { PATIENCE_IN_VIEW } else { PATIENCE };
            if self.is_paused {
                download.since = now;
            } else if now.since(download.since) >= patience {
                self.change_donor(now);
            }
            return None;
        }

        let has_progress = core::mem::take(&mut self.has_progress);
        let is_silent = !has_progress && !self.is_paused && now >= self.announced_until;
        self.silent_intervals = if is_silent { self.silent_intervals + 1 } else { 0 };
        if self.silent_intervals < self.intervals {
            return None;
        }

        self.next_source(position, snapshots, now)
    }

    /// Stays with the first source that announces a large chunk, so that no other one sends it too.
    pub(super) fn on_announcement(&mut self, from: NodeId, now: Time) {
        let Some(turn) = self.turn_of(from) else { return };

        let waits_for_other = turn != self.turn && now < self.announced_until;
        if !self.is_loading() && !waits_for_other {
            self.turn = turn;
            self.announced_until = now + PATIENCE_ANNOUNCED;
        }
    }

    /// Gives the sources more time if one has answered after its turn. Otherwise no answer would
    /// ever be expected if the round trip is longer than the timer interval.
    pub(super) fn on_unexpected(&mut self, from: NodeId, requested: u64, position: u64) {
        if self.source() != Some(from) && !self.is_loading() && requested == position + 1 {
            self.intervals = INTERVALS_MAX.min(2 * self.intervals);
        }
    }

    /// Whether a chunk answers the last request, and not an earlier one or an earlier instance.
    pub(super) fn expects(&self, from: NodeId, requested: u64, position: u64) -> bool {
        self.source() == Some(from) && !self.is_loading() && requested == position + 1
    }

    /// Notes that the source keeps nothing before position `first`.
    pub(super) fn note_gap(&mut self, first: u64) {
        self.first_kept = Some(self.first_kept.map_or(first, |kept| kept.min(first)));
    }

    /// Notes that a source in a view of newcomers is at position `last`. Returns the position
    /// to continue from if all members are stuck at the same one, since they only ask each other.
    pub(super) fn on_behind(&mut self, from: NodeId, last: u64, position: u64) -> Option<u64> {
        let base = self.base.filter(|base| position < *base)?;
        self.behind.insert(from, last);

        let is_stuck = |source| self.behind.get(source) == Some(&position);
        self.sources.iter().all(is_stuck).then_some(base + 1)
    }

    /// Turns to the next source. Returns the position to continue from, if no source keeps the
    /// messages before it and no snapshot can replace them.
    pub(super) fn next_source(&mut self, position: u64, snapshots: bool, now: Time) -> Option<u64> {
        self.pass_turn();
        self.silent_intervals = 0;
        self.announced_until = Time::ZERO;

        self.failures += 1;
        if self.failures < self.sources.len() {
            return None;
        }

        // All sources have had their turn. If they only keep later messages, there is a gap.
        self.failures = 0;
        let first = self.first_kept.take().filter(|first| *first > position + 1)?;

        if snapshots && !self.follows_loss && self.snapshot == Snapshot::Unrequested {
            let download = Download { began: now, since: now, ..Download::default() };
            self.snapshot = Snapshot::Loading(download);
            return None;
        }

        self.has_progress = true;
        Some(self.base.map_or(first, |base| first.min(base + 1)))
    }

    /// Notes that this node has more of the order.
    pub(super) fn note_progress(&mut self) {
        self.has_progress = true;
        self.failures = 0;
        self.first_kept = None;
        self.snapshot = Snapshot::Unrequested;
    }

    /// Takes a part of a snapshot, while this node is at `position`.
    pub(super) fn on_part(
        &mut self,
        from: NodeId,
        part: &Part,
        position: u64,
        now: Time,
    ) -> PartOutcome {
        let is_donor = self.source() == Some(from);
        // A snapshot from after the base shows that the view has ended.
        let is_after_base = self.base.is_some_and(|base| part.position > base);
        if !is_donor || is_after_base {
            return PartOutcome::Nothing;
        }

        let Snapshot::Loading(download) = &mut self.snapshot else { return PartOutcome::Nothing };
        if part.position > position {
            return download.add(part, now);
        }

        // The donor has no snapshot, or an older one than this node needs.
        self.change_donor(now);
        match &self.snapshot {
            // The timer starts the next round.
            Snapshot::Loading(download) if download.failures >= self.sources.len() => {
                PartOutcome::Nothing
            }
            _ => PartOutcome::Partial,
        }
    }

    pub(super) fn check_invariants(&self) {
        assert!(self.turn < self.sources.len().max(1), "the turn is that of a source");
        assert!((1..=INTERVALS_MAX).contains(&self.intervals), "a turn has a limited length");
        assert!(self.base.is_none() || self.is_reported, "a member does not ask to join");
    }

    fn change_donor(&mut self, now: Time) {
        self.pass_turn();

        let Snapshot::Loading(download) = &mut self.snapshot else { return };
        download.failures += 1;
        download.since = now;

        let has_searched = self.base.is_some() || now.since(download.began) >= DONOR_SEARCH;
        if download.failures >= self.sources.len() && has_searched {
            self.snapshot = Snapshot::Unavailable;
        }
    }

    fn pass_turn(&mut self) {
        self.turn = (self.turn + 1) % self.sources.len().max(1);
    }

    /// The index of `node` among the sources.
    fn turn_of(&self, node: NodeId) -> Option<usize> {
        self.sources.iter().position(|source| *source == node)
    }

    /// Whether this node is loading a snapshot.
    fn is_loading(&self) -> bool {
        matches!(self.snapshot, Snapshot::Loading(_))
    }
}

impl Download {
    /// Adds a part if it is the next one.
    fn add(&mut self, part: &Part, now: Time) -> PartOutcome {
        let end = part.offset.saturating_add(part.bytes.len() as u64);
        if part.size > SNAPSHOT_BYTES_MAX as u64 || end > part.size {
            return PartOutcome::Invalid;
        }

        if part.snapshot != self.snapshot {
            if part.offset > 0 {
                return PartOutcome::Nothing;
            }

            // T8: parts of different snapshots are never combined.
            self.snapshot = part.snapshot;
            self.state.clear();
            self.state.reserve(part.size as usize);
        }

        let at = self.state.len() as u64;
        if part.offset != at {
            return PartOutcome::Nothing;
        }

        self.since = now;
        if part.bytes.is_empty() && at < part.size {
            return PartOutcome::Nothing; // The donor announces the part.
        }

        self.state.extend_from_slice(&part.bytes);
        if end < part.size {
            return PartOutcome::Partial;
        }
        PartOutcome::Complete(self.state.split().freeze())
    }
}
