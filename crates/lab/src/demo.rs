//! `roundelay demo`: starts real agents on loopback that use a contended lock, rumors and
//! ordered messages, and checks all guarantees while they run.

mod check;
mod children;
mod grid;
mod network;
pub mod node;
mod report;
mod tour;

use crate::{args::demo::Demo, machine, node_name, web};
use anyhow::{Context, anyhow, bail};
use check::{Grants, Order, Rumors};
use children::{Children, Event};
use futures_util::future::OptionFuture;
use report::DemoReport;
use roundelay_program::{
    Shutdown, Usage,
    output::{Output, QuorumState},
};
use std::{
    collections::BTreeSet, fs, ops::ControlFlow, path::Path, process::ExitCode, time::Duration,
};
use tokio::{
    net::UnixDatagram,
    time::{Instant, MissedTickBehavior, interval, sleep_until},
};

/// The default duration without a terminal.
const BATCH_DURATION: Duration = Duration::from_secs(10);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);
/// The time limit for the processes to form a group.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// The time limit for the last rumors and messages.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(20);
/// The shorter limit after an early end, when missing messages are not a violation.
const EARLY_SETTLE_TIMEOUT: Duration = Duration::from_secs(2);
/// Another process may take a free port first, so the start is repeated.
const START_ATTEMPTS: usize = 3;
/// Maximum number of violations to print.
const SHOWN_MAX: u64 = 100;

/// Runs the demo. The exit code tells whether all guarantees held.
pub async fn run(
    args: Demo,
    output: Output,
    shutdown: Shutdown,
    at_terminal: bool,
) -> anyhow::Result<ExitCode> {
    if let Some(dir) = &args.record {
        prepare_recordings(dir)?;
    }
    if args.tour && args.nodes < tour::NODES_MIN {
        let text = format!("--tour needs at least {} agents; raise --nodes", tour::NODES_MIN);
        return Err(Usage(text).into());
    }
    let scratch = machine::temp_dir("demo")?;
    let dir = scratch.path();
    let ledger = UnixDatagram::bind(node::ledger(dir)).context("cannot create a socket")?;
    fs::write(node::counter(dir), "0 0").context("cannot write the counter")?;
    let limit = args.duration.or((!at_terminal && !args.tour).then_some(BATCH_DURATION));
    // A user with an open dashboard wants to follow the events.
    let gently = args.open || args.tour || limit.is_none();
    let Some(children) = start(&args, gently, dir, &output, &shutdown).await? else {
        return Ok(ExitCode::SUCCESS);
    };
    // Every node serves the dashboard.
    let page = format!("http://{}/#ring", children.addresses[0]);
    output.note(format!("open in a browser: {page}")).await;
    web::note_limitation(&output).await;
    if args.open
        && let Err(why) = web::open(&page)
    {
        output.stderr_line(why).await;
    }
    let count = children.addresses.len();
    let list: Vec<_> =
        (0..count).map(|at| format!("{} {}", node_name(at), children.addresses[at])).collect();
    output.note(format!("{count} agents: {}", list.join(", "))).await;
    let view = (0..count).map(node_name).collect();
    let mut demo = Supervisor {
        rumors: Rumors::new(count),
        order: Order::new(count),
        grants: Grants::default(),
        nodes: vec![NodeState { view, lost_quorum: false, totals: None }; count],
        notes: tour::Notes::default(),
        violations: 0,
        ledger,
        children,
        output,
        since: Instant::now(),
    };
    let early = demo.work(&args, limit, at_terminal, &shutdown).await?;
    demo.settle(early).await;
    for violation in demo.children.leave().await {
        demo.violation(violation).await;
    }
    demo.finish(early, dir).await
}

/// Creates the directory of `--record`. Refuses recordings of an earlier run, which would seem to
/// belong to this one.
fn prepare_recordings(dir: &Path) -> Result<(), Usage> {
    let failed = |error| Usage(format!("--record: cannot create {}: {error}", dir.display()));
    fs::create_dir_all(dir).map_err(failed)?;
    let paths = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut recordings = paths.filter(|path| path.extension().is_some_and(|it| it == "rec"));
    recordings.try_for_each(|path| roundelay_program::node::check_recording(&path))
}

/// Starts the processes and waits until they form a group. Returns `None` after an early end.
async fn start(
    args: &Demo,
    gently: bool,
    dir: &Path,
    output: &Output,
    shutdown: &Shutdown,
) -> anyhow::Result<Option<Children>> {
    for attempt in 1.. {
        let mut children = Children::start(args, dir, gently)?;
        let started = tokio::select! {
            started = children.wait_for_group() => started,
            () = shutdown.requested() => {
                children.leave().await;
                return Ok(None);
            }
            () = tokio::time::sleep(START_TIMEOUT) => Err(anyhow!("they did not form a group in time")),
        };
        let Err(reason) = started else { return Ok(Some(children)) };
        children.leave().await;
        if attempt == START_ATTEMPTS {
            bail!("cannot start the agents: {reason}");
        }
        output.stderr_line(format!("starting again with other ports: {reason}")).await;
    }
    unreachable!("the last attempt returns")
}

/// A running demo.
struct Supervisor {
    children: Children,
    ledger: UnixDatagram,
    output: Output,
    grants: Grants,
    rumors: Rumors,
    order: Order,
    nodes: Vec<NodeState>,
    notes: tour::Notes,
    violations: u64,
    since: Instant,
}

/// The latest reports of a node.
#[derive(Clone)]
struct NodeState {
    view: BTreeSet<String>,
    lost_quorum: bool,
    /// The numbers of rumors and messages that the node has sent, once it has stopped working.
    totals: Option<(u64, u64)>,
}

/// The result of waiting for a condition.
enum Ended {
    Reached,
    TimeOver,
    /// The user ended the demo, or a node exited.
    Early,
}

impl Supervisor {
    /// Lets the nodes work for a while. Returns whether that ended early.
    async fn work(
        &mut self,
        args: &Demo,
        limit: Option<Duration>,
        at_terminal: bool,
        shutdown: &Shutdown,
    ) -> anyhow::Result<bool> {
        self.children.command_all("work").await;
        self.since = Instant::now();
        let end = limit.and_then(|limit| self.since.checked_add(limit));
        if args.tour {
            let interactive = at_terminal && limit.is_none();
            if tour::run(self, end, shutdown, interactive, args.open).await? {
                return Ok(true);
            }
            if !at_terminal && limit.is_none() {
                return Ok(false);
            }
            let text = "\nEnd of the tour. The group keeps running; press Ctrl-C to stop it.";
            self.output.note(text).await;
        }

        // Lines of progress would push the end of the tour off the screen.
        let shows_progress = !args.tour || !self.output.is_human();
        let mut progress = interval(PROGRESS_INTERVAL);
        progress.set_missed_tick_behavior(MissedTickBehavior::Delay);
        progress.tick().await;
        loop {
            tokio::select! {
                ended = self.watch(|_| false, end, shutdown) => return Ok(matches!(ended?, Ended::Early)),
                _ = progress.tick(), if shows_progress => self.progress().await,
            }
        }
    }

    /// Checks all events until a condition holds.
    async fn watch(
        &mut self,
        reached: impl Fn(&Self) -> bool,
        end: Option<Instant>,
        shutdown: &Shutdown,
    ) -> anyhow::Result<Ended> {
        while !reached(self) {
            tokio::select! {
                seen = self.observe() => if seen?.is_break() { return Ok(Ended::Early) },
                () = shutdown.requested() => return Ok(Ended::Early),
                Some(()) = OptionFuture::from(end.map(sleep_until)) => return Ok(Ended::TimeOver),
            }
        }
        Ok(Ended::Reached)
    }

    /// Whether these nodes, and no others, form a view.
    fn have_view(&self, nodes: &BTreeSet<usize>) -> bool {
        let names = nodes.iter().map(|node| node_name(*node)).collect();
        nodes.iter().all(|node| self.nodes[*node].view == names)
    }

    /// Whether these nodes have delivered all messages up to `position`.
    fn have_delivered(&self, nodes: &BTreeSet<usize>, position: u64) -> bool {
        nodes.iter().all(|node| self.order.at(*node) >= position)
    }

    /// Stops the workload and waits for the last rumors and messages.
    async fn settle(&mut self, early: bool) {
        // A node that the tour has cut off could not leave its group.
        if let Some(network) = &self.children.network {
            network.isolate(BTreeSet::new());
        }

        self.children.command_all("rest").await;
        let timeout = if early { EARLY_SETTLE_TIMEOUT } else { SETTLE_TIMEOUT };
        // No signal ends this wait. After an error, the final check reports what is missing.
        let end = Some(Instant::now() + timeout);
        let _ = self.watch(Self::is_settled, end, &Shutdown::new()).await;
        // A node rests after its last release, so all grants have been reported.
        self.read_ledger().await;
    }

    /// Reads the grants and releases that were already reported.
    async fn read_ledger(&mut self) {
        let mut line = [0; 256];
        while let Ok(length) = self.ledger.try_recv(&mut line) {
            self.on_ledger(&line[..length]).await;
        }
    }

    /// The nodes that were not killed and are still working.
    fn working(&self) -> impl Iterator<Item = usize> {
        let is_working =
            |node: &usize| self.nodes[*node].totals.is_none() && !self.children.is_killed(*node);
        (0..self.nodes.len()).filter(is_working)
    }

    fn is_settled(&self) -> bool {
        self.working().next().is_none() && self.missing().is_empty()
    }

    /// Lists rumors and messages that have not reached all nodes.
    fn missing(&self) -> Vec<String> {
        let mut totals: Vec<_> = self.nodes.iter().map(|node| node.totals).collect();
        self.working().for_each(|node| totals[node] = Some((0, 0)));
        let (published, sent): (Vec<_>, Vec<_>) = totals.into_iter().map(Option::unzip).unzip();
        let mut missing = self.rumors.finish(&published);
        missing.extend(self.order.finish(&sent));
        missing
    }

    /// Waits for the next event and checks it. The exit of a node ends the demo.
    async fn observe(&mut self) -> anyhow::Result<ControlFlow<()>> {
        let mut line = [0; 256];
        tokio::select! {
            length = self.ledger.recv(&mut line) => {
                let length = length.context("cannot read the ledger")?;
                self.on_ledger(&line[..length]).await;
            }
            (node, event) = self.children.next() => match event {
                Some(event) => self.on_event(node, event).await,
                None => return Ok(self.on_exit(node).await),
            },
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Checks a reported grant or release.
    async fn on_ledger(&mut self, line: &[u8]) {
        let text = String::from_utf8_lossy(line);
        let words: Vec<&str> = text.split(' ').collect();
        let number = |at: usize| words.get(at).and_then(|word| word.parse::<u64>().ok());
        let check = match (words.get(1), number(2), number(3)) {
            (Some(&"acquired"), Some(fence), None) => {
                let check = self.grants.acquired(words[0], fence);
                self.show_checked(DemoReport::Granted { node: words[0].into(), fence }).await;
                check
            }
            (Some(&"keeps"), Some(fence), None) => self.grants.keeps(words[0], fence),
            (Some(&"lost"), Some(fence), None) => self.grants.lost(words[0], fence),
            (Some(&"released"), Some(fence), Some(value)) => {
                self.grants.released(words[0], fence, value)
            }
            _ => Err(anyhow!("the ledger has an invalid line: {text:?}")),
        };
        if let Err(what) = check {
            self.violation(what).await;
        }
    }

    async fn on_event(&mut self, node: usize, event: Event) {
        let mut check = Ok(());
        match event {
            Event::Rumor { origin, sequence, hops, text } => {
                check = self.rumors.received(node, &origin, sequence, hops, &text);
                self.show_checked(DemoReport::Heard { node: node_name(node), text, hops }).await;
            }
            Event::Delivered { position, sender, sequence, text } => {
                check = self.order.delivered(node, position, &sender, sequence, &text);
                self.notes.on_delivery(position, &sender, &text);
                let node = node_name(node);
                self.show_checked(DemoReport::Ordered { node, position, sender, text }).await;
            }
            Event::Next { chapter } => self.notes.chapter_read = chapter,
            Event::Violation { what } => check = Err(anyhow!(what)),
            // A node that fails also exits, which is a violation.
            Event::Error { message } => {
                self.output.stderr_line(format!("{}: {message}", node_name(node))).await;
            }
            Event::Rested { rumors, messages } => {
                self.nodes[node].totals = Some((rumors, messages));
            }
            Event::View { members } => self.nodes[node].view = members.into_iter().collect(),
            Event::Quorum { state } => self.nodes[node].lost_quorum = state == QuorumState::Lost,
            // A suspicion violates no guarantee. The tour explains those that it causes.
            Event::Peer { name, state } if state != "up" && self.children.network.is_none() => {
                self.output.note(format!("{} reports {name} as {state}", node_name(node))).await;
            }
            Event::Peer { .. } | Event::Other => {}
        }
        if let Err(what) = check {
            self.violation(what).await;
        }
    }

    /// Lets programs compare the pictures of a tour with the facts that it has checked.
    async fn show_checked(&self, fact: DemoReport) {
        if self.children.network.is_some() && !self.output.is_human() {
            self.output.report(fact).await;
        }
    }

    async fn on_exit(&mut self, node: usize) -> ControlFlow<()> {
        if !self.children.is_killed(node) {
            self.violation(format!("the process of {} ended by itself", node_name(node))).await;
            return ControlFlow::Break(());
        }
        // The node has exited, so all its ledger entries can be read.
        self.read_ledger().await;
        self.grants.killed(&node_name(node));
        self.rumors.killed(node);
        self.order.killed(node);
        ControlFlow::Continue(())
    }

    /// Counts a violation, and prints it unless there were too many.
    async fn violation(&mut self, what: impl ToString) {
        self.violations += 1;
        if self.violations <= SHOWN_MAX {
            self.output.report(DemoReport::Violation { what: what.to_string() }).await;
        }
    }

    async fn progress(&mut self) {
        let seconds = self.since.elapsed().as_secs();
        let violations = self.violations;
        let [grants, rumors, messages] = self.counts();
        let report = DemoReport::Progress { seconds, grants, rumors, messages, violations };
        self.output.report(report).await;
    }

    fn counts(&self) -> [u64; 3] {
        [self.grants.count, self.rumors.count(), self.order.count()]
    }

    /// Runs the final checks and prints the summary.
    async fn finish(mut self, early: bool, scratch: &Path) -> anyhow::Result<ExitCode> {
        // After an early end, missing messages are not a violation.
        if !early || self.is_settled() {
            let mut missing = self.missing();
            let counter = fs::read_to_string(node::counter(scratch)).unwrap_or_default();
            match node::parse_counter(&counter) {
                Some((value, _)) => {
                    missing.extend(self.grants.finish(value).err().map(|it| it.to_string()));
                }
                None => missing.push(format!("the counter file is damaged: {counter:?}")),
            }
            let late =
                self.working().map(|node| format!("{} did not finish in time", node_name(node)));
            missing.extend(late);
            for what in missing {
                self.violation(what).await;
            }
        }
        let nodes = self.nodes.len();
        let violations = self.violations;
        let [grants, rumors, messages] = self.counts();
        self.output
            .report(DemoReport::Summary { nodes, grants, rumors, messages, violations })
            .await;
        Ok(if self.violations == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }
}
