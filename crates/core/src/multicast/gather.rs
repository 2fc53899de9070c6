//! Fetches the missing messages of a cut from the members that have them (T7).

use super::{
    resend::{PART_BYTES_MAX, PART_MESSAGES_MAX},
    stream::{Fragment, Limits, Outcome, Stream},
    transfers::TRANSFER_BYTES,
    types::{Body, Cut, Holder},
};
use crate::{id::NodeId, time::Time};
use alloc::vec::Vec;
use core::time::Duration;

/// How often a restarted member without memory asks every holder before it gives up.
const ROUNDS_MAX: usize = 2;

/// How many rounds without a useful answer mean that the messages may be lost.
const SILENT_ROUNDS_MAX: usize = 16;

/// How many timer intervals may pass between two fragments of a large message.
const FRAGMENT_INTERVALS: u32 = 15;

/// The state of fetching a cut. Fetched messages are kept apart from those received in the view,
/// because the report of this member must not change (V2).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Gathering {
    pub(super) cut: Cut,
    holders: Vec<Holder>,
    /// For each sender, the messages after those that were received in the view.
    pub(super) streams: Vec<Stream>,
    /// The index of the holder to ask next.
    turn: usize,
    request: Option<Request>,
    /// Whether messages have arrived since the timer was set.
    has_progress: bool,
    /// The number of consecutive requests without progress.
    failures: usize,
    /// When a fragment of the next missing message last arrived, or else when the wait began.
    answered: Time,
    /// The position of this member at the last time-out. It grows while the member catches up.
    position: Option<u64>,
    /// Whether no message may be left out.
    insists: bool,
    /// Whether everything was gathered and reported.
    pub(super) is_done: bool,
}

/// The last request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Request {
    holder: NodeId,
    sender: usize,
    /// The last requested sequence.
    to: u64,
    /// The bytes that have arrived since.
    bytes: usize,
    /// The size of the largest message that has arrived since.
    largest: usize,
    since: Time,
}

impl Gathering {
    /// Begins to gather `cut` into these empty streams.
    pub(super) fn new(
        cut: Cut,
        holders: Vec<Holder>,
        insists: bool,
        streams: Vec<Stream>,
        now: Time,
    ) -> Self {
        Self {
            cut,
            holders,
            streams,
            turn: 0,
            request: None,
            has_progress: false,
            failures: 0,
            answered: now,
            position: None,
            insists,
            is_done: false,
        }
    }

    /// Turns to another cut. Keeps the fetched messages, because they are the same in every cut.
    pub(super) fn continue_with(self, cut: Cut, holders: Vec<Holder>, insists: bool) -> Self {
        // Holders that did not answer before have not received anything since.
        let failures = if self.holders == holders { self.failures + 1 } else { 0 };

        Self { failures, ..Self::new(cut, holders, insists, self.streams, self.answered) }
    }

    /// The holder that was asked last, and when.
    pub(super) fn waits_for(&self) -> Option<(NodeId, Time)> {
        self.request.as_ref().map(|request| (request.holder, request.since))
    }

    /// Takes a fragment. Returns whether this ends the answer: everything requested has arrived, or
    /// as much as one answer may contain. None if the fragment is invalid.
    pub(super) fn receive(
        &mut self,
        sender: usize,
        fragment: Fragment,
        limits: &Limits,
        now: Time,
    ) -> Option<bool> {
        if self.is_done || fragment.sequence > self.cut.ends[sender] {
            return Some(false); // The answer belongs to an earlier cut.
        }

        let bytes = fragment.payload.len();
        let sequence = fragment.sequence;
        let stream = &mut self.streams[sender];
        let before = stream.received();

        // An answer can be larger than the window of a sender. Each dropped fragment would wedge the group for another interval.
        match stream.receive(fragment, &limits.with_room(PART_BYTES_MAX)) {
            Outcome::Invalid => return None,
            Outcome::Duplicate => return Some(false),
            Outcome::Buffered | Outcome::Received => {}
        }

        // A holder that has dropped the next message still answers with later ones.
        if sequence == before + 1 {
            self.answered = now;
        }
        let received = stream.received();
        self.has_progress |= received > before;

        let Some(request) = self.request.as_mut().filter(|request| request.sender == sender) else {
            return Some(false);
        };
        request.bytes += bytes;
        for (_, message) in stream.range(before + 1, received) {
            request.largest = request.largest.max(message.payload.len());
        }

        // The answer probably ends here if another message of that size would not fit into it.
        let is_full = received > before && request.bytes + request.largest > PART_BYTES_MAX;
        Some(received >= request.to || is_full)
    }

    /// Turns to the next holder if there was no progress since the last time-out.
    pub(super) fn on_timeout(&mut self, position: u64, repeat: Duration, now: Time) {
        let has_advanced = self.position.replace(position).is_some_and(|before| before < position);
        let has_progress = core::mem::take(&mut self.has_progress) || has_advanced;

        // Another holder would send the whole of a large message again.
        if has_progress || self.is_large_message_arriving(repeat, now) {
            self.failures = 0;
        } else {
            self.turn = (self.turn + 1) % self.holders.len().max(1);
            self.failures += 1;
        }
    }

    fn is_large_message_arriving(&self, repeat: Duration, now: Time) -> bool {
        let Some(request) = &self.request else { return false };

        self.streams[request.sender].buffered_bytes() >= TRANSFER_BYTES
            && now.since(self.answered) < repeat * FRAGMENT_INTERVALS
    }

    /// Whether the missing messages may be lost, because no holder has sent them for a long time.
    pub(super) fn is_silent(&self, repeat: Duration, now: Time) -> bool {
        now.since(self.answered) > repeat * (SILENT_ROUNDS_MAX * self.holders.len()) as u32
    }

    /// Whether a member that is behind should stop waiting for the messages from before the view. After a loss it skips
    /// them anyway, and the restarted members that have caused the loss may have been their only source (V5).
    pub(super) fn gives_up_catch_up(&self) -> bool {
        self.cut.lost && self.failures > SILENT_ROUNDS_MAX
    }

    /// Leaves out the missing messages if no holder supplies them. Only a member without memory may
    /// do this, because it delivers none of the cut (V6).
    pub(super) fn skip_unavailable(&mut self, is_silent: bool) {
        // Alternating proposers name other holders each time, so the total time counts as well.
        if !self.insists && (is_silent || self.failures > ROUNDS_MAX * self.holders.len()) {
            self.cut.ends = self.streams.iter().map(Stream::received).collect();
        }
    }

    /// The first sender with a missing message of the cut.
    pub(super) fn missing_sender(&self) -> Option<usize> {
        let is_missing = |sender: &usize| self.streams[*sender].received() < self.cut.ends[*sender];
        (0..self.streams.len()).find(is_missing)
    }

    /// Returns the request for the next missing messages with its receiver, if a holder has them.
    pub(super) fn next_request(&mut self, now: Time) -> Option<(NodeId, Body)> {
        self.request = None;
        let sender = self.missing_sender()?;
        let from = self.streams[sender].received() + 1;

        let n = self.holders.len();
        let mut in_turn = (0..n).map(|offset| &self.holders[(self.turn + offset) % n]);
        let holder = in_turn.find(|holder| holder.received[sender] >= from)?;

        let end = self.cut.ends[sender].min(holder.received[sender]);
        let to = end.min(from + PART_MESSAGES_MAX as u64 - 1);

        let holder = holder.node;
        self.request = Some(Request { holder, sender, to, bytes: 0, largest: 0, since: now });
        Some((holder, Body::Fetch { sender: sender as u16, from, to }))
    }

    pub(super) fn check_invariants(&self) {
        self.streams.iter().for_each(Stream::check_invariants);

        assert!(self.turn < self.holders.len().max(1), "the turn is that of a holder");
        assert!(!self.is_done || self.missing_sender().is_none(), "a gathered cut is whole (T7)");
    }
}

/// The messages of the view that ended last, for members that still gather its cut.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct PreviousView {
    pub(super) number: u64,
    pub(super) members: Vec<NodeId>,
    pub(super) streams: Vec<Stream>,
}

impl PreviousView {
    /// Keeps only the messages that some surviving member may need: those that are not stable.
    pub(super) fn without_stable(mut self, stable: &[u64], limits: &Limits) -> Self {
        for (stream, stable) in self.streams.iter_mut().zip(stable) {
            stream.release(*stable, limits);
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::multicast::{stream::fragments, tests::config};
    use alloc::vec;
    use bytes::Bytes;

    #[test]
    fn catch_up_is_given_up_only_when_it_stalls() {
        let cut = Cut { lost: true, ..Cut::default() };
        let mut gathering = Gathering::new(cut, Vec::new(), true, Vec::new(), Time::ZERO);

        (0..=20).for_each(|position| gathering.on_timeout(position, Duration::ZERO, Time::ZERO));
        assert!(!gathering.gives_up_catch_up());

        (0..=20).for_each(|_| gathering.on_timeout(20, Duration::ZERO, Time::ZERO));
        assert!(gathering.gives_up_catch_up());
    }

    #[test]
    fn one_answer_is_enough_in_any_order() {
        let limits = Limits::new(&config(0), 3);
        let cut = Cut { ends: vec![20], ..Cut::default() };
        let streams = vec![Stream::default()];
        let mut gathering = Gathering::new(cut, Vec::new(), true, streams, Time::ZERO);

        let payload = Bytes::from(vec![0; 200]);
        for fragment in (1..=20).rev().flat_map(|number| fragments(number, number, &payload, 100)) {
            gathering.receive(0, fragment, &limits, Time::ZERO).unwrap();
        }
        assert_eq!(gathering.missing_sender(), None);
    }
}
