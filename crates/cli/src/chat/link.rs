//! The connection between a chat and its agent. All events arrive in one queue. After the agent has
//! exited, the chat connects again.

use crate::{
    api::{OUTCOME, v1},
    args::agent::Whom,
    client::Agent,
    failure::NoAgent,
    output::MemberLine,
};
use std::{convert::Infallible, time::Duration};
use tokio::{
    sync::{
        mpsc::{self, Receiver, Sender},
        watch,
    },
    time::{sleep, timeout},
};
use tonic::Code;

/// The number of events that may wait to be displayed. Then the agent waits.
const NEWS: usize = 1024;
/// The number of texts that may wait to be sent.
pub(super) const TEXTS: usize = 1024;
/// The interval between requests for the status.
const POLL: Duration = Duration::from_secs(1);
/// The interval while a text has a position but some members still lack it.
const POLL_FAST: Duration = Duration::from_millis(100);
/// The time within which a working agent answers.
const ANSWER: Duration = Duration::from_secs(5);
/// The interval between attempts to reconnect.
const RECONNECT: Duration = Duration::from_millis(500);

/// Displayed when the messages of another group begin.
pub(super) const NEW_GROUP: &str = "the whole group was restarted; numbering starts again";

/// An event for the chat.
#[derive(Clone, Debug)]
pub(super) enum News {
    /// The chat is connected to an agent.
    Reached {
        /// The name of the agent.
        node: String,
        /// The last position that it had delivered.
        position: u64,
    },
    Delivered(v1::delivery::Kind),
    /// The former group no longer exists, and the messages of a new one begin.
    NewGroup,
    State(State),
    /// The result for the oldest unconfirmed text: its position, or the reason for the failure.
    Sent(Result<u64, String>),
    /// The chat is disconnected, for this reason.
    Gone(String),
}

/// The status of the group according to the agent.
#[derive(Clone, Debug, Default)]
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
#[derive(Debug)]
pub(super) struct Link {
    pub(super) texts: Sender<String>,
    pub(super) news: Receiver<News>,
}

impl Link {
    /// Connects to this agent, and reconnects when it exits. Reads the total order from position
    /// `from`, or only new messages if that is 0.
    pub(super) fn start(whom: Whom, agent: Agent, from: u64) -> Self {
        let (texts, outgoing) = mpsc::channel(TEXTS);
        let (incoming, news) = mpsc::channel(NEWS);
        let connection = Connection { from, texts: outgoing, news: incoming };
        tokio::spawn(connection.run(whom, agent));
        Self { texts, news }
    }
}

/// The connection's ends of the queues.
struct Connection {
    from: u64,
    texts: Receiver<String>,
    news: Sender<News>,
}

impl Connection {
    async fn run(mut self, whom: Whom, first: Agent) {
        let mut reached = Ok(first);
        loop {
            let reason = match reached {
                Ok(agent) => {
                    let mut pending = false;
                    let Err(reason) = self.talk(&agent, &mut pending).await;
                    if pending {
                        let unknown =
                            "the agent stopped; the message may or may not have been sent";
                        self.tell(News::Sent(Err(unknown.into()))).await;
                    }
                    reason
                }
                Err(reason) => reason,
            };
            self.tell(News::Gone(format!("{reason:#}"))).await;
            if self.news.is_closed() {
                return;
            }
            sleep(RECONNECT).await;
            reached = Agent::reach(&whom).await;
        }
    }

    /// Talks to an agent until an error occurs. `pending` then tells whether a text was being sent.
    async fn talk(&mut self, agent: &Agent, pending: &mut bool) -> anyhow::Result<Infallible> {
        let mut calls = agent.calls.clone();
        let status = soon(agent, calls.status(v1::StatusRequest {})).await?;
        let news = News::Reached { node: status.node, position: status.position };
        self.tell(news).await;
        // Subscribes before sending anything, so that no own message is missed.
        let request = v1::DeliveriesRequest { from: self.from };
        let order = soon(agent, calls.deliveries(request)).await?;
        let Self { texts, news, .. } = self;
        let last_sent = watch::Sender::new(0);
        tokio::select! {
            ended = receive(agent, order, news, &last_sent) => ended,
            ended = poll_status(agent, news, last_sent.subscribe()) => ended,
            ended = submit(agent, texts, news, &last_sent, pending) => ended,
        }
    }

    async fn tell(&self, news: News) {
        // An error means that the user has left.
        let _ = self.news.send(news).await;
    }
}

/// Waits for a call that a working agent answers at once.
async fn soon<T>(
    agent: &Agent,
    call: impl Future<Output = Result<tonic::Response<T>, tonic::Status>>,
) -> anyhow::Result<T> {
    let silent = || NoAgent(format!("the agent at {} does not answer", agent.address));
    let answer = timeout(ANSWER, call).await.map_err(|_| silent())?;
    Ok(answer.map_err(|status| agent.explain(&status))?.into_inner())
}

/// Receives the total order. `last_sent` is reset when another group begins.
async fn receive(
    agent: &Agent,
    mut order: tonic::Streaming<v1::Delivery>,
    news: &Sender<News>,
    last_sent: &watch::Sender<u64>,
) -> anyhow::Result<Infallible> {
    loop {
        match order.message().await {
            Ok(Some(delivery)) => {
                // An event of a newer agent, which this version cannot interpret.
                if let Some(kind) = delivery.kind {
                    let _ = news.send(News::Delivered(kind)).await;
                }
            }
            Ok(None) => {
                return Err(NoAgent(format!("the agent at {} has stopped", agent.address)).into());
            }
            Err(status) if status.code() == Code::Aborted => {
                last_sent.send_replace(0);
                let _ = news.send(News::NewGroup).await;
                let all = v1::DeliveriesRequest { from: 1 };
                order = soon(agent, agent.calls.clone().deliveries(all)).await?;
            }
            Err(status) => return Err(agent.explain(&status)),
        }
    }
}

/// Requests the status repeatedly, more often until all members have the message at `last_sent`.
async fn poll_status(
    agent: &Agent,
    news: &Sender<News>,
    mut last_sent: watch::Receiver<u64>,
) -> anyhow::Result<Infallible> {
    let mut calls = agent.calls.clone();
    loop {
        let last = *last_sent.borrow_and_update();
        let status = soon(agent, calls.status(v1::StatusRequest {})).await?;
        let members = soon(agent, calls.members(v1::MembersRequest {})).await?.members;
        let state = State {
            view: status.view,
            quorum: status.quorum,
            stable: status.stable,
            waiting_for: status.waiting_for,
            members: members.into_iter().map(MemberLine::from).collect(),
        };
        let _ = news.send(News::State(state)).await;
        let pause = if (1..last).contains(&status.stable) { POLL_FAST } else { POLL };
        if timeout(pause, last_sent.changed()).await.is_ok() {
            sleep(POLL_FAST).await; // By then it is at all members, mostly.
        }
    }
}

/// Sends the texts one at a time to keep their order, with no time limit for an answer.
async fn submit(
    agent: &Agent,
    texts: &mut Receiver<String>,
    news: &Sender<News>,
    last_sent: &watch::Sender<u64>,
    pending: &mut bool,
) -> anyhow::Result<Infallible> {
    let mut calls = agent.calls.clone();
    while let Some(text) = texts.recv().await {
        *pending = true;
        let answer = calls.send(v1::SendRequest { payload: text.into() }).await;
        let sent = match answer {
            Ok(answer) => Ok(answer.into_inner().position),
            Err(status) if status.metadata().contains_key(OUTCOME) => {
                Err(status.message().to_owned())
            }
            Err(status) => return Err(agent.explain(&status)),
        };
        *pending = false;
        if let Ok(position) = sent {
            last_sent.send_replace(position);
        }
        let _ = news.send(News::Sent(sent)).await;
    }
    // No more texts will come, but receiving continues.
    std::future::pending().await
}
