//! The phases of the gossip benchmark. Each one returns its fields of the JSON result.
#![expect(clippy::struct_field_names, reason = "the fields of all phases share one JSON object")]

use super::nodes::Nodes;
use crate::{
    bench::{Latency, micros, per, table::number},
    machine,
};
use futures_util::stream::{self, FuturesUnordered, StreamExt as _, TryStreamExt as _};
use serde::Serialize;
use std::{ops::Range, time::Duration};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

/// How long the oldest rumor may hold up the closed loop.
const STALL_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum number of concurrent `publish` calls in a burst.
const BURST_CONCURRENCY: usize = 256;

/// The resident memory of this process in kB, or 0 if the system does not report it.
pub(super) fn rss_kb() -> u64 {
    machine::memory_kb("self", "VmRSS").unwrap_or(0)
}

/// The cost of an idle node.
#[derive(Debug, Serialize)]
pub(super) struct Idle {
    idle_packets_per_s: f64,
    idle_bytes_per_s: f64,
    idle_cpu_us_per_s: f64,
    rss_kb_per_node: f64,
}

impl Idle {
    /// Waits for `span`. `rss_before` is the memory in use before the first node started.
    pub(super) async fn measure(nodes: &Nodes, span: Duration, rss_before: u64) -> Self {
        let before = nodes.counters();
        sleep(span).await;
        let (used, n) = (nodes.counters().since(before), nodes.count() as f64);
        Self {
            idle_packets_per_s: per(used.packets, used.secs * n),
            idle_bytes_per_s: per(used.bytes, used.secs * n),
            idle_cpu_us_per_s: per(used.cpu_us, used.secs * n),
            rss_kb_per_node: per(rss_kb().saturating_sub(rss_before), n),
        }
    }

    pub(super) fn summary(&self) -> String {
        let [packets, bytes] = [self.idle_packets_per_s, self.idle_bytes_per_s].map(number);
        let [cpu, rss] = [self.idle_cpu_us_per_s, self.rss_kb_per_node].map(number);
        format!(
            "{packets} packets/s, {bytes} bytes/s, {cpu} us/s of CPU time, {rss} kB of memory per node"
        )
    }
}

/// One rumor at a time, each from another node.
#[derive(Debug, Serialize)]
pub(super) struct Sequential {
    #[serde(flatten)]
    pub(super) to_all: Latency,
    pub(super) maxus: f64,
    pub(super) delivery_p50us: f64,
    pub(super) delivery_p99us: f64,
    packets_per_delivery: f64,
    bytes_per_delivery: f64,
    copies_per_delivery: f64,
    control_per_delivery: f64,
}

impl Sequential {
    pub(super) async fn measure(
        nodes: &Nodes,
        count: usize,
        gap: Duration,
        idle: &Idle,
    ) -> anyhow::Result<Self> {
        let (before, n) = (nodes.counters(), nodes.count());
        let mut due = interval(gap);
        due.set_missed_tick_behavior(MissedTickBehavior::Delay);
        for number in 0..count {
            due.tick().await;
            // Seven has no factor in common with most numbers of nodes, so the origins differ.
            nodes.publish(number, number * 7 % n).await?;
        }
        nodes.settle(0..count).await;
        let (used, stats) = (nodes.counters().since(before), nodes.tracker.stats(0..count));
        let deliveries = (count * (n - 1)) as f64;
        // Subtracts what idle nodes would have sent in the same time.
        let net_per_delivery = |amount: u64, idle_rate: f64| {
            (amount as f64 - idle_rate * n as f64 * used.secs).max(0.0) / deliveries
        };
        Ok(Self {
            to_all: Latency::of(&stats.to_all),
            maxus: micros(&stats.to_all, 1.0),
            delivery_p50us: micros(&stats.to_one, 0.5),
            delivery_p99us: micros(&stats.to_one, 0.99),
            packets_per_delivery: net_per_delivery(used.packets, idle.idle_packets_per_s),
            bytes_per_delivery: net_per_delivery(used.bytes, idle.idle_bytes_per_s),
            copies_per_delivery: per(used.copies, deliveries),
            control_per_delivery: per(used.control, deliveries),
        })
    }

    pub(super) fn summary(&self) -> String {
        let (copies, control) = (self.copies_per_delivery, self.control_per_delivery);
        let [packets, bytes] = [self.packets_per_delivery, self.bytes_per_delivery].map(number);
        format!(
            "{copies:.3} copies, {control:.3} other messages, {packets} packets, {bytes} bytes, \
             with one rumor at a time"
        )
    }
}

/// A constant number of rumors in flight, each from another node.
#[derive(Debug, Serialize)]
pub(super) struct ClosedLoop {
    rate: f64,
    deliveries_per_s: f64,
    loop_copies_per_delivery: f64,
    loop_control_per_delivery: f64,
    loop_packets_per_delivery: f64,
    cpu_us_per_delivery: f64,
}

impl ClosedLoop {
    /// Publishes `rumors` for at most `span`. Also returns the first number that it did not use.
    pub(super) async fn measure(
        nodes: &Nodes,
        rumors: Range<usize>,
        window: usize,
        span: Duration,
    ) -> anyhow::Result<(Self, usize)> {
        let (tracker, before, started) = (&nodes.tracker, nodes.counters(), Instant::now());
        let (mut oldest, mut next, mut advanced) = (rumors.start, rumors.start, started);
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
        let used = nodes.counters().since(before);
        publishing.try_collect::<()>().await?;
        let (published, receivers) = (rumors.start..next, nodes.count() - 1);
        let complete = published.clone().filter(|number| tracker.is_complete(*number)).count();
        let deliveries = (complete * receivers) as f64;
        // Rumors that complete too late for the rate still cause messages.
        let all_deliveries = (published.len() * receivers) as f64;
        nodes.settle(published).await;
        let settled = nodes.counters().since(before);
        let figures = Self {
            rate: complete as f64 / used.secs,
            deliveries_per_s: deliveries / used.secs,
            loop_copies_per_delivery: per(settled.copies, all_deliveries),
            loop_control_per_delivery: per(settled.control, all_deliveries),
            loop_packets_per_delivery: per(used.packets, deliveries),
            cpu_us_per_delivery: per(used.cpu_us, deliveries),
        };
        Ok((figures, next))
    }

    pub(super) fn summary(&self) -> String {
        let [rate, total, cpu] =
            [self.rate, self.deliveries_per_s, self.cpu_us_per_delivery].map(number);
        format!("{rate} rumors/s to all, {total} deliveries/s, {cpu} us of CPU time per delivery")
    }
}

/// Rumors that one node publishes as fast as it can.
#[derive(Debug, Serialize)]
pub(super) struct Burst {
    burst: usize,
    burst_complete_pct: f64,
    burst_rate: f64,
    burst_p99us: f64,
}

impl Burst {
    pub(super) async fn measure(nodes: &Nodes, rumors: Range<usize>) -> anyhow::Result<Self> {
        let publishing = stream::iter(rumors.clone()).map(|number| nodes.publish(number, 0));
        publishing.buffer_unordered(BURST_CONCURRENCY).try_collect::<()>().await?;
        nodes.settle(rumors.clone()).await;
        let stats = nodes.tracker.stats(rumors.clone());
        Ok(Self {
            burst: rumors.len(),
            burst_complete_pct: per(100 * stats.complete, rumors.len() as f64),
            burst_rate: per(stats.complete, nodes.tracker.seconds(rumors)),
            burst_p99us: micros(&stats.to_all, 0.99),
        })
    }

    pub(super) fn summary(&self) -> String {
        let [complete, rate] = [self.burst_complete_pct, self.burst_rate].map(number);
        format!("{complete} % of {} rumors reach all, {rate}/s", self.burst)
    }
}
