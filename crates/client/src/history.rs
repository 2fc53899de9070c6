//! Decides whether the ordered messages of an agent continue those that a reader has seen.
//!
//! A position is valid in one history only. A new group starts another history, and so does a group that is restored from
//! a backup.

use crate::{
    api::{
        readiness::Subject,
        v1::{self, delivery::Kind},
    },
    doubt::doubt_of,
};
use roundelay::core::view::EPOCH_VIEWS;
use serde::{Deserialize, Serialize};
use std::{mem::take, time::Duration};

/// An idle group that lacks known messages for this long will never get them.
const LAG_MAX: Duration = Duration::from_secs(3);

/// Identifies the group whose order a position belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    pub id: u64,
    /// The number of recoveries without a quorum.
    pub epoch: u64,
    /// The first group in its history. Places of version 0.1.2 lack this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<u64>,
}

/// Identifies a message that a reader has seen. A restored group has another one at that position.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fingerprint {
    pub position: u64,
    pub checksum: u32,
}

/// Says where a reader continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OrderPosition {
    pub group: Group,
    pub next: u64,
    /// The last finished message, or the first unfinished one. Places of version 0.1.1 lack this.
    #[serde(rename = "landmark", default, skip_serializing_if = "Option::is_none")]
    pub fingerprint: Option<Fingerprint>,
}

/// The meaning of a status for a reader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The agent is not yet in a group that it will keep.
    Wait,
    /// Nothing contradicts the history of the reader.
    Own,
    /// The group is unrelated to the previous one. The reader has returned to position 1.
    Replaced,
    /// The agent lacks messages that the reader has seen, and may still get them.
    Behind,
    /// The group has lost messages that the reader has seen.
    Restored,
}

/// The meaning of a delivery for a reader.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    /// A new message, or the part of a gap that the reader has not passed.
    Deliver(Kind),
    /// The first new message after a saved place that the agent could not prove, because it lacks the message there.
    Unproven(v1::Message),
    Skip,
    /// The reader has seen another message at this position.
    Restored(u64),
}

/// Tells an agent that is slow from a group that has lost messages.
#[derive(Debug, Default)]
pub struct Lag {
    /// The position of an idle agent, and since when it has been there.
    idle: Option<(u64, Duration)>,
    /// Since when the agent lacks the messages, although it has no doubt about its order.
    behind_since: Option<Duration>,
}

/// The progress of one reader, across calls and restarts.
#[derive(Debug, Default)]
pub struct Reader {
    /// The group and the next position may be unknown until the agent is in a group.
    group: Option<Group>,
    next: Option<u64>,
    fingerprint: Option<Fingerprint>,
    /// Whether the fingerprint is that of a saved place, and has not been compared yet.
    is_unproven: bool,
    /// Whether all positions before the next one have existed. A reader may start at a future one.
    was_reached: bool,
    /// The position that the current call delivers next.
    awaited: u64,
    lag: Lag,
}

impl Group {
    /// An `origin` of 0 is unknown.
    pub fn new(id: u64, epoch: u64, origin: u64) -> Self {
        Self { id, epoch, origin: (origin != 0).then_some(origin) }
    }

    /// Whether this group continues the positions of the other one, as after a recovery without a quorum.
    pub fn continues(self, before: Self) -> bool {
        let is_unrelated = self.origin.zip(before.origin).is_some_and(|(new, old)| new != old);
        self.id == before.id || (self.epoch > before.epoch && !is_unrelated)
    }
}

impl Fingerprint {
    pub fn of(message: &v1::Message) -> Self {
        let mut checksum = crc32fast::Hasher::new();
        checksum.update(&message.time.to_be_bytes());
        checksum.update(&message.payload);
        Self { position: message.position, checksum: checksum.finalize() }
    }
}

impl Lag {
    /// Compares the length of the order with a position that has existed.
    pub fn on_status(&mut self, status: &v1::StatusResponse, seen: u64, now: Duration) -> Verdict {
        let length = length(status);
        let earlier = self.idle.take().filter(|(position, _)| *position == length);
        let has_doubt = doubt_of(status, Subject::Group).is_some();
        self.behind_since = self.behind_since.or(Some(now)).filter(|_| length < seen && !has_doubt);
        if length >= seen {
            return Verdict::Own;
        }

        // An agent that is only slow makes progress, or says what it waits for.
        let is_waiting = status.changing || status.order_wait.is_some();
        if is_waiting || has_doubt {
            return Verdict::Behind;
        }

        let (_, since) = *self.idle.insert(earlier.unwrap_or((length, now)));
        if now >= since + LAG_MAX { Verdict::Restored } else { Verdict::Behind }
    }
}

impl Reader {
    /// Continues at a saved position, or else begins at `start` or with new messages.
    pub fn new(start: Option<u64>, saved: Option<OrderPosition>) -> Self {
        let Some(OrderPosition { group, next, fingerprint }) = saved else {
            return Self { next: start, ..Self::default() };
        };

        let was_reached = fingerprint.is_some() || Some(next) != start;
        let is_unproven = fingerprint.is_some();
        Self {
            group: Some(group),
            next: Some(next),
            fingerprint,
            is_unproven,
            was_reached,
            ..Self::default()
        }
    }

    /// Returns to position 1, because the reader cannot know where two histories part.
    pub fn restart(&mut self) {
        *self = Self { next: Some(1), was_reached: true, ..Self::default() };
    }

    /// The time without a connection does not count as idle.
    pub fn on_connected(&mut self) {
        self.lag = Lag::default();
    }

    pub fn position(&self) -> Option<OrderPosition> {
        Some(OrderPosition { group: self.group?, next: self.next?, fingerprint: self.fingerprint })
    }

    /// The last position that is known to have existed, or 0.
    pub fn seen(&self) -> u64 {
        let passed = self.next.filter(|_| self.was_reached).unwrap_or(0).saturating_sub(1);
        passed.max(self.fingerprint.map_or(0, |it| it.position))
    }

    /// Whether the agent has been behind for long. It is very slow, or its group was restored and is never idle.
    pub fn suspects_restore(&self, now: Duration) -> bool {
        self.lag.behind_since.is_some_and(|since| now >= since + LAG_MAX)
    }

    /// Whether the current call has delivered everything up to this position.
    pub fn has_passed(&self, position: u64) -> bool {
        self.awaited > position
    }

    pub fn on_status(&mut self, status: &v1::StatusResponse, now: Duration) -> Verdict {
        // An observer without a member does not know which messages are new.
        let lacks_start = self.next.is_none()
            && doubt_of(status, Subject::Group).is_some_and(v1::Reason::lacks_state);
        if status.view == 0 || status.group == 0 || status.provisional || lacks_start {
            self.lag = Lag::default();
            return Verdict::Wait;
        }

        let mut group = Group::new(status.group, status.view / EPOCH_VIEWS, status.origin);
        match self.group {
            // The agent may not know the origin.
            Some(old) if group.continues(old) => group.origin = group.origin.or(old.origin),
            Some(_) if self.was_reached => {
                self.restart();
                self.group = Some(group);
                return Verdict::Replaced;
            }
            Some(_) | None => {}
        }

        self.group = Some(group);
        let next = *self.next.get_or_insert(status.position + 1);
        self.was_reached |= next <= length(status) + 1;
        self.lag.on_status(status, self.seen(), now)
    }

    /// Begins a call. Returns the first position to ask for, or 0 for new messages.
    ///
    /// The call begins with a message that the reader has passed. It either proves the history, or becomes the proof for
    /// the next call.
    pub fn open(&mut self) -> u64 {
        self.awaited = match (self.fingerprint, self.seen()) {
            (Some(fingerprint), _) => fingerprint.position,
            (None, 0) => self.next.unwrap_or(0),
            (None, seen) => seen,
        };
        self.awaited
    }

    /// If the next delivery is a new loss, returns its first and last position that the reader has passed.
    pub fn passed_part(&self, kind: &Kind) -> Option<(u64, u64)> {
        let Kind::Loss(loss) = kind else { return None };
        let passed = self.next.filter(|_| self.fingerprint.is_some())? - 1;
        (loss.after < passed && passed < loss.to).then_some((loss.after + 1, passed))
    }

    pub fn on_delivery(&mut self, kind: Kind) -> Step {
        let (first, last) = kind.positions();
        // A call for new messages begins where the agent has joined, which may be before its first status.
        let next = self.next.filter(|_| self.awaited > 0).unwrap_or(first);

        if let Kind::Message(message) = &kind {
            let found = Fingerprint::of(message);
            if self.fingerprint.is_some_and(|known| known.position == first && known != found) {
                return Step::Restored(first);
            }
            self.is_unproven &= self.fingerprint != Some(found);
            self.fingerprint = Some(found);
        }

        self.awaited = last + 1;
        if last < next {
            return Step::Skip;
        }
        self.next = Some(last + 1);
        self.was_reached = true;

        let from = first.max(next);
        let gap = match kind {
            Kind::Message(message) if take(&mut self.is_unproven) => {
                return Step::Unproven(message);
            }
            Kind::Message(_) => return Step::Deliver(kind),
            Kind::Missed(_) if kind.is_repetition() => return Step::Skip,
            Kind::Missed(missed) => Kind::Missed(v1::Missed { from, ..missed }),
            Kind::Loss(loss) => Kind::Loss(v1::Loss { after: from - 1, ..loss }),
        };
        self.fingerprint = None;
        self.is_unproven = false;
        Step::Deliver(gap)
    }
}

/// The last position that the group of an agent is known to have.
pub fn length(status: &v1::StatusResponse) -> u64 {
    current_position(status).max(status.position).max(status.stable)
}

/// Returns the last position that the group of an agent is known to have.
pub(crate) fn current_position(agent: &v1::StatusResponse) -> u64 {
    agent.readiness.unwrap_or_default().position
}

#[cfg(test)]
mod tests;
