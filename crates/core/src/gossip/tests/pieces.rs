//! Rumors that are too large for one message: said, kept and put together piece by piece.

use super::{
    super::{
        Config, Content, Event, Gossip, Heard, Message, PIECE_BYTES_MIN, Refusal, Rumor, Strategy,
        Timer, Topic,
    },
    network::config,
    steps::{One, digest, have, origin, record},
};
use crate::protocol::{Effect, EffectOf};
use alloc::vec::Vec;
use bytes::Bytes;

const SIZE: usize = PIECE_BYTES_MIN;

/// A node with small pieces, and neighbours.
fn one(retention_bytes: usize, neighbors: &[usize]) -> One {
    let config = Config { piece_bytes: SIZE, retention_bytes, ..config(Strategy::Tree) };
    One::new(config, neighbors)
}

fn text(bytes: usize) -> Bytes {
    (0..bytes).map(|at| (at / 7) as u8).collect()
}

/// A piece of a rumor of three that begins with this number.
fn piece(n: usize, first: u64, index: u32) -> Message {
    let at = index as usize * SIZE;
    let payload = text(3 * SIZE).slice(at..at + SIZE);
    let content = Content::Piece { index, count: 3, topic: Topic::default(), payload };
    let sequence = first + u64::from(index);
    Message::Rumor(Rumor { origin: origin(n), sequence, hops: 1, content })
}

/// What the application hears: numbers and lengths.
fn heard(effects: &[EffectOf<Gossip>]) -> Vec<(u64, usize)> {
    let heard = effects.iter().filter_map(|effect| match effect {
        Effect::Emit(Event::Heard(Heard { sequence, payload, .. })) => {
            assert_eq!(*payload, text(payload.len()));
            Some((*sequence, payload.len()))
        }
        _ => None,
    });
    heard.collect()
}

fn pieces_sent(effects: &[EffectOf<Gossip>]) -> usize {
    let is_piece = |effect: &&EffectOf<Gossip>| {
        let Effect::Send { message: Message::Rumor(rumor), .. } = effect else { return false };
        matches!(rumor.content, Content::Piece { .. })
    };
    effects.iter().filter(is_piece).count()
}

#[test]
fn a_large_rumor_is_said_as_fast_as_somebody_has_it() {
    // Own rumors that nobody has take up to half of it: four pieces, with what they cost besides.
    let mut one = one(8 * SIZE, &[1]);
    let said = one.publish(text(6 * SIZE + 1));
    assert_eq!((pieces_sent(&said), heard(&said)), (4, Vec::new()));
    assert!(!one.gossip.accepts_rumors());
    assert_eq!(one.gossip.status().unconfirmed, 5);
    let refused = Effect::Emit(Event::Refused { ticket: 7, reason: Refusal::Full });
    assert_eq!(one.publish(text(1)), [refused]);
    let more = one.message(1, digest(alloc::vec![have(0, 4)], false));
    assert_eq!((pieces_sent(&more), heard(&more)), (3, alloc::vec![(7, 6 * SIZE + 1)]));
    assert!(more.contains(&Effect::Emit(Event::Published { ticket: 7, sequence: 7 })));
    assert_eq!(heard(&one.publish(text(SIZE))), [(8, SIZE)]);
}

#[test]
fn what_a_lonely_node_has_begun_to_say_is_finished() {
    let mut one = one(4 * SIZE, &[]);
    assert_eq!(heard(&one.publish(text(6 * SIZE + 1))), [(7, 6 * SIZE + 1)]);
}

#[test]
fn a_large_rumor_is_heard_whole_in_whatever_order_its_pieces_come() {
    for order in [[0, 1, 2], [2, 0, 1], [1, 2, 0]] {
        let mut one = one(1 << 20, &[1, 2]);
        one.message(1, Message::Rumor(record(9, 1)));
        for (at, index) in order.into_iter().enumerate() {
            assert!(!one.gossip.store.was_delivered(origin(9), 3));
            let effects = one.message(1, piece(9, 1, index));
            assert_eq!(pieces_sent(&effects), 1, "each is passed on at once");
            let all = if at == 2 { alloc::vec![(3, 3 * SIZE)] } else { Vec::new() };
            assert_eq!(heard(&effects), all);
        }
        assert!(one.gossip.store.was_delivered(origin(9), 3));
        assert_eq!(heard(&one.message(2, piece(9, 1, 0))), []);
        // Then it is retained no longer than others.
        one.timer(Timer::AntiEntropy, 10_000_000);
        assert_eq!(one.gossip.status().retained_bytes, 0);
    }
}

#[test]
fn its_pieces_wait_for_its_record_too() {
    let mut one = one(1 << 20, &[1]);
    (0..3).for_each(|index| assert_eq!(heard(&one.message(1, piece(9, 1, index))), []));
    assert_eq!(heard(&one.message(1, Message::Rumor(record(9, 1)))), [(3, 3 * SIZE)]);
}

#[test]
fn unfinished_rumors_take_bounded_memory_and_do_not_block_each_other() {
    let mut one = one(8 * SIZE, &[1]);
    for n in [8, 9] {
        one.message(1, Message::Rumor(record(n, 1)));
    }
    one.message(1, piece(8, 1, 0));
    // There is room for one of three pieces, and the first one is finished first.
    assert_eq!(one.message(1, piece(9, 1, 0)), []);
    one.message(1, piece(8, 1, 1));
    assert_eq!(heard(&one.message(1, piece(8, 1, 2))), [(3, 3 * SIZE)]);
    one.message(1, piece(9, 1, 0));
    // Its origin may be gone: then others have their turn.
    assert_eq!(one.message(1, piece(8, 4, 0)), []);
    one.timer(Timer::AntiEntropy, 10_000);
    (0..3).for_each(|index| drop(one.message(1, piece(8, 4, index))));
    assert!(one.gossip.store.was_delivered(origin(8), 6));
    assert!(!one.gossip.store.was_delivered(origin(9), 1));
}

#[test]
fn what_was_not_waited_for_is_heard_if_all_of_it_is_retained() {
    for retained in [true, false] {
        let mut one = one(1 << 20, &[1]);
        one.message(1, Message::Rumor(record(9, 1)));
        one.message(1, piece(9, 1, 0));
        one.timer(Timer::AntiEntropy, 10_000);
        one.timer(Timer::AntiEntropy, if retained { 10_000 } else { 3_600_000 });
        one.message(1, piece(9, 1, 1));
        let effects = one.message(1, piece(9, 1, 2));
        let all = if retained { alloc::vec![(3, 3 * SIZE)] } else { Vec::new() };
        assert_eq!(heard(&effects), all);
        assert_eq!(one.gossip.store.was_delivered(origin(9), 3), retained);
    }
}

#[test]
fn impossible_pieces_are_ignored() {
    let mut one = one(1 << 20, &[1]);
    one.message(1, Message::Rumor(record(9, 1)));
    let bad = |sequence, index, count, bytes| {
        let content =
            Content::Piece { index, count, topic: Topic::default(), payload: text(bytes) };
        Message::Rumor(Rumor { origin: origin(9), sequence, hops: 1, content })
    };
    let most = (1_usize << 16).div_ceil(SIZE) as u32;
    let all = [
        bad(1, 1, 2, 5),
        bad(5, 2, 2, 5),
        bad(5, 0, 1, 5),
        bad(5, 0, most + 1, 5),
        bad(5, 0, 2, 0),
        bad(5, 0, 2, SIZE + 1),
        bad(u64::MAX, 0, 2, 5),
    ];
    for (count, message) in (1..).zip(all) {
        assert_eq!(one.message(1, message), []);
        assert_eq!(one.gossip.status().ignored, count);
    }
}

#[test]
fn incomplete_rumors_are_not_settled() {
    let mut one = one(8 * SIZE, &[1]);
    one.publish(text(6 * SIZE + 1));
    one.message(1, Message::Rumor(record(1, 1)));
    one.message(1, piece(1, 1, 0));
    one.message(1, piece(1, 1, 1));
    assert_eq!(one.gossip.settled().count(), 0);
    one.message(1, piece(1, 1, 2));
    assert!(one.gossip.settled().eq([(origin(1), 3)]));
}
