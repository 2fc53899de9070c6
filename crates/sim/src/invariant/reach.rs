//! The peers to which each instance can pass tokens, and helpers for the invariants about passes.

use super::{Instance, Seen};
use roundelay_core::{
    bootstrap::Message::{Active, Announce},
    detector::State,
    id::NodeId,
    protocol::Input,
    stack,
    tokenring::{LockName, Mode},
    view::View,
};
use std::collections::{BTreeMap, BTreeSet};

/// The peers of each instance. A peer is reachable if it is up, and has said over its current link
/// that it is active in the same group (bootstrap, rule 6). This ends when the peer is suspected,
/// or the link is down.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Reach(BTreeMap<Instance, Peers>);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Peers {
    /// The group that the instance is active in.
    cluster: Option<u64>,
    /// Peers with a link. Each may have said over this link that it is active in a group.
    links: BTreeMap<NodeId, Option<u64>>,
    up: BTreeSet<NodeId>,
}

impl Reach {
    pub(super) fn see(&mut self, who: Instance, seen: Seen<'_>) {
        match seen {
            Seen::Input(Input::LinkUp(peer)) => _ = self.of(who).links.insert(*peer, None),
            Seen::Input(Input::LinkDown(peer)) => _ = self.of(who).links.remove(peer),
            Seen::Input(Input::Message {
                from,
                message: stack::Message::Bootstrap(Active { run, .. } | Announce { run, .. }),
            }) => _ = self.of(who).links.entry(*from).and_modify(|active| *active = Some(*run)),
            Seen::Saved(record) => self.of(who).cluster = Some(record.cluster),
            Seen::Emitted(stack::Event::Peer { peer, state: State::Up }) => {
                self.of(who).up.insert(*peer);
            }
            Seen::Emitted(stack::Event::Peer { peer, .. }) => _ = self.of(who).up.remove(peer),
            _ => {}
        }
    }

    /// Whether `who` may pass a token to `peer` (H16).
    pub(super) fn reaches(&self, who: Instance, peer: NodeId) -> bool {
        self.0.get(&who).is_some_and(|Peers { cluster, links, up }| {
            up.contains(&peer) && cluster.is_some() && links.get(&peer) == Some(cluster)
        })
    }

    fn of(&mut self, who: Instance) -> &mut Peers {
        self.0.entry(who).or_default()
    }
}

/// The number of the last pass over each link in each view.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Passes(BTreeMap<(u64, Instance, NodeId), u64>);

impl Passes {
    /// Notes a pass. Returns false if it repeats an earlier one.
    pub(super) fn insert(&mut self, view: u64, from: Instance, to: NodeId, number: u64) -> bool {
        let last = self.0.entry((view, from, to)).or_default();
        number > std::mem::replace(last, number.max(*last))
    }
}

/// Whether the token of `lock` circulates in this view without requests.
pub(super) fn circulates(view: &View, lock: &LockName) -> bool {
    view.mode == Mode::Circulate && lock.is_default()
}

/// Returns the positions of the other members in ring order, beginning after `me`.
pub(super) fn ring_from(view: &View, me: usize) -> impl Iterator<Item = usize> {
    let next = |position: &usize| Some(view.successor(*position));
    std::iter::successors(Some(view.successor(me)), next).take(view.len() - 1)
}
