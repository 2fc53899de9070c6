//! How a driver shares a busy link between the protocols.
//!
//! The protocols do not know the bandwidth of a link. They send what they have, and repeat it after
//! a time-out. A driver therefore gives each link several [lanes](Lane), and drops repetitions of
//! data that is still [underway](Underway). Safety does not depend on either.

use crate::{
    gossip::{self, Content},
    holds,
    multicast::{self, Body},
    stack::Message,
    time::Time,
    trace::TraceHasher,
    values,
};
use alloc::collections::{BTreeMap, VecDeque};
use core::{
    hash::{Hash, Hasher as _},
    time::Duration,
};

/// Smaller ordered messages and rumors have no subject: tracking them costs more than a repetition.
const TRACKED_BYTES_MIN: usize = 16 << 10;
/// The longest time in the queue that extends the time for an answer.
const WAIT_MAX: Duration = Duration::from_secs(2);

/// A queue of a link. Urgent messages overtake all others, and the bulk lanes take turns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Lane {
    /// Ordered messages.
    Order,
    /// Rumors, and the messages that describe them.
    Gossip,
    /// The state that a member misses: cuts, catch-up chunks, snapshots, records of jobs and tables of holds.
    /// Large batches of values travel here, too.
    State,
    /// Tokens, leases, views, clocks and heartbeats.
    Urgent,
}

impl Lane {
    /// The bulk lanes. Each one converts to its index in this list.
    pub const BULK: [Self; 3] = [Self::Order, Self::Gossip, Self::State];

    /// Returns the lane for this kind of message.
    pub fn of(message: &Message) -> Self {
        match message {
            Message::Order(message) => Self::of_order(&message.body),
            Message::OrderBlock(_) => Self::Order,
            // Liveness probes must not wait behind rumors.
            Message::Gossip(gossip::Message::Ping { .. } | gossip::Message::Ack { .. }) => {
                Self::Urgent
            }
            // A publisher waits for it. Its request must stay behind the rumors.
            Message::Gossip(gossip::Message::Receipt(_)) => Self::Urgent,
            // Calls wait for these. Equal tables need no other message.
            Message::Values(message) if is_large_step(message) => Self::State,
            Message::Values(
                values::Message::Exchange { .. }
                | values::Message::Exchanged { .. }
                | values::Message::Sequence { .. },
            ) => Self::Urgent,
            Message::Gossip(_) | Message::Values(_) => Self::Gossip,
            Message::Jobs(message) if message.records.len() > 1 => Self::State,
            Message::Scheduler(message) if message.jobs.len() > 1 => Self::State,
            Message::Holds(message) if is_table(message) => Self::State,
            Message::Detector(_)
            | Message::Bootstrap(_)
            | Message::Change(_)
            | Message::Lock(_)
            | Message::Jobs(_)
            | Message::Scheduler(_)
            | Message::Holds(_)
            | Message::Roles(_)
            | Message::Holders(_) => Self::Urgent,
        }
    }

    fn of_order(body: &Body) -> Self {
        match body {
            Body::Data { .. } => Self::Order,
            // An announcement overtakes the data that it announces.
            Body::Lesson { deliveries, .. } if deliveries.is_empty() => Self::Urgent,
            Body::Loaded { bytes, .. } if bytes.is_empty() => Self::Urgent,
            Body::Fetched { .. } | Body::Lesson { .. } | Body::Loaded { .. } => Self::State,
            _ => Self::Urgent,
        }
    }
}

/// Returns whether a message contains a table with holds.
fn is_table(message: &holds::Message) -> bool {
    matches!(&message.body, holds::Body::Table { table, .. } if !table.is_empty())
}

/// Returns whether a message contains so many confirmed values that it would delay urgent ones.
fn is_large_step(message: &values::Message) -> bool {
    matches!(message, values::Message::Sequence { step, .. } if step.bytes() >= TRACKED_BYTES_MIN)
}

/// Identifies the data in a message. A repetition has the same subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Subject {
    hash: u64,
    /// Whether the message is a further fragment of the previous one.
    is_continuation: bool,
}

impl Subject {
    /// Returns the subject of a message with bulk data that a protocol may repeat.
    pub fn of(message: &Message) -> Option<Self> {
        match message {
            Message::Order(message) => Self::of_order(message),
            Message::Gossip(message) => Self::of_gossip(message),
            Message::Jobs(records) if records.records.len() > 1 => Some(Self::exactly(message)),
            Message::Scheduler(jobs) if jobs.jobs.len() > 1 => Some(Self::exactly(message)),
            Message::Holds(holds) if is_table(holds) => Some(Self::exactly(message)),
            Message::Values(values) if is_large_step(values) => Some(Self::exactly(message)),
            _ => None,
        }
    }

    /// Returns a subject that only an equal message has. This reads the whole message.
    pub fn exactly(message: &Message) -> Self {
        Self::new(message, 0)
    }

    fn of_order(multicast::Message { view, body }: &multicast::Message) -> Option<Self> {
        match *body {
            Body::Data { sequence, index, count, ref payload, .. }
                if count > 1 || payload.len() >= TRACKED_BYTES_MIN =>
            {
                Some(Self::new(("data", view, sequence), index))
            }
            Body::Fetched { sender, sequence, index, .. } => {
                Some(Self::new(("cut", view, sender, sequence), index))
            }
            Body::Lesson { ref deliveries, .. } => {
                Some(Self::new(("chunk", deliveries.first()?.position), 0))
            }
            Body::Loaded { snapshot, offset, ref bytes, .. } if !bytes.is_empty() => {
                Some(Self::new(("snapshot", snapshot, offset), 0))
            }
            _ => None,
        }
    }

    fn of_gossip(message: &gossip::Message) -> Option<Self> {
        match message {
            gossip::Message::Rumor(block) if block.count() > 1 => {
                Some(Self::new(("rumors", block.origin, block.sequence, block.count()), 0))
            }
            gossip::Message::Rumor(gossip::Rumor { origin, sequence, content, .. }) => {
                let (Content::User { payload, .. } | Content::Piece { payload, .. }) = content
                else {
                    return None;
                };
                if payload.len() < TRACKED_BYTES_MIN {
                    return None;
                }

                Some(Self::new(("rumor", origin, sequence), 0))
            }
            gossip::Message::Rumors { origin, first, said: rumors } => {
                Some(Self::new(("rumors", origin, first, rumors.len()), 0))
            }
            _ => None,
        }
    }

    fn new(identity: impl Hash, fragment: u32) -> Self {
        let mut hasher = TraceHasher::default();
        identity.hash(&mut hasher);
        Self { hash: hasher.finish(), is_continuation: fragment > 0 }
    }
}

/// The subjects that one bulk lane of a link has queued, or has sent so recently that the peer cannot
/// have answered.
///
/// A *position* counts the bytes of the lane since the link came up.
#[derive(Clone, Debug, Default)]
pub struct Underway {
    /// For each subject, the time when it may be sent again: `Time::MAX` while it is queued.
    until: BTreeMap<u64, Time>,
    queued: VecDeque<Queued>,
    /// The subjects that have left the queue, oldest first.
    sent: VecDeque<u64>,
    /// Whether the last message was a repetition.
    is_dropping: bool,
}

#[derive(Clone, Debug)]
struct Queued {
    hash: u64,
    since: Time,
    /// The position of the end of its batch. None until the batch is queued.
    end: Option<u64>,
}

impl Underway {
    /// Returns whether to send a message. All fragments of a message get the same answer.
    pub fn admits(&mut self, Subject { hash, is_continuation }: Subject, now: Time) -> bool {
        if is_continuation {
            return !self.is_dropping;
        }

        self.is_dropping = self.until.get(&hash).is_some_and(|until| now < *until);
        if self.is_dropping {
            return false;
        }

        self.until.insert(hash, Time::MAX);
        self.queued.push_back(Queued { hash, since: now, end: None });
        true
    }

    /// Notes that all admitted messages are in the queue, which ends at `position`.
    pub fn on_queued(&mut self, position: u64) {
        for queued in self.queued.iter_mut().rev().take_while(|queued| queued.end.is_none()) {
            queued.end = Some(position);
        }
    }

    /// Notes that everything up to `position` has left the queue.
    pub fn on_sent(&mut self, position: u64, round_trip: Duration, now: Time) {
        let is_sent = |queued: &mut Queued| queued.end.is_some_and(|end| end <= position);
        while let Some(Queued { hash, since, .. }) = self.queued.pop_front_if(is_sent) {
            // A message that had to wait is probably also slow to arrive, and to be answered.
            let waited = now.since(since).min(WAIT_MAX);
            self.until.insert(hash, now + round_trip + waited);
            self.sent.push_back(hash);
        }

        self.forget_overdue(now);
    }

    /// Forgets the oldest subjects whose answers are overdue.
    fn forget_overdue(&mut self, now: Time) {
        while let Some(hash) = self.sent.front() {
            match self.until.get(hash).copied() {
                // A subject that is queued again gets a new entry when it is sent.
                None | Some(Time::MAX) => {}
                Some(until) if until <= now => {
                    self.until.remove(hash);
                }
                Some(_) => return,
            }

            self.sent.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Time {
        Time::ZERO + Duration::from_millis(millis)
    }

    /// Offers both fragments of an ordered message, and returns which ones are admitted.
    fn offer(underway: &mut Underway, sequence: u64, millis: u64) -> [bool; 2] {
        [0, 1].map(|index| {
            let payload = "x".into();
            let body = Body::Data { sequence, time: 1, index, count: 2, payload, collects: false };
            let subject = Subject::of(&Message::Order(multicast::Message { view: 1, body }));
            underway.admits(subject.unwrap(), at(millis))
        })
    }

    #[test]
    fn repetition_waits_until_an_answer_is_overdue() {
        let mut underway = Underway::default();
        assert_eq!(offer(&mut underway, 1, 0), [true; 2]);
        underway.on_queued(100);
        assert_eq!(offer(&mut underway, 2, 0), [true; 2]);
        underway.on_queued(200);

        underway.on_sent(99, Duration::ZERO, at(20_000));
        assert_eq!(offer(&mut underway, 1, 29_000), [false; 2]);

        underway.on_sent(100, Duration::from_millis(300), at(30_000));
        assert_eq!(offer(&mut underway, 1, 32_299), [false; 2]);
        assert_eq!(offer(&mut underway, 1, 32_300), [true; 2]);
        assert_eq!(offer(&mut underway, 2, 32_300), [false; 2]);
    }

    #[test]
    fn fast_link_drops_and_keeps_nothing() {
        let mut underway = Underway::default();
        for position in 1..10 {
            assert_eq!(offer(&mut underway, position % 2, 5), [true; 2]);
            underway.on_queued(position);
            underway.on_sent(position, Duration::ZERO, at(5));
        }

        assert!(underway.until.is_empty() && underway.sent.is_empty());
    }
}
