//! Blocks: consecutive messages of one sender, which travel as one.
//!
//! A block means the same as its messages, arriving one after the other. So no rule of the order mentions it.

use super::types::{Body, Message};
use alloc::vec::Vec;
use bytes::Bytes;
use core::mem::take;

/// Whole messages whose sequences and times each grow by one.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Block {
    /// The number of their view.
    pub view: u64,
    /// The sequence of the first message.
    pub sequence: u64,
    /// The Lamport time of the first message.
    pub time: u64,
    /// Whether the sender collects the clocks for them, as in [`Body::Data`].
    pub collects: bool,
    payloads: Vec<Bytes>,
    bytes: usize,
}

impl Block {
    /// The most messages in a block.
    pub const MESSAGES_MAX: usize = 256;
    /// The most bytes in a block. At a receiver, each message keeps all of them in memory.
    pub const BYTES_MAX: usize = 8 << 10;

    /// Creates a block, unless these payloads exceed its limits.
    pub fn new(
        view: u64,
        sequence: u64,
        time: u64,
        collects: bool,
        payloads: Vec<Bytes>,
    ) -> Option<Self> {
        let bytes = payloads.iter().map(Bytes::len).sum();
        fits(payloads.len(), bytes).then_some(Self {
            view,
            sequence,
            time,
            collects,
            payloads,
            bytes,
        })
    }

    /// The payloads of its messages.
    pub fn payloads(&self) -> &[Bytes] {
        &self.payloads
    }

    /// The time and the sequence of each message.
    pub fn keys(&self) -> impl Iterator<Item = (u64, u64)> + use<> {
        let Self { time, sequence, .. } = *self;
        let indexes = 0..self.payloads.len() as u64;
        indexes.map(move |index| (time.saturating_add(index), sequence.saturating_add(index)))
    }

    /// Splits the block into its messages.
    pub fn into_messages(self) -> impl Iterator<Item = Message> {
        let Self { view, collects, .. } = self;
        self.keys().zip(self.payloads).map(move |((time, sequence), payload)| Message {
            view,
            body: Body::Data { sequence, time, index: 0, count: 1, payload, collects },
        })
    }

    /// Returns the block of two messages, if they form one. It then has taken the payload of the second.
    pub(crate) fn of_pair(first: &Message, second: &mut Message) -> Option<Self> {
        let Body::Data { sequence, time, count: 1, ref payload, collects, .. } = first.body else {
            return None;
        };

        let mut block = Self::new(first.view, sequence, time, collects, [payload.clone()].into())?;
        block.absorb(second).then_some(block)
    }

    /// Takes the payload of a message, if that is the next one and fits. Returns whether it has.
    pub(crate) fn absorb(&mut self, message: &mut Message) -> bool {
        let Body::Data { sequence, time, count: 1, ref mut payload, collects, .. } = message.body
        else {
            return false;
        };

        let index = self.payloads.len() as u64;
        let is_next = sequence == self.sequence + index && time == self.time + index;
        let is_alike = message.view == self.view && collects == self.collects;
        if !(is_next && is_alike && fits(self.payloads.len() + 1, self.bytes + payload.len())) {
            return false;
        }

        self.bytes += payload.len();
        self.payloads.push(take(payload));
        true
    }
}

fn fits(messages: usize, bytes: usize) -> bool {
    (1..=Block::MESSAGES_MAX).contains(&messages) && bytes <= Block::BYTES_MAX
}
