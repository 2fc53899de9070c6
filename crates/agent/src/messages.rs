//! Publishes rumors and sends ordered messages for clients, and counts them.

mod batch;
mod confirmations;
mod earlier_ids;
pub(crate) mod publishing;
pub(crate) mod repetition;
pub(crate) mod rumor_log;
mod sending;
pub(crate) mod streaming;
pub(crate) mod subscribers;
pub(crate) mod subscription;

use crate::{group::GroupState, message_log::MessageLog, options::Options, payloads::Payloads};
use bytes::Bytes;
use earlier_ids::EarlierIds;
use futures_util::FutureExt as _;
use roundelay::{
    MessageId, Name, Node, NodeId, PublishError, Publisher, Reach, Rumors, SendError, Topic,
    core::gossip, values::Value,
};
use roundelay_agent_core::readiness::Need;
use roundelay_client::api::{invalid, refused, topic, unavailable, unknown, v1};
use roundelay_program::Shutdown;
use rumor_log::{RumorLog, with_version};
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use subscribers::Subscribers;
use tokio::time::{Instant, timeout_at};
use tonic::{Code, Status};

/// A publisher waits at least this long for the node to follow its rumor, even past its deadline.
const TRACKING_PATIENCE: Duration = Duration::from_secs(1);

/// Passes the messages of clients to the node.
pub(crate) struct Messages {
    node: Node,
    group: Arc<GroupState>,
    log: Arc<MessageLog>,
    pub(crate) rumors: RumorLog,
    pub(crate) subscribers: Subscribers,
    pub(crate) earlier_ids: EarlierIds,
    /// Requested when the agent refuses further messages, so that their senders can repeat them after its restart.
    closing: Shutdown,
    pub(crate) published: AtomicU64,
    sent: AtomicU64,
    ordered_payloads: Payloads,
}

impl Messages {
    pub(crate) fn new(
        node: Node,
        group: Arc<GroupState>,
        log: Arc<MessageLog>,
        rumors: Rumors,
        options: &Options,
    ) -> Self {
        Self {
            rumors: RumorLog::new(node.clone(), Arc::clone(&group), rumors, options),
            subscribers: Subscribers::default(),
            earlier_ids: EarlierIds::open(
                node.clone(),
                Arc::clone(&group),
                Arc::clone(&log),
                options.data_dir.as_deref(),
            ),
            log,
            node,
            group,
            closing: Shutdown::new(),
            published: AtomicU64::new(0),
            sent: AtomicU64::new(0),
            ordered_payloads: Payloads::default(),
        }
    }

    /// Waits until the agent may accept a message.
    pub(crate) async fn admit(&self, need: Need) -> Result<(), Status> {
        self.unless_closed(self.group.admit(need)).await?
    }

    /// Refuses further messages of clients.
    pub(crate) fn close(&self) {
        self.closing.request();
    }

    /// Waits for the next input of a client, unless the agent refuses messages.
    pub(crate) async fn unless_closed<T>(
        &self,
        input: impl Future<Output = T>,
    ) -> Result<T, Status> {
        tokio::select! {
            biased;
            () = self.closing.requested() => Err(send_error(SendError::Leaving)),
            input = input => Ok(input),
        }
    }

    /// How many rumors and ordered messages clients have sent through this agent.
    pub(crate) fn counts(&self) -> (u64, u64) {
        (self.published.load(Ordering::Relaxed), self.sent.load(Ordering::Relaxed))
    }

    /// Publishes a rumor. Returns its sequence number.
    pub(crate) async fn publish(
        self: &Arc<Self>,
        topic: Topic,
        payload: Bytes,
    ) -> Result<u64, PublishError> {
        self.enqueue_rumors(topic, vec![payload], None, false).await?.await[0]
    }

    /// Hands rumors to the node. The returned future waits for their sequence numbers.
    async fn enqueue_rumors(
        self: &Arc<Self>,
        topic: Topic,
        payloads: Vec<Bytes>,
        first_id: Option<MessageId>,
        wants_receipt: bool,
    ) -> Result<impl Future<Output = Vec<Result<u64, PublishError>>> + use<>, PublishError> {
        let count = payloads.len() as u64;
        let publisher = self.publisher(topic, first_id).with_receipt(wants_receipt);
        let receipt = publisher.enqueue_all(payloads).await?;

        // Counted now, because the rumors are published even if the client does not wait.
        self.published.fetch_add(count, Ordering::Relaxed);
        let this = Arc::clone(self);
        Ok(receipt.inspect(move |it| _ = this.published.fetch_sub(failures(it), Ordering::Relaxed)))
    }

    pub(crate) fn publisher(&self, topic: Topic, id: Option<MessageId>) -> Publisher<'_> {
        let publisher = self.node.publisher(topic);
        match id {
            Some(id) => publisher.with_id(id),
            None => publisher,
        }
    }

    /// Hands ordered messages to the node, for a client of the agent `sender`. The returned future
    /// waits for their positions.
    async fn enqueue(
        self: &Arc<Self>,
        payloads: &[Bytes],
        sender: &Name,
        first_id: Option<MessageId>,
    ) -> Result<impl Future<Output = Vec<Result<u64, SendError>>> + use<>, SendError> {
        let mut multicast = self.node.multicast();
        if sender != self.node.name() {
            multicast = multicast.on_behalf_of(sender.clone());
        }
        if let Some(id) = first_id {
            multicast = multicast.with_id(id);
        }

        let queued = multicast.enqueue_all(self.ordered_payloads.detach_all(payloads));
        let receipt = match self.send_counted(payloads.len() as u64, queued).await {
            // The messages have not reached the node, so an observer may send them through another member.
            Err(SendError::Stopped) => return Err(SendError::Leaving),
            receipt => receipt?,
        };

        let this = Arc::clone(self);
        Ok(receipt.inspect(move |it| _ = this.sent.fetch_sub(failures(it), Ordering::SeqCst)))
    }

    /// Sends an ordered message without waiting for its position.
    pub(crate) async fn submit(&self, payload: Bytes) -> Result<(), SendError> {
        self.send_counted(1, self.node.multicast().submit(payload)).await
    }

    /// Gives up the group that this agent has created, if `is_unused` and no message was sent.
    pub(crate) fn give_up(&self, is_unused: impl FnOnce() -> bool) -> bool {
        // A sender counts its message before it reads the flag, so one of the two sees the other.
        self.group.give_up(|| is_unused() && self.sent.load(Ordering::SeqCst) == 0)
    }

    /// Runs `send` and counts its messages.
    async fn send_counted<T>(
        &self,
        count: u64,
        send: impl Future<Output = Result<T, SendError>>,
    ) -> Result<T, SendError> {
        // Counted first, because the message is sent even if the client does not wait.
        self.sent.fetch_add(count, Ordering::SeqCst);
        let mut unsent = Unsent { counter: &self.sent, count };
        if self.group.is_given_up() {
            return Err(SendError::Leaving);
        }

        send.await.inspect(|_| unsent.count = 0)
    }

    /// Waits until the requested number of nodes has a rumor that was published here.
    pub(crate) async fn wait_delivered(
        &self,
        sequence: u64,
        audience: v1::Audience,
    ) -> Result<v1::Reach, Status> {
        let v1::Audience { nodes, within_ms } = audience;
        let until = within_ms.and_then(|ms| Instant::now().checked_add(Duration::from_millis(ms)));
        // An agent that has just started does not know all members yet.
        let knows_all = nodes > 0 || before(until, self.wait_members_known()).await.is_some();

        let is_enough = |reach: &Reach| match nodes {
            0 => reach.lacking == 0 && knows_all,
            nodes => reach.heard as u64 >= nodes,
        };

        // The node follows only so many rumors at once. An error would make the client repeat the call, and each
        // repetition would publish another copy.
        let turn_until = until.map(|until| until.max(Instant::now() + TRACKING_PATIENCE));
        let turn = before(turn_until, self.node.spread(sequence)).await;

        let stopped = || unknown(PublishError::Stopped);
        let reach = if let Some(tracking) = turn {
            let mut tracking = tracking.ok_or_else(stopped)?;
            before(until, tracking.until(is_enough)).await.transpose().map_err(unknown)?;
            tracking.reach()
        } else {
            let gossip = self.node.brief_status().await.gossip.ok_or_else(stopped)?;
            unconfirmed_reach(&gossip, |id| self.node.name_of(id))
        };

        Ok(v1::Reach {
            enough: is_enough(&reach),
            heard: reach.heard as u64,
            lacking: reach.lacking as u64,
            missing: reach.missing,
        })
    }

    /// Waits until this agent knows all members of its group, and all nodes that they know.
    async fn wait_members_known(&self) {
        let observing = async {
            self.node.wait_role(true).await;
            self.group.route.upstream().connected().await
        };
        tokio::select! {
            _ = observing => return,
            () = self.group.joined() => {}
        }

        self.node.wait_progress(|progress| progress.knows_members).await;
    }
}

/// Messages that are taken off their counter again if their send fails or is cancelled.
struct Unsent<'a> {
    counter: &'a AtomicU64,
    count: u64,
}

impl Drop for Unsent<'_> {
    fn drop(&mut self) {
        self.counter.fetch_sub(self.count, Ordering::SeqCst);
    }
}

fn failures<E>(results: &[Result<u64, E>]) -> u64 {
    results.iter().filter(|result| result.is_err()).count() as u64
}

/// Returns the reach of a rumor that no other node has confirmed. Of the missing nodes, it names the neighbors.
fn unconfirmed_reach(gossip: &gossip::Status, name_of: impl Fn(NodeId) -> String) -> Reach {
    let mut missing: Vec<String> = gossip.neighbors.iter().map(|(id, _)| name_of(*id)).collect();
    missing.sort();

    // A node with fixed neighbors knows no members.
    let lacking = gossip.members.saturating_sub(1).max(missing.len());
    Reach { heard: 1, lacking, missing }
}

/// Waits for `future` until the deadline, if there is one.
async fn before<F: Future>(deadline: Option<Instant>, future: F) -> Option<F::Output> {
    match deadline {
        Some(deadline) => timeout_at(deadline, future).await.ok(),
        None => Some(future.await),
    }
}

/// The topic of a message that a client publishes.
pub(crate) fn to_topic(text: &str) -> Result<Topic, Status> {
    if text.is_empty() { Ok(Topic::default()) } else { topic(text).map_err(invalid) }
}

/// A value as subscribers get it.
pub(crate) fn to_rumor(value: &Value) -> v1::Rumor {
    let rumor = v1::Rumor {
        origin: value.origin.to_string(),
        payload: value.payload.clone().unwrap_or_default(),
        topic: value.topic.to_string(),
        time_ms: value.time_ms,
        ..<_>::default()
    };
    with_version(rumor, value.version, value.payload.is_none())
}

pub(crate) fn publish_error(error: PublishError) -> Status {
    match error {
        PublishError::TooLarge { .. } => invalid(error),
        PublishError::Full => refused(Code::ResourceExhausted, error),
        PublishError::NoGossip => refused(Code::FailedPrecondition, error),
        PublishError::Stopped => unknown(error),
    }
}

fn send_error(error: SendError) -> Status {
    match error {
        SendError::Unknown | SendError::Stopped => unknown(error),
        SendError::TooLarge { .. } => invalid(error),
        SendError::WindowFull => refused(Code::ResourceExhausted, error),
        SendError::NoOrder => refused(Code::FailedPrecondition, error),
        SendError::Leaving => unavailable("the agent is leaving the group, or only observes it"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unconfirmed_rumor_lacks_all_other_nodes() {
        let neighbors = vec![(NodeId::from_raw(1), true), (NodeId::from_raw(2), false)];
        let lacking = |members| {
            let status = gossip::Status { members, neighbors: neighbors.clone(), ..<_>::default() };
            unconfirmed_reach(&status, |id| id.to_string()).lacking
        };

        assert_eq!(lacking(50), 49);
        assert_eq!(lacking(0), 2, "with fixed neighbors");
    }
}
