//! The links of a fleet. A link is open while one of its ends wants it.

use super::{Death, LATENCY};
use crate::sim::Simulator;
use core::time::Duration;
use roundelay_core::{
    gossip::{Command, Event},
    id::NodeId,
    protocol::Input,
    stack::{self, Stack},
};
use std::collections::{BTreeMap, BTreeSet};

/// The time until both ends know that a link has opened or closed.
const HANDSHAKE: Duration = LATENCY.1.saturating_mul(4);
/// The time until a link to a silent machine is given up.
const TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct Links {
    wanted: BTreeSet<(NodeId, NodeId)>,
    /// The peers of each machine.
    open: BTreeMap<NodeId, BTreeSet<NodeId>>,
    dead: BTreeMap<NodeId, Death>,
    /// Counts both ends of each link that was ever opened.
    ends: u64,
}

impl Links {
    pub(super) fn opened(&self) -> u64 {
        self.ends / 2
    }

    pub(super) fn count(&self, node: NodeId) -> usize {
        self.open.get(&node).map_or(0, BTreeSet::len)
    }

    pub(super) fn on_event(&mut self, node: NodeId, event: &Event, sim: &mut Simulator<Stack>) {
        match event {
            Event::LinkWanted { name, .. } => {
                self.wanted.insert((node, name.id()));
                self.dial(node, name.id(), sim);
            }
            Event::LinkUnwanted(peer) => {
                self.wanted.remove(&(node, *peer));
                if !self.wanted.contains(&(*peer, node)) {
                    self.close(node, *peer, HANDSHAKE, sim);
                }
            }
            _ => {}
        }
    }

    pub(super) fn on_death(&mut self, node: NodeId, death: Death, sim: &mut Simulator<Stack>) {
        self.dead.insert(node, death);
        let delay = if death == Death::Killed { HANDSHAKE } else { TIMEOUT };

        for peer in self.open.get(&node).cloned().unwrap_or_default() {
            self.close(node, peer, delay, sim);
            if self.wanted.contains(&(peer, node)) {
                self.dial(peer, node, sim);
            }
        }
    }

    fn dial(&mut self, from: NodeId, to: NodeId, sim: &mut Simulator<Stack>) {
        let answered = sim.now() + HANDSHAKE;
        match self.dead.get(&to) {
            Some(Death::Killed) => {
                sim.command_at(answered, from, stack::Command::Gossip(Command::Absent(to)));
            }
            Some(Death::Silent) => {}
            None => {
                for (node, peer) in [(from, to), (to, from)] {
                    if self.open.entry(node).or_default().insert(peer) {
                        self.ends += 1;
                        sim.input_at(answered, node, Input::LinkUp(peer));
                    }
                }
            }
        }
    }

    fn close(&mut self, one: NodeId, other: NodeId, delay: Duration, sim: &mut Simulator<Stack>) {
        for (node, peer) in [(one, other), (other, one)] {
            if self.open.entry(node).or_default().remove(&peer) {
                sim.input_at(sim.now() + delay, node, Input::LinkDown(peer));
            }
        }
    }
}
