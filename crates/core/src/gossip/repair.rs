//! Repair: a node requests the rumors that it has missed, and neighbours answer from their store.
//!
//! `missing` decides which neighbour is asked for which rumors, and when. `requests` limits what
//! one neighbour is asked for at a time. `answers` is the other side.

mod answers;
mod missing;
mod requests;

use super::{
    Message, Origin, RANGES_MAX, Range, Rumor, Strategy, Timer,
    effects::{Alarm, Cx},
    membership::Membership,
    sequences::SequenceSet,
    shared::Shared,
    store::Store,
};
use crate::{id::NodeId, mutation::Mutation, time::Time};
pub(super) use answers::answer_request;
use core::time::Duration;
use missing::{Arrival, MissingRanges};

/// Sends the requests for missing rumors when they are due.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Repair {
    missing: MissingRanges,
    alarm: Alarm,
}

impl Repair {
    pub(super) fn new(strategy: Strategy) -> Self {
        let is_distant = strategy == Strategy::Direct;
        Self { missing: MissingRanges::new(is_distant), alarm: Alarm::new(Timer::Want) }
    }

    pub(super) fn missing(&self) -> &MissingRanges {
        &self.missing
    }

    // ---- Rumors that turn out to be missing ----

    /// Notes which of these announced rumors are missing. If they are expected to arrive by
    /// themselves, the request waits. Call [`Self::arm`] afterwards.
    pub(super) fn add_missing(
        &mut self,
        origin: Origin,
        announced: &SequenceSet,
        is_expected: bool,
        store: &Store,
        now: Time,
    ) {
        for (first, last) in store.missing(origin, announced) {
            // Records are sent ahead of pushed rumors, so a missing one is not in flight.
            if first == 0 {
                self.missing.add(origin, (0, 0), false, now);
            }
            if last > 0 {
                self.missing.add(origin, (first.max(1), last), is_expected, now);
            }
        }
    }

    /// Expects all earlier rumors of a stream from the neighbour that has pushed this one.
    pub(super) fn expect_earlier(
        &mut self,
        from: NodeId,
        origin: Origin,
        sequence: u64,
        shared: &mut Shared,
        cx: &mut Cx<'_>,
    ) {
        if shared.store.known(origin).is_none_or(|known| known.up_to() >= sequence) {
            return;
        }

        let earlier = SequenceSet::below(sequence);
        for range in shared.store.missing(origin, &earlier) {
            self.missing.add(origin, range, true, cx.now());
        }

        shared.note_has_all(from, origin, &earlier);
        self.arm(cx);
    }

    // ---- Requests ----

    /// Sets the timer for the next request.
    pub(super) fn arm(&mut self, cx: &mut Cx<'_>) {
        if let Some(due) = self.missing.next_due() {
            self.alarm.set(due, cx);
        }
    }

    /// Requests everything that is due, and gives up what no neighbour retains.
    pub(super) fn on_timer(
        &mut self,
        membership: Option<&Membership>,
        shared: &mut Shared,
        cx: &mut Cx<'_>,
    ) {
        let now = cx.now();
        self.alarm.on_fired();
        let random_below = |bound| cx.random_below(bound);
        let outcome = self.missing.request_due(&mut shared.neighbors, now, random_below);

        for range in outcome.lost {
            shared.store.give_up(range);
            if let Some(membership) = membership {
                membership.note_stream(range.origin, &mut shared.store);
            }
        }

        if shared.has_tree() {
            for peer in outcome.grafts {
                // The link to the source joins the tree (Plumtree, algorithm 2).
                shared.set_eager(peer, true);
                cx.send(peer, Message::Graft);
            }
        }

        for (peer, ranges) in self.missing.take_requests() {
            // An announcement carries no payload. If the push to B is lost, and its neighbours only
            // announce the rumor, B knows of it but never gets it without this request.
            if !cx.has(Mutation::NeverAsks) {
                cx.send(peer, Message::Want { ranges, together: true });
            }
        }
        self.arm(cx);
    }

    /// A neighbour is gone or has restarted, so others are asked in its place.
    pub(super) fn forget_requests_to(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        self.missing.forget_requests_to(peer, cx.now());
        self.arm(cx);
    }

    /// The record of a stream needs no repair, because the member table has supplied it.
    pub(super) fn cancel_record(&mut self, origin: Origin) {
        self.missing.take(origin, 0, 0);
    }

    // ---- Rumors that arrive ----

    /// A new rumor has arrived, requested or not. Returns what was done to get it.
    pub(super) fn on_arrival(&mut self, rumor: &Rumor, from: NodeId) -> Arrival {
        self.missing.arrive(rumor, from)
    }

    /// A requested rumor has arrived. `request` is the number of the request, if it is still open.
    pub(super) fn on_answer(
        &mut self,
        from: NodeId,
        request: Option<u64>,
        rumor: &Rumor,
        cx: &mut Cx<'_>,
    ) {
        let can_request = self.missing.on_answer(from, request, rumor, cx.now());
        if can_request {
            self.arm(cx);
        }
    }

    /// A rumor was pushed this long after its announcement.
    pub(super) fn measure_push(&mut self, delay: Duration) {
        self.missing.measure_push(delay);
    }

    /// A neighbour no longer retains these rumors.
    pub(super) fn on_forgotten(
        &mut self,
        from: NodeId,
        ranges: &[Range],
        shared: &mut Shared,
        cx: &mut Cx<'_>,
    ) {
        for range in ranges.iter().take(RANGES_MAX) {
            // A range cannot begin with 0, because records are never dropped.
            let is_valid = (1..=range.last).contains(&range.first)
                && shared.is_valid_number(range.origin, range.last);

            if is_valid {
                self.missing.on_forgotten(from, *range, cx.now());
            } else {
                shared.ignore();
            }
        }

        self.missing.resume(from, cx.now());
        self.arm(cx);
    }

    pub(super) fn check_invariants(&self) {
        assert!(self.missing.is_empty() || self.alarm.is_set(), "missing rumors have a timer");
        self.missing.check_invariants();
    }
}
