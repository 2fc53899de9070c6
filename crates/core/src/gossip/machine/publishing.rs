//! Publishes the rumors of this node, large ones in chunks.

use super::{ChunkedPublish, Cx, Gossip, anti_entropy::CONFIRMATION_INTERVAL};
use crate::{
    gossip::{
        Content, Event, MemberState, Refusal, Rumor, Ticket, Topic, prefix::LEVELS, store::Retained,
    },
    mutation::Mutation,
    time::Time,
};
use bytes::Bytes;

impl Gossip {
    /// Whether own rumors wait for a confirmation, although this node knows nobody who could send
    /// one. A dead member counts, because it may return.
    pub(crate) fn is_full_and_alone(&self) -> bool {
        !self.store.accepts_own()
            && self.chunked.is_none()
            && self.neighbors.is_alone()
            && !self.is_joining()
            && self.members().count() == 1
            && self.former_members().all(|member| member.state == MemberState::Left)
    }

    /// Lets all own rumors expire like those of other nodes.
    pub(crate) fn stop_keeping_own(&mut self) {
        self.store.confirm_all();
    }

    pub(super) fn on_publish(
        &mut self,
        ticket: Ticket,
        topic: Topic,
        payload: Bytes,
        cx: &mut Cx<'_>,
    ) {
        if payload.len() > self.config.rumor_bytes_max {
            return cx.emit(Event::Refused { ticket, reason: Refusal::TooLarge });
        }
        if !self.is_started || !self.accepts_rumors() {
            return cx.emit(Event::Refused { ticket, reason: Refusal::Full });
        }
        self.begin_stream(cx.now());
        if payload.len() > self.config.piece_bytes {
            self.chunked = Some(ChunkedPublish { ticket, topic, payload, chunks_sent: 0 });
            return; // `send_chunks` runs after each input.
        }
        let needed_confirmation = self.needs_confirmation();
        let sequence = self.store.own_end();
        let content = Content::User { topic, payload };
        let rumor = Rumor { origin: self.own, sequence, hops: 0, content };
        cx.emit(Event::Published { ticket, sequence });
        self.store.insert(Retained::new(rumor.clone(), 0, cx.now()));
        if cx.has(Mutation::DropsUnconfirmed) {
            self.store.confirm_all();
        }
        self.deliver(&rumor, cx);
        self.forward(&rumor, 0, cx);
        self.after_publishing(needed_confirmation, cx);
    }

    /// Sends chunks of a large rumor until too many are unconfirmed.
    pub(super) fn send_chunks(&mut self, cx: &mut Cx<'_>) {
        if self.chunked.is_none() {
            return;
        }
        let needed_confirmation = self.needs_confirmation();
        let is_alone = self.neighbors.is_alone();
        let chunk_bytes = self.config.piece_bytes;
        while let Some(chunked) = self.chunked.take_if(|_| self.store.accepts_chunk(is_alone)) {
            let ChunkedPublish { ticket, topic, payload, chunks_sent: index } = chunked;
            let count = payload.len().div_ceil(chunk_bytes) as u32;
            let start = index as usize * chunk_bytes;
            let slice = payload.slice(start..payload.len().min(start + chunk_bytes));
            let content = Content::Piece { index, count, topic: topic.clone(), payload: slice };
            let (sequence, chunks_sent) = (self.store.own_end(), index + 1);
            let chunk = Rumor { origin: self.own, sequence, hops: 0, content };
            self.store.insert(Retained::new(chunk.clone(), 0, cx.now()));
            if chunks_sent == count {
                cx.emit(Event::Published { ticket, sequence });
                self.deliver(&Rumor { content: Content::User { topic, payload }, ..chunk }, cx);
            } else {
                self.chunked = Some(ChunkedPublish { ticket, topic, payload, chunks_sent });
            }
            self.forward(&chunk, 0, cx);
        }
        self.after_publishing(needed_confirmation, cx);
    }

    fn after_publishing(&mut self, needed_confirmation: bool, cx: &mut Cx<'_>) {
        self.store.expire(cx.now());
        if self.needs_confirmation() && !needed_confirmation {
            self.compare_after(CONFIRMATION_INTERVAL, cx);
        }
    }

    /// Whether the publisher has to wait soon, unless neighbours confirm its rumors.
    pub(super) fn needs_confirmation(&self) -> bool {
        self.store.needs_confirmation(self.chunked.is_some())
    }

    /// Adds the record of this node to its own stream. In a joined network, this happens with the
    /// first rumor, because the member table has the name.
    pub(super) fn begin_stream(&mut self, now: Time) {
        if !self.store.knows(self.own, 0) {
            let content = Content::Record { name: self.config.name.clone() };
            let record = Rumor { origin: self.own, sequence: 0, hops: 0, content };
            self.store.insert(Retained::new(record, LEVELS, now));
        }
    }
}
