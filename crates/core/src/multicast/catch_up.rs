//! Catch-up: fetches the part of the order that this node missed, from one other node after another.

use super::{
    snapshot::{Download, Part, Progress},
    types::Body,
};
use crate::{id::NodeId, time::Time};
use alloc::{collections::BTreeMap, vec::Vec};

/// The progress of catch-up.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct CatchUp {
    sources: Vec<NodeId>,
    /// The source to ask: an index.
    turn: usize,
    /// The last position before this node's view, if it is in one. Later messages are received in the
    /// view.
    pub(super) base: Option<u64>,
    /// Whether this node has reported that it is near the end of the order.
    pub(super) is_reported: bool,
    /// The number of consecutive sources without new messages.
    failures: usize,
    /// The first position that any of them keeps.
    first_kept: Option<u64>,
    snapshot: Snapshot,
    /// Whether catch-up pauses, because the application does not read or the disk is slow.
    pub(super) is_paused: bool,
    /// Whether messages have arrived since the timer was set.
    has_progress: bool,
    /// The time of the last request.
    pub(super) since: Time,
    /// The number of this node's view, if all its members are newcomers. They may all lack the same messages.
    pub(super) view_of_newcomers: Option<u64>,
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

impl CatchUp {
    /// Begins to catch up from `sources`. Continues to load the snapshot that was being loaded `before`, if
    /// its donor is still available.
    pub(super) fn new(
        sources: Vec<NodeId>,
        base: Option<u64>,
        before: Option<Self>,
        now: Time,
    ) -> Self {
        let mut catch_up = Self {
            sources,
            turn: 0,
            base,
            is_reported: base.is_some(),
            failures: 0,
            first_kept: None,
            snapshot: Snapshot::Unrequested,
            is_paused: false,
            has_progress: false,
            since: now,
            view_of_newcomers: None,
            behind: BTreeMap::new(),
        };
        if let Some(Self { sources, turn, snapshot: Snapshot::Loading(download), .. }) = before {
            let donor = sources.get(turn);
            if let Some(turn) = catch_up.sources.iter().position(|source| Some(source) == donor) {
                catch_up.turn = turn;
                catch_up.snapshot = Snapshot::Loading(download.with_new_donors());
            }
        }
        catch_up
    }

    /// The source that was asked last, and when.
    pub(super) fn waits_for(&self) -> Option<(NodeId, Time)> {
        Some((*self.sources.get(self.turn)?, self.since))
    }

    /// Whether this node needs more messages to join or to take part in its view. Otherwise it only stays
    /// near the end of the order.
    pub(super) fn is_needed(&self) -> bool {
        self.base.is_some() || !self.is_reported
    }

    /// Whether a node at `position` has everything from before its view.
    pub(super) fn is_complete(&self, position: u64) -> bool {
        self.base.is_some_and(|base| position >= base)
    }

    /// Whether `node` is a source.
    pub(super) fn has_source(&self, node: NodeId) -> bool {
        self.sources.contains(&node)
    }

    /// The next request, and the source to ask, unless catch-up pauses.
    pub(super) fn next_request(
        &mut self,
        position: u64,
        is_paused: bool,
        now: Time,
    ) -> Option<(NodeId, Body)> {
        self.is_paused = is_paused;
        let source = *self.sources.get(self.turn).filter(|_| !is_paused)?;
        self.since = now;
        Some(match &self.snapshot {
            Snapshot::Loading(download) => (source, download.request()),
            _ => (source, Body::Learn { from: position + 1 }),
        })
    }

    /// The source has not answered in time, or has nothing new. Returns the position to continue from, if
    /// no source keeps the messages before it.
    pub(super) fn on_timeout(&mut self, position: u64, snapshots: bool, now: Time) -> Option<u64> {
        if let Snapshot::Loading(download) = &mut self.snapshot {
            if self.is_paused {
                download.pause(now);
            } else if download.is_overdue(self.base.is_some(), now) {
                self.change_donor(now);
            }
            return None;
        }
        let has_progress = core::mem::take(&mut self.has_progress);
        if has_progress || self.is_paused {
            return None;
        }
        self.change_source(position, snapshots, now)
    }

    /// Whether `from` answers the last request. If not, the answer is a duplicate, or for an earlier
    /// instance.
    pub(super) fn expects(&self, from: NodeId, requested: u64, position: u64) -> bool {
        let is_loading = matches!(self.snapshot, Snapshot::Loading(_));
        self.sources.get(self.turn) == Some(&from) && !is_loading && requested == position + 1
    }

    /// The source keeps nothing before position `first`, which is later than this node needs. The result is
    /// that of [`Self::on_timeout`].
    pub(super) fn on_gap(
        &mut self,
        first: u64,
        position: u64,
        snapshots: bool,
        now: Time,
    ) -> Option<u64> {
        self.first_kept = Some(self.first_kept.map_or(first, |kept| kept.min(first)));
        self.change_source(position, snapshots, now)
    }

    /// A source is behind in `view`, at position `last`. Returns the position to continue from, if all members are
    /// stuck at the same one: they only learn from each other.
    pub(super) fn on_behind(
        &mut self,
        from: NodeId,
        view: u64,
        last: u64,
        position: u64,
    ) -> Option<u64> {
        let base =
            self.base.filter(|base| self.view_of_newcomers == Some(view) && position < *base)?;
        self.behind.insert(from, last);
        self.sources
            .iter()
            .all(|source| self.behind.get(source) == Some(&position))
            .then_some(base + 1)
    }

    fn change_source(&mut self, position: u64, snapshots: bool, now: Time) -> Option<u64> {
        self.turn = (self.turn + 1) % self.sources.len().max(1);
        self.failures += 1;
        if self.failures < self.sources.len() {
            return None;
        }
        self.failures = 0;
        let first = self.first_kept.take().filter(|first| *first > position + 1)?;
        if snapshots && self.snapshot == Snapshot::Unrequested {
            self.snapshot = Snapshot::Loading(Download::new(now));
            return None;
        }
        self.has_progress = true;
        Some(self.base.map_or(first, |base| first.min(base + 1)))
    }

    /// Notes that this node has more of the order.
    pub(super) fn note_progress(&mut self) {
        (self.has_progress, self.failures, self.first_kept) = (true, 0, None);
        self.snapshot = Snapshot::Unrequested;
    }

    /// Takes a part of a snapshot.
    pub(super) fn on_part(
        &mut self,
        from: NodeId,
        part: &Part,
        position: u64,
        now: Time,
    ) -> Progress {
        let is_donor = self.sources.get(self.turn) == Some(&from);
        let Snapshot::Loading(download) = &mut self.snapshot else { return Progress::Nothing };
        if !is_donor || self.base.is_some_and(|base| part.position > base) {
            return Progress::Nothing; // If the position is after the base, the view has ended.
        }
        if part.position > position {
            return download.add(part, now);
        }
        // The donor has no snapshot, or an older one than this node needs.
        self.change_donor(now);
        match &self.snapshot {
            // The timer starts the next round.
            Snapshot::Loading(download) if download.has_asked_all(self.sources.len()) => {
                Progress::Nothing
            }
            _ => Progress::Partial,
        }
    }

    fn change_donor(&mut self, now: Time) {
        self.turn = (self.turn + 1) % self.sources.len().max(1);
        let Snapshot::Loading(download) = &mut self.snapshot else { return };
        download.change_donor(now);
        if download.has_failed(self.sources.len(), self.base.is_some(), now) {
            self.snapshot = Snapshot::Unavailable;
        }
    }
}
