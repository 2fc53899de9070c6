//! Draws the clients that take holds, the people who break locks, and the periods in which holds have to return.

use super::{Scenario, drawing::SLOW_PPM_MAX};
use crate::{
    dice::{Dice, ms},
    sim::Clock,
    work::Task,
};
use core::time::Duration;
use roundelay_agent_core::{session::Take, timing::HOLD_DELAY};
use roundelay_core::{
    detector, holds,
    tokenring::{Access, LockName, Mode},
};

/// The name of the random stream.
const HOLDS: u64 = 0x686f_6c64_5f69_7421;
/// The default lease of an agent.
const LEASE: Duration = Duration::from_secs(5);

/// Something that a machine outside the group does with holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HoldTask {
    /// The time after the first view of the group.
    pub(crate) at: Duration,
    /// The seed for the choices of the machine, and for its network.
    pub(crate) seed: u64,
    pub(crate) action: HoldAction,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum HoldAction {
    Use(Usage),
    Break(LockName),
    /// For this long, members ask their clients to return their holds (L14). Real members do so only while they are
    /// stalled, which too few runs reach. A return has to be safe at any time, because a stall can end at any time.
    Recall(Duration),
}

/// How a client uses a lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Usage {
    pub(crate) lock: LockName,
    pub(crate) access: Access,
    pub(crate) ttl: Duration,
    pub(crate) take: Take,
    /// The time from the start of the command to its end.
    pub(crate) work: Duration,
    pub(crate) habit: Habit,
    /// The clock of the client's machine.
    pub(crate) clock: Clock,
}

/// The kinds of clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Habit {
    /// It releases its lock at the end. Its agent may restart, or lose its member.
    Releases,
    /// Its machine falls silent at the end, while its command may run until the deadline.
    Dies,
    /// No process stands for its hold. It renews at any time, even after its deadline.
    Detaches,
    /// It has a reliable network, and must not be stopped before the end.
    Healthy,
}

impl Usage {
    /// Draws a client that works for up to `span`.
    pub(crate) fn draw(
        dice: &mut Dice,
        (lock, access): (LockName, Access),
        lease: Duration,
        span: Duration,
    ) -> Self {
        let habit = dice.pick(&[Habit::Releases, Habit::Releases, Habit::Dies, Habit::Detaches]);
        let longest = if habit == Habit::Detaches { lease * 3 } else { holds::default_ttl(lease) };
        let ttl = dice.pick(&[ms(300), ms(1000), ms(2000), longest]);

        let take_after = dice.pick(&[ms(0), HOLD_DELAY, span / 2]);
        let later = Take::After(take_after);
        let take = if habit == Habit::Detaches {
            Take::Detached
        } else {
            dice.pick(&[later, later, Take::First, Take::Required])
        };

        // Some commands end while their take is under way.
        let work_max = dice.pick(&[ms(20), ms(500), span, span]);
        let work = take_after + dice.up_to(work_max);

        let any = dice.between(0, SLOW_PPM_MAX);
        let slow_ppm = dice.pick(&[0, any, SLOW_PPM_MAX]) as u32;
        let clock = Clock { epoch: Duration::ZERO, slow_ppm };
        Self { lock, access, ttl, take, work, habit, clock }
    }

    /// Draws a client with the defaults of `roundelay lock`, whose command must not be stopped.
    pub(crate) fn healthy(dice: &mut Dice, lock: (LockName, Access), lease: Duration) -> Self {
        let take = dice.pick(&[Take::After(HOLD_DELAY), Take::First]);
        Self {
            habit: Habit::Healthy,
            ttl: holds::default_ttl(lease),
            take,
            ..Self::draw(dice, lock, lease, Duration::ZERO)
        }
    }
}

impl Scenario {
    /// Returns the lease of the group, or zero.
    pub(crate) fn lease(&self) -> Duration {
        self.group_config().map_or(Duration::ZERO, |group| group.founding.lease)
    }

    /// Adds holds to some runs with locks, and a drill to some of these.
    pub(super) fn draw_holds(mut self) -> Self {
        let mut dice = Dice::new(self.seed ^ HOLDS);
        if !self.protocols.lock || !self.group_can_start() || !dice.chance(400) {
            return self;
        }

        self.settings.save_max = dice.pick(&[ms(1), ms(20), ms(500)]);
        let allows_drill = !self.has_operator() && !self.joined && self.mode == Mode::Rest;
        if dice.chance(400) && allows_drill {
            self.fault_plan.drills = true;
            self.use_defaults_of_agents();
        }

        let locks = self.draw_contended_locks(&mut dice);
        for _ in 0..dice.pick(&[2, 5, 10]) {
            let at = dice.up_to(self.fault_time);
            let lock = locks[dice.index(locks.len())].clone();
            let usage = Usage::draw(&mut dice, lock, self.lease(), self.fault_time);

            if dice.chance(200) {
                let soon = at + dice.up_to(usage.work);
                self.add_hold_task(&mut dice, soon, HoldAction::Break(usage.lock.clone()));
            }
            self.add_hold_task(&mut dice, at, HoldAction::Use(usage));
        }

        if dice.chance(300) {
            let at = dice.up_to(self.fault_time);
            let span = dice.up_to(self.fault_time);
            self.add_hold_task(&mut dice, at, HoldAction::Recall(span));
        }
        self
    }

    fn add_hold_task(&mut self, dice: &mut Dice, at: Duration, action: HoldAction) {
        self.holds.push(HoldTask { at, seed: dice.number(), action });
    }

    /// Draws some requests of the applications, so that the clients compete with them.
    fn draw_contended_locks(&self, dice: &mut Dice) -> Vec<(LockName, Access)> {
        let tasks = self.nodes.iter().flat_map(|node| node.plan.tasks());
        let requests = tasks.filter_map(|task| match task {
            Task::Lock(lock, access, ..) => Some((lock.clone(), *access)),
            _ => None,
        });

        let mut locks = dice.shuffled(requests);
        locks.push((LockName::default_lock(), Access::Exclusive));
        locks.truncate(4);
        locks
    }

    /// Sets the timing for which a holder is promised to outlast a failure.
    pub(super) fn use_defaults_of_agents(&mut self) {
        for node in &mut self.nodes {
            node.config.detector = detector::Config { heartbeat: ms(1000), suspect_min: ms(3000) };
            let Some(group) = &mut node.config.group else { continue };

            group.founding.lease = LEASE;
            group.change.grace = ms(100);
            group.change.patience = ms(3000);
            group.change.repeat = ms(200);
            if let Some(lock) = &mut group.lock {
                lock.repeat = ms(100);
                lock.locks_max = 1000;
                lock.waiters_max = 1000;
            }
        }
    }
}
