//! Gossip among up to a thousand nodes, with every strategy and with faults.

use roundelay_core::mutation::Mutation;
use roundelay_sim::gossip::{Links, Options, Report, Strategy, run};
use std::time::Duration;

fn report(options: &Options) -> Report {
    run(options, &mut |_| true).expect("the run is not stopped")
}

/// Runs a simulation, and checks that every node has received every rumor.
#[track_caller]
fn complete(options: &Options) -> Report {
    let report = report(options);
    assert_eq!(report.deliveries, report.expected, "{options:?}");
    report
}

/// The time within which each rumor has reached all nodes.
fn slowest(report: &Report) -> Duration {
    report.time_to_all(100).expect("all rumors have reached all nodes")
}

/// Five rumors, so that a run is short.
fn few() -> Options {
    Options { rumors: 5, senders: 5, ..Options::default() }
}

#[test]
fn every_strategy_reaches_a_thousand_nodes() {
    use Strategy::{Coin, Counter, Flood, HyParView, PushPull, Rumor, Tree};
    for strategy in [Tree, Rumor { k: 4 }, Flood, PushPull, HyParView] {
        assert_eq!(complete(&Options { strategy, ..few() }).expected, 5 * 999, "{strategy:?}");
    }
    // These two stop before all nodes have a rumor, as published.
    for strategy in [Coin { k: 4 }, Counter { k: 4 }] {
        let coverage = report(&Options { strategy, ..few() }).coverage();
        assert!(coverage > 0.95, "{strategy:?}: {coverage}");
    }
}

#[test]
fn same_seed_gives_same_run() {
    let options = Options { nodes: 200, loss: 50_000, kill: 200_000, ..few() };
    let [one, two] = [(); 2].map(|()| report(&options));
    assert_eq!(one, two);
    assert_ne!(one.hash, report(&Options { seed: 2, ..options }).hash);
}

#[test]
fn delegation_sends_one_copy_per_node() {
    // Latencies are so short that no comparison happens while a rumor spreads.
    let latency = Duration::from_nanos(1)..=Duration::from_nanos(5);
    for nodes in [2, 9, 100, 3000] {
        let report = report(&Options { nodes, latency: latency.clone(), ..few() });
        assert_eq!(report.copies, 5 * u64::from(nodes - 1), "{nodes}");
        assert_eq!(report.deliveries, report.copies, "{nodes}");
        assert!(report.last_hop() <= 8, "{nodes}: {}", report.last_hop());
    }
}

/// Twenty nodes publish twenty rumors over links with 10 to 50 ms.
#[test]
fn rumors_take_few_hops() {
    for seed in 1..=3 {
        let report = complete(&Options { seed, ..Options::default() });
        let (copies, last_hop) = (report.copies_per_delivery(), report.last_hop());
        assert!(copies <= 1.01 && last_hop <= 7, "{copies} copies, {last_hop} links, seed {seed}");
        let last = slowest(&report);
        assert!(last <= Duration::from_millis(183), "{last:?} with seed {seed}");
    }
}

/// This holds even if every twentieth message has to be sent again.
#[test]
fn overhead_is_small() {
    for (loss, copies_max, control_max) in [(0, 1.01, 0.05), (50_000, 1.08, 0.3)] {
        let every = Duration::from_millis(25);
        let report = complete(&Options { loss, rumors: 100, every, ..Options::default() });
        let (copies, control) = (report.copies_per_delivery(), report.control_per_delivery());
        println!("{copies:.3} copies and {control:.3} other messages per delivery");
        assert!(copies <= copies_max, "{copies} copies per delivery with loss {loss}");
        assert!(control <= control_max, "{control} other messages per delivery with loss {loss}");
    }
}

/// For ten minutes, every tenth message has to be sent again.
#[test]
fn message_loss_causes_no_false_deaths() {
    let (rumors, every) = (600, Duration::from_secs(1));
    assert_eq!(complete(&Options { nodes: 32, rumors, every, loss: 100_000, ..few() }).mistaken, 0);
    // During a partition, each half must consider the other dead.
    let options = Options { nodes: 32, partition: Duration::from_secs(5), ..few() };
    assert!(report(&options).mistaken > 400);
}

/// After a silent death, connections stay open. Only the watchers on the ring of ids can detect it.
/// Each survivor declares each other node dead, so the effort grows with the square of the size.
#[test]
fn survivors_get_all_rumors_when_most_die() {
    let (closed, silent) = (Duration::ZERO, Duration::from_secs(15));
    for (nodes, kill, silence, living, millis_max) in [
        (300, 500_000, closed, 150, 1_000),
        (300, 700_000, closed, 90, 1_500),
        (300, 500_000, silent, 150, 2_500),
        (300, 700_000, silent, 90, 3_500),
    ] {
        let report = complete(&Options { nodes, kill, silence, ..few() });
        assert_eq!(report.living, living);
        let last = slowest(&report);
        assert!(last <= Duration::from_millis(millis_max), "{last:?}, {living} living");
    }
}

#[test]
fn halves_exchange_rumors_after_partition() {
    let options = Options { nodes: 200, partition: Duration::from_secs(3), ..few() };
    let last = slowest(&complete(&options));
    assert!(last > Duration::from_secs(2), "the halves were never apart: {last:?}");
}

/// Forty of 400 nodes are suspended for five seconds. The other nodes compare their
/// rumors after about a second, and so get those that the suspended nodes did not forward.
#[test]
fn suspended_nodes_catch_up() {
    let standstill = Duration::from_secs(5);
    let report = complete(&Options { nodes: 400, standstill, ..few() });
    let soon: u64 = report.delays.range(..1_200).map(|(_, count)| count).sum();
    assert!(soon >= report.expected * 90 / 100, "{soon} of {} soon", report.expected);
    let last = slowest(&report);
    assert!(last <= standstill + Duration::from_secs(2), "{last:?}");
}

/// One path in a hundred delivers nothing, although its link stays up. So every rumor is lost on
/// some paths.
#[test]
fn black_holes_only_cost_time() {
    let report = complete(&Options { deaf: 10_000, ..few() });
    assert_eq!(report.mistaken, 0);
    let last = slowest(&report);
    assert!(last <= Duration::from_secs(5), "{last:?}");
}

#[test]
fn joiner_is_known_to_all_quickly() {
    for seed in 1..=5 {
        let known = complete(&Options { seed, join: 1, ..few() }).settled().unwrap();
        // This covers a dial, the message to the contact, and a rumor to all nodes.
        assert!(known <= Duration::from_millis(300), "{known:?} with seed {seed}");
    }
}

#[test]
fn all_but_one_can_join_at_the_same_time() {
    let report = complete(&Options { nodes: 200, join: 199, ..few() });
    assert_eq!(report.living, 200);
    let known = report.settled().unwrap();
    assert!(known < Duration::from_secs(2), "{known:?}");
}

/// Each second, five of a hundred nodes leave or die, and five others join.
#[test]
fn churn_loses_no_rumors() {
    let options = Options { nodes: 100, churn: 50_000, rumors: 101, senders: 101, ..few() };
    let report = complete(&options);
    assert_eq!((report.living, options.departures()), (50, 50));
    assert!(report.passing > 0 && report.settled().is_some(), "{report:?}");
    assert_eq!(report, complete(&options));
}

/// Each second, five of a thousand nodes leave, and ten join.
#[test]
fn churn_causes_little_overhead() {
    let every = Duration::from_millis(25);
    let options = Options { churn: 10_000, rumors: 200, senders: 200, every, ..Options::default() };
    let control = complete(&options).control_per_delivery();
    assert!(control <= 1.5, "{control} other messages per delivery");
}

/// Ten thousand rumors were published while one of two nodes was disconnected. After the link is
/// up, the nodes compare their rumors. The first answer shows the speed of the link, and all others
/// follow together.
#[test]
fn catch_up_takes_three_round_trips() {
    let one_way = Duration::from_millis(10);
    let (every, partition) = (Duration::from_micros(100), Duration::from_millis(1500));
    let latency = one_way..=one_way;
    let options = Options { nodes: 2, senders: 1, rumors: 10_000, ..few() };
    let report = report(&Options { every, partition, latency, ..options });
    assert_eq!(report.deliveries, 10_000);
    let heard = (0..).zip(&report.completed).map(|(at, time)| every * at + time.unwrap());
    // The link fails after one latency. It is dialled after 50 ms and a round trip, and then every
    // half second.
    let linked = 3 * one_way + Duration::from_millis(50 + 3 * 500);
    let took = heard.max().unwrap().checked_sub(linked).expect("they were cut off");
    assert!(took <= 8 * one_way, "{took:?}");
    assert!(report.bytes <= 10_000 * 64 * 115 / 100, "{} bytes", report.bytes);
}

#[test]
fn losses_need_repair() {
    let lossy = Options { loss: 50_000, links: Links::Datagrams, ..few() };
    complete(&lossy);
    let patience = Duration::from_secs(10);
    let broken = report(&Options { mutation: Some(Mutation::NeverAsks), patience, ..lossy });
    assert!(broken.coverage() < 0.95, "{}", broken.coverage());
    assert_eq!(broken.time_to_all(50), None);
}
