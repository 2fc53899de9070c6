//! Publishes rumors and sends ordered messages for clients, and counts them.

use super::{group::GroupState, observer::Upstream};
use crate::{
    api::{
        outcome::{refused, unknown},
        payloads::Payloads,
        v1,
    },
    args::agent::topic,
    shutdown::Shutdown,
};
use bytes::Bytes;
use futures_util::TryFutureExt as _;
use roundelay::{Node, NodeId, PublishError, Reach, SendError, Topic};
use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::{
    sync::watch,
    time::{sleep, sleep_until, timeout, timeout_at},
};
use tonic::{Code, Status};

/// How long a publisher may wait for a free place in the delivery tracking.
const TRACKED: Duration = Duration::from_secs(1);
/// How often an agent that has just started checks whether it knows all members.
const LOOK: Duration = Duration::from_millis(20);

/// The way of all messages that clients send.
#[derive(Debug)]
pub(super) struct Messages {
    node: Node,
    group: Arc<GroupState>,
    upstream: Option<Arc<Upstream>>,
    shutdown: Shutdown,
    /// Whether this agent returns to the group that it was in before it created its own.
    is_given_up: watch::Sender<bool>,
    published: AtomicU64,
    sent: AtomicU64,
    rumor_payloads: Payloads,
    ordered_payloads: Payloads,
}

impl Messages {
    pub(super) fn new(
        node: Node,
        group: Arc<GroupState>,
        upstream: Option<Arc<Upstream>>,
        shutdown: Shutdown,
    ) -> Self {
        Self {
            node,
            group,
            upstream,
            shutdown,
            is_given_up: watch::Sender::new(false),
            published: AtomicU64::new(0),
            sent: AtomicU64::new(0),
            rumor_payloads: Payloads::default(),
            ordered_payloads: Payloads::default(),
        }
    }

    /// How many rumors and ordered messages clients have sent through this agent.
    pub(super) fn counts(&self) -> (u64, u64) {
        (self.published.load(Ordering::Relaxed), self.sent.load(Ordering::Relaxed))
    }

    /// Publishes a rumor. Returns its sequence number.
    pub(super) async fn publish(
        self: &Arc<Self>,
        topic: Topic,
        payload: Bytes,
    ) -> Result<u64, PublishError> {
        self.enqueue_rumor(topic, payload).await?.await
    }

    /// Hands a rumor to the node. The returned future waits for its sequence number.
    pub(super) async fn enqueue_rumor(
        self: &Arc<Self>,
        topic: Topic,
        payload: Bytes,
    ) -> Result<impl Future<Output = Result<u64, PublishError>> + use<>, PublishError> {
        let receipt = self.node.enqueue_rumor(topic, self.rumor_payloads.detach(payload)).await?;
        // Counted now, because the message is published even if the client does not wait for the
        // answer.
        self.published.fetch_add(1, Ordering::Relaxed);
        let this = Arc::clone(self);
        Ok(receipt.inspect_err(move |_| _ = this.published.fetch_sub(1, Ordering::Relaxed)))
    }

    /// Sends an ordered message. Returns its position.
    pub(super) async fn send(self: &Arc<Self>, payload: Bytes) -> Result<u64, SendError> {
        self.enqueue(payload).await?.await
    }

    /// Hands an ordered message to the node. The returned future waits for its position.
    pub(super) async fn enqueue(
        self: &Arc<Self>,
        payload: Bytes,
    ) -> Result<impl Future<Output = Result<u64, SendError>> + use<>, SendError> {
        let receipt = self
            .count(self.node.multicast().enqueue(self.ordered_payloads.detach(payload)))
            .await?;
        let this = Arc::clone(self);
        Ok(receipt.inspect_err(move |_| _ = this.sent.fetch_sub(1, Ordering::SeqCst)))
    }

    /// Sends an ordered message without waiting for its position.
    pub(super) async fn submit(&self, payload: Bytes) -> Result<(), SendError> {
        self.count(self.node.multicast().submit(payload)).await
    }

    /// Gives up the group that this agent has created alone, if `is_unused` and no message was sent in it.
    pub(super) fn give_up(&self, is_unused: impl FnOnce() -> bool) -> bool {
        // In this order: a sender checks it after it was counted.
        self.is_given_up.send_replace(true);
        let is_unused = is_unused() && self.sent.load(Ordering::SeqCst) == 0;
        self.is_given_up.send_replace(is_unused);
        is_unused
    }

    /// Sends with `send`, and counts it. If this agent has created its group alone, it may have forgotten another one,
    /// whose members call it soon. They would never receive what is sent before that.
    async fn count<T>(
        &self,
        send: impl Future<Output = Result<T, SendError>>,
    ) -> Result<T, SendError> {
        if let Some(until) = self.group.alone_until().filter(|until| *until > Instant::now()) {
            let mut given_up = self.is_given_up.subscribe();
            tokio::select! {
                () = sleep_until(until.into()) => {}
                _ = given_up.wait_for(|given_up| *given_up) => return Err(SendError::Leaving),
                () = self.shutdown.requested() => return Err(SendError::Leaving),
            }
        }
        // Counted first, because the message is sent even if the client does not wait for the
        // answer.
        self.sent.fetch_add(1, Ordering::SeqCst);
        let sent = if *self.is_given_up.borrow() { Err(SendError::Leaving) } else { send.await };
        self.sent.fetch_sub(u64::from(sent.is_err()), Ordering::SeqCst);
        sent
    }

    /// Waits until the requested number of nodes has a rumor that was published here.
    pub(super) async fn wait_delivered(
        &self,
        sequence: u64,
        audience: v1::Audience,
    ) -> Result<v1::Reach, Status> {
        let stopped = || unknown(PublishError::Stopped);
        let v1::Audience { nodes, within_ms } = audience;
        let until = within_ms.map(Duration::from_millis);
        let until = until.and_then(|within| Instant::now().checked_add(within));
        let knows_all = match until {
            // An agent that has just started does not know all members yet.
            _ if nodes > 0 => true,
            None => {
                self.wait_members_known().await;
                true
            }
            Some(until) => timeout_at(until.into(), self.wait_members_known()).await.is_ok(),
        };
        let tracking = timeout(TRACKED, self.node.spread(sequence)).await;
        let many = |_| {
            refused(
                Code::ResourceExhausted,
                "the message is published, but too many callers wait for delivery reports",
            )
        };
        let mut tracking = tracking.map_err(many)?.ok_or_else(stopped)?;
        let is_enough = |reach: &Reach| match nodes {
            0 => reach.lacking == 0 && knows_all,
            nodes => reach.heard as u64 >= nodes,
        };
        let delivered = tracking.until(is_enough);
        match until {
            None => drop(delivered.await.map_err(unknown)?),
            Some(until) => {
                if let Ok(delivered) = timeout_at(until.into(), delivered).await {
                    delivered.map_err(unknown)?;
                }
            }
        }
        let reach = tracking.reach();
        let (enough, heard, lacking) =
            (is_enough(&reach), reach.heard as u64, reach.lacking as u64);
        Ok(v1::Reach { heard, lacking, missing: reach.missing, enough })
    }

    /// Waits until this agent knows all members of its group, and all nodes that they know.
    async fn wait_members_known(&self) {
        if let Some(upstream) = &self.upstream {
            drop(upstream.found().await);
            return;
        }
        self.group.joined().await;
        loop {
            let gossip = self.node.status().await.gossip.unwrap_or_default();
            let known: BTreeSet<NodeId> =
                gossip.group.iter().chain(&gossip.gone).map(|it| it.name.id()).collect();
            let view = self.node.view();
            let mut members = view.iter().flat_map(|view| view.members.iter());
            if known.is_empty() || members.all(|member| known.contains(&member.id)) {
                return;
            }
            sleep(LOOK).await;
        }
    }
}

/// The topic of a message that a client publishes.
pub(super) fn to_topic(text: &str) -> Result<Topic, Status> {
    if text.is_empty() {
        return Ok(Topic::default());
    }
    topic(text).map_err(|reason| refused(Code::InvalidArgument, reason))
}

pub(super) fn publish_error(error: PublishError) -> Status {
    match error {
        PublishError::TooLarge { .. } => refused(Code::InvalidArgument, error),
        PublishError::Full => refused(Code::ResourceExhausted, error),
        PublishError::NoGossip => refused(Code::FailedPrecondition, error),
        PublishError::Stopped => unknown(error),
    }
}

pub(super) fn send_error(error: SendError) -> Status {
    match error {
        SendError::Unknown | SendError::Stopped => unknown(error),
        SendError::TooLarge { .. } => refused(Code::InvalidArgument, error),
        SendError::WindowFull => refused(Code::ResourceExhausted, error),
        SendError::NoOrder => refused(Code::FailedPrecondition, error),
        SendError::Leaving => refused(Code::Unavailable, error),
    }
}
