//! An outgoing link, and its share of the messages in this batch.

use crate::{
    transport::{outbox::Outbox, queue::CHUNK_BYTES},
    wire::Encoded,
};
use bytes::Bytes;
use roundelay_core::{InstanceId, link::Lane};
use std::{ops::Range, sync::Arc};
use tokio::sync::watch;

/// An outgoing link: this node sends, and the peer receives.
pub(super) struct OutgoingLink {
    outbox: Arc<Outbox>,
    instance: InstanceId,
    /// The parts of the batch that are for this peer.
    chunks: Vec<Chunk>,
    /// Set for a reverse connection, which the peer has dialed. Dropping it closes the connection.
    reverse: Option<watch::Sender<()>>,
}

/// One or more adjacent messages of a lane.
struct Chunk {
    lane: Lane,
    range: Range<usize>,
}

impl OutgoingLink {
    /// Creates a link on a connection that this node has dialed.
    pub(super) fn dialed(outbox: Arc<Outbox>, instance: InstanceId) -> Self {
        Self { outbox, instance, chunks: Vec::new(), reverse: None }
    }

    /// Creates a link on a connection that the peer has dialed.
    pub(super) fn reverse(
        outbox: Arc<Outbox>,
        instance: InstanceId,
        stop: watch::Sender<()>,
    ) -> Self {
        Self { outbox, instance, chunks: Vec::new(), reverse: Some(stop) }
    }

    pub(super) fn outbox(&self) -> &Arc<Outbox> {
        &self.outbox
    }

    pub(super) fn instance(&self) -> InstanceId {
        self.instance
    }

    pub(super) fn is_reverse(&self) -> bool {
        self.reverse.is_some()
    }

    pub(super) fn has_unflushed(&self) -> bool {
        !self.chunks.is_empty()
    }

    pub(super) fn add_message(&mut self, lane: Lane, encoded: &Encoded) {
        // The peer joins one message at a time, so all parts use the same lane.
        let lane = if matches!(encoded, Encoded::Parts(_)) { Lane::State } else { lane };

        for range in encoded.ranges() {
            self.add(lane, range);
        }
    }

    /// Passes this peer's chunks of the batch to the outbox. Returns how many the outbox has dropped.
    pub(super) fn flush(&mut self, batch: &Bytes) -> u64 {
        let chunks = self.chunks.drain(..).map(|chunk| (chunk.lane, batch.slice(chunk.range)));
        self.outbox.put(chunks)
    }

    /// Closes the link once its queues are empty.
    pub(super) fn close(&mut self) {
        self.outbox.close();
        // This starts the timeout for closing a reverse connection.
        self.reverse = None;
    }

    /// Adds a message or a part. Adjacent ones form one chunk.
    fn add(&mut self, lane: Lane, range: &Range<usize>) {
        match self.chunks.last_mut() {
            Some(last) if last.can_append(lane, range) => last.range.end = range.end,
            _ => self.chunks.push(Chunk { lane, range: range.clone() }),
        }
    }
}

impl Chunk {
    fn can_append(&self, lane: Lane, range: &Range<usize>) -> bool {
        let is_adjacent = self.lane == lane && self.range.end == range.start;
        is_adjacent && range.end - self.range.start <= CHUNK_BYTES
    }
}
