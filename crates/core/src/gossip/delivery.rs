//! Hands rumors to the application, once their origin has a name and no chunk is missing.
//!
//! `fifo` delivers them a second time, in the order of publication. `tracking` tells the origin
//! that they have arrived, and `turns` paces its questions. They work only on request.

mod fifo;
mod tracking;
mod turns;

use super::{Content, Event, Heard, Origin, Rumor, effects::Cx, shared::Shared, store::Store};
use crate::{id::Name, mutation::Mutation};
use alloc::string::ToString;
use fifo::FifoBuffer;
use tracking::Tracking;

/// For how many comparisons with neighbours a node waits for a record, or for the next chunk of a
/// rumor. Records travel ahead of the rumors, so this happens only if several messages are lost.
const RECORD_COMPARISONS: u32 = 5;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Delivery {
    /// Only while the application wants rumors in order.
    fifo: Option<FifoBuffer>,
    tracking: Tracking,
}

impl Delivery {
    pub(super) fn new() -> Self {
        Self { fifo: None, tracking: Tracking::new() }
    }

    /// The part that handles the commands and messages of delivery tracking.
    pub(super) fn tracking(&mut self) -> &mut Tracking {
        &mut self.tracking
    }

    /// Delivers a rumor whose stream has a name. A record releases the rumors that wait for it.
    pub(super) fn deliver_if_named(&mut self, rumor: &Rumor, shared: &mut Shared, cx: &mut Cx<'_>) {
        if rumor.is_record() {
            self.deliver_held(rumor.origin, shared, cx);
        } else if shared.store.name(rumor.origin).is_some() {
            self.deliver(rumor, shared, cx);
        }
    }

    /// Delivers the rumors that have waited for the name of their stream.
    pub(super) fn deliver_held(&mut self, origin: Origin, shared: &mut Shared, cx: &mut Cx<'_>) {
        for held in shared.store.release(origin) {
            self.deliver(&held, shared, cx);
        }
    }

    /// Delivers a rumor to the application, or the rumor that this chunk completes.
    pub(super) fn deliver(&mut self, rumor: &Rumor, shared: &mut Shared, cx: &mut Cx<'_>) {
        if let Content::Piece { .. } = rumor.content {
            if let Some(complete) = shared.store.assemble(rumor) {
                self.deliver(&complete, shared, cx);
            }
            return;
        }

        let Content::User { topic, payload } = &rumor.content else { return };
        let Rumor { origin, sequence, hops, .. } = *rumor;
        let name = shared.store.name(origin).expect("only named streams are delivered").clone();
        let heard =
            Heard { origin, name, sequence, hops, topic: topic.clone(), payload: payload.clone() };

        if let Some(fifo) = &mut self.fifo {
            // Rumors take different paths. If A's rumor 1 is lost and repaired after rumor 2 has
            // arrived, a subscriber would apply the older update last. So 2 waits for 1.
            if cx.has(Mutation::TellsOutOfTurn) {
                cx.emit(Event::InOrder { missed: 0, heard: heard.clone() });
            } else {
                fifo.insert(&heard, &shared.store, shared.config.retention_bytes, cx.now());
            }
        }

        cx.emit(Event::Heard(heard));
        self.tracking.on_delivered(rumor, shared, cx);
    }

    /// Enables or disables the second delivery in the order of publication.
    pub(super) fn set_in_order(&mut self, wanted: bool, store: &Store) {
        if !wanted {
            self.fifo = None;
        } else if self.fifo.is_none() {
            self.fifo = Some(FifoBuffer::new(store));
        }
    }

    /// Delivers the rumors that no longer have to wait for earlier ones.
    pub(super) fn deliver_in_order(&mut self, shared: &Shared, cx: &mut Cx<'_>) {
        if let Some(fifo) = &mut self.fifo {
            fifo.deliver(&shared.store, &shared.config, cx);
        }
    }

    /// Stops waiting for lost records and chunks. Rumors without a record are delivered under a
    /// placeholder name: most likely, the origin is gone and no node has its record.
    pub(super) fn expire(&mut self, shared: &mut Shared, cx: &mut Cx<'_>) {
        let now = cx.now();
        self.tracking.expire(now);

        let timeout = shared.config.anti_entropy.saturating_mul(RECORD_COMPARISONS);
        shared.store.give_up_chunks(timeout, now);

        for origin in shared.store.unnamed_for(timeout, now) {
            let placeholder = Name::new(&origin.node.to_string()).expect("an id is a valid name");
            shared.store.name_without_record(origin, placeholder);
            self.deliver_held(origin, shared, cx);
        }
    }

    pub(super) fn check_invariants(&self, shared: &Shared) {
        self.tracking.check_invariants(shared);
        if let Some(fifo) = &self.fifo {
            fifo.check_invariants();
        }
    }
}
