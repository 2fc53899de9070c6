//! `roundelay demo`: starts real processes on loopback that use a contended lock, rumors and
//! ordered messages, and checks all guarantees while they run.

mod check;
mod children;
mod network;
pub mod node;
mod tour;

use crate::{
    args::demo::Demo,
    dashboard,
    failure::Usage,
    output::{Output, QuorumState, Report},
    shutdown::Shutdown,
};
use anyhow::{Context, bail};
use check::{Check, Grants, Order, Rumors};
use children::{Children, Event, NodeEvent};
use network::Network;
use std::{
    collections::BTreeSet,
    hash::{BuildHasher, RandomState},
    io,
    ops::ControlFlow,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
    process::ExitCode,
    time::Duration,
};
use tokio::{
    net::UnixDatagram,
    time::{Instant, MissedTickBehavior, interval, sleep_until},
};

/// The duration of the demo where nobody watches.
const UNWATCHED: Duration = Duration::from_secs(10);
/// The interval between progress reports.
const PROGRESS: Duration = Duration::from_secs(2);
/// The time limit for the processes to form a group.
const BEGIN: Duration = Duration::from_secs(30);
/// The time limit for the last rumors and messages.
const SETTLE: Duration = Duration::from_secs(20);
/// The same limit after an early end. What is missing then is not a violation.
const SETTLE_EARLY: Duration = Duration::from_secs(2);
/// Another process may take a free port first, so the start is repeated.
const ATTEMPTS: usize = 3;
/// The most violations that are printed.
const SHOWN_MAX: u64 = 100;

/// Runs the demo. The exit code tells whether all guarantees held.
pub async fn run(
    args: Demo,
    output: Output,
    shutdown: Shutdown,
    watched: bool,
) -> anyhow::Result<ExitCode> {
    if let Some(dir) = &args.record {
        let made = std::fs::create_dir_all(dir);
        made.map_err(|error| Usage(format!("--record: cannot create {}: {error}", dir.display())))?;
        for entry in std::fs::read_dir(dir).into_iter().flatten().flatten() {
            // Recordings of an earlier run would seem to belong to this one.
            if entry.path().extension().is_some_and(|extension| extension == "rec") {
                crate::program::check_recording(&entry.path())?;
            }
        }
    }
    if args.tour && args.nodes < tour::NODES_MIN {
        let text = format!("--tour needs at least {} processes; raise --nodes", tour::NODES_MIN);
        return Err(Usage(text).into());
    }
    let scratch = Scratch::new()?;
    let ledger =
        UnixDatagram::bind(node::ledger(scratch.path())).context("cannot create a socket")?;
    std::fs::write(node::counter(scratch.path()), "0 0").context("cannot write the counter")?;
    let limit = args.duration.or((!watched && !args.tour).then_some(UNWATCHED));
    // A user with an open dashboard wants to follow the events.
    let gently = args.open || args.tour || limit.is_none();
    let Some(children) = begin(&args, gently, &scratch, &output, &shutdown).await? else {
        return Ok(ExitCode::SUCCESS);
    };
    let page = children.page();
    output.note(format!("open in a browser: {page}")).await;
    if args.open
        && let Err(why) = dashboard::open(&page)
    {
        output.aside(why).await;
    }
    let names = children.names();
    output.note(format!("{} processes: {}", names.len(), children.addresses().join(", "))).await;
    let mut demo = Supervisor {
        rumors: Rumors::new(&names),
        order: Order::new(&names),
        grants: Grants::default(),
        rested: vec![None; names.len()],
        views: vec![names.iter().cloned().collect(); names.len()],
        alone: vec![false; names.len()],
        asked: (0, BTreeSet::new()),
        violations: 0,
        ledger,
        children,
        output,
        since: Instant::now(),
    };
    let early = demo.work(&args, limit, watched, &shutdown).await?;
    demo.settle(early).await;
    for violation in demo.children.leave().await {
        demo.violation(violation).await;
    }
    demo.finish(early, scratch.path()).await
}

/// Starts the processes and waits until they form a group. Returns `None` after an early end.
async fn begin(
    args: &Demo,
    gently: bool,
    scratch: &Scratch,
    output: &Output,
    shutdown: &Shutdown,
) -> anyhow::Result<Option<Children>> {
    for attempt in 1.. {
        let mut children = Children::start(args, scratch.path(), gently)?;
        let begun = tokio::select! {
            begun = children.installed() => begun,
            () = shutdown.requested() => {
                children.leave().await;
                return Ok(None);
            }
            () = tokio::time::sleep(BEGIN) => Err("they did not form a group in time".into()),
        };
        match begun {
            Ok(()) => return Ok(Some(children)),
            Err(reason) => {
                children.leave().await;
                if attempt == ATTEMPTS {
                    bail!("cannot start the processes: {reason}");
                }
                output.aside(format!("starting again with other ports: {reason}")).await;
            }
        }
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
    /// The total numbers of rumors and messages of each node that has stopped working.
    rested: Vec<Option<(u64, u64)>>,
    /// The last view of each node, and the nodes that are disconnected from the majority.
    views: Vec<BTreeSet<String>>,
    alone: Vec<bool>,
    /// The position of the question that the tour lets a node send, and the nodes that have
    /// delivered it.
    asked: (u64, BTreeSet<usize>),
    violations: u64,
    since: Instant,
}

/// The result of waiting for a condition.
enum Ended {
    /// The condition holds.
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
        watched: bool,
        shutdown: &Shutdown,
    ) -> anyhow::Result<bool> {
        self.children.command_all("work").await;
        self.since = Instant::now();
        let end = limit.and_then(|limit| self.since.checked_add(limit));
        if args.tour {
            let asks = watched && limit.is_none();
            if tour::run(self, end, shutdown, asks).await? {
                return Ok(true);
            }
            if !watched && limit.is_none() {
                return Ok(false);
            }
            self.output
                .note("\nEnd of the tour. The group keeps running; press Ctrl-C to stop it.")
                .await;
        }
        let mut progress = interval(PROGRESS);
        progress.set_missed_tick_behavior(MissedTickBehavior::Delay);
        progress.tick().await;
        loop {
            tokio::select! {
                ended = self.watch(|_| false, end, shutdown) => return Ok(matches!(ended?, Ended::Early)),
                _ = progress.tick() => self.progress().await,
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
                () = until(end) => return Ok(Ended::TimeOver),
            }
        }
        Ok(Ended::Reached)
    }

    /// Whether these nodes, and no others, form a view.
    fn are_a_view(&self, nodes: &BTreeSet<usize>) -> bool {
        let names = nodes.iter().map(|node| self.children.name(*node).to_owned()).collect();
        nodes.iter().all(|node| self.views[*node] == names)
    }

    /// The network of a tour.
    fn network(&self) -> &Network {
        self.children.network.as_ref().expect("a tour has one")
    }

    /// Lets the nodes rest and waits for the last rumors and messages.
    async fn settle(&mut self, early: bool) {
        self.children.command_all("rest").await;
        let patience = if early { SETTLE_EARLY } else { SETTLE };
        let end = Instant::now() + patience;
        while !self.is_settled() {
            tokio::select! {
                seen = self.observe() => if !matches!(seen, Ok(ControlFlow::Continue(()))) { break },
                () = sleep_until(end) => break,
            }
        }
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

    fn is_settled(&self) -> bool {
        let rests = |node: usize| self.rested[node].is_some() || self.children.is_killed(node);
        (0..self.rested.len()).all(rests) && self.missing().is_empty()
    }

    /// Lists rumors and messages that have not reached all nodes.
    fn missing(&self) -> Vec<String> {
        let done = |node: usize| match self.rested[node] {
            None if !self.children.is_killed(node) => Some((0, 0)),
            done => done,
        };
        let (published, sent): (Vec<_>, Vec<_>) =
            (0..self.rested.len()).map(|node| done(node).unzip()).unzip();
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
            event = self.children.next() => return Ok(self.on_event(event).await),
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Checks a reported grant or release.
    async fn on_ledger(&mut self, line: &[u8]) {
        let text = String::from_utf8_lossy(line).into_owned();
        let words: Vec<&str> = text.split(' ').collect();
        let number = |at: usize| words.get(at).and_then(|word| word.parse::<u64>().ok());
        let check = match (words.get(1), number(2), number(3)) {
            (Some(&"acquired"), Some(fence), None) => self.grants.acquired(words[0], fence),
            (Some(&"keeps"), Some(fence), None) => self.grants.keeps(words[0], fence),
            (Some(&"lost"), Some(fence), None) => self.grants.lost(words[0], fence),
            (Some(&"released"), Some(fence), Some(value)) => {
                self.grants.released(words[0], fence, value)
            }
            _ => Err(format!("the ledger has an invalid line: {text:?}")),
        };
        self.check(check).await;
    }

    async fn on_event(&mut self, NodeEvent { node, event }: NodeEvent) -> ControlFlow<()> {
        let check = match event {
            Some(Event::Rumor { origin, sequence, hops, text }) => {
                self.rumors.heard(node, &origin, sequence, hops, &text)
            }
            Some(Event::Delivered { position, sender, sequence, text }) => {
                if text == tour::QUESTION {
                    self.asked.0 = position;
                    self.asked.1.insert(node);
                }
                self.order.delivered(node, position, &sender, sequence, &text)
            }
            Some(Event::Rested { rumors, messages }) => {
                self.rested[node] = Some((rumors, messages));
                Ok(())
            }
            Some(Event::Violation { what }) => Err(what),
            Some(Event::Error { message }) => {
                Err(format!("{}: {message}", self.children.name(node)))
            }
            Some(Event::View { members }) => {
                self.views[node] = members.into_iter().collect();
                Ok(())
            }
            Some(Event::Quorum { state }) => {
                self.alone[node] = state == QuorumState::Lost;
                Ok(())
            }
            // The tour explains the effects of its faults itself.
            Some(Event::Peer { name, state })
                if state != "up" && self.children.network.is_none() =>
            {
                // Suspicions are allowed: no guarantee depends on them.
                let from = self.children.name(node);
                self.output.note(format!("{from} reports {name} as {state}")).await;
                Ok(())
            }
            Some(Event::Peer { .. } | Event::Ready | Event::Other) => Ok(()),
            None if self.children.is_killed(node) => {
                // The node has exited, so everything that it reported can be read.
                self.read_ledger().await;
                self.grants.killed(self.children.name(node));
                self.rumors.killed(node);
                self.order.killed(node);
                Ok(())
            }
            None => {
                let name = self.children.name(node);
                self.violation(format!("the process of {name} ended by itself")).await;
                return ControlFlow::Break(());
            }
        };
        self.check(check).await;
        ControlFlow::Continue(())
    }

    async fn check(&mut self, check: Check) {
        if let Err(what) = check {
            self.violation(what).await;
        }
    }

    /// Counts a violation, and prints it unless there were too many.
    async fn violation(&mut self, what: String) {
        self.violations += 1;
        if self.violations <= SHOWN_MAX {
            self.output.report(Report::Violation { what }).await;
        }
    }

    async fn progress(&mut self) {
        let progress = Report::Progress {
            seconds: self.since.elapsed().as_secs(),
            grants: self.grants.count,
            rumors: self.rumors.count,
            messages: self.order.count(),
            violations: self.violations,
        };
        self.output.report(progress).await;
    }

    /// Evaluates the run.
    async fn finish(mut self, early: bool, scratch: &Path) -> anyhow::Result<ExitCode> {
        // After an early end, missing messages are not a violation.
        if !early || self.is_settled() {
            let mut missing = self.missing();
            let counter = std::fs::read_to_string(node::counter(scratch)).unwrap_or_default();
            match node::parse_counter(&counter) {
                Some((value, _)) => missing.extend(self.grants.finish(value).err()),
                None => missing.push(format!("the counter file is damaged: {counter:?}")),
            }
            for (node, rested) in self.rested.clone().iter().enumerate() {
                if rested.is_none() && !self.children.is_killed(node) {
                    missing.push(format!("{} did not finish in time", self.children.name(node)));
                }
            }
            for what in missing {
                self.violation(what).await;
            }
        }
        let summary = Report::Summary {
            nodes: self.children.names().len(),
            grants: self.grants.count,
            rumors: self.rumors.count,
            messages: self.order.count(),
            violations: self.violations,
        };
        self.output.report(summary).await;
        Ok(if self.violations == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }
}

async fn until(end: Option<Instant>) {
    match end {
        Some(end) => sleep_until(end).await,
        None => std::future::pending().await,
    }
}

/// A directory for files that the processes share. It is deleted with this value.
struct Scratch(PathBuf);

impl Scratch {
    fn new() -> io::Result<Self> {
        let random = RandomState::new().hash_one(std::process::id());
        let path = std::env::temp_dir().join(format!("roundelay-demo-{random:016x}"));
        // No other user may write into it.
        std::fs::DirBuilder::new().mode(0o700).create(&path)?;
        Ok(Self(path))
    }

    fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // The system removes what remains.
        let _ = std::fs::remove_dir_all(&self.0);
    }
}
