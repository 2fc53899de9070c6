//! Rumors that neighbours have and this node has not: which neighbour is asked for them, and when.

use super::requests::Requests;
use crate::{
    gossip::{
        CHECKED_MAX, Origin, Range, Rumor, WANT_RUMORS, neighbors::NeighborTable,
        sequences::length, store::Overdue,
    },
    id::NodeId,
    time::Time,
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::time::Duration;

/// Maximum number of ranges that are tracked. The next comparison finds the rest again.
const RANGES_MAX: usize = 4096;

/// After this many unanswered requests, the node no longer believes the announcement.
const ATTEMPTS_MAX: u32 = 8;

/// How long an announced rumor may still arrive by itself, until there are measurements.
const PUSH_DELAY: Duration = Duration::from_millis(50);
/// The bounds of the push delay. Scheduling noise would trigger repairs below the lower one.
const PUSH_DELAY_MIN: Duration = Duration::from_millis(20);
const PUSH_DELAY_MAX: Duration = Duration::from_secs(1);

/// How long an answer may take, until there are measurements.
const ANSWER_DELAY: Duration = Duration::from_millis(200);
/// The initial answer delay between distant nodes. Answers to repeated requests are not measured,
/// so a value that is too small would never be corrected.
const ANSWER_DELAY_DISTANT: Duration = Duration::from_secs(1);
/// The bounds of the answer delay. The upper one also limits the back-off of repeated requests.
const ANSWER_DELAY_MIN: Duration = Duration::from_millis(50);
const ANSWER_DELAY_MAX: Duration = Duration::from_secs(2);

/// The missing ranges, which do not overlap, and the open requests for them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct MissingRanges {
    ranges: BTreeMap<(Origin, u64), MissingRange>,
    requests: BTreeMap<NodeId, Requests>,
    /// How long after its announcement a pushed rumor arrives.
    push_delay: Estimate,
    /// How long after a request the answer begins.
    answer_delay: Estimate,
}

/// A missing range. Its first number is the key in the map.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct MissingRange {
    last: u64,
    announced: Time,
    /// When to request it, or to give up the open request.
    due: Time,
    /// Whether the rumors were expected to arrive by themselves. If not, the tree is broken here.
    is_expected: bool,
    /// Whether it is due, but all neighbours that have it are busy with other answers.
    is_blocked: bool,
    /// The number of unanswered requests.
    attempts: u32,
    /// The neighbour that is being asked, and the number of the request.
    request: Option<(NodeId, u64)>,
    /// All neighbours that were asked.
    asked: Vec<NodeId>,
    /// The neighbour whose link joined the tree because of this range.
    grafted: Option<NodeId>,
    /// The neighbours that no longer retain it.
    forgotten_by: Vec<NodeId>,
}

/// What was known about a rumor that has arrived.
#[derive(Default)]
pub(crate) struct Arrival {
    /// All neighbours that were asked for it.
    pub(crate) asked: Vec<NodeId>,
    /// The request that this sender has answered, if it is still open.
    pub(crate) request: Option<u64>,
    pub(crate) overdue: Option<Overdue>,
}

/// What the neighbours offer of the beginning of a missing range.
struct Sources {
    /// The neighbours that can be asked, each with the last number to request from it.
    available: Vec<(NodeId, u64)>,
    /// Whether other neighbours have it, but cannot take another request now.
    is_busy: bool,
    /// The remaining neighbours have nothing up to this number.
    unavailable_up_to: u64,
}

/// The result of [`MissingRanges::request_due`], apart from the requests.
#[derive(Default)]
pub(super) struct Outcome {
    /// The links that should join the tree: it has failed to deliver what these neighbours have.
    pub(super) grafts: BTreeSet<NodeId>,
    /// The ranges that no known source retains.
    pub(super) lost: Vec<Range>,
}

impl MissingRanges {
    pub(super) fn new(is_distant: bool) -> Self {
        let answer_delay = if is_distant { ANSWER_DELAY_DISTANT } else { ANSWER_DELAY };
        Self {
            ranges: BTreeMap::new(),
            requests: BTreeMap::new(),
            push_delay: Estimate::new(PUSH_DELAY),
            answer_delay: Estimate::new(answer_delay),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.ranges.is_empty()
    }

    /// The number of missing rumors.
    pub(crate) fn total(&self) -> u64 {
        let lengths = self.ranges.iter().map(|((_, first), range)| length(*first, range.last));
        lengths.fold(0, u64::saturating_add)
    }

    /// How long an announced rumor may still arrive by itself.
    pub(crate) fn push_timeout(&self) -> Duration {
        self.push_delay.bound(PUSH_DELAY_MIN, PUSH_DELAY_MAX)
    }

    /// How long an answer may take to begin.
    pub(crate) fn answer_timeout(&self) -> Duration {
        self.answer_delay.bound(ANSWER_DELAY_MIN, ANSWER_DELAY_MAX)
    }

    /// A rumor was pushed this long after its announcement.
    pub(super) fn measure_push(&mut self, delay: Duration) {
        self.push_delay.sample(delay);
    }

    /// Adds `first..=last`. If it is expected to arrive by itself, it is requested only after
    /// [`Self::push_timeout`]. Parts that are listed already stay unchanged.
    pub(super) fn add(
        &mut self,
        origin: Origin,
        (first, last): (u64, u64),
        is_expected: bool,
        now: Time,
    ) {
        debug_assert!(first <= last, "a missing range is not empty");
        let due = if is_expected { now + self.push_timeout() } else { now };
        let new = MissingRange { announced: now, due, is_expected, ..MissingRange::default() };

        let mut next = first;
        for (start, end) in self.overlapping(origin, first, last) {
            if start > next {
                self.insert(origin, next, MissingRange { last: start - 1, ..new.clone() });
            }
            next = end + 1;
        }

        if next <= last {
            self.insert(origin, next, MissingRange { last, ..new });
        }
    }

    /// A rumor has arrived from this neighbour.
    pub(super) fn arrive(&mut self, rumor: &Rumor, from: NodeId) -> Arrival {
        let Some((_, range)) = self.take(rumor.origin, rumor.sequence, rumor.last()).pop() else {
            return Arrival::default();
        };

        let request = range.request.filter(|(asked, _)| *asked == from);
        let overdue = Overdue { since: range.announced, grafted: range.grafted };
        Arrival {
            request: request.map(|(_, number)| number),
            overdue: range.is_expected.then_some(overdue),
            asked: range.asked,
        }
    }

    /// Removes and returns the listed parts of `first..=last`.
    pub(super) fn take(
        &mut self,
        origin: Origin,
        first: u64,
        last: u64,
    ) -> Vec<(u64, MissingRange)> {
        let mut taken = Vec::new();
        if self.ranges.is_empty() {
            return taken;
        }

        for (start, end) in self.overlapping(origin, first, last) {
            let range = self.ranges.remove(&(origin, start)).expect("it was just found");
            if start < first {
                self.insert(origin, start, MissingRange { last: first - 1, ..range.clone() });
            }
            if end > last {
                self.insert(origin, last + 1, range.clone());
            }

            let start = start.max(first);
            let end = end.min(last);
            self.settle(&range, length(start, end));
            taken.push((start, MissingRange { last: end, ..range }));
        }

        taken
    }

    /// Adds a range, unless there are too many: a peer that sends every other rumor could otherwise
    /// split a range without limit.
    fn insert(&mut self, origin: Origin, first: u64, range: MissingRange) {
        if self.ranges.len() < RANGES_MAX {
            self.ranges.insert((origin, first), range);
        } else {
            self.settle(&range, length(first, range.last));
        }
    }

    /// Subtracts this many rumors from the open request for a range, if there is one.
    fn settle(&mut self, range: &MissingRange, rumors: u64) {
        if let Some((peer, request)) = range.request
            && let Some(requests) = self.requests.get_mut(&peer)
        {
            requests.settle(request, rumors);
        }
    }

    /// Puts a part back that [`Self::take`] has removed. Its request is over.
    fn put_back(&mut self, origin: Origin, first: u64, range: MissingRange) {
        self.ranges.insert((origin, first), MissingRange { request: None, ..range });
    }

    /// Prepares requests for the ranges that are due, or nearly due. See [`Self::take_requests`].
    pub(super) fn request_due(
        &mut self,
        neighbors: &mut NeighborTable,
        now: Time,
        mut random_below: impl FnMut(u64) -> u64,
    ) -> Outcome {
        self.expire(now);

        let mut outcome = Outcome::default();
        let soon = now + self.push_timeout() / 4;
        let is_due = |range: &MissingRange| range.request.is_none() && range.due <= soon;
        let due = self.ranges.iter().filter(|(_, range)| is_due(range)).map(|(key, _)| *key);
        let mut due: BTreeSet<(Origin, u64)> = due.collect();

        while let Some((origin, first)) = due.pop_first() {
            let Some(last) = self.ranges.get(&(origin, first)).map(|range| range.last) else {
                continue;
            };

            let range = Range { origin, first, last };
            let end = self.request(range, neighbors, now, &mut random_below, &mut outcome);
            if end < last {
                due.insert((origin, end + 1));
            }
        }

        outcome
    }

    /// Requests the beginning of a missing range from a random neighbour that has it. Returns the
    /// last number that was requested, postponed or given up.
    fn request(
        &mut self,
        Range { origin, first, last }: Range,
        neighbors: &mut NeighborTable,
        now: Time,
        random_below: impl FnOnce(u64) -> u64,
        outcome: &mut Outcome,
    ) -> u64 {
        let (_, mut range) = self.take(origin, first, last).pop().expect("it was just found");
        if range.attempts >= ATTEMPTS_MAX {
            // Nobody answers: the announcement was wrong, or came from an earlier instance.
            for peer in range.asked {
                if let Some(neighbor) = neighbors.get_mut(peer) {
                    neighbor.forget_stream(origin);
                }
            }
            return last;
        }

        let Sources { available: mut sources, is_busy, unavailable_up_to } =
            self.sources(origin, first, &range, neighbors);
        if sources.is_empty() && is_busy {
            range.due = now + self.answer_timeout();
            range.is_blocked = true;
            self.put_back(origin, first, range);
            return last;
        }

        if sources.is_empty() {
            // If a neighbour announces it again, the node will learn of it again.
            let end = unavailable_up_to.min(last);
            if !range.forgotten_by.is_empty() {
                outcome.lost.push(Range { origin, first, last: end });
            }
            if end < last {
                self.put_back(origin, end + 1, range);
            }
            return end;
        }

        // Neighbours that were not asked yet come first.
        if sources.iter().any(|(peer, _)| !range.asked.contains(peer)) {
            sources.retain(|(peer, _)| !range.asked.contains(peer));
        }
        let (peer, end) = sources[random_below(sources.len() as u64) as usize];

        let end = end.min(last);
        if end < last {
            self.put_back(origin, end + 1, range.clone());
        }

        if range.is_expected {
            outcome.grafts.insert(peer);
            if neighbors.get(peer).is_some_and(|neighbor| !neighbor.is_eager()) {
                range.grafted = Some(peer);
            }
        }

        self.request_from(peer, (origin, first), MissingRange { last: end, ..range }, now);
        end
    }

    /// Finds the neighbours that have the rumor `first` of a missing range.
    fn sources(
        &self,
        origin: Origin,
        first: u64,
        range: &MissingRange,
        neighbors: &NeighborTable,
    ) -> Sources {
        let mut available = Vec::new();
        let mut is_busy = false;
        let mut unavailable_up_to = u64::MAX;

        for (peer, neighbor) in neighbors.active() {
            let Some(has) = neighbor.stream(origin) else { continue };
            let (has_first, end) = has.span(first);
            if !has_first || range.forgotten_by.contains(&peer) {
                unavailable_up_to = unavailable_up_to.min(end);
                continue;
            }

            match self.requests.get(&peer).map_or(WANT_RUMORS as u64, Requests::capacity) {
                0 => is_busy = true,
                capacity => available.push((peer, end.min(first.saturating_add(capacity - 1)))),
            }
        }

        Sources { available, is_busy, unavailable_up_to }
    }

    fn request_from(
        &mut self,
        peer: NodeId,
        (origin, first): (Origin, u64),
        mut range: MissingRange,
        now: Time,
    ) {
        let requests = self.requests.entry(peer).or_default();
        let requested = Range { origin, first, last: range.last };
        let number = requests.add(requested, range.attempts == 0, now);
        if !range.asked.contains(&peer) {
            range.asked.push(peer);
        }

        let timeout = self.answer_timeout() * (1 << range.attempts.min(3));
        range.due = now + timeout.min(ANSWER_DELAY_MAX);
        range.request = Some((peer, number));
        range.is_blocked = false;
        self.ranges.insert((origin, first), range);
    }

    /// The requests to send now.
    pub(super) fn take_requests(&mut self) -> impl Iterator<Item = (NodeId, Vec<Range>)> {
        let requests = self.requests.iter_mut();
        requests
            .flat_map(|(peer, requests)| requests.take_unsent().map(move |ranges| (*peer, ranges)))
    }

    /// A requested rumor of this size has arrived. `request` is the number of the request, if it is
    /// still open. Returns whether more can be requested now.
    pub(super) fn on_answer(
        &mut self,
        from: NodeId,
        request: Option<u64>,
        rumor: &Rumor,
        now: Time,
    ) -> bool {
        if let Some(requests) = self.requests.get_mut(&from) {
            if let Some(asked) = requests.take_unanswered_since() {
                self.answer_delay.sample(now.since(asked));
            }
            requests.receive(request, rumor.count(), rumor.payload_bytes(), now);
        }

        self.resume(from, now)
    }

    /// This neighbour no longer retains these rumors.
    pub(super) fn on_forgotten(&mut self, from: NodeId, gone: Range, now: Time) {
        for (first, mut range) in self.take(gone.origin, gone.first, gone.last) {
            if range.asked.contains(&from) && !range.forgotten_by.contains(&from) {
                range.forgotten_by.push(from);
                range.due = now;
            }
            self.put_back(gone.origin, first, range);
        }
    }

    /// If an answer has ended, makes the ranges due that it left out, and those that waited for a
    /// free neighbour. Returns whether anything can be requested.
    pub(super) fn resume(&mut self, peer: NodeId, now: Time) -> bool {
        let Some(requests) = self.requests.get_mut(&peer) else { return false };
        requests.note_progress(now);
        if !requests.take_ended() {
            return false;
        }

        for range in self.ranges.values_mut() {
            if range.request.is_some_and(|(of, number)| of == peer && !requests.is_open(number)) {
                range.request = None;
                range.due = now;
            } else if range.is_blocked {
                range.due = now;
            }
            range.is_blocked &= range.due > now;
        }

        !self.ranges.is_empty()
    }

    /// Forgets all requests to a peer that is gone, so that another neighbour can be asked.
    pub(super) fn forget_requests_to(&mut self, peer: NodeId, now: Time) {
        self.requests.remove(&peer);

        for range in self.ranges.values_mut() {
            range.asked.retain(|asked| *asked != peer);
            if range.request.is_some_and(|(of, _)| of == peer) {
                range.request = None;
                range.due = now;
            }
        }
    }

    /// Gives up requests that are due, unless the neighbour is still sending answers.
    fn expire(&mut self, now: Time) {
        let timeout = self.answer_timeout();

        for ((_, first), range) in &mut self.ranges {
            let Some((peer, number)) = range.request else { continue };
            if range.due > now {
                continue;
            }

            let requests = self.requests.get_mut(&peer).expect("the peer was asked");
            let deadline = requests.progress() + timeout;
            if deadline > now {
                range.due = deadline;
            } else {
                range.request = None;
                range.attempts += 1;
                requests.time_out(number, length(*first, range.last));
            }
        }

        self.requests.retain(|_, requests| requests.is_in_use(now));
    }

    /// The origins of ranges whose requests were not answered.
    pub(crate) fn unanswered(&self) -> impl Iterator<Item = Origin> {
        let unanswered = self.ranges.iter().filter(|(_, range)| range.attempts > 0);
        unanswered.map(|((origin, _), _)| *origin)
    }

    pub(crate) fn next_due(&self) -> Option<Time> {
        self.ranges.values().map(|range| range.due).min()
    }

    pub(super) fn check_invariants(&self) {
        let mut previous_end = None;

        for (&(origin, first), range) in self.ranges.iter().take(CHECKED_MAX) {
            assert!(first <= range.last, "a missing range is not empty");
            assert!(previous_end < Some((origin, first)), "missing ranges do not overlap");
            previous_end = Some((origin, range.last));

            if let Some((peer, number)) = range.request {
                let is_open = self.requests.get(&peer).is_some_and(|to| to.is_open(number));
                assert!(is_open, "the request of a range is open");
                assert!(range.asked.contains(&peer), "an answer to a request is recognized");
            }
        }
    }

    /// The first and last numbers of the listed ranges that overlap `first..=last`.
    fn overlapping(&self, origin: Origin, first: u64, last: u64) -> Vec<(u64, u64)> {
        let before = self.ranges.range(..(origin, first)).next_back();
        let before = before.filter(|((of, _), range)| *of == origin && range.last >= first);
        let within = self.ranges.range((origin, first)..=(origin, last));

        before.into_iter().chain(within).map(|((_, start), range)| (*start, range.last)).collect()
    }
}

/// A smoothed delay and its deviation in nanoseconds (Jacobson 1988, with gains 1/8 and 1/4).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Estimate {
    mean: u64,
    deviation: u64,
}

impl Estimate {
    fn new(first: Duration) -> Self {
        let nanos = first.as_nanos() as u64;
        Self { mean: nanos / 2, deviation: nanos / 8 }
    }

    fn sample(&mut self, sample: Duration) {
        // The limit keeps a single late copy from stopping repairs.
        let sample = sample.as_nanos().min(1_000_000_000) as u64;
        let off = self.mean.abs_diff(sample);

        self.deviation = self.deviation - self.deviation / 4 + off / 4;
        self.mean = self.mean - self.mean / 8 + sample / 8;
    }

    /// The mean plus four deviations, within these bounds.
    fn bound(&self, min: Duration, max: Duration) -> Duration {
        Duration::from_nanos(self.mean + 4 * self.deviation).clamp(min, max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    use crate::testing::instance_id;

    #[test]
    fn number_of_ranges_is_bounded() {
        let origin = Origin { node: NodeId::from_name("p1"), life: instance_id(1) };
        let now = Time::ZERO;
        let mut missing = MissingRanges::new(false);
        missing.add(origin, (1, 1_000_000), false, now);

        for number in 1..=RANGES_MAX as u64 {
            for (first, range) in missing.take(origin, 2 * number, 2 * number) {
                missing.put_back(origin, first, range);
            }
        }

        assert!(missing.ranges.len() <= RANGES_MAX + 1, "{}", missing.ranges.len());
    }
}
