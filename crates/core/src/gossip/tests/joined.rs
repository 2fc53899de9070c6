//! Whole joined networks: joining, and the delivery of rumors.

mod failures;
mod network;

use super::*;
use network::{LATENCY, Network};

/// Publishes a hundred rumors and checks their delivery. Returns how many copies were sent.
fn copies_of_100_rumors(network: &mut Network) -> usize {
    network.sent.clear();
    network.publish_many(100, 10);
    network.run(100);

    network.assert_complete();
    network.sent.get("delegated").copied().unwrap_or(0)
}

#[test]
fn each_member_gets_one_copy() {
    for (seed, nodes) in [(1, 1), (2, 2), (3, 9), (4, 20), (5, 50)] {
        let mut network = Network::settled(seed, nodes);
        network.assert_settled();

        // A member has no stream until it publishes.
        assert!((0..nodes).all(|node| network.gossip(node).status().origins == 0));

        assert_eq!(copies_of_100_rumors(&mut network), 100 * (nodes - 1));
        let sent = &network.sent;
        assert_eq!((sent.get("rumor"), sent.get("members")), (None, None));
    }
}

#[test]
fn large_network_sends_few_records_and_one_copy() {
    let mut network = Network::settled(1, 200);
    network.assert_settled();

    // Each member needs each record once; the rest is overhead.
    assert!(network.records_sent < 4 * 200 * 200, "{} records", network.records_sent);

    // The members choose different fan-outs.
    for node in 0..200 {
        let latency = Duration::from_micros([50, 700, 30_000][network.scheduler.dice(3)]);
        (0..4).for_each(|_| network.command(node, Command::Latency(latency)));
    }
    network.run(4_000);

    assert_eq!(copies_of_100_rumors(&mut network), 100 * 199);
}

/// The repair happens long before the next comparison.
#[test]
fn next_rumor_reveals_a_lost_one() {
    let mut network = Network::settled(1, 20);
    network.faults.lost = (0..20).map(|from| (from, 5)).collect();
    network.command(3, publish(HELLO));
    network.run(10 * LATENCY);
    network.faults.lost.clear();
    assert!(!network.has_all_rumors(5));

    network.command(3, publish(HELLO));
    network.run(200);
    network.assert_complete();
}

#[test]
fn wrong_tables_lose_no_rumors() {
    for seed in 0..5 {
        let mut network = Network::settled(seed, 40);

        // Some nodes get a record that declares a live member dead.
        for _ in 0..20 {
            let node = network.scheduler.dice(40);
            let other = network.scheduler.dice(40);
            let alive = network.gossip(node).member(peer(other)).unwrap().clone();
            let message = records(&[Member { state: MemberState::Dead, ..alive }]);
            network.input(node, Input::Message { from: peer(0), message });
        }

        network.publish_many(20, 0);
        network.run(3_000);
        network.assert_complete();

        network.run(10_000);
        network.assert_settled();
    }
}

#[test]
fn dead_contact_is_given_up() {
    let mut network = Network::joining(1, 3, tree());
    network.stop(0);
    network.stop(2);

    network.restart(1, 0);
    network.run(2_000);
    assert_eq!((network.hosts[1].wanted.len(), network.hosts[1].contact_requests), (1, 0));
    network.run(8_000);
    assert_eq!((network.hosts[1].wanted.len(), network.hosts[1].contact_requests), (0, 1));

    // A node also asks for a contact when all other members have left.
    network.restart(2, 1);
    network.run(3_000);
    network.command(1, Command::Leave);
    network.run(1_000);
    assert_eq!(network.hosts[2].contact_requests, 1);
}

#[test]
fn contact_that_hangs_is_given_up() {
    let mut network = Network::settled(1, 5);
    network.command(1, Command::Leave);
    network.run(1_000);
    network.stop(1);
    network.run(1_000);

    network.faults.silent.insert(0);
    network.restart(1, 0);
    network.run(4_000);
    assert_eq!((network.members(1), network.hosts[1].contact_requests), (1, 0));
    network.run(4_000);
    assert_eq!(network.hosts[1].contact_requests, 1);

    network.command(1, join(name(2)));
    network.run(1_000);
    assert_eq!(network.members(1), 4);
}

/// Node 1 leaves before it has joined. Node 2 must not take its own joiner for the network.
#[test]
fn departed_contact_is_given_up() {
    let mut network = Network::joining(1, 4, tree());
    (1..4).for_each(|node| network.stop(node));
    network.faults.cut = Some((0, 1));

    network.restart(1, 0);
    network.command(1, Command::Leave);
    network.restart(2, 1);
    network.restart(3, 2);
    network.run(8_000);

    assert!(network.hosts[2].contact_requests > 0);
    assert_eq!(network.hosts[3].contact_requests, 0);
}

#[test]
fn joiner_can_be_a_contact() {
    let mut network = Network::joining(1, 3, tree());
    (0..3).for_each(|node| network.stop(node));
    network.run(LATENCY); // The messages in flight are lost.

    network.faults.cut = Some((0, 1));
    network.restart(0, 0);
    network.restart(1, 0);
    network.restart(2, 1);
    network.run(1_000);
    assert_eq!(network.members(2), 2);

    network.faults.cut = None;
    network.run(8_000);
    network.assert_settled();
}

#[test]
fn restarts_may_exceed_the_stream_limit() {
    let mut network = Network::joining(1, 5, Config { origins_max: 16, ..tree() });
    network.run(8_000);

    for restart in 0..40 {
        network.restart(4, 0);
        network.run(3_000);
        network.command(4, publish(HELLO));
        network.run(1_000);
        assert!((0..4).all(|node| network.has_all_rumors(node)), "restart {restart}");
    }

    network.run(5_000);
    assert!((0..5).all(|node| network.gossip(node).status().origins <= 16));

    network.sent.clear();
    network.run(20_000);
    assert_sent_only(&network.sent, &["table", "digest"]);
}

#[test]
fn rumor_mongering_reaches_all_members() {
    let config = Config { strategy: Strategy::Rumor { k: 2 }, ..tree() };
    let mut network = Network::joining(1, 20, config);
    network.run(8_000);

    network.publish_many(50, 0);
    network.run(5_000);
    network.assert_complete();
}
