//! Draws the workload of the simulated applications.

use super::Protocols;
use crate::{
    dice::{Dice, ms},
    work::{Plan, SLOW_READ, Task},
};
use core::time::Duration;
use roundelay_core::tokenring::{Access, LockName, Mode, Wait};

/// The period that has most of the work. It begins some time after the node's first view.
#[derive(Clone, Copy, Debug)]
pub(super) struct WorkPeriod {
    pub(super) begin: Duration,
    pub(super) span: Duration,
}

impl WorkPeriod {
    /// Draws the whole run or, rarely, a moment, so that requests, passes and leaves coincide.
    pub(super) fn draw(dice: &mut Dice, fault_time: Duration, at_once: bool) -> Self {
        if at_once || dice.chance(200) {
            Self { begin: dice.up_to(fault_time / 2), span: dice.span(ms(1), ms(500)) }
        } else {
            Self { begin: Duration::ZERO, span: fault_time }
        }
    }

    /// Draws a time within the period.
    pub(super) fn draw_time(self, dice: &mut Dice) -> Duration {
        self.begin + dice.up_to(self.span)
    }
}

impl Plan {
    /// Draws the workload after a restart: it publishes a rumor, may start the bootstrap again, and
    /// uses locks and messages once the node is back in the group.
    pub(crate) fn draw_after_restart(dice: &mut Dice, protocols: Protocols, starts: bool) -> Self {
        let mut plan = Self::default();
        plan.from_start.extend((0..dice.below(4)).map(|n| (ms(n * 100), Task::Publish(30))));
        if starts {
            plan.from_start.push((dice.span(ms(1), ms(500)), Task::Start));
        }
        plan.rumors_in_order = protocols.gossip && wants_order(dice);
        if protocols.lock {
            let period = WorkPeriod { begin: Duration::ZERO, span: ms(3000) };
            let names = draw_lock_names(dice, Mode::Rest);
            plan.draw_locks(dice, &names, period);
            plan.draw_jobs(dice, &names, period.span);
        }
        if protocols.order {
            plan.draw_sends(dice, ms(3000));
        }
        plan
    }

    /// Draws the workload of a node that runs these protocols.
    pub(super) fn draw(
        dice: &mut Dice,
        protocols: Protocols,
        locks: &[LockName],
        period: WorkPeriod,
        fault_time: Duration,
    ) -> Self {
        let mut plan = Self { read: dice.pick(&[ms(0), ms(1), SLOW_READ]), ..Self::default() };
        if protocols.lock {
            plan.draw_locks(dice, locks, period);
        }
        if protocols.order {
            plan.draw_sends(dice, fault_time);
        }
        if protocols.gossip {
            plan.rumors_in_order = wants_order(dice);
            for _ in 0..dice.pick(&[0, 1, 5, 20]) {
                let at = dice.up_to(fault_time);
                let bytes = dice.pick(&[0, 20, 300, 20_000]);
                plan.from_start.push((at, Task::Publish(bytes)));
            }
        }
        // Some requests come before the node has a group, which must refuse them.
        if dice.chance(100) {
            plan.from_start.extend(plan.from_install.iter().take(2).cloned());
        }
        if protocols.lock {
            plan.draw_jobs(dice, locks, fault_time);
        }
        plan
    }

    fn draw_locks(&mut self, dice: &mut Dice, names: &[LockName], period: WorkPeriod) {
        let keep_max = dice.pick(&[ms(0), ms(5), ms(200)]);
        // A separate stream leaves the rest of the run unchanged.
        let mut accesses = dice.named(1);
        for _ in 0..dice.pick(&[0, 1, 4, 10]) * load_factor(dice) {
            let at = period.draw_time(dice);
            let name = names[dice.index(names.len())].clone();
            // Rarely, the lock is kept for longer than any lease.
            let keep_max = if dice.chance(60) { ms(6000) } else { keep_max };
            let keep = dice.up_to(keep_max);
            let access = draw_access(&mut accesses, &name);
            let task = match dice.below(10) {
                0..6 => Task::Lock(name, access, Wait::Queue, keep),
                6..8 => Task::Lock(name, access, Wait::Try, keep),
                _ => Task::LockUntil(name, access, dice.up_to(ms(300))),
            };
            self.from_install.push((at, task));
        }
    }

    /// Draws calls of the job, in the runs that have three other locks.
    fn draw_jobs(&mut self, dice: &Dice, locks: &[LockName], span: Duration) {
        // A separate stream leaves the other runs unchanged.
        let mut dice = dice.named(3);
        for _ in 0..if locks.len() == 3 { 6 } else { 0 } {
            let work = dice.up_to(ms(600));
            self.from_install.push((dice.up_to(span), Task::Job(work)));
        }
    }

    fn draw_sends(&mut self, dice: &mut Dice, fault_time: Duration) {
        let burst = dice.chance(300);
        let start = dice.up_to(fault_time);
        for _ in 0..dice.pick(&[0, 1, 5, 15]) * load_factor(dice) {
            let at = if burst { start } else { dice.up_to(fault_time) };
            let bytes = dice.pick(&[0, 10, 10, 100, 300, 5_000]);
            self.from_install.push((at, Task::Send(bytes)));
        }
    }
}

/// Draws the names of the locks: a few contended ones, or many that are mostly idle.
pub(super) fn draw_lock_names(dice: &mut Dice, mode: Mode) -> Vec<LockName> {
    let mut names = vec![LockName::default_lock()];
    if mode == Mode::Rest {
        let others = dice.pick(&[0, 1, 2, 12]);
        let name = |n| LockName::new(&format!("l{n}")).expect("a short name");
        names.extend((0..others).map(name));
    }
    names
}

/// Draws how a lock is shared. Its name contains the number of permits. Rarely, an application uses
/// a wrong number.
fn draw_access(dice: &mut Dice, name: &LockName) -> Access {
    let number = name.as_str().strip_prefix('l').and_then(|number| number.parse::<u16>().ok());
    let shared = |dice: &mut Dice, share| {
        if dice.chance(share) { Access::Shared } else { Access::Exclusive }
    };
    match number.map(|number| (number % 4, number % 3 + 1)) {
        Some((1 | 3, _)) if dice.chance(20) => dice.pick(&[Access::Exclusive, Access::Counted(7)]),
        Some((1 | 3, permits)) => Access::Counted(permits),
        Some((2, _)) => Access::Exclusive,
        Some(_) => shared(dice, 700),
        None => shared(dice, 250),
    }
}

/// Whether an application asks for ordered rumors. A separate stream leaves the rest of the run
/// unchanged.
fn wants_order(dice: &Dice) -> bool {
    dice.named(2).chance(500)
}

/// Returns a factor for the amount of work: rarely ten times as much.
fn load_factor(dice: &mut Dice) -> u32 {
    if dice.chance(30) { 10 } else { 1 }
}
