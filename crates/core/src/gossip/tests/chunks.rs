//! Large rumors, which travel in chunks.

use super::*;

const SIZE: usize = PIECE_BYTES_MIN;

fn config(retention_bytes: usize) -> Config {
    Config { piece_bytes: SIZE, retention_bytes, ..tree() }
}

fn text(bytes: usize) -> Bytes {
    (0..bytes).map(|at| (at / 7) as u8).collect()
}

/// One of the three chunks of a rumor that begins with the number `first`.
fn chunk(n: usize, first: u64, index: u32) -> Message {
    let payload = text(3 * SIZE).slice(index as usize * SIZE..).slice(..SIZE);
    let content = Content::Piece { index, count: 3, topic: Topic::default(), payload };
    rumor_with(origin(n), first + u64::from(index), 1, content)
}

/// The number and size of each delivered rumor.
fn delivered(effects: &Effects) -> Vec<(u64, usize)> {
    assert!(deliveries(effects).all(|heard| heard.payload == text(heard.payload.len())));
    deliveries(effects).map(|heard| (heard.sequence, heard.payload.len())).collect()
}

fn chunks_sent_to(n: usize, effects: Effects) -> usize {
    let is_chunk = |message: &Message| {
        matches!(message, Message::Rumor(Rumor { content: Content::Piece { .. }, .. }))
    };
    sent_to(n, effects).filter(is_chunk).count()
}

#[test]
fn chunks_wait_for_confirmation() {
    // Unconfirmed chunks may take half of the memory: four, with their overhead.
    let mut node = TestNode::new(config(8 * SIZE), &[1]);
    let effects = node.publish(text(6 * SIZE + 1));
    assert_eq!((delivered(&effects), chunks_sent_to(1, effects)), (vec![], 4));
    assert!(!node.gossip.accepts_rumors());
    assert_eq!(node.status().unconfirmed, 5);

    let refused = Effect::Emit(Event::Refused { ticket: 7, reason: Refusal::Full });
    assert_eq!(node.publish(text(1)), [refused]);

    let effects = node.receive(1, digest(0, 4));
    assert!(effects.contains(&Effect::Emit(Event::Published { ticket: 7, sequence: 7 })));
    assert_eq!((delivered(&effects), chunks_sent_to(1, effects)), (vec![(7, 6 * SIZE + 1)], 3));
    assert_eq!(delivered(&node.publish(text(SIZE))), [(8, SIZE)]);
}

#[test]
fn lone_node_completes_large_rumor() {
    let mut node = TestNode::new(config(4 * SIZE), &[]);
    assert_eq!(delivered(&node.publish(text(6 * SIZE + 1))), [(7, 6 * SIZE + 1)]);
}

#[test]
fn rumor_gives_up_its_memory_for_an_equal_payload() {
    for bytes in [10, 3 * SIZE + 1] {
        let mut node = TestNode::new(config(100 * SIZE), &[]);
        let published = text(bytes);
        let mut heard = deliveries(&node.publish(published.clone())).next().unwrap().clone();

        node.gossip.share_payload(&mut heard, &text(bytes + 1));
        assert!(!published.is_unique());

        node.gossip.share_payload(&mut heard, &text(bytes));
        assert!(published.is_unique() && heard.payload == published);
    }
}

#[test]
fn chunks_may_arrive_in_any_order() {
    for order in [[0, 1, 2], [2, 0, 1], [1, 2, 0]] {
        let mut node = TestNode::with_record(config(1 << 20), &[1, 2]);

        for (at, index) in order.into_iter().enumerate() {
            assert!(!node.gossip.shared.store.was_delivered(origin(9), 3));
            let effects = node.receive(1, chunk(9, 1, index));
            assert_eq!(delivered(&effects), if at == 2 { vec![(3, 3 * SIZE)] } else { vec![] });
            assert_eq!(chunks_sent_to(2, effects), 1, "each chunk is forwarded immediately");
        }

        assert!(node.gossip.shared.store.was_delivered(origin(9), 3));
        assert_eq!(delivered(&node.receive(2, chunk(9, 1, 0))), []);

        // The chunks of a complete rumor expire as usual.
        node.timer(Timer::AntiEntropy, 10_000_000);
        assert_eq!(node.status().retained_bytes, 0);
    }
}

#[test]
fn chunks_wait_for_their_record() {
    let mut node = TestNode::new(config(1 << 20), &[1]);
    (0..3).for_each(|index| assert_eq!(delivered(&node.receive(1, chunk(9, 1, index))), []));
    assert_eq!(delivered(&node.receive(1, record(9, 1))), [(3, 3 * SIZE)]);
}

#[test]
fn incomplete_rumors_take_turns() {
    let mut node = TestNode::with_record(config(8 * SIZE), &[1]);
    node.receive(1, record(8, 1));

    // There is room for one incomplete rumor.
    node.receive(1, chunk(8, 1, 0));
    assert_eq!(node.receive(1, chunk(9, 1, 0)), []);
    node.receive(1, chunk(8, 1, 1));
    assert_eq!(delivered(&node.receive(1, chunk(8, 1, 2))), [(3, 3 * SIZE)]);

    // A stalled rumor makes room after a timeout, because its origin may be gone.
    node.receive(1, chunk(9, 1, 0));
    assert_eq!(node.receive(1, chunk(8, 4, 0)), []);
    node.timer(Timer::AntiEntropy, 10_000);
    (0..3).for_each(|index| _ = node.receive(1, chunk(8, 4, index)));

    assert!(node.gossip.shared.store.was_delivered(origin(8), 6));
    assert!(!node.gossip.shared.store.was_delivered(origin(9), 1));
}

#[test]
fn stalled_rumor_completes_while_retained() {
    for (stall, expected) in [(10_000, vec![(3, 3 * SIZE)]), (3_600_000, vec![])] {
        let mut node = TestNode::with_record(config(1 << 20), &[1]);
        node.receive(1, chunk(9, 1, 0));

        node.timer(Timer::AntiEntropy, 10_000);
        node.timer(Timer::AntiEntropy, stall);

        node.receive(1, chunk(9, 1, 1));
        assert_eq!(delivered(&node.receive(1, chunk(9, 1, 2))), expected);
        assert_eq!(node.gossip.shared.store.was_delivered(origin(9), 3), !expected.is_empty());
    }
}

#[test]
fn impossible_chunks_are_ignored() {
    let mut node = TestNode::with_record(config(1 << 20), &[1]);
    let count_max = tree().rumor_bytes_max.div_ceil(SIZE) as u32;
    let impossible = [
        (1, 1, 2, 5),
        (5, 2, 2, 5),
        (5, 0, 1, 5),
        (5, 0, count_max + 1, 5),
        (5, 0, 2, 0),
        (5, 0, 2, SIZE + 1),
        (u64::MAX, 0, 2, 5),
    ];

    for (ignored, (sequence, index, count, bytes)) in (1..).zip(impossible) {
        let content =
            Content::Piece { index, count, topic: Topic::default(), payload: text(bytes) };
        assert_eq!(node.receive(1, rumor_with(origin(9), sequence, 1, content)), []);
        assert_eq!(node.status().ignored, ignored);
    }
}

#[test]
fn incomplete_rumors_are_not_settled() {
    let mut node = TestNode::with_record(config(8 * SIZE), &[1]);
    node.publish(text(6 * SIZE + 1));
    node.receive(1, chunk(9, 1, 0));
    node.receive(1, chunk(9, 1, 1));
    assert_eq!(node.gossip.settled().count(), 0);

    node.receive(1, chunk(9, 1, 2));
    assert!(node.gossip.settled().eq([(origin(9), 3)]));
}

#[test]
fn rumor_with_a_lost_chunk_is_given_up() {
    for lost in 0..3 {
        let mut node = TestNode::with_record(config(1 << 20), &[1]);
        for index in (0..3).filter(|index| *index != lost) {
            node.receive(1, chunk(9, 1, index));
        }
        node.receive(1, rumor(9, 4, 1));

        let sequence = 1 + u64::from(lost);
        node.receive(1, digest(9, 5));
        assert!(node.timer(Timer::Want, 50).contains(&send(1, want(9, sequence, sequence))));
        node.receive(1, forgotten(9, sequence, sequence));
        node.timer(Timer::Want, 0);

        assert!(node.gossip.settled().eq([(origin(9), 4)]), "without chunk {lost}");
        assert!(!node.gossip.shared.store.was_delivered(origin(9), 3));

        node.gossip.shared.store.expire(node.now + Duration::from_hours(1));
        assert_eq!(node.status().retained_bytes, 0);
    }
}

#[test]
fn rumor_between_two_lost_ones_counts_as_delivered() {
    let mut node = TestNode::with_record(config(1 << 20), &[1]);
    for index in 0..3 {
        node.receive(1, chunk(9, 2, index));
    }

    let store = &mut node.gossip.shared.store;
    for lost in [1, 5] {
        store.give_up(Range { origin: origin(9), first: lost, last: lost });
    }
    assert_eq!([1, 4, 5].map(|it| store.was_delivered(origin(9), it)), [false, true, false]);
}
