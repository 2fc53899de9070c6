//! Draws a fleet with the timing of agents: more machines than the group has places, or three with disks.
//!
//! The second half of the nodes are spare machines, which start only to replace those of the first half.

use super::{
    FaultPlan, NodePlan, Protocols, Scenario, Selection,
    drawing::SLOW_PPM_MAX,
    set_instance, settings,
    shape::GroupShape,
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
    id::{Name, NodeId},
    roles::{self, Storage},
    stack,
    time::Time,
    tokenring::Mode,
};
use std::collections::BTreeMap;

/// The name of the random stream.
const FLEET: u64 = 0x615f_666c_6565_7421;
/// Each machine may wait half a minute until it counts as steady, and several may have to replace a member.
const PATIENCE: Duration = Duration::from_mins(3);

/// The number of machines that most groups have. Any other fleet has more.
const TRIO: usize = 3;

/// The parts of a scenario that only a fleet has.
#[derive(Clone, Debug)]
pub(crate) struct Fleet {
    /// The number of machines that run from the beginning.
    pub(crate) machines: usize,
    /// The number of machines that create the group.
    pub(crate) founders: usize,
    pub(crate) zones: BTreeMap<NodeId, Name>,
    /// The actions of an operator during the faults.
    pub(crate) interventions: Vec<(Time, Intervention)>,
    /// The incidents after the faults, one at a time.
    pub(crate) incidents: Vec<Incident>,
}

/// An action of an operator, whatever the state of the group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Intervention {
    Resize(usize),
    Stop(Stop),
}

/// Several machines stop in a random order, and return later.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stop {
    pub(crate) targets: Targets,
    /// Whether they crash, or leave.
    pub(crate) is_crash: bool,
    /// The longest time between the first and the last.
    pub(crate) spread: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Targets {
    SomeMembers,
    Members,
    Observers,
    All,
}

/// Something that a working fleet must overcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Incident {
    Resize(usize),
    /// A member dies while an observer restarts again and again.
    CrashLoop,
    /// All members leave at once, and return together.
    Departure,
    /// All observers restart together, including former members and founders.
    RestartOfObservers,
    /// New machines replace all others, one after the other.
    Replacement,
    /// A majority of the members dies, until an operator uses `force`.
    LostMajority,
    /// Some members leave, and observers take their places first.
    HandOver,
    /// All machines stop, and some of them start again.
    Shutdown(Shutdown),
    /// All machines stop one by one, and the last member never returns.
    LostLastMember,
    /// One of three machines is gone, and the other two continue.
    OneOfThree(Absence),
}

/// How one of three machines fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Absence {
    /// It loses its links one after the other.
    Fading,
    /// It loses packets, and then its links.
    Lossy,
    /// It dies while another one restarts.
    DuringReboot,
    /// It has been the only member, and dies when one of the others has returned.
    AfterLastMember,
}

/// How all machines of a fleet stop. Their order is random.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shutdown {
    Together,
    OneByOne,
    PowerFailure,
}

/// How a machine gets its role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Machine {
    Automatic(Storage),
    /// It never votes.
    Observer,
    /// It is always a member.
    Fixed,
}

impl Fleet {
    /// Returns the number of nodes that the founders wait for, or 0 if one machine creates the group alone.
    pub(crate) fn expected(&self) -> usize {
        if self.founders > 1 { self.machines } else { 0 }
    }
}

impl Machine {
    pub(crate) fn of(config: &stack::Config) -> Self {
        match roles::storage_of(config.life) {
            Some(storage) => Self::Automatic(storage),
            None if config.group.is_none() => Self::Observer,
            None => Self::Fixed,
        }
    }

    pub(crate) fn has_disk(self) -> bool {
        self != Self::Automatic(Storage::Memory)
    }

    /// Adapts the settings of a fixed member to this kind of machine.
    fn configure(self, config: &mut stack::Config, usual: Storage) {
        let storage = if let Self::Automatic(storage) = self { storage } else { usual };
        if let Some(order) = config.group.as_mut().and_then(|group| group.order.as_mut()) {
            order.durable = storage == Storage::Durable;
        }

        match self {
            Self::Automatic(_) => set_instance(config, roles::automatic(config.life, storage)),
            Self::Observer => config.group = None,
            Self::Fixed => set_instance(config, roles::fixed(config.life, storage)),
        }

        if let Some(gossip) = &mut config.gossip {
            let (address, in_group) = (config.name.to_string(), self != Self::Observer);
            gossip.neighbors = Neighbors::Joined { address, in_group, known: Vec::new() };
            gossip.anti_entropy = ms(2000);
            settings::retain_all(gossip);
        }
    }
}

impl Scenario {
    /// Draws the run that `roundelay sim` has for this seed. Without restrictions, a seed that ends in 9 is a fleet, and one
    /// that ends in 29, 59 or 89 has three machines.
    pub fn of_sweep(seed: u64, selection: Selection) -> Self {
        if selection != Selection::ALL || seed % 10 != 9 {
            return Self::with(seed, selection);
        }

        if matches!(seed % 100, 29 | 59 | 89) { Self::trio(seed) } else { Self::fleet(seed) }
    }

    /// Draws a fleet, whose group keeps its own voters.
    pub fn fleet(seed: u64) -> Self {
        Self::draw_fleet(seed, false)
    }

    /// Draws a fleet of three machines with disks.
    pub fn trio(seed: u64) -> Self {
        Self::draw_fleet(seed, true)
    }

    fn draw_fleet(seed: u64, is_trio: bool) -> Self {
        let mut dice = Dice::new(seed ^ FLEET);
        let size = dice.pick(&[3, 3, 3, 3, 3, 3, 5, 5, 7]);
        let machines = if is_trio { TRIO } else { size + dice.pick(&[1, 2, 2, 3, 4]) };
        let founders = if dice.chance(500) { 1 } else { dice.pick(&[3, size.min(machines)]) };

        // Only a steady observer replaces a member, so some faults last beyond its youth.
        let is_long = dice.chance(150);
        let fault_time = dice.span(ms(5000), ms(14_000)) + ms(40_000) * u32::from(is_long);

        let mut nodes = draw_nodes(&mut dice, machines, founders, fault_time);
        settings::draw_stalls(&mut dice.split(), &mut nodes[..machines], fault_time);

        // Machines without disks rarely fail together, since the run would end with its group.
        let has_disks = nodes.iter().all(|node| Machine::of(&node.config).has_disk());
        let is_harsh = has_disks || dice.chance(200);
        let fault_plan = draw_faults(&mut dice, &nodes[..machines], fault_time, is_harsh);
        let fleet = Fleet {
            machines,
            founders,
            zones: draw_zones(&mut dice, &nodes, machines),
            interventions: draw_interventions(&mut dice, size, fault_time, is_harsh),
            incidents: if is_trio {
                draw_absences(&mut dice)
            } else {
                draw_incidents(&mut dice, size)
            },
        };

        let mut scenario = Self {
            seed,
            nodes,
            group: true,
            protocols: Protocols::ALL,
            ring: Some((0..founders as u16).collect()),
            mode: Mode::Rest,
            joined: true,
            edges: Vec::new(),
            holds: Vec::new(),
            fleet: Some(fleet),
            fault_plan,
            settings: settings::simulator(&mut dice),
            all_leave: false,
            fault_time,
            patience: PATIENCE,
        };
        scenario.use_defaults_of_agents();
        scenario.draw_holds().draw_values()
    }

    pub(crate) fn machine(&self, node: NodeId) -> Machine {
        Machine::of(&self.node(node).config)
    }

    /// Returns the machines that start only to replace others.
    pub(crate) fn spares(&self) -> &[NodePlan] {
        self.fleet.as_ref().map_or(&[], |fleet| &self.nodes[fleet.machines..])
    }
}

fn draw_nodes(
    dice: &mut Dice,
    machines: usize,
    founders: usize,
    fault_time: Duration,
) -> Vec<NodePlan> {
    let name = |number| Name::new(&format!("p{number}")).expect("a short name without blanks");
    let names: Vec<Name> = (1..=2 * machines).map(name).collect();
    let configs = settings::configs(dice, &shape(names.len()), &names, &[]);

    let usual = dice.pick(&[Storage::Memory, Storage::DataDir, Storage::DataDir, Storage::Durable]);
    let kinds = draw_machines(dice, machines, usual);
    let allows_snapshots = dice.named(1).chance(300);
    let late = dice.pick(&[0, 50, 2000]);
    let slow_ppm_max = dice.pick(&[0, 100, SLOW_PPM_MAX]);
    let leaves = dice.pick(&[0, 0, 200]);
    let locks = draw_lock_names(dice, Mode::Rest);
    let period = WorkPeriod::draw(dice, fault_time, false);

    let mut nodes = Vec::new();
    for (at, (mut config, kind)) in configs.into_iter().zip(kinds).enumerate() {
        if let Some(group) = &mut config.group {
            let listed = if at < founders { &names[..founders] } else { &names[at..=at] };
            group.founding.list = listed.to_vec();
            group.founding.open = true;
            if let Some(order) = &mut group.order {
                order.snapshots &= allows_snapshots;
            }
        }
        kind.configure(&mut config, usual);

        let in_group = kind != Machine::Observer;
        let protocols = Protocols { lock: in_group, order: in_group, gossip: dice.chance(200) };
        let mut plan = Plan::default();
        if at < machines {
            plan = Plan::draw(dice, protocols, &locks, period, fault_time);
            if dice.chance(leaves) {
                plan.from_install.push((dice.up_to(fault_time), Task::Leave));
            }
        }

        let epoch = Duration::from_secs(dice.below(1_000_000));
        let clock = Clock { epoch, slow_ppm: dice.between(0, slow_ppm_max) as u32 };
        nodes.push(NodePlan { config, clock, start: Time::ZERO + dice.up_to(ms(late)), plan });
    }

    if founders == 1 {
        nodes[0].start = Time::ZERO;
        nodes[0].plan.from_start.insert(0, (Duration::ZERO, Task::Start));
    }
    nodes
}

fn shape(size: usize) -> GroupShape {
    GroupShape {
        group: true,
        protocols: Protocols::ALL,
        size,
        next: None,
        mode: Mode::Rest,
        trigger: Trigger::Command,
        crashes_max: size,
        takeover: None,
        joined: true,
    }
}

/// Draws the kinds of all machines. An automatic one replaces each fixed member.
fn draw_machines(dice: &mut Dice, machines: usize, usual: Storage) -> Vec<Machine> {
    if machines == TRIO {
        return vec![Machine::Automatic(usual.max(Storage::DataDir)); 2 * machines];
    }

    let mut kinds = vec![Machine::Automatic(usual); machines];

    if dice.chance(300) {
        for _ in 0..dice.between(1, 3) {
            let storage = dice.pick(&[Storage::Memory, Storage::DataDir, Storage::Durable]);
            kinds[dice.index(machines)] = Machine::Automatic(storage);
        }
    }
    if dice.chance(300) {
        kinds[machines - 1] = Machine::Observer;
    }
    if dice.chance(300) {
        for _ in 0..dice.between(1, 2) {
            kinds[dice.index(3)] = Machine::Fixed;
        }
    }

    let successor = |kind: &Machine| match kind {
        Machine::Fixed => Machine::Automatic(usual),
        other => *other,
    };
    let spares: Vec<Machine> = kinds.iter().map(successor).collect();
    [kinds, spares].concat()
}

/// Draws up to three zones. A spare machine is in the zone of the one that it replaces.
fn draw_zones(dice: &mut Dice, nodes: &[NodePlan], machines: usize) -> BTreeMap<NodeId, Name> {
    let mut zones = BTreeMap::new();
    let names: &[&str] = dice.pick(&[&[][..], &["a", "b"], &["a", "b", "c"]]);

    for (node, spare) in nodes.iter().zip(&nodes[machines..]) {
        if !names.is_empty() && dice.chance(950) {
            let zone = Name::new(dice.pick(names)).expect("a short name");
            zones.extend([(node.id(), zone.clone()), (spare.id(), zone)]);
        }
    }
    zones
}

fn draw_faults(
    dice: &mut Dice,
    nodes: &[NodePlan],
    fault_time: Duration,
    is_harsh: bool,
) -> FaultPlan {
    let ids: Vec<NodeId> = nodes.iter().map(NodePlan::id).collect();
    let crashes_max = if is_harsh { ids.len() } else { 2 };
    let mut fault_plan = FaultPlan::draw(dice, &ids, fault_time, crashes_max);
    fault_plan.draw_bandwidth(dice);
    fault_plan.draw_crash_loop(dice, &ids, fault_time);
    fault_plan.draw_fading(&mut dice.named(2), &ids, fault_time);
    fault_plan.draw_quotas(&mut dice.named(3), &ids, fault_time);

    if dice.chance(150) && is_harsh {
        fault_plan.draw_power_cuts(dice, &ids, fault_time);
    }

    // Early crashes often delay the bootstrap until the faults are over, so most runs have theirs in the second half.
    if dice.chance(600) {
        let outages = fault_plan.outages.iter_mut().map(|outage| &mut outage.at);
        for at in outages.chain(fault_plan.power_cuts.iter_mut().map(|cut| &mut cut.at)) {
            *at = Time::ZERO + (fault_time + at.since(Time::ZERO)) / 2;
        }
    }

    // A machine that creates the group alone may crash only after that.
    if nodes[0].starts() {
        fault_plan.outages.retain(|outage| outage.node != ids[0] || outage.at > Time::ZERO);
    }
    fault_plan
}

fn draw_interventions(
    dice: &mut Dice,
    size: usize,
    fault_time: Duration,
    is_harsh: bool,
) -> Vec<(Time, Intervention)> {
    let mut all = Vec::new();
    for (chance, latest, intervention) in [
        (850, ms(3000), Intervention::Resize(size)),
        (300, fault_time, Intervention::Resize(dice.pick(&[3, 4, 5, 7]))),
        (200, fault_time, Intervention::Resize(size)),
        (350, fault_time, Intervention::Stop(draw_stop(dice, is_harsh))),
        (100, fault_time, Intervention::Stop(draw_stop(dice, is_harsh))),
    ] {
        if dice.chance(chance) {
            all.push((Time::ZERO + dice.up_to(latest), intervention));
        }
    }
    all
}

fn draw_stop(dice: &mut Dice, is_harsh: bool) -> Stop {
    let all = [Targets::SomeMembers, Targets::Members, Targets::Observers, Targets::All];
    let targets = dice.pick(if is_harsh { &all } else { &all[..3] });

    let is_crash = dice.chance(300) && (is_harsh || targets == Targets::Observers);
    Stop { targets, is_crash, spread: dice.pick(&[ms(0), ms(100), ms(1000), ms(5000)]) }
}

fn draw_absences(dice: &mut Dice) -> Vec<Incident> {
    let all = [Absence::Fading, Absence::Lossy, Absence::DuringReboot, Absence::AfterLastMember];
    dice.shuffled(all).into_iter().take(3).map(Incident::OneOfThree).collect()
}

fn draw_incidents(dice: &mut Dice, size: usize) -> Vec<Incident> {
    let mut all = vec![Incident::Resize(size)];
    let other_sizes: Vec<_> = [3, 4, 5, 7].into_iter().filter(|other| *other != size).collect();
    let choices = [
        Incident::Resize(dice.pick(&other_sizes)),
        Incident::CrashLoop,
        Incident::Departure,
        Incident::Departure,
        Incident::RestartOfObservers,
        Incident::Replacement,
    ];
    all.extend(dice.shuffled(choices).into_iter().take(dice.pick(&[1, 1, 2])));

    let loses_majority = dice.chance(150);
    all.push(dice.pick(&[
        Incident::HandOver,
        Incident::Shutdown(Shutdown::Together),
        Incident::Shutdown(Shutdown::OneByOne),
        Incident::Shutdown(Shutdown::PowerFailure),
    ]));

    // These come last, because they leave the fleet with fewer machines.
    if loses_majority {
        all.push(Incident::LostMajority);
    } else if dice.chance(150) {
        all.push(Incident::LostLastMember);
    }
    all
}
