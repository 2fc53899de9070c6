//! The neighbours of a node, and what it knows about each.

use super::{CHECKED_MAX, Compared, Neighbors, Origin, sequences::SequenceSet};
use crate::{id::NodeId, time::Time};
use alloc::collections::{BTreeMap, BTreeSet};

/// Maximum number of neighbours of a node.
const NEIGHBORS_MAX: usize = 1024;

/// The neighbours by id.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct NeighborTable(BTreeMap<NodeId, Neighbor>);

/// A peer that has a link or has greeted this node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Neighbor {
    /// Whether both sides gossip with each other: the peer is listed here, or has listed this node.
    is_accepted: bool,
    link: LinkState,
    /// Whether rumors are pushed to it. Otherwise it gets announcements.
    is_eager: bool,
    /// The rumors that it is known to have. It may have restarted since.
    has: BTreeMap<Origin, SequenceSet>,
    /// The rumors in its receipts. Each of these streams is also in `has`.
    receipts: BTreeMap<Origin, SequenceSet>,
    /// The streams whose record was sent to it since the link came up.
    records_sent: BTreeSet<Origin>,
    /// Whether it has sent the hash of a member table, which shows that it is in a joined network.
    has_joined: bool,
    /// The last hash of all rumors that both have had since the link came up.
    common_hash: Option<u64>,
    /// The number after the last rumor that this node had published by then.
    common_own_end: u64,
    /// When it last had the same rumors as this node.
    agreed: Option<Time>,
    /// The open comparisons by parts, and whether the neighbour has received the content of this
    /// node's differing parts since this node asked.
    comparisons: BTreeMap<Compared, bool>,
    /// Until when this node does not compare with it, after a large answer.
    pauses: BTreeMap<Compared, Time>,
}

/// The state of the link to a neighbour.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum LinkState {
    #[default]
    Down,
    /// Nothing has arrived since the link came up: the peer may not know of this node.
    Silent,
    /// A message has arrived since the link came up.
    Responsive,
    /// A digest has arrived since the link came up. Rumors announced from now on may be on their
    /// way, while those in the first digest are not.
    Synced,
    /// The peer has also listed all its rumors that this node may lack.
    Listed,
}

impl NeighborTable {
    pub(super) fn get(&self, peer: NodeId) -> Option<&Neighbor> {
        self.0.get(&peer)
    }

    pub(super) fn get_mut(&mut self, peer: NodeId) -> Option<&mut Neighbor> {
        self.0.get_mut(&peer)
    }

    /// The accepted neighbours that have a link.
    pub(super) fn active(&self) -> impl Iterator<Item = (NodeId, &Neighbor)> {
        let active = self.0.iter().filter(|(_, neighbor)| neighbor.is_active());
        active.map(|(peer, neighbor)| (*peer, neighbor))
    }

    pub(super) fn active_ids(&self) -> impl Iterator<Item = NodeId> {
        self.active().map(|(peer, _)| peer)
    }

    pub(super) fn is_active(&self, peer: NodeId) -> bool {
        self.get(peer).is_some_and(Neighbor::is_active)
    }

    /// Whether there is no active neighbour.
    pub(super) fn is_alone(&self) -> bool {
        self.active().next().is_none()
    }

    /// The entry of a peer, which is added if necessary. None if there are too many neighbours.
    pub(super) fn entry(&mut self, peer: NodeId, chosen: &Neighbors) -> Option<&mut Neighbor> {
        let is_listed = |peer: &NodeId| match chosen {
            Neighbors::Listed(listed) => listed.contains(peer),
            Neighbors::AllLinks | Neighbors::Joined { .. } => false,
        };

        if self.0.len() >= NEIGHBORS_MAX && !self.0.contains_key(&peer) {
            // A peer that is not listed here and has no link makes room for others.
            let mut unlinked = self.0.iter().filter(|(_, neighbor)| !neighbor.is_linked());
            let (&evicted, _) = unlinked.find(|(peer, _)| !is_listed(peer))?;
            self.0.remove(&evicted);
        }

        let is_accepted = !matches!(chosen, Neighbors::Listed(_)) || is_listed(&peer);
        let new = || Neighbor { is_accepted, is_eager: true, ..Neighbor::default() };
        Some(self.0.entry(peer).or_insert_with(new))
    }

    /// The link to a peer is down. Returns whether the peer had an entry.
    pub(super) fn disconnect(&mut self, peer: NodeId) -> bool {
        let Some(neighbor) = self.0.get_mut(&peer) else { return false };

        if neighbor.is_accepted {
            neighbor.link = LinkState::Down;
            neighbor.reset();
            neighbor.pauses.clear();
        } else {
            self.0.remove(&peer);
        }
        true
    }

    /// The rumors of a stream that a neighbour is known to have, in order to add some. Streams
    /// beyond `streams_max` are not remembered.
    pub(super) fn stream_mut(
        &mut self,
        peer: NodeId,
        origin: Origin,
        streams_max: usize,
    ) -> Option<&mut SequenceSet> {
        let has = &mut self.0.get_mut(&peer)?.has;
        if has.len() >= streams_max && !has.contains_key(&origin) {
            return None;
        }

        Some(has.entry(origin).or_default())
    }

    /// Where a neighbour's list of streams is full, removes those that this node has forgotten.
    pub(super) fn forget_unknown(
        &mut self,
        streams_max: usize,
        is_known: impl Fn(&Origin) -> bool,
    ) {
        for neighbor in self.0.values_mut() {
            if neighbor.has.len() >= streams_max {
                neighbor.has.retain(|origin, _| is_known(origin));
                neighbor.receipts.retain(|origin, _| is_known(origin));
            }
            if neighbor.records_sent.len() >= streams_max {
                neighbor.records_sent.retain(&is_known);
            }
        }
    }

    pub(super) fn check_invariants(&self, streams_max: usize, has_tree: bool) {
        assert!(self.0.len() <= NEIGHBORS_MAX, "the number of neighbours is limited");

        for neighbor in self.0.values().take(CHECKED_MAX) {
            assert!(neighbor.is_accepted || neighbor.is_linked(), "a stranger has a link");
            assert!(neighbor.is_eager || has_tree, "only a tree has lazy links");
            assert!(neighbor.has.len() <= streams_max, "the streams of a neighbour are limited");
        }
    }
}

impl Neighbor {
    // ---- The link ----

    /// Whether rumors are exchanged with it.
    pub(super) fn is_active(&self) -> bool {
        self.is_accepted && self.is_linked()
    }

    pub(super) fn is_accepted(&self) -> bool {
        self.is_accepted
    }

    pub(super) fn accept(&mut self) {
        self.is_accepted = true;
    }

    pub(super) fn is_linked(&self) -> bool {
        self.link > LinkState::Down
    }

    pub(super) fn is_responsive(&self) -> bool {
        self.link >= LinkState::Responsive
    }

    pub(super) fn is_synced(&self) -> bool {
        self.link >= LinkState::Synced
    }

    pub(super) fn connect(&mut self) {
        self.link = self.link.max(LinkState::Silent);
    }

    /// Treats a new link as if the greetings had been exchanged.
    pub(super) fn skip_greeting(&mut self) {
        self.link = LinkState::Responsive;
    }

    /// Advances the link to this state, if it is up.
    pub(super) fn advance(&mut self, link: LinkState) {
        if self.is_linked() {
            self.link = self.link.max(link);
        }
    }

    /// Forgets what belongs to one connection or one instance of the peer.
    pub(super) fn reset(&mut self) {
        self.link = self.link.min(LinkState::Silent);
        self.is_eager = true;
        self.common_hash = None;
        self.common_own_end = 0;

        self.has.clear();
        self.receipts.clear();
        self.records_sent.clear();
        self.comparisons.clear();
    }

    pub(super) fn is_eager(&self) -> bool {
        self.is_eager
    }

    pub(super) fn set_eager(&mut self, is_eager: bool) {
        self.is_eager = is_eager;
    }

    pub(super) fn has_joined(&self) -> bool {
        self.has_joined
    }

    pub(super) fn note_joined(&mut self) {
        self.has_joined = true;
    }

    // ---- Its rumors ----

    /// The rumors of a stream that it is known to have.
    pub(super) fn stream(&self, origin: Origin) -> Option<&SequenceSet> {
        self.has.get(&origin)
    }

    /// Whether it is known to have all of `sequences`.
    pub(super) fn has_all(&self, origin: Origin, sequences: &SequenceSet) -> bool {
        self.stream(origin).is_some_and(|has| has.missing(sequences).is_empty())
    }

    pub(super) fn has_rumor(&self, origin: Origin, sequence: u64) -> bool {
        self.stream(origin).is_some_and(|has| has.contains(sequence))
    }

    /// The rumors of a stream that its receipts have listed.
    pub(super) fn receipt(&self, origin: Origin) -> Option<&SequenceSet> {
        self.receipts.get(&origin)
    }

    pub(super) fn note_receipt(&mut self, origin: Origin, sequences: &SequenceSet) {
        if self.has.contains_key(&origin) {
            self.receipts.entry(origin).or_default().merge(sequences);
        }
    }

    /// Stops assuming that it has any rumors of this stream.
    pub(super) fn forget_stream(&mut self, origin: Origin) {
        self.has.remove(&origin);
        self.receipts.remove(&origin);
    }

    /// Whether the record of this stream should be sent ahead of its rumors. The neighbour does not
    /// confirm records, so each is sent once per link, and lost ones are repaired.
    pub(super) fn needs_record(&self, origin: Origin) -> bool {
        !self.records_sent.contains(&origin) && !self.has_rumor(origin, 0)
    }

    pub(super) fn note_record_sent(&mut self, origin: Origin) {
        self.records_sent.insert(origin);
    }

    // ---- Comparisons ----

    /// Whether it has shown all its rumors, by an equal hash or a complete list.
    pub(super) fn has_compared(&self) -> bool {
        // Other digests do not count. Suppose A publishes a message and restarts, and B then
        // announces a rumor of C. If A took that for all that B has, it would count as caught up
        // without its own message, and publish the repetition of the call as a second copy.
        self.had_equal_hash() || self.link == LinkState::Listed
    }

    pub(super) fn had_equal_hash(&self) -> bool {
        self.common_hash.is_some()
    }

    pub(super) fn note_equal_hash(&mut self, hash: u64, own_end: u64) {
        self.common_hash = Some(hash);
        self.common_own_end = own_end;
    }

    /// The number after the last rumor of this node that it is known to have.
    pub(super) fn own_end(&self, own: Origin) -> u64 {
        self.stream(own).map_or(0, SequenceSet::end).max(self.common_own_end)
    }

    /// Notes that it has the same rumors as this node. Returns when that was last the case.
    pub(super) fn note_agreement(&mut self, now: Time) -> Option<Time> {
        self.agreed.replace(now)
    }

    /// Notes that this node has asked the neighbour to compare by parts.
    pub(super) fn begin_comparison(&mut self, what: Compared) {
        self.comparisons.insert(what, false);
    }

    /// The neighbour has listed its parts, as a question or as an answer. Returns whether it needs
    /// the content of those that differ. If both sides ask at the same time, the content is sent
    /// for the question, and not again for the answer.
    pub(super) fn needs_content(&mut self, what: Compared, is_question: bool) -> bool {
        if is_question {
            self.comparisons.entry(what).and_modify(|has_content| *has_content = true);
            return true;
        }

        self.comparisons.remove(&what) == Some(false)
    }

    /// Whether comparisons with it are paused after a large answer.
    pub(super) fn is_paused(&self, what: Compared, now: Time) -> bool {
        self.pauses.get(&what).is_some_and(|until| now < *until)
    }

    /// Pauses comparisons at least until this time.
    pub(super) fn pause(&mut self, what: Compared, until: Time) {
        let pause = self.pauses.entry(what).or_default();
        *pause = until.max(*pause);
    }
}
