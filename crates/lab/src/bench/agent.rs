//! `roundelay bench agent`: measures a gRPC client that writes to one agent and reads from another.

use super::{
    finish, histogram, micros, per, result_of,
    table::{Table, number},
};
use crate::{args::bench::BenchAgent, machine, os};
use anyhow::{Context as _, bail, ensure};
use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use roundelay_client::{
    api::v1,
    connection::{Agent, Client},
};
use std::{
    env,
    pin::pin,
    process::{ExitCode, Stdio},
    time::{Duration, Instant},
};
use tokio::{
    process::{Child, Command},
    sync::watch,
    time::{sleep, timeout},
};

/// The time limit for each answer or message.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// The limits of a batch.
const BATCH: u32 = 512;
const BATCH_BYTES: u32 = 256 << 10;
/// Maximum number of batches that the reader may lag behind the writer.
const WINDOW: u64 = 16;

pub(super) async fn run(args: BenchAgent) -> anyhow::Result<ExitCode> {
    let BenchAgent { nodes, size, count, calls, report } = args;
    let addresses = machine::free_addresses(nodes.into())?;
    let mut agents = Vec::new();
    for index in 0..addresses.len() {
        agents.push(
            in_time("the start of an agent", Box::pin(start(&addresses, index, &[]))).await??,
        );
    }
    let mut writer = agents[0].1.clone();
    let mut reader = agents[agents.len() - 1].1.clone();
    let load = Load { count, size };
    // The first message of a new group is delayed, so it is not measured.
    let single = v1::SendRequest { payload: load.payload(0), ..<_>::default() };
    in_time("the first message", writer.send(single.clone())).await??;

    let send_rate = send(&mut writer, &mut reader, load).await.context("ordered messages")?;
    let publish_rate = publish(&mut writer, &mut reader, load).await.context("rumors")?;
    let rss_kb = agents[0].0.id().and_then(|pid| os::memory_kb(pid, "VmRSS")).unwrap_or(0);

    let rumor = v1::PublishRequest { payload: load.payload(0), ..Default::default() };
    let send = async || Ok(writer.send(single.clone()).await?.into_inner().position);
    let sends = latency("position", calls, send).await?;
    let publish = async || Ok(writer.publish(rumor.clone()).await?.into_inner().sequence);
    let publishes = latency("sequence number", calls, publish).await?;
    let locks = latency("fencing token", calls, async || lock(&mut writer).await).await?;

    let result = result_of("agent", nodes.into())
        .with("size", size)
        .with("msgs", count)
        .with("send_rate", send_rate)
        .with("publish_rate", publish_rate)
        .with("send_p50us", sends[0])
        .with("send_p99us", sends[1])
        .with("publish_p50us", publishes[0])
        .with("publish_p99us", publishes[1])
        .with("lock_p50us", locks[0])
        .with("lock_p99us", locks[1])
        .with("rss_kb", rss_kb);
    let title = format!("agent: {nodes} agents, {count} messages of {size} bytes");
    let rate = "messages per second, until another agent has delivered them";
    let table = Table::new(title, &["p50", "p99"])
        .times("one send", &sends)
        .times("one publish", &publishes)
        .times("lock and unlock", &locks)
        .note("send stream", format!("{} {rate}", number(send_rate)))
        .note("publish stream", format!("{} {rate}", number(publish_rate)))
        .note("memory", format!("{} MiB in the first agent after both streams", rss_kb >> 10))
        .note("verified", "each message arrived once, unchanged, in order and as answered");
    finish(result, Some(table), Vec::new(), &report).await
}

/// Starts an agent without the settings of this machine, and waits until it is in the group.
pub(super) async fn start(
    addresses: &[String],
    index: usize,
    flags: &[&str],
) -> anyhow::Result<(Child, Client)> {
    let name = format!("p{}", index + 1);
    let address = addresses[index].clone();
    let mut command = Command::new(env::current_exe()?);
    command.args(["agent", "--config", "/dev/null", "--name", &name, "--listen", &address]);
    command.args(flags);
    if index > 0 {
        command.args(["--join", &addresses[0]]);
    }
    // A `--data-dir` among the flags overrides this setting.
    command.env_clear().env("ROUNDELAY_IN_MEMORY", "true");
    command.stdin(Stdio::null()).stdout(Stdio::null()).kill_on_drop(true);
    let mut child = command.spawn().context("cannot start an agent")?;

    while child.try_wait()?.is_none() {
        if let Ok(Agent { mut calls, .. }) = Agent::reach(&address, None).await
            && calls.status(v1::StatusRequest::default()).await?.into_inner().view > 0
        {
            return Ok((child, calls));
        }
        sleep(Duration::from_millis(20)).await;
    }
    bail!("the agent {name} has exited")
}

/// Streams ordered messages. Returns how many per second reach the reader.
async fn send(writer: &mut Client, reader: &mut Client, load: Load) -> anyhow::Result<f64> {
    let order =
        reader.deliveries(v1::DeliveriesRequest { from: 2, blocks: false }).await?.into_inner();
    let arrivals = order.map(|delivery| match delivery?.kind {
        Some(v1::delivery::Kind::Message(message)) => Ok(vec![(message.position, message.payload)]),
        _ => bail!("some messages are missing"),
    });
    let started = Instant::now();
    let arrived = watch::Sender::new(0);
    let batches = load
        .batches(arrived.subscribe())
        .map(|payloads| v1::SendBatch { payloads, ..<_>::default() });
    let answers = writer.send_stream(batches).await?.into_inner();
    load.verify(answers.map(|it| Ok(it?.positions)), arrivals, &arrived).await?;
    Ok(per(load.count, started.elapsed().as_secs_f64()))
}

/// Streams rumors. Returns how many per second reach the reader.
async fn publish(writer: &mut Client, reader: &mut Client, load: Load) -> anyhow::Result<f64> {
    let request = v1::ListenRequest { fifo: true, batch: BATCH, ..Default::default() };
    let events = reader.listen(request).await?.into_inner();
    let arrivals =
        events.map(|it| Ok(it?.rumors.into_iter().map(|it| (it.sequence, it.payload)).collect()));
    let started = Instant::now();
    let arrived = watch::Sender::new(0);
    let batch = |payloads| v1::PublishBatch { topic: "bench".into(), payloads, ..<_>::default() };
    let answers = writer.publish_stream(load.batches(arrived.subscribe()).map(batch)).await?;
    load.verify(answers.into_inner().map(|it| Ok(it?.sequences)), arrivals, &arrived).await?;
    Ok(per(load.count, started.elapsed().as_secs_f64()))
}

/// Acquires and releases a lock. Returns the fencing token.
async fn lock(calls: &mut Client) -> anyhow::Result<u64> {
    let request = v1::LockRequest { lock: "bench".into(), ..Default::default() };
    let mut events = calls.lock(request).await?.into_inner();
    let mut fence = None;
    while let Some(event) = events.message().await? {
        if let Some(v1::lock_event::Kind::Granted(granted)) = event.kind {
            calls.unlock(v1::UnlockRequest { ticket: granted.ticket, ..<_>::default() }).await?;
            fence = Some(granted.fence);
        }
    }
    fence.context("the lock was not granted")
}

/// Measures the p50 and p99 latency of a call, and checks that its results strictly increase.
async fn latency(
    what: &str,
    count: u32,
    mut call: impl AsyncFnMut() -> anyhow::Result<u64>,
) -> anyhow::Result<[f64; 2]> {
    let mut times = histogram();
    let mut last = 0;
    for _ in 0..count {
        let started = Instant::now();
        let result = in_time("an answer", call()).await??;
        times.saturating_record(started.elapsed().as_nanos() as u64);
        ensure!(result > last, "the {what} {result} came after {last}");
        last = result;
    }
    Ok([0.5, 0.99].map(|quantile| micros(&times, quantile)))
}

pub(super) async fn in_time<F: Future>(what: &str, work: F) -> anyhow::Result<F::Output> {
    let output = timeout(STALL_TIMEOUT, work).await.ok();
    output.with_context(|| format!("waited {STALL_TIMEOUT:?} for {what}"))
}

/// The messages of a stream.
#[derive(Clone, Copy)]
struct Load {
    count: u64,
    size: u32,
}

impl Load {
    fn payload(self, index: u64) -> Bytes {
        let mut payload = index.to_le_bytes().repeat(self.size.div_ceil(8) as usize);
        payload.truncate(self.size as usize);
        payload.into()
    }

    fn batches(self, arrived: watch::Receiver<u64>) -> impl Stream<Item = Vec<Bytes>> {
        let batch = u64::from((BATCH_BYTES / self.size).clamp(1, BATCH));
        stream::unfold((0, arrived), move |(first, mut arrived)| async move {
            arrived.wait_for(|arrived| first < arrived + WINDOW * batch).await.ok()?;
            let end = self.count.min(first + batch);
            let payloads = (first..end).map(|index| self.payload(index)).collect();
            (first < end).then_some((payloads, (end, arrived)))
        })
    }

    /// Checks that all messages arrive in order, with the numbers that the writer received.
    async fn verify(
        self,
        answers: impl Stream<Item = anyhow::Result<Vec<u64>>>,
        arrivals: impl Stream<Item = anyhow::Result<Vec<(u64, Bytes)>>>,
        arrived: &watch::Sender<u64>,
    ) -> anyhow::Result<()> {
        let read = async {
            let mut arrivals = pin!(arrivals);
            let mut numbers = Vec::new();
            while (numbers.len() as u64) < self.count {
                let next = in_time("the next message", arrivals.next()).await?;
                for (number, payload) in next.context("the agent has stopped")?? {
                    let index = numbers.len() as u64;
                    let is_intact = payload == self.payload(index);
                    ensure!(is_intact, "message {index} is missing, altered or out of order");
                    numbers.push(number);
                }
                arrived.send_replace(numbers.len() as u64);
            }
            Ok(numbers)
        };
        let (answered, numbers) = tokio::try_join!(answers.try_concat(), read)?;
        ensure!(answered == numbers, "the writer and the reader got different numbers");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn wrong_arrivals_fail_the_run() {
        let load = Load { count: 2, size: 9 };
        let is_ok = async |arrivals: &[(u64, u64)]| {
            let arrivals =
                arrivals.iter().map(|&(number, at)| Ok(vec![(number, load.payload(at))]));
            let answers = stream::iter([Ok(vec![5, 6])]);
            load.verify(answers, stream::iter(arrivals), &watch::Sender::new(0)).await.is_ok()
        };
        assert!(is_ok(&[(5, 0), (6, 1)]).await);
        for wrong in [&[(5, 0)][..], &[(5, 0), (6, 0)], &[(5, 1), (6, 0)], &[(5, 0), (7, 1)]] {
            assert!(!is_ok(wrong).await, "{wrong:?}");
        }
    }
}
