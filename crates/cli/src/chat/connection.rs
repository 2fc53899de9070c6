//! The connection between a chat and its agent. All events arrive in one queue. After the agent has
//! exited, the chat connects again.

use crate::{commands::calls, report::MemberLine};
use roundelay_agent::chat::{Draft, Undelivered};
use roundelay_client::{
    api::{
        obstacle::missing,
        random_series,
        v1::{OrderWait, delivery::Kind},
    },
    connection::Agent,
    fault::{Fault, WorkError as _},
    link::{Link, Patience, Policy, Target},
    streams::{BATCH_MAX, Batch, Item, Notice, order},
};
use std::{convert::Infallible, time::Duration};
use tokio::{
    sync::{
        mpsc::{self, Receiver, Sender},
        watch,
    },
    time::{sleep, timeout},
};

/// The capacity of the update queue. When it is full, the agent has to wait.
const UPDATES_MAX: usize = 1024;
/// The number of texts that may wait to be sent.
const TEXTS_MAX: usize = 1024;
/// The interval between requests for the status.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The interval while a text has a position but some members still lack it.
const FAST_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Displayed when the messages of another group begin.
pub(super) const NEW_GROUP: &str = "the whole group was restarted; numbering starts again";
pub(super) const QUEUE_FULL: &str =
    "not sent: too many messages are waiting for delivery; try again in a moment";

/// The warning about messages that had no position when the chat ended.
pub(super) fn not_delivered(count: usize) -> String {
    format!("{count} of your messages were not delivered yet; they may still be")
}

/// An event for the chat.
pub(super) enum Update {
    /// The chat is connected to the agent `node`, which has delivered up to `position`.
    Connected {
        node: String,
        position: u64,
    },
    Delivered(Kind),
    /// The former group no longer exists, and the messages of a new one begin.
    NewGroup,
    State(State),
    /// The result for the oldest unconfirmed text: its position, or the reason for the failure.
    Sent(Result<u64, Undelivered>),
    /// The chat is disconnected, for this reason.
    Disconnected(String),
}

/// The status of the group according to the agent.
#[derive(Default)]
pub(super) struct State {
    /// The number of the view, or 0 outside of a group.
    pub(super) view: u64,
    pub(super) quorum: bool,
    /// All members have the messages up to this position. 0 if unknown.
    pub(super) stable: u64,
    /// The last position that the agent has delivered.
    pub(super) position: u64,
    pub(super) order_wait: Option<OrderWait>,
    /// The member that sends the messages of this chat: the agent itself, unless it observes.
    pub(super) sender: String,
    pub(super) waiting_for: Vec<String>,
    /// Without a majority: the members that take no part, whether or not they run.
    pub(super) unheard: Vec<String>,
    pub(super) members: Vec<MemberLine>,
}

/// The queues between the chat and its connection.
pub(super) struct Queues {
    pub(super) texts: Sender<String>,
    pub(super) updates: Receiver<Update>,
}

impl Queues {
    /// Connects to the agent. Reads the total order from position `start`, or only new messages.
    ///
    /// The updates end if an outage of the agent exhausts `in_outage`.
    pub(super) async fn open(
        target: Target,
        at_start: Patience,
        in_outage: Patience,
        start: Option<u64>,
    ) -> anyhow::Result<Self> {
        let agent = Link::open(target.clone(), at_start, |_| {}).await?.agent;
        let writing = Link::over(agent.clone(), target.clone(), Patience::Endless, |_| {});
        let reading = Link::over(agent, target, in_outage, |_| {});

        let (texts, outgoing) = mpsc::channel(TEXTS_MAX);
        let (incoming, updates) = mpsc::channel(UPDATES_MAX);
        let (batches, received) = mpsc::channel(1);
        let options =
            order::Options { start, resets: true, batch_max: BATCH_MAX, ..<_>::default() };
        let source = order::Source::new(options, None, batches);

        let session =
            Session { updates: incoming, is_reading: <_>::default(), last_sent: <_>::default() };
        tokio::spawn(async move {
            tokio::select! {
                _ = session.read(source, reading) => {}
                () = session.forward(received) => {}
                () = session.submit(outgoing, writing) => {}
            }
        });
        Ok(Self { texts, updates })
    }
}

struct Session {
    updates: Sender<Update>,
    /// Texts wait for this, so that the chat misses none of its own messages.
    is_reading: watch::Sender<bool>,
    /// The position of the last text that was sent, or 0.
    last_sent: watch::Sender<u64>,
}

impl Session {
    async fn read(&self, mut source: order::Source<Item>, mut link: Link) -> anyhow::Result<()> {
        link.repeat_with(Policy::Open, &mut source, async |source, link| {
            let Err(error) = self.read_connected(source, link).await else { return Ok(()) };
            let reason = if error.is_due_to(&Fault::NoAgent) {
                format!("no agent at {} responds", link.agent.address)
            } else {
                format!("{error:#}")
            };

            self.is_reading.send_replace(false);
            self.update(Update::Disconnected(reason.clone())).await;

            // The chat treats every failure of its agent as an outage.
            Err(Fault::NoAgent.because(reason).into())
        })
        .await
    }

    async fn read_connected(
        &self,
        source: &mut order::Source<Item>,
        link: &mut Link,
    ) -> anyhow::Result<()> {
        let status = link.status().await?;
        self.update(Update::Connected { node: status.node, position: status.position }).await;

        let agent = link.agent.clone();
        tokio::select! {
            ended = source.attempt(link) => Ok(ended?),
            Err(error) = self.poll_status(&agent) => Err(error),
        }
    }

    async fn forward(&self, mut batches: Receiver<Batch>) {
        while let Some(batch) = batches.recv().await {
            let is_start = batch.items.is_empty();
            for item in batch.items {
                let update = match item {
                    Item::Message(message) => Update::Delivered(Kind::Message(message)),
                    Item::Notice(Notice::Gap(gap)) => Update::Delivered(gap),
                    Item::Notice(Notice::Reset) => {
                        self.last_sent.send_replace(0);
                        Update::NewGroup
                    }
                    // The title shows the problems of the agent.
                    Item::Notice(_) | Item::Rumor(_) => continue,
                };
                self.update(update).await;
            }

            if is_start {
                self.is_reading.send_replace(true);
            }
        }
    }

    /// Polls the status, and more often until all members have the last text that was sent.
    async fn poll_status(&self, agent: &Agent) -> anyhow::Result<Infallible> {
        let mut last_sent = self.last_sent.subscribe();
        loop {
            let last = *last_sent.borrow_and_update();
            // In this order, the chat reports a removal before the ticks that follow from it.
            let status = calls::status(agent).await?;
            let members = calls::members(agent).await?.members;
            let members = members.into_iter().map(MemberLine::from).collect();
            let stable = status.stable;
            let unheard = if status.quorum { Vec::new() } else { missing(&status, true) };
            let unheard = unheard.into_iter().map(String::from).collect();
            let state = State {
                view: status.view,
                quorum: status.quorum,
                stable,
                position: status.position,
                order_wait: status.order_wait,
                sender: if status.through.is_empty() { status.node } else { status.through },
                waiting_for: status.waiting_for,
                unheard,
                members,
            };
            self.update(Update::State(state)).await;
            let pause =
                if (1..last).contains(&stable) { FAST_POLL_INTERVAL } else { POLL_INTERVAL };
            if timeout(pause, last_sent.changed()).await.is_ok() {
                sleep(FAST_POLL_INTERVAL).await; // Usually enough to reach all members.
            }
        }
    }

    /// Sends the texts one at a time to keep their order, with no time limit for an answer.
    async fn submit(&self, mut texts: Receiver<String>, mut link: Link) {
        while let Some(text) = texts.recv().await {
            drop(self.is_reading.subscribe().wait_for(|is_reading| *is_reading).await);

            let draft = Draft { id: random_series(), text: text.into(), since: None };
            let sent = draft.deliver(&mut link).await;

            if let Ok(position) = sent {
                self.last_sent.send_replace(position);
            }
            self.update(Update::Sent(sent)).await;
        }
    }

    async fn update(&self, update: Update) {
        // An error means that the user has left.
        let _ = self.updates.send(update).await;
    }
}
