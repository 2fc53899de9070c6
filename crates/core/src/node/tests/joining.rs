//! Groups that nodes can join without a list of all members.

use super::*;
use alloc::collections::BTreeSet;

/// A node that lists only itself. With `founds`, it creates a group at once.
fn loner(i: usize, life: u128, founds: bool) -> Node {
    let mut config = config(i, 1, life, false);
    let bootstrap = &mut config.group.as_mut().unwrap().bootstrap;
    bootstrap.list = [name(i)].into();
    bootstrap.open = true;
    if founds {
        bootstrap.trigger = bootstrap::Trigger::FirstOfList;
    }
    Node::new(config)
}

fn members(group: &Group<Node>, i: usize) -> Vec<Name> {
    let view = group.machines[&id(i)].view();
    let names = view.into_iter().flat_map(|view| view.members.iter());
    names.map(|member| member.name.clone()).collect()
}

#[test]
fn one_founds_and_the_others_come_in() {
    let mut group = Group::new((0..4).map(|i| (id(i), loner(i, 10 + i as u128, i == 0))), 1);
    group.start();
    group.run(5000 * MS);
    let all = members(&group, 0);
    assert_eq!(all.len(), 4);
    for i in 0..4 {
        assert_eq!(members(&group, i), all, "p{}", i + 1);
        group.input(id(i), lock(1));
        group.run(100 * MS);
        let release =
            tokenring::Command::Unlock { lock: tokenring::LockName::default_lock(), ticket: 1 };
        group.input(id(i), Input::Command(Command::Lock(release)));
    }
    let fences: BTreeSet<u64> = (0..4).flat_map(|i| fences(&group, i)).collect();
    assert_eq!(fences.len(), 4);

    // A dead member makes room, and can rejoin under its name through any remaining one.
    kill(&mut group, 0);
    group.run(5000 * MS);
    assert_eq!(members(&group, 1).len(), 3);
    come_back(&mut group, loner(0, 99, false), None);
    group.run(5000 * MS);
    assert_eq!(members(&group, 0).len(), 4);
}

/// Restarts p1 and connects it to all others.
fn come_back(group: &mut Group<Node>, node: Node, record: Option<Record>) {
    let others: Vec<NodeId> = group.machines.keys().copied().collect();
    group.machines.insert(id(0), node);
    group.input(id(0), Input::Start(record.map(|record| Box::new(record.into()))));
    for peer in others {
        group.input(id(0), Input::LinkUp(peer));
        group.input(peer, Input::LinkUp(id(0)));
    }
}

#[test]
fn who_has_asked_to_be_taken_in_founds_no_group_of_its_own() {
    // The node was first started to join, and then to create a group.
    let record = Record::of_lives(7, &name(0), [InstanceId(1)].into());
    let mut group = Group::new([], 1);
    come_back(&mut group, loner(0, 2, true), Some(record));
    group.run(5000 * MS);
    assert_eq!(members(&group, 0), []);
    // A group exists.
    group.machines.insert(id(1), loner(1, 3, true));
    group.input(id(1), Input::Start(None));
    group.input(id(0), Input::LinkUp(id(1)));
    group.input(id(1), Input::LinkUp(id(0)));
    group.run(5000 * MS);
    assert_eq!(members(&group, 0), [name(1), name(0)]);
}

/// The node hears of the other group first.
#[test]
fn node_joins_the_group_of_its_contact() {
    let mut group = Group::new((0..3).map(|i| (id(i), loner(i, 10 + i as u128, i < 2))), 1);
    (0..3).for_each(|i| group.input(id(i), Input::Start(None)));
    let address = "p2:1".into();
    let join = gossip::Command::Join { name: name(1), address };
    group.input(id(2), Input::Command(Command::Gossip(join)));
    let cut = [(id(1), id(2)), (id(2), id(1))];
    group.cut.extend(cut);
    for i in 0..2 {
        group.input(id(i), Input::LinkUp(id(2)));
        group.input(id(2), Input::LinkUp(id(i)));
    }
    group.run(1000 * MS);
    for pair in &cut {
        group.cut.remove(pair);
    }
    group.run(5000 * MS);
    assert_eq!(members(&group, 2), [name(1), name(2)]);
}
