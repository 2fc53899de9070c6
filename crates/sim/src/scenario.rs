//! A scenario: a group, its settings, its faults and its workload, all drawn from a seed.
//!
//! Each seed draws its own selection of features (swarm testing; Groce et al. 2012). Runs without
//! loss, or without locks, find failures that are hidden in runs with everything.

mod drawing;
mod fault_plan;
mod fleet;
mod holds;
mod instances;
mod part;
mod settings;
mod shape;
mod values;
mod workload;

pub use crate::network::Bandwidth;
pub(crate) use fault_plan::{Blackout, Pause, PowerCut, Split};
pub use fault_plan::{FaultPlan, Outage};
pub(crate) use fleet::{Absence, Fleet, Incident, Intervention, Machine, Shutdown, Stop, Targets};
pub use holds::HoldTask;
pub(crate) use holds::{Habit, HoldAction, Usage};
pub use instances::set_instance;
pub(crate) use part::Kind;
pub use part::{ScenarioPart, Unknown};
pub(crate) use shape::closed_ring;

use crate::{
    invariant::Instance,
    sim::{Clock, Settings},
    words::NodeNames,
    work::{Plan, Task},
};
use core::time::Duration;
use roundelay_core::{
    bootstrap::Trigger,
    gossip::Origin,
    id::NodeId,
    stack::{self, GroupConfig},
    time::Time,
    tokenring::Mode,
};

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
    /// The work of the machines that use holds.
    pub holds: Vec<HoldTask>,
    /// The roles and incidents, if the nodes are a fleet.
    pub(crate) fleet: Option<Fleet>,
    /// The faults of the network and the machines.
    pub fault_plan: FaultPlan,
    /// The timing of the simulator.
    pub settings: Settings,
    /// Whether all members leave, while their processes go on to answer the others.
    pub all_leave: bool,
    /// Faults happen only before this time.
    pub fault_time: Duration,
    /// The time after that period within which all goals must be reached.
    pub patience: Duration,
}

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
    /// The settings of the node's first instance.
    pub config: stack::Config,
    /// The node's own clock.
    pub clock: Clock,
    /// The true start time of the process.
    pub start: Time,
    /// The workload of the node's application.
    pub plan: Plan,
}

impl NodePlan {
    /// Returns the id of the node.
    pub fn id(&self) -> NodeId {
        self.config.name.id()
    }

    /// Whether the node's application starts the bootstrap.
    pub(crate) fn starts(&self) -> bool {
        self.plan.from_start.iter().any(|(_, task)| *task == Task::Start)
    }

    /// Whether the node starts the bootstrap, by itself or on request.
    fn starts_group(&self) -> bool {
        let group = self.config.group.as_ref();
        group.is_some_and(|group| group.founding.trigger == Trigger::FirstOfList) || self.starts()
    }

    /// Returns the first instance of the node.
    pub(crate) fn who(&self) -> Instance {
        Instance::with(&self.config)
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
    /// The number of nodes, up to the largest size of a group. By default the seed determines it.
    pub nodes: Option<usize>,
}

impl Selection {
    /// No restriction.
    pub const ALL: Self = Self { protocols: Protocols::ALL, nodes: None };
}

impl Scenario {
    /// Draws the scenario of this seed.
    pub fn new(seed: u64) -> Self {
        Self::with(seed, Selection::ALL)
    }

    /// Whether an operator splits the group at the end of the run.
    pub(crate) fn has_operator(&self) -> bool {
        (self.fault_plan.forces || self.fault_plan.restores) && self.group_can_start()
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
                let bootstrap = &mut group.founding;
                bootstrap.list = vec![bootstrap.name.clone()];
                (bootstrap.next, bootstrap.trigger, bootstrap.open) =
                    (None, Trigger::Command, true);
            }
        }
        let first = self.nodes.iter_mut().min_by_key(|node| node.start);
        let first = first.expect("there is a node");
        first.plan.from_start.insert(0, (Duration::ZERO, Task::Start));
        // Only the first node can start the group, so it may crash only after that.
        let (starter, start) = (first.id(), first.start);
        let is_later = |outage: &Outage| outage.crash_point.is_none() && outage.at > start;
        self.fault_plan.outages.retain(|outage| outage.node != starter || is_later(outage));
        self.ring = Some(vec![0]);
        self
    }

    /// Whether the nodes start without a list of members.
    pub(crate) fn is_open(&self) -> bool {
        self.group_config().is_some_and(|group| group.founding.open)
    }

    /// Returns the settings of the first node's group. Other nodes differ only in their names.
    fn group_config(&self) -> Option<&GroupConfig> {
        self.nodes[0].config.group.as_ref()
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = NodeId> + Clone {
        self.nodes.iter().map(NodePlan::id)
    }

    pub(crate) fn others(&self, node: NodeId) -> impl Iterator<Item = NodeId> {
        self.ids().filter(move |other| *other != node)
    }

    pub(crate) fn node(&self, id: NodeId) -> &NodePlan {
        self.nodes.iter().find(|node| node.id() == id).expect("a node of the scenario")
    }

    /// Returns the name of a node.
    pub fn name(&self, id: NodeId) -> &str {
        let node = self.nodes.iter().find(|node| node.id() == id);
        node.map_or("nobody", |node| node.config.name.as_str())
    }

    /// Returns the names of nodes, separated by commas.
    pub(crate) fn names<'a>(&self, ids: impl IntoIterator<Item = &'a NodeId>) -> String {
        ids.into_iter().map(|id| self.name(*id)).collect::<Vec<_>>().join(",")
    }

    /// Whether the group can complete all work. It cannot begin if its ring is not closed, or if no
    /// node starts it.
    pub fn group_can_start(&self) -> bool {
        let is_expected = self.fleet.as_ref().is_some_and(|fleet| fleet.expected() > 0);
        let starts = is_expected || self.nodes.iter().any(NodePlan::starts_group);
        self.group && self.ring.is_some() && starts
    }

    /// Whether every message gets its position in the total order.
    pub fn order_can_start(&self) -> bool {
        self.protocols.order && self.group_can_start()
    }

    /// Whether nodes forget unused locks.
    pub fn forgets_locks(&self) -> bool {
        let lock = self.group_config().and_then(|group| group.lock.as_ref());
        self.group_can_start() && lock.is_some_and(|lock| lock.idle.is_some())
    }

    /// Whether the first node has messages on disk before it acknowledges them. Only in a fleet do the others differ.
    pub fn is_durable(&self) -> bool {
        self.has_log(self.nodes[0].id())
    }

    pub(crate) fn has_log(&self, node: NodeId) -> bool {
        let plan = self.nodes.iter().find(|plan| plan.id() == node);
        let order = plan.and_then(|plan| plan.config.group.as_ref()?.order.as_ref());
        order.is_some_and(|order| order.durable)
    }

    /// Returns the number of grants in one turn. All nodes of a group have the same setting.
    pub fn turn(&self) -> usize {
        self.group_config().and_then(|group| group.lock.as_ref()).map_or(1, |lock| lock.turn)
    }

    /// Whether gossip keeps all rumors for repair, so that each must reach every node.
    pub fn gossip_retains(&self) -> bool {
        let mut gossips = self.nodes.iter().filter_map(|node| node.config.gossip.as_ref());
        gossips.all(settings::retains_all)
    }

    /// Returns the sets of running instances that gossip connects.
    pub(crate) fn connected(&self, running: &[Instance]) -> Vec<Vec<Instance>> {
        if self.joined {
            return vec![running.to_vec()];
        }
        let mut sets: Vec<Vec<Instance>> = running.iter().map(|who| vec![*who]).collect();
        let place = |sets: &[Vec<Instance>], node: usize| {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::Shape;
    use crate::sim::CrashPoint;

    #[test]
    fn edges_connect_all_nodes() {
        for seed in 0..200 {
            let scenario = Scenario::new(seed);
            let all: Vec<Instance> = scenario.nodes.iter().map(NodePlan::who).collect();
            assert_eq!(scenario.connected(&all).len(), 1, "seed {seed}");
            let alone = scenario.connected(&all[..1]);
            assert_eq!(alone, [vec![all[0]]]);
        }
    }

    #[test]
    fn line_splits_without_its_middle() {
        let mut scenario = (0..99).map(Scenario::new).find(|s| s.nodes.len() == 3).unwrap();
        (scenario.edges, scenario.joined) = (vec![(0, 1), (1, 2)], false);
        let all: Vec<Instance> = scenario.nodes.iter().map(NodePlan::who).collect();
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
        assert!(drawn.iter().any(|s| s.joined && s.group));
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
        let outages = || drawn.iter().filter(|s| s.group).flat_map(|s| &s.fault_plan.outages);
        for point in [None, Some(CrashPoint::BetweenEffects), Some(CrashPoint::FailedSave)] {
            assert!(outages().any(|outage| outage.crash_point == point));
        }
        assert!(outages().any(|it| it.keeps_disk) && outages().any(|it| !it.keeps_disk));
        assert!(drawn.iter().any(|s| s.fault_plan.outages.len() > 2 * s.nodes.len()));
        let cuts = || drawn.iter().flat_map(|s| &s.fault_plan.power_cuts);
        assert!(cuts().count() > 20);
        let keeps_all = |cut: &PowerCut| cut.returns.iter().all(|(.., keeps_disk)| *keeps_disk);
        assert!(cuts().any(keeps_all) && !cuts().all(keeps_all));
        assert!(drawn.iter().any(|s| s.group && s.ring.is_none()));
        assert!(drawn.iter().any(|s| !s.gossip_retains()));
        let leaves = |s: &Scenario| {
            let tasks = s.nodes.iter().flat_map(|node| &node.plan.from_install);
            let planned = tasks.filter(|(_, task)| matches!(task, Task::Leave)).count();
            let cut = s.nodes.iter().filter(|node| node.plan.leaves_when_cut.is_some()).count();
            planned + cut
        };
        assert!(drawn.iter().any(|s| leaves(s) > 1));
        assert!(drawn.iter().any(|s| s.all_leave && s.group_can_start() && s.nodes.len() > 2));
        assert!(drawn.iter().all(|s| s.all_leave || leaves(s) < s.nodes.len()));
    }
}
