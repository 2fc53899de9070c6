//! Measures a contended lock: each client requests it again as soon as it has released it.

mod history;
mod relock;

use super::{
    Latency,
    cost::Cost,
    member::{Benchmark, Member},
    per, processes,
    progress::Progress,
    result_of,
    table::{Table, number},
};
use crate::{STOPPED, args::bench::BenchLock, json::Object, machine::now_ns, node_name};
use anyhow::{Context, ensure};
use bytes::Bytes;
use history::{Grant, History, Measured};
use relock::Uncontended;
use roundelay::{LockName, Node};
use roundelay_program::Usage;
use serde::{Deserialize, Serialize};
use std::{ops::RangeInclusive, process::ExitCode, time::Duration};
use tokio::task::JoinSet;

/// The maximum of `--hold`.
const HOLD_MAX: Duration = Duration::from_secs(10);
const GRANTS_PER_MESSAGE: usize = 1000;
/// Maximum number of violations that a member lists.
const LISTED_MAX: usize = 20;

#[derive(Clone)]
struct Contended {
    clients: u16,
    hold: Duration,
    warmup: Duration,
    duration: Duration,
}

/// The figures of a member. They cover the whole group, since the members exchange their grants.
#[derive(Default, Serialize, Deserialize)]
struct Figures {
    id: usize,
    /// The grants of the member's own clients.
    got: u64,
    /// The number of violations that the member found.
    bad: usize,
    hash: String,
    #[serde(flatten)]
    measured: Measured,
    #[serde(flatten)]
    cost: Cost,
    /// The first of these violations.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    broken: Vec<String>,
}

pub(super) async fn run(args: BenchLock) -> anyhow::Result<ExitCode> {
    let BenchLock { clients, warmup, duration, .. } = args;
    if args.relock {
        return processes::run(&Uncontended { warmup, duration }, &args.members, &args.report)
            .await;
    }
    let hold = args.hold.unwrap_or_default();
    let too_long = "--hold: the benchmark would take such a long hold for a stalled node";
    ensure!(hold <= HOLD_MAX, Usage(format!("{too_long}; use {} s or less", HOLD_MAX.as_secs())));
    processes::run(&Contended { clients, hold, warmup, duration }, &args.members, &args.report)
        .await
}

impl Benchmark for Contended {
    type Figures = Figures;

    fn flags(&self) -> String {
        let [warmup, duration, hold] =
            [self.warmup, self.duration, self.hold].map(|time| time.as_secs_f64());
        let hold = if self.hold.is_zero() { String::new() } else { format!(" --hold {hold}s") };
        format!("lock --clients {} --warmup {warmup}s --for {duration}s{hold}", self.clients)
    }

    fn goal(&self) -> (&'static str, Option<u64>) {
        ("grants", None)
    }

    async fn run(&self, member: &mut Member) -> anyhow::Result<Figures> {
        member.barrier().await?;
        let begin = now_ns();
        let before = member.cost();
        let span = nanos(self.warmup + self.duration);
        let mut clients = JoinSet::new();
        for client in 0..self.clients {
            let node = member.node.clone();
            let progress = member.progress.clone();
            clients.spawn(lock_until(node, progress, client, self.hold, begin + span));
        }
        let mut own = Vec::new();
        while let Some(grants) = clients.join_next().await {
            own.extend(grants??);
        }
        let mut cost = member.cost().since(before);
        let (mut history, begins) = exchange(member, begin, &own).await?;
        // Counted after the exchange: the last hand-offs of this member serve other members.
        cost.lock_messages = member.cost().since(before).lock_messages;
        // All members measure the interval in which all of them worked, so their figures agree.
        let counted = begins.end() + nanos(self.warmup)..begins.start() + span;
        let late = Duration::from_nanos(begins.end() - begins.start());
        ensure!(
            counted.start < counted.end,
            "the last node started {late:?} after the first; measure for longer with --for"
        );
        // On another thread, because this takes a while and the node may share the current one.
        let measure = move || (history.measure(&counted), history);
        let (measured, mut history) = tokio::task::spawn_blocking(measure).await?;
        let bad = history.violations.len();
        history.violations.truncate(LISTED_MAX);
        let id = member.index + 1;
        let got = own.len() as u64;
        let hash = history.hash();
        Ok(Figures { id, got, bad, hash, measured, cost, broken: history.violations })
    }

    fn violations(&self, all: &[Figures]) -> Vec<String> {
        let mut violations = Vec::new();
        for one in all {
            let name = node_name(one.id - 1);
            let new = one.broken.iter().filter(|text| !violations.contains(*text));
            violations.extend(new.cloned().collect::<Vec<_>>());
            if one.bad > one.broken.len() {
                violations.push(format!("{name} reports {} more", one.bad - one.broken.len()));
            }
            if one.hash != all[0].hash {
                violations.push(format!("{name} and {} saw different grants", node_name(0)));
            }
        }
        violations
    }

    fn combine(&self, all: &[Figures], in_process: bool) -> (Object, Table) {
        let n = all.len();
        let measured = &all[0].measured;
        let violations = self.violations(all).len();
        let clients = usize::from(self.clients) * n;
        let secs = self.duration.as_secs_f64();
        let cost = Cost::total(in_process, all.iter().map(|one| one.cost));
        let Measured { all_grants, rate, fairness, handoffs_pct, .. } = *measured;
        let [messages, packets, cpu] =
            [cost.lock_messages, cost.packets, cost.cpu_us].map(|it| per(it, all_grants as f64));
        let result = result_of("lock", n)
            .with("clients", clients)
            .with("hold_us", self.hold.as_secs_f64() * 1e6)
            .with("secs", secs)
            .with_fields(measured)
            .with("messages_per_grant", messages)
            .with("packets_per_grant", packets)
            .with("cpu_us_per_grant", cpu)
            .with("violations", violations);

        let [messages, packets, cpu, rate, grants] =
            [messages, packets, cpu, rate, all_grants as f64].map(number);
        let cost = format!("{messages} messages, {packets} packets, {cpu} us of CPU time");
        let verified = match violations {
            0 => format!("mutual exclusion and fencing tokens of {grants} grants"),
            _ => format!("{violations} VIOLATIONS in {grants} grants"),
        };
        let title = format!("lock: {n} nodes, {clients} clients, {secs:.1} s");
        let table = Table::new(title, Latency::COLUMNS)
            .times("hand-off", &measured.handoff.row())
            .times("wait", &[measured.wait_p50us, measured.wait_p99us, measured.wait_p999us])
            .note("rate", format!("{rate} grants/s, {handoffs_pct:.0} % of them hand-offs"))
            .note("fairness", format!("{fairness:.3} (fewest grants of any client / most)"))
            .note("per grant", cost)
            .note("verified", verified);
        (result, table)
    }
}

/// Runs one client until the monotonic clock reaches `end`.
async fn lock_until(
    node: Node,
    progress: Progress,
    client: u16,
    hold: Duration,
    end: u64,
) -> anyhow::Result<Vec<Grant>> {
    let mut grants = Vec::new();
    loop {
        let requested = now_ns();
        if requested >= end {
            return Ok(grants);
        }
        let guard = node.lock(LockName::default_lock()).await?;
        let granted = now_ns();
        if !hold.is_zero() {
            tokio::time::sleep(hold).await;
        }
        let fence = guard.fence();
        let released = now_ns();
        // The next request travels with the token.
        drop(guard);
        grants.push(Grant { fence, client, requested, granted, released });
        progress.add();
    }
}

/// Exchanges the grants of all members by totally ordered messages: first the start time, then the
/// grants in chunks, then an empty message. Returns all grants, and the first and last start time.
async fn exchange(
    member: &mut Member,
    begin: u64,
    own: &[Grant],
) -> anyhow::Result<(History, RangeInclusive<u64>)> {
    let multicast = member.node.multicast();
    let first = Bytes::copy_from_slice(&begin.to_le_bytes());
    let chunks: Vec<Bytes> = own.chunks(GRANTS_PER_MESSAGE).map(history::encode).collect();
    // Concurrently with reading, since a member that does not read holds up all others.
    let send = async {
        for chunk in std::iter::once(first).chain(chunks).chain([Bytes::new()]) {
            multicast.submit(chunk).await?;
        }
        anyhow::Ok(())
    };
    let Member { deliveries, names, node, progress, .. } = member;
    let receive = async {
        let mut history = History::default();
        let mut begins = begin..=begin;
        let mut done = 0;
        while done < names.len() {
            let delivery = deliveries.next_message().await.context(STOPPED)?;
            let sender = node.name_of(delivery.sender);
            let index = names.iter().position(|name| *name == sender);
            let index = index.context("the group has an unknown member")?;
            match delivery.payload.as_ref() {
                [] => done += 1,
                bytes if let Ok(bytes) = bytes.try_into() => {
                    let begin = u64::from_le_bytes(bytes);
                    begins = begin.min(*begins.start())..=begin.max(*begins.end());
                }
                grants => history.add(index, history::decode(grants)?),
            }
            progress.add();
        }
        Ok((history, begins))
    };
    let ((), received) = tokio::try_join!(send, receive)?;
    Ok(received)
}

fn nanos(span: Duration) -> u64 {
    span.as_nanos() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn violations_are_reported_once() {
        let time = Duration::ZERO;
        let benchmark = Contended { clients: 1, hold: time, warmup: time, duration: time };
        let mut all = [1, 2].map(|id| Figures { id, ..Figures::default() });
        assert!(benchmark.violations(&all).is_empty());
        for one in &mut all {
            (one.bad, one.broken) = (1, vec!["bad".into()]);
        }
        assert_eq!(benchmark.violations(&all), ["bad"]);
        all[1].bad = 3;
        assert_eq!(benchmark.violations(&all), ["bad", "n2 reports 2 more"]);
        all[1].hash = "1".into();
        assert!(benchmark.violations(&all)[2].contains("n2 and n1 saw different grants"));
    }
}
