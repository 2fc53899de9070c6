//! Whole networks of fixed neighbours, with and without faults.

mod network;

use super::*;
use crate::testing::Faults;
use network::{Edge, Network};

fn config(seed: u64) -> Config {
    let strategies = [Strategy::Tree, Strategy::Rumor { k: 1 }, Strategy::Rumor { k: 3 }];
    Config { strategy: strategies[seed as usize % 3], ..tree() }
}

/// The edges of a connected graph. Shape 0 is a line, 1 is a star, and all others are random.
fn graph(shape: u64, nodes: usize, rng: &mut Rng) -> Vec<Edge> {
    let mut below = |bound| (rng.next_u64() % bound as u64) as usize;
    let edges = (1..nodes).map(|node| match shape {
        0 => (node - 1, node),
        1 => (0, node),
        _ => (below(node), node),
    });
    let mut edges: BTreeSet<Edge> = edges.collect();

    if shape > 1 {
        let more = (0..nodes).map(|_| (below(nodes), below(nodes)));
        edges.extend(more.filter(|(a, b)| a != b).map(|(a, b)| (a.min(b), a.max(b))));
    }

    edges.into_iter().collect()
}

fn random_network(seed: u64, config: Config) -> Network {
    let mut rng = Rng::seed_from_u64(seed);
    let nodes = 5 + (rng.next_u64() % 8) as usize;
    Network::new(seed, config, nodes, &graph(seed % 4, nodes, &mut rng))
}

/// Publishes rumors while messages are lost, links break and nodes restart. Then ends all faults,
/// and leaves time for repair.
fn run_with_faults(network: &mut Network, restarts: bool) {
    let loss = network.scheduler.dice(31);
    let duplication = network.scheduler.dice(31);
    network.faults = Faults { loss, duplication };
    network.reordering = network.scheduler.dice(2) == 0;

    let edges: Vec<Edge> = network.epochs.keys().copied().collect();
    for _ in 0..40 {
        let node = network.scheduler.dice(network.nodes());
        match network.scheduler.dice(10) {
            0..6 => (0..=network.scheduler.dice(4)).for_each(|_| network.publish(node)),
            6 => (0..=network.scheduler.dice(40)).for_each(|_| network.publish(node)),
            7 | 8 => {
                let edge = edges[network.scheduler.dice(edges.len())];
                let up = network.scheduler.dice(2) == 0;
                network.set_links(&[edge], up);
            }
            _ if restarts => network.restart(node),
            _ => {}
        }

        let pause = network.scheduler.dice(200) as u32;
        network.run(pause);
    }

    network.faults = Faults::NONE;
    network.reordering = false;
    network.set_links(&edges, true);
    network.run(40_000);
}

#[test]
fn all_deliver_once_despite_faults() {
    let mut overtaken = 0;

    for seed in 0..60 {
        let piece_bytes = if seed % 2 == 0 { PIECE_BYTES_MIN } else { 1 << 16 };
        let mut network = random_network(seed, Config { piece_bytes, ..config(seed) });
        run_with_faults(&mut network, seed % 5 > 0);

        network.assert_complete();
        network.assert_in_order();
        overtaken += network.overtaken;
        network.assert_quiet();
    }

    assert!(overtaken > 0, "no run has reordered rumors");
}

#[test]
fn network_settles_after_rumors_expire() {
    let mut has_forgotten = false;

    for seed in 0..30 {
        let mut network = random_network(seed, Config { retention_bytes: 4096, ..config(seed) });
        run_with_faults(&mut network, seed % 2 == 0);
        has_forgotten |= network.sent.contains_key("forgotten");
        network.assert_quiet();
    }

    assert!(has_forgotten, "no run has requested a dropped rumor");
}

#[test]
fn streams_beyond_limit_are_not_requested() {
    for seed in 0..20 {
        let mut network = random_network(seed, Config { origins_max: 6, ..config(seed) });
        run_with_faults(&mut network, true);
        network.run(360_000);

        network.sent.clear();
        network.run(100_000);
        assert_sent_only(&network.sent, &["hash", "digest"]);
    }
}

#[test]
fn hops_match_the_only_path() {
    for seed in 0..12 {
        let edges = graph(seed % 2, 7, &mut Rng::seed_from_u64(seed));
        let mut network = Network::new(seed, config(seed / 2), 7, &edges);
        network.checks_hops = true;
        network.run(5_000);

        network.sent.clear();
        network.publish_many(150, 7, 20);
        network.run(20_000);

        network.assert_complete();
        assert_eq!(network.deliveries, 150 * 6);
        if config(seed / 2).strategy == Strategy::Tree {
            let sent = &network.sent;
            assert_eq!((sent["rumor"], sent.get("prune"), sent.get("want")), (150 * 6, None, None));
        }
        network.assert_quiet();
    }
}

#[test]
fn settled_tree_sends_one_copy() {
    for seed in 0..12 {
        let edges = graph(2, 12, &mut Rng::seed_from_u64(seed));
        let mut network = Network::new(seed, tree(), 12, &edges);
        network.run(3_000);

        let senders = if seed % 2 == 0 { 12 } else { 1 };
        let pause = if seed % 3 == 0 { 5 } else { 40 };
        // The tree forms with one rumor at a time, or with many.
        let (first_rumors, first_pause) = if seed % 4 < 2 { (30, 200) } else { (600, pause) };
        network.publish_many(first_rumors, senders, first_pause);
        network.run(1_000);

        network.sent.clear();
        network.deliveries = 0;
        network.publish_many(300, senders, pause);
        network.run(5_000);

        network.assert_complete();
        assert_eq!(network.deliveries, 300 * 11);
        let sent = &network.sent;
        assert!(sent["rumor"] * 100 <= network.deliveries * 101, "seed {seed}: {sent:?}");
        network.assert_quiet();
    }
}

#[test]
fn direct_rumors_take_one_link() {
    for seed in 0..12 {
        let edges: Vec<Edge> = (0..8).flat_map(|b| (0..b).map(move |a| (a, b))).collect();
        let config = Config { strategy: Strategy::Direct, ..tree() };
        let mut network = Network::new(seed, config, 8, &edges);

        if seed % 2 == 0 {
            // The first rumors distribute the records.
            (0..8).for_each(|node| network.publish(node));
            network.run(1_000);

            network.sent.clear();
            network.publish_many(100, 8, 40);
            assert_eq!(network.sent.get("want"), None);
            network.run(1_000);
            assert_eq!(network.sent["rumor"], 100 * 7);
            network.run(40_000);
        } else {
            run_with_faults(&mut network, true);
        }

        network.assert_complete();
        network.assert_quiet();
    }
}
