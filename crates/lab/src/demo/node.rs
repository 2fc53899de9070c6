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
    Node, Rumors, Topic,
    core::{bootstrap, id::NameError},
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

/// The socket on which the demo learns of grants and releases in their actual order.
pub(super) fn ledger(dir: &Path) -> PathBuf {
    dir.join("ledger")
}

/// The file that the lock protects. It contains a counter and the fence of the last writer.
pub(super) fn counter(dir: &Path) -> PathBuf {
    dir.join("counter")
}

/// The work that a node has done.
#[derive(Clone, Copy, Debug, Default)]
struct Done {
    grants: u64,
    rumors: u64,
    messages: u64,
}

/// Runs the node. `commands` yields the lines of its input. The end of the input stops the node.
pub async fn run(
    args: DemoNode,
    context: Context,
    commands: impl AsyncFnMut() -> Option<String>,
) -> anyhow::Result<()> {
    let book = parse_group(&args.group)?;
    let reach = args.reach.as_deref().map_or(Ok(book.clone()), parse_group)?;
    let names: Vec<&str> = book.iter().map(|(name, _)| *name).collect();
    let listed: Result<Vec<_>, _> =
        book.iter().map(|(name, address)| Ok((Name::new(name)?, (*address).to_owned()))).collect();
    let listed = listed.map_err(|error: NameError| Usage(format!("--group: {error}")))?;
    let own = names.iter().position(|name| *name == args.name);
    let own = own.ok_or_else(|| Usage(format!("{} is not in its group", args.name)))?;
    let mut builder = Node::builder(args.name.as_str()).listen(book[own].1);
    for (name, address) in &reach {
        builder = builder.peer(*name, *address);
    }
    // The next two nodes on a ring: rumors take several hops, and one lost link disconnects no
    // node.
    let neighbors = [1, 2].map(|distance| names[(own + distance) % names.len()]);
    let neighbors = neighbors.into_iter().filter(|name| *name != args.name);
    let gossip = Gossip::with_neighbors(neighbors);
    let (guests, callers) = mpsc::channel(GUESTS);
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
    let (rest, resting) = watch::channel(false);
    let options = Options { listed, ..Options::default() };
    let state = Arc::new(AgentState::new(&node, options, &context.shutdown));
    let mut tasks = JoinSet::new();
    tasks.spawn(serve(callers, Arc::clone(&state), resting));
    let pace = if args.gently { GENTLE } else { BUSY };
    let keep = watch::Sender::new(false);
    let mut worker = Worker { node, context, dir: args.dir, pace, state, rest, keep, tasks };
    worker.run(streams, commands).await?;
    worker.rest.send_replace(true);
    worker.tasks.shutdown().await;
    // Leaving earlier would release a lock that a client still relies on.
    let given_back = worker.state.end_locks().await;
    anyhow::ensure!(given_back, "a command does not give its lock back");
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
    rest: watch::Sender<bool>,
    /// Whether the lock is kept.
    keep: watch::Sender<bool>,
    tasks: JoinSet<anyhow::Result<Done>>,
}

impl Worker {
    async fn run(
        &mut self,
        (mut events, mut rumors, mut deliveries): (Events, Rumors, Deliveries),
        mut commands: impl AsyncFnMut() -> Option<String>,
    ) -> anyhow::Result<()> {
        let mut done = Done::default();
        let shutdown = self.context.shutdown.clone();
        loop {
            tokio::select! {
                () = shutdown.requested() => return Ok(()),
                command = commands() => match command {
                    Some(line) => match line.as_str() {
                        "work" => self.work()?,
                        "keep" => {
                            self.keep.send_replace(true);
                        }
                        "rest" => {
                            self.keep.send_replace(false);
                            self.rest.send_replace(true);
                        }
                        other => self.on_text(other).await?,
                    },
                    None => return Ok(()),
                },
                event = events.next() => match event {
                    Some(event) => show_event(event, &self.state, &self.context.output).await,
                    None => anyhow::bail!("the node stopped unexpectedly"),
                },
                rumor = rumors.next() => {
                    let rumor = rumor.context("the node stopped unexpectedly")?;
                    let rumor = rumor.context("too slow to receive rumors")?.into();
                    self.context.output.report(Report::Rumor(rumor)).await;
                }
                delivery = deliveries.next() => match delivery {
                    Some(Delivered::Message(delivery)) => {
                        self.show_delivery(&delivery).await;
                        self.state.note_delivered(Delivered::Message(delivery));
                    }
                    Some(view @ Delivered::View(_)) => drop(self.state.note_delivered(view)),
                    // These occur only with snapshots.
                    Some(Delivered::Restored { .. } | Delivered::Snapshot(_)) => {}
                    Some(Delivered::Missed { from, to }) => {
                        anyhow::bail!("messages {from} to {to} were missed");
                    }
                    None => anyhow::bail!("the node stopped unexpectedly"),
                },
                Some(task) = self.tasks.join_next() => {
                    let part = task.context("a task of the node failed")??;
                    done.grants += part.grants;
                    done.rumors += part.rumors;
                    done.messages += part.messages;
                    if self.tasks.is_empty() {
                        let Done { grants, rumors, messages } = done;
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
        let rest = || self.rest.subscribe();
        let counting = Counting {
            node: self.node.clone(),
            counter: counter(&self.dir),
            ledger: socket,
            output: self.context.output.clone(),
            pace: self.pace,
            keep: self.keep.clone(),
        };
        self.tasks.spawn(counting.run(rest()));
        self.tasks.spawn(publish(self.node.clone(), self.pace.rate, rest()));
        self.tasks.spawn(send(self.node.clone(), self.pace.rate, rest()));
        Ok(())
    }

    /// Executes a command that sends a text.
    async fn on_text(&self, line: &str) -> anyhow::Result<()> {
        match line.split_once(' ') {
            Some(("send", text)) => self.state.submit(text.to_owned().into()).await?,
            Some(("story", story)) => self.state.tell(serde_json::from_str(story)?),
            _ => anyhow::bail!("unknown command {line:?}"),
        }
        Ok(())
    }

    async fn show_delivery(&self, delivery: &Delivery) {
        let message = Message {
            position: delivery.position,
            time: delivery.time,
            sender: self.node.name_of(delivery.sender),
            sequence: delivery.sequence,
            text: String::from_utf8_lossy(&delivery.payload).into_owned(),
        };
        self.context.output.report(Report::Delivered(message)).await;
    }
}

async fn show_event(event: Event, state: &AgentState, output: &Output) {
    match event {
        Event::Peer { name, state, .. } => {
            output.report(Report::Peer { name, state: state.into() }).await;
        }
        Event::Quorum { regained } => {
            let state = if regained { QuorumState::Regained } else { QuorumState::Lost };
            output.report(Report::Quorum { state, unheard: Vec::new(), force: "" }).await;
        }
        Event::View(installed) => {
            state.note_view(&installed.view);
            let (members, shown) = (member_names(&installed.view), String::new());
            output.report(Report::View { number: installed.view.number, members, shown }).await;
        }
        Event::Founding(bootstrap::Event::Refused(error)) => {
            output.error(format!("cannot start the group: {error:?}")).await;
        }
        Event::RecordingEnded(why) => output.aside(why).await,
        _ => {}
    }
}

/// Increments the counter under the lock.
struct Counting {
    node: Node,
    counter: PathBuf,
    ledger: UnixDatagram,
    output: Output,
    pace: Pace,
    keep: watch::Sender<bool>,
}

impl Counting {
    async fn run(self, mut rest: watch::Receiver<bool>) -> anyhow::Result<Done> {
        // Only the times of the generator are used.
        let mut pace = Generator::new(Some(1.0 / self.pace.think.as_secs_f64()));
        let mut grants = 0;
        while !*rest.borrow() {
            let guard = tokio::select! {
                guard = self.node.lock(LockName::default_lock()) => guard?,
                _ = rest.wait_for(|rest| *rest) => break,
            };
            let fence = guard.fence();
            self.note(&format!("{} acquired {fence}", self.node.name())).await?;
            match self.increment(&guard).await? {
                Some(value) => {
                    self.note(&format!("{} released {fence} {value}", self.node.name())).await?;
                    guard.release().await;
                }
                None => self.note(&format!("{} lost {fence}", self.node.name())).await?,
            }
            grants += 1;
            tokio::select! {
                _ = pace.next() => {}
                _ = rest.wait_for(|rest| *rest) => break,
            }
        }
        Ok(Done { grants, ..Done::default() })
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
            self.note(&format!("{} keeps {fence}", self.node.name())).await?;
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
            self.broken(what).await;
            return Ok(Some(0));
        };
        if last >= fence {
            let what =
                format!("the fence {fence} is not above {last}, which wrote the counter before");
            self.broken(what).await;
        }
        // Replaces the file atomically, because this process may be killed at any moment.
        let new = self.counter.with_extension(self.node.name().as_str());
        std::fs::write(&new, format!("{} {fence}", value + 1))
            .and_then(|()| std::fs::rename(&new, &self.counter))
            .context("cannot write the counter")?;
        Ok(Some(value + 1))
    }

    async fn broken(&self, what: String) {
        self.output.report(Report::Violation { what }).await;
    }

    /// Reports a grant or release to the demo.
    async fn note(&self, text: &str) -> anyhow::Result<()> {
        self.ledger.send(text.as_bytes()).await.context("the demo has ended")?;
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
    callers: mpsc::Receiver<Guest>,
    state: Arc<AgentState>,
    mut rest: watch::Receiver<bool>,
) -> anyhow::Result<Done> {
    let end = async {
        // An error means that the node leaves without resting.
        let _ = rest.wait_for(|rest| *rest).await;
        state.end_locks().await;
        state.close();
    };
    tokio::join!(state.serve(callers), end);
    let (rumors, messages) = state.message_counts();
    Ok(Done { grants: 0, rumors, messages })
}

/// Publishes rumors.
async fn publish(node: Node, rate: f64, mut rest: watch::Receiver<bool>) -> anyhow::Result<Done> {
    let mut generator = Generator::new(Some(rate));
    let mut rumors = 0;
    loop {
        let text = tokio::select! {
            text = generator.next() => text,
            _ = rest.wait_for(|rest| *rest) => return Ok(Done { rumors, ..Done::default() }),
        };
        node.publish(Topic::default(), text).await?;
        rumors += 1;
    }
}

/// Sends totally ordered messages.
async fn send(node: Node, rate: f64, mut rest: watch::Receiver<bool>) -> anyhow::Result<Done> {
    let mut generator = Generator::new(Some(rate));
    let mut messages = 0;
    loop {
        let text = tokio::select! {
            text = generator.next() => text,
            _ = rest.wait_for(|rest| *rest) => return Ok(Done { messages, ..Done::default() }),
        };
        node.multicast().submit(text).await?;
        messages += 1;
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
