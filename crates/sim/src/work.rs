//! The simulated applications: their requests to the nodes, and their reactions to events.

use crate::cron::Cron;
use bytes::Bytes;
use core::time::Duration;
use roundelay_core::{
    detector, gossip,
    id::hash64,
    multicast,
    stack::{Command, Event},
    time::Time,
    tokenring::{self, Access, LockName, Wait},
    values,
};
use std::collections::BTreeMap;

/// The first ticket of repeated lock requests. A separate range leaves all other tickets unchanged.
const RELOCK_TICKETS: u64 = 1 << 32;
/// The slowest applications need this time to read a message.
pub(crate) const SLOW_READ: Duration = Duration::from_millis(100);

/// A task of an application.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Task {
    /// Start the bootstrap of the group.
    Start,
    /// Get a lock, and keep it for this long.
    Lock(LockName, Access, Wait, Duration),
    /// Get a lock. After this long, release it, or cancel the request.
    LockUntil(LockName, Access, Duration),
    /// Run a job for this long if it is due, or pause it for that time. The duration also selects which.
    Job(Duration),
    /// Send a totally ordered message of this size. Short ones sometimes follow it in the same batch.
    Send(usize),
    /// Publish a rumor of this size. Some small ones are blocks of several messages.
    Publish(usize),
    /// Change a value.
    Set {
        /// The number of its topic.
        topic: usize,
        /// Its size. `None` removes the value.
        bytes: Option<usize>,
        /// The time of day on the machine.
        time_ms: u64,
    },
    /// Tell the total order whether the node is late. A node with a role overrides this at its next heartbeat.
    Late(bool),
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

impl Plan {
    /// Returns the tasks in the order of their numbers.
    pub fn tasks(&self) -> impl Iterator<Item = &Task> {
        self.from_start.iter().chain(&self.from_install).map(|(_, task)| task)
    }

    /// Returns when the application will have read a message that is delivered now.
    fn reading_delay(&self, now: Time) -> Duration {
        let at = now + self.read;
        let stall = self.stall.filter(|(since, until)| (*since..*until).contains(&at));
        stall.map_or(self.read, |(_, until)| until.since(now))
    }

    /// Returns the tasks in the order of their numbers, so that they can be changed.
    pub(crate) fn tasks_mut(&mut self) -> impl Iterator<Item = &mut Task> {
        self.from_start.iter_mut().chain(&mut self.from_install).map(|(_, task)| task)
    }
}

/// The state of one application.
#[derive(Clone, Debug, Default)]
pub(crate) struct Application {
    name: String,
    plan: Plan,
    tickets: u64,
    /// Whether the node is a member of its group.
    member: bool,
    /// The tickets of requested locks, each with how long the lock will be kept.
    keeps: BTreeMap<u64, Duration>,
    cron: Cron,
    /// The time of the last event.
    now: Time,
}

/// Commands with their delays.
type Agenda = Vec<(Duration, Command)>;

impl Application {
    /// Creates the application of the node called `name`.
    pub(crate) fn new(name: &str, plan: Plan) -> Self {
        Self { name: name.into(), plan, ..Self::default() }
    }

    pub(crate) fn reads_slowly(&self) -> bool {
        self.plan.read >= SLOW_READ
    }

    /// Returns the work that begins with the start of an instance.
    pub(crate) fn on_start(&mut self) -> Agenda {
        let tasks = core::mem::take(&mut self.plan.from_start);
        let mut agenda = self.agenda(tasks);
        if self.plan.rumors_in_order {
            agenda.push((Duration::ZERO, Command::Gossip(gossip::Command::InOrder(true))));
        }
        agenda
    }

    /// Returns the reaction to an event.
    pub(crate) fn on_event(&mut self, event: &Event, now: Time) -> Agenda {
        self.now = now;
        if let Some(agenda) = self.cron.on_event(&self.name, event, now) {
            return agenda;
        }
        if let Event::View { .. } = event {
            self.member = true;
            let tasks = core::mem::take(&mut self.plan.from_install);
            return self.agenda(tasks);
        }
        self.reply(event).into_iter().collect()
    }

    /// Returns the commands for further tasks, whose times count from now.
    pub(crate) fn add(&mut self, tasks: Vec<(Duration, Task)>, now: Time) -> Agenda {
        self.now = now;
        self.agenda(tasks)
    }

    fn reply(&mut self, event: &Event) -> Option<(Duration, Command)> {
        let read = |payload: &Bytes| {
            let bytes = payload.len() + multicast::DELIVERY_OVERHEAD;
            Command::Order(multicast::Command::Read { bytes })
        };
        Some(match *event {
            Event::Lock(tokenring::Event::Granted { ref lock, ticket, access, .. }) => {
                let (lock, keep) = (lock.clone(), self.keeps.remove(&ticket)?);
                // Some applications request the lock again.
                if ticket % 4 != 1 || ticket >= RELOCK_TICKETS {
                    return Some((keep, unlock(lock, ticket)));
                }
                let next = ticket + RELOCK_TICKETS;
                self.keeps.insert(next, keep);
                (keep, Command::Lock(tokenring::Command::Relock { lock, ticket, next, access }))
            }
            Event::Peer { state: detector::State::Down, .. } if self.member => {
                (self.plan.leaves_when_cut.take()?, Command::Leave)
            }
            // Some applications track the delivery of their rumors.
            Event::Gossip(gossip::Event::Published { ticket, sequence }) if ticket % 4 == 1 => {
                (Duration::ZERO, Command::Gossip(gossip::Command::Follow { sequence }))
            }
            Event::Gossip(gossip::Event::HeardBy { sequence, lacking: 0, .. }) => {
                (Duration::ZERO, Command::Gossip(gossip::Command::Unfollow { sequence }))
            }
            Event::Order(multicast::Event::Delivered(ref delivery)) => {
                (self.plan.reading_delay(self.now), read(&delivery.payload))
            }
            Event::Order(multicast::Event::Restored { ref state, .. }) => {
                (self.plan.read, read(state))
            }
            Event::Order(multicast::Event::SnapshotWanted { position }) => {
                let state = self.state(position);
                (self.plan.read, Command::Order(multicast::Command::Snapshot { position, state }))
            }
            _ => return None,
        })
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
            Task::Late(is_late) => Command::Order(multicast::Command::Late(is_late)),
            Task::Nothing => return,
            Task::Lock(lock, access, wait, keep) => {
                self.keeps.insert(ticket, keep);
                acquire(lock, ticket, access, wait)
            }
            Task::LockUntil(lock, access, until) => {
                agenda.push((after, acquire(lock.clone(), ticket, access, Wait::Queue)));
                return agenda.push((after + until, unlock(lock, ticket)));
            }
            Task::Job(work) => self.cron.call(ticket, self.now + after, work),
            Task::Send(bytes) => self.send(after, bytes),
            Task::Set { topic, bytes, time_ms } => {
                let mut stamp = gossip::Stamp::default();
                stamp.time_ms = time_ms;

                let topic = gossip::Topic::new(&format!("t{topic}")).expect("a topic");
                let payload = bytes.map(|bytes| self.text(bytes));
                Command::Values(values::Command::Set {
                    ticket,
                    topic: topic.with_stamp(stamp),
                    payload,
                })
            }
            Task::Publish(bytes) => {
                let topic =
                    gossip::Topic::new(["default", "odd"][ticket as usize % 2]).expect("a topic");
                let (topic, payload) = block_of(&topic, &self.text(bytes));
                Command::Gossip(gossip::Command::Publish { ticket, topic, payload })
            }
        };
        agenda.push((after, command));
    }

    /// Returns a message, or rarely a batch of any length. The time of the task decides.
    fn send(&self, after: Duration, bytes: usize) -> Command {
        let ticket = self.tickets;
        let payload = self.text(bytes);

        let [length, halvings, ..] = hash64(format!("{ticket} {after:?}").as_bytes()).to_be_bytes();
        let further = (2 * u64::from(length)).unbounded_shr(halvings.into());

        // The driver passes even a single message as a batch, unlike a program that drives a stack itself.
        if further == 0 && length.is_multiple_of(2) {
            return Command::Order(multicast::Command::Send { ticket, payload });
        }

        let short =
            |index| (index << 32 | ticket, format!("{}-{ticket}.{index}", self.name).into());
        Command::SendAll([(ticket, payload)].into_iter().chain((1..=further).map(short)).collect())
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
        let mut next = self.tickets as u8;
        text.resize_with(bytes, || {
            next = next.wrapping_mul(7).wrapping_add(11);
            next
        });
        text.into()
    }
}

/// Cuts a small text into a block of any length, which the text decides. Short blocks are the most frequent.
fn block_of(topic: &gossip::Topic, text: &Bytes) -> (gossip::Topic, Bytes) {
    if text.len() > gossip::PIECE_BYTES_MIN {
        return (topic.clone(), text.clone());
    }

    let [length, halvings, ..] = hash64(text).to_le_bytes();
    let count = 1 + (usize::from(length) >> (halvings % 16));
    let end = |index| text.len() * index / count;
    let messages: Vec<_> = (0..count).map(|index| text.slice(end(index)..end(index + 1))).collect();

    gossip::Block::pack(topic, &messages, text.len()).next().expect("there is a message")
}

pub(crate) fn acquire(lock: LockName, ticket: u64, access: Access, wait: Wait) -> Command {
    Command::Lock(tokenring::Command::Lock { lock, ticket, access, wait })
}

pub(crate) fn unlock(lock: LockName, ticket: u64) -> Command {
    Command::Lock(tokenring::Command::Unlock { lock, ticket })
}
