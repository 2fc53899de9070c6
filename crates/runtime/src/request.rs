//! Requests from the handles of a node to its driver.

use crate::{
    batch::Receipt,
    bounded_queue::{DriverWaker, Receiver, Sender, Stopped, bounded_queue},
    error::{ForgetError, PublishError},
    event::LinkStatus,
    label::Facts,
    lease::Grant,
    ready_flag::ReadyFlag,
    rumor::Reach,
    values::RetainError,
};
use bytes::Bytes;
use roundelay_core::{
    InstanceId, Name, NodeId, View, bootstrap, change,
    gossip::{FOLLOWED_MAX, Topic},
    holders,
    holds::{self, HoldId},
    id::MessageId,
    roles, scheduler, stack,
    stray::Contact,
    tokenring::{Access, LockName, Refusal, Wait},
    values,
};
use std::{
    ops::Range,
    sync::Arc,
    task::{Poll, ready},
    time::Duration,
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};

/// The maximum length of each queue.
const REQUESTS_MAX: usize = 1024;
/// The maximum size of the payloads in a queue, in bytes. A single payload always fits.
const PAYLOAD_BYTES_MAX: usize = 4 << 20;

pub(crate) type Reply<T, E> = oneshot::Sender<Result<T, E>>;

/// A request that the driver can always accept.
pub(crate) enum Request {
    /// Creates the group, with one of the commands for that.
    Start {
        command: Box<roundelay_core::stack::Command>,
        reply: Reply<View, bootstrap::StartError>,
    },
    /// Lets other members create the group without absent members.
    AllowAbsent,
    /// Recovers the group without a quorum.
    Force { command: Box<roundelay_core::stack::Command>, reply: Reply<View, change::ForceError> },
    /// Retains the ordered messages after this position.
    KeepAfter(u64),
    /// Changes the size of the group, or chooses the group to observe.
    Roles(roles::Command),
    /// Acquires a lock. The ticket identifies the request, and later its guard.
    Lock { lock: LockName, ticket: u64, access: Access, wait: Wait, reply: Reply<Grant, Refusal> },
    /// Releases a lock, or cancels the request for it.
    Unlock { lock: LockName, ticket: u64, done: Option<oneshot::Sender<()>> },
    /// Begins, finishes or forgets a job.
    Job { ticket: u64, command: Box<scheduler::Command>, reply: oneshot::Sender<scheduler::Answer> },
    /// Asks the members who holds a lock.
    Holders { question: Box<holders::Question>, replies: mpsc::Sender<(NodeId, holders::Clients)> },
    /// Ends the `Job` or `Holders` request with this ticket.
    EndQuery(u64),
    /// Takes, renews, releases or breaks holds.
    Hold { ticket: u64, command: Box<holds::Command>, reply: oneshot::Sender<holds::Answer> },
    /// Withdraws the `Hold` request with this ticket, whose caller has not read the answer.
    AbandonHold { ticket: u64, answer: oneshot::Receiver<holds::Answer> },
    /// Like `Lock`, for a guard in place of a hold.
    ReturnHold { lock: LockName, ticket: u64, id: HoldId, reply: Reply<Grant, Refusal> },
    /// Reads the state of the core.
    Inspect(Box<dyn FnOnce(&stack::Stack) + Send>),
    /// Returns the state of the outgoing links.
    Links(oneshot::Sender<Vec<LinkStatus>>),
    /// Tracks the delivery of a rumor of this node. The sender is dropped if there is no such rumor.
    Follow { sequence: u64, reach: watch::Sender<Option<Reach>> },
    /// Stops tracking a rumor, unless another caller still tracks it.
    Unfollow { sequence: u64 },
    /// Counts the rumors that no neighbor has confirmed, and requests confirmations.
    Unconfirmed(oneshot::Sender<usize>),
    /// Returns the number after the rumors from the first of these on that a neighbor has. Unless that covers all of
    /// them, it requests a receipt.
    Keeper { origin: InstanceId, sequences: Range<u64>, reply: oneshot::Sender<u64> },
    /// Answers when all values are in the data directory, or with the reason why they are not.
    SaveValues(Reply<(), String>),
    /// A command about values that has no answer.
    Values(values::Command),
    /// Lets the members confirm a change.
    ChangeValue { ticket: u64, change: values::Change, reply: oneshot::Sender<values::Outcome> },
    /// Gives up waiting for that.
    WithdrawChange { ticket: u64 },
    /// Removes a dead member from the member list.
    Forget { member: Name, reply: Reply<(), ForgetError> },
    /// Adds a neighbor for gossip.
    AddNeighbor { name: Name, address: String },
    /// Asks whether the join addresses lead only to other groups.
    FindOtherGroup(oneshot::Sender<Option<Contact>>),
    /// Leaves the group, then stops.
    Leave { is_patient: bool },
    /// Ends a leave at once.
    Halt,
    /// Stops without leaving.
    Stop,
}

/// Sends [`Request::EndQuery`] with this ticket when it is dropped.
pub(crate) struct OpenQuery<'a> {
    requests: &'a Requests,
    ticket: u64,
}

impl<'a> OpenQuery<'a> {
    pub(crate) fn new(requests: &'a Requests, ticket: u64) -> Self {
        Self { requests, ticket }
    }
}

impl Drop for OpenQuery<'_> {
    fn drop(&mut self) {
        self.requests.send_now(Request::EndQuery(self.ticket));
    }
}

/// A message for the total order. The driver takes it when the window has room.
pub(crate) struct Submit {
    pub(crate) payload: Bytes,
    pub(crate) facts: Facts,
    /// Receives the position.
    pub(crate) reply: Option<Receipt>,
}

/// A rumor. The driver takes it unless too many earlier ones are unconfirmed.
pub(crate) struct Publish {
    pub(crate) topic: Topic,
    pub(crate) id: Option<MessageId>,
    pub(crate) wants_receipt: bool,
    pub(crate) content: Publication,
}

/// The content of a rumor, and the caller that waits for its number.
pub(crate) enum Publication {
    Plain {
        payload: Bytes,
        reply: Reply<u64, PublishError>,
    },
    /// The new value of the topic, or None to remove it.
    Value {
        payload: Option<Bytes>,
        /// The node refuses the change from this time of the boot clock on.
        deadline: Option<Duration>,
        reply: Reply<u64, RetainError>,
    },
    /// A value that the members have confirmed.
    Confirmed {
        value: Arc<values::Value>,
        reply: Reply<u64, RetainError>,
    },
}

impl Publish {
    /// Its share of the queue, which has room for about as many messages in blocks as single ones.
    pub(crate) fn queued_bytes(&self) -> usize {
        let further = self.topic.messages() as usize - 1;
        self.content.bytes().max(further * (PAYLOAD_BYTES_MAX / REQUESTS_MAX))
    }
}

impl Publication {
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::Plain { payload, .. } | Self::Value { payload: Some(payload), .. } => {
                payload.len()
            }
            Self::Value { payload: None, .. } => 0,
            Self::Confirmed { value, .. } => value.bytes(),
        }
    }
}

/// The queues to the driver.
///
/// All requests share one queue, so that an unlock never overtakes its lock. This queue is
/// unbounded, because a guard that is dropped cannot wait. The permits limit it nevertheless: there
/// is at most one unlock for each request that had a permit.
pub(crate) struct Requests {
    queue: mpsc::UnboundedSender<(Request, Option<OwnedSemaphorePermit>)>,
    permits: Arc<Semaphore>,
    /// Limits the number of tracked rumors.
    pub(crate) followers: Arc<Semaphore>,
    pub(crate) sends: Sender<Submit>,
    pub(crate) publications: Sender<Publish>,
}

/// The receiving halves of the queues.
pub(crate) struct Incoming {
    requests: mpsc::UnboundedReceiver<(Request, Option<OwnedSemaphorePermit>)>,
    is_ready: ReadyFlag,
    pub(crate) sends: Receiver<Submit>,
    pub(crate) publications: Receiver<Publish>,
}

impl Requests {
    pub(crate) fn new(driver: &DriverWaker) -> (Self, Incoming) {
        let (queue, requests) = mpsc::unbounded_channel();
        let (sends, to_send) = bounded_queue(REQUESTS_MAX, PAYLOAD_BYTES_MAX, driver);
        let (publications, to_publish) = bounded_queue(REQUESTS_MAX, PAYLOAD_BYTES_MAX, driver);

        let is_ready = ReadyFlag::new(driver);
        let incoming = Incoming { requests, is_ready, sends: to_send, publications: to_publish };

        let permits = Arc::new(Semaphore::new(REQUESTS_MAX));
        let followers = Arc::new(Semaphore::new(FOLLOWED_MAX));
        (Self { queue, permits, followers, sends, publications }, incoming)
    }

    /// Sends a request, once there is room for it.
    pub(crate) async fn send(&self, request: Request) -> Result<(), Stopped> {
        let permit = Arc::clone(&self.permits).acquire_owned().await.map_err(|_| Stopped)?;
        self.queue.send((request, Some(permit))).map_err(|_| Stopped)
    }

    /// Sends a release, cancellation or stop without waiting for room. A stopped node ignores it.
    pub(crate) fn send_now(&self, request: Request) {
        let _ = self.queue.send((request, None));
    }
}

impl Incoming {
    /// Polls for the next request. The last handle sends [`Request::Stop`] before the queue closes.
    pub(crate) fn poll_request(&mut self) -> Poll<Request> {
        self.is_ready.poll(|cx| match ready!(self.requests.poll_recv(cx)) {
            Some((request, _permit)) => Poll::Ready(request),
            None => Poll::Pending,
        })
    }

    /// Returns the next request, if there is one now.
    pub(crate) fn next_request(&mut self) -> Option<Request> {
        let (request, _permit) = self.requests.try_recv().ok()?;
        Some(request)
    }
}
