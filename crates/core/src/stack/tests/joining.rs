//! Groups that nodes can join without a list of all members.

use super::*;

/// Configures a node that lists only itself. With `starts`, it creates a group at once.
fn unlisted(i: usize, instance: u128, starts: bool) -> Config {
    let mut config = config(i, 1, instance, false);
    let bootstrap = &mut config.group.as_mut().unwrap().founding;
    bootstrap.list = vec![name(i)];
    bootstrap.open = true;
    if starts {
        bootstrap.trigger = bootstrap::Trigger::FirstOfList;
    }
    config
}

/// Returns `n` such nodes, of which the first `starters` create a group.
fn nodes(n: usize, starters: usize) -> Group<Stack> {
    Group::new(n, 1, |i| Stack::new(unlisted(i, 10 + i as u128, i < starters)))
}

#[test]
fn unlisted_nodes_join_open_group() {
    let mut group = nodes(4, 1);
    group.start();
    group.run(5000 * MS);
    let all = group.members(0);
    assert_eq!(all.len(), 4);

    for i in 0..4 {
        assert_eq!(group.members(i), all, "p{}", i + 1);
        group.lock(i, 1);
        group.run(100 * MS);
        group.unlock(i, 1);
    }
    let fences: BTreeSet<u64> = (0..4).flat_map(|i| group.fences(i)).collect();
    assert_eq!(fences.len(), 4);

    // A dead member makes room, and can rejoin under its name through any remaining one.
    group.kill(0);
    group.run(5000 * MS);
    assert_eq!(group.members(1).len(), 3);
    group.replace(unlisted(0, 99, false));
    group.run(5000 * MS);
    assert_eq!(group.members(0).len(), 4);
}

#[test]
fn former_joiner_starts_no_group() {
    // The node was first started to join, and then to create a group.
    let record = Record::of_lives(7, &name(0), [instance_id(1)].into());
    let mut group = nodes(0, 0);
    group.records.insert(0, record);
    group.restart(unlisted(0, 2, true));
    group.run(5000 * MS);
    assert_eq!(group.members(0), []);

    group.replace(unlisted(1, 3, true));
    group.run(5000 * MS);
    assert_eq!(group.members(0), [1, 0]);
}

/// The node hears of the other group first.
#[test]
fn node_joins_the_group_of_its_contact() {
    let mut group = nodes(3, 2);
    (0..3).for_each(|i| group.input(i, Input::Start(None)));
    let join = gossip::Command::Join { name: name(1), address: "p2:1".into() };
    group.command(2, Command::Gossip(join));

    group.cut.extend([(1, 2), (2, 1)]);
    for i in 0..2 {
        group.input(i, Input::LinkUp(id(2)));
        group.input(2, Input::LinkUp(id(i)));
    }
    group.run(1000 * MS);

    group.cut.clear();
    group.run(5000 * MS);
    assert_eq!(group.members(2), [1, 2]);
}

/// A request may arrive after its sender has gone.
#[test]
fn join_needs_a_link() {
    let mut group = nodes(1, 1);
    group.start();

    let body = change::Body::Join {
        name: name(1),
        life: instance_id(7),
        next: None,
        hears: vec![id(0)],
        shares: true,
    };
    let group_id = group.records[&0].cluster;
    let message = Message::Change(change::Message { cluster: group_id, view: 0, body });
    let join = Input::Message { from: id(1), message };

    group.input(0, join.clone());
    assert_eq!(group.members(0), [0]);

    group.input(0, Input::LinkUp(id(1)));
    group.input(0, join);
    assert_eq!(group.members(0), [0, 1]);
}
