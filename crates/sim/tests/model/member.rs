//! One node with the state of its driver and its application.

use super::adapter::{NOW, Setup};
use rand_core::SeedableRng as _;
use roundelay_core::{
    bootstrap, holds, multicast,
    protocol::{Context, Effect, EffectOf, Input, InputOf, Protocol, Rng},
    stack::{self, Stack, Timer},
    tokenring::{self, LockName, Ticket},
    view::Record,
};
use roundelay_sim::SystemUnderTest;
use std::collections::BTreeSet;

/// One node with the state of its driver and its application.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Member {
    pub(crate) machine: Stack,
    pub(crate) restarts: u8,
    /// The saved record.
    pub(crate) saved: Option<Box<Record>>,
    /// The log, and the number of its entries that are on disk.
    pub(crate) log: Vec<multicast::LogEntry>,
    pub(crate) synced: usize,
    /// The active timers.
    pub(crate) timers: BTreeSet<Timer>,
    /// How many inputs have used random numbers.
    pub(crate) draws: u64,
    /// The number of commands that the application has sent.
    pub(crate) requested: usize,
    /// The number of peers that the node has been made to suspect.
    pub(crate) suspected: usize,
    /// The locks of the application.
    pub(crate) held: Vec<(LockName, Ticket)>,
    pub(crate) counts: Counts,
}

/// Counts of the events that the application has received.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Counts {
    /// The number of the newest view, or 0.
    pub(crate) views: u8,
    /// The number of refused starts.
    pub(crate) starts_refused: u8,
    pub(crate) granted: u8,
    pub(crate) released: u8,
    /// The number of refused or cancelled requests.
    pub(crate) refused: u8,
    /// The view in which a take has succeeded, or 0.
    pub(crate) taken_in: u8,
    pub(crate) delivered: u8,
    pub(crate) sent: u8,
    /// The number of views that began with a loss.
    pub(crate) losses: u8,
    /// The last position before the gap of a loss.
    pub(crate) kept: Option<u64>,
    /// Whether the node has left gracefully.
    pub(crate) left: bool,
}

impl Member {
    /// Creates a member that has not started.
    pub(crate) fn new(config: stack::Config) -> Self {
        Self {
            machine: Stack::new(config),
            restarts: 0,
            saved: None,
            log: Vec::new(),
            synced: 0,
            timers: BTreeSet::new(),
            draws: 0,
            requested: 0,
            suspected: 0,
            held: Vec::new(),
            counts: Counts::default(),
        }
    }

    /// Returns the input that makes the whole log durable, unless it is.
    pub(crate) fn next_sync(&self) -> Option<InputOf<Stack>> {
        (self.synced < self.log.len()).then_some(Input::Appended(self.log.len() as u64))
    }

    /// Processes an input, and performs all effects except sending.
    pub(crate) fn handle(&mut self, input: InputOf<Stack>, setup: &Setup) -> Vec<EffectOf<Stack>> {
        if let Input::Timer(timer) = &input {
            self.timers.remove(timer);
        }
        if let Input::Appended(number) = &input {
            self.synced = *number as usize;
        }
        if let (Input::Start(_), Some(mutation)) = (&input, setup.hold_mutation) {
            SystemUnderTest::omit(&mut self.machine, mutation);
        }
        // Random numbers depend only on the state.
        let mut rng = Rng::seed_from_u64(self.machine.id().raw() ^ self.draws);
        let mut effects = Vec::new();
        let cx = Context::new(NOW, &mut rng, &mut effects).with_checks();
        #[expect(clippy::disallowed_methods, reason = "modelled nodes can leave out a rule")]
        self.machine.handle(
            input,
            &mut cx.with_mutation(setup.mutation).with_restart_mutation(setup.restart_mutation),
        );
        crate::rules::assert_current(&self.machine);
        if rng.get_word_pos() > 0 {
            self.draws += 1;
        }
        for effect in &effects {
            match effect {
                Effect::SetTimer { timer, .. } if (setup.fires)(timer) => {
                    self.timers.insert(*timer);
                }
                Effect::CancelTimer(timer) => _ = self.timers.remove(timer),
                Effect::Emit(event) => self.count(event),
                Effect::Append(entry) => self.log.push(entry.clone()),
                Effect::Save(record) => self.saved = Some(record.clone()),
                Effect::SetTimer { .. } | Effect::Send { .. } | Effect::Trim(_) => {}
            }
        }
        effects
    }

    fn count(&mut self, event: &stack::Event) {
        let counts = &mut self.counts;
        match event {
            stack::Event::View { view, loss, .. } => {
                counts.views = counts.views.max(view.number as u8);
                counts.losses += u8::from(*loss);
            }
            stack::Event::Order(multicast::Event::Missed { from, .. }) => {
                counts.kept = Some(from - 1);
            }
            stack::Event::Bootstrap(bootstrap::Event::Refused(_)) => counts.starts_refused += 1,
            stack::Event::Lock(tokenring::Event::Granted { lock, ticket, .. }) => {
                counts.granted += 1;
                self.held.push((lock.clone(), *ticket));
            }
            stack::Event::Lock(tokenring::Event::Released { lock, ticket, .. }) => {
                counts.released += 1;
                self.held.retain(|held| *held != (lock.clone(), *ticket));
            }
            stack::Event::Lock(tokenring::Event::Lost { lock, ticket, .. }) => {
                self.held.retain(|held| *held != (lock.clone(), *ticket));
            }
            stack::Event::Lock(tokenring::Event::Refused { .. })
            | stack::Event::Order(multicast::Event::Refused { .. }) => counts.refused += 1,
            stack::Event::Order(multicast::Event::Delivered(_)) => counts.delivered += 1,
            stack::Event::Order(multicast::Event::Sent { .. }) => counts.sent += 1,
            stack::Event::Holds(holds::Event::Answered {
                answer: holds::Answer::Taken(_), ..
            }) => counts.taken_in = counts.views,
            stack::Event::LeaveDone => counts.left = true,
            _ => {}
        }
    }
}
