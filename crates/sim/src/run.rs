//! A run: a scenario's faults, the recovery after them, and an idle period at the end.
//!
//! Safety is checked after every step. After the faults, all goals must be reached within the
//! scenario's patience. Then the group must stop sending, except for heartbeats.

mod instances;
mod links;
mod operator;
mod outcome;

use crate::{
    dice::Dice,
    fault::Fault,
    goal::{EMPTIED, Goals, Open, is_background},
    invariant::{Invariants, Seen, Violation, Who},
    limits,
    network::Partition,
    scenario::{NodePlan, Outage, Scenario, Split},
    sim::{Simulator, Step},
    system::SystemUnderTest,
    work::{Agenda, Application},
};
use core::time::Duration;
use links::Links;
use operator::Operator;
pub use outcome::{Failure, Report};
use roundelay_core::{
    gossip,
    id::{InstanceId, NodeId},
    multicast::{Command, Multicast},
    node,
    protocol::{Effect, Input},
    time::Time,
    view::View,
};
use std::collections::{BTreeMap, BTreeSet};

/// A run with more steps does not end by itself.
const STEPS_MAX: u64 = 2_000_000;
/// The largest group with this limit. In larger ones, all nodes talk to each other, so the limit
/// grows with the square of their number.
const STEPS_MAX_NODES: u64 = 7;
/// A node's buffers are measured after this number of steps. That costs more than a step.
const MEASURE: u64 = 64;
/// The goals are checked at this interval.
const LOOK: Duration = Duration::from_millis(50);
/// After all goals are reached, a group may go on sending for at least this time, by its slowest
/// clock.
const SETTLE: Duration = Duration::from_secs(8);
/// Gossip gives up missing rumors after this number of comparisons, with a reserve of one.
const COMPARISONS: u32 = 7;
/// The same if gossip drops rumors: then each node gives up the missing ones separately.
const FORGET: Duration = Duration::from_secs(45);
/// The length of the idle period.
const QUIET: Duration = Duration::from_secs(5);

/// Runs a scenario. `watch` receives every step after its check, including a last one that fails.
pub fn run<P: SystemUnderTest>(
    scenario: &Scenario,
    watch: &mut dyn FnMut(&Step<'_, P>),
) -> Result<Report, Failure> {
    let mut run = Run::<P>::new(scenario);
    let healed = Time::ZERO + scenario.fault_time;
    run.advance(healed, watch)?;
    run.sim.heal();
    let (calm, healing) = run.reach(watch)?;
    let settled = calm + settling_time(scenario);
    run.advance(settled, watch)?;
    run.quiet = true;
    run.advance(settled + QUIET, watch)?;
    run.expect_nothing_left()?;
    run.say_once_more(watch)?;
    if scenario.has_operator()
        && !run.stuck
        && !Operator::new(scenario, &mut run.sim, watch).run()?
    {
        run.goals.count_stuck();
    }
    Ok(Report {
        hash: run.sim.trace_hash(),
        steps: run.sim.steps(),
        time: run.sim.now().since(Time::ZERO),
        healing,
        counts: *run.goals.counts(),
        faults: run.sim.tally(),
    })
}

/// Returns how long the group may go on sending after all goals are reached.
///
/// A node that lacks the record of an origin holds back the origin's rumors. It delivers and
/// reports them when five comparisons with neighbours have not brought the record. Its clock may be
/// slow.
fn settling_time(scenario: &Scenario) -> Duration {
    let limit = |node: &NodePlan| {
        let period =
            node.config.gossip.as_ref().map_or(Duration::ZERO, |gossip| gossip.anti_entropy);
        node.clock.true_span((period * COMPARISONS).max(SETTLE))
    };
    let longest = scenario.nodes.iter().map(limit).max().unwrap_or(SETTLE);
    if scenario.gossip_retains() { longest } else { longest.max(FORGET) }
}

struct Run<'a, P: SystemUnderTest> {
    scenario: &'a Scenario,
    sim: Simulator<P>,
    /// The random stream of each node's surroundings.
    dice: BTreeMap<NodeId, Dice>,
    invariants: Invariants,
    goals: Goals,
    applications: BTreeMap<NodeId, Application>,
    instances: BTreeMap<NodeId, InstanceId>,
    /// Nodes that have restarted.
    came_back: BTreeSet<NodeId>,
    /// Planned events, ordered by their time, then by their number.
    controls: BTreeMap<(Time, u64), Control>,
    controls_made: u64,
    /// The end of all planned events.
    planned_until: Time,
    /// Whether only background messages are allowed.
    quiet: bool,
    /// Whether the group has stopped for good, as specified.
    stuck: bool,
    /// Nodes that will crash at the next opportunity.
    crashing: BTreeSet<NodeId>,
    /// Instances that were asked to leave.
    leavers: BTreeSet<Who>,
    /// The number of nodes that crashed before the group existed.
    crashed_early: usize,
    /// The number of steps since a node was measured.
    unmeasured: u64,
    /// For each node, the unread bytes at the beginning of its last view, and its smallest view so
    /// far.
    views: BTreeMap<NodeId, (usize, usize)>,
    /// The links of nodes that join a gossip network.
    links: Links,
    /// The limit for the steps of this run.
    steps_max: u64,
}

/// An event that affects a node from outside.
#[derive(Clone, Copy, Debug)]
enum Control {
    /// The application of this instance leaves the group.
    Leave(Who),
    /// The process of this instance ends.
    Stop(Who),
    /// A node crashes, now or at the next opportunity.
    Crash(Outage),
    /// All nodes lose power; this is the index of the power cut.
    PowerCut(usize),
    /// A node restarts, with or without its disk.
    Restart(NodeId, bool),
    /// A peer notices that a node is gone.
    Notice { peer: NodeId, gone: NodeId },
    /// A node dials another one in a gossip network.
    Dial { from: NodeId, to: NodeId },
    /// A link breaks in a gossip network.
    Break { from: NodeId, to: NodeId },
}

/// The consequences of a step, which follow after it.
#[derive(Default)]
struct Aftermath {
    agenda: Agenda,
    /// Events about the links of gossip.
    links: Vec<gossip::Event>,
    has_started: bool,
    has_left: bool,
}

impl<'a, P: SystemUnderTest> Run<'a, P> {
    fn new(scenario: &'a Scenario) -> Self {
        let mut dice = Dice::new(!scenario.seed);
        let mut sim = Simulator::new(dice.split(), scenario.settings);
        scenario.fault_plan.apply(sim.network());
        for node in &scenario.nodes {
            sim.add(node.id(), P::new(node.config.clone()), node.clock, node.start);
        }
        let application = |node: &NodePlan| {
            (node.id(), Application::new(scenario.name(node.id()), node.plan.clone()))
        };
        let pairs = (scenario.nodes.len() as u64).pow(2);
        let mut run = Self {
            scenario,
            sim,
            dice: scenario.nodes.iter().map(|node| (node.id(), dice.split())).collect(),
            invariants: Invariants::new(scenario.ring.clone(), scenario.turn()),
            goals: Goals::default(),
            applications: scenario.nodes.iter().map(application).collect(),
            instances: scenario.nodes.iter().map(|n| (n.id(), n.config.life)).collect(),
            came_back: BTreeSet::new(),
            controls: BTreeMap::new(),
            controls_made: 0,
            planned_until: Time::ZERO + scenario.fault_time,
            quiet: false,
            stuck: false,
            crashing: BTreeSet::new(),
            leavers: BTreeSet::new(),
            crashed_early: 0,
            unmeasured: 0,
            views: BTreeMap::new(),
            links: Links::default(),
            steps_max: STEPS_MAX * (pairs / STEPS_MAX_NODES.pow(2)).max(1),
        };
        run.plan_faults();
        run
    }

    fn plan_faults(&mut self) {
        let fault_plan = &self.scenario.fault_plan;
        for blackout in &fault_plan.blackouts {
            if let Some(at) = blackout.told_down {
                self.hint(at, blackout.cut.from, Input::LinkDown(blackout.cut.to));
            }
            if let Some(at) = blackout.told_up {
                self.hint(at, blackout.cut.from, Input::LinkUp(blackout.cut.to));
            }
        }
        for split in &fault_plan.splits {
            self.plan_hints(split);
        }
        for pause in &fault_plan.pauses {
            self.planned_until = self.planned_until.max(pause.at + pause.span);
            self.sim.pause_at(pause.at, pause.node, pause.span);
        }
        for outage in &fault_plan.outages {
            self.control(outage.at, Control::Crash(*outage));
        }
        for (number, cut) in fault_plan.power_cuts.iter().enumerate() {
            self.control(cut.at, Control::PowerCut(number));
        }
    }

    /// Plans the reports about links that a partition interrupts.
    fn plan_hints(&mut self, split: &Split) {
        let Some(lag) = split.told else { return };
        let Partition { shape, since, until } = &split.partition;
        let nodes = self.scenario.nodes.iter().map(NodePlan::id);
        for (from, to) in nodes.clone().flat_map(|from| nodes.clone().map(move |to| (from, to))) {
            if from != to && shape.separates(from, to) {
                self.hint(*since + lag, from, Input::LinkDown(to));
                self.hint(*until + lag, from, Input::LinkUp(to));
            }
        }
    }

    /// Plans a report about a link. In a gossip network with joining, the link breaks instead, and
    /// is dialled again.
    fn hint(&mut self, at: Time, node: NodeId, hint: roundelay_core::InputOf<P>) {
        if self.scenario.joined {
            if let Input::LinkDown(peer) = hint {
                self.control(at, Control::Break { from: node, to: peer });
            }
            return;
        }
        self.planned_until = self.planned_until.max(at);
        self.sim.input_at(at, node, hint);
    }

    fn control(&mut self, at: Time, control: Control) {
        self.planned_until = self.planned_until.max(at);
        self.control_in_vain(at, control);
    }

    /// Plans an event that the run does not wait for, because it may repeat forever.
    fn control_in_vain(&mut self, at: Time, control: Control) {
        self.controls_made += 1;
        self.controls.insert((at, self.controls_made), control);
    }

    /// Runs until all goals are reached. Returns the time, and the duration since the last planned
    /// event.
    fn reach(&mut self, watch: &mut dyn FnMut(&Step<'_, P>)) -> Result<(Time, Duration), Failure> {
        loop {
            let now = self.sim.now();
            if now >= self.planned_until {
                let mut open = self.goals.open(self.scenario, &self.running());
                if open.is_empty() {
                    open = self.open_members();
                }
                if open.is_empty() {
                    return Ok((now, now.since(self.planned_until)));
                }
                if now.since(self.planned_until) > self.scenario.patience {
                    let record = |node| self.sim.disk(node).record();
                    let stuck = self.goals.is_stuck(&self.running(), record);
                    self.stuck = stuck && self.may_stand_still();
                    if self.stuck {
                        self.goals.count_stuck();
                        return Ok((now, now.since(self.planned_until)));
                    }
                    return Err(Failure::Unreached(open));
                }
            }
            self.advance(now + LOOK, watch)?;
        }
    }

    /// Whether the group may have stopped for good. That requires a lost disk, or that the last
    /// member left while the others were cut off.
    fn may_stand_still(&self) -> bool {
        self.sim.tally().of(Fault::RestartWithoutDisk) > 0 || self.goals.is_abandoned()
    }

    fn running(&self) -> Vec<Who> {
        self.sim.running().map(|(node, _)| Who { node, life: self.instances[&node] }).collect()
    }

    /// Checks that idle nodes have empty buffers.
    fn expect_nothing_left(&self) -> Result<(), Failure> {
        if self.stuck {
            return Ok(());
        }
        let calm = self.came_back.is_empty();
        let left = |(id, machine): (_, &P)| {
            limits::leftovers(self.scenario, id, &machine.node().status(), calm)
        };
        let left = self.sim.running().flat_map(left).map(|what| EMPTIED.open(what));
        let left: Vec<Open> = left.collect();
        if left.is_empty() { Ok(()) } else { Err(Failure::Unreached(left)) }
    }

    /// Processes all steps up to `limit`, and the planned events between them.
    fn advance(&mut self, limit: Time, watch: &mut dyn FnMut(&Step<'_, P>)) -> Result<(), Failure> {
        loop {
            let next = self.controls.keys().next().copied().filter(|(time, _)| *time <= limit);
            let until = next.map_or(limit, |(time, _)| time);
            if self.advance_one(until, watch)? {
                continue;
            }
            let Some(control) = next.and_then(|key| self.controls.remove(&key)) else {
                return Ok(());
            };
            self.apply(control);
        }
    }

    fn advance_one(
        &mut self,
        until: Time,
        watch: &mut dyn FnMut(&Step<'_, P>),
    ) -> Result<bool, Failure> {
        let Some(step) = self.sim.step_until(until) else { return Ok(false) };
        watch(&step);
        let node = step.node;
        let who = Who { node, life: self.instances[&node] };
        let name = || self.scenario.name(node).into();
        self.invariants
            .check(who, &step)
            .and_then(|()| measure(self.scenario, &mut self.unmeasured, &mut self.views, &step))
            .map_err(|violation| Failure::Violation { violation, name: name() })?;
        self.goals.see(who, &Seen::Input(&step.input));
        for effect in step.effects {
            self.goals.see(who, &Seen::Effect(effect));
        }
        if self.quiet
            && let Some(message) = disturbance(&step, self.scenario, self.stuck)
        {
            return Err(Failure::Restless { time: step.time, name: name(), message });
        }
        if step.ended.is_some() {
            self.on_end_in_step(node);
        } else {
            let application = self.applications.get_mut(&node).expect("one for each node");
            let aftermath = react(application, &step);
            self.follow(node, aftermath);
        }
        if self.sim.steps() > self.steps_max { Err(Failure::Busy) } else { Ok(true) }
    }

    fn follow(&mut self, node: NodeId, aftermath: Aftermath) {
        let now = self.sim.now();
        for (after, command) in aftermath.agenda {
            self.planned_until = self.planned_until.max(now + after);
            if command == node::Command::Leave {
                let life = self.instances[&node];
                self.control(now + after, Control::Leave(Who { node, life }));
            } else {
                self.sim.command_at(now + after, node, command);
            }
        }
        if aftermath.has_started {
            if self.scenario.joined { self.join(node) } else { self.link(node) }
        }
        for event in aftermath.links {
            self.on_link_event(node, event);
        }
        if aftermath.has_left && !self.scenario.all_leave {
            // The process sends its remaining messages before it ends.
            let dice = self.dice_of(node);
            let linger = dice.span(Duration::from_millis(1), Duration::from_millis(500));
            let life = self.instances[&node];
            self.control(now + linger, Control::Stop(Who { node, life }));
        }
    }
}

/// Measures a node's buffers after some requests, and at regular intervals.
fn measure<P: SystemUnderTest>(
    scenario: &Scenario,
    unmeasured: &mut u64,
    views: &mut BTreeMap<NodeId, (usize, usize)>,
    step: &Step<'_, P>,
) -> Result<(), Violation> {
    *unmeasured += 1;
    if step.effects.iter().any(|e| matches!(e, Effect::Emit(node::Event::View { .. }))) {
        let order = step.machine.node().order().map(Multicast::status);
        let members = step.machine.node().view().map_or(usize::MAX, View::len);
        let fewest = views.get(&step.node).map_or(members, |(_, before)| members.min(*before));
        views.insert(step.node, (order.map_or(0, |status| status.unread_bytes), fewest));
    }
    let more = matches!(step.input, Input::Command(node::Command::Order(Command::Send { .. })));
    if *unmeasured < MEASURE && !more {
        return Ok(());
    }
    *unmeasured = 0;
    let plan = scenario.nodes.iter().find(|plan| plan.id() == step.node);
    let config = &plan.expect("a node of the scenario").config;
    let view = views.get(&step.node).copied().unwrap_or((0, 1));
    limits::check(step.node, step.time, config, &step.machine.node().status(), view)
}

/// Returns all nodes except this one.
fn others(scenario: &Scenario, node: NodeId) -> impl Iterator<Item = NodeId> {
    scenario.nodes.iter().map(NodePlan::id).filter(move |other| *other != node)
}

/// Returns the application's reaction to a step.
fn react<P: SystemUnderTest>(application: &mut Application, step: &Step<'_, P>) -> Aftermath {
    let mut aftermath = Aftermath::default();
    if let Input::Start(_) = step.input {
        aftermath.agenda = application.on_start();
        aftermath.has_started = true;
    }
    for effect in step.effects {
        if let Effect::Emit(node::Event::Gossip(event)) = effect
            && !matches!(event, gossip::Event::Heard(_) | gossip::Event::InOrder { .. })
        {
            aftermath.links.push(event.clone());
        }
        if let Effect::Emit(event) = effect {
            aftermath.agenda.append(&mut application.on_event(event, step.time));
            aftermath.has_left |= *event == node::Event::LeaveDone;
        }
    }
    aftermath
}

/// Returns the first message of a step that an idle group must not send.
fn disturbance<P: SystemUnderTest>(
    step: &Step<'_, P>,
    scenario: &Scenario,
    stuck: bool,
) -> Option<String> {
    step.effects.iter().find_map(|effect| match effect {
        Effect::Send { message, .. } if !is_background(message, scenario, stuck) => {
            Some(format!("{message:?}"))
        }
        _ => None,
    })
}
