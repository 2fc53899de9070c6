//! The data that all parts work on: the settings, the rumors and the neighbours.

use super::{
    Block, Config, Content, Have, Neighbors, Origin, Rumor, Strategy, Timer,
    effects::Cx,
    neighbors::{Neighbor, NeighborTable},
    sequences::SequenceSet,
    store::Store,
};
use crate::{id::NodeId, tally::Tally, time::Time};
use core::time::Duration;

/// The state that belongs to no single part. [`super::Gossip`] lends it to the part that runs.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Shared {
    pub(super) config: Config,
    pub(super) own: Origin,
    pub(super) store: Store,
    pub(super) neighbors: NeighborTable,
    pub(super) counters: Counters,
    /// When the next comparison with a neighbour is due. Several parts can bring it forward.
    compare_at: Option<Time>,
}

/// The counters of [`super::Status`] and [`super::Usage`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Counters {
    pub(super) received: Tally,
    pub(super) duplicates: Tally,
    pub(super) repaired: Tally,
    pub(super) ignored: Tally,
    pub(super) user_duplicates: Tally,
    pub(super) user_repaired: Tally,
}

impl Shared {
    pub(super) fn new(config: Config) -> Self {
        let own = Origin { node: config.name.id(), life: config.life };
        Self {
            own,
            store: Store::new(&config, own),
            neighbors: NeighborTable::default(),
            counters: Counters::default(),
            compare_at: None,
            config,
        }
    }

    /// Whether this node is in a joined network. Otherwise it has fixed neighbours.
    pub(super) fn is_joined(&self) -> bool {
        matches!(self.config.neighbors, Neighbors::Joined { .. })
    }

    /// Whether the links of this node form a tree.
    pub(super) fn has_tree(&self) -> bool {
        self.config.strategy == Strategy::Tree && !self.is_joined()
    }

    // ---- Validation ----

    /// Counts an input that is impossible, or that exceeds a limit.
    pub(super) fn ignore(&mut self) {
        self.counters.ignored.add();
    }

    /// Whether a correct node can have sent this rumor.
    pub(super) fn is_valid(&self, rumor: &Rumor) -> bool {
        let has_valid_content = match &rumor.content {
            Content::Record { name } => rumor.sequence == 0 && name.id() == rumor.origin.node,
            Content::User { topic, payload } => {
                let block = Block::of(topic, payload);
                rumor.sequence > 0
                    && block.is_valid()
                    && block.largest() <= self.config.rumor_bytes_max
            }
            Content::Piece { index, count, payload, .. } => {
                let count_max = self.config.rumor_bytes_max.div_ceil(self.config.piece_bytes);
                rumor.sequence > u64::from(*index)
                    && index < count
                    && (2..=count_max).contains(&(*count as usize))
                    && (1..=self.config.piece_bytes).contains(&payload.len())
            }
        };

        has_valid_content && self.is_valid_number(rumor.origin, rumor.last())
    }

    /// Whether a rumor with this number can exist. No peer can know unpublished own rumors.
    pub(super) fn is_valid_number(&self, origin: Origin, sequence: u64) -> bool {
        sequence < u64::MAX && (origin != self.own || sequence < self.store.own_end())
    }

    /// The numbers in an entry of a digest. None if they are impossible, or if the store has no
    /// room for their stream.
    pub(super) fn read_have(&self, have: Have) -> Option<SequenceSet> {
        let origin = have.origin;
        let sequences = SequenceSet::from_have(have)?;

        let is_valid = self.is_valid_number(origin, sequences.end() - 1);
        (is_valid && self.store.has_room_for(origin)).then_some(sequences)
    }

    // ---- Neighbours ----

    /// The entry of a peer, which is added if necessary. None if there are too many.
    pub(super) fn admit_neighbor(&mut self, peer: NodeId) -> Option<&mut Neighbor> {
        if peer == self.own.node {
            return None;
        }

        let neighbor = self.neighbors.entry(peer, &self.config.neighbors);
        if neighbor.is_none() {
            self.counters.ignored.add();
        }
        neighbor
    }

    /// Adds a link to the tree or removes it. Without a tree, all links stay eager.
    pub(super) fn set_eager(&mut self, peer: NodeId, is_eager: bool) {
        if self.has_tree()
            && let Some(neighbor) = self.neighbors.get_mut(peer)
        {
            neighbor.set_eager(is_eager);
        }
    }

    /// Notes that a neighbour has these rumors.
    pub(super) fn note_has(&mut self, from: NodeId, origin: Origin, first: u64, last: u64) {
        if let Some(has) = self.neighbors.stream_mut(from, origin, self.config.origins_max) {
            has.insert(first, last);
        }

        if origin == self.own {
            self.store.confirm_range(first, last);
        }
    }

    /// Notes that a neighbour has all of these rumors.
    pub(super) fn note_has_all(&mut self, from: NodeId, origin: Origin, sequences: &SequenceSet) {
        if let Some(has) = self.neighbors.stream_mut(from, origin, self.config.origins_max) {
            has.merge(sequences);
        }

        if origin == self.own {
            self.store.confirm(sequences);
        }
    }

    /// Drops old rumors, and what neighbours have of forgotten streams.
    pub(super) fn expire(&mut self, now: Time) {
        self.store.expire(now);

        let is_known = |origin: &Origin| self.store.known(*origin).is_some();
        self.neighbors.forget_unknown(self.config.origins_max, is_known);
    }

    // ---- The next comparison ----

    pub(super) fn compare_after(&mut self, after: Duration, cx: &mut Cx<'_>) {
        self.compare_at = Some(cx.now() + after);
        cx.set_timer(Timer::AntiEntropy, after);
    }

    /// How long the next comparison has been due.
    pub(super) fn comparison_delay(&self, now: Time) -> Duration {
        self.compare_at.map_or(Duration::ZERO, |due| now.since(due))
    }

    pub(super) fn check_invariants(&self) {
        self.store.check_invariants();
        self.neighbors.check_invariants(self.config.origins_max, self.has_tree());
        assert!(self.neighbors.get(self.own.node).is_none(), "a node is not its own neighbour");
    }
}
