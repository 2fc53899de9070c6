//! The messages that this node has sent and must keep, and their limit.

use super::types::{Ticket, UNSTABLE_MESSAGES_MAX};
use crate::time::Time;
use alloc::{collections::VecDeque, vec::Vec};
use bytes::Bytes;
use core::time::Duration;

/// A message of this node that another member may still need.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Outgoing {
    pub(super) time: u64,
    pub(super) payload: Bytes,
    pub(super) sent: Time,
}

/// The messages of this node that some member has not received, or that are not delivered here.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Window {
    /// The limit for `bytes`: the share of this member in the unstable bytes of the view.
    share: usize,
    last: u64,
    messages: VecDeque<Outgoing>,
    bytes: usize,
    /// The next message, which waits for room in the window.
    pub(super) parked: Option<(Ticket, Bytes)>,
}

/// The free part of the window of a sender.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Room {
    messages: usize,
    bytes: usize,
}

impl Room {
    /// Counts a message of this size. Returns whether the sender accepts another one after it.
    pub fn take(&mut self, bytes: usize) -> bool {
        self.messages = self.messages.saturating_sub(1);
        self.bytes = self.bytes.saturating_sub(bytes);
        self.messages > 0 && self.bytes > 0
    }
}

impl Window {
    pub(super) fn new(share: usize) -> Self {
        Self { share, last: 0, messages: VecDeque::new(), bytes: 0, parked: None }
    }

    /// The sequence of the last message.
    pub(super) fn last(&self) -> u64 {
        self.last
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether the window is empty and no message waits for room.
    pub(super) fn is_empty(&self) -> bool {
        self.messages.is_empty() && self.parked.is_none()
    }

    /// Whether the application may pass another message.
    pub(super) fn is_open(&self) -> bool {
        self.parked.is_none()
            && self.bytes < self.share
            && self.messages.len() < UNSTABLE_MESSAGES_MAX
    }

    pub(super) fn room(&self) -> Room {
        if !self.is_open() {
            return Room::default();
        }
        Room {
            messages: UNSTABLE_MESSAGES_MAX - self.messages.len(),
            bytes: self.share - self.bytes,
        }
    }

    /// Whether a message of this size can be sent now. One above the share is sent alone (T7).
    pub(super) fn has_room(&self, bytes: usize) -> bool {
        self.messages.is_empty()
            || (self.bytes + bytes <= self.share && self.messages.len() < UNSTABLE_MESSAGES_MAX)
    }

    /// Keeps a message until there is room for it.
    pub(super) fn park(&mut self, ticket: Ticket, payload: Bytes) {
        assert!(self.parked.is_none(), "the window was closed");
        self.parked = Some((ticket, payload));
    }

    /// Returns the message that waited, if there is room for it now.
    pub(super) fn unpark(&mut self) -> Option<(Ticket, Bytes)> {
        let (_, payload) = self.parked.as_ref()?;
        if self.has_room(payload.len()) { self.parked.take() } else { None }
    }

    /// Drops all messages, except the one that waits for room.
    pub(super) fn clear(&mut self) {
        self.messages.clear();
        self.bytes = 0;
    }

    /// Begins a view, with room for `share` bytes after sequence `last`. Returns the messages
    /// without a position, which must be sent again.
    pub(super) fn begin(&mut self, share: usize, last: u64) -> Vec<Bytes> {
        self.share = share;
        self.last = last;
        self.bytes = 0;

        self.messages.drain(..).map(|own| own.payload).collect()
    }

    /// Adds a message and returns its sequence.
    pub(super) fn push(&mut self, own: Outgoing) -> u64 {
        self.last += 1;
        self.bytes += own.payload.len();
        self.messages.push_back(own);
        self.last
    }

    /// Drops everything up to `sequence`.
    pub(super) fn release(&mut self, sequence: u64) {
        while self.first() <= sequence {
            let Some(own) = self.messages.pop_front() else { return };
            self.bytes -= own.payload.len();
        }
    }

    /// The last message that was first sent at least `span` before `now`.
    pub(super) fn sent_until(&self, now: Time, span: Duration) -> u64 {
        let old = self.messages.partition_point(|own| now.since(own.sent) >= span);
        self.first() - 1 + old as u64
    }

    /// The message with this sequence, if it is in the window.
    pub(super) fn get(&self, sequence: u64) -> Option<&Outgoing> {
        let index = sequence.checked_sub(self.first())?;
        self.messages.get(usize::try_from(index).ok()?)
    }

    /// The messages from `from` to `to` that are still in the window, with their sequences.
    pub(super) fn range(&self, from: u64, to: u64) -> impl Iterator<Item = (u64, &Outgoing)> {
        let first = self.first();
        let start = from.max(first).min(self.last + 1);
        let end = to.min(self.last).max(start - 1);

        let messages = self.messages.range((start - first) as usize..(end + 1 - first) as usize);
        (start..).zip(messages)
    }

    pub(super) fn check_invariants(&self) {
        assert!(self.messages.len() as u64 <= self.last, "sequences start at 1");

        match self.messages.front() {
            Some(oldest) => assert!(oldest.payload.len() <= self.bytes, "own bytes are counted"),
            None => assert_eq!(self.bytes, 0, "an empty window has no bytes"),
        }
    }

    /// The sequence of the oldest message, or of the next one if the window is empty.
    fn first(&self) -> u64 {
        self.last + 1 - self.messages.len() as u64
    }
}
