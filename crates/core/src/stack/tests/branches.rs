//! Two branches of one group meet (V12).

use super::*;

/// Returns a number for an instance that starts now.
fn instance(group: &Group<Stack>, i: usize) -> u128 {
    u128::from(group.scheduler.now.as_nanos() / 1_000_000) << 80 | i as u128
}

fn reboot(group: &mut Group<Stack>, i: usize, n: usize) {
    group.kill(i);
    group.restart(config(i, n, instance(group, i), false));
    group.run(8000 * MS);
}

fn isolate(group: &mut Group<Stack>, i: usize, n: usize) {
    group.cut.extend((0..n).flat_map(|peer| [(i, peer), (peer, i)]));
    group.run(6000 * MS);
}

fn force(group: &mut Group<Stack>, i: usize, dead: &[usize]) {
    group.force(i, dead);
    group.run(1000 * MS);
}

/// Acquires the lock, and returns the fence.
fn hold(group: &mut Group<Stack>, i: usize) -> u64 {
    group.events.clear();
    group.lock(i, 1);
    group.run(2 * LEASE);
    group.fences(i)[0]
}

/// Heals the network, and returns the nodes that give way.
fn meet(group: &mut Group<Stack>) -> Vec<usize> {
    group.cut.clear();
    group.run(8000 * MS);
    let gave_way = |event: &Event| matches!(event, Event::Change(change::Event::GaveWay { .. }));
    group.events.iter().filter(|(_, event)| gave_way(event)).map(|(node, _)| *node).collect()
}

fn view(group: &Group<Stack>, i: usize) -> &View {
    group.node(i).view().expect("a member")
}

#[test]
fn mistaken_force_gives_way_to_the_majority() {
    let mut group = group(3, 1);
    isolate(&mut group, 2, 3);
    force(&mut group, 2, &[0, 1]);
    let forced = hold(&mut group, 2);

    assert_eq!(meet(&mut group), [2]);
    let is_lost = |event: &Event| matches!(event, Event::Lock(tokenring::Event::Lost { .. }));
    assert!(group.events_at(2).any(is_lost));
    assert!(hold(&mut group, 0) > forced);

    reboot(&mut group, 2, 3);
    assert_eq!(view(&group, 2).len(), 3);
}

#[test]
fn side_without_a_lease_gives_way() {
    let mut group = group(2, 1);
    group.kill(0);
    group.run(3000 * MS);
    force(&mut group, 1, &[0]);
    reboot(&mut group, 0, 2);

    assert_eq!(meet(&mut group), [0]);
    assert_eq!(view(&group, 1).number, EPOCH_VIEWS);
}

#[test]
fn force_from_the_earlier_view_gives_way() {
    let mut group = group(3, 1);
    isolate(&mut group, 2, 3);
    group.kill(0);
    force(&mut group, 2, &[0, 1]);
    group.run(3000 * MS);
    force(&mut group, 1, &[0]);

    assert_eq!(view(&group, 1).number, view(&group, 2).number);
    assert_eq!(meet(&mut group), [2]);
}

#[test]
fn old_copy_with_a_larger_view_gives_way() {
    let mut group = group(2, 1);
    let backup = group.records[&0].clone();
    group.command(0, Command::Leave);
    group.run(3000 * MS);

    isolate(&mut group, 0, 2);
    group.records.insert(0, backup);
    (0..3).for_each(|_| reboot(&mut group, 0, 2));
    assert!(view(&group, 0).number > view(&group, 1).number);

    let copied = hold(&mut group, 0);
    assert_eq!(meet(&mut group), [0]);
    assert!(group.events.iter().all(|(_, event)| !matches!(event, Event::Out { .. })));
    assert!(hold(&mut group, 1) > copied && view(&group, 1).number < EPOCH_VIEWS);
}

/// Leaves p1 cut off with a copy in which it is alone, while p2 and p3 are the real group.
fn group_beside_old_copy() -> Group<Stack> {
    let mut group = group(3, 1);
    for i in [2, 1] {
        group.kill(i);
        group.run(3000 * MS);
    }
    let backup = group.records[&0].clone();

    (1..3).for_each(|i| reboot(&mut group, i, 3));

    isolate(&mut group, 0, 3);
    group.records.insert(0, backup);
    reboot(&mut group, 0, 3);
    assert_eq!((view(&group, 0).len(), view(&group, 1).len()), (1, 2));
    group
}

fn reports_split(group: &Group<Stack>, i: usize) -> bool {
    group.events.contains(&(i, Event::Change(change::Event::Split { from: id(0) })))
}

#[test]
fn old_copy_does_not_win_after_a_power_cut() {
    let mut group = group_beside_old_copy();
    group.kill(1);
    group.cut.clear();
    reboot(&mut group, 2, 3);
    assert_eq!(meet(&mut group), []);
    assert!(reports_split(&group, 2));

    reboot(&mut group, 1, 3);
    assert_eq!(meet(&mut group), [0]);
}

#[test]
fn old_copy_does_not_win_by_a_crash_loop() {
    let mut group = group_beside_old_copy();
    (0..80).for_each(|_| reboot(&mut group, 0, 3));
    let before = view(&group, 1).clone();

    group.cut.clear();
    reboot(&mut group, 0, 3);

    assert_eq!(meet(&mut group), []);
    assert!(*view(&group, 1) == before && reports_split(&group, 1));
}

#[test]
fn member_from_before_the_known_history_gives_way() {
    let mut group = group(3, 1);
    group.kill(2);
    group.run(3000 * MS);
    for _ in 0..70 {
        group.kill(1);
        (0..2).for_each(|i| reboot(&mut group, i, 3));
    }

    reboot(&mut group, 2, 3);
    assert_eq!(meet(&mut group), [2]);
}

#[test]
fn node_that_gave_way_creates_no_group() {
    let mut group = group(2, 1);
    isolate(&mut group, 1, 2);
    force(&mut group, 1, &[0]);
    assert_eq!(meet(&mut group), [1]);

    let mut config = config(1, 2, instance(&group, 1), false);
    let bootstrap = &mut config.group.as_mut().unwrap().founding;
    bootstrap.list = vec![name(1)];
    bootstrap.trigger = bootstrap::Trigger::FirstOfList;

    group.remove(0);
    group.remove(1);
    group.restart(config);
    group.run(3000 * MS);
    assert_eq!(group.node(1).view(), None);
}
