//! Draws a scenario from its seed.
//!
//! Some features have a random stream of their own, so that they do not change the rest of a run.

use super::{
    FaultPlan, NodePlan, Scenario, Selection, settings,
    shape::{GroupShape, JOINED},
    workload::{WorkPeriod, draw_lock_names},
};
use crate::{
    dice::{Dice, ms},
    sim::Clock,
    work::{Plan, Task},
};
use core::time::Duration;
use roundelay_core::{
    bootstrap::Trigger,
    gossip::Neighbors,
    id::{Name, NodeId, hash64},
    time::Time,
    tokenring::{Access, LockName, Mode, Wait},
};

// The names of the separate random streams.
const DURABLE: u64 = 0x6475_7261_626c_6521;
const POWER: u64 = 0x706f_7765_7263_7574;
const STALL: u64 = 0x7374_616c_6c65_6421;
const CRASH_LOOP: u64 = 0x6372_6173_685f_6c70;
const BANDWIDTH: u64 = 0x6e61_7272_6f77_6c79;
const LATE: u64 = 0x6c61_7465_6e65_7373;
const OPERATOR: u64 = 0x6861_6e64_735f_6f6e;

impl Scenario {
    /// Draws the scenario of this seed from a selection.
    pub fn with(seed: u64, selection: Selection) -> Self {
        let mut dice = Dice::new(seed);
        let mut shape = GroupShape::draw(&mut dice, selection);
        if !shape.group {
            shape.draw_joined(seed, selection.nodes);
        }
        let fault_time = dice.span(ms(1500), ms(8000));
        let edges = draw_edges(&mut dice, shape.size);
        let period = WorkPeriod::draw(&mut dice, fault_time, shape.takeover.is_some());
        let mut nodes = draw_nodes(&mut dice, &shape, &edges, period, fault_time);
        let ids: Vec<NodeId> = nodes.iter().map(NodePlan::id).collect();
        let mut fault_plan = FaultPlan::draw(&mut dice, &ids, fault_time, shape.crashes_max);
        if shape.takeover.is_some() && dice.chance(500) {
            fault_plan.worsen();
        }
        fault_plan.draw_bandwidth(&mut Dice::new(seed ^ BANDWIDTH));
        let mut fault_time =
            draw_leaves(&mut dice, &shape, (period, fault_time), &mut fault_plan, &mut nodes);
        let all_leave = draw_all_leave(seed, &shape, fault_time, &mut nodes);
        if shape.group {
            settings::draw_stalls(&mut Dice::new(seed ^ STALL), &mut nodes, fault_time);
        }
        if shape.joined {
            fault_time = draw_gossip_leaves(seed, fault_time, &mut fault_plan, &mut nodes);
        }
        if all_leave {
            // A node that comes back after all have left would start another group.
            fault_plan.outages.clear();
        } else if shape.group {
            let durable = Dice::new(seed ^ DURABLE).chance(200);
            for order in nodes.iter_mut().filter_map(|it| it.config.group.as_mut()?.order.as_mut())
            {
                order.durable = durable;
            }
            let mut dice = Dice::new(seed ^ POWER);
            if dice.chance(if durable { 600 } else { 150 }) {
                fault_plan.draw_power_cuts(&mut dice, &ids, fault_time);
            }
            fault_plan.draw_crash_loop(&mut Dice::new(seed ^ CRASH_LOOP), &ids, fault_time);
        }
        let scenario = Self {
            seed,
            nodes,
            group: shape.group,
            protocols: shape.protocols,
            ring: shape.ring(),
            mode: shape.mode,
            joined: shape.joined,
            edges,
            holds: Vec::new(),
            fleet: None,
            fault_plan,
            settings: settings::simulator(&mut dice),
            all_leave,
            fault_time,
            patience: Duration::from_mins(1),
        };
        scenario.draw_operator().draw_joined_links().draw_holds().draw_values().draw_lateness()
    }

    /// Lets members become late and punctual again in some runs, whatever their faults. Others stall in earnest.
    fn draw_lateness(mut self) -> Self {
        let mut dice = Dice::new(self.seed ^ LATE);
        if self.group && self.joined {
            let ids: Vec<NodeId> = self.nodes.iter().map(NodePlan::id).collect();
            self.fault_plan.draw_quotas(&mut dice, &ids, self.fault_time);
        }
        if !self.protocols.order || !dice.chance(400) {
            return self;
        }

        for node in &mut self.nodes {
            for _ in 0..dice.pick(&[0, 0, 1, 4]) {
                let at = dice.up_to(self.fault_time / 2);
                node.plan.from_install.push((at, Task::Late(dice.chance(700))));
            }
        }
        self
    }

    /// Lets gossip choose the links in some groups, as it does among agents. A run keeps its
    /// fixed links if an operator sets them, or if all its nodes leave.
    fn draw_joined_links(self) -> Self {
        let is_excluded = self.fault_plan.forces || self.fault_plan.restores || self.all_leave;
        let is_possible = self.group && self.protocols.gossip && !is_excluded;
        let mut dice = Dice::new(self.seed ^ JOINED);
        if !is_possible || !dice.chance(400) {
            return self;
        }
        // Agents usually have no list of members either.
        let scenario = if dice.chance(500) { self.with_joiners() } else { self };
        scenario.with_joined_links()
    }

    /// Changes the gossip of a group to a joined network, which opens and closes all links.
    #[must_use]
    pub fn with_joined_links(mut self) -> Self {
        self.joined = true;
        for gossip in self.nodes.iter_mut().filter_map(|node| node.config.gossip.as_mut()) {
            let (address, known) = (gossip.name.to_string(), Vec::new());
            gossip.neighbors = Neighbors::Joined { address, in_group: true, known };
        }
        self
    }

    /// Adds an operator to some runs with locks.
    fn draw_operator(mut self) -> Self {
        let mut dice = Dice::new(self.seed ^ OPERATOR);
        if !self.protocols.lock || self.mode != Mode::Rest || !dice.chance(100) {
            return self;
        }
        (self.fault_plan.forces, self.fault_plan.restores) =
            dice.pick(&[(true, false), (false, true), (true, true)]);
        self
    }
}

/// Draws a random tree over all nodes, with some additional edges.
fn draw_edges(dice: &mut Dice, size: usize) -> Vec<(usize, usize)> {
    let order = dice.shuffled(0..size);
    let line = dice.chance(250);
    let star = dice.chance(200);
    let mut edges = Vec::new();
    for n in 1..size {
        let parent = match (line, star) {
            (true, _) => n - 1,
            (_, true) => 0,
            _ => dice.index(n),
        };
        edges.push((order[n], order[parent]));
    }
    let density = dice.pick(&[0, 0, 200, 500, 1000]);
    for a in 0..size {
        for b in a + 1..size {
            if !edges.contains(&(a, b)) && !edges.contains(&(b, a)) && dice.chance(density) {
                edges.push((a, b));
            }
        }
    }
    edges
}

/// The largest allowed difference between two clocks: one is slow by 10 %, the other fast by 10 %.
pub(super) const SLOW_PPM_MAX: u64 = 181_818;

fn draw_nodes(
    dice: &mut Dice,
    shape: &GroupShape,
    edges: &[(usize, usize)],
    period: WorkPeriod,
    fault_time: Duration,
) -> Vec<NodePlan> {
    let names: Vec<Name> = (1..=shape.size)
        .map(|n| Name::new(&format!("p{n}")).expect("a short name without blanks"))
        .collect();
    let configs = settings::configs(dice, shape, &names, edges);
    let late = dice.pick(&[0, 5, 50, 2000]);
    let slow_ppm_max = dice.pick(&[0, 100, SLOW_PPM_MAX]);
    let plans = draw_plans(dice, shape, period, fault_time);
    let mut nodes = Vec::new();
    for (config, plan) in configs.into_iter().zip(plans) {
        let epoch = Duration::from_secs(dice.below(1_000_000));
        let clock = Clock { epoch, slow_ppm: dice.between(0, slow_ppm_max) as u32 };
        nodes.push(NodePlan { config, clock, start: Time::ZERO + dice.up_to(ms(late)), plan });
    }
    nodes
}

/// Draws the work of each application, the nodes that start the bootstrap, and the members that
/// leave.
fn draw_plans(
    dice: &mut Dice,
    shape: &GroupShape,
    period: WorkPeriod,
    fault_time: Duration,
) -> Vec<Plan> {
    let locks = draw_lock_names(dice, shape.mode);
    let mut plans: Vec<Plan> = (0..shape.size)
        .map(|_| Plan::draw(dice, shape.protocols, &locks, period, fault_time))
        .collect();
    if let Some(leavers) = &shape.takeover {
        draw_takeovers(dice, leavers, period, &mut plans);
    }
    if shape.group && shape.trigger == Trigger::Command {
        let first = dice.up_to(ms(1000));
        plans[dice.index(shape.size)].from_start.push((first, Task::Start));
        // Often, a second node starts the bootstrap at nearly the same time; sometimes, one does so
        // later.
        for (chance, delay_max) in [(500, ms(30)), (300, ms(3000))] {
            if dice.chance(chance) {
                let next = first + dice.up_to(delay_max);
                plans[dice.index(shape.size)].from_start.push((next, Task::Start));
            }
        }
    }
    plans
}

/// Draws the members that leave, unless the shape has decided that. They leave at any time, during
/// the work, or after losing contact. Returns how long the faults must last.
fn draw_leaves(
    dice: &mut Dice,
    shape: &GroupShape,
    (period, fault_time): (WorkPeriod, Duration),
    fault_plan: &mut FaultPlan,
    nodes: &mut [NodePlan],
) -> Duration {
    // At least one member stays.
    let leavers_max = shape.size - 1;
    let has_work = shape.group && (shape.protocols.lock || shape.protocols.order);
    if !has_work || leavers_max == 0 || shape.takeover.is_some() || !dice.chance(600) {
        return fault_time;
    }
    let order = dice.shuffled(0..shape.size);
    let leavers = dice.between(1, leavers_max as u64) as usize;
    if dice.chance(400) {
        // The member's predecessor in the ring keeps passing tokens to it.
        let at = order[0];
        let before = |ring: &Vec<u16>| {
            let place = ring.iter().position(|p| usize::from(*p) == at)?;
            Some(usize::from(ring[(place + ring.len() - 1) % ring.len()]))
        };
        let before = shape.ring().as_ref().and_then(before).filter(|_| dice.chance(500));
        let peer = before.unwrap_or(order[1]);
        let soon = dice.up_to(ms(300));
        nodes[at].plan.leaves_when_cut = Some(soon);
        return fault_plan.cut_off(dice, nodes[at].id(), nodes[peer].id(), fault_time);
    }
    for at in order.into_iter().take(leavers) {
        let during_work = dice.chance(300);
        let all_the_time = WorkPeriod { begin: Duration::ZERO, span: fault_time * 2 };
        let when = if during_work { period } else { all_the_time }.draw_time(dice);
        nodes[at].plan.from_install.push((when, Task::Leave));
    }
    fault_time
}

/// Lets many members leave shortly after each other. The first one is the home of many locks, whose
/// tokens the next ones have, while other members request them.
fn draw_takeovers(dice: &mut Dice, leavers: &[usize], period: WorkPeriod, plans: &mut [Plan]) {
    let names = (0..).map(|n| LockName::new(&format!("x{n}")).expect("a short name"));
    let at_home = |name: &LockName| {
        let hash = hash64(name.as_str().as_bytes());
        hash % plans.len() as u64 == leavers[0] as u64
    };
    let names: Vec<LockName> = names.filter(at_home).take(8).collect();
    for name in names {
        let first = leavers[1 + dice.index(leavers.len() - 1)];
        for (at, plan) in plans.iter_mut().enumerate() {
            let when = if at == first {
                period.begin + dice.up_to(ms(50))
            } else if leavers.contains(&at) || dice.chance(300) {
                continue;
            } else {
                period.draw_time(dice) + ms(100)
            };
            let lock = Task::Lock(name.clone(), Access::Exclusive, Wait::Queue, ms(0));
            plan.from_install.push((when, lock));
        }
    }
    let mut when = period.begin + ms(50);
    for at in leavers {
        when += dice.up_to(ms(200));
        plans[*at].from_install.push((when, Task::Leave));
    }
}

/// Rarely, lets all members leave, while their processes go on. Returns true if it does.
fn draw_all_leave(
    seed: u64,
    shape: &GroupShape,
    fault_time: Duration,
    nodes: &mut [NodePlan],
) -> bool {
    let mut dice = Dice::new(seed.rotate_left(32));
    if !shape.protocols.order || shape.protocols.lock || !dice.chance(200) {
        return false;
    }
    for node in nodes {
        let when = dice.up_to(fault_time * 2);
        node.plan.leaves_when_cut = None;
        node.plan.from_install.retain(|(_, task)| !matches!(task, Task::Leave));
        node.plan.from_install.push((when, Task::Leave));
    }
    true
}

/// Lets some nodes of a joined gossip network leave, and splits some networks for a long time.
/// Returns how long the faults must last.
fn draw_gossip_leaves(
    seed: u64,
    mut fault_time: Duration,
    fault_plan: &mut FaultPlan,
    nodes: &mut [NodePlan],
) -> Duration {
    let mut dice = Dice::new(!seed ^ JOINED);
    if dice.chance(200) {
        let ids: Vec<NodeId> = nodes.iter().map(NodePlan::id).collect();
        fault_time = fault_plan.split_for_long(&mut dice, &ids, fault_time);
    }
    let likely = dice.pick(&[0, 0, 100, 400]);
    for node in nodes {
        if dice.chance(likely) {
            let when = dice.up_to(fault_time);
            node.plan.from_start.push((when, Task::Leave));
        }
    }
    fault_time
}
