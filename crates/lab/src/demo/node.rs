//! One process of the demo: a node that runs all three protocols. It reads commands from standard
//! input: `work`, `rest` and `quit`, and during a tour `keep` (hold the lock from the next grant
//! on), `send TEXT` and the `story` for its dashboard. It exits when its input ends.

use super::report::DemoReport;
use crate::{STOPPED, args::demo::DemoNode};
use anyhow::Context as _;
use roundelay::{
    Builder, Delivered, Deliveries, Delivery, Event, Events, Gossip, Group, Guard, Guest, LockName,
    Node, Rumors, core::bootstrap, file::Staged,
};
use roundelay_agent::{AgentState, GUESTS, Options};
use roundelay_program::{
    Shutdown, Usage,
    args::Security,
    generator::{Generator, Texts},
    node::{Context, launch, member_names, with_record},
    output::{Message, QuorumState, Report},
};
use std::{
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{
    net::UnixDatagram,
    sync::{mpsc, watch},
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
    Pace { hold: Duration::from_millis(1), think: Duration::from_millis(5), rate: 20.0 };
/// Slow enough for people to follow.
const GENTLE: Pace =
    Pace { hold: Duration::from_millis(800), think: Duration::from_secs(4), rate: 0.2 };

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
    commands: impl AsyncFnMut() -> Option<String>,
) -> anyhow::Result<()> {
    let DemoNode { name, group, reach, lease, dir, record, gently } = args;
    let names: Vec<&str> = group.list.iter().map(|peer| peer.name.as_str()).collect();
    let own = names.iter().position(|other| *other == name);
    let own = own.ok_or_else(|| Usage(format!("{name} is not in its group")))?;
    // The next two nodes on a ring: rumors take several hops, and survive one lost link.
    let neighbors = [1, 2].map(|distance| names[(own + distance) % names.len()]);
    let gossip = Gossip::with_neighbors(neighbors.into_iter().filter(|other| *other != name));
    let (guests, incoming) = mpsc::channel(GUESTS);
    let configure = |builder: Builder| {
        let builder = builder.group(Group::of(names).lease(lease)).gossip(gossip).guests(guests);
        with_record(builder, record.as_deref())
    };
    let routes = reach.as_ref().unwrap_or(&group);
    let security = Security::default();
    let (node, events, rumors) = launch(routes, &name, None, &security, configure).await?;
    let streams = (events, rumors, node.deliveries());
    context.ready(&node, routes, &security).await;
    let options = Options { listed: group.list, ..Options::default() };
    let state = Arc::new(AgentState::new(&node, options, &context.shutdown));
    let pace = if gently { GENTLE } else { BUSY };
    let (resting, keep, grants) = Default::default();
    let socket = UnixDatagram::unbound().context("cannot create a socket")?;
    socket.connect(ledger(&dir)).context("cannot reach the demo")?;
    let worker =
        Arc::new(Worker { node, context, dir, ledger: socket, pace, state, resting, keep, grants });
    let mut tasks = JoinSet::new();
    tasks.spawn(Arc::clone(&worker).serve(incoming));
    worker.run(&mut tasks, streams, commands).await?;
    worker.resting.request();
    tasks.shutdown().await;
    // Leaving earlier would release a lock that a client still relies on.
    let released = worker.state.end_locks().await;
    anyhow::ensure!(released, "a command does not give its lock back");
    worker.context.output.hurry();
    worker.context.leave(&worker.node).await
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
    /// Whether the next holder at this node keeps the lock instead of releasing it.
    keep: watch::Sender<bool>,
    grants: AtomicU64,
}

impl Worker {
    async fn run(
        self: &Arc<Self>,
        tasks: &mut Tasks,
        (mut events, mut rumors, mut deliveries): (Events, Rumors, Deliveries),
        mut commands: impl AsyncFnMut() -> Option<String>,
    ) -> anyhow::Result<()> {
        loop {
            tokio::select! {
                () = self.context.shutdown.requested() => return Ok(()),
                command = commands() => match command {
                    Some(line) => self.on_command(&line, tasks).await?,
                    None => return Ok(()),
                },
                event = events.next() => self.on_event(event.context(STOPPED)?).await,
                rumor = rumors.next() => {
                    let rumor = rumor.context(STOPPED)?.context("too slow to receive rumors")?;
                    self.context.output.report(Report::Rumor(rumor.into())).await;
                }
                delivered = deliveries.next() => self.on_delivered(delivered.context(STOPPED)?).await?,
                Some(task) = tasks.join_next() => {
                    task.context("a task of the node failed")??;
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
            }
            ("send", text) => self.state.submit(text.to_owned().into()).await?,
            ("story", story) => self.state.show_story(serde_json::from_str(story)?),
            _ => anyhow::bail!("unknown command {line:?}"),
        }
        Ok(())
    }

    async fn on_delivered(&self, delivered: Delivered) -> anyhow::Result<()> {
        match &delivered {
            Delivered::Message(delivery) => {
                let &Delivery { position, time, sequence, .. } = delivery;
                let sender = self.node.name_of(delivery.sender);
                let text = String::from_utf8_lossy(&delivery.payload).into_owned();
                let message = Message { position, time, sender, sequence, text };
                self.context.output.report(Report::Delivered(message)).await;
            }
            Delivered::View(_) => {}
            // The demo uses no snapshots.
            Delivered::Restored { .. } | Delivered::Snapshot(_) => return Ok(()),
            Delivered::Missed { from, to } => anyhow::bail!("messages {from} to {to} were missed"),
        }
        self.state.note_delivered(delivered, None, None);
        Ok(())
    }

    async fn on_event(&self, event: Event) {
        let output = &self.context.output;
        let report = match event {
            Event::Peer { name, state, .. } => Report::Peer { name, state: state.into() },
            Event::Quorum { regained } => {
                let state = if regained { QuorumState::Regained } else { QuorumState::Lost };
                Report::Quorum { state, unheard: Vec::new(), force: "" }
            }
            Event::View(installed) => {
                self.state.note_view(&installed.view);
                let number = installed.view.number;
                let members = member_names(&installed.view);
                Report::View { number, members, shown: String::new() }
            }
            Event::Founding(bootstrap::Event::Refused(error)) => {
                return output.error(format!("cannot start the group: {error:?}")).await;
            }
            Event::RecordingEnded(why) => return output.stderr_line(why).await,
            _ => return,
        };
        output.report(report).await;
    }

    /// Increments the counter under the lock, again and again.
    async fn use_lock(self: Arc<Self>) -> anyhow::Result<()> {
        // Only the times of the generator are used.
        let mut pace = Generator::new(Some(1.0 / self.pace.think.as_secs_f64()), Texts::Plain);
        while !self.resting.is_requested() {
            let guard = tokio::select! {
                guard = self.node.lock(LockName::default_lock()) => guard?,
                () = self.resting.requested() => break,
            };
            let fence = guard.fence();
            self.log(format!("acquired {fence}")).await?;
            match self.increment(&guard).await? {
                Some(value) => {
                    self.log(format!("released {fence} {value}")).await?;
                    guard.release().await;
                }
                None => self.log(format!("lost {fence}")).await?,
            }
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
            _ = guard.lost() => {}
        }
        if *keep.borrow_and_update() {
            self.log(format!("keeps {fence}")).await?;
            tokio::select! {
                _ = keep.wait_for(|keep| !keep) => {}
                _ = guard.lost() => {}
            }
        }
        if !guard.is_valid() {
            self.keep.send_replace(false);
            return Ok(None);
        }

        let Some((value, last)) = parse_counter(&before) else {
            let what = format!("the counter was {before:?}: another process was writing it");
            self.context.output.report(DemoReport::Violation { what }).await;
            return Ok(Some(0));
        };
        if last >= fence {
            let what =
                format!("the fence {fence} is not above {last}, which wrote the counter before");
            self.context.output.report(DemoReport::Violation { what }).await;
        }

        // Replaces the file atomically, because this process may be killed at any moment.
        let temporary = path.with_extension(self.node.name().as_str());
        let content = format!("{} {fence}", value + 1);
        let staged = Staged::shared(temporary, &path, content.as_bytes()).context(UNWRITABLE)?;
        // A slow disk may have taken longer than the lease.
        if !guard.is_valid() {
            return Ok(None);
        }
        staged.commit().context(UNWRITABLE)?;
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
        loop {
            let text = tokio::select! {
                text = generator.next() => text,
                () = self.resting.requested() => return Ok(()),
            };
            match kind {
                Kind::Rumor => self.state.publish(text.into()).await?,
                Kind::Message => self.state.submit(text.into()).await?,
            }
        }
    }

    /// Serves the dashboard and commands. Their messages count as the work of this node.
    async fn serve(self: Arc<Self>, incoming: mpsc::Receiver<Guest>) -> anyhow::Result<()> {
        let end = async {
            self.resting.requested().await;
            self.state.end_locks().await;
            self.state.close();
        };
        tokio::join!(Arc::clone(&self.state).serve(incoming), end);
        Ok(())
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
