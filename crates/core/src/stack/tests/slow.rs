//! A reachable member that delays the total order is left out and rejoins (V11).

use super::*;

const ALLOWED: Duration = Duration::from_secs(2);

/// Returns a group whose last member does not read its deliveries.
fn group(n: usize, evict_slow: Option<Duration>) -> Group<Stack> {
    group_of(n, 1, |i| {
        let mut config = config(i, n, i as u128, false);
        let group = config.group.as_mut().unwrap();
        // The slow member needs no limit of its own to rejoin.
        group.change.evict_slow = evict_slow.filter(|_| i + 1 < n);
        if i + 1 == n {
            group.order.as_mut().unwrap().unread_bytes_max = 300;
        }
        config
    })
}

#[test]
fn slow_reader_is_removed_until_it_reads() {
    let mut group = group(3, Some(ALLOWED));
    // The first member sends more than its share of the window.
    let end = group.scheduler.now + 10 * ALLOWED;
    for ticket in 1..=100 {
        while !group.node(0).accepts_sends() && group.scheduler.now < end {
            group.run(10 * MS);
        }
        group.send(0, ticket);
    }
    group.run(1000 * MS);

    assert_eq!(group.delivered(0).len(), 100, "the others continue");
    assert_eq!(group.delivered(1).len(), 100);
    assert_eq!(group.members(0).len(), 2);
    let out = Event::Out { left: false, slow: true };
    assert!(group.events.contains(&(2, out)));

    group.run(10_000 * MS);
    assert_eq!(group.members(0).len(), 2, "the slow member does not read yet");

    for _ in 0..100 {
        group.read(2);
        group.run(100 * MS);
    }
    assert_eq!(group.members(0).len(), 3);
    assert_eq!(group.members(2).len(), 3);
    assert_eq!(group.delivered(2), group.delivered(0));
}

#[test]
fn slow_reader_blocks_group_without_limit() {
    let mut group = group(3, None);
    for ticket in 1..=100 {
        if group.node(0).accepts_sends() {
            group.send(0, ticket);
        }
        group.run(1000 * MS);
    }
    assert!(group.delivered(0).len() < 50, "{}", group.delivered(0).len());
    assert_eq!(group.members(0).len(), 3);
}
