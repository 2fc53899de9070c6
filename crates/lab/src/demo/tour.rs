//! The guided tour: the holder of the lock is killed, then another holder is disconnected. The tour
//! explains what the group does and checks each statement.

use super::{Ended, Supervisor};
use crate::{dashboard::update::Story, output::Report, shutdown::Shutdown};
use std::{collections::BTreeSet, io, thread, time::Duration};
use tokio::{sync::mpsc, time::Instant};

/// The lease during a tour. People wait for its end twice.
pub(super) const LEASE: Duration = Duration::from_secs(3);
/// The text that the disconnected node sends. The others receive it when the network is whole
/// again.
pub(super) const QUESTION: &str = "is anybody there?";
/// After one node was killed, a majority must remain without another one.
pub(super) const NODES_MIN: u16 = 4;
/// The time limit for each event that the tour waits for.
const PATIENCE: Duration = Duration::from_secs(30);
/// The number of chapters.
const COUNT: usize = 4;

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
    /// The time at which the tour must be over.
    end: Option<Instant>,
    story: Story,
    /// Receives a value each time the user presses Enter.
    reader: Option<mpsc::Receiver<()>>,
}

/// Takes a running group through the tour. Returns whether the tour ended early.
pub(super) async fn run(
    demo: &mut Supervisor,
    end: Option<Instant>,
    shutdown: &Shutdown,
    asks: bool,
) -> anyhow::Result<bool> {
    let reader = asks.then(read_enter);
    let story = Story { number: 0, of: COUNT, ..Story::default() };
    match (Tour { demo, shutdown, end, story, reader }).play().await {
        Ok(()) => Ok(false),
        Err(Stop::Early) => Ok(true),
        Err(Stop::Error(error)) => Err(error),
    }
}

/// Reports each press of Enter.
fn read_enter() -> mpsc::Receiver<()> {
    let (tell, told) = mpsc::channel(1);
    // The thread ends with the process.
    thread::spawn(move || {
        for _ in io::stdin().lines().map_while(Result::ok) {
            if tell.blocking_send(()).is_err() {
                return;
            }
        }
    });
    told
}

impl Tour<'_> {
    async fn play(mut self) -> Result<(), Stop> {
        self.meet().await?;
        self.ask().await?;
        self.kill_holder().await?;
        self.ask().await?;
        let island = self.cut_off_holder().await?;
        self.ask().await?;
        self.heal(&island).await
    }

    async fn meet(&mut self) -> Result<(), Stop> {
        let count = self.demo.children.names().len();
        self.open(
            "The group",
            format!(
                "{count} processes run as a group, without a server. They take turns holding one lock, which protects \
                 a counter in a file. They spread rumors, and they deliver all messages in the same order."
            ),
        )
        .await;
        self.until("three processes have held the lock", |demo| demo.grants.by.len() >= 3).await?;
        let (grants, fence) = (self.demo.grants.count, self.demo.grants.fence());
        self.seen(format!(
            "the lock was granted {grants} times, never to two processes at once; its last fencing token is {fence}"
        ))
        .await;
        self.until("a rumor reaches every process", |demo| demo.rumors.count > 0).await?;
        self.seen(format!("a rumor reaches each of the {count} processes exactly once")).await;
        self.until("every process delivers the same messages", |demo| demo.order.count() >= 3)
            .await?;
        self.seen(format!(
            "{} messages have the same positions at all {count} processes",
            self.demo.order.count()
        ))
        .await;
        Ok(())
    }

    async fn kill_holder(&mut self) -> Result<(), Stop> {
        // Not the first node: it serves the dashboard that people look at.
        let victim = 2;
        let name = self.keep_lock(victim).await?;
        let fence = self.demo.grants.fence();
        self.demo.children.kill(victim)?;
        let since = Instant::now();
        self.open(
            "The holder dies",
            format!(
                "{name} was killed while it held the lock, with fencing token {fence}. The others cannot know whether \
                 it is dead or only slow, so nobody gets the lock until its lease has expired."
            ),
        )
        .await;
        let rest = self.living();
        self.until("the others form a group without it", |demo| demo.are_a_view(&rest)).await?;
        self.seen(format!("{} now form the group, without {name}", self.names(&rest))).await;
        self.until("another process gets the lock", |demo| demo.grants.fence() > fence).await?;
        let waited = since.elapsed();
        if waited < LEASE {
            let what = format!(
                "the lock was granted {waited:?} after its holder died, before the lease expired"
            );
            self.demo.violation(what).await;
        }
        self.seen(format!(
            "after {:.1} s another process got the lock, with fencing token {}: storage that compares tokens now \
             rejects any write that {name} may still have sent with {fence}",
            waited.as_secs_f64(),
            self.demo.grants.fence()
        ))
        .await;
        Ok(())
    }

    /// Returns the disconnected nodes.
    async fn cut_off_holder(&mut self) -> Result<BTreeSet<usize>, Stop> {
        let living = self.living();
        let holder = *living.last().expect("somebody lives");
        let island: BTreeSet<usize> =
            living.iter().rev().take((living.len() - 1) / 2).copied().collect();
        let rest: BTreeSet<usize> = living.difference(&island).copied().collect();
        let name = self.keep_lock(holder).await?;
        let fence = self.demo.grants.fence();
        self.demo.grants.cut_off();
        self.demo.network().cut_off(island.clone());
        for node in &island {
            self.demo.order.cut_off(*node);
        }
        self.demo.children.command(holder, &format!("send {QUESTION}")).await;
        self.open(
            "The network is cut",
            format!(
                "No packet gets through between {} and the others, and no connection is closed, so nobody is notified. \
                 {name} holds the lock, with fencing token {fence}, and sends: “{QUESTION}”",
                self.names(&island)
            ),
        )
        .await;
        self.until("the holder that is cut off loses the lock", |demo| !demo.grants.is_stale())
            .await?;
        self.seen(format!("{name} has not reached a majority for the length of its lease: it gives up the lock and stops writing")).await;
        self.until("the others form a group", |demo| demo.are_a_view(&rest)).await?;
        self.until("the others get the lock", |demo| demo.grants.fence() > fence).await?;
        self.until("the processes that are cut off notice it", |demo| {
            island.iter().all(|node| demo.alone[*node])
        })
        .await?;
        self.seen(format!(
            "{} continue, with the lock and its fencing token {}",
            self.names(&rest),
            self.demo.grants.fence()
        ))
        .await;

        let done = |demo: &Supervisor, node: &usize| {
            (demo.order.at(*node), demo.grants.by.get(demo.children.name(*node)).copied())
        };
        let before: Vec<_> = island.iter().map(|node| done(self.demo, node)).collect();
        let first = *rest.first().expect("a majority lives");
        let end = self.demo.order.at(first) + 2;
        self.until("the others deliver messages", |demo| {
            rest.iter().all(|node| demo.order.at(*node) >= end)
        })
        .await?;
        if before != island.iter().map(|node| done(self.demo, node)).collect::<Vec<_>>() {
            self.demo
                .violation(format!("{} continued without a majority", self.names(&island)))
                .await;
        }
        self.seen(format!(
            "they deliver more messages; {} can only wait, and the question is not delivered yet",
            self.names(&island)
        ))
        .await;
        Ok(island)
    }

    async fn heal(&mut self, island: &BTreeSet<usize>) -> Result<(), Stop> {
        let rest: BTreeSet<usize> = self.living().difference(island).copied().collect();
        let end = rest.iter().map(|node| self.demo.order.at(*node)).max().unwrap_or(0);
        self.demo.network().heal();
        let names = self.names(island);
        self.open(
            "The network is whole again",
            format!("Packets get through again, and {names} can fetch what was missed."),
        )
        .await;
        let living = self.living();
        self.until("all processes are one group again", |demo| demo.are_a_view(&living)).await?;
        self.seen(format!("{} are one group again", self.names(&living))).await;
        self.until("the processes that were cut off deliver what they missed", |demo| {
            island.iter().all(|node| demo.order.at(*node) >= end)
        })
        .await?;
        self.until("every process delivers the question", |demo| living.is_subset(&demo.asked.1))
            .await?;
        self.seen(format!(
            "everything that was missed, up to message {end}, is now delivered at {names}, and the question is \
             message {} everywhere: nothing was lost, and the order is the same at every process",
            self.demo.asked.0
        ))
        .await;
        Ok(())
    }

    /// Waits until this node has the lock, which it then keeps.
    async fn keep_lock(&mut self, node: usize) -> Result<String, Stop> {
        self.demo.children.command(node, "keep").await;
        let name = self.demo.children.name(node).to_owned();
        self.until("it gets the lock", |demo| demo.grants.keeper() == Some(&name)).await?;
        Ok(name)
    }

    fn living(&self) -> BTreeSet<usize> {
        let all = 0..self.demo.children.names().len();
        all.filter(|node| !self.demo.children.is_killed(*node)).collect()
    }

    fn names(&self, nodes: &BTreeSet<usize>) -> String {
        let names: Vec<&str> = nodes.iter().map(|node| self.demo.children.name(*node)).collect();
        match names.split_last() {
            Some((last, rest)) if !rest.is_empty() => format!("{} and {last}", rest.join(", ")),
            _ => names.concat(),
        }
    }

    /// Waits for a condition. A timeout is a violated guarantee, unless the user gave the tour too
    /// little time.
    async fn until(
        &mut self,
        what: &str,
        reached: impl Fn(&Supervisor) -> bool,
    ) -> Result<(), Stop> {
        let patience = Instant::now() + PATIENCE;
        let end = self.end.map_or(patience, |end| end.min(patience));
        match self.demo.watch(reached, Some(end), self.shutdown).await? {
            Ended::Reached => return Ok(()),
            Ended::Early => {}
            Ended::TimeOver if end < patience => {
                let title = &self.story.title;
                let why = format!("--for: the time ran out at “{title}”");
                return Err(anyhow::anyhow!("{why}; allow a minute, or omit --for").into());
            }
            Ended::TimeOver => {
                let title = &self.story.title;
                let what = format!("the tour stopped at “{title}”: timed out waiting until {what}");
                self.demo.violation(what).await;
            }
        }
        Err(Stop::Early)
    }

    /// Waits until the user has read the text.
    async fn ask(&mut self) -> Result<(), Stop> {
        let Some(mut reader) = self.reader.take() else { return Ok(()) };
        self.demo.output.note("\nPress Enter to continue.").await;
        self.story.next = Some("Press Enter in the terminal to continue.".into());
        self.tell().await;
        let pressed = tokio::select! {
            pressed = reader.recv() => pressed,
            ended = self.demo.watch(|_| false, None, self.shutdown) => {
                ended?;
                return Err(Stop::Early);
            }
        };
        // Without a user, the tour goes on by itself.
        self.reader = pressed.map(|()| reader);
        Ok(())
    }

    async fn open(&mut self, title: &str, text: String) {
        let number = self.story.number + 1;
        self.story = Story { number, of: COUNT, title: title.into(), text, ..Story::default() };
        let Story { title, text, .. } = self.story.clone();
        self.demo.output.report(Report::Chapter { number, of: COUNT, title, text }).await;
        self.tell().await;
    }

    async fn seen(&mut self, what: String) {
        self.demo.output.report(Report::Seen { what: what.clone() }).await;
        self.story.seen.push(what);
        self.tell().await;
    }

    /// Updates the dashboards.
    async fn tell(&mut self) {
        let story = serde_json::to_string(&self.story).expect("it has only text keys");
        self.demo.children.command_all(&format!("story {story}")).await;
    }
}
