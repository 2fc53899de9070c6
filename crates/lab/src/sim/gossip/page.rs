//! The HTML report of a gossip simulation.

use super::{Outcome, grouped, millis};
use crate::{
    args::sim::Gossip,
    page::{Bar, Line, Page, bars, curves},
};
use roundelay_sim::gossip::Report;
use std::collections::BTreeMap;

pub(super) fn page(args: &Gossip, outcomes: &[Outcome]) -> Page {
    let about = format!(
        "{} nodes, {} rumors, seed {}. The same command gives the same figures on every machine.",
        grouped(args.nodes.into()),
        args.rumors,
        args.seed
    );
    let mut page = Page::new("Gossip simulation", &about);
    let head = [
        "strategy",
        "coverage",
        "to all, p50",
        "p99",
        "copies per delivery",
        "control messages per delivery",
        "last hop",
        "bytes per node",
        "every node knows all members after",
    ];
    // The last column is meaningful only if nodes join or leave.
    let shown = head.len() - usize::from(outcomes.iter().all(|one| one.report.settled.is_none()));
    let rows = outcomes.iter().map(|outcome| {
        let settled = outcome.report.settled().map_or("never".into(), millis);
        outcome.cells().into_iter().chain([settled]).take(shown)
    });
    page.table(true, &head[..shown], rows);
    let lines = |points: fn(&Report) -> Vec<(f64, f64)>| -> Vec<_> {
        outcomes.iter().map(|it| Line { name: &it.strategy, points: points(&it.report) }).collect()
    };
    let (coverage, hops) =
        (lines(|it| cumulative(it, &it.delays)), lines(|it| cumulative(it, &it.hops)));
    page.charts(&[
        curves("Coverage over time", "ms", "% of deliveries", &coverage),
        curves("Hops", "links", "% of deliveries", &hops),
        curves("Messages sent per node", "% of nodes", "messages", &lines(load)),
        bars(
            "Messages per delivery: copies of rumors, and control messages (pale)",
            &outcomes.iter().map(cost).collect::<Vec<_>>(),
        ),
    ]);
    page
}

/// The cost of a delivery: copies of rumors, and other messages.
fn cost(outcome: &Outcome) -> Bar {
    let copies = outcome.report.copies_per_delivery();
    let control = outcome.report.control_per_delivery();
    let text = format!("{copies:.2} + {control:.2}");
    Bar { name: outcome.strategy.clone(), parts: vec![copies, control], text }
}

/// Turns a histogram of deliveries into their cumulative percentage.
fn cumulative(report: &Report, counts: &BTreeMap<u32, u64>) -> Vec<(f64, f64)> {
    let (mut sum, mut points) = (0, vec![(0.0, 0.0)]);
    for (at, count) in counts {
        sum += count;
        points.push((f64::from(*at), 100.0 * sum as f64 / report.expected.max(1) as f64));
    }
    thin(points)
}

/// The number of messages per node, in ascending order.
fn load(report: &Report) -> Vec<(f64, f64)> {
    let sent = &report.sent;
    let last = sent.len().saturating_sub(1);
    let at = |percent: usize| (percent as f64, f64::from(sent[last * percent / 100]));
    (0..=100).map(at).collect()
}

/// Reduces a curve to as many points as are visible.
fn thin(points: Vec<(f64, f64)>) -> Vec<(f64, f64)> {
    let (step, last) = (points.len().div_ceil(300), points.len() - 1);
    let seen = points.into_iter().enumerate();
    seen.filter(|(at, _)| at % step == 0 || *at == last).map(|(_, point)| point).collect()
}
