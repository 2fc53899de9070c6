//! Members that die, leave, fall silent or cannot be reached.

use super::{network::REDIAL, *};

/// How often members have refuted their death.
fn refutations(network: &Network) -> u64 {
    network.gossip(0).members().map(|member| member.incarnation).sum()
}

/// A settled network at a point in time that depends on the seed, so that timers differ in phase.
fn settled_at_any_phase(seed: u64, nodes: usize) -> Network {
    let mut network = Network::settled(seed, nodes);
    network.run(77 * seed as u32);
    network
}

#[test]
fn refused_connection_means_death() {
    let mut network = Network::settled(1, 40);
    (0..40).step_by(3).for_each(|node| network.stop(node));
    network.run(REDIAL + 10 * LATENCY);
    network.running().for_each(|node| assert_eq!(network.members(node), 26, "node {node}"));
}

#[test]
fn rumors_survive_death_of_a_third() {
    for seed in 0..5 {
        let mut network = Network::settled(seed, 40);
        network.publish_many(20, 0);
        network.run(LATENCY);

        (0..40).step_by(3).for_each(|node| network.stop(node));
        // Rumors that have reached only the dead nodes are lost.
        let survived = network.running().flat_map(|node| network.hosts[node].delivered.clone());
        network.published = survived.collect();

        network.publish_many(40, 20);
        network.run(2_000);
        network.assert_complete();

        network.run(15_000);
        network.assert_settled();
    }
}

#[test]
fn members_return_after_restart_and_split() {
    for seed in 0..5 {
        let mut network = Network::settled(seed, 20);
        network.restart(7, 0);
        network.run(3_000);
        network.assert_settled();

        network.set_split(true);
        network.publish_many(20, 500);
        network.set_split(false);

        network.run(15_000);
        network.assert_settled();
        network.assert_complete();
    }
}

/// Each half considers the other one dead, and no longer wants links to it.
#[test]
fn halves_merge_after_a_long_split() {
    let mut network = Network::settled(1, 20);
    for is_split in [true, false] {
        network.set_split(is_split);
        network.run(60_000);
    }

    network.command(0, publish(HELLO));
    network.run(60_000);
    network.assert_complete();
}

#[test]
fn leaving_member_is_removed_at_once() {
    let mut network = Network::settled(1, 20);
    network.command(5, Command::Leave);
    network.run(LATENCY * 5);
    assert!((0..20).all(|node| node == 5 || network.members(node) == 19));

    network.stop(5);
    network.run(1_000);
    network.assert_settled();
}

#[test]
fn forgotten_member_can_return() {
    let mut network = Network::settled(1, 20);
    let all_report = |network: &Network, state| {
        network.running().all(|node| network.gossip(node).member(peer(7)).unwrap().state == state)
    };

    network.command(3, Command::Forget(peer(7)));
    network.run(1_000);
    assert!(all_report(&network, MemberState::Alive), "a live member cannot be forgotten");

    network.stop(7);
    network.run(8_000);
    assert!(all_report(&network, MemberState::Dead));

    network.command(3, Command::Forget(peer(7)));
    network.run(LATENCY * 5);
    assert!(all_report(&network, MemberState::Left));

    network.restart(7, 0);
    network.run(8_000);
    network.assert_settled();
}

#[test]
fn silent_members_are_dead_within_seconds() {
    for seed in 0..20 {
        let mut network = settled_at_any_phase(seed, 50);
        network.run(21_000); // Nodes are patient after many have joined.
        let count = 1 + seed as usize % 15;
        let step = 1 + seed as usize % 3;
        network.faults.silent = (0..count).map(|n| 1 + n * step).collect();
        let others: Vec<_> = (0..50).filter(|node| !network.faults.silent.contains(node)).collect();

        network.run(if count == 1 { 2_200 } else { 3_000 });
        assert!(others.iter().all(|node| network.members(*node) == 50 - count), "seed {seed}");

        (0..20).for_each(|_| network.command(0, publish(HELLO)));
        network.run(200);
        assert!(others.iter().all(|node| network.has_all_rumors(*node)), "seed {seed}");
    }
}

/// The helpers that are asked to ping a member may be silent themselves.
#[test]
fn two_of_six_detect_the_silent_rest() {
    for seed in 0..30 {
        let mut network = settled_at_any_phase(seed, 6);
        let survivor = 1 + seed as usize % 5;
        network.faults.silent = (1..6).filter(|node| *node != survivor).collect();

        network.run(4_000);
        assert_eq!((network.members(0), network.members(survivor)), (2, 2), "seed {seed}");
    }
}

#[test]
fn restarted_member_is_watched_at_once() {
    for seed in 0..20 {
        let mut network = Network::settled(seed, 20);
        network.restart(7, 0);
        network.run(300);
        assert_eq!(network.members(12), 20, "seed {seed}");

        network.faults.silent = [7].into();
        network.run(3_000); // A member that has returned gets twice as many rounds.
        assert_eq!(network.members(12), 19, "seed {seed}");
    }
}

#[test]
fn short_pause_is_not_a_death() {
    for seed in 0..20 {
        let mut network = settled_at_any_phase(seed, 20);
        network.faults.silent = [7].into();
        network.run(950);

        network.faults.silent.clear();
        network.run(2_000);
        assert_eq!(refutations(&network), 0, "seed {seed}");
    }
}

#[test]
fn healthy_network_reports_no_deaths() {
    let mut network = Network::settled(1, 50);
    network.sent.clear();

    for _ in 0..600 {
        network.run(100);
        assert_eq!(network.members(0), 50);
    }
    assert_eq!(refutations(&network), 0);

    // Each node compares with its watcher every second, and rarely with other neighbours.
    let sent: Vec<_> = network.sent.iter().collect();
    assert!(matches!(sent[..], [(&"table", 3000..3500)]), "{sent:?}");
}

#[test]
fn isolated_node_reports_no_deaths() {
    let mut network = Network::settled(1, 20);
    network.faults.silent = [7].into();
    network.run(10_000);

    network.faults.silent.clear();
    network.run(10_000);
    assert_eq!((network.members(0), refutations(&network)), (20, 1));
}

/// Messages between a member and its watcher are lost in one direction, or in both.
#[test]
fn member_that_others_reach_is_alive() {
    let mut ring: Vec<usize> = (0..20).collect();
    ring.sort_by_key(|node| peer(*node));
    let to_watcher = (ring[5], ring[4]);
    let from_watcher = (ring[4], ring[5]);

    for lost in [[to_watcher].into(), [to_watcher, from_watcher].into()] {
        let mut network = Network::settled(1, 20);
        network.faults.lost = lost;
        network.publish_many(20, 500);
        network.run(5_000);

        network.assert_complete();
        assert_eq!(refutations(&network), 0);
    }
}

#[test]
fn cut_pair_stops_reporting_each_other() {
    for cut_refuses in [false, true] {
        let mut network = Network::settled(1, 30);
        let other = *network.hosts[3].links.first().unwrap();
        network.faults.cut = Some((3, other));
        network.faults.cut_refuses = cut_refuses;
        network.close(3, other);
        network.close(other, 3);
        network.run(15_000);

        network.sent.clear();
        network.publish_many(50, 500);
        network.assert_complete();
        assert_eq!((network.sent.get("members"), network.members(7)), (None, 30));
    }
}

/// Two such members never have a link to each other, and ask others whether they are alive.
#[test]
fn members_behind_nat_are_stable() {
    for seed in 0..10 {
        let mut network = Network::settled(seed, 30);
        network.faults.behind_nat = (7..10).collect();
        (7..10).for_each(|node| network.restart(node, 0));
        network.run(1_000);

        let before = refutations(&network);
        network.run(2_000);
        network.publish_many(29, 2_000);
        network.publish_many(1, 200);

        assert_eq!(refutations(&network), before, "seed {seed}");
        assert!((0..30).all(|node| network.members(node) == 30), "seed {seed}");
        assert!((7..10).all(|node| network.hosts[node].delivered.len() == 30), "seed {seed}");

        if seed < 5 {
            // Nodes do not keep trying one unreachable member after the other.
            network.link_requests = 0;
            network.run(30_000);
            assert!(network.link_requests <= 12, "{} changes, seed {seed}", network.link_requests);
        }
    }
}
