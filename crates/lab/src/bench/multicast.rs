//! Measures the total order. Every sender keeps a window of its own messages in flight.

mod order;

use super::{
    Latency,
    cost::Cost,
    histogram,
    member::{Benchmark, Member},
    per, processes, result_of,
    table::{Table, number},
};
use crate::{STOPPED, args::bench::BenchMulticast, json::Object, machine::now_ns, node_name};
use anyhow::{Context, ensure};
use order::Order;
use roundelay_program::Usage;
use serde::{Deserialize, Serialize};
use std::{collections::VecDeque, process::ExitCode};

#[derive(Clone, Debug)]
struct TotalOrder {
    size: u32,
    senders: usize,
    window: u32,
    /// The number of messages of each sender.
    count: u64,
    /// The number of messages of each sender that belong to the warm-up.
    warmup: u64,
}

#[derive(Default, Serialize, Deserialize)]
struct Figures {
    id: usize,
    got: u64,
    bad: u64,
    hash: String,
    rate: f64,
    #[serde(rename = "MBps")]
    megabytes: f64,
    #[serde(flatten)]
    latency: Latency,
    secs: f64,
    resent: u64,
    #[serde(flatten)]
    cost: Cost,
}

pub(super) async fn run(args: BenchMulticast) -> anyhow::Result<ExitCode> {
    processes::run(&TotalOrder::new(&args)?, &args.members, &args.report).await
}

impl TotalOrder {
    fn new(args: &BenchMulticast) -> anyhow::Result<Self> {
        let BenchMulticast { ref members, size, window, count, .. } = *args;
        let n = if members.node.is_some() { members.group.len() } else { members.nodes.into() };
        let senders = if args.senders == 0 { n } else { usize::from(args.senders) };
        let problem = format!("--senders {senders}: there are only {n} nodes");
        ensure!(senders <= n, Usage(format!("{problem}; use {n} or less")));
        let warmup = args.warmup.unwrap_or(count / 10);
        let problem = format!("--warmup {warmup} leaves nothing to measure of --count {count}");
        ensure!(warmup < count, Usage(format!("{problem}; use a smaller number")));
        Ok(Self { size, senders, window, count, warmup })
    }

    /// The number of messages that every member delivers.
    fn total(&self) -> u64 {
        self.count * self.senders as u64
    }

    /// The number of deliveries that belong to the warm-up.
    fn uncounted(&self) -> u64 {
        self.warmup * self.senders as u64
    }
}

impl Benchmark for TotalOrder {
    type Figures = Figures;

    fn flags(&self) -> String {
        let Self { size, senders, window, count, warmup } = self;
        let load = format!("--size {size} --senders {senders} --window {window}");
        format!("multicast {load} --count {count} --warmup {warmup}")
    }

    fn goal(&self) -> (&'static str, Option<u64>) {
        ("messages", Some(self.total()))
    }

    async fn run(&self, member: &mut Member) -> anyhow::Result<Figures> {
        let multicast = member.node.multicast();
        let own_id = member.node.name().id();
        let mut order = Order::new(&member.names, self.size as usize);
        let payload = order.payload(member.index);
        let mut unsent = if member.index < self.senders { self.count } else { 0 };
        member.barrier().await?;

        // The measurement begins with the delivery of number `first`.
        let first = self.uncounted().max(1);
        let total = self.total();
        let mut times = histogram();
        let mut before = Cost::default();
        let mut began = 0;
        let mut now = 0;
        let mut in_flight = VecDeque::new();
        while order.got < total {
            while unsent > 0 && in_flight.len() < self.window as usize {
                in_flight.push_back(now_ns());
                multicast.submit(payload.clone()).await?;
                unsent -= 1;
            }
            let delivery = member.deliveries.next_message().await.context(STOPPED)?;
            now = now_ns();
            order.add(&delivery);
            if order.got == first {
                (before, began) = (member.cost(), now);
            }
            if delivery.sender == own_id
                && let Some(sent_at) = in_flight.pop_front()
                && order.got >= first
            {
                times.saturating_record(now - sent_at);
            }
            member.progress.set(order.got);
        }
        let cost = member.cost().since(before);
        let secs = (now - began) as f64 / 1e9;
        // No member may leave before all are done.
        member.barrier().await?;
        let rate = per(total - first, secs);
        Ok(Figures {
            id: member.index + 1,
            got: order.got,
            bad: order.bad,
            hash: format!("{:016x}", order.hash),
            rate,
            megabytes: rate * f64::from(self.size) / 1e6,
            latency: Latency::of(&times),
            secs,
            resent: member.node.status().await.order.map_or(0, |order| order.resent),
            cost,
        })
    }

    fn violations(&self, all: &[Figures]) -> Vec<String> {
        let mut found = Vec::new();
        let total = self.total();
        for &Figures { id, got, bad, .. } in all {
            let name = node_name(id - 1);
            if got != total {
                found.push(format!("{name} delivered {got} of {total} messages"));
            }
            if bad > 0 {
                found.push(format!("{name} delivered {bad} messages changed or out of order"));
            }
        }
        for one in all.iter().filter(|one| one.hash != all[0].hash) {
            let name = node_name(one.id - 1);
            let first = node_name(0);
            found.push(format!("{name} and {first} delivered messages in different orders"));
        }
        found
    }

    fn combine(&self, all: &[Figures], in_process: bool) -> (Object, Table) {
        let Self { size, senders, window, .. } = *self;
        let n = all.len();
        let counted = (self.total() - self.uncounted()) as f64;
        let rate = all.iter().map(|one| one.rate).fold(f64::INFINITY, f64::min);
        let megabytes = rate * f64::from(size) / 1e6;
        let latencies = all[..senders].iter().map(|one| one.latency.row());
        let worst = |at: usize| latencies.clone().map(|row| row[at]).fold(0.0, f64::max);
        let latency = Latency { p50us: worst(0), p99us: worst(1), p999us: worst(2) };
        let cost = Cost::total(in_process, all.iter().map(|one| one.cost));
        let [clocks, packets, cpu] =
            [cost.clock_messages, cost.packets, cost.cpu_us].map(|it| per(it, counted));
        let resent: u64 = all.iter().map(|one| one.resent).sum();
        let same_order = all.iter().all(|one| one.hash == all[0].hash && one.bad == 0);
        let complete = all.iter().all(|one| one.got == self.total());
        let result = result_of("multicast", n)
            .with("size", size)
            .with("senders", senders)
            .with("window", window)
            .with("msgs", self.total())
            .with("warmup", self.uncounted())
            .with("rate_min", rate)
            .with("MBps", megabytes)
            .with_fields(latency)
            .with("ack_frames_per_msg", clocks)
            .with("packets_per_msg", packets)
            .with("cpu_us_per_msg", cpu)
            .with("resent", resent)
            .with("same_order", same_order)
            .with("complete", complete);

        let title =
            format!("multicast: {n} members, {senders} senders, {size} bytes, window {window}");
        let [rate, megabytes, clocks, packets, cpu, counted] =
            [rate, megabytes, clocks, packets, cpu, counted].map(number);
        let mut cost = format!("{clocks} clock messages, {packets} packets, {cpu} us of CPU time");
        if resent > 0 {
            cost = format!("{cost}, {resent} messages sent again");
        }
        let verified = match (complete, same_order) {
            (true, true) => "complete, and in the same order at every member",
            (true, false) => "complete, but NOT in the same order",
            (false, true) => "NOT complete",
            (false, false) => "NOT complete, and NOT in the same order",
        };
        let table = Table::new(title, Latency::COLUMNS)
            .times("own delivery", &latency.row())
            .note("slowest member", format!("{rate} messages/s, {megabytes} MB/s"))
            .note("per message", cost)
            .note("verified", format!("{counted} messages measured: {verified}"));
        (result, table)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::parse;

    fn benchmark(flags: &str) -> anyhow::Result<TotalOrder> {
        TotalOrder::new(&parse(flags))
    }

    fn figures(id: usize) -> Figures {
        let cost = Cost { cpu_us: 90, packets: 180, ..Cost::default() };
        let latency = Latency { p99us: 20.0 * id as f64, ..Latency::default() };
        let rate = 1000.0 * id as f64;
        Figures { id, got: 200, rate, latency, resent: 2, cost, ..Figures::default() }
    }

    #[test]
    fn figures_are_combined() {
        let benchmark = benchmark("--nodes 3 --senders 2 --count 100").unwrap();
        let all = [1, 2, 3].map(figures);
        let expected = concat!(
            r#"{"sys":"roundelay","what":"multicast","n":3,"size":64,"senders":2,"window":256,"#,
            r#""msgs":200,"warmup":20,"rate_min":1000.0,"MBps":0.064,"p50us":0.0,"p99us":40.0,"#,
            r#""p999us":0.0,"ack_frames_per_msg":0.0,"packets_per_msg":1.0,"cpu_us_per_msg":1.5,"#,
            r#""resent":6,"same_order":true,"complete":true}"#,
        );
        assert_eq!(benchmark.combine(&all, false).0.to_string(), expected);
        assert!(benchmark.violations(&all).is_empty());
    }

    #[test]
    fn violations_are_found() {
        let seen = |change: fn(&mut Figures)| {
            let mut all = [figures(1), figures(2)];
            change(&mut all[1]);
            benchmark("--senders 2 --count 100").unwrap().violations(&all).join("; ")
        };
        assert_eq!(seen(|_| ()), "");
        assert!(seen(|one| one.got -= 1).contains("n2 delivered 199 of 200"));
        assert!(seen(|one| one.bad = 3).contains("3 messages changed or out of order"));
        let diverged = seen(|one| one.hash = "01".into());
        assert!(diverged.contains("n2 and n1 delivered messages in different orders"));
    }

    #[test]
    fn member_flags_round_trip() {
        let parent = benchmark("--size 7 --senders 1 --window 9 --count 30").unwrap();
        let child = benchmark(parent.flags().strip_prefix("multicast ").unwrap()).unwrap();
        assert_eq!(format!("{parent:?}"), format!("{child:?}"));
    }
}
