//! One `Lock` call of a client: its validated request, and the channel for its events.

use super::jobs;
use futures_util::Stream;
use roundelay::{Access, LockName, Node};
use roundelay_client::api::{
    invalid, lock_name,
    v1::{self, lock_event::Kind},
};
use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll},
    time::Duration,
};
use tokio::sync::mpsc;
use tonic::Status;

/// The most unread events per call. Further renewals are dropped.
const EVENTS_MAX: usize = 8;

/// Set if the agent has closed a connection, rather than its client.
pub(crate) type ClosedByAgent = Arc<AtomicBool>;

/// Boxed, because a channel allocates 32 slots at once and thousands of calls may wait.
type Event = Box<Result<v1::LockEvent, Status>>;

/// The agent's end of a call.
pub(crate) struct LockCall {
    pub(crate) request: v1::LockRequest,
    pub(crate) lock: LockName,
    pub(crate) access: Access,
    events: mpsc::Sender<Event>,
    closed_by_agent: ClosedByAgent,
}

/// The response stream of a call. It is dropped when the client disconnects.
pub(crate) struct LockEvents(mpsc::Receiver<Event>);

/// The reason why a call ends without the lock.
pub(crate) enum NotGranted {
    /// The job is not due, because this run has succeeded.
    Skipped(Box<v1::Run>),
    Failed(Status),
}

impl LockCall {
    pub(crate) fn new(
        mut request: v1::LockRequest,
        node: &Node,
        closed_by_agent: ClosedByAgent,
    ) -> Result<(Self, LockEvents), Status> {
        let lock = lock_name(&request.lock).map_err(invalid)?;
        jobs::complete(&mut request, node)?;

        let access = match (request.shared, u16::try_from(request.permits)) {
            (false, Ok(0)) => Access::Exclusive,
            (true, Ok(0)) => Access::Shared,
            // The node refuses too many permits.
            (false, permits) => Access::Counted(permits.unwrap_or(u16::MAX)),
            (true, _) => {
                return Err(invalid("a lock cannot be shared and have permits at the same time"));
            }
        };

        let (events, stream) = mpsc::channel(EVENTS_MAX);
        Ok((Self { request, lock, access, events, closed_by_agent }, LockEvents(stream)))
    }

    /// The longest time that the client waits for the lock.
    pub(crate) fn wait(&self) -> Option<Duration> {
        self.request.wait_ms.map(Duration::from_millis)
    }

    /// Sends an event. Returns false if the client is gone or has too many unread events.
    pub(crate) fn try_send(&self, kind: Kind) -> bool {
        self.events.try_send(Box::new(Ok(v1::LockEvent { kind: Some(kind) }))).is_ok()
    }

    /// Sends an event or the final error, unless the client is gone.
    pub(crate) async fn send(&self, event: Result<Kind, Status>) {
        let event = Box::new(event.map(|kind| v1::LockEvent { kind: Some(kind) }));
        let _ = self.events.send(event).await;
    }

    /// Tells a client with a time limit how long the answer may take.
    pub(crate) fn announce_delay(&self, within: Duration) {
        self.try_send(Kind::Waiting(v1::Waiting { within_ms: within.as_millis() as u64 }));
    }

    /// Waits until the call has ended.
    pub(crate) async fn closed(&self) {
        self.events.closed().await;
    }

    /// Whether the client may still use the lock after the call has ended. A member cannot tell
    /// when the client of an observer exits.
    pub(crate) fn client_may_continue(&self) -> bool {
        self.request.relayed || self.closed_by_agent.load(Ordering::Acquire)
    }
}

impl Stream for LockEvents {
    type Item = Result<v1::LockEvent, Status>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_recv(cx).map(|event| event.map(|event| *event))
    }
}

impl From<Status> for NotGranted {
    fn from(error: Status) -> Self {
        Self::Failed(error)
    }
}
