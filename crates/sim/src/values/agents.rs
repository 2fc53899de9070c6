//! Runs the [`Readiness`] of agents on links that are slow for values. One agent is cut off, then all are replaced, and
//! at last a new group begins without the disks of the old one.

use super::machines::{LEASE, Machines};
use crate::{
    dice::{Dice, ms},
    network::{Rule, Verdict},
};
use core::{cell::Cell, time::Duration};
use roundelay_agent_core::readiness::{DATA_TIMEOUT, Facts, Need, Readiness};
use roundelay_core::{
    change,
    gossip::{Stamp, Topic},
    holds::default_ttl,
    id::NodeId,
    jobs::Record,
    scheduler,
    stack::{Command, Event, Message, Stack},
    time::Time,
    tokenring::LockName,
    values::{self, Version},
};
use std::{collections::BTreeMap, rc::Rc, sync::Arc};

const TICK: Duration = ms(200);
/// The time limit of each stage of a run.
const PATIENCE: Duration = Duration::from_mins(10);
const TOPICS: usize = 8;

type Versions = BTreeMap<Topic, Version>;
type Checked = Result<(), String>;

/// A rule that the agents leave out, to show that runs can fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Omission {
    /// The new comparison after an outage (K7).
    Comparison,
    /// The wait for another agent before a leave (K8).
    HandOver,
    /// The wait for the holders of a forgotten group.
    WaitForHolders,
}

/// Runs the scenario of a seed.
///
/// # Errors
///
/// The first property that does not hold, as a sentence.
pub fn run(seed: u64, omission: Option<Omission>) -> Checked {
    let mut dice = Dice::new(seed);
    let size = dice.pick(&[1, 2, 3, 3]);
    let mut run = Run::new(size, dice, omission);

    run.start(0, None)?;
    let record = Record { forgotten: 1, ..Record::new(LockName::default_lock()) };
    run.machines
        .command(0, Command::Scheduler(scheduler::Command::Restore(vec![Arc::new(record.into())])));
    run.has_job = true;
    (1..size).try_for_each(|machine| run.start(machine, Some(0)))?;
    run.work(ms(5000))?;

    if size > 1 {
        run.cut_off(size - 1)?;
    }
    run.replace_all(size)?;
    run.forget_group(2 * size)
}

struct Run {
    dice: Dice,
    omission: Option<Omission>,
    machines: Machines,
    agents: BTreeMap<usize, Agent>,
    /// The node whose links stay open, but carry nothing.
    stalled: Rc<Cell<Option<NodeId>>>,
    /// The newest versions that any agent has stored.
    confirmed: Versions,
    has_job: bool,
    /// Whether the successor of a single member starts as an observer.
    has_observer: bool,
    /// A client of an earlier group holds a lock until then.
    held_until: Time,
}

struct Agent {
    readiness: Readiness,
    /// The versions that each informed neighbour had when this agent could begin to read them.
    due: Versions,
    stage: Stage,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Working,
    HandingOver(Time),
    Leaving,
}

// The stages of a run.
impl Run {
    fn new(size: usize, mut dice: Dice, omission: Option<Omission>) -> Self {
        let mut machines = Machines::off(2 * size + 1, dice.split());
        let stalled = Rc::new(Cell::new(None));

        let silent = Rc::clone(&stalled);
        let delay_max = ms(dice.pick(&[10, 900, 4000]));
        machines.sim.network.add([
            Rule::duplication(20),
            Rule::new(None, move |packet, dice| match packet.message {
                _ if [Some(packet.from), Some(packet.to)].contains(&silent.get()) => Verdict::Drop,
                Message::Values(_) | Message::Scheduler(_) => {
                    Verdict::DeliverAfter(dice.up_to(delay_max))
                }
                _ => Verdict::Pass,
            }),
        ]);

        let agents = BTreeMap::new();
        Self {
            has_observer: size == 1 && dice.chance(500),
            dice,
            omission,
            machines,
            agents,
            stalled,
            confirmed: Versions::new(),
            has_job: false,
            held_until: Time::ZERO,
        }
    }

    /// Starts an agent, and waits until it is a member, or until its contact knows it as an observer.
    fn start(&mut self, machine: usize, contact: Option<usize>) -> Checked {
        let is_stateless = self.omission != Some(Omission::WaitForHolders);
        let readiness = Readiness::new(self.machines.sim.now(), contact.is_none(), is_stateless);
        let due = self.common_versions(machine);

        self.agents.insert(machine, Agent { readiness, due, stage: Stage::Working });
        self.machines.add_member(machine, contact, self.has_observer);

        self.wait("an agent does not join", |run| match contact.filter(|_| run.has_observer) {
            Some(contact) => {
                let gossip = run.stack(contact).gossip();
                gossip.is_some_and(|it| it.member(run.machines.id(machine)).is_some())
            }
            None => run.agents[&machine].readiness.has_joined(),
        })
    }

    /// Cuts an agent off until the rumors of some changes have expired.
    fn cut_off(&mut self, machine: usize) -> Checked {
        self.await_current()?;
        if self.dice.chance(500) {
            self.machines.isolate(machine);
        } else {
            self.stalled.set(Some(self.machines.id(machine)));
        }
        // Delayed messages may hide the beginning of the outage.
        self.work(ms(10_000))?;

        self.agent(machine).due = self.common_versions(machine);
        self.machines.rejoin();
        self.stalled.set(None);
        self.await_current()
    }

    /// Replaces one machine after the other, or all at once. The operator does not wait until the new ones are ready.
    fn replace_all(&mut self, size: usize) -> Checked {
        let at_once = self.dice.pick(&[1, size]);
        for first in (0..size).step_by(at_once) {
            let old = first..first + at_once;
            old.clone().try_for_each(|machine| self.start(size + machine, Some(machine)))?;

            // The first new machines may lose their links just before the old ones, which keep the quorum, are told to leave.
            let outage_end = self.machines.sim.now() + self.dice.up_to(2 * DATA_TIMEOUT);
            if first == 0 && !self.has_observer && self.dice.chance(300) {
                (0..old.end).for_each(|machine| self.machines.isolate(size + machine));
            }

            self.wait("an agent does not leave", |run| {
                if run.machines.sim.now() >= outage_end {
                    run.machines.rejoin();
                }
                run.write();
                old.clone().for_each(|machine| run.ask_to_leave(machine));
                old.clone().all(|machine| !run.agents.contains_key(&machine))
            })?;
            self.machines.rejoin();
        }

        let is_kept = |(topic, version): (&Topic, &Version)| {
            self.machines.sim.running().any(|(_, stack)| version_at(stack, topic) >= Some(*version))
        };
        if !self.confirmed.iter().all(is_kept) {
            return Err("a confirmed value is lost".into());
        }
        self.await_current()
    }

    /// Kills all agents just after the renewal of a hold, and starts one without their data.
    fn forget_group(&mut self, machine: usize) -> Checked {
        self.held_until = self.machines.sim.now() + default_ttl(LEASE);
        self.has_job = false;
        while let Some((old, _)) = self.agents.pop_first() {
            self.machines.crash(old);
        }

        self.start(machine, None)?;
        self.wait("a new group never opens", |run| run.has(machine, Need::Grant))
    }

    fn await_current(&mut self) -> Checked {
        let is_current = |run: &Self, machine| {
            [Need::Values, Need::Jobs, Need::Serve].iter().all(|need| run.has(machine, *need))
        };
        self.wait("an agent does not catch up", |run| {
            run.agents.keys().all(|it| is_current(run, *it))
        })
    }

    fn work(&mut self, span: Duration) -> Checked {
        let until = self.machines.sim.now() + span;
        while self.machines.sim.now() < until {
            self.write();
            self.tick()?;
        }
        Ok(())
    }

    fn wait(&mut self, failure: &str, mut is_done: impl FnMut(&mut Self) -> bool) -> Checked {
        let until = self.machines.sim.now() + PATIENCE;
        while self.machines.sim.now() < until {
            self.tick()?;
            if is_done(self) {
                return Ok(());
            }
        }
        Err(failure.into())
    }

    /// Sometimes changes a value, if the agent allows that.
    fn write(&mut self) {
        let machine = self.dice.pick(&self.agents.keys().copied().collect::<Vec<_>>());
        if !self.dice.chance(150) || !self.has(machine, Need::Retain) {
            return;
        }

        let topic = Topic::new(&format!("t{}", self.dice.index(TOPICS))).expect("a short name");
        let topic = topic.with_stamp(Stamp::default());
        let set =
            values::Command::Set { ticket: self.dice.number(), topic, payload: Some("x".into()) };
        self.machines.command(machine, Command::Values(set));
    }

    fn ask_to_leave(&mut self, machine: usize) {
        if self.agents.get(&machine).is_some_and(|it| it.stage == Stage::Working)
            && self.dice.chance(500)
        {
            self.enter(machine, Stage::HandingOver(self.machines.sim.now()));
        }
    }
}

// The agents.
impl Run {
    fn tick(&mut self) -> Checked {
        let until = self.machines.sim.now() + TICK;
        while let Some(step) = self.machines.sim.step_until(until) {
            let node = step.node;
            for event in step.events().cloned().collect::<Vec<_>>() {
                self.on_event(node, &event);
                self.machines.on_event(node, event);
            }
        }

        // An agent vouches for its values only after it has asked for the progress of its node.
        for machine in self.agents.keys().copied().collect::<Vec<_>>() {
            self.refresh(machine);
            self.check(machine)?;
        }
        self.machines.update_links();
        Ok(())
    }

    fn on_event(&mut self, node: NodeId, event: &Event) {
        let Some(&machine) = self.agents.keys().find(|it| self.machines.id(**it) == node) else {
            return;
        };
        let now = self.machines.sim.now();

        match event {
            Event::View { view, .. } => {
                _ = self.agent(machine).readiness.on_view(view.number, view.lease, None, now);
            }
            Event::Change(change::Event::Quorum { regained }) => {
                self.agent(machine).readiness.on_quorum(*regained);
            }
            Event::Values(values::Event::Changed(value)) => {
                let newest = self.confirmed.entry(value.topic.clone()).or_default();
                *newest = value.version.max(*newest);
            }
            Event::LeaveDone => {
                self.agents.remove(&machine);
                self.machines.sim.stop(node);
            }
            _ => {}
        }
    }

    fn refresh(&mut self, machine: usize) {
        let progress = self.stack(machine).progress();
        let facts = self.facts(machine);
        if self.agent(machine).readiness.on_progress(progress, &facts)
            && self.omission != Some(Omission::Comparison)
        {
            self.machines.command(machine, Command::Values(values::Command::Compare));
        }

        let Stage::HandingOver(since) = self.agent(machine).stage else { return };
        if !(progress.owes_values || progress.owes_jobs)
            || self.omission == Some(Omission::HandOver)
        {
            self.enter(machine, Stage::Leaving);
        } else if !progress.has_receiver || facts.now.since(since) >= DATA_TIMEOUT {
            self.enter(machine, Stage::Working);
        }
    }

    fn enter(&mut self, machine: usize, stage: Stage) {
        let agent = self.agent(machine);
        agent.stage = stage;
        agent.readiness.on_hand_over(stage != Stage::Working);

        let command = match stage {
            Stage::Working => Command::Values(values::Command::Stay),
            Stage::HandingOver(_) => Command::Values(values::Command::HandOver),
            Stage::Leaving => Command::Leave,
        };
        self.machines.command(machine, command);
    }

    fn check(&self, machine: usize) -> Checked {
        let stack = self.stack(machine);
        let has_due = self.agents[&machine]
            .due
            .iter()
            .all(|(topic, due)| version_at(stack, topic) >= Some(*due));
        let has_job = stack.scheduler().is_some_and(|it| it.jobs().next().is_some());

        if !has_due && self.has(machine, Need::Values) {
            Err("an agent calls its values current, but lacks one that its neighbours had".into())
        } else if self.has_job && !has_job && self.has(machine, Need::Jobs) {
            Err("an agent calls its jobs current without the record of one".into())
        } else if self.machines.sim.now() < self.held_until && self.has(machine, Need::Grant) {
            Err("an agent grants locks beside a holder of the previous group".into())
        } else {
            Ok(())
        }
    }

    /// Returns the versions that all informed agents have, apart from one.
    fn common_versions(&self, except: usize) -> Versions {
        let others = self.agents.keys().filter(|it| **it != except).map(|it| self.stack(*it));
        let informed: Vec<&Stack> = others.filter(|stack| stack.progress().is_informed).collect();

        let oldest = |topic: &Topic| informed.iter().map(|stack| version_at(stack, topic)).min()?;
        self.confirmed.keys().filter_map(|topic| Some((topic.clone(), oldest(topic)?))).collect()
    }

    fn has(&self, machine: usize, need: Need) -> bool {
        self.agents[&machine].readiness.check(need, &self.facts(machine)).is_ok()
    }

    fn facts(&self, machine: usize) -> Facts {
        let members = self.stack(machine).view().map_or(0, |view| view.members.len());
        Facts { now: self.machines.sim.now(), members, ..Facts::default() }
    }

    fn agent(&mut self, machine: usize) -> &mut Agent {
        self.agents.get_mut(&machine).expect("the agent runs")
    }

    fn stack(&self, machine: usize) -> &Stack {
        self.machines.sim.machine(self.machines.id(machine)).expect("the agent runs")
    }
}

fn version_at(stack: &Stack, topic: &Topic) -> Option<Version> {
    Some(stack.values()?.table().get(topic)?.version)
}
