//! The send queues of a link. Urgent messages overtake bulk data.

use crate::wire::FRAME_BYTES_MAX;
use bytes::{Bytes, BytesMut};
use roundelay_core::{gossip, multicast, node::Message};
use std::collections::VecDeque;

/// The maximum size of a chunk with several messages, in bytes.
pub(crate) const CHUNK_BYTES: usize = 64 << 10;
/// How many urgent bytes go into one frame. A single chunk may be larger.
const URGENT_BYTES: usize = 1 << 20;
/// How many bulk bytes go into one frame. A single chunk may be larger. Urgent messages wait for at most one
/// such frame.
const BULK_BYTES: usize = 64 << 10;
/// The overhead of a chunk in memory, in bytes.
const OVERHEAD: usize = 64;
/// A waiting chunk with fewer bytes is copied, or it could keep a large batch in memory.
const COPIED_BELOW: usize = 8 << 10;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Class {
    /// Tokens, views, clocks and heartbeats.
    Urgent,
    /// Ordered messages and rumors.
    Bulk,
}

impl Class {
    pub(crate) fn of(message: &Message) -> Self {
        use multicast::Body::{Data, Fetched, Lesson, Loaded};
        match message {
            Message::Order(message) => match message.body {
                Data { .. } | Fetched { .. } | Lesson { .. } | Loaded { .. } => Self::Bulk,
                _ => Self::Urgent,
            },
            // Liveness probes must not wait behind rumors.
            Message::Gossip(gossip::Message::Ping { .. } | gossip::Message::Ack { .. }) => {
                Self::Urgent
            }
            Message::Gossip(_) => Self::Bulk,
            Message::Jobs(message) if message.records.len() > 1 => Self::Bulk,
            Message::Detector(_)
            | Message::Founding(_)
            | Message::Change(_)
            | Message::Lock(_)
            | Message::Jobs(_)
            | Message::Holders(_) => Self::Urgent,
        }
    }
}

pub(crate) struct Queues {
    urgent: Queue,
    bulk: Queue,
}

impl Queues {
    pub(crate) fn new(urgent_bytes_max: usize, bulk_bytes_max: usize) -> Self {
        Self { urgent: Queue::new(urgent_bytes_max), bulk: Queue::new(bulk_bytes_max) }
    }

    /// Adds a chunk, and returns whether there was room for it.
    pub(crate) fn push(&mut self, class: Class, chunk: Bytes) -> bool {
        match class {
            Class::Urgent => self.urgent.push(chunk),
            Class::Bulk => self.bulk.push(chunk),
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.urgent.bytes + self.bulk.bytes
    }

    /// Moves chunks into the next frame, and returns its length.
    pub(crate) fn fill(&mut self, frame: &mut VecDeque<Bytes>) -> usize {
        // Each chunk is charged `OVERHEAD`, which more than covers its framing.
        let mut room = FRAME_BYTES_MAX;
        self.urgent.fill(frame, URGENT_BYTES, &mut room)
            + self.bulk.fill(frame, BULK_BYTES, &mut room)
    }
}

/// Chunks of one or more encoded messages.
struct Queue {
    chunks: VecDeque<Bytes>,
    /// Copies of small chunks, which follow `chunks`.
    tail: BytesMut,
    bytes: usize,
    bytes_max: usize,
}

impl Queue {
    fn new(bytes_max: usize) -> Self {
        Self { chunks: VecDeque::new(), tail: BytesMut::new(), bytes: 0, bytes_max }
    }

    fn push(&mut self, chunk: Bytes) -> bool {
        let cost = chunk.len() + OVERHEAD;
        if self.bytes + cost > self.bytes_max {
            return false;
        }
        self.bytes += cost;
        let waits = !self.chunks.is_empty() || !self.tail.is_empty();
        if waits && chunk.len() < COPIED_BELOW && self.tail.len() + chunk.len() <= CHUNK_BYTES {
            self.tail.extend_from_slice(&chunk);
            // All copies form one chunk, with a single overhead.
            self.bytes -= OVERHEAD;
            return true;
        }
        self.close_tail();
        self.chunks.push_back(chunk);
        true
    }

    fn close_tail(&mut self) {
        if !self.tail.is_empty() {
            self.bytes += OVERHEAD;
            self.chunks.push_back(self.tail.split().freeze());
        }
    }

    /// Moves chunks into `frame` while there is `room`: at least one, then as many as fit into `budget` bytes.
    /// Returns their size.
    fn fill(&mut self, frame: &mut VecDeque<Bytes>, budget: usize, room: &mut usize) -> usize {
        let (mut filled, mut length) = (0, 0);
        loop {
            if self.chunks.is_empty() {
                self.close_tail();
            }
            let Some(chunk) = self.chunks.front() else { return length };
            let cost = chunk.len() + OVERHEAD;
            if cost > *room || (filled > 0 && filled + cost > budget) {
                return length;
            }
            length += chunk.len();
            filled += cost;
            *room -= cost;
            self.bytes -= cost;
            frame.push_back(self.chunks.pop_front().expect("the queue has a first chunk"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::MESSAGE_BYTES_MAX;

    fn chunks(queues: &mut Queues) -> VecDeque<Bytes> {
        let mut frame = VecDeque::new();
        let length = queues.fill(&mut frame);
        assert_eq!(length, frame.iter().map(Bytes::len).sum::<usize>());
        assert!(length <= FRAME_BYTES_MAX);
        frame
    }

    fn frame(queues: &mut Queues) -> Vec<u8> {
        chunks(queues).into_iter().flatten().collect()
    }

    #[test]
    fn urgent_messages_overtake_bulk() {
        let mut queues = Queues::new(1 << 20, 1 << 20);
        let bulk = vec![0; 40 << 10];
        queues.push(Class::Bulk, bulk.clone().into());
        queues.push(Class::Bulk, bulk.clone().into());
        queues.push(Class::Urgent, "u".into());
        assert_eq!(frame(&mut queues), [b"u", &bulk[..]].concat());
        // An urgent message overtakes the remaining bulk.
        queues.push(Class::Urgent, "v".into());
        assert_eq!(frame(&mut queues), [b"v", &bulk[..]].concat());
        assert!(frame(&mut queues).is_empty());
    }

    #[test]
    fn only_small_chunks_are_copied() {
        let mut queues = Queues::new(1 << 20, 1 << 20);
        let alone = Bytes::from(vec![7; 100]);
        queues.push(Class::Bulk, alone.clone());
        assert_eq!(chunks(&mut queues)[0].as_ptr(), alone.as_ptr());
        let large = vec![b'L'; COPIED_BELOW];
        for chunk in [&b"first"[..], b"second", b"third", &large, b"fourth"] {
            queues.push(Class::Bulk, chunk.to_vec().into());
        }
        assert_eq!(frame(&mut queues), [b"firstsecondthird", &large[..], b"fourth"].concat());
        assert_eq!(queues.bulk.bytes, 0);
    }

    #[test]
    fn full_queues_refuse_chunks() {
        let mut queues = Queues::new(200, 3 * COPIED_BELOW);
        let mut refused =
            |class, size| (0..9).filter(|_| !queues.push(class, vec![7; size].into())).count();
        // The first chunk costs 100 bytes. Copied ones cost 36 each, and 64 once.
        assert_eq!(refused(Class::Urgent, 36), 7);
        assert_eq!(refused(Class::Bulk, COPIED_BELOW), 7);
        assert_eq!(frame(&mut queues).len(), 2 * 36 + 2 * COPIED_BELOW);
        assert!(queues.push(Class::Urgent, "x".into()));
    }

    #[test]
    fn frames_stay_within_their_limit() {
        let mut queues = Queues::new(64 << 20, 64 << 20);
        let urgent = [100, MESSAGE_BYTES_MAX, 1 << 10, 1 << 20, MESSAGE_BYTES_MAX, 300_000];
        let bulk = [100, 50_000, 50_000, 1 << 20, MESSAGE_BYTES_MAX, 3];
        for (class, sizes) in [(Class::Urgent, urgent), (Class::Bulk, bulk)] {
            assert!(sizes.iter().all(|size| queues.push(class, vec![1; *size].into())));
        }
        let mut total: usize = urgent.iter().chain(&bulk).sum();
        while total > 0 {
            total -= frame(&mut queues).len();
        }
    }
}
