//! The machines of a run, with their links.

use crate::{
    dice::{Dice, ms},
    network::{Rule, Verdict},
    sim::{Clock, Settings, Simulator},
};
use core::time::Duration;
use roundelay_core::{
    bootstrap::{self, Trigger},
    change, detector,
    gossip::{self, Neighbors, Strategy},
    id::{InstanceId, Name, NodeId},
    protocol::Input,
    roles::{Storage, automatic},
    scheduler,
    stack::{Command, Config, Event, GroupConfig, Stack},
    tokenring::Mode,
    values,
};
use std::{cell::RefCell, collections::BTreeSet, rc::Rc};

pub(super) const LEASE: Duration = ms(5000);

pub(super) struct Machines {
    pub(super) sim: Simulator<Stack>,
    list: Vec<Machine>,
    /// The open links, in both directions. No message passes without one.
    links: Rc<RefCell<BTreeSet<(NodeId, NodeId)>>>,
    instances: u128,
}

struct Machine {
    name: Name,
    /// Machines on the same island reach each other.
    island: u64,
    wanted: BTreeSet<NodeId>,
}

impl Machines {
    /// Creates machines that have yet to be [added](Self::add_member).
    pub(super) fn off(count: usize, mut dice: Dice) -> Self {
        let machine = |number| Machine {
            name: Name::new(&format!("p{number}")).expect("a short name without blanks"),
            island: 0,
            wanted: BTreeSet::new(),
        };
        let list = (1..=count).map(machine).collect();

        let mut sim = Simulator::new(dice.split(), Settings::default());
        sim.network.latency = (ms(1), ms(dice.pick(&[2, 100])));
        let mut machines = Self { sim, list, links: Rc::default(), instances: 0 };
        machines.require_links();
        machines
    }

    /// Starts a machine that joins the group of its contact, or creates one.
    pub(super) fn add_member(
        &mut self,
        machine: usize,
        contact: Option<usize>,
        is_automatic: bool,
    ) {
        let mut config = self.new_config(machine);
        if is_automatic {
            config.life = automatic(config.life, Storage::Memory);
        }

        let neighbors = Neighbors::Joined {
            address: config.name.to_string(),
            in_group: true,
            known: Vec::new(),
        };
        config.gossip =
            config.gossip.map(|gossip| gossip::Config { neighbors, life: config.life, ..gossip });
        config.group = Some(group_config(&config, contact.is_none()));

        let clock = Clock { epoch: Duration::ZERO, slow_ppm: 0 };
        self.sim.add(self.id(machine), Stack::new(config), clock, self.sim.now());
        self.command(machine, Command::Values(values::Command::Load(Vec::new())));
        self.command(
            machine,
            Command::Scheduler(scheduler::Command::Configure { has_disk: false }),
        );

        if let Some(name) = contact.map(|contact| self.list[contact].name.clone()) {
            self.command(
                machine,
                Command::Gossip(gossip::Command::Join { address: name.to_string(), name }),
            );
        }
    }

    /// Closes the links of one machine.
    pub(super) fn isolate(&mut self, machine: usize) {
        self.list[machine].island = 1;
    }

    pub(super) fn command(&mut self, machine: usize, command: Command) {
        self.sim.command(self.id(machine), command);
    }

    pub(super) fn rejoin(&mut self) {
        self.list.iter_mut().for_each(|machine| machine.island = 0);
    }

    pub(super) fn crash(&mut self, machine: usize) {
        if self.sim.runs(self.id(machine)) {
            self.sim.crash(self.id(machine));
            self.list[machine].wanted.clear();
        }
    }

    pub(super) fn on_event(&mut self, node: NodeId, event: Event) {
        let machine = self.list.iter_mut().find(|machine| machine.name.id() == node);
        let machine = machine.expect("each node has a machine");

        match event {
            Event::Gossip(gossip::Event::LinkWanted { name, .. }) => {
                machine.wanted.insert(name.id());
            }
            Event::Gossip(gossip::Event::LinkUnwanted(peer)) => _ = machine.wanted.remove(&peer),
            _ => {}
        }
    }

    /// Opens the links that one end wants and that work, and closes all others.
    pub(super) fn update_links(&mut self) {
        let mut links = self.links.borrow_mut();
        let ids: Vec<NodeId> = self.list.iter().map(|machine| machine.name.id()).collect();
        let all = || self.list.iter().zip(ids.iter().copied());

        for ((one, from), (other, to)) in all().flat_map(|one| all().map(move |it| (one, it))) {
            let is_wanted = one.wanted.contains(&to) || other.wanted.contains(&from);
            let works = || one.island == other.island && self.sim.runs(from) && self.sim.runs(to);

            if is_wanted && works() {
                if links.insert((from, to)) {
                    self.sim.input(from, Input::LinkUp(to));
                }
            } else if links.remove(&(from, to)) {
                self.sim.input(from, Input::LinkDown(to));
            }
        }
    }

    fn require_links(&mut self) {
        let links = Rc::clone(&self.links);
        self.sim.network.add([Rule::new(None, move |packet, _| {
            let has_link = links.borrow().contains(&(packet.from, packet.to));
            if has_link { Verdict::Pass } else { Verdict::Drop }
        })]);
    }

    pub(super) fn id(&self, machine: usize) -> NodeId {
        self.list[machine].name.id()
    }

    fn new_config(&mut self, machine: usize) -> Config {
        self.instances += 1;
        let life = InstanceId(self.instances);
        let name = self.list[machine].name.clone();
        let others = self.list.iter().filter(|other| other.name != name);
        let known = others.map(|other| (other.name.clone(), other.name.to_string())).collect();

        let gossip = gossip::Config {
            name: name.clone(),
            life,
            neighbors: Neighbors::Joined { address: name.to_string(), in_group: false, known },
            strategy: Strategy::Tree,
            rumor_bytes_max: 1 << 20,
            piece_bytes: gossip::PIECE_BYTES_MIN,
            // Most changes expire as rumors before a machine returns.
            retention_age: ms(2000),
            retention_bytes: 1 << 20,
            round: ms(50),
            anti_entropy: ms(2000),
            origins_max: 1000,
        };

        let detector = detector::Config { heartbeat: ms(1000), suspect_min: ms(3000) };
        Config { name, life, detector, group: None, gossip: Some(gossip) }
    }
}

fn group_config(&Config { ref name, life, .. }: &Config, creates: bool) -> GroupConfig {
    let founding = bootstrap::Config {
        name: name.clone(),
        life,
        list: vec![name.clone()],
        next: None,
        trigger: if creates { Trigger::FirstOfList } else { Trigger::Command },
        mode: Mode::Rest,
        lease: LEASE,
        first_view: 1,
        open: true,
    };
    let change = change::Config {
        name: name.clone(),
        life,
        next: None,
        grace: ms(1000),
        patience: ms(3000),
        repeat: ms(250),
        evict_slow: None,
    };
    GroupConfig { founding, change, lock: None, order: None }
}
