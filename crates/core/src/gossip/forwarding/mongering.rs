//! Rumor mongering: a node keeps pushing its hot rumors to random neighbours (Demers et al. 1987,
//! section 1.4).

use super::push::send_record;
use crate::{
    gossip::{
        Message, Origin, Rumor, Strategy, Timer, WANT_BYTES, WANT_RUMORS, effects::Cx,
        shared::Shared, types::fraction,
    },
    id::NodeId,
};
use alloc::{collections::VecDeque, vec::Vec};

/// Maximum number of hot rumors. Beyond that, the oldest are left to repair.
const HOT_MAX: usize = 4096;

/// A rumor cools off after k times this many pushes at the latest, because feedback may be lost.
const PUSHES_PER_K: u32 = 16;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Mongering {
    /// The rumors to push, in turn. Whether one is still hot is noted in the store.
    hot: VecDeque<Hot>,
    is_round_set: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Hot {
    origin: Origin,
    sequence: u64,
    pushes: u32,
}

impl Mongering {
    /// Begins to push a retained rumor.
    pub(super) fn add(&mut self, rumor: &Rumor, shared: &mut Shared, cx: &mut Cx<'_>) {
        if self.hot.len() >= HOT_MAX
            && let Some(oldest) = self.hot.pop_front()
        {
            shared.store.cool_off(oldest.origin, oldest.sequence);
        }

        let Rumor { origin, sequence, .. } = *rumor;
        if let Some(retained) = shared.store.get_mut(origin, sequence) {
            retained.is_hot = true;
            self.hot.push_back(Hot { origin, sequence, pushes: 0 });
        }

        self.schedule_round(shared, cx);
    }

    /// Sets the timer if there are rumors to push, and a neighbour to push them to.
    pub(super) fn schedule_round(&mut self, shared: &Shared, cx: &mut Cx<'_>) {
        if self.needs_timer(shared) {
            self.is_round_set = true;
            cx.set_timer(Timer::Round, shared.config.round);
        }
    }

    /// Pushes the hot rumors to a random neighbour.
    pub(super) fn on_round(&mut self, shared: &mut Shared, cx: &mut Cx<'_>) {
        self.is_round_set = false;
        let Strategy::Rumor { k } = shared.config.strategy else { return };

        let active: Vec<NodeId> = shared.neighbors.active_ids().collect();
        if active.is_empty() {
            return; // The next neighbour sets the timer again.
        }

        let peer = active[cx.random_below(active.len() as u64) as usize];
        self.push_to(peer, k, shared, cx);
        self.schedule_round(shared, cx);
    }

    pub(super) fn check_invariants(&self, shared: &Shared) {
        let is_mongering = matches!(shared.config.strategy, Strategy::Rumor { .. });
        assert!(is_mongering || self.hot.is_empty(), "only rumor mongering has hot rumors");
        assert!(self.hot.len() <= HOT_MAX, "the number of hot rumors is limited");
        assert!(!self.needs_timer(shared), "hot rumors wait for a round or for a neighbour");
    }

    fn needs_timer(&self, shared: &Shared) -> bool {
        !self.hot.is_empty() && !self.is_round_set && !shared.neighbors.is_alone()
    }

    /// Pushes the hot rumors once, up to the size of an answer. Rumors cool off after some pushes.
    fn push_to(&mut self, peer: NodeId, k: u32, shared: &mut Shared, cx: &mut Cx<'_>) {
        let Shared { store, neighbors, .. } = shared;
        let (numerator, denominator) = fraction(k);
        let pushes_max = numerator.saturating_mul(PUSHES_PER_K) / denominator;
        let mut rumors = 0;
        let mut bytes = 0;

        for _ in 0..self.hot.len() {
            if rumors >= WANT_RUMORS || bytes >= WANT_BYTES {
                break;
            }

            let Some(mut hot) = self.hot.pop_front() else { break };
            let retained = store.get(hot.origin, hot.sequence);
            let Some(retained) = retained.filter(|retained| retained.is_hot) else { continue };

            send_record(&[peer], hot.origin, neighbors, store, cx);
            cx.send(peer, Message::Rumor(retained.rumor.forwarded()));
            rumors += retained.rumor.count() as usize;
            bytes += retained.rumor.payload_bytes();

            hot.pushes += 1;
            if hot.pushes < pushes_max {
                self.hot.push_back(hot);
            } else {
                store.cool_off(hot.origin, hot.sequence);
            }
        }
    }
}

/// The neighbour already knew a pushed rumor. This node stops pushing it with probability 1/k
/// (Demers et al. 1987, section 1.4, "feedback" and "coin").
pub(crate) fn on_known(
    from: NodeId,
    origin: Origin,
    sequence: u64,
    shared: &mut Shared,
    cx: &mut Cx<'_>,
) {
    if !shared.store.knows(origin, sequence) {
        return shared.ignore();
    }
    shared.note_has(from, origin, sequence, sequence);

    // A peer may answer each part of a block, but one push gets one toss.
    if shared.store.get(origin, sequence).is_some_and(|it| it.rumor.sequence != sequence) {
        return;
    }

    let Strategy::Rumor { k } = shared.config.strategy else { return };
    let (numerator, denominator) = fraction(k);
    if cx.random_below(numerator.into()) < denominator.into() {
        shared.store.cool_off(origin, sequence);
    }
}
