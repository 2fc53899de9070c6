//! Rumors that arrive, and their delivery to the application.

use super::{Cx, Gossip};
use crate::{
    gossip::{
        Content, Event, Heard, Origin, Rumor, Strategy, fifo::FifoBuffer, prefix::LEVELS,
        store::Retained,
    },
    id::NodeId,
    mutation::Mutation,
};

impl Gossip {
    /// Handles a pushed or requested rumor. A level below [`LEVELS`] delegates it to this node.
    pub(super) fn on_rumor(&mut self, from: NodeId, rumor: Rumor, level: u8, cx: &mut Cx<'_>) {
        let Rumor { origin, sequence, .. } = rumor;
        if !self.is_valid(&rumor) || !self.store.has_room_for(origin) {
            return self.ignored.add();
        }
        self.learn_record(origin, cx);
        self.note_has(from, origin, sequence);
        if self.store.knows(origin, sequence) && !cx.has(Mutation::NoDeduplication) {
            return self.on_duplicate(from, &rumor, level, cx);
        }
        if !self.store.admits(&rumor) {
            return; // It stays unknown, so neighbours will announce it again.
        }
        self.received.add();
        let now = cx.now();
        let arrival = self.missing.arrive(origin, sequence, from);
        let is_repaired = level == LEVELS && arrival.asked.contains(&from);
        let (asked, overdue) = (arrival.asked, arrival.overdue.filter(|_| is_repaired));
        let retained = Retained::new(rumor.clone(), level, now);
        if self.store.insert(Retained { from: Some(from), asked, overdue, ..retained }) {
            self.note_stream(origin);
        }
        self.deliver_if_named(&rumor, cx);
        if is_repaired {
            self.repaired.add();
            if self.missing.on_answer(from, arrival.request, rumor.payload_bytes(), now) {
                self.arm_want(cx);
            }
            if self.config.strategy != Strategy::Direct {
                self.announce(origin, true, cx);
            }
        } else {
            if let Some(overdue) = arrival.overdue {
                self.on_late_push(overdue, from, cx);
            }
            self.forward(&rumor, level, cx);
            self.find_gaps(from, &rumor, cx);
        }
        self.store.expire(now);
    }

    /// Whether a correct node can have sent this rumor.
    fn is_valid(&self, rumor: &Rumor) -> bool {
        let is_valid = match &rumor.content {
            Content::Record { name } => rumor.sequence == 0 && name.id() == rumor.origin.node,
            Content::User { payload, .. } => {
                rumor.sequence > 0 && payload.len() <= self.config.rumor_bytes_max
            }
            Content::Piece { index, count, payload, .. } => {
                let count_max = self.config.rumor_bytes_max.div_ceil(self.config.piece_bytes);
                rumor.sequence > u64::from(*index)
                    && index < count
                    && (2..=count_max).contains(&(*count as usize))
                    && (1..=self.config.piece_bytes).contains(&payload.len())
            }
        };
        is_valid && self.is_valid_number(rumor.origin, rumor.sequence)
    }

    /// Whether a rumor with this number can exist. No peer can know unpublished own rumors.
    pub(super) fn is_valid_number(&self, origin: Origin, sequence: u64) -> bool {
        sequence < u64::MAX && (origin != self.own || sequence < self.store.own_end())
    }

    /// Delivers a rumor whose stream has a name. A record releases the rumors that wait for it.
    pub(super) fn deliver_if_named(&mut self, rumor: &Rumor, cx: &mut Cx<'_>) {
        match rumor.content {
            Content::Record { .. } => self.deliver_held(rumor.origin, cx),
            _ if self.store.name(rumor.origin).is_some() => self.deliver(rumor, cx),
            _ => {}
        }
    }

    pub(super) fn deliver_held(&mut self, origin: Origin, cx: &mut Cx<'_>) {
        for held in self.store.release(origin) {
            self.deliver(&held, cx);
        }
    }

    /// Delivers a rumor to the application, or the rumor that this chunk completes.
    pub(super) fn deliver(&mut self, rumor: &Rumor, cx: &mut Cx<'_>) {
        if let Content::Piece { .. } = rumor.content {
            if let Some(complete) = self.store.assemble(rumor) {
                self.deliver(&complete, cx);
            }
            return;
        }
        let Content::User { topic, payload } = &rumor.content else { return };
        let Rumor { origin, sequence, hops, .. } = *rumor;
        let name = self.store.name(origin).expect("only named streams are delivered").clone();
        let (topic, payload) = (topic.clone(), payload.clone());
        let heard = Heard { origin, name, sequence, hops, topic, payload };
        if let Some(fifo) = &mut self.fifo {
            if cx.has(Mutation::TellsOutOfTurn) {
                cx.emit(Event::InOrder { missed: 0, heard: heard.clone() });
            } else {
                fifo.insert(&heard, &self.store, self.config.retention_bytes, cx.now());
            }
        }
        cx.emit(Event::Heard(heard));
        self.note_receipt(origin, sequence, cx);
    }

    pub(super) fn on_in_order(&mut self, wanted: bool) {
        if !wanted {
            self.fifo = None;
        } else if self.fifo.is_none() {
            self.fifo = Some(FifoBuffer::new(&self.store));
        }
    }

    /// Delivers the rumors that no longer have to wait for earlier ones.
    pub(super) fn deliver_in_order(&mut self, cx: &mut Cx<'_>) {
        if let Some(fifo) = &mut self.fifo {
            fifo.deliver(&self.store, &self.config, cx.now(), |missed, heard| {
                cx.emit(Event::InOrder { missed, heard });
            });
        }
    }
}
