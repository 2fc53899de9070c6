//! Receipts: a publisher asks a neighbour whether its rumors have arrived.

use super::*;

fn have(n: usize, up_to: u64, beyond: &[(u64, u64)]) -> Have {
    Have { origin: origin(n), up_to, beyond: beyond.to_vec() }
}

fn request(n: usize, up_to: u64) -> Message {
    Message::WantReceipt(have(n, up_to, &[]))
}

fn receipt(n: usize, up_to: u64) -> Message {
    Message::Receipt(have(n, up_to, &[]))
}

/// Publishes a rumor that needs a receipt. Returns the effects of that wish.
fn publish_with_receipt(node: &mut TestNode, payload: Bytes) -> Effects {
    node.publish(payload);
    node.command(Command::WantReceipt(origin(0)))
}

#[test]
fn one_request_covers_a_batch_and_goes_to_the_fastest_neighbor() {
    let mut node = TestNode::new(tree(), &[1, 2]);
    assert_eq!(publish_with_receipt(&mut node, HELLO), [set(Timer::Receipt, 0)]);
    assert_eq!(publish_with_receipt(&mut node, HELLO), []);
    let asked = [send_many([1, 2], request(0, 3)), set(Timer::Receipt, 50)];
    assert_eq!(node.timer(Timer::Receipt, 0), asked);

    node.receive(2, receipt(0, 3));
    node.receive(1, receipt(0, 3));
    assert_eq!(node.gossip.receipt_end(origin(0), 1), 3);

    publish_with_receipt(&mut node, HELLO);
    assert_eq!(node.timer(Timer::Receipt, 0), [send(2, request(0, 4)), set(Timer::Receipt, 50)]);

    // Without an answer, it asks all again, and less and less often.
    let repeated = [send_many([1, 2], request(0, 4)), set(Timer::Receipt, 100)];
    assert_eq!(node.timer(Timer::Receipt, 50), repeated);

    node.receive(1, receipt(0, 4));
    assert_eq!(node.timer(Timer::Receipt, 100), []);
}

#[test]
fn rumor_without_the_wish_causes_no_request() {
    let mut node = TestNode::new(tree(), &[1]);
    publish_with_receipt(&mut node, HELLO);
    node.timer(Timer::Receipt, 0);
    node.receive(1, receipt(0, 2));

    node.publish(HELLO);
    assert_eq!(node.run(Timer::Receipt, Duration::from_mins(1)).concat(), []);
}

#[test]
fn request_waits_for_a_link() {
    let mut node = TestNode::new(tree(), &[]);
    publish_with_receipt(&mut node, HELLO);
    assert_eq!(node.timer(Timer::Receipt, 0), []);

    assert!(node.link_up(1).contains(&set(Timer::Receipt, 0)));
    assert_eq!(node.timer(Timer::Receipt, 0), [send(1, request(0, 2)), set(Timer::Receipt, 50)]);
}

#[test]
fn receipt_names_a_lost_rumor_and_its_sender_fetches_that() {
    let mut node = TestNode::new(tree(), &[1]);
    node.receive(1, record(1, 1));
    node.receive(1, rumor(1, 2, 1));

    let with_gap = send(1, Message::Receipt(have(1, 1, &[(2, 2)])));
    assert!(node.receive(1, request(1, 3)).contains(&with_gap));
    assert!(node.timer(Timer::Want, 50).contains(&send(1, want(1, 1, 1))));

    node.receive(1, rumor(1, 1, 1));
    assert!(node.receive(1, request(1, 3)).contains(&send(1, receipt(1, 3))));
}

#[test]
fn request_follows_the_last_chunks() {
    let config =
        Config { piece_bytes: PIECE_BYTES_MIN, retention_bytes: 8 * PIECE_BYTES_MIN, ..tree() };
    let mut node = TestNode::new(config, &[1]);
    publish_with_receipt(&mut node, vec![0; 6 * PIECE_BYTES_MIN].into());
    assert!(node.timer(Timer::Receipt, 0).contains(&send(1, request(0, 5))));

    assert!(node.receive(1, receipt(0, 5)).contains(&set(Timer::Receipt, 0)));
    assert!(node.timer(Timer::Receipt, 0).contains(&send(1, request(0, 7))));
}

#[test]
fn rumor_of_another_origin_needs_the_receipt_of_a_linked_neighbor() {
    let mut node = TestNode::with_record(tree(), &[1]);
    node.receive(1, rumor(9, 1, 1));
    assert_eq!(node.gossip.receipt_end(origin(9), 1), 1);

    assert_eq!(node.command(Command::WantReceipt(origin(9))), [send(1, request(9, 2))]);
    node.receive(1, receipt(9, 2));
    assert_eq!(node.gossip.receipt_end(origin(9), 1), 2);

    node.link_down(1);
    assert_eq!(node.gossip.receipt_end(origin(9), 1), 1);
}

#[test]
fn comparison_is_no_receipt() {
    let mut node = TestNode::new(tree(), &[1]);
    node.publish(HELLO);
    node.receive(1, digest(0, 2));
    assert_eq!((node.status().unconfirmed, node.gossip.receipt_end(origin(0), 1)), (0, 1));

    assert_eq!(node.command(Command::WantReceipt(origin(0))), [send(1, request(0, 2))]);
    node.receive(1, receipt(0, 2));
    assert_eq!(node.gossip.receipt_end(origin(0), 1), 2);
}

#[test]
fn receipt_omits_a_rumor_that_was_given_up() {
    let mut node = TestNode::with_record(tree(), &[1]);
    node.receive(1, rumor(9, 2, 1));
    node.gossip.shared.store.give_up(Range { origin: origin(9), first: 1, last: 1 });

    let with_gap = send(1, Message::Receipt(have(9, 1, &[(2, 2)])));
    assert!(node.receive(1, request(9, 3)).contains(&with_gap));
}

#[test]
fn receipt_waits_for_all_chunks() {
    let mut node = TestNode::with_record(Config { piece_bytes: PIECE_BYTES_MIN, ..tree() }, &[1]);

    for (index, up_to) in [(1, 1), (0, 3)] {
        let content = Content::Piece { index, count: 2, topic: Topic::default(), payload: HELLO };
        node.receive(1, rumor_with(origin(9), 1 + u64::from(index), 1, content));
        assert!(node.receive(1, request(9, 3)).contains(&send(1, receipt(9, up_to))));
    }
}

#[test]
fn remembered_node_counts_until_it_leaves_or_is_forgotten() {
    let mut node = TestNode::new(joined(name(0)), &[]);
    assert!(node.gossip.knows_nobody());

    for n in [1, 2] {
        node.command(Command::Remember { name: name(n), address: name(n).to_string() });
    }
    node.command(Command::Forget(peer(1)));
    assert!(!node.gossip.knows_nobody());
    assert_eq!(node.gossip.former_members().count(), 0, "no other node hears of a death");

    node.link_up(2);
    node.receive(2, records(&[Member { state: MemberState::Left, ..member(2) }]));
    node.link_down(2);
    assert!(node.gossip.knows_nobody());
}
