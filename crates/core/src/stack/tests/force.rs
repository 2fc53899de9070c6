//! Groups that recover after the permanent loss of their majority (V9).

use super::*;
use crate::{bootstrap::Kin, change::ForceError};

/// The reason for the last refused recovery at a node.
fn refusal(group: &Group<Stack>, i: usize) -> Option<ForceError> {
    let error = |event: &Event| match event {
        Event::Change(change::Event::ForceRefused(error)) => Some(error.clone()),
        _ => None,
    };
    group.events_at(i).filter_map(error).last()
}

/// The view number and the members of a node's view.
fn view(group: &Group<Stack>, i: usize) -> Option<(u64, Vec<usize>)> {
    Some((group.view_number(i)?, group.members(i)))
}

/// Five members, of which p3, p4 and p5 die at once after some work.
fn two_of_five(seed: u64, durable: bool) -> Group<Stack> {
    let mut group = group_with(5, seed, durable);
    for ticket in 1..=5 {
        group.send(ticket as usize % 5, ticket);
    }
    group.lock(3, 1);
    group.run(1000 * MS);
    assert_eq!(group.fences(3), [1]);

    (2..5).for_each(|i| group.kill(i));
    group.run(3000 * MS);
    group
}

#[test]
fn recovery_raises_fences_and_positions() {
    let mut group = two_of_five(1, false);
    let last = group.delivered(0).last().map_or(0, |(position, ..)| *position);
    group.lock(0, 2);
    group.send(1, 10);
    group.run(5000 * MS);
    assert_eq!(group.fences(0), []);

    group.events.clear();
    group.force(0, &[2, 3, 4]);
    group.run(5000 * MS);
    for i in [0, 1] {
        assert_eq!(view(&group, i), Some((EPOCH_VIEWS, vec![0, 1])), "p{}", i + 1);
    }
    assert_eq!(group.losses(), 2);
    assert_eq!(group.fences(0), [group.first_fence(0)]);

    group.send(0, 11);
    group.run(1000 * MS);
    let order = group.delivered(0);
    assert!(!order.is_empty() && order.iter().all(|(position, ..)| *position > last));
    assert_eq!(order, group.delivered(1));
    assert_eq!(refusal(&group, 0), None);
}

/// p2 proposes a cut with its own message, and forgets that. Together with the dead p1, it may have decided the cut.
#[test]
fn recovery_ends_the_wait_for_a_forgotten_message() {
    for at in [1, 2] {
        let mut group = group(4, 1);
        group.kill(0);
        group.cut.extend([(1, 2), (1, 3)]);
        group.send(1, 1);
        group.run(50 * MS);
        group.cut.clear();

        group.run_until(|group| group.records[&1].accepted.is_some());
        group.kill(1);
        group.restart(config(1, 4, 101, false));
        group.run(20_000 * MS);
        assert_eq!(group.view_number(2), Some(1));

        group.force(at, &[0]);
        group.run(10_000 * MS);
        assert_eq!(refusal(&group, at), None);

        group.send(2, 2);
        group.run(1000 * MS);
        for i in 1..4 {
            assert!(matches!(group.delivered(i)[..], [(2.., _, _)]), "p{}", i + 1);
        }
    }
}

/// Returns the peers that a node has reported as members of another group of this kind.
fn outsiders(group: &Group<Stack>, i: usize, kind: Kin) -> Vec<usize> {
    let reports = |peer: NodeId, event: &Event| match event {
        Event::Bootstrap(bootstrap::Event::OtherGroup { peer: reported, kin, .. }) => {
            *reported == peer && *kin == kind
        }
        _ => false,
    };
    (0..5).filter(|peer| group.events_at(i).any(|event| reports(id(*peer), event))).collect()
}

#[test]
fn unjustified_recovery_is_refused() {
    let mut group = group(5, 1);
    let refused = |group: &mut Group<Stack>, i: usize, dead: &[usize]| {
        group.events.clear();
        group.force(i, dead);
        group.run(200 * MS);
        refusal(group, i)
    };
    assert_eq!(refused(&mut group, 0, &[4]), Some(ForceError::Majority));

    (2..5).for_each(|i| group.kill(i));
    group.run(3000 * MS);
    let members = (0..5).map(name).collect();
    assert_eq!(refused(&mut group, 0, &[5]), Some(ForceError::Unknown { name: name(5), members }));
    let alive = |i: usize, by: usize| Some(ForceError::Alive { name: name(i), by: name(by) });
    assert_eq!(refused(&mut group, 0, &[1, 2, 3, 4]), alive(1, 0));
    assert_eq!(refused(&mut group, 0, &[0]), alive(0, 0));
    let missing = ForceError::Missing(vec![name(2), name(4)]);
    assert_eq!(refused(&mut group, 1, &[3]), Some(missing));

    // p2 is connected but sends nothing.
    group.cut.insert((1, 0));
    assert_eq!(refused(&mut group, 0, &[2, 3, 4]), None);
    assert_eq!(refused(&mut group, 0, &[2, 3, 4]), Some(ForceError::UnderWay));

    group.events.clear();
    group.run(5000 * MS);
    assert!(refusal(&group, 0).is_some());
    assert_eq!(view(&group, 0), Some((1, vec![0, 1, 2, 3, 4])));

    // The refusal has no effect: the others return.
    group.cut.clear();
    (2..5).for_each(|i| group.restart(config(i, 5, 100 + i as u128, false)));
    group.run(10_000 * MS);
    for i in 0..5 {
        let view = group.view_size(i);
        assert!(matches!(view, Some((..9, 5))), "{view:?}");
    }
}

#[test]
fn dead_member_rejoins_only_without_disk() {
    let mut group = two_of_five(2, false);
    group.force(0, &[2, 3, 4]);
    group.run(3000 * MS);
    group.events.clear();

    // The former majority continues as a separate group.
    for i in [2, 3, 4] {
        group.restart(config(i, 5, 100 + i as u128, false));
        group.run(3000 * MS);
    }
    group.run(10_000 * MS);
    assert_eq!(view(&group, 0), Some((EPOCH_VIEWS, vec![0, 1])));
    assert_eq!(view(&group, 1), view(&group, 0));

    let kinds = [Kin::Older, Kin::Newer, Kin::Apart];
    assert_eq!(kinds.map(|kind| outsiders(&group, 2, kind)), [vec![], vec![0, 1], vec![]]);
    assert_eq!(kinds.map(|kind| outsiders(&group, 0, kind)), [vec![2, 3, 4], vec![], vec![]]);

    group.send(0, 20);
    group.lock(0, 20);
    group.run(LEASE + 1000 * MS);
    assert_eq!(group.delivered(0).len(), 1);
    assert_eq!(group.delivered(0), group.delivered(1));
    assert!((2..5).all(|i| group.delivered(i).is_empty() && group.fences(i).is_empty()));

    // p4 starts without its disk, as the error suggests.
    (2..5).for_each(|i| group.kill(i));
    group.replace(config(3, 5, 200, false));
    group.run(5000 * MS);
    for i in [0, 1, 3] {
        assert_eq!(view(&group, i), Some((EPOCH_VIEWS + 1, vec![0, 1, 3])), "p{}", i + 1);
    }
}

/// The first of two members is a quorum by itself, and the group never had a message. Only the
/// group that the other member has recovered tells it that it must not continue.
#[test]
fn dead_member_grants_no_lock() {
    let mut group = group(2, 1);
    group.kill(0);
    group.run(3000 * MS);
    group.force(1, &[0]);
    group.run(3000 * MS);
    assert_eq!(view(&group, 1), Some((EPOCH_VIEWS, vec![1])));

    group.restart(config(0, 2, 100, false));
    group.run(500 * MS);

    // An operator cannot make it continue.
    group.force(0, &[1]);
    group.run(200 * MS);
    assert_eq!(refusal(&group, 0), Some(ForceError::Alive { name: name(1), by: name(0) }));

    group.run(10_000 * MS);
    group.lock(0, 1);
    group.lock(1, 2);
    group.run(2 * LEASE);
    assert_eq!((group.fences(0).len(), group.fences(1).len()), (0, 1));
}

/// Five members are split in two halves, with a dead one between them. Each half is told that the
/// other one is dead. When the halves are connected again, one of them gives way (V12).
#[test]
fn one_of_two_recoveries_gives_way() {
    let mut group = group(5, 3);
    group.kill(2);
    let pairs = || [0, 1].into_iter().flat_map(|a| [(a, 3), (a, 4)]);
    pairs().for_each(|(a, b)| group.set_link(a, b, false));
    group.run(5000 * MS);
    group.force(0, &[2, 3, 4]);
    group.force(4, &[0, 1, 2]);
    group.run(5000 * MS);
    for side in [[0, 1], [3, 4]] {
        assert_eq!(view(&group, side[0]), Some((EPOCH_VIEWS, side.into())));
    }

    pairs().for_each(|(a, b)| group.set_link(a, b, true));
    group.run(10_000 * MS);

    let gave_way = |event: &Event| matches!(event, Event::Change(change::Event::GaveWay { .. }));
    let (losers, winners): (Vec<_>, Vec<_>) =
        [0, 1, 3, 4].into_iter().partition(|i| group.events_at(*i).any(gave_way));
    assert!(losers == [0, 1] || losers == [3, 4], "{losers:?}");
    for i in &winners {
        assert_eq!(view(&group, *i).map(|(_, members)| members).as_ref(), Some(&winners));
    }
}

/// All members of the new group restart with their disks and form the same group again. With their
/// logs, they lose no message.
#[test]
fn recovered_group_survives_restart() {
    for durable in [false, true] {
        let mut group = two_of_five(4, durable);
        group.force(1, &[2, 3, 4]);
        group.run(3000 * MS);
        group.send(0, 20);
        group.run(1000 * MS);
        let order = group.delivered(1);
        let position = order.last().expect("it was sent").0;

        group.events.clear();
        group.power_cut(5, 2, durable);
        group.run(5000 * MS);
        group.send(0, 21);
        group.lock(0, 21);
        group.run(LEASE + 1000 * MS);

        for i in [0, 1] {
            assert_eq!(view(&group, i), Some((EPOCH_VIEWS + 1, vec![0, 1])), "p{}", i + 1);
            assert!(group.delivered(i).last().expect("it was sent").0 > position);
        }
        assert_eq!(group.fences(0), [group.first_fence(0)]);
        assert_eq!(group.losses() > 0, !durable);
        assert_eq!(group.delivered(1).contains(&order[order.len() - 1]), durable);
    }
}

/// A member has agreed to the recovery, but is cut off or restarts before it learns the result.
#[test]
fn member_that_agreed_joins_recovery_late() {
    for restarts in [false, true] {
        let mut group = two_of_five(5, false);
        group.force(0, &[2, 3, 4]);
        group.run_until(|group| group.change(1).wedged);
        group.cut.insert((0, 1));
        group.run(4000 * MS);
        assert!(view(&group, 0).is_some_and(|(number, _)| number >= EPOCH_VIEWS));
        assert_eq!(view(&group, 1).map(|(number, _)| number), Some(1));

        group.cut.clear();
        if restarts {
            group.kill(1);
            group.restart(config(1, 5, 100, false));
        }
        group.run(10_000 * MS);

        let (number, members) = view(&group, 0).expect("it is a member");
        assert!(number >= EPOCH_VIEWS);
        assert!(members == [0, 1] || members == [1, 0]);
        assert_eq!(view(&group, 1), view(&group, 0));
    }
}

/// Even a majority can be stuck: four of five members have crashed, and the two that are
/// absent could still have the messages that the others have forgotten.
#[test]
fn stuck_majority_can_recover() {
    let mut group = group(5, 6);
    group.send(0, 1);
    group.run(1000 * MS);
    (1..5).for_each(|i| group.remove(i));
    (1..3).for_each(|i| group.restart(config(i, 5, 100 + i as u128, false)));
    group.run(10_000 * MS);
    assert!((1..3).all(|i| view(&group, i).is_none()));

    group.force(2, &[3, 4]);
    group.run(10_000 * MS);
    for i in 0..3 {
        assert_eq!(view(&group, i), Some((EPOCH_VIEWS, vec![0, 1, 2])), "p{}", i + 1);
    }
}

/// Members restart with their disks while some disappear for good, possibly too many for the rest.
/// Then an operator recovers the group from any remaining member.
#[test]
fn random_recoveries_end_in_one_group() {
    let recoveries = seeds().filter(|seed| random_run(*seed)).count();
    assert!(2 * recoveries >= seeds().count(), "only {recoveries} runs needed a recovery");
}

/// Returns whether a recovery was necessary.
fn random_run(seed: u64) -> bool {
    let n = 2 + (seed % 4) as usize;
    let durable = seed / 4 % 2 == 1;
    let mut group = group_with(n, seed, durable);
    group.faults = Faults { loss: 5, duplication: 5 };

    let gone = n.div_ceil(2) + group.dice(n / 2);
    let first = group.dice(n);
    let dead: Vec<usize> = (first..first + gone).map(|i| i % n).collect();
    let mut survivors: Vec<usize> = (0..n).filter(|i| !dead.contains(i)).collect();

    // Numbers for instances and tickets.
    let mut count = 100;
    kill_gradually(&mut group, n, durable, &dead, &mut count);

    let mut rounds = 0;
    while !is_one_view(&group, &survivors) {
        rounds += 1;
        let states: Vec<_> =
            survivors.iter().map(|i| (i, group.change(*i), refusal(&group, *i))).collect();
        assert!(rounds < 20, "seed {seed}: {dead:?} are dead, {states:?}");

        let at = group.dice(survivors.len());
        survivors.rotate_left(at);
        if rounds > 2 && survivors.iter().all(|i| group.change(*i).view.is_none()) {
            return false; // The last view had none of them: that group is gone.
        }

        let view = group.change(survivors[0]).view;
        let listed =
            |i: &&usize| view.as_ref().is_some_and(|view| view.position(id(**i)).is_some());
        let named: Vec<usize> = dead.iter().filter(listed).copied().collect();
        group.force(survivors[0], &named);
        group.run(10_000 * MS);

        // A node that was joining the former group has to restart without its disk.
        for i in survivors.clone() {
            assert_eq!(outsiders(&group, i, Kin::Apart), [], "seed {seed}");
            if !outsiders(&group, i, Kin::Newer).is_empty() {
                count += 1;
                group.remove(i);
                group.events.retain(|(at, it)| *at != i || !matches!(it, Event::Bootstrap(_)));
                group.replace(config(i, n, u128::from(count), false));
            }
        }
        group.run(10_000 * MS);
    }

    for i in &survivors {
        count += 1;
        group.send(*i, count);
        group.lock(*i, count);
    }
    group.run(10_000 * MS);

    group.total_order(n, seed);
    check_fences(&group, seed);
    view(&group, survivors[0]).is_some_and(|(number, _)| number >= EPOCH_VIEWS)
}

/// Members die one after the other while the others work and restart.
fn kill_gradually(
    group: &mut Group<Stack>,
    n: usize,
    durable: bool,
    dead: &[usize],
    count: &mut u64,
) {
    let mut dying = dead.to_vec();
    while !dying.is_empty() {
        let a = group.dice(n);
        let stays = !dead.contains(&a);
        let runs = group.is_running(a);
        *count += 1;

        match group.dice(8) {
            0 | 1 => group.kill(dying.pop().expect("checked by the loop")),
            2 if stays && runs => group.kill(a),
            3 | 4 if stays && !runs => group.restart(config(a, n, u128::from(*count), durable)),
            _ => {
                group.send(a, *count);
                group.lock(a, *count);
            }
        }
        group.pause();
    }

    for i in (0..n).filter(|i| !dead.contains(i)) {
        if !group.is_running(i) {
            *count += 1;
            group.restart(config(i, n, u128::from(*count), durable));
        }
    }
}

/// Returns whether these nodes are in the same view, which has no other members.
fn is_one_view(group: &Group<Stack>, nodes: &[usize]) -> bool {
    let members = group.members(nodes[0]);
    let agrees = |i: &usize| members.contains(i) && view(group, *i) == view(group, nodes[0]);
    members.len() == nodes.len() && nodes.iter().all(agrees)
}

/// Checks that fences only increase.
fn check_fences(group: &Group<Stack>, seed: u64) {
    let mut last = 0;
    for (_, event) in &group.events {
        if let Event::Lock(tokenring::Event::Granted { fence, .. }) = event {
            assert!(*fence > last, "seed {seed}: fence {fence} after {last}");
            last = *fence;
        }
    }
}
