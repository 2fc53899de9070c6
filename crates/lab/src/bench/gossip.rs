//! Measures gossip among many nodes of one process: idle, one rumor at a time, in a closed loop and
//! in a burst.

mod graph;
mod nodes;
mod phases;
mod tracker;

use super::{
    finish, micros, result_of,
    table::{Table, number},
};
use crate::args::bench::{BenchGossip, Graph};
use nodes::Nodes;
use std::process::ExitCode;
use tokio::time::sleep;
use tracker::Tracker;

/// Maximum number of deliveries in the closed loop. The tracker needs memory for each.
const DELIVERIES_MAX: usize = 16 << 20;

pub(super) async fn run(args: BenchGossip) -> anyhow::Result<ExitCode> {
    let BenchGossip { size, window, .. } = args;
    let n = usize::from(args.nodes);
    let count = args.count as usize;
    let burst = args.burst as usize;
    let neighbors = graph::neighbors(args.graph, n, args.degree.into(), args.seed)?;
    let loop_rumors = count..count + DELIVERIES_MAX / n;
    let tracker = Tracker::new(n, size as usize, loop_rumors.end + burst);
    let rss_before = phases::rss_kb();
    let nodes = &Nodes::start(&args, &neighbors, tracker).await?;
    let display = (!args.report.quiet).then(|| nodes.progress.show("rumors delivered", None));

    sleep(args.settle).await;
    let (idle, idle_cost) = phases::idle(nodes, args.idle, rss_before).await;
    let (sequential, times) = phases::sequential(nodes, count, args.gap, idle_cost).await?;
    let (closed_loop, next) =
        phases::closed_loop(nodes, loop_rumors, window as usize, args.duration).await?;
    sleep(args.settle).await;
    let rumors = next + burst;
    let burst = phases::burst(nodes, next..rumors).await?;
    nodes.settle(0..rumors).await;
    drop(display);

    let all = nodes.tracker.stats(0..rumors);
    let (duplicates, wrong) = nodes.tracker.faults();
    let violations = violations(all.missing, duplicates, wrong);
    let threads = nodes.threads;
    let graph = graph_name(args.graph);
    let links = nodes.sum(|status| status.neighbors.len() as u64).await / 2;
    let result = result_of("gossip", n)
        .with("threads", threads)
        .with("graph", graph)
        .with("links", links)
        .with("size", size)
        .with("window", window)
        .append(idle.fields)
        .append(sequential.fields)
        .append(closed_loop.fields)
        .append(burst.fields)
        .with("repaired", nodes.sum(|status| status.repaired).await)
        .with("rumors", rumors)
        .with("missing", all.missing)
        .with("duplicates", duplicates)
        .with("wrong", wrong)
        .with("complete", all.to_all.len() == rumors as u64 && all.missing == 0);

    let title = format!(
        "gossip: {n} nodes on {threads} threads, {graph} graph with {links} links, {size} bytes"
    );
    let rumors = number(rumors as f64);
    let verified = match &*violations.join(", ") {
        "" => format!("{rumors} rumors: delivered at every node, once and unchanged"),
        violations => format!("{rumors} rumors, NOT all delivered once: {violations}"),
    };
    let table = Table::new(title, &["p50", "p99", "p99.9", "max"])
        .times("to all nodes", &[0.5, 0.99, 0.999, 1.0].map(|it| micros(&times.to_all, it)))
        .times("to one node", &[0.5, 0.99].map(|it| micros(&times.to_one, it)))
        .note("per delivery", sequential.summary)
        .note("closed loop", closed_loop.summary)
        .note("burst", burst.summary)
        .note("idle", idle.summary)
        .note("verified", verified);
    finish(result, Some(table), violations, &args.report).await
}

fn graph_name(graph: Graph) -> &'static str {
    match graph {
        Graph::Regular => "regular",
        Graph::Tree => "tree",
        Graph::Join => "joined",
    }
}

fn violations(missing: u64, duplicates: u64, wrong: u64) -> Vec<String> {
    let counts = [
        (missing, "deliveries of rumors are missing"),
        (duplicates, "rumors were delivered twice"),
        (wrong, "rumors were delivered that no node sent"),
    ];
    let violated = counts.into_iter().filter(|(count, _)| *count > 0);
    violated.map(|(count, what)| format!("{count} {what}")).collect()
}
