//! The links of a gossip network that nodes join. As in the runtime, a dialled node dials back, and
//! a link that neither end needs is closed. Nodes with fixed neighbours are always linked.

use super::{Control, Failure, POLL_INTERVAL, Run};
use crate::{
    goal::{JOINED, ONE_COPY, Unmet},
    invariant::Instance,
    sim::Simulator,
    system::SystemUnderTest,
};
use core::time::Duration;
use roundelay_core::{
    gossip::{self, Command, Event, Strategy, Topic},
    id::NodeId,
    protocol::{Input, To},
    stack,
    time::Time,
};
use std::collections::{BTreeMap, BTreeSet};

/// The longest time that a dial takes.
const DIAL: Duration = Duration::from_millis(50);
/// The time between a failed dial and the next one.
const REDIAL: Duration = Duration::from_millis(400);
/// How long a node waits for the group of its contact before it tries the next node.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(2);
/// The longest time that the last rumor may take. It exceeds every message delay.
const LAST_RUMOR: Duration = Duration::from_secs(4);
/// The longest time until an idle contact has compared its member table with each neighbour in turn.
/// A joiner keeps one more link until then.
const LAST_COMPARISON: Duration = Duration::from_mins(20);

/// The links of all nodes, and the links that they need.
#[derive(Debug, Default)]
pub(super) struct Links {
    wanted: BTreeSet<(NodeId, NodeId)>,
    /// The links that are up, with the instance at their far end.
    up: BTreeMap<(NodeId, NodeId), Instance>,
    /// Planned dials.
    due: BTreeSet<(NodeId, NodeId)>,
    /// Nodes that have joined before.
    joined: BTreeSet<NodeId>,
    /// Nodes that found no other node when they started. Others must join through them.
    alone: BTreeSet<NodeId>,
    /// Nodes that will try another contact unless they find a group.
    searching: BTreeSet<NodeId>,
    /// The number of copies of rumors that were sent by prefix delegation.
    copies: usize,
}

impl Links {
    pub(super) fn count_copies(&mut self, to: &To, message: &stack::Message) {
        if let stack::Message::Gossip(gossip::Message::Delegated { .. }) = message {
            self.copies += to.peers().len();
        }
    }
}

impl<P: SystemUnderTest> Run<'_, P> {
    /// Lets a node join through a running one. The first contact is random. A later one is a node
    /// that is waiting alone, or else the node that knows the most members.
    pub(super) fn join(&mut self, node: NodeId) {
        let again = !self.links.joined.insert(node);
        let own = self.members_of(node);
        let is_candidate = |other: &NodeId| {
            let is_leaving = self.leavers.contains(&self.instances[other]);
            self.sim.runs(*other) && !own.contains(other) && !is_leaving
        };
        let candidates: Vec<NodeId> = self.scenario.others(node).filter(is_candidate).collect();
        let rank =
            |other: &&NodeId| (self.links.alone.contains(*other), self.members_of(**other).len());
        let best = candidates.iter().rev().max_by_key(rank).copied();
        let any = self.dice_of(node).index(candidates.len().max(1));
        let Some(contact) = (if again { best } else { candidates.get(any).copied() }) else {
            self.links.alone.insert(node);
            return;
        };
        self.links.alone.remove(&node);
        self.join_through(node, contact);
    }

    fn join_through(&mut self, node: NodeId, contact: NodeId) {
        let name = self.scenario.node(contact).config.name.clone();
        let command = Command::Join { address: name.to_string(), name };
        self.sim.command(node, stack::Command::Gossip(command));
        if self.scenario.is_open() && self.links.searching.insert(node) {
            // The run does not wait for the search, because it may repeat forever.
            self.controls.push(self.sim.now() + CONTACT_TIMEOUT, Control::Search { node, contact });
        }
    }

    /// Tries the next node if the contact has led to no group: it may be a newcomer itself.
    pub(super) fn search(&mut self, node: NodeId, contact: NodeId) {
        self.links.searching.remove(&node);
        let machine = self.sim.machine(node).map(P::node).filter(|it| !it.observes());
        let bootstrap = machine.and_then(|it| it.status().founding);
        let others = || self.scenario.others(node);
        let mut next = others().skip_while(|other| *other != contact).skip(1).chain(others());
        if bootstrap.is_some_and(|bootstrap| bootstrap.run.is_none())
            && self.standstill.is_none()
            && let Some(next) = next.find(|other| self.sim.runs(*other))
        {
            self.join_through(node, next);
        }
    }

    fn members_of(&self, node: NodeId) -> BTreeSet<NodeId> {
        let gossip = self.sim.machine(node).and_then(|machine| machine.node().gossip());
        let members = gossip.into_iter().flat_map(gossip::Gossip::members);
        members.map(|member| member.name.id()).collect()
    }

    /// Reacts to a node's request for a link, or for closing one.
    pub(super) fn on_link_event(&mut self, node: NodeId, event: &Event) {
        match *event {
            Event::LinkWanted { ref name, .. } => {
                self.links.wanted.insert((node, name.id()));
                self.dial_in(DIAL, node, name.id());
            }
            Event::LinkUnwanted(peer) => {
                self.links.wanted.remove(&(node, peer));
                self.close(node, peer);
            }
            Event::ContactWanted => self.join(node),
            _ => {}
        }
    }

    fn dial_in(&mut self, longest: Duration, from: NodeId, to: NodeId) {
        if self.links.due.insert((from, to)) {
            let after = self.dice_of(from).span(Duration::from_millis(1), longest);
            // The run does not wait for a dial, because it may repeat forever.
            self.controls.push(self.sim.now() + after, Control::Dial { from, to });
        }
    }

    pub(super) fn dial(&mut self, from: NodeId, to: NodeId) {
        self.links.due.remove(&(from, to));
        let is_wanted = self.links.wanted.contains(&(from, to)) || self.is_up(to, from);
        if !is_wanted || !self.sim.runs(from) || self.sim.runs(to) && self.is_up(from, to) {
            return;
        }
        if !self.sim.runs(to) || self.is_cut(from, to) {
            if !self.sim.runs(to) && self.dice_of(from).chance(500) {
                // The process has ended, but its machine still answers.
                self.sim.command(from, stack::Command::Gossip(Command::Absent(to)));
            }
            return self.dial_in(REDIAL, from, to);
        }
        if self.links.up.insert((from, to), self.instances[&to]).is_some() {
            self.sim.input(from, Input::LinkDown(to)); // The link was to an earlier instance.
        }
        self.sim.input(from, Input::LinkUp(to));
        self.dial_in(DIAL, to, from);
    }

    /// Whether there is a link to the current instance of `to`.
    fn is_up(&self, from: NodeId, to: NodeId) -> bool {
        self.links.up.get(&(from, to)) == Some(&self.instances[&to])
    }

    /// Whether the fault plan interrupts the link between two nodes, in either direction.
    fn is_cut(&self, one: NodeId, other: NodeId) -> bool {
        let now = self.sim.now();
        let fault_plan = &self.scenario.fault_plan;
        let hits = |from, to| {
            let cuts = fault_plan.blackouts.iter().map(|blackout| &blackout.cut);
            let mut cuts = cuts.filter(|cut| (cut.from, cut.to) == (from, to));
            let mut splits = fault_plan.splits.iter().map(|split| &split.partition);
            cuts.any(|cut| (cut.since..cut.until).contains(&now))
                || splits.any(|split| {
                    (split.since..split.until).contains(&now) && split.shape.separates(from, to)
                })
        };
        now < Time::ZERO + self.scenario.fault_time && (hits(one, other) || hits(other, one))
    }

    /// Closes the link from `from` to `to`, and the reverse link if only this one needed it.
    pub(super) fn close(&mut self, from: NodeId, to: NodeId) {
        if self.links.up.remove(&(from, to)).is_none() {
            return;
        }
        if self.sim.runs(from) {
            self.sim.input(from, Input::LinkDown(to));
            if self.links.wanted.contains(&(from, to)) {
                self.dial_in(REDIAL, from, to);
            }
        }
        if !self.links.wanted.contains(&(to, from)) {
            self.close(to, from);
        } else if self.sim.runs(from) && self.is_up(to, from) {
            self.dial_in(REDIAL, from, to); // A node that still dials gets an answer.
        }
    }

    /// Closes the links of a process that has ended. The others notice that later.
    pub(super) fn end_links(&mut self, node: NodeId) {
        self.links.wanted.retain(|(from, _)| *from != node);
        self.links.up.retain(|(from, _), _| *from != node);
    }

    /// Lets `peer` notice that an instance of `gone` has ended.
    pub(super) fn notice(&mut self, peer: NodeId, gone: NodeId) {
        if !self.sim.runs(gone) || !self.is_up(peer, gone) {
            self.close(peer, gone);
        }
    }

    /// Lists the nodes whose member list is wrong.
    pub(super) fn unmet_members(&self) -> Vec<Unmet> {
        let all: BTreeSet<NodeId> = self.sim.running().map(|(node, _)| node).collect();
        // A single node cannot know whether it is alone or cut off.
        if !self.scenario.joined || all.len() == 1 {
            return Vec::new();
        }
        let names = |nodes: &BTreeSet<NodeId>| self.scenario.names(nodes);
        let wrong = all.iter().map(|node| (*node, self.members_of(*node)));
        let wrong = wrong.filter(|(_, members)| *members != all);
        let unmet = wrong.map(|(node, members)| {
            let (name, known, there) = (self.scenario.name(node), names(&members), names(&all));
            JOINED.unmet(format!("{name} has the members {known}, there are {there}"))
        });
        unmet.collect()
    }

    /// Waits for the nodes that still have a contact. Each of them changes its links once more, when
    /// the contact next compares its member table with it.
    pub(super) fn finish_joining(&mut self) -> Result<(), Failure> {
        let until = self.sim.now() + LAST_COMPARISON;
        let is_joining =
            |(_, it): (_, &P)| it.node().gossip().is_some_and(gossip::Gossip::is_joining);
        let must_wait =
            |sim: &Simulator<P>| sim.running().count() > 1 && sim.running().any(is_joining);
        while self.sim.now() < until && must_wait(&self.sim) {
            self.advance(self.sim.now() + POLL_INTERVAL)?;
        }
        Ok(())
    }

    /// Publishes one more rumor in the idle network. Each member must receive exactly one copy.
    pub(super) fn expect_one_copy_each(&mut self) -> Result<(), Failure> {
        let running = self.running();
        let gossip = self.scenario.nodes[0].config.gossip.as_ref();
        let is_tree = gossip.is_some_and(|gossip| gossip.strategy == Strategy::Tree);
        if !self.scenario.joined || !is_tree || running.is_empty() {
            return Ok(());
        }
        self.quiet = false;
        let publisher = running[self.scenario.seed as usize % running.len()].node;
        let (topic, payload) = (Topic::default(), b"the last word"[..].into());
        let publish = Command::Publish { ticket: u64::MAX, topic, payload };
        self.sim.command(publisher, stack::Command::Gossip(publish));
        self.links.copies = 0;
        self.advance(self.sim.now() + LAST_RUMOR)?;
        let copies = self.links.copies;
        // Gossip needs no quorum, so the count applies even if the group has stopped for good.
        let mut unmet = self.goals.unmet_rumors(self.scenario, &running);
        if self.standstill.is_none() {
            unmet.extend(self.goals.unmet(self.scenario, &running));
        }
        if copies + 1 != running.len() {
            let what = format!("the last rumor took {copies} copies for {} members", running.len());
            unmet.push(ONE_COPY.unmet(what));
        }
        if unmet.is_empty() { Ok(()) } else { Err(Failure::Unreached(unmet)) }
    }
}
