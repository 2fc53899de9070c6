//! The last part of some runs: an operator splits the group, and its branches must reunite (V12).
//!
//! The operator restarts machines, restores backups, and uses `force` wherever a node advises it,
//! although the missing members are only cut off. The invariants hold on each branch that `force`
//! creates, and `ledger` checks the fences across all branches.
//!
//! Other runs end with a `drill`, in which the operator makes no such mistakes.

mod drill;
mod ledger;

use super::{Failure, Run};
use crate::{
    clients::Clients,
    dice::Dice,
    excuse::{Excuse, Excuses},
    fault::Fault,
    goal::{GRANTED, REUNITED},
    invariant::{Branches, Instance},
    limits::Meter,
    network::{Partition, Rule, Shape},
    scenario::Scenario,
    sim::{Disk, Simulator, Step},
    system::SystemUnderTest,
    work::{Application, Plan, acquire, unlock},
};
use core::time::Duration;
use ledger::Ledger;
use roundelay_core::{
    change::{self, ForceError},
    holds,
    id::{Name, NodeId},
    multicast,
    protocol::Input,
    stack::{Command, Event},
    time::Time,
    tokenring::{self, Access, LockName, Refusal, Wait},
};
use std::collections::BTreeSet;

/// The interval between two requests of the applications, and between two checks of the group.
const TICK: Duration = Duration::from_millis(400);
/// The longest time between two actions of the operator.
const PAUSE_MAX: Duration = Duration::from_secs(12);
/// How long an application keeps the lock.
const KEEP: Duration = Duration::from_millis(50);
/// The name of the random stream. It is also larger than all tickets of the run so far.
const STREAM: u64 = 0x6f70_6572_6174_6f72;

pub(super) struct Operator<'a, 's, P: SystemUnderTest> {
    scenario: &'a Scenario,
    sim: &'a mut Simulator<P>,
    clients: &'a mut Clients<'s>,
    watch: &'a mut dyn FnMut(&Step<'_, P>),
    branches: &'a mut Branches,
    meter: &'a mut Meter,
    excuses: &'a mut Excuses,
    dice: Dice,
    nodes: Vec<NodeId>,
    /// The nodes that are cut off from the others.
    island: Vec<NodeId>,
    backups: Vec<(NodeId, Disk)>,
    /// The nodes whose disks were replaced.
    restored: BTreeSet<NodeId>,
    /// The nodes that have reported a lasting split.
    split: BTreeSet<NodeId>,
    /// The running nodes that made `force` fail.
    obstacles: BTreeSet<NodeId>,
    /// Reads the deliveries of all nodes.
    reader: Application,
    ticket: u64,
    ledger: Ledger,
}

impl<'a, 's, P: SystemUnderTest> Operator<'a, 's, P> {
    pub(super) fn new(run: &'a mut Run<'s, P>) -> Self {
        let Run { scenario, sim, clients, watch, branches, meter, excuses, .. } = run;

        Self {
            nodes: sim.running().map(|(node, _)| node).collect(),
            scenario,
            sim,
            clients,
            watch: *watch,
            branches,
            meter,
            excuses,
            dice: Dice::new(scenario.seed ^ STREAM),
            island: Vec::new(),
            backups: Vec::new(),
            restored: BTreeSet::new(),
            split: BTreeSet::new(),
            obstacles: BTreeSet::new(),
            reader: Application::new("operator", Plan::default()),
            ticket: STREAM,
            ledger: Ledger::default(),
        }
    }

    /// Returns the reason if the group has stopped for good.
    pub(super) fn run(mut self) -> Result<Option<Excuse>, Failure> {
        if self.nodes.len() < 2 {
            self.excuses.note(Excuse::Split);
            return Ok(None);
        }

        self.branches.may_split = true;
        for _ in 0..self.dice.between(1, 3) {
            self.interfere()?;
        }
        self.clients.dismiss(self.sim.now());
        self.cut_off(Vec::new());
        self.sim.heal();
        if !self.reunite()? {
            return Ok(Some(Excuse::LostInRestore));
        }

        self.expect_larger_fences()?;
        self.expect_no_holds()?;
        Ok(None)
    }

    /// Takes backups, restarts some machines, and then acts during a partition.
    fn interfere(&mut self) -> Result<(), Failure> {
        self.backups.extend(self.nodes.iter().map(|node| (*node, self.sim.disk(*node).clone())));
        if !self.scenario.holds.is_empty() {
            self.add_clients(PAUSE_MAX * 3);
        }
        let share = self.dice.pick(&[0, 300, 1000]);
        for node in self.nodes.clone() {
            if self.dice.chance(share) {
                self.restart(node, None);
            }
        }
        self.work()?;
        let mut island = self.dice.shuffled(self.nodes.iter().copied());
        island.truncate(1 + self.dice.index(self.nodes.len() - 1));
        self.cut_off(island.clone());
        self.work()?;
        if !self.scenario.holds.is_empty() {
            self.excuses.note(Excuse::HoldsInSplit);
            self.clients.expect_branches();
        }
        if self.scenario.fault_plan.restores {
            let round = self.dice.index(self.backups.len() / self.nodes.len());
            let share = self.dice.pick(&[500, 1000]);
            for node in island {
                let backup = self.backups.iter().filter(|(of, _)| *of == node).nth(round).cloned();
                if self.dice.chance(share) {
                    // Old copies of disks create branches with the same group id and the same view numbers.
                    self.branches.excuse = Some(Excuse::HistoryAfterRestore);
                    self.restart(node, backup.map(|(_, disk)| disk));
                }
            }
            self.work()?;
        }
        if self.scenario.fault_plan.forces {
            for node in self.nodes.clone() {
                if !self.status(node).quorum && self.dice.chance(700) {
                    self.force(node);
                }
            }
            self.work()?;
        }
        Ok(())
    }

    /// Waits until all nodes are in one view. The operator acts only where the rules do not decide.
    fn reunite(&mut self) -> Result<bool, Failure> {
        for _ in 0..=self.nodes.len() {
            if self.wait_until(Self::is_whole)? {
                return Ok(true);
            }
            let states = || self.nodes.iter().map(|node| (self.status(*node), *node));
            let works = |it: &change::Status| it.member && it.quorum && !it.wedged;
            if states().any(|(it, _)| works(&it)) {
                // Members without a quorum do not give way to an old copy. The operator keeps
                // the part that works.
                let waiting = states().filter(|(it, node)| !works(it) && self.split.contains(node));
                let waiting: Vec<NodeId> = waiting.map(|(_, node)| node).collect();
                if waiting.is_empty() {
                    break;
                }
                self.excuses.note(Excuse::EraseToReunite);
                for node in waiting {
                    self.restart(node, Some(Disk::default()));
                }
                continue;
            }
            let is_current = |node| !self.restored.contains(&node);
            let listed =
                states().filter_map(|(it, node)| Some((it.view?.number, is_current(node), node)));
            match listed.max() {
                Some((.., newest)) => self.recover_at(newest)?,
                // Backups have replaced all records of the newest view.
                None if !self.restored.is_empty() => return Ok(false),
                None => break,
            }
        }
        let describe = |node: &NodeId| {
            let view = self.status(*node).view.map_or(0, |view| view.number);
            format!("{} in view {view}", self.scenario.name(*node))
        };
        let views: Vec<String> = self.nodes.iter().map(describe).collect();
        let what = format!("the group is still split: {}", views.join(", "));
        Err(Failure::Unreached(vec![REUNITED.unmet(what)]))
    }

    /// Uses `force`. Switches off the nodes that make it fail, until it has succeeded.
    fn recover_at(&mut self, node: NodeId) -> Result<(), Failure> {
        self.excuses.note(Excuse::ForceToReunite);
        self.obstacles.clear();
        loop {
            self.force(node);
            self.advance(PAUSE_MAX)?;
            let mut obstacles = core::mem::take(&mut self.obstacles);
            obstacles.retain(|other| *other != node && self.sim.runs(*other));
            if obstacles.is_empty() {
                break;
            }
            for obstacle in obstacles {
                self.stop(obstacle);
            }
            self.advance(PAUSE_MAX)?;
        }
        for node in self.nodes.clone() {
            if !self.sim.runs(node) {
                self.restart(node, None);
            }
        }
        Ok(())
    }

    /// Every node must get the lock, with a fence that no resource rejects.
    fn expect_larger_fences(&mut self) -> Result<(), Failure> {
        self.ledger.reunite();
        for node in self.nodes.clone() {
            self.lock(node);
        }
        if self.wait_until(|this| this.ledger.served() == this.nodes.len())? {
            return Ok(());
        }
        let what = "a member of the reunited group does not get the lock".into();
        Err(Failure::Unreached(vec![GRANTED.unmet(what)]))
    }

    fn status(&self, node: NodeId) -> change::Status {
        self.sim.machine(node).and_then(|it| it.node().status().change).unwrap_or_default()
    }

    fn is_whole(&self) -> bool {
        let view = self.status(self.nodes[0]).view;
        let is_in = |it: change::Status| it.member && it.complete && !it.wedged && it.view == view;
        self.nodes.iter().all(|node| is_in(self.status(*node)))
    }

    /// Declares the members dead that this node cannot reach.
    fn force(&mut self, node: NodeId) {
        let change::Status { view: Some(view), unheard, .. } = self.status(node) else { return };
        let dead = view.members.iter().filter(|member| unheard.contains(&member.id));
        let command = Command::Force(dead.map(|member| member.name.clone()).collect());
        self.sim.count(Fault::Force);
        self.sim.command(node, command);
    }

    /// Replaces the partition of the network, and reports the links that change.
    fn cut_off(&mut self, island: Vec<NodeId>) {
        let (now, plan) = (self.sim.now(), &self.scenario.fault_plan);
        let rest = self.nodes.iter().copied().filter(|node| !island.contains(node)).collect();
        let shape = Shape::Islands(vec![island.clone(), rest]);
        self.sim.network.heal();
        self.sim.network.add([
            Rule::partition(Partition { shape, since: now, until: Time::MAX }),
            Rule::loss(plan.loss),
            Rule::duplication(plan.duplication),
            Rule::straggling(plan.straggling),
        ]);
        let before = core::mem::replace(&mut self.island, island);
        for (node, peer) in self.nodes.iter().flat_map(|a| self.nodes.iter().map(move |b| (a, b))) {
            let is_linked = |island: &[NodeId]| island.contains(node) == island.contains(peer);
            match (is_linked(&before), is_linked(&self.island)) {
                (true, false) => self.sim.input(*node, Input::LinkDown(*peer)),
                (false, true) => self.sim.input(*node, Input::LinkUp(*peer)),
                _ => {}
            }
        }
    }

    fn neighbors(&self, node: NodeId) -> Vec<NodeId> {
        let is_linked = |peer: &NodeId| self.island.contains(peer) == self.island.contains(&node);
        self.nodes.iter().copied().filter(|peer| *peer != node).filter(is_linked).collect()
    }

    fn stop(&mut self, node: NodeId) {
        self.sim.stop(node);
        self.clients.on_end(node, self.sim.now());
        for peer in self.neighbors(node) {
            self.sim.input(peer, Input::LinkDown(node));
        }
    }

    /// Starts a new instance at once, with its disk or with a backup.
    fn restart(&mut self, node: NodeId, backup: Option<Disk>) {
        self.stop(node);
        if let Some(backup) = backup {
            self.sim.restore_disk(node, backup);
            self.restored.insert(node);
            self.ledger.forget(node);
        }
        let config = self.scenario.draw_next_instance(node, &mut self.dice);
        self.sim.restart_stack(config, true);
        for peer in self.neighbors(node) {
            self.sim.input(node, Input::LinkUp(peer));
            self.sim.input(peer, Input::LinkUp(node));
        }
    }

    /// Lets the applications use the lock and the total order for a while.
    fn work(&mut self) -> Result<(), Failure> {
        let until = self.sim.now() + self.dice.span(TICK, PAUSE_MAX);
        let sends = self.dice.chance(500);
        while self.sim.now() < until {
            let node = self.dice.pick(&self.nodes);
            self.lock(node);
            if sends {
                let (ticket, payload) = (self.ticket, self.ticket.to_string().into());
                let send = multicast::Command::Send { ticket, payload };
                self.sim.command(node, Command::Order(send));
            }
            self.advance(TICK)?;
        }
        Ok(())
    }

    fn lock(&mut self, node: NodeId) {
        self.ticket += 1;
        let lock = LockName::default_lock();
        self.sim.command(node, acquire(lock, self.ticket, Access::Exclusive, Wait::Queue));
    }

    /// Returns whether the condition came true within the patience of the scenario.
    fn wait_until(&mut self, is_done: impl Fn(&Self) -> bool) -> Result<bool, Failure> {
        let until = self.sim.now() + self.scenario.patience;
        while !is_done(self) && self.sim.now() < until {
            self.advance(TICK)?;
        }
        Ok(is_done(self))
    }

    fn advance(&mut self, span: Duration) -> Result<(), Failure> {
        let until = self.sim.now() + span;
        loop {
            let Some(step) = self.sim.step_until(self.clients.next_time(until)) else {
                if self.clients.act(self.sim)? {
                    continue;
                }
                return Ok(());
            };

            (self.watch)(&step);
            let who = Instance { node: step.node, id: step.machine.node().instance() };
            self.branches
                .check(who, &step)
                .and_then(|()| self.meter.measure(self.scenario, &step))
                .map_err(|violation| Failure::Violation {
                    violation,
                    name: self.scenario.name(who.node).into(),
                })?;
            self.clients.observe(&step)?;
            let (node, events) = (step.node, step.events().cloned().collect::<Vec<_>>());
            for event in events {
                self.on_event(node, event)?;
            }
        }
    }

    fn on_event(&mut self, node: NodeId, event: Event) -> Result<(), Failure> {
        let now = self.sim.now();
        match event {
            Event::Lock(
                tokenring::Event::Granted { ticket, .. } | tokenring::Event::Refused { ticket, .. },
            ) if Clients::owns(ticket) => {}
            Event::Lock(tokenring::Event::Granted { lock, ticket, fence, .. }) => {
                let name = self.scenario.name(node).into();
                let checked = self.ledger.grant(node, fence, now);
                checked.map_err(|violation| Failure::Violation { violation, name })?;
                self.sim.command_at(now + KEEP, node, unlock(lock, ticket));
            }
            Event::Holds(holds::Event::Save(save)) => self.sim.save_holds(node, *save),
            Event::Change(change::Event::Split { .. }) => self.split.extend([node]),
            Event::Change(change::Event::GaveWay { .. }) => self.restart(node, None),
            Event::Change(change::Event::ForceRefused(error)) => match error {
                ForceError::Alive { name, .. } => self.obstacles.extend([name.id()]),
                ForceError::Unanswered(names) => self.obstacles.extend(names.iter().map(Name::id)),
                // A quorum waits forever for a member whose log lacks acknowledged messages.
                ForceError::Majority => self.obstacles.extend(&self.restored),
                _ => {}
            },
            // The first part of the run may have filled the table of locks.
            Event::Lock(tokenring::Event::Refused { reason: Refusal::TooMany, .. }) => {
                self.excuses.note(Excuse::FullLockTable);
                self.ledger.serve(node);
            }
            event => {
                for (after, command) in self.reader.on_event(&event, now) {
                    self.sim.command_at(now + after, node, command);
                }
            }
        }
        Ok(())
    }
}
