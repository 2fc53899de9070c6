//! The invariants of the store.

use super::{RUMOR_COST, Store, Stream, cost};
use crate::gossip::CHECKED_MAX;

impl Store {
    pub(crate) fn check_invariants(&self) {
        self.check_streams();
        self.check_counters();
        self.check_own_rumors();

        for (origin, sequence) in self.droppable.front().into_iter().chain(self.droppable.back()) {
            assert!(self.get(*origin, *sequence).is_some(), "a droppable rumor is retained");
        }

        if self.streams.len() <= CHECKED_MAX && self.retained <= CHECKED_MAX {
            self.recount();
        }
    }

    fn check_streams(&self) {
        // The own stream is added even if the store is full.
        assert!(self.streams.len().saturating_sub(1) <= self.streams_max, "streams are limited");
        assert!(self.ended.len() <= self.streams_max / 4, "few ended streams are compared");

        let not_running = self.ended.len() + self.retired.len();
        assert!(not_running <= self.streams.len(), "ended and retired streams are known");

        if let Some((origin, _)) = self.unnamed.first_key_value() {
            assert!(self.name(*origin).is_none(), "a stream with a name holds no rumors back");
        }
    }

    fn check_counters(&self) {
        let listed = self.droppable.len() + self.reserve.len() + self.unconfirmed.len();
        assert!(listed <= self.retained_blocks, "droppable and unconfirmed rumors are retained");
        assert!(self.retained * RUMOR_COST <= self.retained_bytes, "each rumor has a cost");

        let kept_bytes = self.held_bytes + self.reserve.bytes + self.unconfirmed_bytes;
        assert!(kept_bytes <= self.retained_bytes, "held and unconfirmed bytes are retained");
        assert_eq!(self.held_bytes == 0, self.unnamed.is_empty(), "held rumors are counted");
    }

    fn check_own_rumors(&self) {
        let has_gaps = self.known(self.own).is_some_and(|known| !known.beyond().is_empty());
        assert!(!has_gaps, "the own stream has no gaps");

        let is_confirmed = self.unconfirmed.is_empty();
        assert_eq!(self.unconfirmed_bytes == 0, is_confirmed, "unconfirmed rumors are counted");

        if let Some(oldest) = self.unconfirmed.first() {
            assert!(self.get(self.own, *oldest).is_some(), "an unconfirmed rumor is retained");
        }
    }

    /// Compares the counters with all rumors.
    fn recount(&self) {
        let mut rumors = 0;
        let mut bytes = 0;
        for retained in self.streams.values().flat_map(Stream::user_rumors) {
            rumors += retained.rumor.count() as usize;
            bytes += cost(&retained.rumor);
        }

        assert_eq!(self.retained_blocks, self.user_rumors().count(), "the blocks are counted");
        assert_eq!(self.retained, rumors, "the retained rumors are counted");
        assert_eq!(self.retained_bytes, bytes, "the retained bytes are counted");
    }
}
