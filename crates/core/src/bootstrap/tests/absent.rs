//! Starts without absent members.

use super::*;
use crate::view::EPOCH_VIEWS;

/// A ring of `n` listed nodes. Only `present` are running.
fn ring(n: usize, present: &[usize], seed: u64) -> Group<Bootstrap> {
    let mut group = Group::new(n, seed, |i| Bootstrap::new(config(i, n, (i + 1) % n)));
    group.machines.retain(|i, _| present.contains(i));
    group.start();
    (0..n).for_each(|i| group.command(i, Command::AllowAbsent));
    group
}

fn start_without(group: &mut Group<Bootstrap>, i: usize, absent: &[usize]) {
    let names = absent.iter().map(|i| name(*i)).collect();
    group.command(i, Command::StartWithout(names));
}

/// Starts a new instance of a node, with working links to all running nodes.
fn restart(group: &mut Group<Bootstrap>, i: usize, n: usize, number: u128) {
    group.cut.retain(|(from, to)| ![*from, *to].contains(&i));
    group.start_instance(i, instance(i, n, number), None);
    group.command(i, Command::AllowAbsent);
}

/// The groups that are in use among running nodes.
fn in_use(group: &Group<Bootstrap>) -> BTreeSet<u64> {
    let statuses = group.machines.values().map(Bootstrap::status);
    statuses
        .filter(|status| status.phase == Phase::Installed)
        .filter_map(|status| status.run)
        .collect()
}

#[test]
fn majority_starts_without_absent() {
    let mut group = ring(5, &[4, 0, 2], 1);
    group.command(2, Command::Start);
    group.run(LONG);
    assert!(installed(&group).is_empty(), "a plain start waits for all");

    start_without(&mut group, 2, &[1, 3]);
    group.run(LONG);

    let installed = installed(&group);
    assert_eq!(installed.len(), 3);
    for (view, leader) in &installed {
        let members: Vec<&str> = view.members.iter().map(|member| member.name.as_str()).collect();
        assert_eq!((view.number, members, *leader), (EPOCH_VIEWS, vec!["p1", "p3", "p5"], 1));
        assert_eq!(*view.ring, [0, 1, 2]);
    }
}

#[test]
fn minority_waits_for_absent() {
    let mut group = ring(4, &[0, 1], 1);
    start_without(&mut group, 0, &[2, 3]);
    group.run(LONG);
    assert!(installed(&group).is_empty());
    assert_eq!(group.events[0].1, Event::WaitingFor(vec![name(2), name(3)]));
}

#[test]
fn late_member_joins_the_group() {
    let mut group = ring(4, &[0, 2, 3], 1);
    start_without(&mut group, 3, &[1]);
    group.run(LONG);

    restart(&mut group, 1, 4, 900);
    group.command(1, Command::Start);
    start_without(&mut group, 1, &[0]);
    group.run(LONG);
    assert_eq!(phase(&group, 1), Phase::Outside);
    assert_eq!(in_use(&group).len(), 1);

    group.events.clear();
    group.command(1, Command::Start);
    assert_eq!(refusals(&group, 1), [StartError::AlreadyStarted(name(3))]);
}

#[test]
fn running_member_is_not_left_out() {
    let mut group = ring(4, &[0, 1, 2, 3], 1);
    // p4 is cut off from p1, which starts, but not from the others.
    group.set_link(0, 3, false);
    start_without(&mut group, 0, &[3]);
    group.run(LONG);
    assert_eq!(group.events, [(0, Event::WaitingFor(vec![name(3)]))]);

    group.set_link(0, 3, true);
    group.run(LONG);
    assert!(installed(&group).iter().all(|(view, _)| view.number == 1));
    assert_eq!(installed(&group).len(), 4);
}

#[test]
fn nodes_with_disks_wait_for_all() {
    let mut group = ring(3, &[0, 1], 1);
    restart(&mut group, 1, 3, 900);
    group.machines.get_mut(&1).unwrap().absent.allowed = false;

    start_without(&mut group, 0, &[2]);
    group.run(LONG);

    assert!(installed(&group).is_empty());
    assert_eq!(group.events, [(0, Event::WaitingFor(vec![name(2)]))]);
}

/// Nodes stop, restart without memory, and are cut off from each other. Several start the group,
/// each without exactly the nodes that are not running.
#[test]
fn correct_absence_creates_one_group() {
    const N: usize = 5;
    let mut used = 0;
    for seed in 0..300 {
        let mut group = ring(N, &[0, 1, 2, 3, 4], seed);
        group.faults = Faults { loss: 20, duplication: 20 };

        for step in 0..40 {
            let i = group.dice(N);
            let j = group.dice(N);
            let absent: Vec<usize> = (0..N).filter(|i| !group.is_running(*i)).collect();
            match group.dice(5) {
                0 if absent.len() < 2 && !absent.contains(&i) => group.kill(i),
                1 if absent.contains(&i) => restart(&mut group, i, N, 1000 + step),
                2 if i != j && !absent.contains(&i) && !absent.contains(&j) => {
                    group.set_link(i, j, group.cut.contains(&(i, j)));
                }
                _ => start_without(&mut group, i, &absent),
            }

            group.run_up_to(300 * MS);
            let in_use = in_use(&group);
            assert!(in_use.len() <= 1, "seed {seed}: {in_use:?}");
            used += in_use.len();
        }
    }

    assert!(used > 500, "{used}");
}

/// Operators leave out nodes that are running but cut off. As long as no node restarts, at most one
/// group is in use.
#[test]
fn wrong_absence_creates_one_group() {
    const N: usize = 5;
    for seed in 0..300 {
        let mut group = ring(N, &[0, 1, 2, 3, 4], seed);
        for _ in 0..30 {
            let i = group.dice(N);
            let j = group.dice(N);
            if group.dice(3) > 0 && i != j {
                group.set_link(i, j, group.cut.contains(&(i, j)));
            } else {
                let unreachable = group.machines[&i].status().absent;
                let absent: Vec<usize> = unreachable.iter().map(|id| group.index(*id)).collect();
                start_without(&mut group, i, &absent);
            }

            group.run_up_to(300 * MS);
            assert!(in_use(&group).len() <= 1, "seed {seed}");
        }
    }
}

/// p3 agrees to start with p4 and p5, does not hear that they have, and then starts with p1 and p2.
#[test]
fn two_groups_need_two_majorities() {
    let mut group = ring(5, &[0, 1, 2, 3, 4], 1);
    for (a, b) in [(0, 2), (0, 3), (0, 4), (1, 2), (1, 3), (1, 4)] {
        group.set_link(a, b, false);
    }

    start_without(&mut group, 4, &[0, 1]);
    group.run_until(|group| phase(group, 2) != Phase::Idle);
    group.cut.extend([(4, 2), (3, 2)]);
    group.run(Duration::from_secs(1));
    assert_ne!(phase(&group, 3), Phase::Tentative);

    for (i, up) in [(3, false), (4, false), (0, true), (1, true)] {
        group.set_link(2, i, up);
    }
    start_without(&mut group, 0, &[3, 4]);
    group.run(LONG);

    assert_eq!(phase(&group, 2), Phase::Installed);
    assert_eq!(in_use(&group).len(), 1);
}
