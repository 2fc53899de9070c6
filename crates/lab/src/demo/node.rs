//! One process of the demo: an agent, and a client that uses its lock, rumors and ordered messages.
//!
//! It reads commands from standard input: `work`, `rest` and `quit`. A tour adds `keep` (hold the lock from the next grant
//! on), `hush` (send no more random messages), `send TEXT` and the `story` for the dashboard. The process
//! exits when its input ends.

use super::report::DemoReport;
use crate::{STOPPED, args::demo::DemoNode};
use anyhow::Context as _;
use futures_util::FutureExt as _;
use roundelay::{LockName, Node};
use roundelay_agent::{AgentState, hosted};
use roundelay_client::{Client, Guard, api::v1, connection::Agent};
use roundelay_program::{
    Shutdown,
    generator::{Generator, Texts},
    log::Level,
    node::Context,
    output::{Message, Report},
};
use std::{
    fs,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tempfile::NamedTempFile;
use tokio::{
    net::UnixDatagram,
    sync::{oneshot, watch},
    task::JoinSet,
    time::sleep,
};

/// The workload of a node.
struct Pace {
    /// How long the lock is held: long enough for another node to notice an overlap.
    hold: Duration,
    /// The average pause between two requests: short enough that some other node always waits.
    think: Duration,
    /// Rumors and messages per second.
    rate: f64,
}

const BUSY: Pace =
    Pace { hold: Duration::from_millis(1), think: Duration::from_millis(5), rate: 10.0 };
/// Slow enough for people to follow.
const GENTLE: Pace =
    Pace { hold: Duration::from_millis(1200), think: Duration::from_secs(2), rate: 0.2 };

/// The socket that reports grants and releases to the demo. All nodes share it, so it receives
/// them in their real order.
pub(super) fn ledger(dir: &Path) -> PathBuf {
    dir.join("ledger")
}

/// The file that the lock protects. It contains a counter and the fence of the last writer.
pub(super) fn counter(dir: &Path) -> PathBuf {
    dir.join("counter")
}

/// Parses the counter and the fence under which it was written.
pub(super) fn parse_counter(text: &str) -> Option<(u64, u64)> {
    let (value, fence) = text.split_once(' ')?;
    Some((value.parse().ok()?, fence.parse().ok()?))
}

/// Runs the node. `commands` yields the lines of its input, whose end stops the node.
pub async fn run(
    args: DemoNode,
    context: Context,
    level: Level,
    commands: impl AsyncFnMut() -> Option<String>,
) -> anyhow::Result<()> {
    let DemoNode { name, group, reach, lease, dir, record, gently } = args;
    let routes = reach.unwrap_or_else(|| group.clone());
    let data_dir = dir.join(&name);
    let settings = hosted::Settings { name, members: group, routes, lease, data_dir, record };
    let (started, running) = oneshot::channel();

    let work = async {
        // The agent reports why it has not started.
        let Ok((node, state)) = running.await else { return Ok(()) };
        let ledger = UnixDatagram::unbound().context("cannot create a socket")?;
        ledger.connect(self::ledger(&dir)).context("cannot reach the demo")?;

        let worker = Worker {
            node,
            context: context.clone(),
            dir,
            ledger,
            pace: if gently { GENTLE } else { BUSY },
            state,
            resting: Shutdown::new(),
            hushed: Shutdown::new(),
            keep: watch::Sender::default(),
            grants: AtomicU64::default(),
        };
        Arc::new(worker).run(commands).await
    };

    let agent = hosted::run(settings, context.clone(), level, started);
    let stop = |_: &anyhow::Result<()>| context.shutdown.request();
    let (served, worked) = tokio::join!(agent.inspect(stop), Box::pin(work).inspect(stop));
    served.and(worked)
}

/// The tasks of a node. They end when the node rests.
type Tasks = JoinSet<anyhow::Result<()>>;

/// The state that these tasks share.
struct Worker {
    node: Node,
    context: Context,
    dir: PathBuf,
    ledger: UnixDatagram,
    pace: Pace,
    state: Arc<AgentState>,
    /// Requested when all tasks should stop working.
    resting: Shutdown,
    /// Requested when the node should send no more random ordered messages.
    hushed: Shutdown,
    /// Whether the next holder at this node keeps the lock instead of releasing it.
    keep: watch::Sender<bool>,
    grants: AtomicU64,
}

impl Worker {
    async fn run(
        self: &Arc<Self>,
        mut commands: impl AsyncFnMut() -> Option<String>,
    ) -> anyhow::Result<()> {
        let mut tasks = Tasks::new();
        let mut rumors = self.node.subscribe_all();
        let mut chapters = self.state.chapters_read();
        let mut deliveries = Box::pin(self.report_deliveries());

        loop {
            tokio::select! {
                () = self.context.shutdown.requested() => return Ok(()),
                command = commands() => match command {
                    Some(line) => self.on_command(&line, &mut tasks).await?,
                    None => return Ok(()),
                },
                Ok(()) = chapters.changed() => {
                    let chapter = *chapters.borrow();
                    self.context.output.report(DemoReport::Next { chapter }).await;
                }
                rumor = rumors.next() => {
                    let rumor = rumor.context(STOPPED)?.context("too slow to receive published messages")?;
                    self.context.output.report(Report::Rumor(rumor.into())).await;
                }
                ended = &mut deliveries => return ended,
                Some(task) = tasks.join_next() => {
                    task.context("a task of the agent failed")??;
                    if tasks.is_empty() {
                        let grants = self.grants.load(Ordering::Relaxed);
                        let (rumors, messages) = self.state.message_counts();
                        self.context.output.report(DemoReport::Rested { grants, rumors, messages }).await;
                    }
                }
            }
        }
    }

    async fn on_command(self: &Arc<Self>, line: &str, tasks: &mut Tasks) -> anyhow::Result<()> {
        match line.split_once(' ').unwrap_or((line, "")) {
            ("work", "") => {
                tasks.spawn(Arc::clone(self).use_lock());
                tasks.spawn(Arc::clone(self).generate(Kind::Rumor));
                tasks.spawn(Arc::clone(self).generate(Kind::Message));
            }
            ("keep", "") => _ = self.keep.send_replace(true),
            ("rest", "") => {
                self.keep.send_replace(false);
                self.resting.request();
                self.hushed.request();
                // Messages from the dashboard count as the work of this node, too.
                self.state.close_messages();
            }
            ("hush", "") => self.hushed.request(),
            ("send", text) => self.state.submit(text.to_owned().into()).await?,
            ("story", story) => self.state.show_story(serde_json::from_str(story)?),
            _ => anyhow::bail!("unknown command {line:?}"),
        }
        Ok(())
    }

    /// Reports the ordered messages that the agent delivers, until it exits.
    async fn report_deliveries(&self) -> anyhow::Result<()> {
        let mut agent = Agent::reach(&self.node.listen_addr().to_string(), None).await?;
        let request = v1::DeliveriesRequest { from: 1, blocks: false };
        let mut deliveries = agent.calls.deliveries(request).await?.into_inner();

        while let Some(delivery) = deliveries.message().await? {
            // The checker finds any gap in the positions.
            let Some(v1::delivery::Kind::Message(message)) = delivery.kind else { continue };
            let v1::Message { position, time, sender, sequence, payload, .. } = message;

            let text = String::from_utf8_lossy(&payload).into_owned();
            let message = Message { position, time, sender, sequence, text };
            self.context.output.report(Report::Delivered(message)).await;
        }
        Ok(())
    }

    /// Increments the counter under the lock, again and again.
    async fn use_lock(self: Arc<Self>) -> anyhow::Result<()> {
        let client = Client::connect_to(&self.node.listen_addr().to_string()).await?;
        // Only the times of the generator are used.
        let mut pace = Generator::new(Some(1.0 / self.pace.think.as_secs_f64()), Texts::Plain);
        loop {
            // Even a short demo on a slow machine checks a grant of each node.
            let may_rest = self.grants.load(Ordering::Relaxed) > 0;
            let guard = tokio::select! {
                guard = client.lock(LockName::default_lock().as_str()) => guard?,
                () = self.resting.requested(), if may_rest => break,
            };
            let fence = guard.fence();
            self.log(format!("acquired {fence}")).await?;
            match self.increment(&guard).await? {
                Some(value) => {
                    self.log(format!("released {fence} {value}")).await?;
                }
                None => self.log(format!("lost {fence}")).await?,
            }
            // This fails if the lock is lost, which matters only before the write.
            drop(guard.release().await);

            self.grants.fetch_add(1, Ordering::Relaxed);
            tokio::select! {
                _ = pace.next() => {}
                () = self.resting.requested() => break,
            }
        }
        Ok(())
    }

    /// Reads the counter, waits and writes it, which is correct only under a lock. Does not write
    /// if the lock is lost meanwhile.
    async fn increment(&self, guard: &Guard) -> anyhow::Result<Option<u64>> {
        const UNWRITABLE: &str = "cannot write the counter";

        let fence = guard.fence();
        let path = counter(&self.dir);
        let before = std::fs::read_to_string(&path).context("cannot read the counter")?;

        let mut keep = self.keep.subscribe();
        tokio::select! {
            () = sleep(self.pace.hold) => {}
            () = self.resting.requested() => {}
            _ = guard.lost() => {}
        }
        if *keep.borrow_and_update() {
            self.log(format!("keeps {fence}")).await?;
            tokio::select! {
                _ = keep.wait_for(|keep| !keep) => {}
                _ = guard.lost() => {}
            }
        }
        if guard.check().is_err() {
            self.keep.send_replace(false);
            return Ok(None);
        }

        let Some((value, last)) = parse_counter(&before) else {
            let what = format!("the counter was {before:?}: another process was writing it");
            self.context.output.report(DemoReport::Violation { what }).await;
            return Ok(Some(0));
        };
        if last >= fence {
            let what = format!(
                "fencing token {fence} is not above {last}, which wrote the counter before"
            );
            self.context.output.report(DemoReport::Violation { what }).await;
        }

        // Replaces the file atomically, because this process may be killed at any moment.
        let staged = NamedTempFile::new_in(&self.dir).context(UNWRITABLE)?;
        fs::write(&staged, format!("{} {fence}", value + 1)).context(UNWRITABLE)?;
        // A slow disk may have taken longer than the lease.
        if guard.check().is_err() {
            return Ok(None);
        }
        staged.persist(path).context(UNWRITABLE)?;
        Ok(Some(value + 1))
    }

    /// Reports a grant or release to the demo.
    async fn log(&self, entry: String) -> anyhow::Result<()> {
        let line = format!("{} {entry}", self.node.name());
        self.ledger.send(line.as_bytes()).await.context("the demo has ended")?;
        Ok(())
    }

    /// Publishes rumors or sends ordered messages at random times.
    async fn generate(self: Arc<Self>, kind: Kind) -> anyhow::Result<()> {
        let mut generator = Generator::new(Some(self.pace.rate), Texts::Plain);
        let end = match kind {
            Kind::Rumor => &self.resting,
            Kind::Message => &self.hushed,
        };

        loop {
            let text = tokio::select! {
                text = generator.next() => text,
                () = end.requested() => return Ok(()),
            };
            match kind {
                Kind::Rumor => self.state.publish(text.into()).await?,
                Kind::Message => self.state.submit(text.into()).await?,
            }
        }
    }
}

enum Kind {
    Rumor,
    Message,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_are_parsed() {
        assert_eq!(parse_counter("3 17"), Some((3, 17)));
        for text in ["", "3", "3 x", "x 3"] {
            assert_eq!(parse_counter(text), None);
        }
    }
}
