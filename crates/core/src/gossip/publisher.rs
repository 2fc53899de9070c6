//! Publishes the rumors of this node, large ones in chunks.

use super::{
    Block, Content, Event, Refusal, Rumor, Ticket, Topic,
    anti_entropy::CONFIRMATION_INTERVAL,
    delivery::Delivery,
    effects::Cx,
    forwarding::Forwarding,
    membership::Membership,
    prefix::LEVELS,
    shared::Shared,
    store::{Retained, Store},
};
use crate::{mutation::Mutation, time::Time};
use bytes::Bytes;

/// Numbers own rumors, and refuses them while neighbours have not confirmed the earlier ones.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Publisher {
    is_started: bool,
    /// The large rumor that is being published.
    large: Option<LargeRumor>,
}

/// An own rumor that is too large for one message. Its chunks are forwarded, repaired and retained
/// like rumors. Receivers reassemble them (`store/incomplete.rs`).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct LargeRumor {
    ticket: Ticket,
    topic: Topic,
    payload: Bytes,
    chunks_sent: u32,
}

/// The parts that store, deliver and forward a published rumor.
pub(super) struct Outlet<'a> {
    pub(super) forwarding: &'a mut Forwarding,
    pub(super) delivery: &'a mut Delivery,
    pub(super) membership: Option<&'a mut Membership>,
    pub(super) shared: &'a mut Shared,
}

impl Publisher {
    pub(super) fn start(&mut self, shared: &mut Shared, now: Time) {
        assert!(!self.is_started, "a machine starts once");
        self.is_started = true;

        // In a joined network, the member table has the name, so the first rumor begins the stream.
        if !shared.is_joined() {
            begin_stream(shared, now);
        }
    }

    pub(super) fn accepts_rumors(&self, store: &Store) -> bool {
        !self.is_sending_chunks() && store.accepts_own()
    }

    /// Whether the application has to wait soon, unless neighbours confirm its rumors.
    pub(super) fn needs_confirmation(&self, store: &Store) -> bool {
        store.needs_confirmation(self.is_sending_chunks())
    }

    pub(super) fn is_sending_chunks(&self) -> bool {
        self.large.is_some()
    }

    /// How many chunks of the unfinished large rumor have been sent.
    pub(super) fn chunks_sent(&self) -> u64 {
        self.large.as_ref().map_or(0, |large| large.chunks_sent.into())
    }

    /// The number after the last accepted rumor, including its unsent chunks.
    pub(super) fn accepted_end(&self, shared: &Shared) -> u64 {
        let chunks = self.large.as_ref().map_or(0, |it| it.chunks(shared.config.piece_bytes));
        shared.store.own_end() + u64::from(chunks) - self.chunks_sent()
    }

    /// Publishes a rumor, or refuses it. A large one is left to [`Self::send_chunks`].
    pub(super) fn publish(
        &mut self,
        ticket: Ticket,
        topic: Topic,
        payload: Bytes,
        outlet: &mut Outlet<'_>,
        cx: &mut Cx<'_>,
    ) {
        let shared = &mut *outlet.shared;
        // Only a single message can be cut into chunks.
        let block = Block::of(&topic, &payload);
        let fits =
            block.count() == 1 || block.is_valid() && payload.len() <= shared.config.piece_bytes;
        if !fits || block.largest() > shared.config.rumor_bytes_max {
            return cx.emit(Event::Refused { ticket, reason: Refusal::TooLarge });
        }
        if !self.is_started || !self.accepts_rumors(&shared.store) {
            return cx.emit(Event::Refused { ticket, reason: Refusal::Full });
        }

        begin_stream(shared, cx.now());
        if payload.len() > shared.config.piece_bytes {
            self.large = Some(LargeRumor { ticket, topic, payload, chunks_sent: 0 });
            return;
        }

        let needed_confirmation = self.needs_confirmation(&shared.store);
        let rumor = outlet.append(Content::User { topic, payload }, cx.now());

        // The rumor stays in the store until a neighbour confirms it. Suppose its push is lost, and
        // further rumors fill the store. Dropping it would remove the only copy, which no repair
        // can bring back.
        if cx.has(Mutation::DropsUnconfirmed) {
            outlet.shared.store.confirm_all();
        }

        outlet.report_published(ticket, &rumor, cx);
        outlet.forward(&rumor, cx);
        self.after_publishing(needed_confirmation, outlet.shared, cx);
    }

    /// Sends chunks of the large rumor until too many are unconfirmed.
    pub(super) fn send_chunks(&mut self, outlet: &mut Outlet<'_>, cx: &mut Cx<'_>) {
        let needed_confirmation = self.needs_confirmation(&outlet.shared.store);
        let is_alone = outlet.shared.neighbors.is_alone();
        let chunk_bytes = outlet.shared.config.piece_bytes;

        while outlet.shared.store.accepts_chunk(is_alone)
            && let Some(mut large) = self.large.take()
        {
            let chunk = outlet.append(large.next_chunk(chunk_bytes), cx.now());

            if large.chunks_sent < large.chunks(chunk_bytes) {
                self.large = Some(large);
            } else {
                let content = Content::User { topic: large.topic, payload: large.payload };
                outlet.report_published(large.ticket, &Rumor { content, ..chunk }, cx);
            }

            outlet.forward(&chunk, cx);
        }

        self.after_publishing(needed_confirmation, outlet.shared, cx);
    }

    pub(super) fn check_invariants(&self, shared: &Shared) {
        let own_end = shared.store.own_end();
        assert!(self.is_started || own_end == 0, "nothing is published before the start");

        if let Some(large) = &self.large {
            let chunks = large.chunks(shared.config.piece_bytes);
            assert!(chunks >= 2, "a large rumor has several chunks");
            assert!(large.chunks_sent < chunks, "an unfinished rumor has unsent chunks");
            assert!(self.chunks_sent() < own_end, "sent chunks follow the record in the stream");
        }
    }

    /// Makes room in the store, and asks for confirmations if they have just become necessary.
    fn after_publishing(&self, needed_confirmation: bool, shared: &mut Shared, cx: &mut Cx<'_>) {
        shared.store.expire(cx.now());

        if self.needs_confirmation(&shared.store) && !needed_confirmation {
            shared.compare_after(CONFIRMATION_INTERVAL, cx);
        }
    }
}

impl LargeRumor {
    fn chunks(&self, chunk_bytes: usize) -> u32 {
        self.payload.len().div_ceil(chunk_bytes) as u32
    }

    /// Returns the first unsent chunk, and counts it as sent.
    fn next_chunk(&mut self, chunk_bytes: usize) -> Content {
        let index = self.chunks_sent;
        self.chunks_sent += 1;

        let start = index as usize * chunk_bytes;
        let end = self.payload.len().min(start + chunk_bytes);
        Content::Piece {
            index,
            count: self.chunks(chunk_bytes),
            topic: self.topic.clone(),
            payload: self.payload.slice(start..end),
        }
    }
}

impl Outlet<'_> {
    /// Stores a rumor under the next number of the own stream.
    fn append(&mut self, content: Content, now: Time) -> Rumor {
        let sequence = self.shared.store.own_end();
        let rumor = Rumor { origin: self.shared.own, sequence, hops: 0, content };

        self.shared.store.insert(Retained::new(rumor.clone(), 0, now));
        rumor
    }

    /// Answers the application, and delivers its own rumor to it.
    fn report_published(&mut self, ticket: Ticket, rumor: &Rumor, cx: &mut Cx<'_>) {
        cx.emit(Event::Published { ticket, sequence: rumor.sequence });
        self.delivery.deliver(rumor, self.shared, cx);
    }

    fn forward(&mut self, rumor: &Rumor, cx: &mut Cx<'_>) {
        self.forwarding.forward(rumor, 0, self.membership.as_deref_mut(), self.shared, cx);
    }
}

/// Adds the record of this node to its own stream, unless it is there.
fn begin_stream(shared: &mut Shared, now: Time) {
    if !shared.store.knows(shared.own, 0) {
        let content = Content::Record { name: shared.config.name.clone() };
        let record = Rumor { origin: shared.own, sequence: 0, hops: 0, content };
        shared.store.insert(Retained::new(record, LEVELS, now));
    }
}
