//! The received messages of a view in their total order, and the conditions for their delivery.

use super::{
    history::History,
    receipts::Receipts,
    stream::{Fragment, Limits, Outcome, Received, Stream},
    types::{Cut, HeadWait},
};
use crate::{id::NodeId, time::Time};
use alloc::vec::Vec;
use bytes::Bytes;

/// The received messages of a view. Members are identified by their position in the view.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Queue {
    me: usize,
    majority: usize,
    /// The messages and the clock of each member.
    pub(super) streams: Vec<Stream>,
    pub(super) receipts: Receipts,
    pub(super) limits: Limits,
    /// The number of messages that are received and not delivered.
    undelivered: usize,
    blocked: Option<Blocked>,
}

/// The first message that is received and not delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Head {
    pub(super) sequence: u64,
    pub(super) time: u64,
    pub(super) sender: usize,
}

/// A head that cannot be delivered, and the member that it waits for.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Blocked {
    time: u64,
    sender: usize,
    /// When this message became the head.
    began: Time,
    member: usize,
    /// When the head began to wait for `member`.
    since: Time,
}

impl Queue {
    /// The queue of the member at position `me`, at the beginning of a view.
    pub(super) fn new(cut: &Cut, me: usize, majority: usize, limits: Limits) -> Self {
        let stream = |begin: &u64| Stream::beginning(*begin, cut.clock);
        Self {
            me,
            majority,
            streams: cut.begins.iter().map(stream).collect(),
            receipts: Receipts::new(&cut.begins),
            limits,
            undelivered: 0,
            blocked: None,
        }
    }

    /// Replaces the received messages.
    pub(super) fn set_streams(&mut self, streams: Vec<Stream>) {
        self.undelivered = streams.iter().map(Stream::undelivered).sum();
        self.streams = streams;
    }

    pub(super) fn undelivered(&self) -> usize {
        self.undelivered
    }

    /// Whether all undelivered messages are from `sender`.
    pub(super) fn has_only(&self, sender: usize) -> bool {
        self.undelivered == self.streams[sender].undelivered()
    }

    /// The first message in the order by Lamport time, then by the position of the sender (Lamport
    /// 1978, "Ordering the Events Totally").
    pub(super) fn head(&self) -> Option<Head> {
        if self.undelivered == 0 {
            return None;
        }

        let first_of = |(sender, stream): (usize, &Stream)| {
            stream.first_undelivered().map(|message| (message.time, sender))
        };
        let (time, sender) = self.streams.iter().enumerate().filter_map(first_of).min()?;

        Some(Head { sequence: self.streams[sender].delivered() + 1, time, sender })
    }

    /// The lowest valid clock of the other members: no message up to this time can follow (b).
    pub(super) fn lowest_clock(&self) -> u64 {
        let others = self.streams.iter().enumerate().filter(|(member, _)| *member != self.me);
        others.map(|(_, stream)| stream.clock()).min().unwrap_or(u64::MAX)
    }

    /// Whether a majority has received the message (c).
    pub(super) fn has_majority(&self, head: Head) -> bool {
        self.receipts.holders(head.sender, head.sequence) >= self.majority
    }

    /// Whether `member` is known to have received the message.
    pub(super) fn has_received(&self, member: usize, head: Head) -> bool {
        self.receipts.of(member, head.sender) >= head.sequence
    }

    /// Whether the valid clock of `member` has not reached `time`, so that (b) waits for it.
    pub(super) fn awaits_clock(&self, member: usize, time: u64) -> bool {
        member != self.me && self.streams[member].clock() < time
    }

    /// Takes a fragment of `sender`.
    pub(super) fn receive(&mut self, sender: usize, fragment: Fragment) -> Outcome {
        let stream = &mut self.streams[sender];
        let before = stream.received();
        let outcome = stream.receive(fragment, &self.limits);

        self.undelivered += (stream.received() - before) as usize;
        outcome
    }

    /// Appends a complete message of `sender`.
    pub(super) fn push(&mut self, sender: usize, time: u64, payload: Bytes) {
        self.undelivered += 1;
        self.streams[sender].push(time, payload);
    }

    /// Removes the head, which is from `sender`.
    pub(super) fn deliver(&mut self, sender: usize) -> Received {
        self.undelivered -= 1;
        self.streams[sender].deliver().expect("the head is in the queue")
    }

    /// Drops all undelivered messages beyond the end of the view.
    pub(super) fn truncate(&mut self, ends: &[u64]) {
        for (stream, end) in self.streams.iter_mut().zip(ends) {
            stream.truncate(*end);
        }
        self.undelivered = self.streams.iter().map(Stream::undelivered).sum();
    }

    /// Drops delivered messages that all members have received.
    pub(super) fn release(&mut self) {
        for (sender, stream) in self.streams.iter_mut().enumerate() {
            stream.release(self.receipts.stable(sender), &self.limits);
        }
    }

    /// Notes that the head waits for another member, or for the application to read.
    pub(super) fn note_blocked(&mut self, head: Head, is_paused: bool, now: Time) {
        let Head { time, sender, .. } = head;
        let member = if is_paused { self.me } else { self.blocking_member(head) };

        match &mut self.blocked {
            Some(blocked) if blocked.time == time && blocked.sender == sender => {
                if blocked.member != member {
                    blocked.member = member;
                    blocked.since = now;
                }
            }
            _ => self.blocked = Some(Blocked { time, sender, began: now, member, since: now }),
        }
    }

    /// Notes that all received messages are delivered.
    pub(super) fn note_empty(&mut self) {
        self.blocked = None;
    }

    /// The member with the lowest clock if (b) waits for one, or else the member that has
    /// acknowledged least (c).
    fn blocking_member(&self, Head { sequence, time, sender }: Head) -> usize {
        let members = 0..self.streams.len();

        let owing_clock = members.clone().filter(|member| self.awaits_clock(*member, time));
        if let Some(member) = owing_clock.min_by_key(|member| self.streams[*member].clock()) {
            return member;
        }

        let received_by = |member: &usize| self.receipts.of(*member, sender);
        let owing_receipt = members.filter(|member| received_by(member) < sequence);
        owing_receipt.min_by_key(received_by).unwrap_or(self.me)
    }

    /// Whether new messages of `sender` cannot unblock the head, because it precedes them and waits
    /// for another member. This is so for most messages of a batch.
    pub(super) fn stays_blocked(&self, sender: usize) -> bool {
        let Some(head) = &self.blocked else { return false };
        let Some(first) = self.streams[sender].first_undelivered() else { return false };

        head.member != sender && (head.time, head.sender) <= (first.time, sender)
    }

    /// The member that the head waits for, and since when.
    pub(super) fn waits_for(&self) -> Option<(usize, Time)> {
        self.blocked.as_ref().map(|blocked| (blocked.member, blocked.since))
    }

    /// All members that the head waits for.
    pub(super) fn head_wait(&self, members: &[NodeId]) -> Option<HeadWait> {
        let since = self.blocked.as_ref()?.began;
        let head = self.head()?;
        let has_majority = self.has_majority(head);

        let mut wait = HeadWait { since, clocks: Vec::new(), receipts: Vec::new() };
        for (member, id) in members.iter().enumerate() {
            if self.awaits_clock(member, head.time) {
                wait.clocks.push(*id);
            }
            if !has_majority && !self.has_received(member, head) {
                wait.receipts.push(*id);
            }
        }

        Some(wait)
    }

    /// The last position that all members have received. `position` is that of the last delivery.
    pub(super) fn stable_position(&self, history: &History, position: u64) -> u64 {
        let first_unstable_time = |(sender, stream): (usize, &Stream)| {
            let stable = self.receipts.stable(sender);
            let (_, first) = stream.range(stable + 1, stream.received()).next()?;
            Some(first.time)
        };

        match self.streams.iter().enumerate().filter_map(first_unstable_time).min() {
            Some(time) => history.before(time),
            None => position,
        }
    }

    pub(super) fn check_invariants(&self) {
        self.streams.iter().for_each(Stream::check_invariants);

        let undelivered: usize = self.streams.iter().map(Stream::undelivered).sum();
        assert_eq!(self.undelivered, undelivered, "the queue counts the messages of its streams");
    }
}
