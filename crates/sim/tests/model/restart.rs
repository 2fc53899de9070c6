//! Nodes that restart, usually with their disks.

use super::{
    adapter::{Action, SmallGroup, State},
    member::Member,
    shared::Shared,
    witness::Return,
};
use roundelay_core::{id::InstanceId, protocol::Input, view::Saved};

/// The distance between the ids of a node's instances. It exceeds the size of every group, so that
/// all ids differ.
const INSTANCE_STEP: u128 = 16;

impl SmallGroup {
    /// Returns the state after a restart, with links to all nodes from `first_peer` on.
    ///
    /// Messages to and from the old instance are lost, because a handshake names both instances.
    pub(crate) fn restarted(&self, mut state: State, node: usize, first_peer: usize) -> State {
        let before = &state.members[node];
        let instance = InstanceId(before.machine.instance().0 + INSTANCE_STEP);
        let mut next = Member {
            restarts: before.restarts + 1,
            saved: before.saved.clone(),
            log: before.log[..before.synced].to_vec(),
            synced: before.synced,
            requested: before.requested,
            suspected: before.suspected,
            counts: before.counts.clone(),
            ..Member::new(self.config(node, instance))
        };
        match self.setup.returns {
            Return::WithDisk => {}
            Return::WithoutDisk => next.saved = None,
        }

        let saved = next
            .saved
            .clone()
            .map(|record| Box::new(Saved { record: *record, log: next.log.clone() }));
        state.members[node] = Shared::new(next);
        state.drop_packets(|packet| packet.from == node || packet.to == node);
        let mut steps = vec![Action::Prepare(node, Input::Start(saved))];
        for peer in (first_peer..self.ids.len()).filter(|peer| *peer != node) {
            steps.push(Action::Prepare(peer, Input::LinkDown(self.ids[node])));
            steps.push(Action::Prepare(peer, Input::LinkUp(self.ids[node])));
            steps.push(Action::Prepare(node, Input::LinkUp(self.ids[peer])));
        }
        self.apply(state, steps)
    }
}
