//! The machines of a fleet: automatic nodes in three zones, of which the first seven create the group.

use super::LATENCY;
use crate::{
    dice::{Dice, ms},
    sim::{Clock, Simulator},
};
use core::time::Duration;
use roundelay_core::{
    bootstrap::{self, Trigger},
    change, detector,
    gossip::{self, Member, MemberState, Neighbors, Roster, Strategy},
    holds,
    id::{InstanceId, Name},
    multicast,
    roles::{self, SIZE_DEFAULT, Storage},
    stack::{Command, Config, GroupConfig, Stack},
    time::Time,
    tokenring::{self, Mode},
};

const ZONES: [&str; 3] = ["a", "b", "c"];
const HEARTBEAT: Duration = ms(1000);
const SUSPECT_MIN: Duration = ms(3000);

/// Adds machines that know each other from the start.
pub(super) fn add(sim: &mut Simulator<Stack>, count: usize, dice: &mut Dice) {
    let members: Vec<Member> = (1..=count).map(|number| member(number, dice.number())).collect();
    let founders: Vec<Name> = members[..SIZE_DEFAULT].iter().map(|it| it.name.clone()).collect();
    let roster = Roster::new(members.iter().cloned(), false);

    for (member, zone) in members.iter().zip(ZONES.iter().cycle()) {
        let list = if member.in_group { founders.clone() } else { vec![member.name.clone()] };
        let stack = Stack::within(config(member, list), &roster, (LATENCY.0 + LATENCY.1) / 2);
        let node = member.name.id();

        // Only the periods of their timers have to differ. Links need both ends, so all start at once.
        let clock = Clock { epoch: Duration::ZERO, slow_ppm: dice.below(50_000) as u32 };
        sim.add(node, stack, clock, Time::ZERO);
        sim.command(node, Command::Holds(holds::Command::Load(Box::default())));
        let configure = roles::Command::Configure { zone: Name::new(zone).ok(), expected: count };
        sim.command(node, Command::Roles(configure));
    }
}

/// Starts one more machine, which joins through the first one.
pub(super) fn join(sim: &mut Simulator<Stack>, number: usize) {
    let member = member(number, 1);
    let node = member.name.id();
    let stack = Stack::new(config(&member, vec![member.name.clone()]));

    sim.add(node, stack, Clock { epoch: Duration::ZERO, slow_ppm: 0 }, sim.now());
    sim.command(node, Command::Holds(holds::Command::Load(Box::default())));

    // In a zone of its own, it would replace a member (R6).
    let configure = roles::Command::Configure { zone: Name::new(ZONES[0]).ok(), expected: 0 };
    sim.command(node, Command::Roles(configure));

    let join = gossip::Command::Join { name: name(1), address: String::new() };
    sim.command(node, Command::Gossip(join));
}

pub(super) fn name(number: usize) -> Name {
    Name::new(&format!("m{number}")).expect("a short name without blanks")
}

fn member(number: usize, instance: u64) -> Member {
    Member {
        name: name(number),
        life: roles::automatic(InstanceId(instance.into()), Storage::DataDir),
        // No message needs an address here, and each copy of a table would have to allocate them all.
        address: String::new(),
        incarnation: 0,
        state: MemberState::Alive,
        in_group: number <= SIZE_DEFAULT,
    }
}

/// Returns the default settings of an agent.
fn config(member: &Member, list: Vec<Name>) -> Config {
    let gossip = gossip::Config {
        name: member.name.clone(),
        life: member.life,
        neighbors: Neighbors::Joined {
            address: member.address.clone(),
            in_group: member.in_group,
            known: Vec::new(),
        },
        strategy: Strategy::Tree,
        rumor_bytes_max: 64 << 20,
        piece_bytes: 60 << 10,
        retention_age: Duration::from_mins(10),
        retention_bytes: 64 << 20,
        round: ms(50),
        anti_entropy: ms(2000),
        origins_max: 2 * gossip::MEMBERS_MAX,
    };

    Config {
        name: member.name.clone(),
        life: member.life,
        detector: detector::Config { heartbeat: HEARTBEAT, suspect_min: SUSPECT_MIN },
        group: Some(group(member, list)),
        gossip: Some(gossip),
    }
}

fn group(member: &Member, list: Vec<Name>) -> GroupConfig {
    let me = member.name.id();

    GroupConfig {
        founding: bootstrap::Config {
            name: member.name.clone(),
            life: member.life,
            list,
            next: None,
            trigger: Trigger::Command,
            mode: Mode::Rest,
            lease: ms(5000),
            first_view: 1,
            open: true,
        },
        change: change::Config {
            name: member.name.clone(),
            life: member.life,
            next: None,
            grace: ms(100),
            patience: SUSPECT_MIN,
            repeat: ms(200),
            evict_slow: None,
        },
        lock: Some(tokenring::Config {
            me,
            hold: ms(100),
            turn: 1,
            waiters_max: 1000,
            locks_max: 1000,
            repeat: ms(100),
            try_timeout: ms(1000),
            idle: None,
        }),
        order: Some(multicast::Config {
            me,
            message_bytes_max: 1 << 20,
            fragment_bytes: 60 << 10,
            unstable_bytes_max: 1 << 25,
            unread_bytes_max: 1 << 25,
            history_messages_max: 10_000,
            history_bytes_max: 1 << 25,
            heartbeat: ms(100),
            repeat: ms(100),
            durable: false,
            snapshots: false,
            near: Duration::ZERO,
        }),
    }
}
