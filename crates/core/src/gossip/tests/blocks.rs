//! Blocks whose messages are partly known, requested or confirmed.

use super::*;
use core::ops::RangeInclusive;

/// Each message has its number as the payload.
fn packed(sequences: RangeInclusive<u64>) -> (Topic, Bytes) {
    let payloads: Vec<Bytes> = sequences.map(|it| it.to_string().into()).collect();
    Block::pack(&Topic::default(), &payloads, usize::MAX).next().unwrap()
}

fn block(sequences: RangeInclusive<u64>, hops: u32) -> Message {
    let (topic, payload) = packed(sequences.clone());
    rumor_with(origin(9), *sequences.start(), hops, Content::User { topic, payload })
}

#[test]
fn only_unknown_messages_are_delivered() {
    let mut node = TestNode::with_record(tree(), &[1, 2]);
    node.receive(1, block(3..=4, 1));

    let heard = node.receive(2, block(1..=7, 1)).into_iter().filter_map(|effect| match effect {
        Effect::Emit(Event::Heard(it)) => Some((it.sequence, it.topic.messages(), it.payload)),
        _ => None,
    });
    assert_eq!(heard.collect::<Vec<_>>(), [(1, 2, "12".into()), (5, 3, "567".into())]);
    assert_eq!((node.status().retained, node.status().duplicates), (7, 2));
}

#[test]
fn answer_cuts_blocks_to_the_request_and_to_its_limit() {
    let mut node = TestNode::with_record(tree(), &[1, 2]);
    node.receive(1, block(1..=200, 1));
    node.receive(1, block(201..=400, 1));

    assert_eq!(node.receive(2, want(9, 5, 6)), [send(2, block(5..=6, 2))]);
    let parts = [101..=200, 201..=356].map(|part| send(2, block(part, 2)));
    assert_eq!(node.receive(2, want(9, 101, 400)), parts);
}

#[test]
fn block_stays_unconfirmed_until_its_last_message_is() {
    let mut node = TestNode::new(tree(), &[1]);
    let (topic, payload) = packed(1..=5);
    node.command(Command::Publish { ticket: 7, topic, payload });

    node.receive(1, digest(0, 5));
    assert_eq!((node.status().unconfirmed, node.gossip.unconfirmed_span()), (5, 1..6));

    node.receive(1, digest(0, 6));
    assert_eq!(node.status().unconfirmed, 0);
}
