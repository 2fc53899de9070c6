//! Measures the total order. Every sender keeps a window of its own messages in flight.

mod order;

use super::{
    Latency, fleet, histogram,
    member::{self, Cost, Member},
    per,
    table::{Table, number},
};
use crate::{
    args::bench::{BenchMulticast, Members},
    failure::Usage,
    machine::now_ns,
    node_name,
};
use anyhow::{Context, ensure};
use order::Order;
use serde::{Deserialize, Serialize};
use std::{collections::VecDeque, process::ExitCode};

#[derive(Clone, Debug)]
struct Work {
    size: u32,
    senders: usize,
    window: u32,
    /// The number of messages of each sender.
    count: u64,
    /// The number of messages of each sender that belong to the warm-up.
    warmup: u64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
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

#[derive(Debug, Serialize)]
struct Outcome {
    sys: &'static str,
    what: &'static str,
    n: usize,
    size: u32,
    senders: usize,
    window: u32,
    msgs: u64,
    warmup: u64,
    rate_min: f64,
    #[serde(rename = "MBps")]
    megabytes: f64,
    #[serde(flatten)]
    latency: Latency,
    ack_frames_per_msg: f64,
    packets_per_msg: f64,
    cpu_us_per_msg: f64,
    resent: u64,
    same_order: bool,
    complete: bool,
}

pub(super) async fn run(args: BenchMulticast) -> anyhow::Result<ExitCode> {
    fleet::run(&Work::new(&args)?, &args.members, &args.report).await
}

impl Work {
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

impl member::Work for Work {
    type Figures = Figures;
    type Outcome = Outcome;

    fn flags(&self) -> String {
        let Self { size, senders, window, count, warmup } = self;
        let load = format!("--size {size} --senders {senders} --window {window}");
        format!("multicast {load} --count {count} --warmup {warmup}")
    }

    fn goal(&self) -> (&'static str, Option<u64>) {
        ("messages", Some(self.total()))
    }

    async fn run(&self, member: &mut Member) -> anyhow::Result<Figures> {
        let (multicast, own_id) = (member.node.multicast(), member.node.name().id());
        let mut order = Order::new(&member.names, self.size as usize);
        let payload = order.payload(member.index);
        let mut unsent = if member.index < self.senders { self.count } else { 0 };
        member.barrier().await?;

        // The measurement begins with the delivery of number `first`.
        let (first, total) = (self.uncounted().max(1), self.total());
        let (mut times, mut before, mut began, mut now) = (histogram(), Cost::default(), 0, 0);
        let mut in_flight = VecDeque::with_capacity(self.window as usize);
        while order.got < total {
            while unsent > 0 && in_flight.len() < self.window as usize {
                in_flight.push_back(now_ns());
                multicast.submit(payload.clone()).await?;
                unsent -= 1;
            }
            let delivery =
                member.deliveries.next_message().await.context("the node stopped unexpectedly")?;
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
        let (cost, secs) = (member.cost().since(before), (now - began) as f64 / 1e9);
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
        let (mut found, total) = (Vec::new(), self.total());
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
            let (name, first) = (node_name(one.id - 1), node_name(0));
            found.push(format!("{name} and {first} delivered messages in different orders"));
        }
        found
    }

    fn outcome(&self, members: &Members, all: &[Figures], _: usize) -> Outcome {
        let total = self.total();
        let least =
            |value: fn(&Figures) -> f64| all.iter().map(value).fold(f64::INFINITY, f64::min);
        let senders = all[..self.senders].iter();
        let worst =
            |at: usize| senders.clone().map(|one| one.latency.row()[at]).fold(0.0, f64::max);
        let cost = fleet::total(members, all.iter().map(|one| one.cost));
        let counted = (total - self.uncounted()) as f64;
        Outcome {
            sys: "roundelay",
            what: "multicast",
            n: all.len(),
            size: self.size,
            senders: self.senders,
            window: self.window,
            msgs: total,
            warmup: self.uncounted(),
            rate_min: least(|one| one.rate),
            megabytes: least(|one| one.megabytes),
            latency: Latency { p50us: worst(0), p99us: worst(1), p999us: worst(2) },
            ack_frames_per_msg: per(cost.clock_messages, counted),
            packets_per_msg: per(cost.packets, counted),
            cpu_us_per_msg: per(cost.cpu_us, counted),
            resent: all.iter().map(|one| one.resent).sum(),
            same_order: all.iter().all(|one| one.hash == all[0].hash && one.bad == 0),
            complete: all.iter().all(|one| one.got == total),
        }
    }

    fn table(outcome: &Outcome) -> Table {
        let Outcome { n, senders, size, window, .. } = outcome;
        let title =
            format!("multicast: {n} members, {senders} senders, {size} bytes, window {window}");
        let [rate, megabytes] = [outcome.rate_min, outcome.megabytes].map(number);
        let [clocks, packets] = [outcome.ack_frames_per_msg, outcome.packets_per_msg].map(number);
        let cpu = number(outcome.cpu_us_per_msg);
        let cost = format!("{clocks} clock messages, {packets} packets, {cpu} us of CPU time");
        let counted = number((outcome.msgs - outcome.warmup) as f64);
        let resent = match outcome.resent {
            0 => String::new(),
            resent => format!(", {resent} messages sent again"),
        };
        let verified = match (outcome.complete, outcome.same_order) {
            (true, true) => "complete, and in the same order at every member",
            (true, false) => "complete, but NOT in the same order",
            (false, true) => "NOT complete",
            (false, false) => "NOT complete, and NOT in the same order",
        };
        Table::new(title, Latency::COLUMNS)
            .times("own delivery", &outcome.latency.row())
            .note("slowest member", format!("{rate} messages/s, {megabytes} MB/s"))
            .note("per message", cost + &resent)
            .note("verified", format!("{counted} messages measured: {verified}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{args::parse, bench::member::Work as _};

    fn work(flags: &str) -> anyhow::Result<Work> {
        Work::new(&parse(flags))
    }

    fn figures(id: usize) -> Figures {
        let cost = Cost { cpu_us: 90, packets: 180, ..Cost::default() };
        let latency = Latency { p99us: 20.0 * id as f64, ..Latency::default() };
        let rate = 1000.0 * id as f64;
        Figures { id, got: 200, rate, latency, resent: 2, cost, ..Figures::default() }
    }

    #[test]
    fn figures_are_combined() {
        let args = parse("--nodes 3 --senders 2 --count 100");
        let (work, all) = (Work::new(&args).unwrap(), [1, 2, 3].map(figures));
        let outcome = work.outcome(&args.members, &all, 0);
        assert_eq!((outcome.msgs, outcome.warmup), (200, 20));
        assert!((outcome.rate_min - 1000.0).abs() < 1e-9);
        assert!((outcome.latency.p99us - 40.0).abs() < 1e-9);
        assert!((outcome.packets_per_msg - 1.0).abs() < 1e-9);
        assert!((outcome.cpu_us_per_msg - 1.5).abs() < 1e-9);
        assert_eq!(outcome.resent, 6);
        assert!(outcome.same_order && outcome.complete);
        assert!(work.violations(&all).is_empty());
    }

    #[test]
    fn violations_are_found() {
        let seen = |change: fn(&mut Figures)| {
            let mut all = [figures(1), figures(2)];
            change(&mut all[1]);
            work("--senders 2 --count 100").unwrap().violations(&all).join("; ")
        };
        assert_eq!(seen(|_| ()), "");
        assert!(seen(|one| one.got -= 1).contains("n2 delivered 199 of 200"));
        assert!(seen(|one| one.bad = 3).contains("3 messages changed or out of order"));
        let diverged = seen(|one| one.hash = "01".into());
        assert!(diverged.contains("n2 and n1 delivered messages in different orders"));
    }

    #[test]
    fn member_flags_round_trip() {
        let parent = work("--size 7 --senders 1 --window 9 --count 30").unwrap();
        let child = work(parent.flags().strip_prefix("multicast ").unwrap()).unwrap();
        assert_eq!(format!("{parent:?}"), format!("{child:?}"));
    }

    #[test]
    fn invalid_combinations_are_refused() {
        assert!(work("--senders 4").unwrap_err().to_string().contains("there are only 3"));
        assert!(work("--count 5 --warmup 5").is_err());
    }
}
