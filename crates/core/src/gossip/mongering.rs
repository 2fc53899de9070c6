//! The rumors that a node keeps pushing to random neighbours (Demers et al. 1987, section 1.4).

use super::{Origin, Rumor, WANT_BYTES, WANT_RUMORS, store::Store, types::fraction};
use alloc::collections::VecDeque;

/// Maximum number of hot rumors. Beyond that, the oldest are left to repair.
const HOT_MAX: usize = 4096;

/// A rumor cools off after k times this many pushes at the latest, because feedback may be lost.
const PUSHES_PER_K: u32 = 16;

/// The hot rumors. Whether one is still hot is noted in the store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct HotRumors(VecDeque<Hot>);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Hot {
    origin: Origin,
    sequence: u64,
    pushes: u32,
}

impl HotRumors {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds a rumor that is retained.
    pub(super) fn add(&mut self, origin: Origin, sequence: u64, store: &mut Store) {
        if self.0.len() >= HOT_MAX
            && let Some(oldest) = self.0.pop_front()
        {
            store.cool_off(oldest.origin, oldest.sequence);
        }
        if let Some(retained) = store.get_mut(origin, sequence) {
            retained.is_hot = true;
            self.0.push_back(Hot { origin, sequence, pushes: 0 });
        }
    }

    /// Pushes the hot rumors once, up to the size of an answer. Rumors cool off after some pushes.
    pub(super) fn push_round(
        &mut self,
        k: u32,
        store: &mut Store,
        mut push: impl FnMut(&Rumor, &Store),
    ) {
        let (numerator, denominator) = fraction(k);
        let (mut rumors, mut bytes) = (0, 0);
        for _ in 0..self.0.len() {
            if rumors == WANT_RUMORS || bytes >= WANT_BYTES {
                break;
            }
            let Some(mut hot) = self.0.pop_front() else { break };
            let retained = store.get(hot.origin, hot.sequence).filter(|retained| retained.is_hot);
            let Some(rumor) = retained.map(|retained| &retained.rumor) else { continue };
            push(rumor, store);
            rumors += 1;
            bytes += rumor.payload_bytes();
            hot.pushes += 1;
            if hot.pushes < numerator.saturating_mul(PUSHES_PER_K) / denominator {
                self.0.push_back(hot);
            } else {
                store.cool_off(hot.origin, hot.sequence);
            }
        }
    }
}
