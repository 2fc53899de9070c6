//! Requests for missing rumors, and their answers.

use super::*;

fn batch(n: usize, first: u64, count: usize, hops: u32) -> Message {
    let entries = vec![(hops, Topic::default(), HELLO); count];
    Message::Rumors { origin: origin(n), first, said: entries }
}

#[test]
fn overdue_rumor_is_requested() {
    let mut node = TestNode::with_record(tree(), &[1, 2, 3]);
    node.receive(2, Message::Prune);
    node.timer(Timer::Flush, 20);

    assert_eq!(node.receive(2, digest(9, 3)), [set(Timer::Want, 50)]);
    assert_eq!(node.receive(3, digest(9, 3)), []);
    assert_eq!(node.status().missing, 2);

    // Rumor 1 arrives over the tree, rumor 2 does not.
    node.receive(1, rumor(9, 1, 2));
    node.timer(Timer::Flush, 20);
    let request = |n| [send(n, Message::Graft), send(n, want(9, 2, 2))];
    let effects = node.timer(Timer::Want, 30);
    let (first, second) = if effects[0] == send(2, Message::Graft) { (2, 3) } else { (3, 2) };
    assert_eq!(effects[..2], request(first));
    assert!(matches!(effects[2..], [Effect::SetTimer { timer: Timer::Want, .. }]));

    // Without an answer, the other neighbour is asked.
    assert_eq!(node.timer(Timer::Want, 200)[..2], request(second));

    // A repaired rumor is announced, not pushed.
    assert_eq!(node.receive(second, rumor(9, 2, 4)), [heard(9, 2, 4), set(Timer::Flush, 0)]);

    // The late answer of the first neighbour does not prune its link.
    assert_eq!(node.receive(first, rumor(9, 2, 4)), []);
    assert_eq!(node.timer(Timer::Flush, 1), [send(1, digest(9, 3))]);

    let status = node.status();
    assert_eq!((status.missing, status.repaired), (0, 1));
    // The record and two rumors, one of them twice.
    assert_eq!((status.received, status.duplicates), (3, 1));
}

#[test]
fn equal_hash_ends_requests() {
    let mut node = TestNode::with_record(tree(), &[1]);
    node.receive(1, digest(9, 3));

    let request = send(1, want(9, 1, 2));
    assert!(node.timer(Timer::Want, 50).contains(&request));
    assert!(node.timer(Timer::Want, 200).contains(&request), "the request may have been lost");

    let hash = node.hash();
    node.receive(1, Message::Hash(hash));
    assert_eq!(node.timer(Timer::Want, 2000), []);
    assert_eq!(node.status().missing, 0);
}

#[test]
fn repeated_requests_are_not_measured() {
    let mut node = TestNode::new(tree(), &[1]);
    let request = |n| send(1, want(n, 0, 0));

    node.receive(1, digest(8, 1));
    assert!(node.timer(Timer::Want, 0).contains(&request(8)));

    node.wait(100);
    node.receive(1, digest(9, 1));
    assert!(node.timer(Timer::Want, 0).contains(&request(9)));

    // The first request times out while the second one is still open.
    assert!(node.timer(Timer::Want, 100).contains(&request(8)));
    let timeout = node.gossip.repair.missing().answer_timeout();

    node.wait(1_000);
    node.receive(1, record(9, 1));
    assert_eq!(node.status().repaired, 1);
    assert_eq!(node.gossip.repair.missing().answer_timeout(), timeout);
}

#[test]
fn request_back_off_is_bounded() {
    let mut node = TestNode::new(tree(), &[1]);

    // Slow answers raise the timeout to its upper bound.
    for n in 2..7 {
        node.receive(1, digest(n, 1));
        node.timer(Timer::Want, 0);
        node.wait(n as u64 % 2 * 1_000);
        node.receive(1, record(n, 1));
    }

    node.receive(1, digest(9, 1));
    node.timer(Timer::Want, 0);
    let mut waits = Vec::new();
    while let Some(due) = node.gossip.repair.missing().next_due() {
        waits.push(due.since(node.now));
        node.now = due;
        node.timer(Timer::Want, 0);
    }

    assert_eq!((waits.len(), node.status().missing), (8, 0), "{waits:?}");
    assert!(waits.is_sorted() && waits[7] == Duration::from_secs(2), "{waits:?}");
}

#[test]
fn answer_size_is_bounded() {
    let mut node = TestNode::new(tree(), &[1]);
    (0..300).for_each(|_| _ = node.publish(HELLO));

    let answer = [send(1, record(0, 1)), send(1, batch(0, 1, 255, 1))];
    assert_eq!(node.receive(1, want(0, 0, 1000)), answer);
    assert_eq!(node.receive(1, want(0, 256, 1000)), [send(1, batch(0, 256, 45, 1))]);
    for unknown in [want(0, 500, 1000), want(5, 0, u64::MAX), want(0, 9, 2)] {
        assert_eq!(node.receive(1, unknown), []);
    }

    let mut node = TestNode::new(tree(), &[1]);
    (0..20).for_each(|_| _ = node.publish(vec![0; 60_000].into()));
    assert_eq!(node.receive(1, want(0, 1, 20)).len(), 9);
}

#[test]
fn consecutive_rumors_share_a_message() {
    let mut node = TestNode::with_record(tree(), &[1]);
    for sequence in [1, 2, 4, 5, 6] {
        node.receive(1, rumor(9, sequence, 1));
    }
    node.link_up(2);

    let answer = [record(9, 2), batch(9, 1, 2, 2), batch(9, 4, 3, 2)];
    assert_eq!(node.receive(2, want(9, 0, 9)), answer.map(|message| send(2, message)));

    // The receiver delivers each of them.
    let effects = TestNode::with_record(tree(), &[1]).receive(1, batch(9, 1, 3, 2));
    assert!((1..=3).all(|sequence| effects.contains(&heard(9, sequence, 2))), "{effects:?}");
}

#[test]
fn full_answer_triggers_next_request() {
    let mut node = TestNode::with_record(tree(), &[1]);
    node.receive(1, digest(9, 1001));
    assert!(node.timer(Timer::Want, 50).contains(&send(1, want(9, 1, 256))));

    for sequence in 1..=256 {
        let effects = node.receive(1, rumor(9, sequence, 1));
        assert_eq!(effects.contains(&set(Timer::Want, 0)), sequence == 256);
    }

    assert!(node.timer(Timer::Want, 0).contains(&send(1, want(9, 257, 512))));
    assert_eq!(node.status().missing, 1000 - 256);
}

#[test]
fn rumor_dropped_by_all_is_given_up() {
    let mut node = TestNode::with_record(tree(), &[1, 2]);
    node.receive(1, digest(9, 3));
    node.receive(2, digest(9, 3));

    let [first, second] = [50, 0].map(|after| {
        let effects = node.timer(Timer::Want, after);
        let asked = if effects.contains(&send(1, want(9, 1, 2))) { 1 } else { 2 };
        assert_eq!(node.receive(asked, forgotten(9, 1, 2)), [set(Timer::Want, 0)]);
        assert_eq!(node.status().missing, 2);
        asked
    });
    assert_ne!(first, second);

    assert_eq!(node.timer(Timer::Want, 0), []);
    assert_eq!(node.status().missing, 0);

    let answer = [send(1, record(9, 2)), send(1, forgotten(9, 1, 2))];
    assert_eq!(node.receive(1, want(9, 0, 2)), answer);
}
