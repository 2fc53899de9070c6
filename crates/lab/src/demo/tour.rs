//! The guided tour: the token passes, a holder is killed, another one is cut off, a rumor spreads, and messages are
//! ordered. The tour explains what the group does, and checks each statement.

use super::{Ended, Supervisor, grid, report::DemoReport};
use crate::node_name;
use anyhow::Context as _;
use futures_util::future::OptionFuture;
use roundelay_agent::dashboard::update::{Spread, Story};
use roundelay_program::{Shutdown, output::join_with_and};
use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, BufRead as _},
    thread,
    time::Duration,
};
use tokio::{
    sync::mpsc,
    time::{Instant, timeout},
};

/// The lease during a tour. It is short, because the user waits twice for it to expire.
pub(super) const LEASE: Duration = Duration::from_secs(3);
/// The message that the isolated node sends. It is delivered after the partition heals.
const QUESTION: &str = "is anybody there?";
/// The rumor that the tour follows.
const NEWS: &str = "pass it on!";
/// The message that all nodes send at the same time.
const CLAIM: &str = "me first!";
/// The tour kills one node and isolates another, and a majority of the view must remain.
pub(super) const NODES_MIN: u16 = 4;
/// The time limit for each event that the tour waits for.
const STEP_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a finished chapter stays in the browser if the tour continues by itself.
const READING_TIME: Duration = Duration::from_secs(4);
/// How long the browser gets to open a page before something happens there.
const PAGE_TIME: Duration = Duration::from_millis(700);
/// The additional time for a chapter whose page plays the hops of a rumor.
const PLAYING_TIME: Duration = Duration::from_secs(5);
const CHAPTERS: usize = 6;

/// The events that only the tour waits for.
#[derive(Default)]
pub(super) struct Notes {
    /// The last chapter that the user has finished by pressing Next.
    pub(super) chapter_read: usize,
    /// The position of [`QUESTION`].
    question: Option<u64>,
    /// The position of each node's [`CLAIM`].
    claims: BTreeMap<String, u64>,
}

impl Notes {
    pub(super) fn on_delivery(&mut self, position: u64, sender: &str, text: &str) {
        match text {
            QUESTION => self.question = Some(position),
            CLAIM => _ = self.claims.insert(sender.into(), position),
            _ => {}
        }
    }
}

/// The reason to end the tour.
enum Stop {
    /// The user ended it, a node exited by itself, or a guarantee was violated.
    Early,
    Error(anyhow::Error),
}

impl From<anyhow::Error> for Stop {
    fn from(error: anyhow::Error) -> Self {
        Self::Error(error)
    }
}

struct Tour<'a> {
    demo: &'a mut Supervisor,
    shutdown: &'a Shutdown,
    /// The deadline that `--for` sets.
    end: Option<Instant>,
    story: Story,
    /// The chapters as they were at their ends, before the faults of the next ones.
    finished: Vec<Story>,
    /// Receives a value each time the user presses Enter.
    enter: Option<mpsc::Receiver<()>>,
    has_browser: bool,
}

/// Takes a running group through the tour. Returns whether the tour ended early.
pub(super) async fn run(
    demo: &mut Supervisor,
    end: Option<Instant>,
    shutdown: &Shutdown,
    interactive: bool,
    has_browser: bool,
) -> anyhow::Result<bool> {
    let enter = interactive.then(read_enter);
    let story = Story::default();
    let tour = Tour { demo, shutdown, end, story, finished: Vec::new(), enter, has_browser };
    match tour.play().await {
        Ok(()) => Ok(false),
        Err(Stop::Early) => Ok(true),
        Err(Stop::Error(error)) => Err(error),
    }
}

/// Reports each press of Enter.
fn read_enter() -> mpsc::Receiver<()> {
    let (sender, presses) = mpsc::channel(1);
    // The thread ends with the process.
    thread::spawn(move || {
        let mut stdin = io::stdin().lock();
        while matches!(stdin.skip_until(b'\n'), Ok(1..)) && sender.blocking_send(()).is_ok() {}
    });
    presses
}

fn list(nodes: &BTreeSet<usize>) -> String {
    join_with_and(nodes.iter().copied().map(node_name))
}

impl Tour<'_> {
    async fn play(mut self) -> Result<(), Stop> {
        self.introduce().await?;
        self.pause().await?;
        self.kill_holder().await?;
        self.pause().await?;
        let minority = self.cut_off_holder().await?;
        self.pause().await?;
        self.heal(&minority).await?;
        self.pause().await?;
        self.spread_rumor().await?;
        self.pause().await?;
        self.order_messages().await
    }

    async fn introduce(&mut self) -> Result<(), Stop> {
        let count = self.demo.nodes.len();
        let text = format!(
            "{count} agents run as a group, without a server. They take turns with one lock, which protects a \
             counter in a file. The lock is a token that each holder passes to the next agent that waits."
        );
        self.chapter("The token passes", "ring", text).await;

        self.until("three agents have held the lock", |demo| demo.grants.by_node.len() >= 3)
            .await?;
        let grants = self.demo.grants.count;
        self.confirm(format!("the first {grants} grants never overlapped")).await;
        self.confirm(
            "each grant had a larger number than the one before: its fencing token".into(),
        )
        .await;
        Ok(())
    }

    async fn kill_holder(&mut self) -> Result<(), Stop> {
        // Not the first node: it serves the dashboard that people look at.
        let victim = 2;
        let name = self.keep_lock(victim).await?;
        let fence = self.demo.grants.last_fence;
        self.demo.children.kill(victim)?;
        self.story.killed.push(name.clone());
        let since = Instant::now();
        let text = format!(
            "{name} was killed while it held the lock. The others cannot know whether it is dead or only slow, so \
             nobody gets the lock until it has expired."
        );
        self.chapter("The holder dies", "ring", text).await;
        let majority = self.alive();
        self.until("the others form a group without it", |demo| demo.have_view(&majority)).await?;
        self.confirm(format!("{} now form the group, without {name}", list(&majority))).await;
        self.until("another agent gets the lock", |demo| demo.grants.last_fence > fence).await?;
        let waited = since.elapsed();
        if waited < LEASE {
            let what = format!(
                "the lock was granted {waited:?} after its holder died, before it had expired"
            );
            self.demo.violation(what).await;
        }
        self.confirm(format!(
            "after {:.1} s another agent got the lock, with a larger fencing token: storage can reject a late write \
             of {name}",
            waited.as_secs_f64()
        ))
        .await;
        Ok(())
    }

    /// Isolates a minority that includes the holder, and returns it.
    async fn cut_off_holder(&mut self) -> Result<BTreeSet<usize>, Stop> {
        let alive = self.alive();
        let holder = *alive.last().expect("a node is alive");
        let minority: BTreeSet<usize> =
            alive.iter().rev().take((alive.len() - 1) / 2).copied().collect();
        let majority = &alive - &minority;
        let name = self.keep_lock(holder).await?;
        let fence = self.demo.grants.last_fence;
        self.demo.grants.cut_off();
        self.isolate(minority.clone());
        for node in &minority {
            self.demo.order.cut_off(*node);
        }
        self.demo.children.command(holder, &format!("send {QUESTION}")).await;
        let isolated = list(&minority);
        let text = format!(
            "The network between {isolated} and the others is cut, and nobody is notified. {name} held the lock at \
             that moment, and sends: “{QUESTION}”"
        );
        self.chapter("The network is cut", "ring", text).await;
        self.until("the holder that is cut off loses the lock", |demo| !demo.grants.is_stale())
            .await?;
        self.confirm(format!(
            "{name} cannot renew the lock without a majority, so it stops writing"
        ))
        .await;
        self.until("the others form a group", |demo| demo.have_view(&majority)).await?;
        self.until("the others get the lock", |demo| demo.grants.last_fence > fence).await?;
        self.until("the agents that are cut off notice it", |demo| {
            minority.iter().all(|node| demo.nodes[*node].lost_quorum)
        })
        .await?;
        let others = list(&majority);
        self.confirm(format!("{others} are a majority, and pass the token again")).await;

        let progress = |demo: &Supervisor| -> Vec<_> {
            let grants = |node| demo.grants.by_node.get(&node_name(node)).copied();
            minority.iter().map(|&node| (demo.order.at(node), grants(node))).collect()
        };
        let before = progress(self.demo);
        let end = self.demo.order.at(*majority.first().expect("a majority is alive")) + 2;
        self.until("the others deliver messages", |demo| demo.have_delivered(&majority, end))
            .await?;
        if progress(self.demo) != before {
            self.demo.violation(format!("{isolated} continued without a majority")).await;
        }
        let waiting = format!("{isolated} can only wait, and the question is not delivered yet");
        self.confirm(format!("they deliver more messages; {waiting}")).await;
        Ok(minority)
    }

    async fn heal(&mut self, minority: &BTreeSet<usize>) -> Result<(), Stop> {
        let majority = &self.alive() - minority;
        let end = majority.iter().map(|node| self.demo.order.at(*node)).max().unwrap_or(0);
        self.isolate(BTreeSet::new());
        let names = list(minority);
        let text = format!("Packets get through again, and {names} can fetch what was missed.");
        self.chapter("The network is whole again", "ring", text).await;
        let alive = self.alive();
        self.until("all agents are one group again", |demo| demo.have_view(&alive)).await?;
        self.confirm(format!("{} are one group again", list(&alive))).await;
        let caught_up = |demo: &Supervisor| demo.have_delivered(minority, end);
        self.until("the agents that were cut off deliver what they missed", caught_up).await?;
        self.confirm(format!("all messages from the time of the cut have reached {names}")).await;

        let has_question = |demo: &Supervisor| {
            demo.notes.question.is_some_and(|at| demo.have_delivered(&alive, at))
        };
        self.until("every agent delivers the question", has_question).await?;
        self.confirm(format!("“{QUESTION}” was not lost: every agent has delivered it")).await;
        Ok(())
    }

    async fn spread_rumor(&mut self) -> Result<(), Stop> {
        let spread = tokio::select! {
            spread = timeout(STEP_TIMEOUT, Box::pin(grid::spread(NEWS))) => {
                spread.context("the message has not reached every machine in time")??
            }
            () = self.shutdown.requested() => return Err(Stop::Early),
        };

        let text = format!(
            "In a small group, all agents are neighbors. So this chapter plays {} other machines with few links. \
             {} publishes “{NEWS}” Each passes a new message on to its neighbors, and drops further copies. \
             Published messages need no majority, and have no common order.",
            grid::NODES,
            grid::name(grid::ORIGIN)
        );
        self.turn_page("A published message spreads", "gossip", text).await;
        self.story.spread = Some(spread.clone());
        self.confirm_hops(spread).await;

        // This chapter is complete at once, so a double click on Next could skip it.
        self.wait_for_page().await
    }

    async fn confirm_hops(&mut self, Spread { text, nodes }: Spread) {
        let mut by_hops = BTreeMap::<u32, Vec<&str>>::new();
        for node in &nodes {
            by_hops.entry(node.hops).or_default().push(&node.name);
            let heard =
                DemoReport::Heard { node: node.name.clone(), text: text.clone(), hops: node.hops };
            self.demo.show_checked(heard).await;
        }

        for (hops, names) in by_hops.range(1..) {
            self.confirm(format!("hop {hops} reached {}", join_with_and(names))).await;
        }
    }

    async fn order_messages(&mut self) -> Result<(), Stop> {
        let alive = self.alive();
        let text = format!(
            "All agents send “{CLAIM}” at the same moment. Each message carries the time of a Lamport clock, and \
             every agent sorts the messages by that time, and breaks ties in the same way."
        );
        self.demo.children.command_all("hush").await;
        self.chapter("The order is the same everywhere", "order", text).await;
        self.wait_for_page().await?;

        self.demo.notes.claims.clear();
        self.demo.children.command_all(&format!("send {CLAIM}")).await;
        self.until("every agent delivers these messages", |demo| {
            let claims = &demo.notes.claims;
            claims.len() >= alive.len()
                && claims.values().all(|at| demo.have_delivered(&alive, *at))
        })
        .await?;

        let mut claims: Vec<_> = self.demo.notes.claims.iter().collect();
        claims.sort_by_key(|(_, position)| **position);
        let senders = join_with_and(claims.into_iter().map(|(sender, _)| sender));
        self.confirm(format!("every agent delivered them in the order {senders}")).await;
        Ok(())
    }

    async fn wait_for_page(&mut self) -> Result<(), Stop> {
        let end = Instant::now() + PAGE_TIME;
        match self.demo.watch(|_| false, Some(end), self.shutdown).await? {
            Ended::Early => Err(Stop::Early),
            Ended::Reached | Ended::TimeOver => Ok(()),
        }
    }

    /// Waits until this node has the lock, which it then keeps.
    async fn keep_lock(&mut self, node: usize) -> Result<String, Stop> {
        self.demo.children.command(node, "keep").await;
        let name = node_name(node);
        self.until("it gets the lock", |demo| demo.grants.keeper() == Some(&name)).await?;
        Ok(name)
    }

    /// Partitions the network between `nodes` and the others. An empty set heals it.
    fn isolate(&mut self, nodes: BTreeSet<usize>) {
        self.story.isolated = nodes.iter().copied().map(node_name).collect();
        self.demo.children.network.as_ref().expect("a tour has a network").isolate(nodes);
    }

    fn alive(&self) -> BTreeSet<usize> {
        (0..self.demo.nodes.len()).filter(|node| !self.demo.children.is_killed(*node)).collect()
    }

    /// Waits for a condition. A timeout is a violated guarantee, unless the user gave the tour too
    /// little time.
    async fn until(
        &mut self,
        what: &str,
        reached: impl Fn(&Supervisor) -> bool,
    ) -> Result<(), Stop> {
        let timeout = Instant::now() + STEP_TIMEOUT;
        let end = self.end.map_or(timeout, |end| end.min(timeout));
        let title = &self.story.title;
        match self.demo.watch(reached, Some(end), self.shutdown).await? {
            Ended::Reached => return Ok(()),
            Ended::Early => {}
            Ended::TimeOver if end < timeout => {
                let why = format!("--for: the time ran out at “{title}”");
                return Err(anyhow::anyhow!("{why}; allow two minutes, or omit --for").into());
            }
            Ended::TimeOver => {
                let what = format!("the tour stopped at “{title}”: timed out waiting until {what}");
                self.demo.violation(what).await;
            }
        }
        Err(Stop::Early)
    }

    /// Ends a chapter, and waits until the user has read it.
    async fn pause(&mut self) -> Result<(), Stop> {
        self.finished.push(Story { earlier: Vec::new(), ..self.story.clone() });

        // The pauses must not use up the time that `--for` allows.
        let has_time = self.end.is_none_or(|end| Instant::now() + 2 * STEP_TIMEOUT < end);
        let (hint, end) = match self.enter {
            Some(_) => {
                self.demo.output.note("\nPress Enter to continue.").await;
                ("or Enter in the terminal", None)
            }
            None if self.has_browser && has_time => {
                let playing = self.story.spread.as_ref().map_or(Duration::ZERO, |_| PLAYING_TIME);
                ("or wait a moment", Some(Instant::now() + READING_TIME + playing))
            }
            None => return Ok(()),
        };
        self.story.next = Some(hint.into());
        self.update_dashboards().await;

        let chapter = self.story.number;
        let is_read = |demo: &Supervisor| demo.notes.chapter_read == chapter;
        tokio::select! {
            Some(pressed) = OptionFuture::from(self.enter.as_mut().map(mpsc::Receiver::recv)) => {
                // After the end of the input, the tour continues by itself.
                self.enter.take_if(|_| pressed.is_none());
            }
            ended = self.demo.watch(is_read, end, self.shutdown) => {
                if matches!(ended?, Ended::Early) {
                    return Err(Stop::Early);
                }
            }
        }

        self.story.next = None;
        self.update_dashboards().await;
        Ok(())
    }

    /// Begins a chapter, and opens this page of the dashboard.
    async fn chapter(&mut self, title: &str, page: &str, text: String) {
        self.turn_page(title, page, text).await;
        self.update_dashboards().await;
    }

    /// Begins a chapter in the terminal. The dashboards get it with their next update.
    async fn turn_page(&mut self, title: &str, page: &str, text: String) {
        let number = self.story.number + 1;
        self.story = Story {
            number,
            of: CHAPTERS,
            title: title.into(),
            text,
            page: page.into(),
            seen: Vec::new(),
            spread: None,
            earlier: self.finished.clone(),
            ..self.story.clone()
        };

        let Story { title, text, .. } = self.story.clone();
        self.demo.output.report(DemoReport::Chapter { number, of: CHAPTERS, title, text }).await;
    }

    /// Reports a statement that the tour has checked.
    async fn confirm(&mut self, what: String) {
        self.demo.output.report(DemoReport::Seen { what: what.clone() }).await;
        self.story.seen.push(what);
        self.update_dashboards().await;
    }

    async fn update_dashboards(&mut self) {
        let story = serde_json::to_string(&self.story).expect("plain data is JSON");
        self.demo.children.command_all(&format!("story {story}")).await;
    }
}
