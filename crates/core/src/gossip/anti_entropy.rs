//! Anti-entropy: a node regularly compares what it knows with one of its neighbours (Demers et al.
//! 1987, section 1.3). This part sends the first hash. `comparison` handles all that follows.

use super::{
    Message,
    effects::{Cx, send},
    membership::Membership,
    shared::Shared,
};
use crate::id::NodeId;
use alloc::vec::Vec;
use core::time::Duration;

/// The interval of comparisons while own rumors need confirmation.
pub(super) const CONFIRMATION_INTERVAL: Duration = Duration::from_millis(50);

/// Lets the neighbours take turns.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct AntiEntropy {
    /// The neighbour of the last comparison.
    compared: Option<NodeId>,
}

/// Schedules the first comparison.
pub(super) fn start(shared: &mut Shared, cx: &mut Cx<'_>) {
    // The random phase keeps nodes that start together from comparing together.
    let interval = shared.config.anti_entropy.as_nanos() as u64;
    let phase = Duration::from_nanos(cx.random_below(interval.max(1)));
    shared.compare_after(phase, cx);
}

impl AntiEntropy {
    /// Compares with the next neighbour, and schedules the following comparison. In a joined
    /// network, the regular check of the members happens at the same time.
    pub(super) fn on_timer(
        &mut self,
        needs_confirmation: bool,
        membership: Option<&mut Membership>,
        shared: &mut Shared,
        cx: &mut Cx<'_>,
    ) {
        let responsive = greet_silent(shared, cx);
        let needs_confirmation = needs_confirmation && !responsive.is_empty();
        let mut interval = shared.config.anti_entropy;

        if let Some(membership) = membership {
            self.compare_with_member(responsive, needs_confirmation, membership, shared, cx);
            if let Some(sooner) = membership.check_members(shared, cx) {
                interval = interval.min(sooner);
            }
        } else if let Some(peer) = self.next_turn(&responsive) {
            cx.send(peer, Message::Hash(shared.store.hash()));
        }

        if needs_confirmation {
            interval = interval.min(CONFIRMATION_INTERVAL);
        }
        shared.compare_after(interval, cx);
    }

    /// Sends the hashes of members and rumors to one of these neighbours, unless that can wait.
    fn compare_with_member(
        &mut self,
        mut peers: Vec<NodeId>,
        needs_confirmation: bool,
        membership: &mut Membership,
        shared: &mut Shared,
        cx: &mut Cx<'_>,
    ) {
        let interval = shared.config.anti_entropy;
        let postpones_rumors = !needs_confirmation && membership.postpones(interval, cx.now());
        let is_alert = membership.is_alert(cx.now());
        if postpones_rumors && !is_alert {
            return;
        }

        let watcher = membership.watcher();
        if peers.len() > 1 && (needs_confirmation || !is_alert) {
            peers.retain(|peer| watcher != Some(*peer)); // It compares every second.
        }
        let Some(peer) = self.next_turn(&peers) else { return };

        // The watcher does not answer an equal report, so a report confirms nothing.
        let is_report = watcher == Some(peer) && !needs_confirmation;
        let rumors = if postpones_rumors { None } else { Some(shared.store.hash()) };
        cx.send(peer, membership.members().report(rumors, is_report));
    }

    /// Chooses the next one of these neighbours, which are sorted.
    ///
    /// They take turns, so that each is compared in bounded time (as the probes of SWIM, Das, Gupta
    /// and Motivala 2002, section 4.3). A random choice could leave out the only link between two
    /// parts of the network for long.
    fn next_turn(&mut self, peers: &[NodeId]) -> Option<NodeId> {
        let next = peers.iter().find(|peer| Some(**peer) > self.compared);
        self.compared = next.or(peers.first()).copied();
        self.compared
    }
}

/// Greets the neighbours that have sent nothing yet, and returns the others.
fn greet_silent(shared: &mut Shared, cx: &mut Cx<'_>) -> Vec<NodeId> {
    let mut responsive = Vec::new();
    let mut silent = Vec::new();
    for (peer, neighbor) in shared.neighbors.active() {
        if neighbor.is_responsive() { responsive.push(peer) } else { silent.push(peer) }
    }

    // The greeting or its answer was lost, or the peer does not gossip.
    send(&silent, Message::greeting(shared.store.hash(), true), cx);
    responsive
}
