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

/// Locks do not wait for an unused total order (V5). Once a message was sent, the third member may
/// have further ones.
#[test]
fn silent_group_restarts_with_a_quorum() {
    let (mut group, granted) = lose_third_member(&[]);
    assert!(granted && group.losses() == 0);

    group.send(0, 10);
    group.run(1000 * MS);
    assert_eq!(group.delivered(1).last().map(|last| last.0), Some(1));

    for sender in [0, 2] {
        assert!(!lose_third_member(&[(sender, 1)]).1, "sender {sender}");
    }
}

#[test]
fn refused_message_keeps_the_group_silent() {
    let too_large = 101;
    assert!(lose_third_member(&[(0, too_large)]).1);
}
