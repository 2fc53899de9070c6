//! Measures an uncontended lock: one client locks and unlocks while the token stays at its node.

use crate::{
    bench::{
        Latency,
        cost::Cost,
        histogram,
        member::{Benchmark, Member},
        per, result_of,
        table::{Table, number},
    },
    json::Object,
    machine::now_ns,
    node_name,
};
use hdrhistogram::Histogram;
use roundelay::LockName;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Acknowledgements are batched, so the last ones may arrive this long after the token.
const ACK_DELAY: Duration = Duration::from_millis(500);

/// The task of each member. Only the first one uses the lock.
#[derive(Clone)]
pub(super) struct Uncontended {
    pub(super) warmup: Duration,
    pub(super) duration: Duration,
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Figures {
    id: usize,
    got: u64,
    /// The number of gaps between fencing tokens.
    bad: u64,
    rate: f64,
    #[serde(flatten)]
    latency: Latency,
    #[serde(flatten)]
    cost: Cost,
}

impl Benchmark for Uncontended {
    type Figures = Figures;

    fn flags(&self) -> String {
        let warmup = self.warmup.as_secs_f64();
        let duration = self.duration.as_secs_f64();
        format!("lock --relock --warmup {warmup}s --for {duration}s")
    }

    fn goal(&self) -> (&'static str, Option<u64>) {
        ("pairs", None)
    }

    async fn run(&self, member: &mut Member) -> anyhow::Result<Figures> {
        if member.index == 0 {
            // Fetches the token, which then stays here.
            member.node.lock(LockName::default_lock()).await?.release().await;
            sleep(ACK_DELAY).await;
        }
        member.barrier().await?;
        let before_warmup = member.cost();
        let mut figures = Figures { id: member.index + 1, ..Figures::default() };
        if member.index == 0 {
            let mut fence = 1;
            relock(member, self.warmup, &mut fence, &mut figures.bad).await?;
            let before = member.cost();
            let times = relock(member, self.duration, &mut fence, &mut figures.bad).await?;
            figures.cost = member.cost().since(before);
            figures.got = times.len();
            figures.rate = per(figures.got, self.duration.as_secs_f64());
            figures.latency = Latency::of(&times);
        } else {
            // The other members are idle, which must not count as a stall.
            let idle = async {
                loop {
                    sleep(Duration::from_secs(1)).await;
                    member.progress.add();
                }
            };
            let () = timeout(self.warmup + self.duration, idle).await.unwrap_or_default();
        }
        figures.cost.lock_messages = member.cost().since(before_warmup).lock_messages;
        member.barrier().await?;
        Ok(figures)
    }

    fn violations(&self, all: &[Figures]) -> Vec<String> {
        let mut found = Vec::new();
        for &Figures { id, bad, cost, .. } in all {
            if bad > 0 {
                found
                    .push(format!("{bad} grants have a fence that does not follow the one before"));
            }
            if cost.lock_messages > 0 {
                let sent =
                    format!("{} sent {} lock messages", node_name(id - 1), cost.lock_messages);
                found.push(format!("{sent} although the token was already there"));
            }
        }
        found
    }

    fn combine(&self, all: &[Figures], _: bool) -> (Object, Table) {
        let Figures { got, rate, latency, cost, .. } = all[0];
        let n = all.len();
        let secs = self.duration.as_secs_f64();
        let lock_messages: u64 = all.iter().map(|one| one.cost.lock_messages).sum();
        let cpu = per(cost.cpu_us, got as f64);
        let violations = self.violations(all).len();
        let result = result_of("relock", n)
            .with("secs", secs)
            .with("pairs", got)
            .with("rate", rate)
            .with_fields(latency)
            .with("lock_messages", lock_messages)
            .with("packets", cost.packets)
            .with("packets_per_pair", per(cost.packets, got as f64))
            .with("cpu_us_per_pair", cpu)
            .with("violations", violations);

        let title =
            format!("lock by the node that has the token: {n} nodes, 1 client, {secs:.1} s");
        let pairs = number(got as f64);
        let verified = match violations {
            0 => format!("fencing tokens of {pairs} grants, and that no message was needed"),
            _ => format!("{violations} VIOLATIONS in {pairs} grants"),
        };
        let table = Table::new(title, Latency::COLUMNS)
            .times("lock + unlock", &latency.row())
            .note("rate", format!("{} pairs/s", number(rate)))
            .note("messages", format!("{lock_messages} for the lock"))
            .note("packets", format!("{} in total, including heartbeats", cost.packets))
            .note("per pair", format!("{} us of CPU time", number(cpu)))
            .note("verified", verified);
        (result, table)
    }
}

/// Locks and unlocks repeatedly for `span`, and returns the time of each pair. Updates the last
/// `fence`, and counts the `gaps` between fences.
async fn relock(
    member: &Member,
    span: Duration,
    fence: &mut u64,
    gaps: &mut u64,
) -> anyhow::Result<Histogram<u64>> {
    let mut times = histogram();
    let mut since = now_ns();
    let end = since + super::nanos(span);
    while since < end {
        let guard = member.node.lock(LockName::default_lock()).await?;
        *gaps += u64::from(guard.fence() != *fence + 1);
        *fence = guard.fence();
        guard.release().await;
        let now = now_ns();
        times.saturating_record(now - since);
        since = now;
        member.progress.add();
    }
    Ok(times)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn violations_are_found() {
        let benchmark = Uncontended { warmup: Duration::ZERO, duration: Duration::ZERO };
        let seen = |bad, lock_messages| {
            let cost = Cost { lock_messages, ..Cost::default() };
            let figures = Figures { id: 2, bad, cost, ..Figures::default() };
            benchmark.violations(&[figures]).join("; ")
        };
        assert_eq!(seen(0, 0), "");
        assert!(seen(1, 0).contains("1 grants have a fence that does not follow"));
        assert!(seen(0, 1).contains("n2 sent 1 lock messages"));
    }
}
