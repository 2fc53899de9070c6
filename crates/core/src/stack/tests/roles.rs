//! Fleets of automatic nodes. All nodes have links to each other here; the simulator has real networks.

use super::*;
use crate::roles::{self, Storage};

/// Returns the settings of an automatic node. The first `founders` nodes are listed.
pub(super) fn automatic(i: usize, founders: usize, instance: u128, storage: Storage) -> Config {
    let instance = roles::automatic(InstanceId(instance), storage);
    let mut settings = config(i, founders.max(i + 1), 0, false);
    settings.life = instance;

    let group = settings.group.as_mut().unwrap();
    group.change.life = instance;
    group.founding.life = instance;
    group.founding.open = true;
    if i >= founders {
        group.founding.list = vec![name(i)];
    }

    let neighbors =
        gossip::Neighbors::Joined { address: format!("{i}"), in_group: true, known: Vec::new() };
    let gossip = gossip::Config { life: instance, neighbors, ..gossip::tests::joined(name(i)) };
    Config { gossip: Some(gossip), ..settings }
}

/// Returns a group that the first node has created, and that all others have joined or observe.
pub(super) fn fleet_with(n: usize, seed: u64, storage: impl Fn(usize) -> Storage) -> Group<Stack> {
    let mut fleet = starting(n, seed, |i| automatic(i, 1, i as u128, storage(i)));
    fleet.run(10_000 * MS);
    fleet
}

pub(super) fn fleet(n: usize, seed: u64) -> Group<Stack> {
    fleet_with(n, seed, |_| Storage::DataDir)
}

impl Group<Stack> {
    pub(super) fn voters(&self) -> Vec<usize> {
        self.running().into_iter().filter(|i| self.node(*i).view().is_some()).collect()
    }

    pub(super) fn observers(&self) -> Vec<usize> {
        self.running().into_iter().filter(|i| self.node(*i).observes()).collect()
    }

    pub(super) fn resize(&mut self, size: usize) {
        self.command(self.voters()[0], Command::Roles(roles::Command::Resize(size)));
        self.run(10_000 * MS);
    }

    fn configure(&mut self, i: usize, zone: &str, expected: usize) {
        let zone = crate::Name::new(zone).ok();
        self.command(i, Command::Roles(roles::Command::Configure { zone, expected }));
    }

    /// Checks that this many nodes share a view, and that all others observe it.
    #[track_caller]
    pub(super) fn check_roles(&self, members: usize) {
        let voters = self.voters();
        assert_eq!(voters.len(), members);
        assert_eq!(self.members(voters[0]).len(), members);
        assert_eq!(self.observers().len(), self.running().len() - members);

        for i in self.running() {
            assert_eq!(self.node(i).plan().map(|plan| plan.view), self.view_number(voters[0]));
        }
    }
}

#[test]
fn small_fleet_joins_at_once() {
    let fleet = fleet(7, 1);

    fleet.check_roles(7);
    let changes_role = |(_, it): &(_, Event)| matches!(it, Event::Roles(roles::Event::Role { .. }));
    assert!(!fleet.events.iter().any(changes_role));
}

#[test]
fn joiner_with_less_storage_is_in_no_view() {
    for seed in 0..10 {
        let storage = |i| if i < 4 { Storage::DataDir } else { Storage::Memory };
        let fleet = fleet_with(7, seed, storage);

        fleet.check_roles(4);
        let has_view = |i| fleet.events_at(i).any(|it| matches!(it, Event::View { .. }));
        assert!(!(4..7).any(has_view), "seed {seed}");
    }
}

#[test]
fn observers_replace_dead_members() {
    for seed in 0..10 {
        let mut fleet = fleet(10, seed);
        fleet.check_roles(7);

        fleet.voters()[..2].iter().for_each(|i| fleet.kill(*i));
        fleet.run(6000 * MS);
        fleet.check_roles(7);
    }
}

#[test]
fn volunteers_do_not_wait_for_each_other() {
    for seed in 0..10 {
        let mut fleet = fleet(9, seed);
        let [first, second] = fleet.observers()[..] else { panic!("seed {seed}") };
        for (i, contact) in [(first, second), (second, first)] {
            let join = gossip::Command::Join { name: name(contact), address: format!("{contact}") };
            fleet.command(i, Command::Gossip(join));
        }

        fleet.voters()[..2].iter().for_each(|i| fleet.kill(*i));
        fleet.run(8000 * MS);
        fleet.check_roles(7);
    }
}

/// The members are not in the list of the founders, so only the plan can lead those to the group.
#[test]
fn founders_without_records_do_not_wait_for_each_other() {
    let founder = |i: usize, instance| automatic(i, 2, instance, Storage::Memory);
    let mut fleet = Group::new(5, 1, |i| Stack::new(founder(i, i as u128)));
    fleet.start();
    fleet.configure(0, "", 5);
    fleet.run(10_000 * MS);

    let dead = [0, 1, 3, 4];
    for i in dead {
        fleet.kill(i);
    }
    fleet.run(5000 * MS);
    fleet.force(2, &dead);
    fleet.run(5000 * MS);
    fleet.check_roles(1);

    (0..2).for_each(|i| fleet.replace(founder(i, 100 + i as u128)));
    for (i, contact) in [(0, 1), (1, 0)] {
        let join = gossip::Command::Join { name: name(contact), address: format!("{contact}") };
        fleet.command(i, Command::Gossip(join));
    }
    fleet.run(20_000 * MS);
    fleet.check_roles(3);
}

#[test]
fn observer_with_less_storage_is_not_promoted() {
    let mut fleet = fleet(3, 1);
    fleet.resize(3);
    fleet.replace(automatic(3, 1, 3, Storage::Memory));
    fleet.run(3000 * MS);

    fleet.kill(1);
    fleet.run(20_000 * MS);
    fleet.check_roles(2);
}

#[test]
fn member_retires_after_its_guard() {
    let mut fleet = fleet(4, 1);
    let last = fleet.members(0)[3];
    fleet.lock(last, 1);
    fleet.lock(last, 2);
    fleet.run(1000 * MS);

    fleet.resize(3);
    fleet.send(last, 3);
    assert_eq!((fleet.voters().len(), fleet.observers()), (4, vec![last]));

    fleet.unlock(last, 1);
    fleet.run(1000 * MS);
    fleet.check_roles(3);

    let refused = |event: &Event| match event {
        Event::Lock(tokenring::Event::Lost { .. }) => panic!("the guard has ended"),
        Event::Lock(tokenring::Event::Refused { ticket, .. })
        | Event::Order(multicast::Event::Refused { ticket, .. }) => Some(*ticket),
        _ => None,
    };
    assert_eq!(fleet.events_at(last).filter_map(refused).collect::<Vec<_>>(), [2, 3]);
}

#[test]
fn retired_member_takes_its_plan_from_the_decision() {
    let mut fleet = fleet(4, 1);
    let last = fleet.members(0)[3];
    fleet.command(0, Command::Roles(roles::Command::Resize(3)));
    fleet.run_until(|fleet| fleet.node(last).view().is_none());

    let body = change::Body::Beat {
        hears: 0b111,
        joiners: <_>::default(),
        wedged: None,
        pace: <_>::default(),
    };
    let cluster = fleet.records[&last].cluster;
    let view = fleet.records[&last].installed.view.number + 1;
    let message = Message::Change(change::Message { cluster, view, body });
    fleet.input(last, Input::Message { from: name(0).id(), message });

    assert_eq!(fleet.node(last).plan().map(|plan| plan.view), Some(view));
}

#[test]
fn retired_member_returns_without_repeating_deliveries() {
    let mut fleet = fleet(5, 1);
    fleet.send(0, 1);
    fleet.resize(3);
    fleet.check_roles(3);

    fleet.send(0, 2);
    fleet.resize(5);
    fleet.check_roles(5);
    assert!((0..5).all(|i| fleet.delivered(i).len() == 2));
}

#[test]
fn size_survives_a_power_cut() {
    let mut fleet = fleet(5, 1);
    fleet.resize(3);

    (0..5).for_each(|i| fleet.remove(i));
    (0..5).for_each(|i| fleet.restart(automatic(i, 1, 100 + i as u128, Storage::DataDir)));
    fleet.run(20_000 * MS);
    fleet.check_roles(3);
}

#[test]
fn members_spread_over_the_zones() {
    let mut fleet = fleet(3, 1);
    fleet.resize(3);
    (3..6).for_each(|i| fleet.replace(automatic(i, 1, i as u128, Storage::DataDir)));
    for (i, zone) in ["a", "a", "a", "b", "b", "c"].into_iter().enumerate() {
        fleet.configure(i, zone, 0);
    }

    fleet.run(90_000 * MS);
    fleet.check_roles(3);
    let plan = fleet.node(0).plan().unwrap().clone();
    assert_eq!(plan.voters.iter().flat_map(|it| &it.zone).collect::<BTreeSet<_>>().len(), 3);

    fleet.run(60_000 * MS);
    assert_eq!(fleet.node(0).plan(), Some(&plan));
}

#[test]
fn group_outlives_all_of_its_members() {
    for seed in 0..10 {
        let mut fleet = fleet(6, seed);
        fleet.resize(3);
        let members = fleet.voters();

        for i in members {
            fleet.command(i, Command::Leave);
        }
        for _ in 0..50 {
            fleet.run(100 * MS);
            let has_left = |i: &usize| fleet.events.contains(&(*i, Event::LeaveDone));
            let gone: Vec<usize> = fleet.running().into_iter().filter(has_left).collect();
            for i in gone {
                fleet.kill(i);
            }
        }

        assert_eq!(fleet.running().len(), 3, "seed {seed}");
        fleet.run(5000 * MS);
        fleet.check_roles(3);
    }
}

#[test]
fn members_wait_for_a_slow_volunteer() {
    let mut fleet = fleet(4, 1);
    fleet.resize(3);
    let observer = fleet.observers()[0];
    let members = fleet.voters();
    for i in &members {
        fleet.command(*i, Command::Leave);
    }

    let is_volunteer = |fleet: &Group<Stack>, i: usize| {
        fleet.node(i).gossip().unwrap().member(id(observer)).unwrap().in_group
    };
    let last = members[0];
    fleet.cut.insert((last, observer));
    fleet.run_until(|fleet| is_volunteer(fleet, last));

    fleet.run(2500 * MS);
    assert!(!fleet.events.contains(&(last, Event::LeaveDone)));
    assert!(fleet.node(last).has_slow_transfers());

    fleet.cut.clear();
    fleet.run(5000 * MS);
    assert_eq!(fleet.members(observer), [observer]);
}

/// The driver ends a leaving node after a few seconds, unless it has slow transfers.
#[test]
fn members_that_leave_together_wait_for_slow_observers() {
    let mut fleet = fleet(4, 1);
    fleet.resize(3);
    let observer = fleet.observers()[0];
    let members = fleet.voters();

    for i in &members {
        fleet.cut.insert((*i, observer));
        fleet.command(*i, Command::Leave);
    }
    fleet.run(2500 * MS);
    assert!(members.iter().all(|i| fleet.node(*i).has_slow_transfers()));

    fleet.cut.clear();
    fleet.run(8000 * MS);
    assert_eq!(fleet.members(observer), [observer]);
}

#[test]
fn observers_never_replace_a_majority() {
    let mut fleet = fleet(6, 1);
    fleet.resize(3);
    let members = fleet.voters();

    members[1..].iter().for_each(|i| fleet.kill(*i));
    fleet.run(60_000 * MS);
    assert_eq!(fleet.voters(), members[..1]);

    // Former members belong to the old group, so they give way and restart (V12).
    fleet.force(members[0], &members[1..]);
    for instance in 100..140 {
        fleet.run(1000 * MS);
        for i in fleet.running() {
            if fleet.node(i).order().is_none() {
                fleet.kill(i);
                fleet.restart(automatic(i, 1, instance, Storage::DataDir));
            }
        }
    }
    fleet.check_roles(3);
}

#[test]
fn founders_create_one_group_when_all_nodes_run() {
    let founder = |i: usize, instance| automatic(i, 3, instance, Storage::Memory);
    let mut fleet = Group::new(5, 1, |i| Stack::new(founder(i, i as u128)));
    fleet.start();
    fleet.configure(0, "", 6);
    fleet.run(10_000 * MS);
    assert_eq!(fleet.voters(), []);

    fleet.replace(founder(5, 5));
    fleet.run(10_000 * MS);
    fleet.check_roles(6);
    let group_id = fleet.node(5).plan().unwrap().group_id;

    for i in 0..3 {
        fleet.kill(i);
        fleet.run(5000 * MS);
    }
    (0..3).for_each(|i| fleet.replace(founder(i, 100 + i as u128)));
    fleet.configure(0, "", 6);
    fleet.run(10_000 * MS);

    fleet.check_roles(6);
    assert_eq!(fleet.node(0).plan().unwrap().group_id, group_id);
}
