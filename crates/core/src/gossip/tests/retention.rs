//! The limits of the store, and back-pressure on the publisher.

use super::*;

#[test]
fn old_rumors_expire() {
    let config = Config { retention_age: Duration::from_secs(10), ..tree() };
    let mut node = TestNode::with_record(config, &[1, 2]);

    node.receive(1, rumor(9, 1, 1));
    node.wait(9_000);
    node.receive(1, rumor(9, 2, 1));
    assert_eq!(node.receive(2, want(9, 1, 1)), [send(2, rumor(9, 1, 2))]);

    node.wait(2_000);
    node.receive(1, rumor(9, 3, 1));
    assert_eq!(node.receive(2, want(9, 1, 1)), [send(2, forgotten(9, 1, 1))]);
    assert_eq!(node.status().retained, 2);
}

#[test]
fn refused_rumor_is_repaired_later() {
    let mut node = TestNode::new(Config { retention_bytes: 1000, ..tree() }, &[1]);

    // Rumors without a record may take a quarter of the memory: three of 69 bytes fit.
    (1..=4).for_each(|sequence| _ = node.receive(1, rumor(9, sequence, 1)));
    assert_eq!(node.status().retained, 3);

    node.timer(Timer::AntiEntropy, 10_000);
    assert_eq!(node.receive(1, digest_with_gaps(9, 0, &[(1, 4)])), [set(Timer::Want, 50)]);
    assert!(node.timer(Timer::Want, 50).contains(&send(1, want(9, 4, 4))));

    node.receive(1, rumor(9, 4, 1));
    assert_eq!((node.status().retained, node.status().missing), (4, 0));
}

#[test]
fn retention_counts_the_index() {
    let mut node = TestNode::new(Config { retention_bytes: 1 << 20, ..tree() }, &[]);
    node.link_up(1);
    node.receive(1, record(1, 1));

    for sequence in 1..=8000 {
        node.receive(1, rumor(1, sequence, 1));
    }

    // Without the index, all of them would fit.
    assert!((5000..7000).contains(&node.status().retained));
}

/// Forgetting streams requires a search through all retained rumors.
#[test]
fn ended_streams_are_forgotten_in_batches() {
    let origins_max = 1_000;
    let mut node = TestNode::new(Config { origins_max, ..joined(name(0)) }, &[]);
    node.link_up(1);

    for n in 1..=origins_max + 1 {
        node.receive(1, records(&[member(n)]));
        node.receive(1, rumor(n, 1, 1));
        node.receive(1, records(&[Member { state: MemberState::Left, ..member(n) }]));
    }

    let origins = node.status().origins;
    assert!((origins_max - 20..origins_max - 5).contains(&origins), "{origins} origins");
}

#[test]
fn publisher_waits_for_confirmation() {
    let mut node = TestNode::new(Config { retention_bytes: 4000, ..tree() }, &[]);
    let payload = Bytes::from_static(&[0; 500 - store::RUMOR_COST]);
    let refused = |reason| [Effect::Emit(Event::Refused { ticket: 7, reason })];

    for _ in 0..4 {
        assert!(node.gossip.accepts_rumors());
        node.publish(payload.clone());
    }
    assert!(!node.gossip.accepts_rumors());
    assert_eq!(node.publish(payload), refused(Refusal::Full));
    assert_eq!(node.publish(vec![0; (1 << 16) + 1].into()), refused(Refusal::TooLarge));

    // Unconfirmed rumors do not expire.
    node.timer(Timer::AntiEntropy, 10_000_000);
    assert_eq!(node.gossip.retained().count(), 4);

    node.link_up(1);
    assert_eq!(node.receive(1, digest(0, 3)), []);
    assert!(node.gossip.accepts_rumors());

    let hash = node.hash();
    node.receive(1, Message::Hash(hash));
    node.timer(Timer::AntiEntropy, 0);
    assert_eq!(node.status().retained_bytes, 0);
}

#[test]
fn publisher_can_ask_for_confirmation() {
    let mut node = TestNode::new(tree(), &[1]);
    node.publish(HELLO);
    assert_eq!(node.status().unconfirmed, 1);

    let hash = node.hash();
    assert_eq!(node.command(Command::Confirm), [send(1, Message::greeting(hash, true))]);

    for (answer, unconfirmed) in [(hash + 1, 1), (hash, 0)] {
        node.receive(1, Message::greeting(answer, false));
        assert_eq!(node.status().unconfirmed, unconfirmed);
    }
}

/// A rumor of node 9 with a stamp.
fn stamped(sequence: u64, topic: &str, bytes: usize, age_ms: u64) -> Message {
    let Message::Rumor(plain) = rumor(9, sequence, 1) else { unreachable!() };

    let topic = Topic::new(topic).unwrap().with_stamp(Stamp { age_ms, ..Stamp::default() });
    let content = Content::User { topic, payload: vec![0; bytes].into() };
    Message::Rumor(Rumor { content, ..plain })
}

/// The age with which a neighbour gets a rumor of node 9. None if it is forgotten.
fn answered_age(node: &mut TestNode, sequence: u64) -> Option<u64> {
    match &node.receive(2, want(9, sequence, sequence))[..] {
        [Effect::Send { message: Message::Rumor(rumor), .. }] => {
            Some(rumor.topic().unwrap().stamp().unwrap().age_ms)
        }
        _ => None,
    }
}

#[test]
fn repair_does_not_make_a_rumor_younger() {
    let config = Config { retention_age: Duration::from_secs(10), ..tree() };
    let mut node = TestNode::with_record(config, &[1, 2]);
    node.receive(1, stamped(1, "news", 5, 0));
    node.receive(1, stamped(2, "news", 5, 7_000));

    node.wait(2_000);
    assert_eq!([1, 2].map(|it| answered_age(&mut node, it)), [Some(2_000), Some(9_000)]);
    node.wait(2_000);
    assert_eq!([1, 2].map(|it| answered_age(&mut node, it)), [Some(4_000), None]);
}

#[test]
fn busy_topic_does_not_displace_a_quiet_one() {
    let mut node = TestNode::with_record(Config { retention_bytes: 64_000, ..tree() }, &[1, 2]);
    node.receive(1, stamped(1, "deploys", 5, 0));
    (2..200).for_each(|sequence| _ = node.receive(1, stamped(sequence, "files", 900, 0)));

    let is_kept = [1, 2, 199].map(|it| answered_age(&mut node, it).is_some());
    assert_eq!(is_kept, [true, false, true]);

    node.timer(Timer::AntiEntropy, 100_000_000);
    assert_eq!(node.status().retained_bytes, 0);
}
