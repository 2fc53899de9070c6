//! A fleet of thousands of machines, whose group replaces two dead members.
//!
//! Each machine is a whole [`Stack`] with the default timing of an agent. The run leaves out the agents themselves, with
//! their clients and the gRPC calls from observers to members. Its machines know each other from the start, and no
//! message is lost.

mod changes;
mod links;
mod load;
mod machines;

pub use changes::{Cost, Costs, costs};
pub use load::Load;

use crate::{
    dice::{Dice, ms},
    sim::{Settings, Simulator},
};
use core::time::Duration;
use links::Links;
use load::Traffic;
use roundelay_core::{
    gossip::SharedTables,
    id::NodeId,
    roles::{Plan, SIZE_DEFAULT},
    stack::{Event, Stack},
};
use std::{collections::BTreeSet, sync::Arc};

/// The smallest fleet: it has an observer for each member that dies.
pub const MACHINES_MIN: usize = SIZE_DEFAULT + 2;

/// The shortest and the longest delay of a message.
const LATENCY: (Duration, Duration) = (Duration::from_micros(200), Duration::from_micros(800));
/// The interval between two checks of the fleet, which limits the precision of the results.
const TICK: Duration = ms(50);
/// After this time, all machines count as steady, and the changes of the start are over.
const WARM_UP: Duration = Duration::from_secs(40);
/// The length of the period in which the load of an idle fleet is measured.
const IDLE: Duration = Duration::from_secs(16);
/// The time from a replacement to the next death.
const PAUSE: Duration = Duration::from_secs(10);
/// A step of the group that takes longer has failed.
const PATIENCE: Duration = Duration::from_mins(1);

/// How a member dies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Death {
    /// Its process is killed, so its links close.
    Killed,
    /// Its machine loses power, and falls silent.
    Silent,
}

/// The result of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Report {
    /// The number of members.
    pub members: usize,
    /// The largest load of a member while the fleet is idle.
    pub idle_member: Load,
    /// The mean load of an observer while the fleet is idle.
    pub idle_observer: Load,
    /// One replacement for each kind of death.
    pub replacements: Vec<Replacement>,
    /// The number of processed inputs.
    pub steps: u64,
    /// The trace hash.
    pub hash: u64,
}

/// The replacement of a dead member. Times count from its death.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Replacement {
    /// How the member died.
    pub death: Death,
    /// The time until a view without it.
    pub removed: Duration,
    /// The time until all members are in a full view again.
    pub replaced: Duration,
    /// The time until every machine has the plan of that view.
    pub known: Duration,
    /// The number of observers that have volunteered.
    pub volunteers: usize,
    /// The largest load of a member until the view is full again.
    pub member: Load,
}

/// Why a run has no report.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Unfinished {
    /// The caller has ended it.
    Interrupted,
    /// The fleet has not reached this state in time.
    Unreached(&'static str),
}

/// Simulates a fleet. `progress` gets the virtual time, and ends the run by returning false.
///
/// # Panics
///
/// If there are fewer than [`MACHINES_MIN`] machines.
pub fn run(
    machines: usize,
    seed: u64,
    progress: &mut dyn FnMut(Duration) -> bool,
) -> Result<Report, Unfinished> {
    let mut fleet = Fleet::steady(machines, seed, progress)?;

    fleet.traffic = Some(Traffic::since(fleet.sim.now()));
    fleet.pass(IDLE)?;
    let (idle_member, idle_observer) = fleet.measure();

    let replacements = vec![fleet.replace(Death::Killed)?, fleet.replace(Death::Silent)?];
    Ok(Report {
        members: fleet.members().len(),
        idle_member,
        idle_observer,
        replacements,
        steps: fleet.sim.steps(),
        hash: fleet.sim.trace_hash(),
    })
}

struct Fleet<'a> {
    sim: Simulator<Stack>,
    links: Links,
    tables: SharedTables,
    /// The newest plan that any machine has.
    plan: Option<Arc<Plan>>,
    /// The messages of the period that is being measured.
    traffic: Option<Traffic>,
    /// The machines that have taken part in the group since the last death.
    participants: BTreeSet<NodeId>,
    progress: &'a mut dyn FnMut(Duration) -> bool,
}

impl<'a> Fleet<'a> {
    /// Starts a fleet, and runs it until it is idle.
    fn steady(
        machines: usize,
        seed: u64,
        progress: &'a mut dyn FnMut(Duration) -> bool,
    ) -> Result<Self, Unfinished> {
        assert!(machines >= MACHINES_MIN, "a fleet needs observers");

        let mut dice = Dice::new(seed);
        let mut sim = Simulator::new(dice.split(), Settings::default());
        sim.network.latency = LATENCY;
        machines::add(&mut sim, machines, &mut dice);

        let mut fleet = Self {
            sim,
            links: Links::default(),
            tables: SharedTables::default(),
            plan: None,
            traffic: None,
            participants: BTreeSet::new(),
            progress,
        };

        fleet.wait_until("a full view", |fleet| fleet.has_full_view(None))?;
        fleet.pass(WARM_UP)?;
        Ok(fleet)
    }

    fn end(&mut self, node: NodeId, death: Death) {
        self.sim.stop(node);
        self.links.on_death(node, death, &mut self.sim);
    }

    /// Ends the first member, which is the one that would propose the next view.
    fn replace(&mut self, death: Death) -> Result<Replacement, Unfinished> {
        let before = self.members();
        let dead = before[0];
        let died = self.sim.now();

        self.end(dead, death);
        self.participants.clear();
        self.traffic = Some(Traffic::since(died));

        self.wait_until("a view without the dead member", |it| !it.members().contains(&dead))?;
        let removed = self.sim.now().since(died);

        self.wait_until("a full view", |fleet| fleet.has_full_view(Some(dead)))?;
        let replaced = self.sim.now().since(died);
        let (member, _) = self.measure();

        let view = self.plan.as_ref().map(|plan| plan.view);
        self.wait_until("the new plan at every machine", |fleet| {
            fleet.sim.running().all(|(_, machine)| machine.plan().map(|plan| plan.view) >= view)
        })?;
        let known = self.sim.now().since(died);

        self.pass(PAUSE)?;
        let volunteers = self.participants.iter().filter(|node| !before.contains(node)).count();
        Ok(Replacement { death, removed, replaced, known, volunteers, member })
    }

    fn members(&self) -> Vec<NodeId> {
        self.plan.iter().flat_map(|plan| &plan.voters).map(|voter| voter.name.id()).collect()
    }

    /// Whether all members are in the newest view, which is full without the dead one.
    fn has_full_view(&self, dead: Option<NodeId>) -> bool {
        let Some(plan) = &self.plan else { return false };
        let view_of = |node| self.sim.machine(node).and_then(Stack::view).map(|view| view.number);
        let is_ready = |node| Some(node) != dead && view_of(node) == Some(plan.view);
        plan.vacancies() == 0 && self.members().into_iter().all(is_ready)
    }

    /// Ends a measurement. Returns the largest load of a member, and the mean load of an observer.
    fn measure(&mut self) -> (Load, Load) {
        let traffic = self.traffic.take().expect("a measurement has begun");
        let members = self.members();
        let observers: Vec<NodeId> =
            self.sim.running().map(|(node, _)| node).filter(|it| !members.contains(it)).collect();

        let load = |nodes: &[NodeId]| traffic.mean_load(nodes, &self.links, self.sim.now());
        let busiest = members.chunks(1).map(load).fold(Load::default(), Load::max);
        (busiest, load(&observers))
    }

    fn wait_until(
        &mut self,
        state: &'static str,
        is_reached: impl Fn(&Self) -> bool,
    ) -> Result<(), Unfinished> {
        let until = self.sim.now() + PATIENCE;
        while !is_reached(self) {
            if self.sim.now() >= until {
                return Err(Unfinished::Unreached(state));
            }
            self.tick()?;
        }
        Ok(())
    }

    fn pass(&mut self, span: Duration) -> Result<(), Unfinished> {
        let until = self.sim.now() + span;
        while self.sim.now() < until {
            self.tick()?;
        }
        Ok(())
    }

    fn tick(&mut self) -> Result<(), Unfinished> {
        let until = self.sim.now() + TICK;
        while let Some(step) = self.sim.step_until(until) {
            let node = step.node;
            if let Some(traffic) = &mut self.traffic {
                traffic.count(&step);
            }
            let own = step.machine.gossip().and_then(|gossip| gossip.member(node));
            if own.is_some_and(|own| own.in_group) {
                self.participants.insert(node);
            }

            let events: Vec<Event> = step.events().cloned().collect();
            for event in events {
                self.on_event(node, event);
            }
            self.sim.share_table(node, &mut self.tables);
        }

        let goes_on = (self.progress)(Duration::from_nanos(until.as_nanos()));
        if goes_on { Ok(()) } else { Err(Unfinished::Interrupted) }
    }

    fn on_event(&mut self, node: NodeId, event: Event) {
        use roundelay_core::{holds, roles};

        match event {
            Event::Gossip(event) => self.links.on_event(node, &event, &mut self.sim),
            Event::LeaveDone => self.end(node, Death::Killed),
            Event::Holds(holds::Event::Save(save)) => self.sim.save_holds(node, *save),
            Event::Roles(roles::Event::Plan(plan))
                if self.plan.as_ref().is_none_or(|newest| newest.view < plan.view) =>
            {
                self.plan = Some(plan);
            }
            _ => {}
        }
    }
}
