//! The guided tour: the holder of the lock is killed, then another holder is disconnected. The tour
//! explains what the group does and checks each statement.

use super::{Ended, Supervisor, report::DemoReport};
use crate::node_name;
use roundelay_agent::dashboard::update::Story;
use roundelay_program::{Shutdown, output::join_with_and};
use std::{
    collections::BTreeSet,
    io::{self, BufRead as _},
    thread,
    time::Duration,
};
use tokio::{sync::mpsc, time::Instant};

/// The lease during a tour. It is short, because the user waits twice for it to expire.
pub(super) const LEASE: Duration = Duration::from_secs(3);
/// The message that the isolated node sends. It is delivered after the partition heals.
pub(super) const QUESTION: &str = "is anybody there?";
/// The tour kills one node and isolates another, and a majority of the view must remain.
pub(super) const NODES_MIN: u16 = 4;
/// The time limit for each event that the tour waits for.
const STEP_TIMEOUT: Duration = Duration::from_secs(30);
const CHAPTERS: usize = 4;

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
    /// Receives a value each time the user presses Enter.
    enter: Option<mpsc::Receiver<()>>,
}

/// Takes a running group through the tour. Returns whether the tour ended early.
pub(super) async fn run(
    demo: &mut Supervisor,
    end: Option<Instant>,
    shutdown: &Shutdown,
    interactive: bool,
) -> anyhow::Result<bool> {
    let enter = interactive.then(read_enter);
    let story = Story::default();
    match (Tour { demo, shutdown, end, story, enter }).play().await {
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
        self.heal(&minority).await
    }

    async fn introduce(&mut self) -> Result<(), Stop> {
        let count = self.demo.nodes.len();
        let text = format!(
            "{count} processes run as a group, without a server. They take turns holding one lock, which protects \
             a counter in a file. They spread rumors, and they deliver all messages in the same order."
        );
        self.chapter("The group", text).await;
        self.until("three processes have held the lock", |demo| demo.grants.by_node.len() >= 3)
            .await?;
        let grants = self.demo.grants.count;
        let fence = self.demo.grants.last_fence;
        self.confirm(format!(
            "the lock was granted {grants} times, never to two processes at once; its last fencing token is {fence}"
        ))
        .await;
        self.until("a rumor reaches every process", |demo| demo.rumors.count() > 0).await?;
        self.confirm(format!("a rumor reaches each of the {count} processes exactly once")).await;
        self.until("every process delivers the same messages", |demo| demo.order.count() >= 3)
            .await?;
        let delivered = self.demo.order.count();
        let text = format!("{delivered} messages have the same positions at all {count} processes");
        self.confirm(text).await;
        Ok(())
    }

    async fn kill_holder(&mut self) -> Result<(), Stop> {
        // Not the first node: it serves the dashboard that people look at.
        let victim = 2;
        let name = self.keep_lock(victim).await?;
        let fence = self.demo.grants.last_fence;
        self.demo.children.kill(victim)?;
        let since = Instant::now();
        let text = format!(
            "{name} was killed while it held the lock, with fencing token {fence}. The others cannot know whether \
             it is dead or only slow, so nobody gets the lock until its lease has expired."
        );
        self.chapter("The holder dies", text).await;
        let majority = self.alive();
        self.until("the others form a group without it", |demo| demo.have_view(&majority)).await?;
        self.confirm(format!("{} now form the group, without {name}", list(&majority))).await;
        self.until("another process gets the lock", |demo| demo.grants.last_fence > fence).await?;
        let waited = since.elapsed();
        if waited < LEASE {
            let what = format!(
                "the lock was granted {waited:?} after its holder died, before the lease expired"
            );
            self.demo.violation(what).await;
        }
        self.confirm(format!(
            "after {:.1} s another process got the lock, with fencing token {}: storage that compares tokens now \
             rejects any write that {name} may still have sent with {fence}",
            waited.as_secs_f64(),
            self.demo.grants.last_fence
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
            "No packet gets through between {isolated} and the others, and no connection is closed, so \
             nobody is notified. {name} holds the lock, with fencing token {fence}, and sends: “{QUESTION}”"
        );
        self.chapter("The network is cut", text).await;
        self.until("the holder that is cut off loses the lock", |demo| !demo.grants.is_stale())
            .await?;
        self.confirm(format!("{name} has not reached a majority for the length of its lease: it gives up the lock and stops writing")).await;
        self.until("the others form a group", |demo| demo.have_view(&majority)).await?;
        self.until("the others get the lock", |demo| demo.grants.last_fence > fence).await?;
        self.until("the processes that are cut off notice it", |demo| {
            minority.iter().all(|node| demo.nodes[*node].lost_quorum)
        })
        .await?;
        let others = list(&majority);
        let fence = self.demo.grants.last_fence;
        self.confirm(format!("{others} continue, with the lock and its fencing token {fence}"))
            .await;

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
        self.chapter("The network is whole again", text).await;
        let alive = self.alive();
        self.until("all processes are one group again", |demo| demo.have_view(&alive)).await?;
        self.confirm(format!("{} are one group again", list(&alive))).await;
        let caught_up = |demo: &Supervisor| demo.have_delivered(minority, end);
        self.until("the processes that were cut off deliver what they missed", caught_up).await?;
        let has_question = |demo: &Supervisor| alive.is_subset(&demo.question_receivers);
        self.until("every process delivers the question", has_question).await?;
        self.confirm(format!(
            "everything that was missed, up to message {end}, is now delivered at {names}, and the question is \
             message {} everywhere: nothing was lost, and the order is the same at every process",
            self.demo.question_position
        ))
        .await;
        Ok(())
    }

    /// Waits until this node has the lock, which it then keeps.
    async fn keep_lock(&mut self, node: usize) -> Result<String, Stop> {
        self.demo.children.command(node, "keep").await;
        let name = node_name(node);
        self.until("it gets the lock", |demo| demo.grants.keeper() == Some(&name)).await?;
        Ok(name)
    }

    /// Partitions the network between `nodes` and the others. An empty set heals it.
    fn isolate(&self, nodes: BTreeSet<usize>) {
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
                return Err(anyhow::anyhow!("{why}; allow a minute, or omit --for").into());
            }
            Ended::TimeOver => {
                let what = format!("the tour stopped at “{title}”: timed out waiting until {what}");
                self.demo.violation(what).await;
            }
        }
        Err(Stop::Early)
    }

    /// Waits until the user has read the text.
    async fn pause(&mut self) -> Result<(), Stop> {
        let Some(mut enter) = self.enter.take() else { return Ok(()) };
        self.demo.output.note("\nPress Enter to continue.").await;
        self.story.next = Some("Press Enter in the terminal to continue.".into());
        self.update_dashboards().await;
        let pressed = tokio::select! {
            pressed = enter.recv() => pressed,
            ended = self.demo.watch(|_| false, None, self.shutdown) => {
                ended?;
                return Err(Stop::Early);
            }
        };
        // After the end of the input, the tour continues by itself.
        self.enter = pressed.map(|()| enter);
        Ok(())
    }

    async fn chapter(&mut self, title: &str, text: String) {
        let number = self.story.number + 1;
        self.story = Story { number, of: CHAPTERS, title: title.into(), text, ..Story::default() };
        let Story { title, text, .. } = self.story.clone();
        self.demo.output.report(DemoReport::Chapter { number, of: CHAPTERS, title, text }).await;
        self.update_dashboards().await;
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
