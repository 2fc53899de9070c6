//! The open requests to one neighbour, and how much more it can be asked for.
//!
//! The answer to a request has a limited size. To catch up quickly, a node pipelines as many
//! requests as the neighbour answers in [`AHEAD`] at its latest pace.

use crate::{
    gossip::{Range, WANT_BYTES, WANT_RUMORS, sequences::length},
    time::Time,
};
use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;

/// How long the answers to all open requests may take. New rumors have to wait behind them.
const AHEAD: Duration = Duration::from_millis(250);
/// Maximum number of full requests at a time: with the largest answers, 20 MiB.
const REQUESTS_MAX: u64 = 40;
/// At most this many requests are open per answered one: a single burst does not show the speed of
/// the link.
const GROWTH: u64 = 8;
/// How long the pace is remembered after the last answer.
const IDLE: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Requests {
    /// The requests that are not answered completely, by number.
    open: BTreeMap<u64, Request>,
    next: u64,
    /// Whether a request has ended since the last [`Self::take_ended`].
    has_ended: bool,
    /// When the last answer arrived, or the idle neighbour was asked.
    progress: Time,
    /// When the neighbour was asked, until its answer begins. None after a lost answer, because
    /// answers to repeated requests are ambiguous (Karn's rule).
    unanswered_since: Option<Time>,
    /// Whether answers are arriving.
    is_answering: bool,
    /// The pace of the latest answers: the number of rumors, their size, and the time they took.
    rumors: u64,
    bytes: usize,
    took: Duration,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Request {
    /// The requested ranges, until they are sent.
    ranges: Vec<Range>,
    /// The number of rumors that are still expected.
    outstanding: u64,
    /// The size of those that have arrived.
    bytes: usize,
}

impl Requests {
    pub(super) fn is_in_use(&self, now: Time) -> bool {
        !self.open.is_empty() || now.since(self.progress) < IDLE
    }

    pub(super) fn is_open(&self, number: u64) -> bool {
        self.open.contains_key(&number)
    }

    /// When the neighbour last answered, or was asked while it was idle.
    pub(super) fn progress(&self) -> Time {
        self.progress
    }

    pub(super) fn note_progress(&mut self, now: Time) {
        self.progress = now;
    }

    /// Returns when the neighbour was asked, if the answer that begins now can be measured.
    pub(super) fn take_unanswered_since(&mut self) -> Option<Time> {
        self.unanswered_since.take()
    }

    /// How many more rumors can be requested in one range now.
    pub(super) fn capacity(&self) -> u64 {
        let outstanding: u64 = self.open.values().map(|request| request.outstanding).sum();
        let size = self.request_size();
        (size * self.requests_at_a_time()).saturating_sub(outstanding).min(size)
    }

    /// Whether enough rumors have arrived to know the pace.
    fn has_pace(&self) -> bool {
        self.rumors >= WANT_RUMORS as u64 || self.bytes >= WANT_BYTES
    }

    /// How many rumors fit into one answer, if they are as large as the latest ones.
    fn request_size(&self) -> u64 {
        if !self.has_pace() {
            return WANT_RUMORS as u64;
        }

        let fit = self.rumors * WANT_BYTES as u64 / self.bytes.max(1) as u64;
        fit.clamp(1, WANT_RUMORS as u64)
    }

    fn requests_at_a_time(&self) -> u64 {
        if !self.has_pace() {
            return 1;
        }

        let rumors = u128::from(self.rumors) * AHEAD.as_nanos() / self.took.as_nanos().max(1);
        let requests = rumors / u128::from(self.request_size());

        let answered = self.next - self.open.len() as u64;
        let requests_max = REQUESTS_MAX.min(GROWTH * answered).max(1);
        requests.clamp(1, requests_max.into()) as u64
    }

    /// Adds this range to the last request, or to a new one. Returns the number of the request.
    pub(super) fn add(&mut self, range: Range, is_first_time: bool, now: Time) -> u64 {
        if self.open.is_empty() {
            self.unanswered_since = is_first_time.then_some(now);
            self.progress = now;
            self.is_answering = false;
        }

        let rumors = length(range.first, range.last);
        let size_max = self.request_size();
        if let Some(mut last) = self.open.last_entry() {
            let request = last.get_mut();
            let is_sent = request.ranges.is_empty();
            if !is_sent && request.outstanding + rumors <= size_max {
                request.ranges.push(range);
                request.outstanding += rumors;
                return *last.key();
            }
        }

        let number = self.next;
        self.next += 1;
        let request = Request { ranges: alloc::vec![range], outstanding: rumors, bytes: 0 };
        self.open.insert(number, request);
        number
    }

    /// The ranges of the requests that were not sent yet.
    pub(super) fn take_unsent(&mut self) -> impl Iterator<Item = Vec<Range>> {
        let ranges = self.open.values_mut().map(|request| &mut request.ranges);
        ranges.filter(|ranges| !ranges.is_empty()).map(core::mem::take)
    }

    /// Stops waiting for this many rumors of a request.
    pub(super) fn time_out(&mut self, number: u64, rumors: u64) {
        self.unanswered_since = None;
        self.settle(number, rumors);
    }

    /// Subtracts this many rumors from those that a request expects.
    pub(super) fn settle(&mut self, number: u64, rumors: u64) {
        let Some(request) = self.open.get_mut(&number) else { return };

        request.outstanding -= rumors;
        if request.outstanding == 0 {
            self.end(number);
        }
    }

    /// Requested rumors have arrived. Answers arrive in order, so if the request is not known, it
    /// is the oldest one.
    pub(super) fn receive(&mut self, number: Option<u64>, rumors: u64, bytes: usize, now: Time) {
        self.measure_pace(rumors, bytes, now);

        let Some(number) = number.or_else(|| self.open.keys().next().copied()) else { return };
        let Some(request) = self.open.get_mut(&number) else { return };
        request.bytes += bytes;
        if request.bytes >= WANT_BYTES {
            self.end(number); // The neighbour ends its answer at this size.
        }
    }

    fn measure_pace(&mut self, rumors: u64, bytes: usize, now: Time) {
        if self.is_answering {
            self.took += now.since(self.progress);
        }
        self.is_answering = true;
        self.progress = now;

        self.rumors += rumors;
        self.bytes += bytes;
        if self.rumors >= 4 * WANT_RUMORS as u64 || self.bytes >= 4 * WANT_BYTES {
            // Later rumors count more.
            self.rumors /= 2;
            self.bytes /= 2;
            self.took /= 2;
        }
    }

    fn end(&mut self, number: u64) {
        self.open.remove(&number);
        self.has_ended = true;
    }

    /// Whether a request has ended since the last call.
    pub(super) fn take_ended(&mut self) -> bool {
        core::mem::take(&mut self.has_ended)
    }
}
