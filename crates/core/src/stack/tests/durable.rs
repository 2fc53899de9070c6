//! Groups with durable logs keep their messages across restarts (T9).

use super::*;

#[test]
fn full_restart_loses_nothing() {
    for n in [1, 2, 3, 5] {
        let mut group = group_with(n, 1, true);
        for ticket in 1..=20 {
            group.send(ticket as usize % n, ticket);
            group.run(2 * MS);
        }
        group.run(20 * MS);
        let sent = group.positions();
        assert!(!sent.is_empty());

        group.events.clear();
        group.power_cut(n, n, true);
        group.run(3000 * MS);
        assert_eq!(group.losses(), 0, "of {n}");

        group.send(n - 1, 100);
        group.run(1000 * MS);

        let order = group.delivered(0);
        for (ticket, position) in sent {
            let (at, _, text) = &order[position as usize - 1];
            assert_eq!((*at, text), (position, &payload(ticket)), "of {n}");
        }
        for i in 0..n {
            assert_eq!(group.view_size(i), Some((2, n)), "p{} of {n}", i + 1);
            assert_eq!(group.delivered(i), order, "p{} of {n}", i + 1);
        }
    }
}

/// V10: the first member usually proposes, but after a restart it would first wait for the time of the patience.
#[test]
fn running_member_proposes_before_a_restarted_one() {
    let mut group = group_with(3, 1, true);

    group.kill(0);
    group.restart(config(0, 3, 100, true));
    group.run(100 * MS);
    assert_eq!(group.view_size(1), Some((2, 3)));
}

/// Members restart at any time, sometimes all at once, always with their disks.
#[test]
fn random_restarts_lose_nothing() {
    seeds().for_each(random_run);
}

fn random_run(seed: u64) {
    let n = 1 + (seed % 5) as usize;
    let mut group = group_with(n, seed, true);
    group.faults = Faults { loss: 5, duplication: 5 };

    let mut ticket = 0;
    let mut instance = 100;
    for _ in 0..60 {
        let a = group.dice(n);
        match group.dice(8) {
            0 if group.is_running(a) => {
                group.kill(a);
                if group.dice(3) == 0 {
                    (0..n).for_each(|i| group.remove(i));
                }
            }
            1 | 2 => {
                for i in 0..n {
                    if !group.is_running(i) && group.dice(2) == 0 {
                        instance += 1;
                        group.restart(config(i, n, instance, true));
                    }
                }
            }
            _ => {
                for _ in 0..group.dice(6) {
                    ticket += 1;
                    group.send(a, ticket);
                }
            }
        }
        group.pause();
    }

    group.faults = Faults::NONE;
    for i in 0..n {
        if !group.is_running(i) {
            instance += 1;
            group.restart(config(i, n, instance, true));
        }
    }
    (0..n).for_each(|i| group.tell_others(i, Input::LinkUp));
    group.run(30_000 * MS);

    group.check_settled(n, seed);
}

/// The power fails when only some members know view 1. The others have nothing to forget.
#[test]
fn restart_during_bootstrap_loses_nothing() {
    for durable in [true, false] {
        let n = 5;
        let mut group = starting(n, 1, |i| config(i, n, i as u128, durable));
        let active =
            |group: &Group<Stack>| group.records.values().filter(|r| !r.is_blank()).count();
        group.run_until(|group| active(group) > 0);
        assert!(active(&group) < n / 2, "only a minority knows the view");

        group.power_cut(n, n, durable);
        group.run(3000 * MS);
        group.send(n - 1, 1);
        group.run(1000 * MS);

        assert_eq!(group.losses(), 0);
        assert!((0..n).all(|i| group.members(i).len() == n && group.delivered(i).len() == 1));
    }
}

/// Three members without durable logs lose power, and the last one does not return. `sends` has
/// the sender and size of each earlier message. Returns the group, and whether the others can lock.
fn lose_third_member(sends: &[(usize, usize)]) -> (Group<Stack>, bool) {
    let mut group = group(3, 1);
    for (ticket, (sender, size)) in (1..).zip(sends) {
        let send = multicast::Command::Send { ticket, payload: vec![0; *size].into() };
        group.command(*sender, Command::Order(send));
        group.run(100 * MS);
    }

    (0..3).for_each(|i| group.remove(i));
    (0..2).for_each(|i| group.restart(config(i, 3, 100 + i as u128, false)));
    group.run(10_000 * MS);

    group.lock(1, 1);
    group.run(10_000 * MS);
    let granted = !group.fences(1).is_empty();
    (group, granted)
}

/// A quorum continues, and announces a loss only if a message was ever sent (V5).
#[test]
fn group_restarts_with_a_quorum() {
    let (mut group, granted) = lose_third_member(&[]);
    assert!(granted && group.losses() == 0);

    group.send(0, 10);
    group.run(1000 * MS);
    assert_eq!(group.delivered(1).last().map(|last| last.0), Some(1));

    for sender in [0, 2] {
        let (group, granted) = lose_third_member(&[(sender, 1)]);
        assert!(granted && group.losses() > 0, "sender {sender}");
    }
}

/// One member has run throughout, so the return of the absent one would still save all messages (V5).
#[test]
fn loss_waits_for_a_member_that_could_prevent_it() {
    let mut group = group(3, 1);
    group.send(0, 1);
    group.run(100 * MS);

    (1..3).for_each(|i| group.remove(i));
    group.restart(config(1, 3, 101, false));
    group.run(20_000 * MS);
    assert_eq!((group.losses(), group.view_size(0)), (0, Some((1, 3))));
}

/// The ceilings of the quorum are as low as they may be, and the third member has delivered more (V5).
#[test]
fn loss_skips_the_positions_of_an_absent_member() {
    let mut group = group(3, 1);
    group.send(2, 1);
    group.run(100 * MS);

    let last = |group: &Group<Stack>, i| group.delivered(i).last().unwrap().0;
    for ticket in 2.. {
        group.send(0, ticket);
        group.run_until(|group| (0..3).any(|i| last(group, i) == ticket));
        if last(&group, 2) > last(&group, 0).max(last(&group, 1)) {
            break;
        }
        group.run(100 * MS);
        assert!(ticket < 100, "the third member is never ahead");
    }

    (0..3).for_each(|i| group.remove(i));
    for i in 0..2 {
        group.records.get_mut(&i).unwrap().ceiling = last(&group, i);
        group.restart(config(i, 3, 100 + i as u128, false));
    }
    group.run(10_000 * MS);

    group.send(0, 1000);
    group.run(1000 * MS);
    assert!(last(&group, 0) > last(&group, 2));
}

#[test]
fn refused_message_keeps_the_group_silent() {
    let too_large = 101;
    assert!(lose_third_member(&[(0, too_large)]).1);
}
