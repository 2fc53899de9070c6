//! Removes cycles from the eager links (Plumtree; Leitão, Pereira, Rodrigues 2007). Links return to
//! the tree in `repair`, when it has failed to deliver a rumor.

use super::pruning::PruningSample;
use crate::{
    gossip::{
        Message, Rumor, effects::Cx, neighbors::Neighbor, repair::Repair, shared::Shared,
        store::Overdue,
    },
    id::NodeId,
    time::Time,
};

/// Decides which links leave the tree.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Tree {
    sample: PruningSample,
}

impl Tree {
    /// Counts a rumor that is forwarded along the tree.
    pub(super) fn count(&mut self, rumor: &Rumor, now: Time) {
        if !rumor.is_record() {
            self.sample.count(now);
        }
    }

    /// A second copy shows a cycle, so its link leaves the tree (Plumtree, algorithm 1). The
    /// conditions keep nodes from cutting one cycle in several places when there are many senders.
    pub(super) fn on_second_push(
        &mut self,
        from: NodeId,
        rumor: &Rumor,
        repair: &mut Repair,
        shared: &mut Shared,
        cx: &mut Cx<'_>,
    ) {
        let Rumor { origin, sequence, .. } = *rumor;
        let Some(retained) = shared.store.get_mut(origin, sequence) else { return };

        if let Some(overdue) = retained.overdue.take() {
            // The first copy was requested too early. This one came by the tree.
            retained.from = Some(from);
            on_late_push(overdue, from, repair, shared, cx);
            return;
        }

        // The network has duplicated the message, or it is a record, which spreads by repair.
        let first_sender = retained.from;
        if first_sender == Some(from) || rumor.is_record() {
            return;
        }

        // If the link of the first copy has left the tree, this one is needed.
        let is_eager = |peer| shared.neighbors.get(peer).is_some_and(Neighbor::is_eager);
        if self.sample.contains(origin, sequence, cx.now()) && first_sender.is_none_or(is_eager) {
            prune(from, shared, cx);
        }
    }
}

/// An overdue rumor has arrived over the tree after all. The timeout was too short, so it grows.
/// The link that was grafted for the rumor would form a cycle, so it is pruned.
pub(crate) fn on_late_push(
    overdue: Overdue,
    from: NodeId,
    repair: &mut Repair,
    shared: &mut Shared,
    cx: &mut Cx<'_>,
) {
    repair.measure_push(cx.now().since(overdue.since));

    if let Some(grafted) = overdue.grafted
        && grafted != from
    {
        prune(grafted, shared, cx);
    }
}

fn prune(peer: NodeId, shared: &mut Shared, cx: &mut Cx<'_>) {
    if shared.neighbors.is_active(peer) {
        shared.set_eager(peer, false);
        cx.send(peer, Message::Prune);
    }
}
