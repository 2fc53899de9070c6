//! Records a run: the state of each member after each step, and the events that no step reports.

use super::{
    Caption, Delivery, Ending, Film, Frame, Harm, Message, Opening, Process, Rumor, Span, State,
    captions::{self, Narrator},
    faults,
    flights::{Flights, Traffic},
    folding::Subject,
    harm::{self, History},
    millis, text,
};
use crate::{
    Step,
    invariant::Violation,
    story::{
        Script, Topic,
        place::Place,
        play::Observation,
        script::{Action, Timed},
        wire::Parcel,
    },
};
use core::{mem, ops::ControlFlow};
use roundelay_core::{
    gossip::{self, Origin},
    id::NodeId,
    multicast::{self, HeadWait},
    mutation::Mutation,
    protocol::Input,
    stack::{self, Stack},
    time::Time,
};
use std::collections::BTreeMap;

/// The distance between two events of the same virtual time.
const INSTANT: f64 = 1e-5;
/// A longer run would keep a browser busy for seconds.
const STEPS_MAX: usize = 200_000;
/// A larger film could not be animated.
const ENTRIES_MAX: usize = 30_000;

pub(super) struct Recorder<'a> {
    script: &'a Script,
    film: Film,
    ending: Ending,
    /// The time of the last event.
    now: f64,
    steps: usize,
    states: Vec<State>,
    /// The end of each member's last pause.
    pauses: Vec<f64>,
    /// The end of the lease that each member has last reported.
    leases: Vec<f64>,
    /// Events that happen without a step, each with its time.
    planned: Vec<(f64, Planned)>,
    /// The index of each rumor in the film.
    rumors: BTreeMap<(Origin, u64), usize>,
    flights: Flights<'a>,
    history: History,
    /// The command of the reader that waits for its step: the member, and the index of the action.
    command: Option<(usize, usize)>,
    violated_at: Option<f64>,
    is_done: bool,
}

enum Planned {
    Wake(usize),
    /// The lease of a member ends while it cannot notice that.
    LeaseEnd(usize),
    /// An obstacle with this label ends.
    Repair(Option<&'static str>),
    Caption(Caption),
}

impl<'a> Recorder<'a> {
    pub(super) fn new(script: &'a Script, mut film: Film, ending: Ending) -> Self {
        let count = script.nodes.len();
        film.frames.extend((0..count).map(|member| Frame {
            at: 0.0,
            member,
            state: State::starting(0.0),
        }));

        Self {
            script,
            film,
            ending,
            now: 0.0,
            steps: 0,
            states: vec![State::starting(0.0); count],
            pauses: vec![0.0; count],
            leases: vec![0.0; count],
            planned: Vec::new(),
            rumors: BTreeMap::new(),
            flights: Flights::new(script),
            history: History::default(),
            command: None,
            violated_at: None,
            is_done: false,
        }
    }

    pub(super) fn record(&mut self, seen: Observation<'_>) -> ControlFlow<()> {
        match seen {
            Observation::Step { step, place, parcels, violation } => {
                self.on_step(step, place, parcels, violation);
            }
            Observation::Line { line, place } => self.on_line(line, place),
            Observation::Done => self.is_done = true,
            Observation::End { time, node } => self.on_end(time, self.script.position(node)),
        }

        let is_over = self.film.harm.is_some() || self.is_too_long();
        if is_over { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    /// Whether the run has reached its end after a violation, and the reader has acted in between.
    pub(super) fn has_recovered_with_later_action(&self) -> bool {
        let is_later = |action: &Span| self.violated_at.is_some_and(|at| at < action.before);
        self.is_done && self.film.actions.iter().flatten().any(is_later)
    }

    pub(super) fn finish(mut self) -> Result<Film, String> {
        if self.is_too_long() {
            return Err("the run is too long to show; use fewer nodes, or an earlier end".into());
        }

        if self.film.harm.is_none() {
            self.advance(self.script.until);
            self.film.end = self.now;
        }

        self.film.begin = self.film.begin.min(self.film.end);
        self.film.flights = self.flights.finish(self.film.begin, self.film.end);
        Ok(self.film)
    }

    fn is_too_long(&self) -> bool {
        let Film { frames, obstacles, captions, .. } = &self.film;
        let entries = frames.len() + obstacles.len() + captions.len() + self.flights.count();
        self.steps > STEPS_MAX || entries > ENTRIES_MAX
    }

    fn on_step(
        &mut self,
        step: &Step<'_, Stack>,
        place: Place,
        parcels: &[Parcel],
        violation: Option<&Violation>,
    ) {
        self.steps += 1;
        self.advance(step.time);
        let member = self.script.position(step.node);
        let at = self.now;

        let traffic = self.flights.record(step, parcels, self.now, &self.states);
        let harm = self.history.see(step, member, &self.film, self.script);
        for event in step.events() {
            self.on_event(member, event);
        }

        if let Some(lock) = step.machine.lock() {
            self.leases[member] = millis(lock.lease_until(step.clock.shows));
        }
        let before = self.states[member].clone();
        self.set_state(member, self.state_after(step, member));
        self.narrate(step, member, &traffic, &before);

        let has_traffic = traffic.arrived.is_some() || !traffic.sent.is_empty();
        let is_visible = has_traffic || before != self.states[member] || self.now > at;
        // The first step of a process belongs to its restart. No action can reach it earlier.
        if is_visible && !matches!(step.input, Input::Start(_)) {
            self.add_opening(at, place);
        }
        if let Some((_, action)) = self.command.take().filter(|(target, _)| *target == member)
            && let Some(span) = &mut self.film.actions[action]
        {
            span.after = self.now;
        }

        if violation.is_some() {
            self.violated_at = Some(at);
        }
        let harm = harm.filter(|_| self.violated_at.is_some());
        let cause = violation.filter(|_| self.ending == Ending::AtViolation);
        if let Some(harm) = harm.or_else(|| Some(harm::of_violation(cause?, member, &self.film))) {
            self.end_with(harm);
        }
    }

    fn on_event(&mut self, member: usize, event: &stack::Event) {
        let at = self.now;
        match event {
            stack::Event::Order(multicast::Event::Delivered(delivery)) => {
                let message = self.message(delivery.sender, delivery.time, &delivery.payload);
                self.film.deliveries.push(Delivery {
                    at,
                    member,
                    position: delivery.position,
                    message,
                });
            }
            stack::Event::Gossip(gossip::Event::Heard(heard)) => {
                let id = (heard.origin, heard.sequence);
                if heard.hops == 0 && at >= self.film.begin {
                    self.rumors.insert(id, self.film.rumors.len());
                    self.film.rumors.push(Rumor { text: text(&heard.payload), heard: Vec::new() });
                }
                if let Some(rumor) = self.rumors.get(&id) {
                    self.film.rumors[*rumor].heard.push((at, member));
                }
            }
            _ => {}
        }
    }

    fn narrate(
        &mut self,
        step: &Step<'_, Stack>,
        member: usize,
        traffic: &Traffic,
        before: &State,
    ) {
        let after = &self.states[member];
        let narrator = Narrator {
            script: self.script,
            film: &self.film,
            step,
            member,
            traffic,
            before,
            after,
        };
        let (captions, losses) = (narrator.captions(), narrator.losses());

        for (topic, subject, text) in captions {
            self.caption(topic, subject, text);
        }
        self.planned.extend(losses.into_iter().map(|loss| (loss.at, Planned::Caption(loss))));
    }

    fn on_line(&mut self, line: &Timed, place: Place) {
        self.advance(line.at);
        let at = self.now;

        self.add_opening(at, place);
        self.show_line(line);

        let Some(action) = line.by_reader else { return };
        self.film.actions[action] = Some(Span { before: at - INSTANT / 2.0, after: self.now });
        if let Action::Command(node, _) = line.action {
            self.command = Some((self.script.position(node), action));
        }
    }

    fn add_opening(&mut self, at: f64, place: Place) {
        if at >= self.film.begin {
            self.film.openings.push(Opening { at, place: place.to_string() });
        }
    }

    fn show_line(&mut self, line: &Timed) {
        if let Action::Pause(node, _) | Action::Crash(node) = &line.action
            && self.states[self.script.position(*node)].process == Process::Stopped
        {
            return;
        }

        match &line.action {
            Action::Pause(node, span) => {
                self.pause(self.script.position(*node), millis(line.at + *span));
            }
            Action::Restart { node, .. } => {
                let member = self.script.position(*node);
                self.flights.abandon(self.now, |flight| flight.from == member);
                self.history.forget_deliveries(member);
                self.set_state(member, State::starting(self.now));
            }
            Action::Crash(node) => self.stop(self.script.position(*node)),
            Action::Fault(fault, span) => {
                let until = millis(line.at + *span);
                let obstacles = faults::obstacles(self.script, fault, self.now, until);
                self.planned
                    .extend(obstacles.first().map(|first| (until, Planned::Repair(first.label))));
                self.film.obstacles.extend(obstacles);
            }
            Action::Drop(name) => {
                if let Some(flight) = self.flights.drop_message(name, self.now) {
                    let to = &self.film.members[flight.to];
                    let text = captions::loss(&self.film, &flight, "dropped", to);
                    self.caption(flight.topic, Subject::Fault, text);
                }
            }
            Action::Command(..) | Action::CannotSave(_) => {}
        }

        if let Some(text) = faults::caption(self.script, &self.film, &line.action) {
            self.caption(Topic::Group, Subject::Fault, text);
        }
    }

    fn on_end(&mut self, time: Time, member: usize) {
        if self.states[member].process != Process::Stopped {
            self.advance(time);
            self.stop(member);
            self.caption(
                Topic::Group,
                Subject::Fault,
                format!("{} stops.", self.film.members[member]),
            );
        }
    }

    fn pause(&mut self, member: usize, until: f64) {
        self.pauses[member] = self.pauses[member].max(until);
        self.planned.push((until, Planned::Wake(member)));
        self.plan_lease_end(member);

        self.set_state(member, State { process: Process::Paused, ..self.states[member].clone() });
    }

    fn stop(&mut self, member: usize) {
        self.pauses[member] = 0.0;
        self.flights.abandon(self.now, |flight| flight.to == member);
        self.plan_lease_end(member);
        self.history.end_process(member);

        let started = self.states[member].started;
        let lease_until = Some(self.leases[member]);
        self.set_state(
            member,
            State { process: Process::Stopped, started, lease_until, ..State::default() },
        );
    }

    /// The programs of a member that takes no steps rely on the last lease that it has reported.
    fn plan_lease_end(&mut self, member: usize) {
        let end = self.leases[member];
        self.history.set_expiry(member, Some(end));
        self.planned.push((end, Planned::LeaseEnd(member)));
    }

    /// Records the planned events up to this time, and begins a new event.
    fn advance(&mut self, time: Time) {
        let time = millis(time);
        let mut due: Vec<_> = self.planned.extract_if(.., |(at, _)| *at <= time).collect();
        due.sort_by(|a, b| a.0.total_cmp(&b.0));

        for (at, planned) in due {
            self.tick(at);
            self.perform(at, planned);
        }
        self.tick(time);
    }

    fn perform(&mut self, at: f64, planned: Planned) {
        match planned {
            Planned::Wake(member) => {
                let state = self.states[member].clone();
                if state.process == Process::Paused && self.pauses[member] <= at {
                    self.history.set_expiry(member, None);
                    self.set_state(member, State { process: Process::Running, ..state });
                    self.caption(
                        Topic::Group,
                        Subject::Fault,
                        format!("{} wakes up.", self.film.members[member]),
                    );
                }
            }
            Planned::LeaseEnd(member) if self.history.expire(member, at) => {
                self.set_state(member, self.states[member].clone());

                let name = &self.film.members[member];
                self.caption(
                    Topic::Lock,
                    Subject::Event,
                    format!("The lease of {name} runs out, so its program has to stop."),
                );
            }
            Planned::LeaseEnd(_) => {}
            Planned::Repair(label) => {
                if let Some(text) = faults::repair(&self.film, label, at) {
                    self.caption(Topic::Group, Subject::Fault, text.into());
                }
            }
            Planned::Caption(Caption { topic, subject, text, .. }) => {
                self.caption(topic, subject, text);
            }
        }
    }

    fn tick(&mut self, time: f64) {
        self.now = time.max(self.now + INSTANT);
    }

    fn caption(&mut self, topic: Topic, subject: Subject, text: String) {
        let is_repeated = self
            .film
            .captions
            .last()
            .is_some_and(|last| last.text == text && self.now - last.at < 0.5);
        if self.now >= self.film.begin && !is_repeated {
            self.tick(self.now);
            self.film.captions.push(Caption { at: self.now, topic, text, since: None, subject });
        }
    }

    fn end_with(&mut self, harm: Harm) {
        self.tick(self.now);
        self.film.end = self.now;
        self.film.harm = Some(harm);
    }

    /// Changes the state of a member, and adds the locks of its programs.
    fn set_state(&mut self, member: usize, mut state: State) {
        state.holds = self.history.locks_of(member);

        // Those programs still rely on the lease of the ended process.
        let old_lease = self.history.lease_of_orphans(member);
        state.is_orphaned = old_lease.is_some();
        state.lease_until = old_lease.or(state.lease_until);

        if mem::replace(&mut self.states[member], state.clone()) != state {
            self.film.frames.push(Frame { at: self.now, member, state });
        }
    }

    fn state_after(&self, step: &Step<'_, Stack>, member: usize) -> State {
        let status = step.machine.status();
        let mut state = State {
            is_outside: !status.change.is_some_and(|change| change.member),
            ..State::starting(self.states[member].started)
        };

        if let Some(status) = status.lock {
            state.has_token = status.locks.iter().any(|lock| lock.token);
            state.waits = status.locks.iter().any(|lock| lock.waiters > 0);
            state.lease_until = (status.lease_until != Time::MAX).then_some(self.leases[member]);
            state.embargo_until = millis(status.embargo_until);
        }

        if let Some(order) = status.order {
            let queue = order.queue.iter().map(|it| self.message(it.sender, it.time, &it.payload));
            state.clock = order.clock;
            state.queue = queue.collect();
            state.queue_waits_for = order.head.and_then(|head| self.describe_wait(&head));
        }
        state
    }

    fn describe_wait(&self, head: &HeadWait) -> Option<String> {
        let without = |mutation| self.script.mutation == Some(mutation);
        let clocks: &[NodeId] = if without(Mutation::NoClocks) { &[] } else { &head.clocks };

        let names = self.film.names(clocks.iter().map(|node| self.script.position(*node)));
        match clocks.len() {
            0 if head.receipts.is_empty() || without(Mutation::NoMajority) => None,
            0 => Some("a majority".into()),
            1 => Some(format!("the clock of {names}")),
            _ => Some(format!("the clocks of {names}")),
        }
    }

    fn message(&self, sender: NodeId, time: u64, payload: &[u8]) -> Message {
        Message { sender: self.script.position(sender), time, text: text(payload) }
    }
}
