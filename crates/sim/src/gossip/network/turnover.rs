//! Nodes that join and leave while rumors spread.

use super::{Due, MS, Network, Options, draw, nanos};
use crate::{
    Dice,
    gossip::{
        Strategy,
        peer::{Peer, Request, TABLES_MAX, name},
    },
};
use core::time::Duration;
use roundelay_core::{Name, protocol::Input};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// A joining node without an answer tries another contact after this time.
const RETRY: u64 = 100 * MS;

/// The nodes that are absent at first, and their contacts.
pub(super) struct Turnover<P: Peer> {
    pub(super) late: Arc<BTreeSet<u32>>,
    /// Absent nodes that have not started.
    waiting: BTreeMap<u32, P>,
    /// The nodes that run from before the first rumor until the end, with their names.
    contacts: Vec<(u32, Name)>,
}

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
        let (nodes, join, go) = (self.nodes, self.join, self.departures());
        if !matches!(self.strategy, Strategy::Tree | Strategy::Rumor { .. }) {
            return Err("nodes can join and leave only with the strategies tree and rumor".into());
        }
        if self.total_nodes() > TABLES_MAX {
            return Err(format!(
                "a run in which nodes join or leave can have at most {TABLES_MAX} nodes, including later ones; this one has {}",
                self.total_nodes()
            ));
        }
        if join >= nodes || go > nodes - join - 1 {
            return Err(format!(
                "{join} of {nodes} nodes join later and {go} leave; at least one node must stay all the time"
            ));
        }
        Ok(())
    }
}

impl<P: Peer> Turnover<P> {
    /// Draws the late nodes. A separate stream leaves the rest of the run unchanged.
    pub(super) fn new(options: &Options, dice: &Dice) -> Self {
        let late = options.join + options.departures();
        let late = draw(&mut dice.named(0), (0..options.total_nodes()).collect(), late);
        Self {
            late: Arc::new(late.into_iter().collect()),
            waiting: BTreeMap::new(),
            contacts: Vec::new(),
        }
    }

    /// Keeps a node until its start.
    pub(super) fn keep(&mut self, node: u32, peer: P) {
        self.waiting.insert(node, peer);
    }
}

impl<P: Peer> Network<'_, P> {
    /// Plans which nodes join and leave. Nodes that join together do so now, through the same
    /// contact. The others join and leave one after the other until the last rumor. Every second
    /// leaving node says goodbye.
    pub(super) fn plan_turnover(&mut self) {
        if !self.options.has_turnover() {
            return;
        }
        let there: Vec<u32> =
            (0..self.options.total_nodes()).filter(|node| self.is_alive(*node)).collect();
        let count = self.options.departures();
        let leaving = draw(&mut self.dice, there, count);
        let gone: BTreeSet<u32> = leaving.iter().copied().collect();
        let stays = |node: u32| self.is_alive(node) && !gone.contains(&node);
        let names = (0..self.options.total_nodes()).map(name);
        let contacts = names.map(|name| (self.numbers[&name.id()], name));
        self.turnover.contacts = contacts.filter(|(node, _)| stays(*node)).collect();
        self.turnover.contacts.sort_unstable_by_key(|(node, _)| *node);

        let late: Vec<u32> = self.turnover.late.iter().copied().collect();
        let late = draw(&mut self.dice, late, self.turnover.late.len() as u32);
        let (coming, joining) = late.split_at(count as usize);
        let first = self.any_contact();
        for node in joining {
            self.queue.push(self.now, Due::Join { node: *node, by: first });
        }
        let span = nanos(self.options.every) * u64::from(self.options.rumors - 1);
        for (at, (comes, goes)) in (0_u64..).zip(coming.iter().zip(&leaving)) {
            let time = self.now + span * at / u64::from(count);
            let by = self.any_contact();
            self.queue.push(time, Due::Leave { node: *goes, graceful: at % 2 == 0 });
            self.queue.push(time, Due::Join { node: *comes, by });
            // A node that is absent for a part of the run need not receive everything.
            self.tally.exempt(*goes);
            self.tally.exempt(*comes);
        }
    }

    fn any_contact(&mut self) -> usize {
        self.dice.index(self.turnover.contacts.len())
    }

    /// Starts a node that joins at this contact's address.
    pub(super) fn join(&mut self, node: u32, by: usize) {
        let peer = self.turnover.waiting.remove(&node);
        self.hosts[node as usize].peer = peer;
        self.tables.join(self.ids[node as usize], node, self.now);
        self.input(node, Input::Start(None));
        self.contact(node, by);
    }

    fn contact(&mut self, node: u32, by: usize) {
        let after = 2 * self.latency(node, self.turnover.contacts[by].0);
        self.queue.push(self.now + after, Due::Meet { node, by });
    }

    /// Chooses another contact after the first one has ended, or could not be reached.
    pub(super) fn retry_contact(&mut self, node: u32) {
        if !self.turnover.contacts.is_empty() {
            let by = self.any_contact();
            let after = RETRY + 2 * self.latency(node, self.turnover.contacts[by].0);
            self.queue.push(self.now + after, Due::Meet { node, by });
        }
    }

    /// Lets a node continue with the connection after it has learned its contact's name.
    pub(super) fn meet(&mut self, node: u32, by: usize) {
        let (contact, name) = self.turnover.contacts[by].clone();
        self.request(node, Request::Join(name));
        self.dial(node, contact);
    }

    /// Ends a node, with or without a goodbye.
    pub(super) fn leave(&mut self, node: u32, graceful: bool) {
        if graceful {
            self.request(node, Request::Leave);
        }
        self.tables.leave(&[node], &self.ids, self.now);
        // After a goodbye, the others know at once.
        self.end(node, if graceful { Duration::ZERO } else { self.options.silence });
    }

    pub(super) fn request(&mut self, node: u32, request: Request) {
        if let Some(command) = P::request(request) {
            self.input(node, Input::Command(command));
        }
    }
}
