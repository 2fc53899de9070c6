//! Groups that recover after the permanent loss of their majority (V9).

use super::*;
use crate::{bootstrap::Kin, change::ForceError, rules, testing::Faults, view::EPOCH_VIEWS};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec,
};

fn force(dead: &[usize]) -> InputOf<Node> {
    Input::Command(Command::Force(dead.iter().copied().map(name).collect()))
}

/// The reason for the last refused recovery at a node.
fn refusal(group: &Group<Node>, i: usize) -> Option<ForceError> {
    group.events.iter().rev().find_map(|(node, event)| match event {
        Event::Change(change::Event::ForceRefused(error)) if *node == id(i) => Some(error.clone()),
        _ => None,
    })
}

fn group_with(n: usize, seed: u64, durable: bool) -> Group<Node> {
    let machines = (0..n).map(|i| (id(i), machine_with(i, n, i as u128, durable)));
    let mut group = Group::new(machines, seed);
    group.start();
    group.input(id(0), Input::Command(Command::Start));
    group.run(3000 * MS);
    group
}

/// The view number and the members of a node's view.
fn view(group: &Group<Node>, i: usize) -> Option<(u64, Vec<NodeId>)> {
    let view = group.machines[&id(i)].view()?;
    Some((view.number, view.members.iter().map(|member| member.id).collect()))
}

fn ids(members: &[usize]) -> Vec<NodeId> {
    members.iter().copied().map(id).collect()
}

/// Five members, of which p3, p4 and p5 die at once after some work.
fn two_of_five(seed: u64, durable: bool) -> Group<Node> {
    let mut group = group_with(5, seed, durable);
    for ticket in 1..=5 {
        group.input(id(ticket as usize % 5), send(ticket));
    }
    group.input(id(3), lock(1));
    group.run(1000 * MS);
    assert_eq!(fences(&group, 3), [1]);
    for i in [2, 3, 4] {
        kill(&mut group, i);
    }
    group.run(3000 * MS);
    group
}

#[test]
fn two_of_five_go_on_with_larger_fences_and_positions() {
    let mut group = two_of_five(1, false);
    let last = delivered(&group, 0).last().map_or(0, |(position, ..)| *position);
    group.input(id(0), lock(2));
    group.input(id(1), send(10));
    group.run(5000 * MS);
    assert_eq!(fences(&group, 0), []);
    group.events.clear();
    group.input(id(0), force(&[2, 3, 4]));
    group.run(5000 * MS);
    for i in [0, 1] {
        assert_eq!(view(&group, i), Some((EPOCH_VIEWS, ids(&[0, 1]))), "p{}", i + 1);
    }
    let loss = |(_, event): &&(NodeId, Event)| matches!(event, Event::View { loss: true, .. });
    assert_eq!(group.events.iter().filter(loss).count(), 2);
    assert_eq!(fences(&group, 0), [first_fence(&group, 0)]);
    group.input(id(0), send(11));
    group.run(1000 * MS);
    let order = delivered(&group, 0);
    assert!(!order.is_empty() && order.iter().all(|(position, ..)| *position > last));
    assert_eq!(order, delivered(&group, 1));
    assert_eq!(refusal(&group, 0), None);
}

/// The peers that a node takes for members of another group.
fn strangers(group: &Group<Node>, i: usize) -> BTreeSet<(NodeId, bool)> {
    let of = |(node, event): &(NodeId, Event)| match event {
        Event::Bootstrap(bootstrap::Event::OtherGroup { peer, kin, .. }) if *node == id(i) => {
            assert_ne!(*kin, Kin::Apart);
            Some((*peer, *kin == Kin::Newer))
        }
        _ => None,
    };
    group.events.iter().filter_map(of).collect()
}

/// Restarts a node with everything that it stored.
fn restart_with_disk(group: &mut Group<Node>, i: usize, n: usize, life: u128, durable: bool) {
    let others: Vec<NodeId> = group.machines.keys().copied().collect();
    let log = group.logs.get(&id(i)).filter(|_| durable);
    let log = log.map(|log| log.entries.clone()).unwrap_or_default();
    let saved = group.records.get(&id(i)).cloned().map(|record| Box::new(Saved { record, log }));
    group.machines.insert(id(i), machine_with(i, n, life, durable));
    group.input(id(i), Input::Start(saved));
    for peer in others {
        group.input(id(i), Input::LinkUp(peer));
        group.input(peer, Input::LinkUp(id(i)));
    }
}

#[test]
fn nobody_goes_on_by_force_without_need_or_without_those_who_are_left() {
    let mut group = group(5, 1);
    let refused = |group: &mut Group<Node>, i: usize, dead: &[usize]| {
        group.events.clear();
        group.input(id(i), force(dead));
        group.run(200 * MS);
        refusal(group, i)
    };
    assert_eq!(refused(&mut group, 0, &[4]), Some(ForceError::Majority));
    kill(&mut group, 3);
    kill(&mut group, 4);
    kill(&mut group, 2);
    group.run(3000 * MS);
    let members = (0..5).map(name).collect();
    assert_eq!(refused(&mut group, 0, &[5]), Some(ForceError::Unknown { name: name(5), members }));
    let alive = |i: usize, by: usize| Some(ForceError::Alive { name: name(i), by: name(by) });
    assert_eq!(refused(&mut group, 0, &[1, 2, 3, 4]), alive(1, 0));
    assert_eq!(refused(&mut group, 0, &[0]), alive(0, 0));
    let missing = ForceError::Missing(vec![name(2), name(4)]);
    assert_eq!(refused(&mut group, 1, &[3]), Some(missing));
    // p2 is connected but sends nothing.
    group.cut.insert((id(1), id(0)));
    assert_eq!(refused(&mut group, 0, &[2, 3, 4]), None);
    assert_eq!(refused(&mut group, 0, &[2, 3, 4]), Some(ForceError::UnderWay));
    group.events.clear();
    group.run(5000 * MS);
    assert!(refusal(&group, 0).is_some());
    assert_eq!(view(&group, 0), Some((1, ids(&[0, 1, 2, 3, 4]))));
    // The refusal has no effect: the others return.
    group.cut.clear();
    for i in [2, 3, 4] {
        restart_with_disk(&mut group, i, 5, 100 + i as u128, false);
    }
    group.run(10_000 * MS);
    for i in 0..5 {
        let view = group.machines[&id(i)].view().expect("a member");
        assert!(view.number < 9 && view.len() == 5, "{view:?}");
    }
}

#[test]
fn who_was_declared_dead_comes_back_without_its_disk_only() {
    let mut group = two_of_five(2, false);
    group.input(id(0), force(&[2, 3, 4]));
    group.run(3000 * MS);
    group.events.clear();
    // The former majority continues as a separate group.
    for i in [2, 3, 4] {
        restart_with_disk(&mut group, i, 5, 100 + i as u128, false);
        group.run(3000 * MS);
    }
    group.run(10_000 * MS);
    assert_eq!(view(&group, 0), Some((EPOCH_VIEWS, ids(&[0, 1]))));
    assert_eq!(view(&group, 1), view(&group, 0));
    let newer = ids(&[0, 1]).into_iter().map(|peer| (peer, true)).collect();
    assert_eq!(strangers(&group, 2), newer);
    let older = ids(&[2, 3, 4]).into_iter().map(|peer| (peer, false)).collect();
    assert_eq!(strangers(&group, 0), older);
    group.input(id(0), send(20));
    group.input(id(0), lock(20));
    group.run(LEASE + 1000 * MS);
    assert_eq!(delivered(&group, 0).len(), 1);
    assert_eq!(delivered(&group, 0), delivered(&group, 1));
    assert!((2..5).all(|i| delivered(&group, i).is_empty() && fences(&group, i).is_empty()));
    // p4 starts anew, as the error suggests.
    for i in [2, 3, 4] {
        kill(&mut group, i);
    }
    revive(&mut group, 3, 5, 200);
    group.run(5000 * MS);
    for i in [0, 1, 3] {
        assert_eq!(view(&group, i), Some((EPOCH_VIEWS + 1, ids(&[0, 1, 3]))), "p{}", i + 1);
    }
}

/// The first of two members is a quorum by itself, and the group never had a message. Only the
/// group that the other member has recovered tells it that it must not continue.
#[test]
fn a_member_that_was_declared_dead_grants_no_lock_beside_the_others() {
    let life = |number: u128| rules::instance(InstanceId(number)).0;
    let machines = (0..2).map(|i| (id(i), machine_with(i, 2, life(i as u128), false)));
    let mut group = Group::new(machines, 1);
    group.start();
    group.input(id(0), Input::Command(Command::Start));
    group.run(3000 * MS);
    kill(&mut group, 0);
    group.run(3000 * MS);
    group.input(id(1), force(&[0]));
    group.run(3000 * MS);
    assert_eq!(view(&group, 1), Some((EPOCH_VIEWS, ids(&[1]))));

    restart_with_disk(&mut group, 0, 2, life(100), false);
    group.run(500 * MS);
    // An operator cannot make it continue.
    group.input(id(0), force(&[1]));
    group.run(200 * MS);
    assert_eq!(refusal(&group, 0), Some(ForceError::Alive { name: name(1), by: name(0) }));
    group.run(10_000 * MS);
    group.input(id(0), lock(1));
    group.input(id(1), lock(2));
    group.run(2 * LEASE);
    assert_eq!((fences(&group, 0).len(), fences(&group, 1).len()), (0, 1));
}

/// Five members are split in two halves, with a dead one between them. Each half is told that the
/// other one is dead. There are two groups from then on, even after the halves are connected again.
#[test]
fn two_forces_on_two_sides_stay_apart() {
    let mut group = group(5, 3);
    kill(&mut group, 2);
    let pairs = || [0, 1].into_iter().flat_map(|a| [(a, 3), (a, 4)]);
    for (a, b) in pairs() {
        for (a, b) in [(a, b), (b, a)] {
            group.cut.insert((id(a), id(b)));
            group.input(id(a), Input::LinkDown(id(b)));
        }
    }
    group.run(5000 * MS);
    group.input(id(0), force(&[2, 3, 4]));
    group.input(id(4), force(&[0, 1, 2]));
    group.run(5000 * MS);
    group.cut.clear();
    for (a, b) in pairs() {
        group.input(id(a), Input::LinkUp(id(b)));
        group.input(id(b), Input::LinkUp(id(a)));
    }
    group.input(id(0), send(1));
    group.input(id(3), send(2));
    group.run(10_000 * MS);
    for (side, members) in [([0, 1], [0, 1]), ([3, 4], [3, 4])] {
        for i in side {
            assert_eq!(view(&group, i), Some((EPOCH_VIEWS, ids(&members))), "p{}", i + 1);
            assert_eq!(delivered(&group, i).len(), 1, "p{}", i + 1);
        }
    }
    let apart = |(_, event): &&(NodeId, Event)| {
        let Event::Bootstrap(bootstrap::Event::OtherGroup { kin, .. }) = event else {
            return false;
        };
        *kin == Kin::Apart
    };
    assert_eq!(group.events.iter().filter(apart).count(), 8);
}

/// All members of the new group restart with their disks and form the same group again. With their
/// logs, they lose no message.
#[test]
fn a_group_made_by_force_is_there_after_a_restart() {
    for durable in [false, true] {
        let mut group = two_of_five(4, durable);
        group.input(id(1), force(&[2, 3, 4]));
        group.run(3000 * MS);
        group.input(id(0), send(20));
        group.run(1000 * MS);
        let order = delivered(&group, 1);
        let position = order.last().expect("it was sent").0;
        for i in [0, 1] {
            group.remove(id(i));
        }
        group.events.clear();
        for i in [0, 1] {
            restart_with_disk(&mut group, i, 5, 100 + i as u128, durable);
        }
        group.run(5000 * MS);
        group.input(id(0), send(21));
        group.input(id(0), lock(21));
        group.run(LEASE + 1000 * MS);
        for i in [0, 1] {
            assert_eq!(view(&group, i), Some((EPOCH_VIEWS + 1, ids(&[0, 1]))), "p{}", i + 1);
            assert!(delivered(&group, i).last().expect("it was sent").0 > position);
        }
        assert_eq!(fences(&group, 0), [first_fence(&group, 0)]);
        let is_loss =
            |(_, event): &(NodeId, Event)| matches!(event, Event::View { loss: true, .. });
        assert_eq!(group.events.iter().any(is_loss), !durable);
        assert_eq!(delivered(&group, 1).contains(&order[order.len() - 1]), durable);
    }
}

/// A member that agreed and ended before it heard the result is told later.
#[test]
fn who_has_agreed_is_in_the_new_group_whenever_it_hears_of_it() {
    for restarts in [false, true] {
        let mut group = two_of_five(5, false);
        group.input(id(0), force(&[2, 3, 4]));
        while !group.machines[&id(1)].status().change.expect("it is in a group").wedged {
            assert!(group.step());
        }
        group.cut.insert((id(0), id(1)));
        group.run(4000 * MS);
        assert!(view(&group, 0).is_some_and(|(number, _)| number >= EPOCH_VIEWS));
        assert_eq!(view(&group, 1).map(|(number, _)| number), Some(1));
        group.cut.clear();
        if restarts {
            kill(&mut group, 1);
            restart_with_disk(&mut group, 1, 5, 100, false);
        }
        group.run(10_000 * MS);
        let (number, members) = view(&group, 0).expect("it is a member");
        assert!(number >= EPOCH_VIEWS);
        assert!(members.len() == 2 && ids(&[0, 1]).iter().all(|id| members.contains(id)));
        assert_eq!(view(&group, 1), view(&group, 0));
    }
}

/// Even a majority can be stuck: three of five members were restarted, so nobody knows what the
/// other two had.
#[test]
fn a_majority_that_has_forgotten_too_much_may_be_forced() {
    let mut group = group(5, 6);
    for i in 0..5 {
        group.remove(id(i));
    }
    for i in 0..3 {
        restart_with_disk(&mut group, i, 5, 100 + i as u128, false);
    }
    group.run(10_000 * MS);
    assert!((0..3).all(|i| view(&group, i).is_none()));
    group.input(id(2), force(&[3, 4]));
    group.run(10_000 * MS);
    for i in 0..3 {
        assert_eq!(view(&group, i), Some((EPOCH_VIEWS, ids(&[0, 1, 2]))), "p{}", i + 1);
    }
}

/// Members restart with their disks while some disappear for good, possibly too many for the rest.
/// Then an operator recovers the group from any remaining member.
#[test]
fn storms_that_leave_a_minority_end_in_one_group() {
    let number = |name: &str, default| {
        extern crate std;
        std::env::var(name).ok().and_then(|text| text.parse().ok()).unwrap_or(default)
    };
    let (from, to): (u64, u64) = (number("FROM", 0), number("TO", 60));
    let forced = (from..to).filter(|seed| storm(*seed)).count() as u64;
    assert!(2 * forced >= to - from, "{forced} were made by force");
}

/// Returns whether a recovery was necessary.
fn storm(seed: u64) -> bool {
    let (n, durable) = (2 + (seed % 4) as usize, seed / 4 % 2 == 1);
    let mut group = group_with(n, seed, durable);
    group.faults = Faults { loss: 5, duplication: 5 };
    let gone = n.div_ceil(2) + group.dice((n / 2) as u64) as usize;
    let first = group.dice(n as u64) as usize;
    let dead: Vec<usize> = (first..first + gone).map(|i| i % n).collect();
    let mut left: Vec<usize> = (0..n).filter(|i| !dead.contains(i)).collect();
    // Numbers for instances and tickets.
    let mut count = 100;
    fall_apart(&mut group, n, durable, &dead, &mut count);
    let mut rounds = 0;
    while !is_one_view(&group, &left) {
        rounds += 1;
        assert!(rounds < 20, "seed {seed}: {dead:?} are dead, {:?}", story(&group, &left));
        let at = group.dice(left.len() as u64) as usize;
        left.rotate_left(at);
        let status = |i: usize| group.machines[&id(i)].status().change.expect("it is in a group");
        if rounds > 2 && left.iter().all(|i| status(*i).view.is_none()) {
            return false; // The last view had none of them: that group is gone.
        }
        let view = status(left[0]).view;
        let listed =
            |i: &&usize| view.as_ref().is_some_and(|view| view.position(id(**i)).is_some());
        let named: Vec<usize> = dead.iter().filter(listed).copied().collect();
        group.input(id(left[0]), force(&named));
        group.run(10_000 * MS);
        // A node that was joining the former group is told to start anew.
        for i in left.clone() {
            if strangers(&group, i).iter().any(|(_, newer)| *newer) {
                count += 1;
                group.remove(id(i));
                let stays = |node: NodeId, event: &Event| {
                    node != id(i) || !matches!(event, Event::Bootstrap(_))
                };
                group.events.retain(|(node, event)| stays(*node, event));
                revive(&mut group, i, n, u128::from(count));
            }
        }
        group.run(10_000 * MS);
    }
    for i in &left {
        count += 1;
        group.input(id(*i), send(count));
        group.input(id(*i), lock(count));
    }
    group.run(10_000 * MS);
    check(&group, seed);
    view(&group, left[0]).is_some_and(|(number, _)| number >= EPOCH_VIEWS)
}

/// Members die one after the other while the others work and restart.
fn fall_apart(group: &mut Group<Node>, n: usize, durable: bool, dead: &[usize], count: &mut u64) {
    let mut dying = dead.to_vec();
    while !dying.is_empty() {
        let a = group.dice(n as u64) as usize;
        let (stays, runs) = (!dead.contains(&a), group.machines.contains_key(&id(a)));
        *count += 1;
        match group.dice(8) {
            0 | 1 => kill(group, dying.pop().expect("seen above")),
            2 if stays && runs => kill(group, a),
            3 | 4 if stays && !runs => {
                restart_with_disk(group, a, n, u128::from(*count), durable);
            }
            _ => {
                group.input(id(a), send(*count));
                group.input(id(a), lock(*count));
            }
        }
        let span = [1, 10, 100, 3000][group.dice(4) as usize];
        let span = group.dice(span);
        group.run(Duration::from_millis(span));
    }
    for i in (0..n).filter(|i| !dead.contains(i)) {
        if !group.machines.contains_key(&id(i)) {
            *count += 1;
            restart_with_disk(group, i, n, u128::from(*count), durable);
        }
    }
}

fn is_one_view(group: &Group<Node>, left: &[usize]) -> bool {
    let all: BTreeSet<NodeId> = left.iter().copied().map(id).collect();
    let first = view(group, left[0]);
    let is_all = |members: &[NodeId]| members.iter().copied().collect::<BTreeSet<_>>() == all;
    first.as_ref().is_some_and(|(_, members)| is_all(members))
        && left.iter().all(|i| view(group, *i) == first)
}

fn story(group: &Group<Node>, left: &[usize]) -> Vec<(usize, change::Status, Option<ForceError>)> {
    let status = |i: usize| group.machines[&id(i)].status().change.expect("it is in a group");
    left.iter().map(|i| (*i, status(*i), refusal(group, *i))).collect()
}

/// Checks that no position has two messages and that fences only increase.
fn check(group: &Group<Node>, seed: u64) {
    let mut order: BTreeMap<u64, Bytes> = BTreeMap::new();
    let mut last = 0;
    for (node, event) in &group.events {
        match event {
            Event::Order(multicast::Event::Delivered(d)) => {
                let known = order.entry(d.position).or_insert_with(|| d.payload.clone());
                assert_eq!(*known, d.payload, "seed {seed}: position {} at {node}", d.position);
            }
            Event::Lock(tokenring::Event::Granted { fence, .. }) => {
                assert!(*fence > last, "seed {seed}: fence {fence} after {last}");
                last = *fence;
            }
            _ => {}
        }
    }
    let texts: BTreeSet<&Bytes> = order.values().collect();
    assert_eq!(texts.len(), order.len(), "seed {seed}: a message twice");
}
