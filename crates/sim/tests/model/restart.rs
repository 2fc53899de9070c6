//! Nodes that restart, usually with their disks.

use super::{
    adapter::{Action, SmallGroup, State},
    member::Member,
    shared::Shared,
    witness::Return,
};
use roundelay_core::{
    id::InstanceId, protocol::Input, recording::Header, rules, stack::Stack, view::Saved,
};

/// The distance between the ids of a node's instances. It exceeds the size of every group, so that
/// all ids differ.
const INSTANCE_STEP: u128 = 16;

/// The rules of version 0.1.4, and their offset in the id of an instance.
const EARLIER_RULES: u8 = 9;
const RULES_SHIFT: u32 = 40;

impl SmallGroup {
    pub(crate) fn may_return(&self, member: &Member) -> bool {
        let Return::Downgraded(is_allowed) = self.setup.returns else { return true };
        member.saved.as_deref().is_none_or(is_allowed)
    }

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
            Return::Downgraded(_) => next.machine = self.with_earlier_rules(node, instance),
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

    /// Only a replay can create a node with earlier rules.
    fn with_earlier_rules(&self, node: usize, instance: InstanceId) -> Stack {
        let newer = u128::from(rules::known_to(instance) - EARLIER_RULES);
        let config = self.config(node, InstanceId(instance.0 - (newer << RULES_SHIFT)));
        Stack::for_replay(&Header { version: String::new(), config, seed: [0; 32], started: 0 })
    }
}
