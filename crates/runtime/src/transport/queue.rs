//! The send queues of a link, one for each [`Lane`].

use bytes::{Bytes, BytesMut};
use roundelay_core::{
    Time,
    link::{Lane, Subject, Underway},
};
use std::{collections::VecDeque, time::Duration};

/// The maximum size of a chunk with several messages, in bytes.
pub(crate) const CHUNK_BYTES: usize = 64 << 10;
/// How many urgent bytes go into one frame.
const URGENT_BYTES: usize = 1 << 20;
/// How many bytes a bulk lane sends in one turn. A single chunk may be larger.
const BULK_BYTES: usize = 64 << 10;
/// The overhead of a chunk in memory, in bytes.
const OVERHEAD: usize = 64;
/// A waiting chunk with fewer bytes is copied, or it could keep a large batch in memory.
const COPIED_BELOW: usize = 8 << 10;

pub(crate) struct Queues {
    urgent: Queue,
    urgent_bytes_max: usize,
    bulk: [BulkLane; Lane::BULK.len()],
    /// The limit for all bulk lanes together.
    bulk_bytes_max: usize,
    /// The bulk lane that had the last turn.
    turn: usize,
}

#[derive(Default)]
struct BulkLane {
    queue: Queue,
    underway: Underway,
    /// The number of bytes that have entered the queue, that have left it, and that are sent.
    pushed: u64,
    taken: u64,
    sent: u64,
}

impl Queues {
    pub(crate) fn new(urgent_bytes_max: usize, bulk_bytes_max: usize) -> Self {
        Self {
            urgent: Queue::default(),
            urgent_bytes_max,
            bulk: Default::default(),
            bulk_bytes_max,
            turn: 0,
        }
    }

    /// Returns whether to send a message: false if it repeats data that is still underway.
    pub(super) fn admits(&mut self, lane: Lane, subject: Subject, now: Time) -> bool {
        self.bulk.get_mut(lane as usize).is_none_or(|lane| lane.underway.admits(subject, now))
    }

    /// Adds a chunk, and returns whether there was room for it.
    pub(super) fn push(&mut self, lane: Lane, chunk: Bytes) -> bool {
        let (bytes, bytes_max) = match lane {
            Lane::Urgent => (self.urgent.bytes, self.urgent_bytes_max),
            _ => (self.bulk_bytes(), self.bulk_bytes_max),
        };
        if bytes + chunk.len() + OVERHEAD > bytes_max {
            return false;
        }

        if let Some(lane) = self.bulk.get_mut(lane as usize) {
            lane.pushed += chunk.len() as u64;
            lane.queue.push(chunk);
        } else {
            self.urgent.push(chunk);
        }

        true
    }

    /// Notes that all admitted messages were pushed.
    pub(super) fn end_batch(&mut self, now: Time) {
        for lane in &mut self.bulk {
            lane.underway.on_queued(lane.pushed);
            // A message that found no room may be repeated, even if its lane has nothing to send.
            lane.underway.on_sent(lane.sent, Duration::ZERO, now);
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.urgent.bytes + self.bulk_bytes()
    }

    /// Moves urgent chunks into a frame, and returns their size.
    pub(super) fn take_urgent(&mut self, frame: &mut VecDeque<Bytes>) -> usize {
        self.urgent.take(frame, URGENT_BYTES)
    }

    /// Moves chunks of the next bulk lane that has any into a frame, and returns their size.
    pub(super) fn take_bulk(&mut self, frame: &mut VecDeque<Bytes>) -> usize {
        let mut turns = (1..=self.bulk.len()).map(|ahead| (self.turn + ahead) % self.bulk.len());
        let Some(turn) = turns.find(|turn| !self.bulk[*turn].queue.is_empty()) else { return 0 };

        self.turn = turn;
        let lane = &mut self.bulk[turn];
        let bytes = lane.queue.take(frame, BULK_BYTES);
        lane.taken += bytes as u64;
        bytes
    }

    /// Notes that the chunks of the last turn are sent.
    pub(super) fn on_bulk_sent(&mut self, round_trip: Duration, now: Time) {
        let lane = &mut self.bulk[self.turn];
        lane.sent = lane.taken;
        lane.underway.on_sent(lane.sent, round_trip, now);
    }

    fn bulk_bytes(&self) -> usize {
        self.bulk.iter().map(|lane| lane.queue.bytes).sum()
    }
}

/// Chunks of one or more encoded messages.
#[derive(Default)]
struct Queue {
    chunks: VecDeque<Bytes>,
    /// Copies of small chunks, which follow `chunks`.
    tail: BytesMut,
    bytes: usize,
}

impl Queue {
    fn is_empty(&self) -> bool {
        self.chunks.is_empty() && self.tail.is_empty()
    }

    fn push(&mut self, chunk: Bytes) {
        self.bytes += chunk.len();

        if !self.is_empty() && chunk.len() < COPIED_BELOW {
            if self.tail.len() + chunk.len() > CHUNK_BYTES {
                self.close_tail();
            }
            // All copies form one chunk, with a single overhead.
            self.tail.extend_from_slice(&chunk);
            return;
        }

        self.close_tail();
        self.bytes += OVERHEAD;
        self.chunks.push_back(chunk);
    }

    fn close_tail(&mut self) {
        if !self.tail.is_empty() {
            self.bytes += OVERHEAD;
            self.chunks.push_back(self.tail.split().freeze());
        }
    }

    /// Moves chunks into `frame`: at least one, then as many as fit into `budget` bytes. Returns their size.
    fn take(&mut self, frame: &mut VecDeque<Bytes>, budget: usize) -> usize {
        // The budget also counts the overhead of each chunk, and the length does not.
        let mut filled = 0;
        let mut length = 0;

        loop {
            if self.chunks.is_empty() {
                self.close_tail();
            }
            let Some(chunk) = self.chunks.front() else { return length };

            let cost = chunk.len() + OVERHEAD;
            if filled > 0 && filled + cost > budget {
                return length;
            }

            length += chunk.len();
            filled += cost;
            self.bytes -= cost;
            frame.push_back(self.chunks.pop_front().expect("the queue has a first chunk"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::{FRAME_BYTES_MAX, MESSAGE_BYTES_MAX};

    fn chunks(queues: &mut Queues) -> VecDeque<Bytes> {
        let mut frame = VecDeque::new();
        let length = queues.take_urgent(&mut frame) + queues.take_bulk(&mut frame);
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

        queues.push(Lane::Order, bulk.clone().into());
        queues.push(Lane::Order, bulk.clone().into());
        queues.push(Lane::Urgent, "u".into());
        assert_eq!(frame(&mut queues), [b"u", &bulk[..]].concat());

        // An urgent message overtakes the remaining bulk.
        queues.push(Lane::Urgent, "v".into());
        assert_eq!(frame(&mut queues), [b"v", &bulk[..]].concat());
        assert!(frame(&mut queues).is_empty());
    }

    #[test]
    fn bulk_lanes_take_turns() {
        let mut queues = Queues::new(1 << 20, 1 << 20);
        for lane in [Lane::Gossip, Lane::Gossip, Lane::Gossip, Lane::Order, Lane::State] {
            queues.push(lane, vec![lane as u8; BULK_BYTES].into());
        }

        let turns = [Lane::Gossip, Lane::State, Lane::Order, Lane::Gossip, Lane::Gossip];
        assert_eq!(turns.map(|_| frame(&mut queues)[0]), turns.map(|lane| lane as u8));
    }

    #[test]
    fn only_small_chunks_are_copied() {
        let mut queues = Queues::new(1 << 20, 1 << 20);
        let alone = Bytes::from(vec![7; 100]);
        queues.push(Lane::Order, alone.clone());
        assert_eq!(chunks(&mut queues)[0].as_ptr(), alone.as_ptr());

        let large = vec![b'L'; COPIED_BELOW];
        for chunk in [&b"first"[..], b"second", b"third", &large, b"fourth"] {
            queues.push(Lane::Order, chunk.to_vec().into());
        }
        assert_eq!(frame(&mut queues), [b"firstsecondthird", &large[..], b"fourth"].concat());
        assert_eq!(queues.bytes(), 0);
    }

    #[test]
    fn full_queues_refuse_chunks() {
        let mut queues = Queues::new(200, 3 * COPIED_BELOW);
        let mut refused =
            |lane, size| (0..9).filter(|_| !queues.push(lane, vec![7; size].into())).count();

        // The first chunk costs 100 bytes. Copied ones cost 36 each, and 64 once.
        assert_eq!(refused(Lane::Urgent, 36), 7);
        assert_eq!(refused(Lane::Order, COPIED_BELOW), 7);

        assert_eq!(frame(&mut queues).len(), 2 * 36 + 2 * COPIED_BELOW);
        assert!(queues.push(Lane::Urgent, "x".into()));
    }

    #[test]
    fn frames_stay_within_their_limit() {
        let mut queues = Queues::new(64 << 20, 64 << 20);
        let urgent = [100, CHUNK_BYTES, 1 << 10].repeat(50);
        let bulk = [100, 50_000, 50_000, 1 << 20, MESSAGE_BYTES_MAX, 3].repeat(2);
        for (lane, sizes) in [(Lane::Urgent, &urgent), (Lane::Order, &bulk)] {
            assert!(sizes.iter().all(|size| queues.push(lane, vec![1; *size].into())));
        }

        let mut total: usize = urgent.iter().chain(&bulk).sum();
        while total > 0 {
            total -= frame(&mut queues).len();
        }
    }
}
