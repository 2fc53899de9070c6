//! Nodes that join and leave while rumors spread.

use super::{Due, MS, Network, Options, draw, nanos};
use crate::{
    Dice,
    gossip::{
        Strategy,
        peer::{Peer, TABLES_MAX, name},
    },
};
use core::time::Duration;
use roundelay_core::{gossip::Command, protocol::Input};
use std::collections::BTreeSet;

/// A joining node without an answer tries another contact after this time.
const RETRY: u64 = 100 * MS;

impl Options {
    /// Returns the number of nodes that leave or die while rumors are published.
    pub fn departures(&self) -> u32 {
        let time = self.every * (self.rumors - 1);
        let share = u128::from(self.nodes) * u128::from(self.churn);
        (share * time.as_nanos() / (1_000_000 * 1_000_000_000)) as u32
    }

    /// Returns the number of nodes in the whole run. As many nodes join as leave.
    pub(in crate::gossip) fn total_nodes(&self) -> u32 {
        self.nodes + self.departures()
    }

    /// Whether any node joins or leaves.
    pub(super) fn has_turnover(&self) -> bool {
        self.join > 0 || self.departures() > 0
    }

    /// Returns an error if these options contradict each other.
    pub fn check(&self) -> Result<(), String> {
        if self.join == 0 && self.churn == 0 {
            return Ok(());
        }
        let (nodes, join, leave) = (self.nodes, self.join, self.departures());
        if !matches!(self.strategy, Strategy::Tree | Strategy::Rumor { .. }) {
            return Err("nodes can join and leave only with the strategies tree and rumor".into());
        }
        if self.total_nodes() > TABLES_MAX {
            return Err(format!(
                "a run in which nodes join or leave can have at most {TABLES_MAX} nodes, including later ones; this one has {}",
                self.total_nodes()
            ));
        }
        if join >= nodes || leave > nodes - join - 1 {
            return Err(format!(
                "{join} of {nodes} nodes join later and {leave} leave; at least one node must stay all the time"
            ));
        }
        Ok(())
    }
}

/// Draws the nodes that are absent at first, without affecting the other random choices.
pub(super) fn draw_late(options: &Options, dice: &Dice) -> BTreeSet<u32> {
    let count = options.join + options.departures();
    draw(&mut dice.named(0), (0..options.total_nodes()).collect(), count).into_iter().collect()
}

impl<P: Peer> Network<'_, P> {
    /// Plans which nodes join and leave. Nodes that join together do so now, through the same
    /// contact. The others join and leave one after the other until the last rumor. Every second
    /// departure is graceful.
    pub(super) fn plan_turnover(&mut self) {
        if !self.options.has_turnover() {
            return;
        }
        let (running, count) = (self.running().collect(), self.options.departures());
        let leaving = draw(&mut self.dice, running, count);
        let gone: BTreeSet<u32> = leaving.iter().copied().collect();
        let stays = |node: u32| self.is_alive(node) && !gone.contains(&node);
        let names = (0..self.options.total_nodes()).map(name);
        let contacts = names.map(|name| (self.numbers[&name.id()], name));
        self.contacts = contacts.filter(|(node, _)| stays(*node)).collect();
        self.contacts.sort_unstable_by_key(|(node, _)| *node);

        let late = self.waiting.keys().copied().collect();
        let late = draw(&mut self.dice, late, self.waiting.len() as u32);
        let (coming, joining) = late.split_at(count as usize);
        let first = self.any_contact();
        for node in joining {
            self.queue.push(self.now, Due::Join { node: *node, contact: first });
        }
        let span = nanos(self.options.every) * u64::from(self.options.rumors - 1);
        for (at, (comes, goes)) in (0_u64..).zip(coming.iter().zip(&leaving)) {
            let time = self.now + span * at / u64::from(count);
            let contact = self.any_contact();
            self.queue.push(time, Due::Leave { node: *goes, graceful: at % 2 == 0 });
            self.queue.push(time, Due::Join { node: *comes, contact });
            // A node that is absent for a part of the run need not receive everything.
            self.tally.exempt(*goes);
            self.tally.exempt(*comes);
        }
    }

    fn any_contact(&mut self) -> usize {
        self.dice.index(self.contacts.len())
    }

    /// Starts a node that joins at this contact's address.
    pub(super) fn join(&mut self, node: u32, contact: usize) {
        self.hosts[node as usize].peer = self.waiting.remove(&node);
        self.tables.join(self.ids[node as usize], node, self.now);
        self.input(node, Input::Start(None));
        self.ask_for_name(node, contact, 0);
    }

    /// Chooses another contact after the first one has ended, or could not be reached.
    pub(super) fn retry_contact(&mut self, node: u32) {
        if !self.contacts.is_empty() {
            let contact = self.any_contact();
            self.ask_for_name(node, contact, RETRY);
        }
    }

    fn ask_for_name(&mut self, node: u32, contact: usize, delay: u64) {
        let round_trip = 2 * self.latency(node, self.contacts[contact].0);
        self.queue.push(self.now + delay + round_trip, Due::ContactNamed { node, contact });
    }

    /// Joins through a contact, over the connection on which the node has learned its name.
    pub(super) fn on_contact_named(&mut self, node: u32, contact: usize) {
        let (contact, name) = self.contacts[contact].clone();
        self.request(node, Command::Join { name, address: String::new() });
        self.dial(node, contact);
    }

    /// Ends a node. If that is `graceful`, the node announces it first.
    pub(super) fn leave(&mut self, node: u32, graceful: bool) {
        if graceful {
            self.request(node, Command::Leave);
        }
        self.tables.leave(&[node], &self.ids, self.now);
        self.end(node, if graceful { Duration::ZERO } else { self.options.silence });
    }

    pub(super) fn request(&mut self, node: u32, command: Command) {
        if let Some(command) = P::membership(command) {
            self.input(node, Input::Command(command));
        }
    }
}
