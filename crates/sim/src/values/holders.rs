//! Lets one holder of a lock after the other read and replace a value (K10), on links that are slow for values. Meanwhile
//! members crash, join and are cut off.

use super::machines::{LEASE, Machines};
use crate::{
    dice::{Dice, ms},
    network::{Rule, Verdict},
};
use core::{cell::Cell, time::Duration};
use roundelay_core::{
    gossip::{self, Stamp, Topic},
    id::NodeId,
    stack::{Command, Event, Message, Stack},
    time::Time,
    values::{self, Version},
};
use std::{collections::BTreeSet, rc::Rc};

const TICK: Duration = ms(100);
const INCIDENTS: usize = 4;
/// A holder gives up after this time.
const TURN_MAX: Duration = ms(20_000);
/// The time limit of each stage of a run.
const PATIENCE: Duration = Duration::from_mins(10);

type Checked = Result<(), String>;

/// An exchange that the holders leave out, to show that runs can fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Omission {
    /// The one before a read.
    BeforeRead,
    /// The one after a change.
    AfterChange,
}

/// Runs the scenario of a seed. Returns the number of confirmed changes.
///
/// # Errors
///
/// The first property that does not hold, as a sentence.
pub fn run(seed: u64, omission: Option<Omission>) -> Result<u64, String> {
    let mut dice = Dice::new(seed);
    let size = dice.pick(&[3, 3, 5]);
    let mut run = Run::new(size + INCIDENTS, dice, omission);

    (0..size).try_for_each(|machine| run.join(machine))?;
    for spare in size..size + INCIDENTS {
        run.await_change()?;
        if run.dice.chance(500) { run.replace_writer(spare) } else { run.cut_off() }?;
    }

    run.await_change()?;
    Ok(run.changes)
}

struct Run {
    dice: Dice,
    omission: Option<Omission>,
    machines: Machines,
    running: BTreeSet<usize>,
    /// The node whose links stay open, but carry nothing.
    stalled: Rc<Cell<Option<NodeId>>>,
    holder: Option<Holder>,
    tickets: u64,
    /// The last confirmed change, and its machine.
    confirmed: Option<Version>,
    writer: usize,
    changes: u64,
}

#[derive(Clone, Copy)]
struct Holder {
    machine: usize,
    until: Time,
    stage: Stage,
}

#[derive(Clone, Copy)]
enum Stage {
    Reading,
    Changing,
    Confirming(Version),
}

// The stages of a run.
impl Run {
    fn new(count: usize, mut dice: Dice, omission: Option<Omission>) -> Self {
        let mut machines = Machines::off(count, dice.split());
        let stalled = Rc::new(Cell::new(None));

        let silent = Rc::clone(&stalled);
        let delay_max = ms(dice.pick(&[10, 300, 1500]));
        let loss = dice.pick(&[0, 700]);
        machines.sim.network.add([
            Rule::duplication(20),
            Rule::new(None, move |packet, dice| match packet.message {
                _ if [Some(packet.from), Some(packet.to)].contains(&silent.get()) => Verdict::Drop,
                Message::Values(_) if dice.chance(50) => Verdict::Drop,
                Message::Values(_) => Verdict::DeliverAfter(dice.up_to(delay_max)),
                Message::Gossip(message) if is_rumor(message) && dice.chance(loss) => Verdict::Drop,
                _ => Verdict::Pass,
            }),
        ]);

        Self {
            dice,
            omission,
            machines,
            running: BTreeSet::new(),
            stalled,
            holder: None,
            tickets: 0,
            confirmed: None,
            writer: 0,
            changes: 0,
        }
    }

    fn join(&mut self, machine: usize) -> Checked {
        self.machines.add_member(machine, self.running.first().copied(), false);
        self.running.insert(machine);
        self.await_common_view()
    }

    /// Crashes the machine that has just confirmed a change, and starts another one.
    fn replace_writer(&mut self, spare: usize) -> Checked {
        self.running.remove(&self.writer);
        self.machines.crash(self.writer);
        self.holder.take_if(|holder| holder.machine == self.writer);

        self.await_common_view()?;
        self.join(spare)
    }

    /// Cuts a member off, often until the others have continued without it.
    fn cut_off(&mut self) -> Checked {
        let machine = self.any_machine();
        self.stalled.set(Some(self.machines.id(machine)));

        let outage = self.dice.up_to(2 * TURN_MAX);
        self.work(outage)?;
        self.stalled.set(None);

        // A view change may still begin. A crash during it could leave the group without a majority.
        self.work(LEASE)?;
        self.await_common_view()
    }

    fn work(&mut self, span: Duration) -> Checked {
        let until = self.machines.sim.now() + span;
        while self.machines.sim.now() < until {
            self.tick()?;
        }
        Ok(())
    }

    fn await_common_view(&mut self) -> Checked {
        self.wait("the members do not agree on a view", |run| {
            let size = |machine: &usize| run.stack(*machine)?.view().map(|it| it.members.len());
            run.running.iter().all(|machine| size(machine) == Some(run.running.len()))
        })
    }

    fn await_change(&mut self) -> Checked {
        let changes = self.changes;
        self.wait("no holder confirms a change", |run| run.changes > changes)
    }

    fn wait(&mut self, failure: &str, is_done: impl Fn(&Self) -> bool) -> Checked {
        let until = self.machines.sim.now() + PATIENCE;
        while self.machines.sim.now() < until {
            self.tick()?;
            if is_done(self) {
                return Ok(());
            }
        }
        Err(failure.into())
    }
}

// The holders.
impl Run {
    fn tick(&mut self) -> Checked {
        let until = self.machines.sim.now() + TICK;
        while let Some(step) = self.machines.sim.step_until(until) {
            let node = step.node;
            for event in step.events().cloned().collect::<Vec<_>>() {
                self.on_event(node, &event)?;
                self.machines.on_event(node, event);
            }
        }
        self.machines.update_links();

        self.holder.take_if(|holder| holder.until <= until);
        if self.holder.is_none() { self.pass_lock() } else { Ok(()) }
    }

    /// Any machine may get the lock, even one that has been removed: it stands for the member of an observer.
    fn pass_lock(&mut self) -> Checked {
        let machine = self.any_machine();
        let until = self.machines.sim.now() + TURN_MAX;
        self.holder = Some(Holder { machine, until, stage: Stage::Reading });
        self.exchange(machine, Omission::BeforeRead)
    }

    fn exchange(&mut self, machine: usize, kind: Omission) -> Checked {
        if self.omission == Some(kind) {
            return self.on_exchanged();
        }

        self.tickets += 1;
        self.machines.command(machine, Command::Values(values::Command::Exchange(self.tickets)));
        Ok(())
    }

    fn on_event(&mut self, node: NodeId, event: &Event) -> Checked {
        let Some(holder) = &mut self.holder else { return Ok(()) };
        if self.machines.id(holder.machine) != node {
            return Ok(());
        }

        match (holder.stage, event) {
            (Stage::Changing, Event::Gossip(gossip::Event::Heard(heard))) if heard.hops == 0 => {
                let version = heard.topic.stamp().and_then(|stamp| stamp.version);
                holder.stage = Stage::Confirming(version.ok_or("a change has no version")?);

                let machine = holder.machine;
                self.exchange(machine, Omission::AfterChange)
            }
            (_, Event::Values(values::Event::Exchanged(ticket))) if *ticket == self.tickets => {
                self.on_exchanged()
            }
            _ => Ok(()),
        }
    }

    fn on_exchanged(&mut self) -> Checked {
        let Some(holder) = self.holder.take() else { return Ok(()) };

        match holder.stage {
            Stage::Reading if self.version_at(holder.machine) < self.confirmed => {
                return Err("a holder reads a value that is older than a confirmed one".into());
            }
            Stage::Reading => {
                self.change_value(holder.machine);
                self.holder = Some(Holder { stage: Stage::Changing, ..holder });
            }
            Stage::Changing => self.holder = Some(holder),
            Stage::Confirming(version) if Some(version) <= self.confirmed => {
                return Err("a confirmed change is older than the one before it".into());
            }
            Stage::Confirming(version) => {
                self.confirmed = Some(version);
                self.writer = holder.machine;
                self.changes += 1;
            }
        }
        Ok(())
    }

    /// Sets the value. The clock of the machine is of no help.
    fn change_value(&mut self, machine: usize) {
        let mut stamp = Stamp::default();
        stamp.time_ms = self.dice.below(1000);

        let topic = Topic::default().with_stamp(stamp);
        let ticket = self.dice.number();
        let set = values::Command::Set { ticket, topic, payload: Some("x".into()) };
        self.machines.command(machine, Command::Values(set));
    }

    fn any_machine(&mut self) -> usize {
        self.dice.pick(&self.running.iter().copied().collect::<Vec<_>>())
    }

    fn version_at(&self, machine: usize) -> Option<Version> {
        Some(self.stack(machine)?.values()?.table().get(&Topic::default())?.version)
    }

    fn stack(&self, machine: usize) -> Option<&Stack> {
        self.machines.sim.machine(self.machines.id(machine))
    }
}

fn is_rumor(message: &gossip::Message) -> bool {
    use gossip::Message::{Delegated, Rumor, Rumors};
    matches!(message, Rumor(_) | Rumors { .. } | Delegated { .. })
}
