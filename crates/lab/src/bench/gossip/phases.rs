//! The phases of the gossip benchmark.

use super::{nodes::Nodes, tracker::Stats};
use crate::{
    bench::{Latency, cost::Cost, micros, per, table::number},
    json::Object,
    os,
};
use futures_util::stream::{self, FuturesUnordered, StreamExt as _, TryStreamExt as _};
use std::{ops::Range, time::Duration};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

/// How long the oldest rumor may hold up the closed loop.
const STALL_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum number of concurrent `publish` calls in a burst.
const BURST_CONCURRENCY: usize = 256;

/// The result of a phase: its fields of the JSON result, and its line of the table.
pub(super) struct Phase {
    pub(super) fields: Object,
    pub(super) summary: String,
}

/// The resident memory of this process in kB, or 0 if the system does not report it.
pub(super) fn rss_kb() -> u64 {
    os::memory_kb("self", "VmRSS").unwrap_or(0)
}

/// Measures idle nodes for `span`. `rss_before` is the memory in use before the first one started.
pub(super) async fn idle(nodes: &Nodes, span: Duration, rss_before: u64) -> (Phase, Cost) {
    let before = nodes.cost();
    sleep(span).await;
    let used = nodes.cost().since(before);
    let n = nodes.count() as f64;
    let [packets, bytes, cpu] =
        [used.packets, used.bytes, used.cpu_us].map(|it| per(it, used.secs * n));
    let rss = per(rss_kb().saturating_sub(rss_before), n);
    let fields = Object::default()
        .with("idle_packets_per_s", packets)
        .with("idle_bytes_per_s", bytes)
        .with("idle_cpu_us_per_s", cpu)
        .with("rss_kb_per_node", rss);
    let [packets, bytes, cpu, rss] = [packets, bytes, cpu, rss].map(number);
    let summary = format!(
        "{packets} packets/s, {bytes} bytes/s, {cpu} us/s of CPU time, {rss} kB of memory per node"
    );
    (Phase { fields, summary }, used)
}

/// Publishes one rumor at a time, each from another node. Also returns their latencies.
pub(super) async fn sequential(
    nodes: &Nodes,
    count: usize,
    gap: Duration,
    idle: Cost,
) -> anyhow::Result<(Phase, Stats)> {
    let before = nodes.cost();
    let n = nodes.count();
    let mut due = interval(gap);
    due.set_missed_tick_behavior(MissedTickBehavior::Delay);
    for number in 0..count {
        due.tick().await;
        // Seven has no factor in common with most numbers of nodes, so the origins differ.
        nodes.publish(number, number * 7 % n).await?;
    }
    nodes.settle(0..count).await;
    let used = nodes.cost().since(before);
    let stats = nodes.tracker.stats(0..count);
    let deliveries = (count * (n - 1)) as f64;
    // Subtracts what idle nodes would have sent in the same time.
    let net = |amount: u64, while_idle: u64| {
        (amount as f64 - per(while_idle, idle.secs) * used.secs).max(0.0) / deliveries
    };
    let packets = net(used.packets, idle.packets);
    let bytes = net(used.bytes, idle.bytes);
    let copies = per(used.copies, deliveries);
    let control = per(used.control, deliveries);
    let fields = Object::default()
        .with_fields(Latency::of(&stats.to_all))
        .with("maxus", micros(&stats.to_all, 1.0))
        .with("delivery_p50us", micros(&stats.to_one, 0.5))
        .with("delivery_p99us", micros(&stats.to_one, 0.99))
        .with("packets_per_delivery", packets)
        .with("bytes_per_delivery", bytes)
        .with("copies_per_delivery", copies)
        .with("control_per_delivery", control);
    let [packets, bytes] = [packets, bytes].map(number);
    let summary = format!(
        "{copies:.3} copies, {control:.3} other messages, {packets} packets, {bytes} bytes, \
         with one rumor at a time"
    );
    Ok((Phase { fields, summary }, stats))
}

/// Keeps `window` of these rumors in flight for at most `span`, each from another node. Also
/// returns the first number that it did not use.
pub(super) async fn closed_loop(
    nodes: &Nodes,
    rumors: Range<usize>,
    window: usize,
    span: Duration,
) -> anyhow::Result<(Phase, usize)> {
    let tracker = &nodes.tracker;
    let before = nodes.cost();
    let started = Instant::now();
    let mut oldest = rumors.start;
    let mut next = rumors.start;
    let mut advanced = started;
    // Each node publishes one rumor after the other, independently of the other nodes.
    let mut publishing = FuturesUnordered::new();
    while started.elapsed() < span && next < rumors.end {
        while oldest < next && tracker.is_complete(oldest) {
            (oldest, advanced) = (oldest + 1, Instant::now());
        }
        if next - oldest < window {
            publishing.push(nodes.publish(next, next % nodes.count()));
            next += 1;
            continue;
        }
        tokio::select! {
            Some(published) = publishing.next() => published?,
            () = tracker.complete.notified() => {}
            () = sleep(STALL_TIMEOUT) => {}
        }
        if advanced.elapsed() > STALL_TIMEOUT {
            // Skips the rumor. It is reported at the end if it is still missing.
            (oldest, advanced) = (oldest + 1, Instant::now());
        }
    }
    let used = nodes.cost().since(before);
    publishing.try_collect::<()>().await?;
    let published = rumors.start..next;
    let receivers = nodes.count() - 1;
    let complete = published.clone().filter(|number| tracker.is_complete(*number)).count();
    let deliveries = (complete * receivers) as f64;
    // Rumors that complete too late for the rate still cause messages.
    let all_deliveries = (published.len() * receivers) as f64;
    nodes.settle(published).await;
    let settled = nodes.cost().since(before);
    let rate = complete as f64 / used.secs;
    let delivery_rate = deliveries / used.secs;
    let cpu = per(used.cpu_us, deliveries);
    let fields = Object::default()
        .with("rate", rate)
        .with("deliveries_per_s", delivery_rate)
        .with("loop_copies_per_delivery", per(settled.copies, all_deliveries))
        .with("loop_control_per_delivery", per(settled.control, all_deliveries))
        .with("loop_packets_per_delivery", per(used.packets, deliveries))
        .with("cpu_us_per_delivery", cpu);
    let [rate, delivery_rate, cpu] = [rate, delivery_rate, cpu].map(number);
    let summary = format!(
        "{rate} rumors/s to all, {delivery_rate} deliveries/s, {cpu} us of CPU time per delivery, \
         window {window}"
    );
    Ok((Phase { fields, summary }, next))
}

/// Publishes these rumors at one node, as fast as it accepts them.
pub(super) async fn burst(nodes: &Nodes, rumors: Range<usize>) -> anyhow::Result<Phase> {
    let publishing = stream::iter(rumors.clone()).map(|number| nodes.publish(number, 0));
    publishing.buffer_unordered(BURST_CONCURRENCY).try_collect::<()>().await?;
    nodes.settle(rumors.clone()).await;
    let count = rumors.len();
    let to_all = nodes.tracker.stats(rumors.clone()).to_all;
    let complete = per(100 * to_all.len(), count as f64);
    let rate = per(to_all.len(), nodes.tracker.seconds(rumors));
    let fields = Object::default()
        .with("burst", count)
        .with("burst_complete_pct", complete)
        .with("burst_rate", rate)
        .with("burst_p99us", micros(&to_all, 0.99));
    let summary = format!("{} % of {count} rumors reach all, {}/s", number(complete), number(rate));
    Ok(Phase { fields, summary })
}
