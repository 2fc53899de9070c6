//! Runs a script and writes its transcript. Only the nodes themselves use random numbers.

use super::{
    Moment, Played,
    place::Place,
    script::{Action, Command, Script, Timed},
    transcript::{Transcript, TranscriptWriter, clock, status},
    wire::{Parcel, Wire},
};
use crate::{
    CrashPoint, Dice,
    attempt::guard,
    dice::ms,
    invariant::{Instance, Invariants, Violation},
    run::Failure,
    scenario::closed_ring,
    sim::{Clock, Settings, Simulator, Step},
    words::NodeNames as _,
    work::{acquire, unlock},
};
use core::{cell::RefCell, fmt::Write as _, ops::ControlFlow, time::Duration};
use roundelay_core::{
    bootstrap, change, detector, gossip,
    id::{InstanceId, Name, NodeId},
    multicast,
    protocol::Input,
    rules,
    stack::{self, Stack},
    time::Time,
    tokenring,
};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    rc::Rc,
};

/// The number of grants in one turn.
const TURN: usize = 1;

/// The lease of the group.
pub(super) const LEASE: Duration = ms(2000);

/// A process goes on sending for this long after it has left.
const LINGER: Duration = ms(100);

/// Runs a script until it ends, or until a property is violated. `watch` receives every step and
/// every end of an instance. Returns an error if the script cannot be executed.
pub fn play(script: &Script, watch: &mut dyn FnMut(Moment<'_>)) -> Result<Played, String> {
    observe(script, &mut |seen| {
        match seen {
            Observation::Step { step, .. } => watch(Moment::Step(step)),
            Observation::End { time, node } => watch(Moment::End { time, node }),
            Observation::Line { .. } | Observation::Done => {}
        }

        let is_violated = matches!(seen, Observation::Step { violation: Some(_), .. });
        if is_violated { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })
}

/// Like [`Moment`], with all that a film needs.
#[derive(Clone, Copy)]
pub(super) enum Observation<'a> {
    Step {
        step: &'a Step<'a, Stack>,
        /// The place before the step.
        place: Place,
        /// The messages that the step has sent.
        parcels: &'a [Parcel],
        /// The first violation of the run, if it happened in this step.
        violation: Option<&'a Violation>,
    },
    /// A line of the script is about to take effect.
    Line {
        line: &'a Timed,
        /// The place before the line.
        place: Place,
    },
    End {
        time: Time,
        node: NodeId,
    },
    /// The run has reached the end of its script.
    Done,
}

/// An observer of a run. It can end the run after a step.
type Watch<'a> = dyn FnMut(Observation<'_>) -> ControlFlow<()> + 'a;

/// Runs a script until it ends, or until `watch` ends it. Nothing is checked after the first violation.
pub(super) fn observe(script: &Script, watch: &mut Watch<'_>) -> Result<Played, String> {
    let mut transcript = Transcript::default();
    let mut failure = None;

    match guard(|| Play::new(script, &mut transcript, &mut failure, watch).play()) {
        Ok(Ok(()) | Err(Stop::Requested)) => {}
        Ok(Err(Stop::Impossible(why))) => return Err(why.into()),
        Err(panic) => failure = failure.or(Some(panic)),
    }

    let Transcript { text: transcript, arrows, .. } = transcript;
    Ok(Played { transcript, arrows, failure })
}

/// The reason why a story ends early.
enum Stop {
    /// The script contains an impossible instruction.
    Impossible(&'static str),
    /// The observer has seen enough.
    Requested,
}

struct Play<'a> {
    script: &'a Script,
    watch: &'a mut Watch<'a>,
    sim: Simulator<Stack>,
    invariants: Invariants,
    instances: BTreeMap<NodeId, Instance>,
    wire: Rc<RefCell<Wire>>,
    /// The place after the last event.
    place: Place,
    /// The remaining lines that have an exact place.
    interruptions: VecDeque<(Place, &'a Timed)>,
    /// The nodes that the reader has killed or restarted.
    taken_over: BTreeSet<NodeId>,
    /// The last ticket of each node for each lock.
    tickets: BTreeMap<(NodeId, tokenring::LockName), u64>,
    last_ticket: u64,
    /// For each ticket of a requested lock, how long the lock will be kept.
    keeps: BTreeMap<u64, Duration>,
    /// Nodes that have left, with the end of their processes.
    leaving: BTreeMap<NodeId, Time>,
    /// For each node whose process has ended, when the others notice that.
    gone: BTreeMap<NodeId, Time>,
    transcript: &'a mut Transcript,
    failure: &'a mut Option<Failure>,
}

impl<'a> Play<'a> {
    fn new(
        script: &'a Script,
        transcript: &'a mut Transcript,
        failure: &'a mut Option<Failure>,
        watch: &'a mut Watch<'a>,
    ) -> Self {
        let settings = Settings {
            batch_max: Duration::from_nanos(1),
            lateness_max: Duration::ZERO,
            mutation: script.mutation,
            ..Settings::default()
        };
        let ring = if script.open { Some(vec![0]) } else { closed_ring(&script.next) };
        let mut sim = Simulator::<Stack>::new(Dice::new(1), settings);
        let wire = Wire::attach(script, &mut sim.network);

        let interruptions = script.timeline.iter().filter_map(|line| Some((line.place?, line)));

        let mut play = Self {
            script,
            watch,
            sim,
            invariants: Invariants::new(ring, TURN),
            instances: BTreeMap::new(),
            wire,
            place: Place::start_of(Time::ZERO),
            interruptions: interruptions.collect(),
            taken_over: BTreeSet::new(),
            tickets: BTreeMap::new(),
            last_ticket: 0,
            keeps: BTreeMap::new(),
            leaving: BTreeMap::new(),
            gone: BTreeMap::new(),
            transcript,
            failure,
        };
        for (index, name) in script.nodes.iter().enumerate() {
            let config = config(script, index, rules::current(InstanceId(index as u128 + 1)));
            play.instances.insert(name.id(), Instance::with(&config));
            play.sim.add(name.id(), Stack::new(config), Clock::default(), Time::ZERO);
        }
        for name in &script.nodes {
            for peer in play.others(name.id()) {
                play.sim.input(name.id(), Input::LinkUp(peer));
            }
        }
        if let Some(starter) = script.starter {
            play.sim.command(starter, stack::Command::Start);
        }
        play
    }

    fn others(&self, node: NodeId) -> Vec<NodeId> {
        let ids = self.script.nodes.iter().map(Name::id);
        ids.filter(|other| *other != node && !self.gone.contains_key(other)).collect()
    }

    fn play(mut self) -> Result<(), Stop> {
        for line in self.script.timeline.iter().filter(|line| line.place.is_none()) {
            self.run(line.at)?;
            self.perform(line)?;
        }
        self.run(self.script.until)?;

        let _ = (self.watch)(Observation::Done);
        Ok(())
    }

    /// Processes all steps up to `limit`, and the lines that interrupt them.
    fn run(&mut self, limit: Time) -> Result<(), Stop> {
        while let Some(&(place, line)) = self.interruptions.front()
            && self.reach(place, limit)?
        {
            self.interruptions.pop_front();
            self.perform(line)?;
        }
        self.run_steps(limit, None)
    }

    /// Processes the steps before a place, but none after `limit`. Returns whether it has got there.
    fn reach(&mut self, place: Place, limit: Time) -> Result<bool, Stop> {
        if place.millisecond > limit {
            return Ok(false);
        }

        let start = Place::start_of(place.millisecond);
        if self.place < start {
            self.run_steps(just_before(start.millisecond), None)?;
            self.sim.advance_to(start.millisecond);
            self.place = start;
        }

        // The millisecond may have fewer events than the place counts, for example without a rule.
        let last = just_before(place.end());
        self.run_steps(limit.min(last), Some(place))?;
        Ok(self.place >= place || limit >= last)
    }

    /// Processes the steps up to `limit`, or until the run is at `goal`.
    fn run_steps(&mut self, limit: Time, goal: Option<Place>) -> Result<(), Stop> {
        while goal.is_none_or(|goal| self.place < goal) {
            let next = self.leaving.iter().min_by_key(|(_, at)| **at);
            let next = next.map(|(node, at)| (*node, *at)).filter(|(_, at)| *at <= limit);
            if self.step(next.map_or(limit, |(_, at)| at))? {
                continue;
            }

            let Some((node, _)) = next else { break };
            self.leaving.remove(&node);
            self.sim.stop(node);
            self.report_end(node);
        }
        Ok(())
    }

    fn step(&mut self, limit: Time) -> Result<bool, Stop> {
        let Some(step) = self.sim.step_until(limit) else { return Ok(false) };
        let (node, ended) = (step.node, step.ended.is_some());
        let parcels = self.wire.borrow_mut().take_parcels();

        let violation = match self.failure {
            None => self.invariants.check(self.instances[&node], &step).err(),
            Some(_) => None,
        };
        let seen = Observation::Step {
            step: &step,
            place: self.place.pass(step.time),
            parcels: &parcels,
            violation: violation.as_ref(),
        };
        let next = (self.watch)(seen);

        if let Input::Message { from, message } = &step.input {
            self.transcript.arrive(*from, step.node, message, step.time);
        }
        if step.time >= self.script.from {
            TranscriptWriter::new(self.script, &step, parcels).write(self.transcript);
        }
        if let Some(violation) = violation {
            let name = self.script.nodes.name(violation.node);
            *self.failure = Some(Failure::Violation { violation, name });
        }
        if next.is_break() {
            return Err(Stop::Requested);
        }

        for event in step.events().cloned().collect::<Vec<_>>() {
            if event == stack::Event::LeaveDone {
                self.leaving.insert(node, self.sim.now() + LINGER);
            } else if let stack::Event::Lock(tokenring::Event::Granted { lock, ticket, .. }) = event
                && let Some(span) = self.keeps.remove(&ticket)
            {
                self.sim.command_at(self.sim.now() + span, node, unlock(lock, ticket));
            }
        }
        if ended {
            let (now, name) = (clock(self.sim.now()), self.script.nodes.name(node));
            let _ = writeln!(self.transcript, "{now} ~ {name} stops");
            self.report_end(node);
        }
        Ok(true)
    }

    fn perform(&mut self, line: &Timed) -> Result<(), Stop> {
        if self.is_obsolete(&line.action) {
            return Ok(());
        }

        let now = self.sim.now();
        if now >= self.script.from {
            self.announce(line);
        }

        // A command counts as an event when its node takes the step.
        let is_command = matches!(line.action, Action::Command(..));
        let place =
            if is_command { self.place.max(Place::start_of(now)) } else { self.place.pass(now) };
        let _ = (self.watch)(Observation::Line { line, place });

        match &line.action {
            Action::Command(node, Command::Status) => self.write_status(*node)?,
            Action::Command(node, command) => {
                let command = self.command(*node, command)?;
                self.schedule(line, |sim| sim.command(*node, command));
            }
            Action::Pause(node, span) => self.schedule(line, |sim| sim.pause_at(now, *node, *span)),
            Action::Crash(node) => {
                self.sim.crash(*node);
                self.report_end(*node);
            }
            Action::CannotSave(node) => self.sim.plan_crash(*node, CrashPoint::FailedSave),
            Action::Restart { node, .. } if self.sim.runs(*node) => {
                return Err(Stop::Impossible("a node can restart only after it has crashed"));
            }
            Action::Restart { node, keeps_disk } => self.restart(line, *node, *keeps_disk),
            Action::Fault(..) | Action::Drop(_) => {}
        }

        if let Action::Crash(node) | Action::Restart { node, .. } = line.action
            && line.by_reader.is_some()
        {
            self.taken_over.insert(node);
        }
        Ok(())
    }

    /// Whether the reader has made a line impossible, by killing or restarting its node.
    fn is_obsolete(&self, action: &Action) -> bool {
        match action {
            Action::Restart { node, .. } => self.taken_over.contains(node) && self.sim.runs(*node),
            Action::Command(node, Command::Status) => {
                self.taken_over.contains(node) && !self.sim.runs(*node)
            }
            _ => false,
        }
    }

    /// Schedules the event of a line. A line with an exact place goes before the rest of its millisecond.
    fn schedule(&mut self, line: &Timed, schedule: impl FnOnce(&mut Simulator<Stack>)) {
        if line.place.is_some() { self.sim.urgently(schedule) } else { schedule(&mut self.sim) }
    }

    fn announce(&mut self, line: &Timed) {
        let (now, text) = (clock(line.at), &line.text);
        let _ = match (&line.action, text.split_once(": ")) {
            (Action::Command(_, Command::Status), _) => Ok(()),
            (Action::Command(..), Some((name, text))) => {
                writeln!(self.transcript, "{now} {name} ? {text}")
            }
            (Action::Drop(name), _) if !self.wire.borrow().has_dropped(name) => {
                writeln!(self.transcript, "{now} ~ {text} (no such message is on its way)")
            }
            _ => writeln!(self.transcript, "{now} ~ {text}"),
        };
    }

    fn command(&mut self, node: NodeId, command: &Command) -> Result<stack::Command, Stop> {
        self.last_ticket += 1;
        let ticket = self.last_ticket;
        Ok(match command {
            Command::Start => stack::Command::Start,
            Command::Leave => stack::Command::Leave,
            Command::Lock(lock, access, wait, keep) => {
                self.tickets.insert((node, lock.clone()), ticket);
                self.keeps.extend(keep.map(|span| (ticket, span)));
                acquire(lock.clone(), ticket, *access, *wait)
            }
            Command::Unlock(lock) => {
                let why = Stop::Impossible("a node cannot unlock a lock that it has not requested");
                unlock(lock.clone(), *self.tickets.get(&(node, lock.clone())).ok_or(why)?)
            }
            Command::Send(text) => {
                let payload = text.clone().into();
                stack::Command::Order(multicast::Command::Send { ticket, payload })
            }
            Command::Publish(text) => {
                let (topic, payload) = (gossip::Topic::default(), text.clone().into());
                stack::Command::Gossip(gossip::Command::Publish { ticket, topic, payload })
            }
            Command::Force(dead) => stack::Command::Force(dead.clone()),
            Command::Status => unreachable!("the story prints a status without asking the node"),
        })
    }

    fn write_status(&mut self, node: NodeId) -> Result<(), Stop> {
        let (now, name) = (clock(self.sim.now()), self.script.nodes.name(node));
        let machine = self.sim.machine(node).ok_or(Stop::Impossible("this node is not running"))?;
        for line in status(self.script, &machine.status()) {
            let _ = writeln!(self.transcript, "{now} {name} = {line}");
        }
        Ok(())
    }

    fn restart(&mut self, line: &Timed, node: NodeId, keeps_disk: bool) {
        let instance = InstanceId(self.instances[&node].id.0 + 100);
        let config = config(self.script, self.script.position(node), instance);
        self.instances.insert(node, Instance::with(&config));
        self.schedule(line, |sim| sim.restart(node, Stack::new(config), keeps_disk));

        // New links open only after the others have noticed the end of the old ones.
        let at = self.gone.remove(&node).unwrap_or(Time::ZERO);
        for peer in self.others(node) {
            self.sim.input_at(at, peer, Input::LinkUp(node));
            self.sim.input_at(at, node, Input::LinkUp(peer));
        }
    }

    /// Lets the other nodes notice the end of a node.
    fn report_end(&mut self, node: NodeId) {
        let _ = (self.watch)(Observation::End { time: self.sim.now(), node });

        let at = self.sim.now() + self.script.latency;
        self.gone.insert(node, at);
        for peer in self.others(node) {
            self.sim.input_at(at, peer, Input::LinkDown(node));
        }
    }
}

fn just_before(time: Time) -> Time {
    Time::from_nanos(time.as_nanos().saturating_sub(1))
}

fn config(script: &Script, index: usize, life: InstanceId) -> stack::Config {
    let name = script.nodes[index].clone();
    let has = |part| script.parts.contains(part);
    let neighbors = script.neighbors.as_ref().map_or(gossip::Neighbors::AllLinks, |pairs| {
        let own = pairs.iter().filter(|(from, _)| *from == name.id());
        gossip::Neighbors::Listed(own.map(|(_, to)| *to).collect())
    });
    let bootstrap = bootstrap::Config {
        name: name.clone(),
        life,
        list: if script.open { vec![name.clone()] } else { script.nodes.clone() },
        next: (!script.open).then(|| script.nodes[script.next[index]].clone()),
        trigger: bootstrap::Trigger::Command,
        mode: script.mode,
        lease: LEASE,
        first_view: 1,
        open: script.open,
    };
    let change = change::Config {
        name: name.clone(),
        life,
        next: bootstrap.next.clone(),
        grace: ms(500),
        patience: ms(1000),
        repeat: ms(200),
        evict_slow: None,
    };
    let group = stack::GroupConfig {
        founding: bootstrap,
        change,
        lock: has("lock").then(|| lock_config(name.id())),
        order: has("order").then(|| order_config(name.id())),
    };
    let gossip = gossip::Config {
        name: name.clone(),
        life,
        neighbors,
        strategy: script.strategy,
        rumor_bytes_max: 1000,
        piece_bytes: 1000,
        retention_age: Duration::from_hours(1),
        retention_bytes: 100_000,
        round: ms(50),
        anti_entropy: ms(1000),
        origins_max: 100,
    };
    let detector = detector::Config { heartbeat: ms(500), suspect_min: ms(1500) };
    let (group, gossip) = (Some(group), has("gossip").then_some(gossip));
    stack::Config { name, life, detector, group, gossip }
}

fn lock_config(me: NodeId) -> tokenring::Config {
    tokenring::Config {
        me,
        hold: ms(100),
        turn: TURN,
        waiters_max: 100,
        locks_max: 100,
        repeat: ms(200),
        try_timeout: ms(1000),
        idle: None,
    }
}

fn order_config(me: NodeId) -> multicast::Config {
    multicast::Config {
        me,
        message_bytes_max: 1000,
        fragment_bytes: 1000,
        unstable_bytes_max: 100_000,
        unread_bytes_max: 100_000,
        history_messages_max: 100,
        history_bytes_max: 100_000,
        heartbeat: ms(200),
        // All members send their clocks to each other, as in Lamport's paper.
        near: Duration::ZERO,
        repeat: ms(200),
        durable: false,
        snapshots: false,
    }
}
