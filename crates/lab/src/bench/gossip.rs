//! Measures gossip among many nodes of one process: idle, one rumor at a time, in a closed loop and
//! in a burst.

mod graph;
mod nodes;
mod phases;
mod tracker;

use super::{
    finish,
    fleet::GroupKey,
    progress::Progress,
    table::{Table, number},
};
use crate::{
    args::bench::{BenchGossip, Graph},
    machine,
};
use nodes::Nodes;
use phases::{Burst, ClosedLoop, Idle, Sequential};
use serde::Serialize;
use std::{process::ExitCode, sync::Arc};
use tokio::time::sleep;
use tracker::Tracker;

/// Maximum number of deliveries in the closed loop. The tracker needs memory for each.
const DELIVERIES_MAX: usize = 16 << 20;

/// The result. `docs/performance.md` defines the fields.
#[derive(Debug, Serialize)]
struct Outcome {
    sys: &'static str,
    what: &'static str,
    n: usize,
    threads: usize,
    graph: &'static str,
    links: u64,
    size: u32,
    window: u32,
    #[serde(flatten)]
    idle: Idle,
    #[serde(flatten)]
    sequential: Sequential,
    #[serde(flatten)]
    closed_loop: ClosedLoop,
    #[serde(flatten)]
    burst: Burst,
    repaired: u64,
    rumors: usize,
    missing: u64,
    duplicates: u64,
    wrong: u64,
    complete: bool,
}

pub(super) async fn run(args: BenchGossip) -> anyhow::Result<ExitCode> {
    let (n, count, burst) = (usize::from(args.nodes), args.count as usize, args.burst as usize);
    let threads = args.threads.map_or_else(machine::cores, usize::from).min(n);
    let neighbors = graph::neighbors(args.graph, n, args.degree.into(), args.seed)?;
    let loop_rumors = count..count + DELIVERIES_MAX / n;
    let tracker = Arc::new(Tracker::new(n, args.size as usize, loop_rumors.end + burst));
    let rss_before = phases::rss_kb();
    let progress = Progress::default();
    let key = args.tls.then(GroupKey::new).transpose()?;
    let security = key.as_ref().map(GroupKey::security).unwrap_or_default();
    let joins = args.graph == Graph::Join;
    let nodes = Nodes::start(&neighbors, joins, threads, &tracker, &progress, &security).await?;
    let display = (!args.report.quiet).then(|| progress.show("rumors delivered", None));

    sleep(args.settle).await;
    let idle = Idle::measure(&nodes, args.idle, rss_before).await;
    let sequential = Sequential::measure(&nodes, count, args.gap, &idle).await?;
    let (closed_loop, next) =
        ClosedLoop::measure(&nodes, loop_rumors, args.window as usize, args.duration).await?;
    sleep(args.settle).await;
    let rumors = next + burst;
    let burst = Burst::measure(&nodes, next..rumors).await?;
    nodes.settle(0..rumors).await;
    drop(display);

    let (all, (duplicates, wrong)) = (tracker.stats(0..rumors), tracker.faults());
    let outcome = Outcome {
        sys: "roundelay",
        what: "gossip",
        n,
        threads,
        graph: match args.graph {
            Graph::Regular => "regular",
            Graph::Tree => "tree",
            Graph::Join => "joined",
        },
        links: nodes.sum(|status| status.neighbors.len() as u64).await / 2,
        size: args.size,
        window: args.window,
        idle,
        sequential,
        closed_loop,
        burst,
        repaired: nodes.sum(|status| status.repaired).await,
        rumors,
        missing: all.missing,
        duplicates,
        wrong,
        complete: all.complete == rumors as u64 && all.missing == 0,
    };
    finish(&outcome, Some(outcome.table()), outcome.violations(), &args.report)
}

impl Outcome {
    fn violations(&self) -> Vec<String> {
        let counts = [
            (self.missing, "deliveries of rumors are missing"),
            (self.duplicates, "rumors were delivered twice"),
            (self.wrong, "rumors were delivered that no node sent"),
        ];
        let violated = counts.into_iter().filter(|(count, _)| *count > 0);
        violated.map(|(count, what)| format!("{count} {what}")).collect()
    }

    fn table(&self) -> Table {
        let Self { n, threads, links, graph, size, window, sequential, .. } = self;
        let title = format!(
            "gossip: {n} nodes on {threads} threads, {graph} graph with {links} links, {size} bytes"
        );
        let rumors = number(self.rumors as f64);
        let verified = match &*self.violations().join(", ") {
            "" => format!("{rumors} rumors: delivered at every node, once and unchanged"),
            violations => format!("{rumors} rumors, NOT all delivered once: {violations}"),
        };
        let [p50, p99, p999] = sequential.to_all.row();
        Table::new(title, &["p50", "p99", "p99.9", "max"])
            .times("to all nodes", &[p50, p99, p999, sequential.maxus])
            .times("to one node", &[sequential.delivery_p50us, sequential.delivery_p99us])
            .note("per delivery", sequential.summary())
            .note("closed loop", format!("{}, window {window}", self.closed_loop.summary()))
            .note("burst", self.burst.summary())
            .note("idle", self.idle.summary())
            .note("verified", verified)
    }
}
