//! A scenario: a group, its settings, its faults and its workload, all drawn from a seed.
//!
//! Each seed draws its own selection of features (swarm testing; Groce et al. 2012). Runs without
//! loss, or without locks, find failures that are hidden in runs with everything.

mod drawing;
mod fault_plan;
mod joined;
mod part;
mod settings;
mod versions;

pub(crate) use drawing::draw_life;
pub use fault_plan::{Blackout, End, FaultPlan, Outage, Pause, PowerCut, Split};
pub use part::{Kind, ScenarioPart, Unknown};
pub use versions::Versions;
pub(crate) use versions::set_instance;

use crate::{
    dice::Dice,
    invariant::Who,
    sim::{Clock, Settings},
    words::NodeNames,
    work::{Plan, Task, WorkPeriod},
};
use core::time::Duration;
use drawing::{
    TAKEOVER_MIN, draw_all_leave, draw_edges, draw_leavers, draw_leaves, draw_next, draw_nodes,
};
use roundelay_core::{
    bootstrap::Trigger,
    gossip::Origin,
    id::{Name, NodeId},
    node,
    time::Time,
    tokenring::Mode,
    view::MEMBERS_MAX,
};
use std::collections::BTreeMap;

/// Everything that determines a run.
#[derive(Clone, Debug)]
pub struct Scenario {
    /// The seed of the scenario, which also seeds the run itself.
    pub seed: u64,
    /// The nodes, in the order of their list.
    pub nodes: Vec<NodePlan>,
    /// Whether the nodes form a group.
    pub group: bool,
    /// The protocols that take part.
    pub protocols: Protocols,
    /// The ring of the next pointers, as positions in the list, beginning with the first node. It
    /// is `None` if the pointers do not form a ring, so that no group can begin.
    pub ring: Option<Vec<u16>>,
    /// How the token of the default lock moves.
    pub mode: Mode,
    /// Whether the nodes join a gossip network through each other, instead of having fixed
    /// neighbours.
    pub joined: bool,
    /// The pairs of gossip neighbours, as indices into `nodes`. They connect all nodes.
    pub edges: Vec<(usize, usize)>,
    /// The faults of the network and the machines.
    pub fault_plan: FaultPlan,
    /// The versions of the program that take part.
    pub versions: Versions,
    /// The timing of the simulator.
    pub settings: Settings,
    /// Whether all members leave, while their processes go on to answer the others.
    pub all_leave: bool,
    /// Faults happen only before this time.
    pub fault_time: Duration,
    /// The time after that period within which all goals must be reached.
    pub patience: Duration,
    names: BTreeMap<NodeId, Name>,
}

/// The name of the random stream for durable logs.
const DURABLE: u64 = 0x6475_7261_626c_6521;
/// The name of the random stream for power cuts.
const POWER: u64 = 0x706f_7765_7263_7574;
/// The name of the random stream for applications that stop reading.
const STALL: u64 = 0x7374_616c_6c65_6421;
/// The name of the random stream for operators.
const OPERATOR: u64 = 0x6861_6e64_735f_6f6e;

impl NodeNames for Scenario {
    fn name(&self, node: NodeId) -> String {
        self.name(node).into()
    }

    fn position(&self, position: u16) -> String {
        let node = self.nodes.get(usize::from(position));
        node.map_or_else(|| "nobody".into(), |node| node.config.name.to_string())
    }

    fn is_later_instance(&self, origin: Origin) -> bool {
        !self.nodes.iter().any(|node| node.config.life == origin.life)
    }

    fn width(&self) -> usize {
        self.nodes.iter().map(|node| node.config.name.as_str().len()).max().unwrap_or(0)
    }
}

/// One node of a scenario.
#[derive(Clone, Debug)]
pub struct NodePlan {
    /// The settings of its first instance.
    pub config: node::Config,
    /// Its clock.
    pub clock: Clock,
    /// The start of its process.
    pub start: Time,
    /// The workload of its application.
    pub plan: Plan,
}

impl NodePlan {
    /// Returns the id of the node.
    pub fn id(&self) -> NodeId {
        self.config.name.id()
    }

    /// Whether its application starts the bootstrap.
    pub(crate) fn starts(&self) -> bool {
        self.plan.from_start.iter().any(|(_, task)| *task == Task::Start)
    }

    /// Whether the node can start the bootstrap.
    fn starts_group(&self) -> bool {
        let group = self.config.group.as_ref();
        group.is_some_and(|group| group.bootstrap.trigger == Trigger::FirstOfList) || self.starts()
    }

    /// Returns its first instance.
    pub fn who(&self) -> Who {
        Who { node: self.id(), life: self.config.life }
    }
}

/// The protocols that take part in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Protocols {
    /// Locks.
    pub lock: bool,
    /// Totally ordered messages.
    pub order: bool,
    /// Gossip.
    pub gossip: bool,
}

impl Protocols {
    /// All protocols.
    pub const ALL: Self = Self { lock: true, order: true, gossip: true };
}

/// Restricts which scenarios are drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Selection {
    /// The protocols that may take part; at least one.
    pub protocols: Protocols,
    /// The number of nodes, from 1 to [`MEMBERS_MAX`]. By default the seed determines it.
    pub nodes: Option<usize>,
}

impl Selection {
    /// No restriction.
    pub const ALL: Self = Self { protocols: Protocols::ALL, nodes: None };
}

/// The protocols and the size of a group.
struct Shape {
    group: bool,
    protocols: Protocols,
    size: usize,
    /// The successor of each node; by default the next one in the list.
    next: Option<Vec<usize>>,
    mode: Mode,
    trigger: Trigger,
    crashes_max: usize,
    /// The nodes that leave shortly after each other, if as many leave as may.
    takeover: Option<Vec<usize>>,
    /// Whether the nodes join a gossip network.
    joined: bool,
}

impl Scenario {
    /// Draws the scenario of this seed.
    pub fn new(seed: u64) -> Self {
        Self::with(seed, Selection::ALL)
    }

    /// Draws the scenario of this seed from a selection.
    pub fn with(seed: u64, selection: Selection) -> Self {
        let mut dice = Dice::new(seed);
        let mut shape = Shape::draw(&mut dice, selection);
        if !shape.group {
            shape.draw_joined(seed, selection.nodes);
        }
        let fault_time = dice.span(Duration::from_millis(1500), Duration::from_secs(8));
        let edges = draw_edges(&mut dice, shape.size);
        let period = WorkPeriod::draw(&mut dice, fault_time, shape.takeover.is_some());
        let mut nodes = draw_nodes(&mut dice, &shape, &edges, period, fault_time);
        let ids: Vec<NodeId> = nodes.iter().map(NodePlan::id).collect();
        let mut fault_plan = FaultPlan::draw(&mut dice, &ids, fault_time, shape.crashes_max);
        if shape.takeover.is_some() && dice.chance(500) {
            fault_plan.worsen();
        }
        let fault_time =
            draw_leaves(&mut dice, &shape, (period, fault_time), &mut fault_plan, &mut nodes);
        let all_leave = draw_all_leave(seed, &shape, fault_time, &mut nodes);
        if shape.group {
            settings::draw_stalls(&mut Dice::new(seed ^ STALL), &mut nodes, fault_time);
        }
        let fault_time = if shape.joined {
            joined::draw_partings(seed, fault_time, &mut fault_plan, &mut nodes)
        } else {
            fault_time
        };
        if all_leave {
            // A node that comes back after all have left would start another group.
            fault_plan.outages.clear();
        } else if shape.group {
            // A separate stream leaves the rest of the scenario unchanged.
            let durable = Dice::new(seed ^ DURABLE).chance(200);
            if durable {
                keep_logs(&mut nodes);
            }
            let mut dice = Dice::new(seed ^ POWER);
            if dice.chance(if durable { 600 } else { 150 }) {
                fault_plan.draw_power_cuts(&mut dice, &ids, fault_time);
            }
        }
        let names = nodes.iter().map(|node| (node.id(), node.config.name.clone())).collect();
        let ring = shape.ring();
        let Shape { group, protocols, mode, joined, .. } = shape;
        let settings = settings::simulator(&mut dice);
        let patience = Duration::from_mins(1);
        Self {
            seed,
            nodes,
            group,
            protocols,
            ring,
            mode,
            joined,
            edges,
            fault_plan,
            versions: Versions::Mixed,
            settings,
            all_leave,
            fault_time,
            patience,
            names,
        }
        .draw_operator()
    }

    /// Adds an operator to some runs with locks. Only the current version survives one (V12).
    fn draw_operator(mut self) -> Self {
        let mut dice = Dice::new(self.seed ^ OPERATOR);
        if !self.protocols.lock || self.mode != Mode::Rest || !dice.chance(100) {
            return self;
        }
        (self.fault_plan.forces, self.fault_plan.restores) =
            dice.pick(&[(true, false), (false, true), (true, true)]);
        self.with_versions(Versions::Current)
    }

    /// Whether an operator splits the group at the end of the run.
    pub(crate) fn has_operator(&self) -> bool {
        (self.fault_plan.forces || self.fault_plan.restores) && self.group_prospers()
    }

    /// Ends the faults after `limit`, if that is earlier.
    #[must_use]
    pub fn with_fault_time(mut self, limit: Option<Duration>) -> Self {
        self.fault_time = limit.map_or(self.fault_time, |limit| self.fault_time.min(limit));
        self
    }

    /// Lets one node start a group alone. All others join it, and no node has a list.
    #[must_use]
    pub fn with_joiners(mut self) -> Self {
        for node in &mut self.nodes {
            node.plan.from_start.retain(|(_, task)| *task != Task::Start);
            if let Some(group) = &mut node.config.group {
                let bootstrap = &mut group.bootstrap;
                bootstrap.list = vec![bootstrap.name.clone()];
                (bootstrap.next, bootstrap.trigger, bootstrap.open) =
                    (None, Trigger::Command, true);
            }
        }
        let first = self.nodes.iter_mut().min_by_key(|node| node.start);
        let first = first.expect("there is a node");
        first.plan.from_start.insert(0, (Duration::ZERO, Task::Start));
        // Only the first node can start the group.
        let founder = first.config.name.id();
        let fails = |outage: &Outage| outage.node == founder && outage.end == End::FailedSave;
        self.fault_plan.outages.retain(|outage| !fails(outage));
        self.ring = Some(vec![0]);
        self
    }

    /// Whether the nodes start without a list of members.
    pub(crate) fn is_open(&self) -> bool {
        let mut groups = self.nodes.iter().filter_map(|node| node.config.group.as_ref());
        groups.any(|group| group.bootstrap.open)
    }

    /// Returns the name of a node.
    pub fn name(&self, node: NodeId) -> &str {
        self.names.get(&node).map_or("nobody", Name::as_str)
    }

    /// Whether the group can complete all work. It cannot begin if its ring is not closed, or if no
    /// node starts it.
    pub fn group_prospers(&self) -> bool {
        self.group && self.ring.is_some() && self.nodes.iter().any(NodePlan::starts_group)
    }

    /// Whether every message gets its position in the total order.
    pub fn order_prospers(&self) -> bool {
        self.protocols.order && self.group_prospers()
    }

    /// Whether nodes forget unused locks.
    pub fn forgets_locks(&self) -> bool {
        let group = self.nodes.iter().find_map(|node| node.config.group.as_ref());
        let lock = group.and_then(|group| group.lock.as_ref());
        self.group_prospers() && lock.is_some_and(|lock| lock.idle.is_some())
    }

    /// Whether messages are on disk before they are acknowledged. All nodes have the same setting.
    pub fn is_durable(&self) -> bool {
        let group = self.nodes.iter().find_map(|node| node.config.group.as_ref());
        group.and_then(|group| group.order.as_ref()).is_some_and(|order| order.durable)
    }

    /// Returns the number of grants in one turn. All nodes of a group have the same setting.
    pub fn turn(&self) -> usize {
        let group = self.nodes.iter().find_map(|node| node.config.group.as_ref());
        group.and_then(|group| group.lock.as_ref()).map_or(1, |lock| lock.turn)
    }

    /// Whether gossip keeps all rumors for repair, so that each must reach every node.
    pub fn gossip_retains(&self) -> bool {
        let mut gossips = self.nodes.iter().filter_map(|node| node.config.gossip.as_ref());
        gossips.all(settings::retains_all)
    }

    /// Returns the sets of running instances that gossip connects.
    pub fn connected(&self, running: &[Who]) -> Vec<Vec<Who>> {
        if self.joined {
            return vec![running.to_vec()];
        }
        let mut sets: Vec<Vec<Who>> = running.iter().map(|who| vec![*who]).collect();
        let place = |sets: &[Vec<Who>], node: usize| {
            let id = self.nodes[node].id();
            sets.iter().position(|set| set.iter().any(|who| who.node == id))
        };
        for (a, b) in &self.edges {
            let (Some(a), Some(b)) = (place(&sets, *a), place(&sets, *b)) else { continue };
            if a != b {
                let moved = sets.swap_remove(a.max(b));
                sets[a.min(b)].extend(moved);
            }
        }
        sets
    }
}

/// Makes the logs of all nodes durable.
fn keep_logs(nodes: &mut [NodePlan]) {
    for node in nodes {
        if let Some(order) = node.config.group.as_mut().and_then(|group| group.order.as_mut()) {
            order.durable = true;
        }
    }
}

impl Shape {
    fn draw(dice: &mut Dice, Selection { protocols, nodes }: Selection) -> Self {
        assert!(
            protocols.lock || protocols.order || protocols.gossip,
            "a run needs something to run"
        );
        assert!(nodes.is_none_or(|nodes| (1..=MEMBERS_MAX).contains(&nodes)), "a group's size");
        let group = (protocols.lock || protocols.order) && (!protocols.gossip || dice.chance(800));
        let many = nodes.is_none_or(|nodes| nodes >= TAKEOVER_MIN);
        let takeover = group && protocols.lock && many && dice.chance(150);
        let size_min = if takeover { TAKEOVER_MIN } else { 2 - usize::from(group) };
        let size = dice.between(size_min as u64, 7) as usize;
        let size = nodes.unwrap_or(size);
        let takeover = takeover.then(|| draw_leavers(dice, size));
        let mut lock = group && (takeover.is_some() || dice.chance(750));
        let order = group && protocols.order && (!lock || dice.chance(700) || !protocols.lock);
        lock = group && protocols.lock && (lock || !order);
        let gossip = protocols.gossip && (!group || dice.chance(500));
        // The run also prevents crashes that would leave no quorum: see `Run::may_crash`.
        let crashes = if dice.chance(400) { size } else { 0 };
        Self {
            group,
            protocols: Protocols { lock, order, gossip },
            size,
            next: draw_next(dice, size),
            mode: if takeover.is_none() && dice.chance(350) { Mode::Circulate } else { Mode::Rest },
            trigger: if dice.chance(300) { Trigger::FirstOfList } else { Trigger::Command },
            crashes_max: if group { crashes } else { size },
            takeover,
            joined: false,
        }
    }

    fn ring(&self) -> Option<Vec<u16>> {
        let in_order = || (1..=self.size).map(|next| next % self.size).collect();
        closed_ring(&self.next.clone().unwrap_or_else(in_order))
    }
}

/// Returns the ring that next pointers form, as positions in the list, beginning with the first
/// node. Returns `None` if the pointers do not connect all nodes.
pub fn closed_ring(next: &[usize]) -> Option<Vec<u16>> {
    let mut ring = vec![0];
    let mut at = next[0];
    while at != 0 && ring.len() < next.len() {
        ring.push(at as u16);
        at = next[at];
    }
    (at == 0 && ring.len() == next.len()).then_some(ring)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::Shape;

    #[test]
    fn a_seed_is_a_scenario() {
        let text = |seed| format!("{:?}", Scenario::new(seed));
        assert_eq!(text(3), text(3));
        assert_ne!(text(3), text(4));
    }

    #[test]
    fn the_neighbours_connect_everybody() {
        for seed in 0..200 {
            let scenario = Scenario::new(seed);
            let all: Vec<Who> = scenario.nodes.iter().map(NodePlan::who).collect();
            assert_eq!(scenario.connected(&all).len(), 1, "seed {seed}");
            let alone = scenario.connected(&all[..1]);
            assert_eq!(alone, [vec![all[0]]]);
        }
    }

    #[test]
    fn without_the_middle_a_line_falls_apart() {
        let mut scenario = (0..99).map(Scenario::new).find(|s| s.nodes.len() == 3).unwrap();
        scenario.edges = vec![(0, 1), (1, 2)];
        let all: Vec<Who> = scenario.nodes.iter().map(NodePlan::who).collect();
        assert_eq!(scenario.connected(&[all[0], all[2]]).len(), 2);
        assert_eq!(scenario.connected(&[all[0], all[1]]).len(), 1);
    }

    #[test]
    fn every_kind_of_run_is_drawn() {
        let drawn: Vec<Scenario> = (0..300).map(Scenario::new).collect();
        let some = |what: fn(&Scenario) -> bool| drawn.iter().filter(|s| what(s)).count() > 20;
        assert!(some(|s| s.protocols == Protocols::ALL));
        assert!(some(|s| s.mode == Mode::Circulate && s.protocols.lock));
        assert!(some(|s| !s.group));
        assert!(drawn.iter().any(|s| s.joined && s.nodes.len() > 9));
        assert!(some(|s| s.nodes.len() == 7) && some(|s| s.nodes.len() == 2));
        assert!(some(|s| s.fault_plan.loss > 0) && some(|s| s.fault_plan.loss == 0));
        assert!(some(|s| !s.fault_plan.blackouts.is_empty() && !s.fault_plan.pauses.is_empty()));
        assert!(some(|s| !s.group && !s.fault_plan.outages.is_empty()));
        assert!(some(|s| s.fault_plan.bursts.is_some()) && some(|s| s.fault_plan.bursts.is_none()));
        assert!(some(|s| !s.fault_plan.jams.is_empty()) && some(|s| !s.fault_plan.slow.is_empty()));
        let splits = |what: fn(&Shape) -> bool| {
            let mut splits = drawn.iter().flat_map(|s| &s.fault_plan.splits);
            splits.any(|split| what(&split.partition.shape))
        };
        assert!(splits(|shape| matches!(shape, Shape::Circle(nodes) if nodes.len() > 3)));
        assert!(splits(|shape| matches!(shape, Shape::Islands(_))));
        let ends = |what: fn(&Outage) -> bool| {
            drawn.iter().filter(|s| s.group).any(|s| s.fault_plan.outages.iter().any(what))
        };
        assert!(ends(|o| o.end == End::At) && ends(|o| o.end == End::BetweenEffects));
        assert!(ends(|o| o.end == End::FailedSave));
        assert!(ends(|o| o.keeps_disk) && ends(|o| !o.keeps_disk));
        let cuts = || drawn.iter().flat_map(|s| &s.fault_plan.power_cuts);
        assert!(cuts().count() > 20);
        let keeps_all = |cut: &PowerCut| cut.returns.iter().all(|(.., keeps_disk)| *keeps_disk);
        assert!(cuts().any(keeps_all) && !cuts().all(keeps_all));
        assert!(drawn.iter().any(|s| s.group && s.ring.is_none()));
        assert!(drawn.iter().any(|s| !s.gossip_retains()));
        assert!(drawn.iter().any(|s| s.group && !s.fault_plan.outages.is_empty()));
        let leaves = |s: &Scenario| {
            let tasks = s.nodes.iter().flat_map(|node| &node.plan.from_install);
            let planned = tasks.filter(|(_, task)| matches!(task, Task::Leave)).count();
            let cut = s.nodes.iter().filter(|node| node.plan.leaves_when_cut.is_some()).count();
            planned + cut
        };
        assert!(drawn.iter().any(|s| leaves(s) > 1));
        assert!(drawn.iter().any(|s| s.all_leave && s.group_prospers() && s.nodes.len() > 2));
        assert!(drawn.iter().all(|s| s.all_leave || leaves(s) < s.nodes.len()));
    }
}
