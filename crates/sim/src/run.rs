//! A run: a scenario's faults, the recovery after them, and an idle period at the end.
//!
//! Safety is checked after every step. After the faults, all goals must be reached within the
//! scenario's patience. Then the group must stop sending, except for heartbeats.

mod fleet;
mod instances;
mod leaving;
mod links;
mod operator;
mod outcome;
mod progress;
mod values;

use crate::{
    clients::Clients,
    dice::{Dice, ms},
    excuse::{Excuse, Excuses},
    goal::{EMPTIED, Goals, Unmet, is_background},
    invariant::{Branches, Instance, Invariants, Seen},
    limits::{self, Meter},
    network::Partition,
    queue::Queue,
    scenario::{Intervention, NodePlan, Outage, Scenario, Split},
    sim::{Simulator, Step},
    system::SystemUnderTest,
    work::Application,
};
use core::time::Duration;
use links::Links;
use operator::Operator;
pub use outcome::{Failure, Report};
use roundelay_core::{
    change, gossip, holds, id::NodeId, protocol::Input, roles, stack, time::Time,
};
use std::collections::{BTreeMap, BTreeSet};
use values::Values;

/// A run with more steps than this counts as endless.
const STEPS_MAX: u64 = 2_000_000;
/// [`STEPS_MAX`] applies up to this number of nodes. All nodes talk to each other, so the limit of
/// larger groups grows with the square of their size.
const STEPS_MAX_NODES: u64 = 7;
/// The goals are checked at this interval.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// After all goals are reached, a group may go on sending for at least this time, by its slowest
/// clock.
const SETTLE: Duration = Duration::from_secs(8);
/// Gossip gives up missing rumors after this many rounds of anti-entropy, including a spare one.
const ANTI_ENTROPY_ROUNDS: u32 = 7;
/// The settling time if gossip drops rumors: each node then gives up the missing ones separately.
const SETTLE_WITH_DROPS: Duration = Duration::from_secs(45);
/// The length of the idle period.
const QUIET: Duration = Duration::from_secs(5);

/// Runs a scenario. `watch` receives every step after its check, including a last one that fails.
pub fn run<P: SystemUnderTest>(
    scenario: &Scenario,
    watch: &mut dyn FnMut(&Step<'_, P>),
) -> Result<Report, Failure> {
    let mut run = Run::new(scenario, watch);
    run.advance(Time::ZERO + scenario.fault_time)?;
    run.sim.heal();
    let healing = run.recover()?;
    if run.standstill.is_none() {
        run.overcome_incidents()?;
    }

    // The observers of a group that has stopped for good go on volunteering.
    if run.standstill.is_none() || scenario.fleet.is_none() {
        run.expect_silence()?;
    }

    if run.standstill.is_none() {
        if scenario.has_operator() {
            run.standstill = Operator::new(&mut run).run()?;
        } else if scenario.fault_plan.drills {
            Operator::new(&mut run).drill()?;
        }
    }
    Ok(run.report(healing))
}

/// Returns how long the group may go on sending after all goals are reached.
///
/// A node holds back the rumors of an origin whose record is missing. It delivers them after five
/// rounds of anti-entropy have not brought the record. Its clock may be slow.
fn settling_time(scenario: &Scenario) -> Duration {
    let limit = |node: &NodePlan| {
        let period =
            node.config.gossip.as_ref().map(|gossip| gossip.anti_entropy * ANTI_ENTROPY_ROUNDS);
        node.clock.true_span(period.unwrap_or_default().max(SETTLE))
    };
    let longest = scenario.nodes.iter().map(limit).max().unwrap_or(SETTLE);
    if scenario.gossip_retains() { longest } else { longest.max(SETTLE_WITH_DROPS) }
}

struct Run<'a, P: SystemUnderTest> {
    scenario: &'a Scenario,
    watch: &'a mut dyn FnMut(&Step<'_, P>),
    sim: Simulator<P>,
    /// The random stream for everything around each node.
    dice: BTreeMap<NodeId, Dice>,
    branches: Branches,
    /// The values, if the applications set any.
    values: Option<Values>,
    excuses: Excuses,
    /// The number of crashes that were due, and have not ended an instance so far.
    missed_crashes: usize,
    goals: Goals,
    applications: BTreeMap<NodeId, Application>,
    clients: Clients<'a>,
    instances: BTreeMap<NodeId, Instance>,
    /// Nodes that have restarted.
    restarted: BTreeSet<NodeId>,
    /// Planned events.
    controls: Queue<Time, Control>,
    /// The end of all planned events.
    planned_until: Time,
    /// Whether only background messages are allowed.
    quiet: bool,
    /// The reason, if the group has stopped for good.
    standstill: Option<Excuse>,
    /// Whether the incidents of a fleet have begun. They decide which machines run.
    has_incidents: bool,
    /// Earlier instances whose disks their nodes still have.
    inherited: BTreeSet<Instance>,
    /// Instances that were asked to leave.
    leavers: BTreeSet<Instance>,
    /// Those of them whose hand-over has ended.
    departed: BTreeSet<Instance>,
    meter: Meter,
    /// The links of nodes that join a gossip network.
    links: Links,
    steps_max: u64,
}

/// An event that affects a node from outside.
#[derive(Clone, Copy, Debug)]
enum Control {
    /// The application of this instance leaves the group.
    Leave(Instance),
    /// This instance has handed over its place, or gives that up.
    Depart(Instance),
    /// This instance must have left by that time.
    LimitLeave(Instance, Time),
    /// The process of this instance ends.
    Stop(Instance),
    /// A node crashes, now or at the next opportunity.
    Crash(Outage),
    /// All nodes lose power; this is the index of the power cut.
    PowerCut(usize),
    /// A node restarts, with or without its disk.
    Restart(NodeId, bool),
    /// The operator of a fleet acts.
    Intervene(Intervention),
    /// A peer notices that a node is gone.
    Notice { peer: NodeId, gone: NodeId },
    /// A node dials another one in a gossip network.
    Dial { from: NodeId, to: NodeId },
    /// A newcomer has waited long enough for the group of its contact.
    Search { node: NodeId, contact: NodeId },
    /// A link breaks in a gossip network.
    Break { from: NodeId, to: NodeId },
}

impl<'a, P: SystemUnderTest> Run<'a, P> {
    fn new(scenario: &'a Scenario, watch: &'a mut dyn FnMut(&Step<'_, P>)) -> Self {
        let mut dice = Dice::new(!scenario.seed);
        let mut sim = Simulator::new(dice.split(), scenario.settings);
        scenario.fault_plan.apply(&mut sim.network);
        for node in &scenario.nodes {
            sim.add_stack(node.config.clone(), node.clock, node.start);
        }
        let application = |node: &NodePlan| {
            (node.id(), Application::new(scenario.name(node.id()), node.plan.clone()))
        };
        let pairs = (scenario.nodes.len() as u64).pow(2);
        // All goals would count as reached while no node runs yet.
        let starts = scenario.nodes.iter().map(|node| node.start);
        let planned_until = starts.fold(Time::ZERO + scenario.fault_time, Time::max);

        let mut invariants = Invariants::new(scenario.ring.clone(), scenario.turn());
        for observer in scenario.nodes.iter().filter(|node| node.config.group.is_none()) {
            invariants.add_observer(observer.id());
        }

        let mut run = Self {
            scenario,
            watch,
            sim,
            dice: scenario.ids().map(|node| (node, dice.split())).collect(),
            branches: Branches::new(invariants),
            values: scenario.has_values().then(Values::default),
            excuses: Excuses::default(),
            missed_crashes: 0,
            goals: Goals::default(),
            applications: scenario.nodes.iter().map(application).collect(),
            clients: Clients::new(scenario),
            instances: scenario.nodes.iter().map(|node| (node.id(), node.who())).collect(),
            restarted: BTreeSet::new(),
            controls: Queue::new(),
            planned_until,
            quiet: false,
            standstill: None,
            has_incidents: false,
            inherited: BTreeSet::new(),
            leavers: BTreeSet::new(),
            departed: BTreeSet::new(),
            meter: Meter::default(),
            links: Links::default(),
            steps_max: STEPS_MAX * (pairs / STEPS_MAX_NODES.pow(2)).max(1),
        };

        for node in &scenario.nodes {
            run.configure(node.id(), node.start);
        }
        run.plan_faults();
        run.plan_fleet();
        run
    }

    fn report(mut self, healing: Duration) -> Report {
        let scenario = self.scenario;
        let excuses = [
            self.standstill,
            self.branches.excuse,
            (scenario.group && !scenario.group_can_start()).then_some(Excuse::NoBootstrap),
            (!scenario.gossip_retains()).then_some(Excuse::DroppedRumors),
            (scenario.gossip_retains() && self.goals.has_waiting_publisher())
                .then_some(Excuse::LonePublisher),
            (self.missed_crashes > 0).then_some(Excuse::Crash),
            self.clients.has_skipped_order.then_some(Excuse::Intervention),
        ];
        for excuse in excuses.into_iter().flatten() {
            self.excuses.note(excuse);
        }

        let mut counts = self.goals.counts;
        counts.add(self.clients.counts());
        counts.stuck = u64::from(self.standstill.is_some());

        Report {
            hash: self.sim.trace_hash(),
            steps: self.sim.steps(),
            time: self.sim.now().since(Time::ZERO),
            healing,
            counts,
            faults: self.sim.tally(),
            excuses: self.excuses,
        }
    }

    fn plan_faults(&mut self) {
        let fault_plan = &self.scenario.fault_plan;
        for blackout in &fault_plan.blackouts {
            if let Some(at) = blackout.reported_down {
                self.report_link(at, blackout.cut.from, Input::LinkDown(blackout.cut.to));
            }
            if let Some(at) = blackout.reported_up {
                self.report_link(at, blackout.cut.from, Input::LinkUp(blackout.cut.to));
            }
        }
        for split in &fault_plan.splits {
            self.report_partition(split);
        }
        for jam in &fault_plan.jams {
            // It may outlast the other faults, and its messages still get answers.
            self.planned_until = self.planned_until.max(jam.until);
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
    fn report_partition(&mut self, split: &Split) {
        let Some(lag) = split.report_delay else { return };
        let Partition { shape, since, until } = &split.partition;
        let nodes = self.scenario.ids();
        for (from, to) in nodes.clone().flat_map(|from| nodes.clone().map(move |to| (from, to))) {
            if from != to && shape.separates(from, to) {
                self.report_link(*since + lag, from, Input::LinkDown(to));
                self.report_link(*until + lag, from, Input::LinkUp(to));
            }
        }
    }

    /// Plans a report about a link. In a gossip network with joining, the link breaks instead, and
    /// is dialled again.
    fn report_link(&mut self, at: Time, node: NodeId, report: roundelay_core::InputOf<P>) {
        if self.scenario.joined {
            if let Input::LinkDown(peer) = report {
                self.control(at, Control::Break { from: node, to: peer });
            }
            return;
        }
        self.planned_until = self.planned_until.max(at);
        self.sim.input_at(at, node, report);
    }

    /// Plans an event that the run waits for.
    fn control(&mut self, at: Time, control: Control) {
        self.planned_until = self.planned_until.max(at);
        self.controls.push(at, control);
    }

    /// Checks that the nodes become idle.
    fn expect_silence(&mut self) -> Result<(), Failure> {
        self.finish_joining()?;
        self.advance(self.sim.now() + settling_time(self.scenario))?;

        self.quiet = true;
        self.advance(self.sim.now() + QUIET)?;
        self.expect_nothing_left()?;
        self.expect_one_copy_each()
    }

    fn running(&self) -> Vec<Instance> {
        self.sim.running().map(|(node, _)| self.instances[&node]).collect()
    }

    /// Checks that idle nodes have empty buffers.
    fn expect_nothing_left(&self) -> Result<(), Failure> {
        if self.standstill.is_some() {
            return Ok(());
        }
        let had_restarts = !self.restarted.is_empty();
        let left = |(id, machine): (_, &P)| {
            limits::leftovers(self.scenario, id, &machine.node().status(), had_restarts)
        };
        let left = self.sim.running().flat_map(left).map(|what| EMPTIED.unmet(what));
        let left: Vec<Unmet> = left.collect();
        if left.is_empty() { Ok(()) } else { Err(Failure::Unreached(left)) }
    }

    /// Processes all steps up to `limit`, and the planned events between them.
    fn advance(&mut self, limit: Time) -> Result<(), Failure> {
        loop {
            let next = self.controls.next_time().map_or(limit, |next| next.min(limit));
            if self.step(self.clients.next_time(next))? || self.clients.act(&mut self.sim)? {
                continue;
            }

            let Some((.., control)) = self.controls.pop(limit) else { return Ok(()) };
            self.apply(control);
        }
    }

    /// Processes the next step that is due by `until`. Returns false if there is none.
    fn step(&mut self, until: Time) -> Result<bool, Failure> {
        let Some(step) = self.sim.step_until(until) else { return Ok(false) };
        (self.watch)(&step);
        let (node, time, who) = (step.node, step.time, self.instances[&step.node]);
        let name = || self.scenario.name(node).into();
        self.branches
            .check(who, &step)
            .and_then(|()| self.values.as_mut().map_or(Ok(()), |values| values.check(&step)))
            .and_then(|()| self.meter.measure(self.scenario, &step))
            .map_err(|violation| Failure::Violation { violation, name: name() })?;
        self.clients.observe(&step)?;
        self.goals.see(who, Seen::Input(&step.input));
        for seen in step.effects.iter().filter_map(Seen::of) {
            self.goals.see(who, seen);
            let Seen::Sent(to, message) = seen else { continue };
            self.links.count_copies(to, message);
            if self.quiet && !is_background(message, self.scenario, self.standstill.is_some()) {
                let message = format!("{message:?}");
                return Err(Failure::Restless { time, name: name(), message });
            }
        }
        if step.ended.is_some() {
            self.on_crash_in_step(node);
        } else {
            let application = self.applications.get_mut(&node).expect("one for each node");
            let reaction = Reaction::to(&step, application);
            self.react(who, reaction);
        }
        if self.sim.steps() > self.steps_max { Err(Failure::Busy) } else { Ok(true) }
    }

    fn react(&mut self, who: Instance, reaction: Reaction) {
        let Reaction { commands, links, saves, has_started, has_handed_over, has_left, gives_way } =
            reaction;
        let (node, now) = (who.node, self.sim.now());
        for (after, command) in commands {
            self.planned_until = self.planned_until.max(now + after);
            if command == stack::Command::Leave {
                self.control(now + after, Control::Leave(who));
            } else {
                self.sim.command_at(now + after, node, command);
            }
        }
        for save in saves {
            self.sim.save_holds(node, save);
        }
        if has_started {
            if self.scenario.joined { self.join(node) } else { self.link(node) }
        }
        for event in &links {
            self.on_link_event(node, event);
        }
        if gives_way && self.branches.has_forked() {
            // An agent restarts, and joins the group that has replaced its own.
            self.control(now, Control::Stop(who));
            self.control(now + ms(100), Control::Restart(node, true));
        }
        if has_handed_over {
            self.depart(who);
        }
        if has_left && !self.scenario.all_leave {
            // The process sends its remaining messages before it ends.
            let linger = self.dice_of(node).span(ms(1), ms(500));
            self.control(now + linger, Control::Stop(who));
        }
    }
}

/// The reaction of a node's application and driver to a step.
#[expect(clippy::struct_excessive_bools, reason = "the facts are independent")]
struct Reaction {
    /// The commands of the application, with their delays.
    commands: Vec<(Duration, stack::Command)>,
    /// The events that may concern the links of gossip.
    links: Vec<gossip::Event>,
    saves: Vec<holds::Save>,
    has_started: bool,
    has_handed_over: bool,
    has_left: bool,
    /// Whether the node gives way to a group that `force` has created without it.
    gives_way: bool,
}

impl Reaction {
    fn to<P: SystemUnderTest>(step: &Step<'_, P>, application: &mut Application) -> Self {
        let has_started = matches!(step.input, Input::Start(_));
        let mut commands = if has_started { application.on_start() } else { Vec::new() };
        commands.extend(step.events().flat_map(|event| application.on_event(event, step.time)));
        let links = step.events().filter_map(|event| match event {
            stack::Event::Gossip(gossip::Event::Heard(_) | gossip::Event::InOrder { .. }) => None,
            stack::Event::Gossip(event) => Some(event.clone()),
            _ => None,
        });
        let has_handed_over = step
            .events()
            .any(|event| matches!(event, stack::Event::Roles(roles::Event::HandedOver)));
        let has_left = step.events().any(|event| matches!(event, stack::Event::LeaveDone));
        let saves = step.events().filter_map(|event| match event {
            stack::Event::Holds(holds::Event::Save(save)) => Some(holds::Save::clone(save)),
            _ => None,
        });
        let gives_way = step
            .events()
            .any(|event| matches!(event, stack::Event::Change(change::Event::GaveWay { .. })));
        Self {
            commands,
            links: links.collect(),
            saves: saves.collect(),
            has_started,
            has_handed_over,
            has_left,
            gives_way,
        }
    }
}
