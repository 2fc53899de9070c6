//! Delivery of each origin's rumors in the order of publication.

use super::*;

fn fifo_node(config: Config) -> TestNode {
    let mut node = TestNode::with_record(config, &[1]);
    assert_eq!(node.command(Command::InOrder(true)), []);
    node
}

/// The ordered deliveries: how many rumors were skipped before each, and its number.
fn ordered(effects: Effects) -> Vec<(u64, u64)> {
    let ordered = effects.into_iter().filter_map(|effect| match effect {
        Effect::Emit(Event::InOrder { missed, heard }) => Some((missed, heard.sequence)),
        _ => None,
    });
    ordered.collect()
}

fn receive(node: &mut TestNode, sequence: u64) -> Vec<(u64, u64)> {
    let effects = node.receive(1, rumor(9, sequence, 1));
    assert!(effects.contains(&heard(9, sequence, 1)), "unordered delivery never waits");
    ordered(effects)
}

#[test]
fn rumor_waits_for_earlier_ones() {
    let mut node = fifo_node(tree());
    assert_eq!(receive(&mut node, 1), [(0, 1)]);
    assert_eq!(receive(&mut node, 3), []);
    assert_eq!(receive(&mut node, 5), []);
    assert_eq!(receive(&mut node, 2), [(0, 2), (0, 3)]);
    assert_eq!(receive(&mut node, 4), [(0, 4), (0, 5)]);
    assert_eq!(ordered(node.publish(HELLO)), [(0, 1)]);
}

#[test]
fn forgotten_rumors_are_reported() {
    let mut node = fifo_node(tree());
    assert_eq!(receive(&mut node, 4), []);

    node.receive(1, digest(9, 5));
    assert!(node.timer(Timer::Want, 50).contains(&send(1, want(9, 1, 3))));
    node.receive(1, forgotten(9, 1, 3));

    assert_eq!(ordered(node.timer(Timer::Want, 0)), [(3, 4)]);
    assert_eq!(receive(&mut node, 5), [(0, 5)]);
}

#[test]
fn gap_is_skipped_after_timeout() {
    let mut node = fifo_node(tree());
    assert_eq!(receive(&mut node, 2), []);
    assert_eq!(receive(&mut node, 4), []);
    assert_eq!(ordered(node.timer(Timer::AntiEntropy, 6_000)), []);

    // Progress restarts the timeout. When it ends, 3 is skipped, but 6 has not waited long for 5.
    assert_eq!(receive(&mut node, 1), [(0, 1), (0, 2)]);
    assert_eq!(ordered(node.timer(Timer::AntiEntropy, 9_000)), []);
    assert_eq!(receive(&mut node, 6), []);
    assert_eq!(ordered(node.timer(Timer::AntiEntropy, 1_000)), [(1, 4)]);

    assert_eq!(receive(&mut node, 3), [], "it comes too late");
    assert_eq!(receive(&mut node, 5), [(0, 5), (0, 6)]);
}

#[test]
fn waiting_for_record_counts_for_gap() {
    let mut node = fifo_node(tree());
    assert_eq!(ordered(node.receive(1, rumor(7, 2, 1))), []);
    assert_eq!(ordered(node.timer(Timer::AntiEntropy, 9_000)), []);
    assert_eq!(ordered(node.timer(Timer::AntiEntropy, 1_000)), [(1, 2)]);
}

#[test]
fn full_buffer_skips_gaps() {
    let retention_bytes = 3 * (store::RUMOR_COST + HELLO.len());
    let mut node = fifo_node(Config { retention_bytes, ..tree() });

    assert_eq!(receive(&mut node, 2), []);
    assert_eq!(receive(&mut node, 3), []);
    assert_eq!(receive(&mut node, 5), []);

    assert_eq!(receive(&mut node, 6), [(1, 2), (0, 3), (1, 5), (0, 6)]);
    assert_eq!(receive(&mut node, 7), [(0, 7)]);
}

#[test]
fn instances_are_ordered_separately() {
    let mut node = fifo_node(tree());
    assert_eq!(receive(&mut node, 2), []);

    let restarted = Origin { life: instance_id(2), ..origin(9) };
    node.receive(1, rumor_with(restarted, 0, 1, Content::Record { name: name(9) }));
    assert_eq!(ordered(node.receive(1, rumor_with(restarted, 1, 1, user(HELLO)))), [(0, 1)]);

    assert_eq!(receive(&mut node, 1), [(0, 1), (0, 2)]);
}

#[test]
fn order_begins_when_enabled() {
    let mut node = fifo_node(tree());
    assert_eq!(node.command(Command::InOrder(false)), []);
    assert_eq!(receive(&mut node, 1), []);
    assert_eq!(receive(&mut node, 3), []);

    assert_eq!(node.command(Command::InOrder(true)), []);
    assert_eq!(receive(&mut node, 4), []);

    assert_eq!(node.command(Command::InOrder(true)), []);
    assert_eq!(receive(&mut node, 2), [(0, 2), (1, 4)], "3 arrived before the order began");
}
