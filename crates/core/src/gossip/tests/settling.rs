//! Work that must end soon after its cause: waits for confirmations and gaps, answers to
//! questions, and changes of links.

use super::*;

/// A publisher that waits for a confirmation compares again before its next turn.
#[test]
fn repeated_equal_hash_is_confirmed() {
    let mut node = TestNode::new(tree(), &[1]);
    node.receive(1, record(1, 1));
    node.receive(1, rumor(1, 1, 1));
    let hash = Message::Hash(node.hash());

    assert_eq!(node.receive(1, hash.clone()), []);
    node.wait(100);
    assert_eq!(node.receive(1, hash.clone()), [send(1, digest(1, 2))]);

    node.wait(2_000);
    assert_eq!(node.receive(1, hash), [], "a regular comparison needs no answer");
}

/// The origin has died. Its record and two chunks of a large rumor are lost, and a later rumor
/// waits for both.
#[test]
fn wait_for_lost_chunks_counts_from_the_last_chunk() {
    let mut node = TestNode::new(Config { piece_bytes: PIECE_BYTES_MIN, ..tree() }, &[1]);
    node.command(Command::InOrder(true));
    let payload = vec![0; PIECE_BYTES_MIN].into();
    let chunk = Content::Piece { index: 0, count: 3, topic: Topic::default(), payload };
    node.receive(1, rumor_with(origin(7), 1, 1, chunk));
    node.receive(1, rumor(7, 4, 1));

    // The wait for the record ends after 10 s. A second wait would take as long again.
    let effects = node.run(Timer::AntiEntropy, Duration::from_secs(16)).concat();
    let is_delivery = |effect: &_| matches!(effect, Effect::Emit(Event::InOrder { missed: 3, .. }));
    assert!(effects.iter().any(is_delivery), "{effects:?}");
}

/// Node 1 asks which nodes have a rumor that arrives here only later.
#[test]
fn receipt_is_not_reported_to_a_node_that_has_gone() {
    let inquiry = Inquiry { origin: origin(9), sequence: 1, round: 1, hops: 1 };
    let is_reported = |has_gone: bool| {
        let mut node = TestNode::with_record(tree(), &[1, 2]);
        node.receive(1, Message::WhoHeard { inquiry, level: LEVELS });
        if has_gone {
            node.link_down(1);
        }

        let mut effects = node.receive(2, rumor(9, 1, 1));
        effects.extend(node.timer(Timer::Audience, 20));
        sent_to(1, effects).any(|message| matches!(message, Message::Hearers { .. }))
    };

    assert!(is_reported(false));
    assert!(!is_reported(true));
}

/// Each heartbeat brings one sample. A later choice would change the links of an idle network.
#[test]
fn fan_out_is_chosen_after_four_latency_samples() {
    let mut node = TestNode::new(joined(name(0)), &[]);
    node.link_up(1);
    node.receive_table(1, (1..30).map(member));
    node.run(Timer::Relink, Duration::from_secs(3));
    assert!(node.wanted.len() < 29);

    for _ in 0..4 {
        node.command(Command::Latency(Duration::from_millis(30)));
    }
    node.run(Timer::Relink, Duration::from_secs(3));
    assert_eq!(node.wanted.len(), 29, "with this latency, the node serves all members itself");
}
