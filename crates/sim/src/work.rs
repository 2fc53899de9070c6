//! The simulated applications: their requests to the nodes, and their reactions to events.

use crate::{cron::Cron, dice::Dice, scenario::Protocols};
use bytes::Bytes;
use core::time::Duration;
use roundelay_core::{
    detector, gossip, multicast,
    node::{Command, Event},
    time::Time,
    tokenring::{self, Access, LockName, Mode, Wait},
};

/// The first ticket of repeated lock requests. A separate range leaves all other tickets unchanged.
const AGAIN: u64 = 1 << 32;

/// A task of an application.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Task {
    /// Start the bootstrap of the group.
    Start,
    /// Get a lock, and keep it for this long.
    Lock(LockName, Access, Wait, Duration),
    /// Get a lock. After this long, release it, or cancel the request.
    LockUntil(LockName, Access, Duration),
    /// Run the job for this long if it is due.
    Job(Duration),
    /// Send a totally ordered message of this size.
    Send(usize),
    /// Publish a rumor of this size.
    Publish(usize),
    /// Leave the group.
    Leave,
    /// Do nothing. It replaces a removed task, so that the others keep their numbers.
    Nothing,
}

/// The workload of one application.
#[derive(Clone, Debug, Default)]
pub struct Plan {
    /// Tasks with their time after the start of the process.
    pub from_start: Vec<(Duration, Task)>,
    /// Whether the application asks for rumors in the order of their publication.
    pub rumors_in_order: bool,
    /// Tasks with their time after the node's first view.
    pub from_install: Vec<(Duration, Task)>,
    /// The time until the application has read a delivered message.
    pub read: Duration,
    /// The application reads nothing in this period.
    pub stall: Option<(Time, Time)>,
    /// If set, the node leaves this long after a member has become unreachable.
    pub leaves_when_cut: Option<Duration>,
}

/// The period that has most of the work.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WorkPeriod {
    /// Its beginning, after the node's first view.
    pub(crate) begin: Duration,
    /// Its length.
    pub(crate) span: Duration,
}

impl WorkPeriod {
    /// Draws the whole run or, rarely, a moment, so that requests, passes and leaves coincide.
    pub(crate) fn draw(dice: &mut Dice, fault_time: Duration, at_once: bool) -> Self {
        let ms = Duration::from_millis;
        if at_once || dice.chance(200) {
            Self {
                begin: dice.span(Duration::ZERO, fault_time / 2),
                span: dice.span(ms(1), ms(500)),
            }
        } else {
            Self { begin: Duration::ZERO, span: fault_time }
        }
    }

    /// Draws a time within the period.
    pub(crate) fn draw_time(self, dice: &mut Dice) -> Duration {
        self.begin + dice.span(Duration::ZERO, self.span)
    }
}

impl Plan {
    /// Returns the tasks in the order of their numbers.
    pub fn tasks(&self) -> impl Iterator<Item = &Task> {
        self.from_start.iter().chain(&self.from_install).map(|(_, task)| task)
    }

    /// Returns when the application will have read a message that is delivered now.
    fn time_of_reading(&self, now: Time) -> Duration {
        let at = now + self.read;
        let stall = self.stall.filter(|(since, until)| (*since..*until).contains(&at));
        stall.map_or(self.read, |(_, until)| until.since(now))
    }

    /// Returns the tasks in the order of their numbers.
    pub(crate) fn tasks_mut(&mut self) -> impl Iterator<Item = &mut Task> {
        self.from_start.iter_mut().chain(&mut self.from_install).map(|(_, task)| task)
    }
}

/// Draws the names of the locks: a few contended ones, or many that are mostly idle.
pub(crate) fn draw_lock_names(dice: &mut Dice, mode: Mode) -> Vec<LockName> {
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

impl Plan {
    /// Draws the workload after a restart: it publishes a rumor, may start the bootstrap again, and
    /// uses locks and messages once the node is back in the group.
    pub(crate) fn of_later_life(dice: &mut Dice, protocols: Protocols, starts: bool) -> Self {
        let ms = Duration::from_millis;
        let say = |n| (ms(n * 100), Task::Publish(30));
        let mut plan =
            Self { from_start: (0..dice.below(4)).map(say).collect(), ..Self::default() };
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
    pub(crate) fn draw(
        dice: &mut Dice,
        protocols: Protocols,
        locks: &[LockName],
        period: WorkPeriod,
        fault_time: Duration,
    ) -> Self {
        let ms = Duration::from_millis;
        let mut plan =
            Self { read: dice.pick(&[Duration::ZERO, ms(1), ms(100)]), ..Self::default() };
        if protocols.lock {
            plan.draw_locks(dice, locks, period);
        }
        if protocols.order {
            plan.draw_sends(dice, fault_time);
        }
        if protocols.gossip {
            plan.rumors_in_order = wants_order(dice);
            for _ in 0..dice.pick(&[0, 1, 5, 20]) {
                let at = dice.span(Duration::ZERO, fault_time);
                let bytes = dice.pick(&[0, 20, 300, 20_000]);
                plan.from_start.push((at, Task::Publish(bytes)));
            }
        }
        // Without a group, this request is refused.
        if dice.chance(100) {
            let mut early = plan.from_install.clone();
            early.truncate(2);
            plan.from_start.extend(early);
        }
        if protocols.lock {
            plan.draw_jobs(dice, locks, fault_time);
        }
        plan
    }

    fn draw_locks(&mut self, dice: &mut Dice, names: &[LockName], period: WorkPeriod) {
        let ms = Duration::from_millis;
        let keep_max = dice.pick(&[ms(0), ms(5), ms(200)]);
        // A separate stream leaves the rest of the run unchanged.
        let mut accesses = dice.named(1);
        for _ in 0..dice.pick(&[0, 1, 4, 10]) * busy(dice) {
            let at = period.draw_time(dice);
            let name = names[dice.index(names.len())].clone();
            // Rarely, the lock is kept for longer than any lease.
            let keep_max = if dice.chance(60) { ms(6000) } else { keep_max };
            let keep = dice.span(Duration::ZERO, keep_max);
            let access = draw_access(&mut accesses, &name);
            let task = match dice.below(10) {
                0..6 => Task::Lock(name, access, Wait::Queue, keep),
                6..8 => Task::Lock(name, access, Wait::Try, keep),
                _ => Task::LockUntil(name, access, dice.span(Duration::ZERO, ms(300))),
            };
            self.from_install.push((at, task));
        }
    }

    /// Draws calls of the job, in the runs that have three other locks.
    fn draw_jobs(&mut self, dice: &Dice, locks: &[LockName], span: Duration) {
        // A separate stream leaves the other runs unchanged.
        let mut dice = dice.named(3);
        for _ in 0..if locks.len() == 3 { 6 } else { 0 } {
            let work = dice.span(Duration::ZERO, Duration::from_millis(600));
            self.from_install.push((dice.span(Duration::ZERO, span), Task::Job(work)));
        }
    }

    fn draw_sends(&mut self, dice: &mut Dice, fault_time: Duration) {
        let burst = dice.chance(300);
        let start = dice.span(Duration::ZERO, fault_time);
        for _ in 0..dice.pick(&[0, 1, 5, 15]) * busy(dice) {
            let at = if burst { start } else { dice.span(Duration::ZERO, fault_time) };
            let bytes = dice.pick(&[0, 10, 10, 100, 300, 5_000]);
            self.from_install.push((at, Task::Send(bytes)));
        }
    }
}

/// Whether an application asks for ordered rumors. A separate stream leaves the rest of the run
/// unchanged.
fn wants_order(dice: &Dice) -> bool {
    dice.named(2).chance(500)
}

/// Returns a factor for the amount of work: rarely ten times as much.
fn busy(dice: &mut Dice) -> u32 {
    if dice.chance(30) { 10 } else { 1 }
}

/// The state of one application.
#[derive(Clone, Debug)]
pub struct Application {
    name: String,
    plan: Plan,
    tickets: u64,
    /// Whether the node is a member of its group.
    member: bool,
    /// The tickets of requested locks, each with how long the lock will be kept.
    keeps: Vec<(u64, Duration)>,
    cron: Cron,
    /// The time of the last event.
    now: Time,
}

/// Commands with their delays.
pub type Agenda = Vec<(Duration, Command)>;

impl Application {
    /// Creates the application of the node called `name`.
    pub fn new(name: &str, plan: Plan) -> Self {
        Self {
            name: name.into(),
            plan,
            tickets: 0,
            member: false,
            keeps: Vec::new(),
            cron: Cron::default(),
            now: Time::ZERO,
        }
    }

    /// Returns the work that begins with the start of an instance.
    pub fn on_start(&mut self) -> Agenda {
        let tasks = core::mem::take(&mut self.plan.from_start);
        let mut agenda = self.agenda(tasks);
        if self.plan.rumors_in_order {
            agenda.push((Duration::ZERO, Command::Gossip(gossip::Command::InOrder(true))));
        }
        agenda
    }

    /// Returns the reaction to an event.
    pub fn on_event(&mut self, event: &Event, now: Time) -> Agenda {
        self.now = now;
        if let Some(next) = self.cron.on_event(&self.name, event, now) {
            return vec![next];
        }
        match event {
            Event::View { .. } => {
                self.member = true;
                let tasks = core::mem::take(&mut self.plan.from_install);
                self.agenda(tasks)
            }
            Event::Lock(tokenring::Event::Granted { lock, ticket, access, .. }) => {
                let Some(at) = self.keeps.iter().position(|(asked, _)| asked == ticket) else {
                    return Agenda::new();
                };
                let (ticket, keep) = self.keeps.swap_remove(at);
                // Some applications request the lock again.
                if ticket % 4 == 1 && ticket < AGAIN {
                    let (lock, next, access) = (lock.clone(), ticket + AGAIN, *access);
                    self.keeps.push((next, keep));
                    let relock = tokenring::Command::Relock { lock, ticket, next, access };
                    return vec![(keep, Command::Lock(relock))];
                }
                vec![(keep, unlock(lock.clone(), ticket))]
            }
            Event::Peer { state: detector::State::Down, .. } if self.member => {
                let leaves = self.plan.leaves_when_cut.take();
                leaves.map(|after| (after, Command::Leave)).into_iter().collect()
            }
            // Some applications track the delivery of their rumors.
            Event::Gossip(gossip::Event::Published { ticket, sequence }) if ticket % 4 == 1 => {
                vec![(Duration::ZERO, follow(*sequence, true))]
            }
            Event::Gossip(gossip::Event::HeardBy { sequence, lacking: 0, .. }) => {
                vec![(Duration::ZERO, follow(*sequence, false))]
            }
            Event::Order(multicast::Event::Delivered(delivery)) => {
                let bytes = delivery.payload.len() + multicast::DELIVERY_OVERHEAD;
                vec![(
                    self.plan.time_of_reading(now),
                    Command::Order(multicast::Command::Read { bytes }),
                )]
            }
            Event::Order(multicast::Event::Restored { state, .. }) => {
                let bytes = state.len() + multicast::DELIVERY_OVERHEAD;
                vec![(self.plan.read, Command::Order(multicast::Command::Read { bytes }))]
            }
            Event::Order(multicast::Event::SnapshotWanted { position }) => {
                let (position, state) = (*position, self.state(*position));
                let command = multicast::Command::Snapshot { position, state };
                vec![(self.plan.read, Command::Order(command))]
            }
            _ => Agenda::new(),
        }
    }

    fn agenda(&mut self, tasks: Vec<(Duration, Task)>) -> Agenda {
        let mut agenda = Agenda::new();
        for (after, task) in tasks {
            self.tickets += 1;
            self.schedule(after, task, &mut agenda);
        }
        agenda
    }

    fn schedule(&mut self, after: Duration, task: Task, agenda: &mut Agenda) {
        let ticket = self.tickets;
        let command = match task {
            Task::Start => Command::Start,
            Task::Leave => Command::Leave,
            Task::Nothing => return,
            Task::Lock(lock, access, wait, keep) => {
                self.keeps.push((ticket, keep));
                Command::Lock(tokenring::Command::Lock { lock, ticket, access, wait })
            }
            Task::LockUntil(lock, access, until) => {
                let wait = Wait::Queue;
                let ask = tokenring::Command::Lock { lock: lock.clone(), ticket, access, wait };
                agenda.push((after, Command::Lock(ask)));
                agenda.push((after + until, unlock(lock, ticket)));
                return;
            }
            Task::Job(work) => self.cron.call(ticket, self.now + after, work),
            Task::Send(bytes) => {
                let payload = self.text(bytes);
                Command::Order(multicast::Command::Send { ticket, payload })
            }
            Task::Publish(bytes) => {
                let payload = self.text(bytes);
                let topic =
                    gossip::Topic::new(["default", "odd"][ticket as usize % 2]).expect("a topic");
                Command::Gossip(gossip::Command::Publish { ticket, topic, payload })
            }
        };
        agenda.push((after, command));
    }

    /// Returns the state that an application reports for a position of the total order. Each
    /// application reports another state, and rarely none.
    fn state(&self, position: u64) -> Option<Bytes> {
        let words = format!("{} has {position} ", self.name);
        let number = self.name.bytes().last().map_or(0, u64::from);
        // This stays below the smallest size limit for messages.
        let bytes = (position * 37 % 200) as usize;
        (!(position + number).is_multiple_of(5))
            .then(|| words.bytes().cycle().take(bytes).collect())
    }

    /// Returns a unique text of about this size. Very short texts may be equal.
    fn text(&self, bytes: usize) -> Bytes {
        let mut text = format!("{}-{} ", self.name, self.tickets).into_bytes();
        if bytes < text.len() {
            text.truncate(bytes);
        }
        let mut next = self.tickets as u8;
        text.resize_with(bytes, || {
            next = next.wrapping_mul(7).wrapping_add(11);
            next
        });
        text.into()
    }
}

fn follow(sequence: u64, further: bool) -> Command {
    Command::Gossip(if further {
        gossip::Command::Follow { sequence }
    } else {
        gossip::Command::Unfollow { sequence }
    })
}

fn unlock(lock: LockName, ticket: u64) -> Command {
    Command::Lock(tokenring::Command::Unlock { lock, ticket })
}
