//! Schedulers in one view, whose messages are repeated and overtake each other.

use super::job;
use crate::dice::Dice;
use core::time::Duration;
use roundelay_core::{
    Context, Effect, Input, Member, Name, NodeId, Protocol as _, Rng,
    id::InstanceId,
    protocol::InputOf,
    rules,
    scheduler::{Answer, Command, Event, Job, Message, Scheduler},
    time::Time,
    tokenring::{Mode, Ticket},
    view::View,
};
use std::sync::Arc;

pub(super) const COUNT: usize = 3;

pub(super) struct Members {
    pub(super) answers: Vec<(Ticket, Answer)>,
    dice: Dice,
    rng: Rng,
    schedulers: Vec<(NodeId, Scheduler)>,
    /// Each message with its sender and the index of its receiver.
    in_flight: Vec<(NodeId, usize, Message)>,
}

impl Members {
    pub(super) fn new(mut dice: Dice) -> Self {
        let life = rules::current(InstanceId(1));
        let members =
            (0..COUNT).map(name).map(|name| Member { id: name.id(), name, life, incarnation: 1 });
        let view = View {
            number: 1,
            members: members.collect(),
            ring: (0..COUNT as u16).collect(),
            mode: Mode::Rest,
            lease: Duration::from_secs(5),
        };

        let schedulers = view.members.iter().map(|it| (it.id, Scheduler::new(it.id))).collect();
        let mut own =
            Self { answers: Vec::new(), rng: dice.rng(), dice, schedulers, in_flight: Vec::new() };
        (0..COUNT).for_each(|at| own.command(at, Command::Install(view.clone())));
        own
    }

    pub(super) fn job(&self, at: usize) -> Arc<Job> {
        self.schedulers[at].1.job(&job())
    }

    pub(super) fn is_idle(&self) -> bool {
        self.in_flight.is_empty()
    }

    pub(super) fn command(&mut self, at: usize, command: Command) {
        self.handle(at, Input::Command(command));
    }

    /// Delivers any message. Returns false if there is none.
    pub(super) fn deliver(&mut self) -> bool {
        if self.is_idle() {
            return false;
        }

        let index = self.dice.index(self.in_flight.len());
        let (from, to, message) = if self.dice.chance(20) {
            self.in_flight[index].clone()
        } else {
            self.in_flight.swap_remove(index)
        };
        self.handle(to, Input::Message { from, message });
        true
    }

    fn handle(&mut self, at: usize, input: InputOf<Scheduler>) {
        let mut effects = Vec::new();
        let (from, ref mut scheduler) = self.schedulers[at];
        scheduler.handle(
            input,
            &mut Context::new(Time::ZERO, &mut self.rng, &mut effects).with_checks(),
        );

        for effect in effects {
            match effect {
                Effect::Send { to, message } => {
                    let receivers =
                        (0..COUNT).filter(|at| to.peers().contains(&self.schedulers[*at].0));
                    self.in_flight.extend(receivers.map(|at| (from, at, message.clone())));
                }
                Effect::Emit(Event::Answered { ticket, answer }) => {
                    self.answers.push((ticket, answer));
                }
                _ => {}
            }
        }
    }
}

pub(super) fn name(at: usize) -> Name {
    Name::new(&format!("p{at}")).expect("a short name")
}
