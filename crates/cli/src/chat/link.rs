//! The connection between a chat and its agent. All events arrive in one queue. After the agent has
//! exited, the chat connects again.

use crate::{args::client::AgentTarget, commands::calls, report::MemberLine};
use roundelay_client::{
    api::{Failure, v1},
    connection::Agent,
};
use std::{convert::Infallible, time::Duration};
use tokio::{
    sync::{
        mpsc::{self, Receiver, Sender},
        watch,
    },
    time::{sleep, timeout},
};
use tonic::{Code, Streaming};

/// The capacity of the update queue. When it is full, the agent has to wait.
const UPDATES_MAX: usize = 1024;
/// The number of texts that may wait to be sent.
const TEXTS_MAX: usize = 1024;
/// The interval between requests for the status.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The interval while a text has a position but some members still lack it.
const FAST_POLL_INTERVAL: Duration = Duration::from_millis(100);
const RECONNECT_INTERVAL: Duration = Duration::from_millis(500);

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
    Delivered(v1::delivery::Kind),
    /// The former group no longer exists, and the messages of a new one begin.
    NewGroup,
    State(State),
    /// The result for the oldest unconfirmed text: its position, or the reason for the failure.
    Sent(Result<u64, String>),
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
    pub(super) waiting_for: Vec<String>,
    pub(super) members: Vec<MemberLine>,
}

/// The queues between the chat and its connection.
pub(super) struct Link {
    pub(super) texts: Sender<String>,
    pub(super) updates: Receiver<Update>,
}

impl Link {
    /// Uses this agent, and reconnects when it exits. Reads the total order from position `from`,
    /// or only new messages if that is 0.
    pub(super) fn start(target: AgentTarget, agent: Agent, from: u64) -> Self {
        let (texts, outgoing) = mpsc::channel(TEXTS_MAX);
        let (incoming, updates) = mpsc::channel(UPDATES_MAX);
        tokio::spawn(stay_connected(target, agent, from, outgoing, incoming));
        Self { texts, updates }
    }
}

/// Runs one session after the other, until the user leaves and `updates` is closed.
async fn stay_connected(
    target: AgentTarget,
    first: Agent,
    from: u64,
    mut texts: Receiver<String>,
    updates: Sender<Update>,
) {
    let mut connected = Ok(first);
    loop {
        let Err(reason) = match connected {
            Ok(agent) => {
                let updates = updates.clone();
                let last_sent = watch::Sender::new(0);
                Session { agent, updates, last_sent }.run(from, &mut texts).await
            }
            Err(reason) => Err(reason),
        };
        if updates.send(Update::Disconnected(format!("{reason:#}"))).await.is_err() {
            return;
        }
        sleep(RECONNECT_INTERVAL).await;
        connected = target.reach().await;
    }
}

/// One connection to an agent. It only ends with an error.
struct Session {
    agent: Agent,
    updates: Sender<Update>,
    /// The position of the last text that was sent, or 0.
    last_sent: watch::Sender<u64>,
}

impl Session {
    async fn run(self, from: u64, texts: &mut Receiver<String>) -> anyhow::Result<Infallible> {
        let status = calls::status(&self.agent).await?;
        self.update(Update::Connected { node: status.node, position: status.position }).await;
        // Subscribes before sending anything, so that none of our messages is missed.
        let order = self.subscribe(from).await?;
        let mut is_sending = false;
        let ended = tokio::select! {
            ended = self.receive(order) => ended,
            ended = self.poll_status() => ended,
            ended = self.submit(texts, &mut is_sending) => ended,
        };
        if is_sending {
            let unknown = "the agent did not answer; the message may still be delivered";
            self.update(Update::Sent(Err(unknown.into()))).await;
        }
        ended
    }

    async fn subscribe(&self, from: u64) -> anyhow::Result<Streaming<v1::Delivery>> {
        let request = v1::DeliveriesRequest { from };
        // The call has no time limit, because an agent holds it while its group forms by DNS.
        calls::response(&self.agent, self.agent.calls.clone().deliveries(request).await)
    }

    async fn receive(&self, mut order: Streaming<v1::Delivery>) -> anyhow::Result<Infallible> {
        loop {
            match order.message().await {
                Ok(Some(v1::Delivery { kind: Some(kind) })) => {
                    self.update(Update::Delivered(kind)).await;
                }
                // An event of a newer agent, which this version cannot interpret.
                Ok(Some(_)) => {}
                Ok(None) => return Err(self.agent.stopped().into()),
                Err(status) if status.code() == Code::Aborted => {
                    self.last_sent.send_replace(0);
                    self.update(Update::NewGroup).await;
                    order = self.subscribe(1).await?;
                }
                Err(status) => return Err(self.agent.explain(&status)),
            }
        }
    }

    /// Polls the status, and more often until all members have the last text that was sent.
    async fn poll_status(&self) -> anyhow::Result<Infallible> {
        let mut last_sent = self.last_sent.subscribe();
        loop {
            let last = *last_sent.borrow_and_update();
            let status = calls::status(&self.agent).await?;
            let members = calls::members(&self.agent).await?.members;
            let members = members.into_iter().map(MemberLine::from).collect();
            let view = status.view;
            let quorum = status.quorum;
            let stable = status.stable;
            let state = State { view, quorum, stable, waiting_for: status.waiting_for, members };
            self.update(Update::State(state)).await;
            let pause =
                if (1..last).contains(&stable) { FAST_POLL_INTERVAL } else { POLL_INTERVAL };
            if timeout(pause, last_sent.changed()).await.is_ok() {
                sleep(FAST_POLL_INTERVAL).await; // Usually enough to reach all members.
            }
        }
    }

    /// Sends the texts one at a time to keep their order, with no time limit for an answer.
    async fn submit(
        &self,
        texts: &mut Receiver<String>,
        is_sending: &mut bool,
    ) -> anyhow::Result<Infallible> {
        let mut calls = self.agent.calls.clone();
        while let Some(text) = texts.recv().await {
            *is_sending = true;
            let request = v1::SendRequest { payload: text.into(), ..<_>::default() };
            let sent = match calls.send(request).await {
                Ok(answer) => Ok(answer.into_inner().position),
                Err(status) if Failure::of(&status) != Failure::Disconnected => {
                    Err(status.message().into())
                }
                Err(status) => return Err(self.agent.explain(&status)),
            };
            *is_sending = false;
            if let Ok(position) = sent {
                self.last_sent.send_replace(position);
            }
            self.update(Update::Sent(sent)).await;
        }
        // No more texts will come, but receiving continues.
        std::future::pending().await
    }

    async fn update(&self, update: Update) {
        // An error means that the user has left.
        let _ = self.updates.send(update).await;
    }
}
