//! Sends rumors to neighbours that have not asked for them.

use crate::{
    gossip::{
        Message, Origin, Rumor,
        effects::{Cx, send},
        neighbors::NeighborTable,
        shared::Shared,
        store::Store,
    },
    id::NodeId,
    mutation::Mutation,
};
use alloc::vec::Vec;

/// Sends a rumor to all eager neighbours that may not have it.
pub(super) fn push(rumor: &Rumor, shared: &mut Shared, cx: &mut Cx<'_>) {
    let eager = shared.neighbors.active().filter(|(_, neighbor)| neighbor.is_eager());
    let behind = eager.filter(|(_, neighbor)| !neighbor.has_rumor(rumor.origin, rumor.last()));
    let to: Vec<NodeId> = behind.map(|(peer, _)| peer).collect();

    send_record(&to, rumor.origin, &mut shared.neighbors, &shared.store, cx);
    if !rumor.is_record() {
        send(&to, Message::Rumor(rumor.forwarded()), cx);
    }
}

/// Sends the record of a stream to the peers that may not have it, ahead of a rumor.
///
/// Suppose A pushed a rumor to B without its record, and crashed before B asks for that. B would
/// hold the rumor back, and in the end deliver it without A's name.
pub(super) fn send_record(
    to: &[NodeId],
    origin: Origin,
    neighbors: &mut NeighborTable,
    store: &Store,
    cx: &mut Cx<'_>,
) {
    let needs_record =
        |peer: &NodeId| neighbors.get(*peer).is_some_and(|neighbor| neighbor.needs_record(origin));
    let to: Vec<NodeId> = to.iter().copied().filter(needs_record).collect();
    if to.is_empty() || cx.has(Mutation::RecordsStayAtHome) {
        return;
    }

    let Some(record) = store.get(origin, 0) else { return };
    for peer in &to {
        neighbors.get_mut(*peer).expect("it was just found").note_record_sent(origin);
    }
    send(&to, Message::Rumor(record.rumor.forwarded()), cx);
}
