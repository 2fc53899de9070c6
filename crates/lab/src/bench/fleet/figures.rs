//! Measures a fleet, one figure at a time.

use super::{
    agents::Agents,
    calls::{self, in_time},
};
use crate::{bench::table::Table, os};
use anyhow::{Context as _, bail, ensure};
use bytes::Bytes;
use futures_util::{future::try_join_all, stream};
use roundelay_client::{api::v1, connection::Client};
use rustix::process::Signal;
use serde::Serialize;
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};
use tokio::time::sleep;
use tonic::Streaming;

/// The time that a fleet gets to finish its work before it counts as idle.
const SETTLING: Duration = Duration::from_secs(2);
/// The time for which the processor time is measured, with and without joins.
const WINDOW: Duration = Duration::from_secs(4);
/// A fleet gets both times once more for each of this number of agents.
const AGENTS_PER_WINDOW: usize = 150;
const JOINS: u32 = 5;
const MESSAGES: usize = 1000;

/// The figures of a fleet. `args/fields/fleet.txt` defines them.
#[derive(Default, Serialize)]
pub(super) struct Figures {
    start_s: f64,
    start_changes: u64,
    join_cpu_ms: f64,
    idle_ms_per_s: f64,
    rss_kb: u64,
    job_s: f64,
    read_s: f64,
    replace_s: f64,
}

impl Figures {
    /// Starts a fleet of `count` agents, and measures it. A few more agents are running afterwards.
    pub(super) async fn measure(
        agents: &mut Agents,
        count: usize,
        progress: &impl Fn(&str),
    ) -> anyhow::Result<Self> {
        let mut figures = Self::default();

        progress(&format!("starting {count} agents"));
        let started = Instant::now();
        let addresses = agents.start(count)?;
        agents.wait_for_locks(&addresses).await?;
        figures.start_s = started.elapsed().as_secs_f64();

        // The first view is full, so only the removal of a member can have ended it.
        let view = agents.wait_full_group().await?;
        figures.start_changes = view.number - 1;

        progress("measuring the processor time");
        let scale = 1 + (count / AGENTS_PER_WINDOW) as u32;
        sleep(scale * SETTLING).await;
        let idle_share = figures.measure_idle(agents, &view.members, scale * WINDOW).await?;
        figures.measure_joins(agents, idle_share, scale * WINDOW).await?;

        let Self { join_cpu_ms, idle_ms_per_s, .. } = figures;
        progress(&format!(
            "a join takes {join_cpu_ms:.0} ms, an idle observer {idle_ms_per_s:.2} ms/s; calling all agents"
        ));
        let clients = try_join_all(addresses.iter().map(|address| calls::connect(address))).await?;
        figures.job_s = in_time("a job", call_job(&clients)).await??.as_secs_f64();
        figures.read_s = in_time("messages", read_messages(&clients)).await??.as_secs_f64();

        progress("killing a member");
        figures.replace_s = replace_member(agents).await?.as_secs_f64();
        Ok(figures)
    }

    pub(super) fn add_to(&self, table: Table) -> Table {
        let Self { start_s, join_cpu_ms, idle_ms_per_s, job_s, read_s, replace_s, .. } = self;
        let ejected = match self.start_changes {
            0 => "no member was ejected".into(),
            changes => format!("members were ejected, in {changes} view changes"),
        };
        let megabytes = self.rss_kb as f64 * 1.024e-3;

        table
            .note("start", format!("{start_s:.1} s until all had granted a lock; {ejected}"))
            .note(
                "one more join",
                format!("{join_cpu_ms:.0} ms of processor time in the whole fleet"),
            )
            .note("idle observer", format!("{idle_ms_per_s:.2} ms per second, {megabytes:.0} MB"))
            .note("one job", format!("{job_s:.2} s until all had called it, and one had run it"))
            .note("messages", format!("{read_s:.2} s until all had read 1,000 ordered messages"))
            .note("dead member", format!("{replace_s:.1} s until an observer had its place"))
    }

    /// Measures the mean of the observers. Returns the share of a core that all agents use.
    async fn measure_idle(
        &mut self,
        agents: &Agents,
        members: &[String],
        window: Duration,
    ) -> anyhow::Result<f64> {
        let meter = Meter::start(agents)?;
        sleep(window).await;
        let (used, elapsed) = meter.stop(agents)?;

        let observers: Vec<_> =
            agents.processes().filter(|(it, _)| !members.contains(it)).collect();
        let time: Duration = observers.iter().filter_map(|(_, pid)| used.get(pid)).sum();
        let memory = observers.iter().filter_map(|(_, pid)| os::memory_kb(pid, "VmRSS"));
        self.idle_ms_per_s = 1e3 * time.div_duration_f64(elapsed) / observers.len() as f64;
        self.rss_kb = memory.sum::<u64>() / observers.len() as u64;

        Ok(used.values().sum::<Duration>().div_duration_f64(elapsed))
    }

    /// Lets agents join one by one, and measures the processor time beyond that of the idle fleet.
    async fn measure_joins(
        &mut self,
        agents: &mut Agents,
        idle_share: f64,
        window: Duration,
    ) -> anyhow::Result<()> {
        let meter = Meter::start(agents)?;
        for _ in 0..JOINS {
            let new = agents.start(1)?;
            let (joined, ()) = tokio::join!(agents.wait_for_locks(&new), sleep(window / JOINS));
            joined?;
        }
        let (used, elapsed) = meter.stop(agents)?;

        let extra = used.values().sum::<Duration>().saturating_sub(elapsed.mul_f64(idle_share));
        self.join_cpu_ms = 1e3 * (extra / JOINS).as_secs_f64();
        Ok(())
    }
}

/// Measures the processor time of all agents.
struct Meter {
    started: Instant,
    before: BTreeMap<u32, Duration>,
}

impl Meter {
    fn start(agents: &Agents) -> anyhow::Result<Self> {
        Ok(Self { started: Instant::now(), before: Self::read(agents)? })
    }

    /// Returns the time that each process has used, and the time that has passed.
    fn stop(self, agents: &Agents) -> anyhow::Result<(BTreeMap<u32, Duration>, Duration)> {
        let elapsed = self.started.elapsed();

        let mut used = Self::read(agents)?;
        for (pid, time) in &mut used {
            *time = time.saturating_sub(self.before.get(pid).copied().unwrap_or_default());
        }
        Ok((used, elapsed))
    }

    fn read(agents: &Agents) -> anyhow::Result<BTreeMap<u32, Duration>> {
        let times = agents.processes().map(|(_, pid)| Some((pid, os::thread_time_of(pid)?)));
        times.collect::<Option<_>>().context("cannot read the processor time of an agent")
    }
}

/// Calls one job at all agents at once, and checks that it runs once.
async fn call_job(clients: &[Client]) -> anyhow::Result<Duration> {
    let call = async |mut calls: Client| {
        let (request, _) = calls::job_request("daily", Duration::from_hours(24));
        let Some((granted, _call)) = calls::acquire(&mut calls, request).await? else {
            return anyhow::Ok(0);
        };
        calls
            .unlock(v1::UnlockRequest {
                ticket: granted.ticket,
                exit_code: Some(0),
                ..<_>::default()
            })
            .await?;
        Ok(1)
    };

    let started = Instant::now();
    let runs = try_join_all(clients.iter().cloned().map(call)).await.context("a job has failed")?;
    let runs: usize = runs.into_iter().sum();
    ensure!(runs == 1, "a job that all agents called has run {runs} times");
    Ok(started.elapsed())
}

/// Sends the first ordered messages of the group, and reads them at all agents.
async fn read_messages(clients: &[Client]) -> anyhow::Result<Duration> {
    let open = async |mut calls: Client| {
        calls.deliveries(v1::DeliveriesRequest { from: 1, blocks: false }).await
    };
    let readers = try_join_all(clients.iter().cloned().map(open)).await?;

    let started = Instant::now();
    let payloads = (0..MESSAGES).map(payload).collect();
    let batch = v1::SendBatch { payloads, ..<_>::default() };
    let mut writer = clients[0].clone();
    let send = async {
        let mut answers = writer.send_stream(stream::iter([batch])).await?.into_inner();
        while answers.message().await?.is_some() {}
        anyhow::Ok(())
    };

    let reads = try_join_all(readers.into_iter().map(|reader| read(reader.into_inner())));
    tokio::try_join!(send, reads)?;
    Ok(started.elapsed())
}

async fn read(mut deliveries: Streaming<v1::Delivery>) -> anyhow::Result<()> {
    for index in 0..MESSAGES {
        match deliveries.message().await?.and_then(|delivery| delivery.kind) {
            Some(v1::delivery::Kind::Message(it)) if it.payload == payload(index) => {}
            _ => bail!("ordered message {index} is missing, altered or out of order"),
        }
    }
    Ok(())
}

fn payload(index: usize) -> Bytes {
    format!("{index:064}").into()
}

/// Kills a member, and returns the time until the group is full again.
async fn replace_member(agents: &mut Agents) -> anyhow::Result<Duration> {
    // The first member proposes the views, so its loss takes longest.
    let members = agents.wait_full_group().await?.members;

    let killed = Instant::now();
    agents.end(&members[..1], Signal::KILL).await?;
    agents.wait_full_group().await?;
    Ok(killed.elapsed())
}
