//! One process of the demo: a node that runs all three protocols. It reads commands from standard
//! input: `work`, `rest` and `quit`, and during a tour `keep` (hold the lock from the next grant
//! on), `send TEXT` and the `story` for its dashboard. It exits when its input ends.

use crate::{
    agent::{AgentState, GUESTS, Options},
    args::demo::DemoNode,
    failure::Usage,
    generator::Generator,
    output::{Message, Output, QuorumState, Report},
    program::{Context, member_names},
};
use anyhow::Context as _;
use roundelay::{
    Delivered, Deliveries, Delivery, Event, Events, Gossip, Group, Guard, Guest, LockName, Name,
    Node, Rumors, Topic, core::bootstrap,
};
use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use tokio::{
    net::UnixDatagram,
    sync::{mpsc, watch},
    task::JoinSet,
    time::sleep,
};

const STOPPED: &str = "the node stopped unexpectedly";

/// The workload of a node.
#[derive(Clone, Copy, Debug)]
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

/// The work that a node has done.
#[derive(Clone, Copy, Debug, Default)]
struct Totals {
    grants: u64,
    rumors: u64,
    messages: u64,
}

/// Runs the node. `commands` yields the lines of its input, whose end stops the node.
pub async fn run(
    args: DemoNode,
    context: Context,
    commands: impl AsyncFnMut() -> Option<String>,
) -> anyhow::Result<()> {
    let group = parse_group(&args.group)?;
    let routes = args.reach.as_deref().map_or(Ok(group.clone()), parse_group)?;
    let names: Vec<&str> = group.iter().map(|(name, _)| *name).collect();
    let mut listed = Vec::new();
    for &(name, address) in &group {
        let name = Name::new(name).map_err(|error| Usage(format!("--group: {error}")))?;
        listed.push((name, address.to_owned()));
    }
    let own = names.iter().position(|name| *name == args.name);
    let own = own.ok_or_else(|| Usage(format!("{} is not in its group", args.name)))?;
    let mut builder = Node::builder(args.name.as_str()).listen(group[own].1);
    for (name, address) in routes {
        builder = builder.peer(name, address);
    }
    // The next two nodes on a ring: rumors take several hops, and survive one lost link.
    let neighbors = [1, 2].map(|distance| names[(own + distance) % names.len()]);
    let neighbors = neighbors.into_iter().filter(|name| *name != args.name);
    let gossip = Gossip::with_neighbors(neighbors);
    let (guests, incoming) = mpsc::channel(GUESTS);
    let mut builder =
        builder.group(Group::of(names).lease(args.lease)).gossip(gossip).guests(guests);
    if let Some(path) = args.record {
        builder = builder.record(path);
    }
    let (events, rumors) = (builder.events(), builder.subscribe_all());
    let node = builder.start().await?;
    let streams = (events, rumors, node.deliveries());
    let ready = Report::Ready { node: args.name, listen: node.listen_addr().to_string() };
    context.output.report(ready).await;
    let resting = watch::Sender::new(false);
    let options = Options { listed, ..Options::default() };
    let state = Arc::new(AgentState::new(&node, options, &context.shutdown));
    let mut tasks = JoinSet::new();
    tasks.spawn(serve(incoming, Arc::clone(&state), resting.subscribe()));
    let pace = if args.gently { GENTLE } else { BUSY };
    let keep = watch::Sender::new(false);
    let mut worker = Worker { node, context, dir: args.dir, pace, state, resting, keep, tasks };
    worker.run(streams, commands).await?;
    worker.resting.send_replace(true);
    worker.tasks.shutdown().await;
    // Leaving earlier would release a lock that a client still relies on.
    let released = worker.state.end_locks().await;
    anyhow::ensure!(released, "a command does not give its lock back");
    worker.context.output.hurry();
    worker.context.leave(&worker.node).await
}

/// Parses `NAME=HOST:PORT,…`.
fn parse_group(text: &str) -> Result<Vec<(&str, &str)>, Usage> {
    let entries: Option<Vec<_>> = text.split(',').map(|part| part.split_once('=')).collect();
    entries.ok_or_else(|| Usage(format!("{text:?} is not NAME=HOST:PORT,…")))
}

struct Worker {
    node: Node,
    context: Context,
    dir: PathBuf,
    pace: Pace,
    state: Arc<AgentState>,
    /// Whether all tasks should stop working.
    resting: watch::Sender<bool>,
    /// Whether the next holder at this node keeps the lock instead of releasing it.
    keep: watch::Sender<bool>,
    tasks: JoinSet<anyhow::Result<Totals>>,
}

impl Worker {
    async fn run(
        &mut self,
        (mut events, mut rumors, mut deliveries): (Events, Rumors, Deliveries),
        mut commands: impl AsyncFnMut() -> Option<String>,
    ) -> anyhow::Result<()> {
        let mut totals = Totals::default();
        loop {
            tokio::select! {
                () = self.context.shutdown.requested() => return Ok(()),
                command = commands() => match command {
                    Some(line) => self.on_command(&line).await?,
                    None => return Ok(()),
                },
                event = events.next() => self.on_event(event.context(STOPPED)?).await,
                rumor = rumors.next() => {
                    let rumor = rumor.context(STOPPED)?.context("too slow to receive rumors")?;
                    self.context.output.report(Report::Rumor(rumor.into())).await;
                }
                delivered = deliveries.next() => self.on_delivered(delivered.context(STOPPED)?).await?,
                Some(task) = self.tasks.join_next() => {
                    let part = task.context("a task of the node failed")??;
                    totals.grants += part.grants;
                    totals.rumors += part.rumors;
                    totals.messages += part.messages;
                    if self.tasks.is_empty() {
                        let Totals { grants, rumors, messages } = totals;
                        self.context.output.report(Report::Rested { grants, rumors, messages }).await;
                    }
                }
            }
        }
    }

    /// Starts to lock, to publish and to send.
    fn work(&mut self) -> anyhow::Result<()> {
        let socket = UnixDatagram::unbound().context("cannot create a socket")?;
        socket.connect(ledger(&self.dir)).context("cannot reach the demo")?;
        let resting = || self.resting.subscribe();
        let incrementer = Incrementer {
            node: self.node.clone(),
            counter: counter(&self.dir),
            ledger: socket,
            output: self.context.output.clone(),
            pace: self.pace,
            keep: self.keep.clone(),
        };
        self.tasks.spawn(incrementer.run(resting()));
        for kind in [Kind::Rumor, Kind::Message] {
            self.tasks.spawn(generate(self.node.clone(), kind, self.pace.rate, resting()));
        }
        Ok(())
    }

    async fn on_command(&mut self, line: &str) -> anyhow::Result<()> {
        match line.split_once(' ').unwrap_or((line, "")) {
            ("work", "") => self.work()?,
            ("keep", "") => _ = self.keep.send_replace(true),
            ("rest", "") => {
                self.keep.send_replace(false);
                self.resting.send_replace(true);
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
        self.state.note_delivered(delivered);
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
                let (number, members) = (installed.view.number, member_names(&installed.view));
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
}

/// Increments the counter under the lock.
struct Incrementer {
    node: Node,
    counter: PathBuf,
    ledger: UnixDatagram,
    output: Output,
    pace: Pace,
    keep: watch::Sender<bool>,
}

impl Incrementer {
    async fn run(self, mut resting: watch::Receiver<bool>) -> anyhow::Result<Totals> {
        // Only the times of the generator are used.
        let mut pace = Generator::new(Some(1.0 / self.pace.think.as_secs_f64()));
        let mut grants = 0;
        while !*resting.borrow() {
            let guard = tokio::select! {
                guard = self.node.lock(LockName::default_lock()) => guard?,
                _ = resting.wait_for(|resting| *resting) => break,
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
            grants += 1;
            tokio::select! {
                _ = pace.next() => {}
                _ = resting.wait_for(|resting| *resting) => break,
            }
        }
        Ok(Totals { grants, ..Totals::default() })
    }

    /// Reads the counter, waits and writes it, which is correct only under a lock. Does not write
    /// if the lock is lost meanwhile.
    async fn increment(&self, guard: &Guard) -> anyhow::Result<Option<u64>> {
        let fence = guard.fence();
        let before = std::fs::read_to_string(&self.counter).context("cannot read the counter")?;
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
            self.output.report(Report::Violation { what }).await;
            return Ok(Some(0));
        };
        if last >= fence {
            let what =
                format!("the fence {fence} is not above {last}, which wrote the counter before");
            self.output.report(Report::Violation { what }).await;
        }
        // Replaces the file atomically, because this process may be killed at any moment.
        let new = self.counter.with_extension(self.node.name().as_str());
        std::fs::write(&new, format!("{} {fence}", value + 1))
            .and_then(|()| std::fs::rename(&new, &self.counter))
            .context("cannot write the counter")?;
        Ok(Some(value + 1))
    }

    /// Reports a grant or release to the demo.
    async fn log(&self, entry: String) -> anyhow::Result<()> {
        let line = format!("{} {entry}", self.node.name());
        self.ledger.send(line.as_bytes()).await.context("the demo has ended")?;
        Ok(())
    }
}

/// Parses the counter and the fence under which it was written.
pub(super) fn parse_counter(text: &str) -> Option<(u64, u64)> {
    let (value, fence) = text.split_once(' ')?;
    Some((value.parse().ok()?, fence.parse().ok()?))
}

/// Serves the dashboard and commands. Their messages count as the work of this node.
async fn serve(
    incoming: mpsc::Receiver<Guest>,
    state: Arc<AgentState>,
    mut resting: watch::Receiver<bool>,
) -> anyhow::Result<Totals> {
    let end = async {
        // An error means that the node leaves without resting.
        let _ = resting.wait_for(|resting| *resting).await;
        state.end_locks().await;
        state.close();
    };
    tokio::join!(state.serve(incoming), end);
    let (rumors, messages) = state.message_counts();
    Ok(Totals { grants: 0, rumors, messages })
}

#[derive(Clone, Copy)]
enum Kind {
    Rumor,
    Message,
}

/// Publishes rumors or sends ordered messages at random times, until the node rests.
async fn generate(
    node: Node,
    kind: Kind,
    rate: f64,
    mut resting: watch::Receiver<bool>,
) -> anyhow::Result<Totals> {
    let (mut generator, mut totals) = (Generator::new(Some(rate)), Totals::default());
    loop {
        let text = tokio::select! {
            text = generator.next() => text,
            _ = resting.wait_for(|resting| *resting) => return Ok(totals),
        };
        match kind {
            Kind::Rumor => {
                node.publish(Topic::default(), text).await?;
                totals.rumors += 1;
            }
            Kind::Message => {
                node.multicast().submit(text).await?;
                totals.messages += 1;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_and_counters_are_parsed() {
        let group = parse_group("n1=127.0.0.1:1,n2=[::1]:2").unwrap();
        assert_eq!(group, [("n1", "127.0.0.1:1"), ("n2", "[::1]:2")]);
        assert!(parse_group("n1").is_err());
        assert_eq!(parse_counter("3 17"), Some((3, 17)));
        for text in ["", "3", "3 x", "x 3"] {
            assert_eq!(parse_counter(text), None);
        }
    }
}
