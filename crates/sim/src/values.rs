//! Changes [values] on nodes with wrong clocks, while the network splits and machines restart
//! with or without their disks.
//!
//! `ledger` checks the safety properties after every step. Once the faults are over, all nodes must have the newest value
//! of each topic, and then fall silent.

pub mod agents;
pub mod holders;
mod ledger;
mod machines;

use crate::{
    dice::{Dice, ms},
    network::{Rule, Verdict},
};
use core::time::Duration;
use ledger::Ledger;
use machines::{Disk, Machines};
use roundelay_core::{
    gossip::{Stamp, Topic},
    id::MessageId,
    protocol::{Effect, Input},
    stack::{Command, Message},
    values,
};

const TICK: Duration = ms(50);
const FAULT_TICKS: u32 = 600;
/// The time for the values to converge. It allows for the longest pauses between repetitions.
const SETTLE_TICKS: u32 = 800;
const SILENT_TICKS: u32 = 400;
const TOPICS: usize = 5;
/// The true time at the start, in milliseconds since 1970.
const EPOCH_MS: u64 = 1_800_000_000_000;

/// What a successful run has done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The number of changes that nodes have published.
    pub changes: u64,
    /// The number of restarts.
    pub restarts: u64,
    /// The number of values that nodes have got by comparing their tables.
    pub fetched: u64,
}

/// Runs the scenario of a seed. Without `compares`, the network drops all comparisons, which shows that runs can fail.
///
/// # Errors
///
/// The first property that does not hold, as a sentence.
pub fn run(seed: u64, compares: bool) -> Result<Report, String> {
    let mut dice = Dice::new(seed);
    let machines = Machines::new(dice.split());
    let mut run =
        Run { dice, machines, ledger: Ledger::default(), report: Report::default(), sent: 0 };

    let loss = run.dice.pick(&[0, 20, 200]);
    run.machines.sim.network.add([
        Rule::loss(loss),
        Rule::duplication(50),
        Rule::straggling((20, ms(3000))),
    ]);
    run.drop_comparisons(!compares);
    for _ in 0..FAULT_TICKS {
        run.act();
        run.tick()?;
    }

    run.machines.heal();
    run.drop_comparisons(!compares);
    run.tick()?;
    run.ledger.note_survivors(run.machines.tables());
    (0..SETTLE_TICKS).try_for_each(|_| run.tick())?;
    run.ledger.check_convergence(run.machines.tables())?;

    let sent = run.sent;
    (0..SILENT_TICKS).try_for_each(|_| run.tick())?;
    if run.sent > sent {
        return Err("nodes with equal values keep sending messages about them".into());
    }
    Ok(run.report)
}

struct Run {
    dice: Dice,
    machines: Machines,
    ledger: Ledger,
    report: Report,
    /// The number of messages about values.
    sent: u64,
}

impl Run {
    fn drop_comparisons(&mut self, drops: bool) {
        let rule = Rule::new(None, |packet, _| match packet.message {
            Message::Values(_) => Verdict::Drop,
            _ => Verdict::Pass,
        });
        self.machines.sim.network.add(drops.then_some(rule));
    }

    /// Lets something happen to a random machine, or nothing.
    fn act(&mut self) {
        let machine = self.dice.index(self.machines.count());

        match self.dice.below(100) {
            0..10 => self.change_value(machine),
            10 => self.machines.split(),
            11 => self.machines.rejoin(),
            12 => self.machines.crash(machine),
            13 if self.dice.chance(200) => {
                (0..self.machines.count()).for_each(|machine| self.machines.crash(machine));
            }
            14..20 => {
                let disk = self.dice.pick(&[Disk::Kept, Disk::Kept, Disk::Backup, Disk::Empty]);
                self.report.restarts += u64::from(self.machines.start(machine, disk));
            }
            20..40 => self.machines.save(machine),
            _ => {}
        }
    }

    /// Sets or removes a value. The clock of the machine may be wrong by any amount, and jumps from one call to the next.
    fn change_value(&mut self, machine: usize) {
        let ticket = self.dice.number();
        let true_ms = EPOCH_MS + self.machines.sim.now().as_nanos() / 1_000_000;

        let mut stamp = Stamp::default();
        stamp.time_ms =
            self.dice.pick(&[true_ms, true_ms, true_ms - 5_000, true_ms + 3_600_000, 0]);
        stamp.id = Some(MessageId::from_raw(ticket, 0));
        let topic = Topic::new(&format!("t{}", self.dice.index(TOPICS))).expect("a short name");

        // The longest payload travels in chunks.
        let repeats = self.dice.pick(&[0, 1, 1, 1, 400]);
        let payload = self.dice.chance(800).then(|| ticket.to_be_bytes().repeat(repeats).into());
        let set = values::Command::Set { ticket, topic: topic.with_stamp(stamp), payload };
        self.machines.command(machine, Command::Values(set));
    }

    fn tick(&mut self) -> Result<(), String> {
        let until = self.machines.sim.now() + TICK;

        while let Some(step) = self.machines.sim.step_until(until) {
            self.report.changes += self.ledger.check(&step)?;
            if let Input::Message {
                message: Message::Values(values::Message::Values { values, .. }),
                ..
            } = &step.input
            {
                self.report.fetched += values.len() as u64;
            }

            let is_about_values =
                |it: &&_| matches!(it, Effect::Send { message: Message::Values(_), .. });
            self.sent += step.effects.iter().filter(is_about_values).count() as u64;

            let node = step.node;
            let events: Vec<_> = step.events().cloned().collect();
            for event in events {
                self.machines.on_event(node, event);
            }
        }

        self.machines.update_links();
        Ok(())
    }
}
