//! Neighbours, the strategies that forward rumors, and the records of origins.

use super::*;
use crate::tally::Tally;

#[test]
fn neighbors_greet_each_other() {
    let neighbors = Neighbors::Listed([peer(1)].into());
    let mut node = TestNode::new(Config { neighbors, ..tree() }, &[]);
    let hash = node.hash();
    let greeting = |answer| Message::greeting(hash, answer);
    let up = |n| Effect::Emit(Event::NeighborUp(peer(n)));

    assert_eq!(node.link_up(1), [up(1), send(1, greeting(true))]);
    assert_eq!(node.link_up(2), []);

    // Node 2 is not listed here, but lists this node. With equal hashes, no digest follows.
    assert_eq!(node.receive(2, greeting(true)), [up(2), send(2, greeting(false))]);
    assert_eq!(node.receive(1, greeting(false)), []);

    // With different hashes, a full digest follows.
    let have = vec![Have { origin: origin(0), up_to: 1, beyond: vec![] }];
    let answer = [send(1, greeting(false)), send(1, Message::Digest { have, answer: true })];
    assert_eq!(node.receive(1, Message::greeting(hash ^ 1, true)), answer);

    // A greeting that arrives before the link is up is answered afterwards.
    assert_eq!(node.receive(3, greeting(true)), []);
    assert_eq!(node.link_up(3), [up(3), send(3, greeting(true))]);
    assert_eq!(node.status().neighbors.len(), 3);

    node.link_down(3);
    assert_eq!(node.status().neighbors.len(), 2);
    assert_eq!(node.link_up(3), [up(3), send(3, greeting(true))]);
}

#[test]
fn second_copy_prunes_its_link() {
    let mut node = TestNode::new(tree(), &[1, 2, 3]);
    let flush = || set(Timer::Flush, 20);
    assert_eq!(node.receive(1, record(9, 1)), [send_many([2, 3], record(9, 2)), flush()]);
    node.timer(Timer::Flush, 20);

    let pushed = send_many([2, 3], rumor(9, 1, 3));
    assert_eq!(node.receive(1, rumor(9, 1, 2)), [heard(9, 1, 2), pushed, flush()]);

    // A duplicate from the same neighbour does not affect the tree.
    assert_eq!(node.receive(1, rumor(9, 1, 2)), []);
    assert_eq!(node.receive(2, rumor(9, 1, 5)), [send(2, Message::Prune)]);
    node.receive(2, digest(9, 2));

    // Both links are lazy now, but only node 3 needs the announcement.
    assert_eq!(node.receive(3, Message::Prune), []);
    assert_eq!(node.timer(Timer::Flush, 20), [send(3, digest(9, 2))]);

    assert_eq!(node.receive(3, Message::Graft), []);
    assert_eq!(node.receive(1, rumor(9, 2, 2)), [heard(9, 2, 2), send(3, rumor(9, 2, 3)), flush()]);
    assert_eq!(node.status().duplicates, 2);
}

#[test]
fn slow_link_stays_if_fast_one_is_pruned() {
    let mut node = TestNode::with_record(tree(), &[1, 2]);
    node.receive(1, rumor(9, 1, 1));
    node.receive(1, Message::Prune);

    assert_eq!(node.receive(2, rumor(9, 1, 3)), []);
    assert!(node.status().neighbors.contains(&(peer(2), true)));
}

#[test]
fn late_push_undoes_the_graft() {
    let mut node = TestNode::with_record(tree(), &[1, 2]);
    node.receive(2, Message::Prune);
    node.receive(2, digest(9, 2));
    assert_eq!(node.timer(Timer::Want, 50)[0], send(2, Message::Graft));
    node.receive(2, rumor(9, 1, 5));

    let timeout = node.gossip.repair.missing().push_timeout();
    node.wait(50);
    assert_eq!(node.receive(1, rumor(9, 1, 2)), [send(2, Message::Prune)]);
    assert!(node.gossip.repair.missing().push_timeout() > timeout);
}

#[test]
fn hot_rumor_is_pushed_until_known() {
    let mut node = TestNode::new(Config { strategy: Strategy::Rumor { k: 1 }, ..tree() }, &[1, 2]);
    let known = |n, sequence| Message::Known { origin: origin(n), sequence };
    let published = Effect::Emit(Event::Published { ticket: 7, sequence: 1 });
    assert_eq!(node.publish(HELLO), [published, heard(0, 1, 0), set(Timer::Round, 20)]);

    let mut pushes = Vec::new();
    for _ in 0..10 {
        let effects = node.timer(Timer::Round, 20);
        pushes.push(effects[0].clone());
        assert_eq!(effects[1..], [set(Timer::Round, 20)]);
    }
    assert!([1, 2].iter().all(|n| pushes.contains(&send(*n, rumor(0, 1, 1)))));

    assert_eq!(node.receive(2, known(0, 1)), []);
    assert_eq!(node.timer(Timer::Round, 20), []);

    // A duplicate gets feedback.
    node.receive(1, rumor(9, 1, 1));
    assert_eq!(node.receive(2, rumor(9, 1, 1)), [send(2, known(9, 1))]);

    // So does a duplicate of a requested rumor: the neighbour may be pushing it as well.
    node.receive(1, digest_with_gaps(9, 0, &[(2, 2)]));
    node.timer(Timer::Want, 50);
    node.receive(1, rumor(9, 2, 1));
    assert_eq!(node.status().repaired, 1);
    assert_eq!(node.receive(1, rumor(9, 2, 1)), [send(1, known(9, 2))]);
}

#[test]
fn direct_rumor_reveals_earlier_losses() {
    let mut node = TestNode::new(Config { strategy: Strategy::Direct, ..tree() }, &[1, 2]);
    node.receive(1, record(1, 1));
    assert_eq!(node.receive(1, rumor(1, 1, 1)), [heard(1, 1, 1)], "it is not forwarded");

    assert_eq!(node.receive(1, rumor(1, 3, 1)), [heard(1, 3, 1), set(Timer::Want, 50)]);
    assert_eq!(node.timer(Timer::Want, 50)[0], send(1, want(1, 2, 2)));
    assert_eq!(node.receive(1, rumor(1, 2, 1)), [heard(1, 2, 1)], "it is not announced");

    // A larger gap suggests a partition, so the nodes compare everything.
    let effects = node.receive(1, rumor(1, 7, 1));
    assert!(effects.contains(&send(1, Message::Hash(node.hash()))), "{effects:?}");
}

#[test]
fn rumors_wait_for_their_record() {
    let mut node = TestNode::new(tree(), &[1]);
    node.receive(1, rumor(9, 2, 1));
    let effects = node.receive(1, rumor(9, 1, 1));
    assert!(!effects.iter().any(|effect| matches!(effect, Effect::Emit(_))));

    assert_eq!(node.receive(1, record(9, 1))[..2], [heard(9, 1, 1), heard(9, 2, 1)]);
    assert_eq!(node.gossip.retained().count(), 2);
}

#[test]
fn record_is_sent_once_per_link() {
    for strategy in [Strategy::Tree, Strategy::Rumor { k: 1 }, Strategy::Direct] {
        let mut node = TestNode::new(Config { strategy, ..tree() }, &[]);
        let push = |node: &mut TestNode| -> Vec<Message> {
            sent_to(1, [node.publish(HELLO), node.timer(Timer::Round, 20)].concat()).collect()
        };

        node.link_up(1);
        assert_eq!(push(&mut node), [record(0, 1), rumor(0, 1, 1)]);
        let second = push(&mut node);
        assert!(second.contains(&rumor(0, 2, 1)) && !second.contains(&record(0, 1)));

        // The neighbour restarts and requests the record, which counts as sending it.
        node.receive(1, Message::greeting(0, true));
        assert_eq!(node.receive(1, want(0, 0, 0)), [send(1, record(0, 1))]);
        assert!(!push(&mut node).contains(&record(0, 1)));

        // A duplicate of a record has no effect.
        node.receive(1, record(9, 1));
        assert_eq!(node.receive(1, record(9, 1)), []);
    }
}

#[test]
fn lost_record_gets_a_placeholder() {
    let mut node = TestNode::new(tree(), &[1]);
    let names = |effects: Effects| -> Vec<_> {
        deliveries(&effects).map(|heard| (heard.name.to_string(), heard.sequence)).collect()
    };
    let unnamed = |sequence| (peer(9).to_string(), sequence);

    node.receive(1, rumor(9, 1, 1));
    node.wait(1_000);
    node.receive(1, rumor(9, 3, 1));
    assert_eq!(names(node.timer(Timer::AntiEntropy, 8_999)), []);
    assert_eq!(names(node.timer(Timer::AntiEntropy, 1)), [unnamed(1), unnamed(3)]);
    assert_eq!(names(node.timer(Timer::AntiEntropy, 100_000)), []);

    // Later rumors are not held back, and a late record names the following ones.
    assert_eq!(names(node.receive(1, rumor(9, 2, 1))), [unnamed(2)]);
    assert_eq!(names(node.receive(1, record(9, 1))), []);
    assert_eq!(names(node.receive(1, rumor(9, 4, 1))), [(name(9).to_string(), 4)]);

    // All of them expire as usual.
    node.timer(Timer::AntiEntropy, 10_000_000);
    assert_eq!(node.status().retained_bytes, 0);
}

#[test]
fn impossible_messages_are_ignored() {
    let mut node = TestNode::new(tree(), &[1]);
    let before = node.gossip.clone();
    let impossible = [
        rumor(9, 0, 1),
        rumor_with(origin(9), 1, 1, Content::Record { name: name(9) }),
        rumor_with(origin(9), 0, 1, Content::Record { name: name(8) }),
        rumor(0, 1, 1),
        rumor(9, u64::MAX, 1),
        digest(0, 2),
        digest(9, 0),
        digest_with_gaps(9, 1, &[(5, 9), (7, 12)]),
        forgotten(9, 0, 4),
        forgotten(9, 4, 3),
        forgotten(9, 1, u64::MAX),
        Message::Known { origin: origin(9), sequence: 4 },
    ];

    for (count, message) in (1..).zip(impossible) {
        assert_eq!(node.receive(1, message.clone()), [], "{message:?}");
        assert_eq!(node.status().ignored, count, "{message:?}");
    }

    node.gossip.shared.counters.ignored = Tally::default();
    assert_eq!(node.gossip, before);
}
