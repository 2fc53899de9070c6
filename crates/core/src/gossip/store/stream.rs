//! The stream of one origin, and its retained rumors.

use crate::{
    gossip::{
        Content, Origin, RANGES_MAX, Range, Rumor, Stamp, Topic, WANT_BYTES, WANT_RUMORS,
        sequences::SequenceSet,
    },
    id::{Name, NodeId, hash_words},
    time::Time,
};
use alloc::{boxed::Box, collections::BTreeMap, vec::Vec};
use core::time::Duration;

/// The overhead that each retained message counts for, so that empty ones are limited too.
pub(crate) const RUMOR_COST: usize = 64;

/// The rumors of one origin that a node knows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Stream {
    pub(super) known: SequenceSet,
    /// From the record, or a placeholder.
    pub(super) name: Option<Name>,
    /// The blocks by their first number. Boxed, because most look-ups only need the numbers.
    pub(super) retained: BTreeMap<u64, Box<Retained>>,
    pub(super) is_retired: bool,
    /// The hash in the hash tree, and whether it is out of date.
    pub(super) hash: u64,
    has_changed: bool,
    /// The rumors that count as known but have never arrived. After very many gaps, it also has the oldest other ones.
    given_up: Option<Box<SequenceSet>>,
}

/// A retained rumor, and how it arrived.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Retained {
    pub(crate) rumor: Rumor,
    pub(crate) arrived: Time,
    /// The neighbour that sent it. None for own rumors.
    pub(crate) from: Option<NodeId>,
    /// The neighbours that were asked for it.
    pub(crate) asked: Vec<NodeId>,
    /// Set if it was requested because the tree had not delivered it, and still has not.
    pub(crate) overdue: Option<Overdue>,
    /// Whether rumor mongering still pushes it.
    pub(crate) is_hot: bool,
    /// Prefix delegation: this node has forwarded it to the members that share this many digits.
    pub(crate) level: u8,
}

/// A rumor that the tree should have delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Overdue {
    pub(crate) since: Time,
    /// The neighbour whose link joined the tree because of it.
    pub(crate) grafted: Option<NodeId>,
}

/// The answer to a request.
#[derive(Default)]
pub(crate) struct Answer {
    /// The retained rumors as the neighbour receives them, up to a limit.
    pub(crate) rumors: Vec<Rumor>,
    /// The ranges that are known, but no longer retained.
    pub(crate) forgotten: Vec<Range>,
    messages: u64,
    bytes: usize,
}

impl Stream {
    /// Whether neighbours compare this stream.
    pub(super) fn is_listed(&self, lists_records: bool) -> bool {
        !self.is_retired && (lists_records || self.known.end() > 1)
    }

    /// Whether each number of this range has arrived, or was given up.
    pub(super) fn knows_all(&self, first: u64, last: u64) -> bool {
        let (is_known, end) = self.known.span(first);
        is_known && last <= end
    }

    /// The retained rumors, without the record.
    pub(super) fn user_rumors(&self) -> impl Iterator<Item = &Retained> {
        self.retained.range(1..).map(|(_, retained)| &**retained)
    }

    /// The block with this number.
    pub(super) fn get(&self, sequence: u64) -> Option<&Retained> {
        let (_, retained) = self.retained.range(..=sequence).next_back()?;
        (sequence <= retained.rumor.last()).then_some(retained)
    }

    pub(super) fn get_mut(&mut self, sequence: u64) -> Option<&mut Retained> {
        let (_, retained) = self.retained.range_mut(..=sequence).next_back()?;
        (sequence <= retained.rumor.last()).then_some(retained)
    }

    /// Marks the hash as out of date, and lists the stream in `changed` once.
    pub(super) fn change(&mut self, origin: Origin, changed: &mut Vec<Origin>) {
        if !self.has_changed {
            self.has_changed = true;
            changed.push(origin);
        }
    }

    /// Brings the hash up to date. A stream that is not compared has the hash 0.
    pub(super) fn rehash(&mut self, origin: Origin, lists_records: bool) {
        self.has_changed = false;
        self.hash = if self.is_listed(lists_records) { hash(origin, &self.known) } else { 0 };
    }

    pub(super) fn give_up(&mut self, first: u64, last: u64) {
        self.given_up.get_or_insert_default().cover(first, last);
    }

    /// The known numbers, without those that were given up, and without these further ranges.
    pub(super) fn arrived_without(&self, ranges: impl Iterator<Item = (u64, u64)>) -> SequenceSet {
        let mut lacking = self.given_up.as_deref().cloned().unwrap_or_default();
        for (first, last) in ranges {
            lacking.cover(first, last);
        }

        // The newest come first, in case there is no room for all ranges.
        let mut arrived = SequenceSet::default();
        for (first, last) in lacking.missing(&self.known).into_iter().rev() {
            arrived.insert(first, last);
        }
        arrived
    }

    /// Whether this rumor may have been given up.
    pub(super) fn may_be_given_up(&self, sequence: u64) -> bool {
        let content = self.get(sequence).map(|retained| &retained.rumor.content);
        let has_arrived = matches!(content, Some(Content::User { .. }));

        !has_arrived && self.given_up.as_ref().is_some_and(|it| it.contains(sequence))
    }

    /// Adds a requested range of this stream to an answer, until that is full.
    pub(super) fn answer(&self, range: Range, age_max: Duration, now: Time, answer: &mut Answer) {
        let end = range.last.saturating_add(1).min(self.known.end());
        let mut next = range.first;
        let start = self.get(next).map_or(next, |block| block.rumor.sequence);
        let retained = self.retained.range(start.min(end)..end);
        let mut retained = retained.filter(|(_, it)| !it.is_outdated(age_max, now)).peekable();

        while next < end && !answer.is_full() {
            if let Some((_, found)) = retained.next_if(|(sequence, _)| **sequence <= next) {
                let last = found.rumor.last().min(end.min(next.saturating_add(answer.room())) - 1);
                answer.add(found.as_answer(age_max, now).part(next..=last));
                next = last + 1;
                continue;
            }

            let gap_end = retained.peek().map_or(end, |(sequence, _)| **sequence);
            let (is_known, last) = self.known.span(next);
            let last = last.min(gap_end - 1);

            if is_known && answer.forgotten.len() < RANGES_MAX {
                answer.forgotten.push(Range { origin: range.origin, first: next, last });
            }
            next = last + 1;
        }
    }
}

impl Retained {
    /// Creates the entry of a rumor that no neighbour has sent.
    pub(crate) fn new(rumor: Rumor, level: u8, arrived: Time) -> Self {
        Self { rumor, arrived, from: None, asked: Vec::new(), overdue: None, is_hot: false, level }
    }

    /// The time since the rumor was published. Without a stamp, that is the time since its arrival.
    pub(super) fn age(&self, now: Time) -> Duration {
        now.since(self.arrived).saturating_add(self.age_on_arrival())
    }

    fn age_on_arrival(&self) -> Duration {
        let stamp = self.rumor.topic().and_then(Topic::stamp);
        Duration::from_millis(stamp.map_or(0, |stamp| stamp.age_ms))
    }

    /// Whether the rumor has expired, and is only stored because a younger one has arrived before it.
    fn is_outdated(&self, age_max: Duration, now: Time) -> bool {
        !self.age_on_arrival().is_zero() && self.age(now) >= age_max
    }

    /// The rumor for a neighbour that has missed it, with its age.
    fn as_answer(&self, age_max: Duration, now: Time) -> Rumor {
        let mut rumor = self.rumor.forwarded();
        let (Content::User { topic, .. } | Content::Piece { topic, .. }) = &mut rumor.content
        else {
            return rumor;
        };

        if let Some(&stamp) = topic.stamp() {
            // An own rumor that has waited this long for its first neighbour still needs time to spread.
            let age = self.age(now);
            let age = if age < age_max { age } else { age_max / 2 };
            *topic = topic.with_stamp(Stamp { age_ms: (age.as_millis() as u64).max(1), ..stamp });
        }
        rumor
    }
}

impl Answer {
    fn add(&mut self, rumor: Rumor) {
        self.messages += rumor.count();
        self.bytes += rumor.payload_bytes();
        self.rumors.push(rumor);
    }

    /// How many more messages fit.
    fn room(&self) -> u64 {
        WANT_RUMORS as u64 - self.messages
    }

    fn is_full(&self) -> bool {
        self.room() == 0 || self.bytes >= WANT_BYTES
    }
}

/// The number of bytes that a rumor counts for while it is retained.
pub(super) fn cost(rumor: &Rumor) -> usize {
    match &rumor.content {
        Content::Record { .. } => RUMOR_COST,
        Content::User { topic, payload } | Content::Piece { topic, payload, .. } => {
            let topic_bytes = if topic.is_default() { 0 } else { topic.as_str().len() };
            (RUMOR_COST + topic_bytes) * rumor.count() as usize + payload.len()
        }
    }
}

fn hash(origin: Origin, known: &SequenceSet) -> u64 {
    let instance = origin.life.0;
    let head = [origin.node.raw(), instance as u64, (instance >> 64) as u64, known.up_to()];
    let beyond = known.beyond().iter().flat_map(|(first, last)| [*first, *last]);
    hash_words(head.into_iter().chain(beyond))
}
