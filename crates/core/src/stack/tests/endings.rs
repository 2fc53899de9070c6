//! Rare interleavings at the end of a view. The group continues whichever member fails.

use super::*;

/// Whether the remaining members can lock and send.
fn works(group: &mut Group<Stack>, i: usize) -> bool {
    let granted = group.fences(i).len();
    let delivered_before = group.delivered(i).len();

    group.lock(i, 1000);
    group.send(i, 1000);
    group.run(20_000 * MS);

    group.fences(i).len() > granted && group.delivered(i).len() > delivered_before
}

/// The coordinator has accepted an end of the view with a message that only it had, when all
/// members lose power. A value that may have been decided stays unchanged, although the message is
/// lost (V6).
#[test]
fn group_survives_loss_within_accepted_cut() {
    let mut group = group(3, 1);
    group.cut.extend([1, 2].map(|i| (0, i)));
    group.send(0, 1);
    group.cut.clear();

    group.kill(2);
    group.run_until(|group| group.records[&0].accepted.is_some());
    group.power_cut(3, 3, false);
    group.run(20_000 * MS);

    assert!(works(&mut group, 2));
}

/// The last of `n` members is admitted, but crashes before it learns that, together with p1.
/// Returns whether p2 can continue after the newcomer has restarted.
fn survives_crash_of_newcomer(n: usize) -> bool {
    let mut group = group(n, 1);
    let last = n - 1;
    group.kill(last);
    group.run(2000 * MS);

    group.replace(config(last, n, 100, false));
    group.run_until(|group| group.change(0).wedged);
    group.cut.extend((0..last).map(|i| (i, last)));
    group.run_until(|group| (0..last).all(|i| group.members(i).len() == n));

    group.kill(0);
    group.kill(last);
    group.cut.clear();
    group.run(5000 * MS);

    group.restart(config(last, n, 101, false));
    works(&mut group, 1)
}

/// p2 and p3 remember the view, but without p1 they need the newcomer's next instance for a quorum
/// (V6).
#[test]
fn restarted_newcomer_completes_quorum() {
    assert!(survives_crash_of_newcomer(4));
}

/// Two of three members are a quorum, but only one remembers the view. The other one never sent
/// anything in it, so nothing was forgotten (V5).
#[test]
fn restarted_newcomer_has_forgotten_nothing() {
    assert!(survives_crash_of_newcomer(3));
}

/// p1 has rejoined, and p2 restarts before p1 has caught up. Nobody has the earlier messages any more (V5).
#[test]
fn loss_does_not_wait_for_a_catch_up() {
    for seed in 0..10 {
        let mut group = group(2, seed);
        group.cut.insert((1, 0));
        group.send(1, 1);
        group.kill(0);
        group.cut.clear();
        group.run(3000 * MS);
        group.restart(config(0, 2, 100, false));
        group.run_until(|group| group.view_number(0) > Some(1));
        assert_eq!(group.delivered(0), []);

        group.kill(1);
        group.restart(config(1, 2, 101, false));
        group.run(20_000 * MS);
        assert!(works(&mut group, 0), "seed {seed}");
    }
}

/// A laptop that runs both members sleeps and wakes.
#[test]
fn suspended_group_keeps_its_view() {
    let mut group = group(2, 1);
    group.run(100 * MS); // No heartbeat is on its way.
    group.scheduler.sleep(Duration::from_hours(1));
    group.run(10_000 * MS);
    assert_eq!(group.view_number(0), Some(1));
}

/// A member accepted an end of the view with a message that only it and a dead member had, and
/// restarts without it. The others wait until the loss is certain, and no longer.
#[test]
fn view_ends_once_loss_is_certain() {
    for seed in 0..10 {
        let mut group = group(3, seed);
        group.cut.insert((2, 1));
        group.send(2, 1);
        group.run(3 * MS);
        group.kill(2);
        group.run_until(|group| group.records[&0].accepted.is_some());

        group.kill(0);
        group.restart(config(0, 3, 100, false));
        group.run(10_000 * MS);
        assert_eq!(group.view_number(1), Some(1), "seed {seed}: the dead member may have it");

        group.cut.clear();
        group.restart(config(2, 3, 101, false));
        group.run(10_000 * MS);
        let views = [0, 1, 2].map(|i| group.view_number(i));
        assert!(views[0] > Some(1) && views.iter().all(|view| *view == views[0]), "{views:?}");
    }
}

/// The last fence of a view was used and a client waits. The view ends for that reason alone, at
/// the request of the member with the token (H10).
#[test]
fn exhausted_fences_start_next_view() {
    let all = (1 << 40) - 1;
    let mut group = group(3, 1);
    let token = tokenring::Token {
        sequence: all - 1,
        hops: 0,
        wanted: vec![0; 3],
        served: vec![0; 3],
        fresh: false,
        kind: tokenring::Kind::Unused,
        taken: Vec::new(),
    };
    let lock = tokenring::LockName::default_lock();
    let body = tokenring::Body::Pass { number: 1, lock, token };
    let message = Message::Lock(tokenring::Message { view: 1, body });
    group.input(2, Input::Message { from: id(0), message });

    group.lock(2, 1);
    group.lock(2, 2);
    group.run(500 * MS);
    assert_eq!(group.view_number(2), Some(1));

    group.unlock(2, 1);
    group.run(500 * MS);
    assert_eq!(group.fences(2), [all, group.first_fence(2)]);
}

/// The last member of a group returns with its disk. After a clean stop, positions continue without
/// a loss. Otherwise messages may be lost (V5).
#[test]
fn clean_stop_of_last_member_loses_nothing() {
    let comes_back = |stops: bool| {
        let mut group = group(2, 1);
        group.command(1, Command::Leave);
        group.run(3000 * MS);
        group.kill(1);

        group.send(0, 1);
        if stops {
            group.command(0, Command::Leave);
        }
        group.run(5000 * MS);
        assert_eq!(group.events.contains(&(0, Event::LeaveDone)), stops);

        // Restarted twice, because the first instance ends before it knows of a new view.
        group.remove(0);
        group.restart(config(0, 2, 50, false));
        group.remove(0);
        group.restart(config(0, 2, 100, false));
        group.run(5000 * MS);

        group.send(0, 2);
        group.run(1000 * MS);
        (group.losses() > 0, group.delivered(0).last().map(|last| last.0))
    };

    assert_eq!(comes_back(true), (false, Some(2)));
    assert!(comes_back(false).0);
}

/// The data directory of p1 was copied while p1 was the only member. Later p1 starts with that
/// copy, which makes it a quorum by itself, but the others have moved on (V6).
#[test]
fn outdated_member_asks_before_deciding() {
    let mut group = group(3, 1);

    for i in [1, 2] {
        group.kill(i);
        group.run(3000 * MS);
    }
    let copy = group.records[&0].clone();
    assert_eq!(copy.installed.view.len(), 1);

    for i in [1, 2] {
        group.replace(config(i, 3, 10 + i as u128, false));
        group.run(3000 * MS);
    }
    group.kill(0);
    group.run(3000 * MS);

    group.events.clear();
    group.records.insert(0, copy);
    group.restart(config(0, 3, 20, false));
    group.run(10_000 * MS);

    assert_eq!(group.members(0).len(), 3);
    let size = |event: &Event| match event {
        Event::View { view, .. } => Some(view.len()),
        _ => None,
    };
    assert_eq!(group.events_at(0).filter_map(size).collect::<Vec<_>>(), [3]);
}
