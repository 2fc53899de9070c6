//! The machines that use holds. They are in no group, have clocks of their own, and reach any member.
//!
//! * `client` is one of them. It runs the lock session of the real agent, and so does its `relay` at a member.
//! * `calls` is their network, and `world` has what they share.
//! * `ledger` checks exclusion across the deadlines of their commands and all ordinary guards.

mod calls;
mod client;
mod ledger;
mod relay;
mod world;

use crate::{
    dice::{Dice, ms},
    goal::{Counts, HOLD_ANSWERED, HOLDS_END, Unmet},
    invariant::Violation,
    queue::Queue,
    run::Failure,
    scenario::{Habit, HoldAction, HoldTask, Scenario},
    sim::{Clock, Simulator, Step},
    system::SystemUnderTest,
};
use client::Client;
use core::{mem, ops::Range};
use ledger::{Checked, Claim, Ledger};
use roundelay_core::{
    change,
    holds::{self, Answer, HoldId, Holds, Refusal},
    id::NodeId,
    protocol::{self, Effect},
    stack::{Command, Event, Message, Stack},
    time::Time,
    tokenring::{self, LockName, Ticket},
};
use std::collections::BTreeMap;
use world::{AtRelay, Due, Fault, Input, TICKET_BIT, World, client_of};

/// The tickets of breaks begin here.
const ORDER_TICKETS: Ticket = 1 << (TICKET_BIT + 1);

pub(crate) struct Clients<'a> {
    scenario: &'a Scenario,
    all: Vec<Client>,
    world: World,
    /// The requests that a member has received and not answered. A release has the id of its hold.
    pending: BTreeMap<Ticket, (NodeId, Option<HoldId>)>,
    /// The number of tasks so far.
    orders: u64,
    /// The period in which members ask for the return of all holds.
    recall: Range<Time>,
    /// Whether the tasks of the scenario are planned.
    has_begun: bool,
    /// Whether a break has found no member.
    pub(crate) has_skipped_order: bool,
}

impl<'a> Clients<'a> {
    pub(crate) fn new(scenario: &'a Scenario) -> Self {
        let world = World {
            now: Time::ZERO,
            members: Vec::new(),
            lease: scenario.lease(),
            queue: Queue::new(),
            outbox: Vec::new(),
            ledger: Ledger::default(),
            counts: Counts::default(),
            busy_until: Time::ZERO,
            protects_holders: false,
            mutation: scenario.settings.session_mutation,
        };
        Self {
            scenario,
            all: Vec::new(),
            world,
            pending: BTreeMap::new(),
            orders: 0,
            recall: Time::ZERO..Time::ZERO,
            has_begun: false,
            has_skipped_order: false,
        }
    }

    /// Returns whether a ticket belongs to a client.
    pub(crate) fn owns(ticket: Ticket) -> bool {
        client_of(ticket).is_some()
    }

    /// Plans a task, with its time counted from `now`.
    pub(crate) fn add(&mut self, task: HoldTask, now: Time) {
        let dice = Dice::new(task.seed);
        let ticket = ORDER_TICKETS + self.orders;
        self.orders += 1;

        let due = match task.action {
            HoldAction::Use(usage) => {
                self.all.push(Client::new(self.all.len(), usage, dice));
                Due::Client(self.all.len() - 1, Input::Begin)
            }
            HoldAction::Break(lock) => {
                let by = "an operator".parse().expect("a valid note");
                Due::Order(holds::Command::Break { ticket, lock, by }, dice)
            }
            HoldAction::Recall(span) => {
                self.recall = now + task.at..now + task.at + span;
                self.world.busy_until = self.world.busy_until.max(self.recall.end);
                return;
            }
        };
        self.world.queue.push(now + task.at, due);
        self.world.busy_until = self.world.busy_until.max(now + task.at);
    }

    /// Sets whether it is a failure if a healthy client is stopped.
    pub(crate) fn protect_holders(&mut self, protects: bool) {
        self.world.protects_holders = protects;
    }

    /// Ends the checks of exclusion, because the group may get branches (V12).
    pub(crate) fn expect_branches(&mut self) {
        self.world.ledger.has_branches = true;
    }

    /// Ends the work of all healthy clients.
    pub(crate) fn dismiss(&mut self, now: Time) {
        for (number, client) in self.all.iter().enumerate() {
            if client.usage.habit == Habit::Healthy {
                self.world.queue.push(now, Due::Client(number, Input::Finish));
            }
        }
    }

    /// Returns how many healthy clients work and have a hold.
    pub(crate) fn count_healthy_holders(&self) -> usize {
        let healthy = self.all.iter().filter(|client| client.usage.habit == Habit::Healthy);
        healthy.filter(|client| client.is_working() && client.has_hold()).count()
    }

    /// Returns whether a healthy client still waits for its lock.
    pub(crate) fn has_healthy_waiter(&self) -> bool {
        self.all.iter().any(|client| client.usage.habit == Habit::Healthy && client.is_waiting())
    }

    pub(crate) fn has_waiter_for(&self, lock: &LockName) -> bool {
        self.all.iter().any(|client| client.usage.lock == *lock && client.is_waiting())
    }

    pub(crate) fn counts(&mut self) -> &mut Counts {
        &mut self.world.counts
    }

    /// Returns the end of the work that is known so far.
    pub(crate) fn busy_until(&self) -> Time {
        self.world.busy_until
    }

    /// Returns when a client acts next, or `limit` if that is earlier.
    pub(crate) fn next_time(&self, limit: Time) -> Time {
        self.world.queue.next_time().map_or(limit, |next| next.min(limit))
    }

    /// Lets the next client act if that is due. Returns false otherwise.
    pub(crate) fn act<P: SystemUnderTest>(
        &mut self,
        sim: &mut Simulator<P>,
    ) -> Result<bool, Failure> {
        let now = sim.now();
        let Some((.., due)) = self.world.queue.pop(now) else { return Ok(false) };
        self.world.now = now;
        // In a fleet, an agent passes the calls of its clients to a member.
        let is_fleet = self.scenario.fleet.is_some();
        let serves = |node: &Stack| node.view().is_some() && node.holds().is_some();
        let members = sim.running().filter(|(_, machine)| !is_fleet || serves(machine.node()));
        self.world.members = members.map(|(node, _)| node).collect();

        match due {
            Due::Client(number, input) => {
                let handled = self.all[number].handle(input, &mut self.world);
                let node = self.scenario.nodes[0].id();
                handled.map_err(|fault| fault.at(now, node, format!("client{}", number + 1)))?;
            }
            Due::Order(..) if self.world.members.is_empty() => self.has_skipped_order = true,
            Due::Order(command, mut dice) => {
                let node = dice.pick(&self.world.members);
                self.world.outbox.push((ms(1), node, Command::Holds(command)));
            }
        }

        for (delay, node, command) in mem::take(&mut self.world.outbox) {
            // A client learns of the end of its node a moment later.
            if sim.runs(node) {
                sim.command_at(now + delay, node, command);
                self.world.busy_until = self.world.busy_until.max(now + delay + ms(1));
            }
        }
        Ok(true)
    }

    /// Checks a step of a node, and passes its answers to the clients.
    pub(crate) fn observe<P: SystemUnderTest>(
        &mut self,
        step: &Step<'_, P>,
    ) -> Result<(), Failure> {
        let gets_clients = self.scenario.fault_plan.drills || self.scenario.fleet.is_some();
        if self.scenario.holds.is_empty() && !gets_clients {
            return Ok(());
        }

        if let protocol::Input::Command(command) = &step.input {
            self.on_command(step.node, command);
        }
        for event in step.events() {
            let checked = self.on_event(step, event);
            let name = || self.scenario.name(step.node).into();
            checked.map_err(|what| Fault::Exclusion(what).at(step.time, step.node, name()))?;
        }

        if step.effects.iter().any(begins_ballot) {
            for (number, _) in self.all.iter().enumerate().filter(|(_, client)| client.is_working())
            {
                self.world.queue.push(step.time, Due::Client(number, Input::ViewEnds));
            }
        }

        // An instance that crashes within a step tells its clients nothing new.
        if step.ended.is_none() {
            self.world.ledger.set_lease(step.node, || lease_end(step));
        }
        Ok(())
    }

    /// Closes the connections to an instance that has ended.
    pub(crate) fn on_end(&mut self, node: NodeId, now: Time) {
        self.world.ledger.end_instance(node);
        self.pending.retain(|_, (asked, _)| *asked != node);

        for (number, client) in self.all.iter().enumerate() {
            for ticket in client.calls.guards_at(node) {
                self.world
                    .queue
                    .push(now, Due::Client(number, Input::AtRelay(ticket, AtRelay::NodeEnded)));
            }
        }
    }

    /// Lists the requests without an answer, and the holds that remain.
    pub(crate) fn unmet<P: SystemUnderTest>(&self, sim: &Simulator<P>) -> Vec<Unmet> {
        let mut unmet = Vec::new();
        for (ticket, (node, _)) in &self.pending {
            let name = self.scenario.name(*node);
            unmet.push(
                HOLD_ANSWERED
                    .unmet(format!("{name} has not answered request {ticket} of a client")),
            );
        }

        for (node, machine) in sim.running() {
            let name = self.scenario.name(node);
            for hold in machine.node().holds().into_iter().flat_map(|holds| holds.starting_at(None))
            {
                unmet.push(
                    HOLDS_END.unmet(format!("{name} still has hold {} of {}", hold.id, hold.lock)),
                );
            }
        }

        if self.world.queue.next_time().is_some() {
            unmet.push(HOLDS_END.unmet("a client is still at work".into()));
        }
        unmet
    }

    fn on_command(&mut self, node: NodeId, command: &Command) {
        use holds::Command::{Break, Cancel, Release, Renew, Return, TakeAs};

        match *command {
            Command::Lock(tokenring::Command::Lock { ticket, .. }) if !Self::owns(ticket) => {}
            Command::Lock(tokenring::Command::Lock { ticket, .. })
            | Command::Holds(
                TakeAs { ticket, .. }
                | Renew { ticket, .. }
                | Return { ticket, .. }
                | Break { ticket, .. },
            ) => {
                self.pending.insert(ticket, (node, None));
            }
            Command::Holds(Release { ticket, id, .. }) => {
                self.pending.insert(ticket, (node, Some(id)));
            }
            Command::Holds(Cancel(ticket)) => _ = self.pending.remove(&ticket),
            _ => {}
        }
    }

    fn on_event<P: SystemUnderTest>(&mut self, step: &Step<'_, P>, event: &Event) -> Checked {
        use tokenring::Event::{Granted, Lost, Refused, Released};
        let (node, now) = (step.node, step.time);

        match *event {
            Event::View { .. } if !mem::replace(&mut self.has_begun, true) => {
                for task in &self.scenario.holds {
                    self.add(task.clone(), now);
                }
            }
            Event::Lock(Granted { ref lock, ticket, fence, access, slot }) => {
                let claim =
                    Claim { client: client_of(ticket), lock: lock.clone(), access, slot, fence };
                self.world.ledger.grant((node, ticket), claim.clone(), now, lease_end(step))?;

                let clock = Clock {
                    epoch: step.clock.shows.since(Time::ZERO),
                    slow_ppm: step.clock.slow_ppm,
                };
                let advises_hold = step.machine.node().advises_hold(step.clock.shows);
                self.tell_relay(ticket, AtRelay::Granted { claim, clock, advises_hold }, now);
            }
            Event::Lock(Released { ticket, .. } | Lost { ticket, .. } | Refused { ticket, .. }) => {
                self.world.ledger.end_guard(node, ticket);
                self.tell_relay(ticket, AtRelay::Lost, now);

                let leaves = matches!(step.input, protocol::Input::Command(Command::Leave));
                if let Some(number) = client_of(ticket).filter(|_| leaves) {
                    self.world.queue.push(now, Due::Client(number, Input::MemberLeaves(ticket)));
                }
            }
            Event::Holds(holds::Event::Answered { ticket, ref answer }) => {
                self.note_answer(ticket, answer, now);

                let obstacle = step.machine.node().holds().and_then(Holds::obstacle);
                let must_return =
                    obstacle.is_some_and(|it| it != Refusal::Outside) || self.recall.contains(&now);
                self.reply(
                    ticket,
                    Input::Answered { ticket, answer: answer.clone(), must_return },
                    now,
                );
            }
            _ => {}
        }
        Ok(())
    }

    /// Notes the holds that an answer reports as broken or released.
    fn note_answer(&mut self, ticket: Ticket, answer: &Answer, now: Time) {
        match (answer, self.pending.get(&ticket)) {
            (Answer::Released, Some((_, Some(id)))) => self.world.ledger.retire(*id, now),
            (Answer::Broken(broken), _) => {
                self.world.counts.broken += broken.len() as u64;
                for hold in broken {
                    self.world.ledger.retire(hold.id, now);
                }
            }
            _ => {}
        }
    }

    /// Passes an event about a guard to the agent on the machine of its node.
    fn tell_relay(&mut self, ticket: Ticket, input: AtRelay, now: Time) {
        self.pending.remove(&ticket);

        if let Some(number) = client_of(ticket) {
            self.world.queue.push(now, Due::Client(number, Input::AtRelay(ticket, input)));
        }
    }

    fn reply(&mut self, ticket: Ticket, input: Input, now: Time) {
        self.pending.remove(&ticket);

        if let Some(number) = client_of(ticket)
            && let Some(delay) = self.all[number].calls.draw_delay(ticket)
        {
            self.world.queue.push(now + delay, Due::Client(number, input));
        }
    }
}

impl Fault {
    fn at(self, time: Time, node: NodeId, name: String) -> Failure {
        let (invariant, source, what) = match self {
            Self::Exclusion(what) => ("hold_exclusion", "docs/internals/holds.md: exclusion", what),
            Self::Stopped(what) => ("holder_goes_on", "docs/internals/holds.md: timing", what),
        };
        Failure::Violation { violation: Violation { invariant, source, time, node, what }, name }
    }
}

fn begins_ballot<T, E>(effect: &Effect<Message, T, E>) -> bool {
    matches!(
        effect,
        Effect::Send {
            message: Message::Change(change::Message { body: change::Body::Prepare { .. }, .. }),
            ..
        }
    )
}

/// Returns the true time until which a node considers its guards valid after a step.
fn lease_end<P: SystemUnderTest>(step: &Step<'_, P>) -> Time {
    let lease =
        step.machine.node().lock().map_or(Time::ZERO, |lock| lock.lease_until(step.clock.shows));
    step.clock.when(step.time, lease)
}
