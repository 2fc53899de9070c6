//! `roundelay bench holds`: measures what many holds on many machines cost the members.

use super::{
    agent::{in_time, start},
    finish, per, result_of,
    table::{Table, number},
};
use crate::{args::bench::BenchHolds, machine, os};
use anyhow::{Context as _, anyhow, bail};
use futures_util::{StreamExt as _, TryStreamExt as _, future::select_all, stream};
use roundelay::roles::SIZE_DEFAULT;
use roundelay_client::{
    api::v1::{self, lock_event::Kind},
    connection::{Agent, Client},
};
use std::{
    process::ExitCode,
    time::{Duration, Instant},
};
use tokio::{process::Child, task::JoinHandle, time::sleep};
use tonic::Streaming;

/// How many clients wait for their holds at the same time.
const TAKES_AT_ONCE: usize = 200;
/// How many clients share a connection to their agent.
const CALLS_PER_CONNECTION: usize = 100;

pub(super) async fn run(args: BenchHolds) -> anyhow::Result<ExitCode> {
    let BenchHolds { nodes, observers, holds, seconds, report } = args;
    let members = usize::from(nodes);
    let addresses = machine::free_addresses(members + usize::from(observers))?;
    // Declared before the agents, so that it is removed after they have ended.
    let dir = machine::temp_dir("bench")?;

    let mut agents = Vec::new();
    for index in 0..addresses.len() {
        let data_dir = format!("--data-dir={}", dir.path().join(index.to_string()).display());
        let flags: &[&str] = if index < members { &[&data_dir] } else { &["--observer"] };
        let (agent, mut calls) =
            in_time("the start of an agent", Box::pin(start(&addresses, index, flags))).await??;
        agents.push(agent);

        // Further agents would only observe.
        if index == 0 && members > SIZE_DEFAULT {
            calls.resize(v1::ResizeRequest { size: nodes.into() }).await?;
        }
    }

    let started = Instant::now();
    let clients = take_all(&addresses[members..], holds as usize).await?;
    let take_rate = per(holds.into(), started.elapsed().as_secs_f64());

    let members = &agents[..members];
    let span = Duration::from_secs(seconds.into());
    let core_share = tokio::select! {
        share = busiest_share(members, span) => share?,
        (lost, ..) = select_all(clients) => return Err(lost?),
    };
    let rss_kb =
        members.iter().filter_map(|member| os::memory_kb(member.id()?, "VmRSS")).max().unwrap_or(0);

    let result = result_of("holds", nodes.into())
        .with("observers", observers)
        .with("holds", holds)
        .with("take_rate", take_rate)
        .with("member_cpu", core_share)
        .with("rss_kb", rss_kb);
    let title = format!("holds: {nodes} members, {holds} holds on {observers} observers");
    let table = Table::new(title, &[])
        .note("new holds", format!("{} per second", number(take_rate)))
        .note("processor", format!("{:.1} % of a core in the busiest member", 100.0 * core_share))
        .note("memory", format!("{} MiB in the largest member", rss_kb >> 10))
        .note("verified", format!("no client lost its lock in {seconds} s"));
    finish(result, Some(table), Vec::new(), &report).await
}

/// Starts clients on all observers. Each task ends with an error if its client loses the lock.
async fn take_all(
    observers: &[String],
    holds: usize,
) -> anyhow::Result<Vec<JoinHandle<anyhow::Error>>> {
    let per_observer = holds.div_ceil(observers.len()).div_ceil(CALLS_PER_CONNECTION);
    let mut connections = Vec::new();
    for address in observers.iter().cycle().take(observers.len() * per_observer) {
        connections.push(Agent::reach(address, None).await?.calls);
    }

    let takes = stream::iter(0..holds).map(|index| {
        let calls = connections[index % connections.len()].clone();
        async move {
            anyhow::Ok(tokio::spawn(until_lost(in_time("a hold", take(calls, index)).await??)))
        }
    });
    takes.buffer_unordered(TAKES_AT_ONCE).try_collect().await
}

/// Acquires a lock as `roundelay lock` does, and waits until it is a hold.
async fn take(mut calls: Client, index: usize) -> anyhow::Result<Streaming<v1::LockEvent>> {
    let request =
        v1::LockRequest { lock: format!("bench{index}"), hold: true, ..Default::default() };
    let mut events = calls.lock(request).await?.into_inner();

    loop {
        match events.message().await?.context("the agent has ended a call")?.kind {
            Some(Kind::Held(_)) => return Ok(events),
            Some(Kind::Lost(lost)) => bail!("a client has lost its lock: {}", lost.reason),
            _ => {}
        }
    }
}

async fn until_lost(mut events: Streaming<v1::LockEvent>) -> anyhow::Error {
    while let Ok(Some(event)) = events.message().await {
        if let Some(Kind::Lost(lost)) = event.kind {
            return anyhow!("a client has lost its lock: {}", lost.reason);
        }
    }
    anyhow!("an agent has ended the call of a client")
}

/// Returns the share of a core that the busiest of these processes uses for this time.
async fn busiest_share(processes: &[Child], span: Duration) -> anyhow::Result<f64> {
    let used = || {
        let times = processes.iter().map(|process| os::cpu_time_of(process.id()?));
        times
            .collect::<Option<Vec<Duration>>>()
            .context("cannot read the processor time of a member")
    };

    let before = used()?;
    sleep(span).await;
    let spent = used()?.into_iter().zip(before).map(|(after, before)| after.saturating_sub(before));
    Ok(spent.max().unwrap_or_default().div_duration_f64(span))
}
