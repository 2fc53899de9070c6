//! Requests from the handles of a node to its driver.

use crate::{
    bounded_queue::{Closed, DriverWaker, Receiver, Sender, bounded_queue},
    error::{ForgetError, PublishError, SendError},
    event::LinkStatus,
    lease::Grant,
    ready_flag::ReadyFlag,
    rumor::Reach,
};
use bytes::Bytes;
use roundelay_core::{
    Name, NodeId, View, bootstrap, change,
    gossip::{self, FOLLOWED_MAX, Origin, Topic},
    holders, jobs,
    multicast::Delivery,
    node::Status,
    tokenring::{Access, LockName, LockStatus, Refusal, Wait},
};
use std::{
    ops::Bound,
    sync::Arc,
    task::{Poll, ready},
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};

/// The maximum length of each queue.
const REQUESTS_MAX: usize = 1024;
/// The maximum size of the payloads in a queue, in bytes. A single payload always fits.
const PAYLOAD_BYTES_MAX: usize = 4 << 20;

/// A request that the driver can always accept.
#[derive(Debug)]
pub(crate) enum Request {
    /// Creates the group.
    Start {
        reply: oneshot::Sender<Result<View, bootstrap::StartError>>,
    },
    /// Creates the group without these members, which are not running.
    StartWithout {
        absent: Vec<Name>,
        reply: oneshot::Sender<Result<View, bootstrap::StartError>>,
    },
    /// Agrees to such starts of other members.
    AllowAbsent,
    /// Recovers the group without a quorum.
    Force {
        dead: Vec<Name>,
        reply: oneshot::Sender<Result<View, change::ForceError>>,
    },
    Lock {
        lock: LockName,
        ticket: u64,
        access: Access,
        wait: Wait,
        reply: oneshot::Sender<Result<Grant, Refusal>>,
    },
    /// Releases a lock, or cancels the request for it.
    Unlock {
        lock: LockName,
        ticket: u64,
        done: Option<oneshot::Sender<()>>,
    },
    Query(Query),
    Status {
        reply: oneshot::Sender<Status>,
    },
    Members {
        reply: oneshot::Sender<Vec<gossip::Member>>,
    },
    FormerMembers {
        reply: oneshot::Sender<Vec<gossip::Member>>,
    },
    SettledRumors {
        reply: oneshot::Sender<Vec<(Origin, u64)>>,
    },
    Links {
        reply: oneshot::Sender<Vec<LinkStatus>>,
    },
    History {
        reply: oneshot::Sender<Vec<Delivery>>,
    },
    /// Reports how far a rumor of this node has spread. Without an answer, there is no such rumor.
    Follow {
        sequence: u64,
        reach: watch::Sender<Option<Reach>>,
    },
    Unfollow {
        sequence: u64,
    },
    /// Counts the rumors that no neighbor has confirmed, and requests confirmations.
    Unconfirmed {
        reply: oneshot::Sender<usize>,
    },
    /// Returns the peers from which these rumors arrived.
    BroughtBy {
        rumors: Vec<(Origin, u64)>,
        reply: oneshot::Sender<Vec<Option<NodeId>>>,
    },
    /// Removes a dead member from the member list.
    Forget {
        member: Name,
        reply: oneshot::Sender<Result<(), ForgetError>>,
    },
    /// Exchanges rumors with this peer, too.
    AddNeighbor {
        name: Name,
        address: String,
    },
    /// Leaves the group, then stops.
    Leave,
    /// Stops without leaving.
    Stop,
}

/// A request about jobs, or about the state of locks.
#[derive(Debug)]
pub(crate) enum Query {
    Job {
        ticket: u64,
        command: Box<jobs::Command>,
        reply: oneshot::Sender<jobs::Answer>,
    },
    Holders {
        question: Box<holders::Question>,
        replies: mpsc::Sender<(NodeId, holders::Clients)>,
    },
    /// Ends one of the two requests above.
    End {
        ticket: u64,
    },
    Jobs {
        reply: oneshot::Sender<Vec<jobs::Record>>,
    },
    Locks {
        from: Bound<LockName>,
        limit: usize,
        reply: oneshot::Sender<Vec<LockStatus>>,
    },
}

/// Ends the query with this ticket when it is dropped.
pub(crate) struct OpenQuery<'a>(pub(crate) &'a Requests, pub(crate) u64);

impl Drop for OpenQuery<'_> {
    fn drop(&mut self) {
        // An error says that the node has stopped.
        let _ = self.0.say(Request::Query(Query::End { ticket: self.1 }));
    }
}

/// A message for the total order. The driver takes it when the window has room.
#[derive(Debug)]
pub(crate) struct Send {
    pub(crate) payload: Bytes,
    /// Receives the position.
    pub(crate) placed: Option<oneshot::Sender<Result<u64, SendError>>>,
}

/// A rumor. The driver takes it while few enough are unconfirmed.
#[derive(Debug)]
pub(crate) struct Publish {
    pub(crate) topic: Topic,
    pub(crate) payload: Bytes,
    pub(crate) reply: oneshot::Sender<Result<u64, PublishError>>,
}

/// The queues to the driver.
///
/// All requests share one queue, so that an unlock never overtakes its lock. This queue has no limit of its own,
/// because a guard that is dropped cannot wait. The permits limit it nevertheless: there is at most one unlock for
/// each request that had a permit.
#[derive(Clone, Debug)]
pub(crate) struct Requests {
    queue: mpsc::UnboundedSender<(Request, Option<OwnedSemaphorePermit>)>,
    permits: Arc<Semaphore>,
    followers: Arc<Semaphore>,
    sends: Sender<Send>,
    publications: Sender<Publish>,
}

/// The receiving halves of the queues.
#[derive(Debug)]
pub(crate) struct Incoming {
    requests: mpsc::UnboundedReceiver<(Request, Option<OwnedSemaphorePermit>)>,
    is_ready: ReadyFlag,
    /// Whether the last handle was dropped.
    hung_up: bool,
    pub(crate) sends: Receiver<Send>,
    pub(crate) publications: Receiver<Publish>,
}

/// The driver has stopped.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stopped;

impl Requests {
    pub(crate) fn new(driver: &DriverWaker) -> (Self, Incoming) {
        let (queue, requests) = mpsc::unbounded_channel();
        let (sends, to_send) = bounded_queue(REQUESTS_MAX, PAYLOAD_BYTES_MAX, Arc::clone(driver));
        let (publications, to_publish) =
            bounded_queue(REQUESTS_MAX, PAYLOAD_BYTES_MAX, Arc::clone(driver));
        let permits = Arc::new(Semaphore::new(REQUESTS_MAX));
        let followers = Arc::new(Semaphore::new(FOLLOWED_MAX));
        (
            Self { queue, permits, followers, sends, publications },
            Incoming {
                requests,
                is_ready: ReadyFlag::new(driver),
                hung_up: false,
                sends: to_send,
                publications: to_publish,
            },
        )
    }

    /// Sends a request, once there is room for it.
    pub(crate) async fn ask(&self, request: Request) -> Result<(), Stopped> {
        let permit = Arc::clone(&self.permits).acquire_owned().await.map_err(|_| Stopped)?;
        self.queue.send((request, Some(permit))).map_err(|_| Stopped)
    }

    /// Waits until the node can track another rumor.
    pub(crate) async fn may_follow(&self) -> OwnedSemaphorePermit {
        let permit = Arc::clone(&self.followers).acquire_owned().await;
        permit.expect("this semaphore is never closed")
    }

    /// Sends a request that cannot wait: an unlock, or a stop.
    pub(crate) fn say(&self, request: Request) -> Result<(), Stopped> {
        self.queue.send((request, None)).map_err(|_| Stopped)
    }

    /// Queues a message for the total order, once there is room for it.
    pub(crate) async fn send(
        &self,
        payload: Bytes,
        placed: Option<oneshot::Sender<Result<u64, SendError>>>,
    ) -> Result<(), Stopped> {
        let bytes = payload.len();
        self.sends.push(Send { payload, placed }, bytes).await.map_err(|Closed| Stopped)
    }

    /// Queues a rumor, once there is room for it.
    pub(crate) async fn publish(
        &self,
        topic: Topic,
        payload: Bytes,
        reply: oneshot::Sender<Result<u64, PublishError>>,
    ) -> Result<(), Stopped> {
        let bytes = payload.len();
        let publish = Publish { topic, payload, reply };
        self.publications.push(publish, bytes).await.map_err(|Closed| Stopped)
    }
}

impl Incoming {
    /// Returns the next request, and once `None` after the last handle was dropped.
    pub(crate) fn poll_request(&mut self) -> Poll<Option<Request>> {
        if self.hung_up {
            return Poll::Pending;
        }
        let requests = &mut self.requests;
        let received = ready!(self.is_ready.poll(|cx| requests.poll_recv(cx)));
        self.hung_up = received.is_none();
        Poll::Ready(received.map(|(request, _permit)| request))
    }

    /// Returns the next request, if there is one now.
    pub(crate) fn next_request(&mut self) -> Option<Request> {
        Some(self.requests.try_recv().ok()?.0)
    }
}
