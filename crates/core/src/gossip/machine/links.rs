//! Links, and the neighbours at their other ends.

use super::{Cx, Gossip};
use crate::{
    gossip::{
        Event, Message, Neighbors, Origin, Strategy,
        neighbors::{Link, Neighbor},
        sequences::SequenceSet,
    },
    id::NodeId,
    time::Time,
};

impl Gossip {
    pub(super) fn on_link_up(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        if let Some(members) = &mut self.members {
            members.delegation.reset();
        }
        let is_direct = self.config.strategy == Strategy::Direct;
        let is_new = self.store.origins() == 1 && self.store.own_end() == 1;
        let Some(neighbor) = self.neighbor(peer) else { return };
        neighbor.link = neighbor.link.max(Link::Silent);
        if neighbor.is_accepted && is_direct && is_new {
            // This node has nothing to compare. If the peer has something, it sends a greeting.
            neighbor.link = Link::Heard;
            cx.emit(Event::NeighborUp(peer));
        } else if neighbor.is_accepted {
            self.start_gossip(peer, cx);
        }
        self.on_member_linked(peer, cx);
    }

    pub(super) fn on_link_down(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        if let Some(members) = &mut self.members {
            members.delegation.reset();
        }
        let Some(neighbor) = self.neighbors.get_mut(peer) else { return };
        neighbor.link = Link::Down;
        neighbor.reset();
        neighbor.pauses.clear();
        if !neighbor.is_accepted {
            self.neighbors.remove(peer);
        }
        self.missing.on_link_down(peer, cx.now());
        self.arm_want(cx);
        self.on_member_unlinked(peer, cx);
    }

    /// A peer greets this node as its neighbour.
    pub(super) fn on_neighbor(&mut self, from: NodeId, hash: u64, answer: bool, cx: &mut Cx<'_>) {
        let Some(neighbor) = self.neighbor(from) else { return };
        let was_active = neighbor.is_active();
        neighbor.is_accepted = true;
        if !neighbor.is_linked() {
            return; // It gets an answer when the link is up.
        }
        if !was_active {
            self.activate(from, cx);
        } else if answer {
            // It does not know this node, so it may be another instance, which has nothing yet.
            neighbor.reset();
            self.missing.on_link_down(from, cx.now());
            self.arm_want(cx);
        }
        self.note_heard(from, cx.now());
        if answer {
            cx.send(from, Message::greeting(self.store.hash(), false));
        }
        if hash == self.store.hash() {
            self.store.confirm_all();
        } else if answer {
            self.compare_rumors(from, cx);
        }
    }

    /// Activates a peer and greets it.
    fn start_gossip(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        self.activate(peer, cx);
        cx.send(peer, Message::greeting(self.store.hash(), true));
    }

    /// Notes that a message has arrived from a peer. Returns whether it is a neighbour.
    pub(super) fn note_heard(&mut self, from: NodeId, now: Time) -> bool {
        let Some(neighbor) = self.neighbors.get_mut(from) else { return false };
        neighbor.advance(Link::Heard);
        if let Some(members) = &mut self.members {
            members.watch.hear(from, now);
        }
        neighbor.is_accepted
    }

    /// Accepts a peer whose greeting was lost. Returns false if there are too many neighbours.
    pub(super) fn adopt(&mut self, from: NodeId, cx: &mut Cx<'_>) -> bool {
        let Some(neighbor) = self.neighbor(from) else { return false };
        neighbor.is_accepted = true;
        if neighbor.is_linked() {
            self.start_gossip(from, cx);
        }
        self.note_heard(from, cx.now())
    }

    /// Adds a listed neighbour. Without a link, the exchange begins when the link comes up.
    pub(super) fn on_add_neighbor(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        let Neighbors::Listed(listed) = &mut self.config.neighbors else { return };
        if listed.insert(peer)
            && let Some(neighbor) = self.neighbors.get_mut(peer)
            && !core::mem::replace(&mut neighbor.is_accepted, true)
            && neighbor.is_linked()
        {
            self.start_gossip(peer, cx);
        }
    }

    /// Begins to exchange rumors with a peer.
    fn activate(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        if let Some(neighbor) = self.neighbors.get_mut(peer) {
            neighbor.reset();
        }
        cx.emit(Event::NeighborUp(peer));
        self.arm_round(cx);
    }

    /// The entry of a peer, unless there are too many.
    fn neighbor(&mut self, peer: NodeId) -> Option<&mut Neighbor> {
        if peer == self.own.node {
            return None;
        }
        let neighbor = self.neighbors.entry(peer, &self.config.neighbors);
        if neighbor.is_none() {
            self.ignored.add();
        }
        neighbor
    }

    /// Notes that a neighbour has this rumor.
    pub(super) fn note_has(&mut self, from: NodeId, origin: Origin, sequence: u64) {
        let add = |has: &mut SequenceSet| _ = has.insert(sequence, sequence);
        self.neighbors.note_has(from, origin, self.config.origins_max, add);
        if origin == self.own {
            self.store.confirm_one(sequence);
        }
    }

    /// Notes that a neighbour has all of these rumors.
    pub(super) fn note_has_all(&mut self, from: NodeId, origin: Origin, sequences: &SequenceSet) {
        let add = |has: &mut SequenceSet| has.merge(sequences);
        self.neighbors.note_has(from, origin, self.config.origins_max, add);
        if origin == self.own {
            self.store.confirm(sequences);
        }
    }
}
