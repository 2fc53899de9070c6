//! The driver: an event loop that connects the state machine of a node to time, network, disk and application.
//!
//! One task does all the work. It polls a fixed list of sources, passes each input to the core, and performs the
//! effects in order. The driver also reads the connections of the peers itself, so a message crosses no channel and no
//! other task.
//!
//! # Parts
//!
//! Each part owns its state, and calls only parts that are further down in this table.
//!
//! | module | job |
//! | --- | --- |
//! | `start` | builds the parts, and runs the driver on a thread or as a task |
//! | this one | waits for the next piece of work, ends batches, and shuts down |
//! | `requests` | turns the requests of the application into commands |
//! | `departure` | takes the steps of leaving the group |
//! | `peers` | turns link events and frames into inputs |
//! | `executor` | passes an input to the core, and hands each effect to one of the parts below |
//! | `machine` | the core, with its random numbers and its `recording` |
//! | `lease_keeper` | publishes the lease on which the guards depend |
//! | `application` | answers callers, and passes on events, rumors and deliveries |
//! | `sockets` | opens and closes the sockets of the node |
//! | `links` | one link per peer and direction, and the messages of this batch |
//! | `members` | the names and addresses of members |
//! | `labels` | the origins and ids of ordered messages |
//! | `data_dir` | the saved record, holds and values, and the durable log |
//! | `giving_way`, `log_limiter` | sets the data of a losing branch aside; limits repeated log lines |
//! | `stalls`, `fitness` | measures the stalls of the process; words the log lines about unfit machines |
//! | `timers` | the timers of the core, and the alarm that wakes the loop |
//!
//! A new protocol needs an arm for each request in `requests`, and one for its events in `executor`. Its callers
//! wait for their answers in `application/replies.rs`.
//!
//! `engine` is a separate driver, without I/O.

mod application;
mod data_dir;
mod departure;
pub(crate) mod engine;
mod executor;
mod fitness;
mod giving_way;
mod labels;
mod lease_keeper;
mod links;
mod log_limiter;
mod machine;
mod members;
mod peers;
#[cfg_attr(not(feature = "recording"), path = "disabled/recording.rs")]
mod recording;
mod requests;
pub(crate) mod sockets;
mod stalls;
pub(crate) mod start;
mod timers;

use crate::{
    clock::Clock,
    request::{Publish, Request, Submit},
    shared::Shared,
    storage::StorageError,
    transport::{LinkEvent, inbound::FromPeer},
};
use bytes::Bytes;
use executor::Executor;
use peers::Peers;
use requests::RequestHandler;
use roundelay_core::{Input, holds, multicast, roles, scheduler, stack::Command, values};
use sockets::Sockets;
use std::{
    future::poll_fn,
    sync::Arc,
    task::{self, Poll},
    time::Duration,
};
use timers::Alarm;
use tokio::{
    runtime::{Handle, RuntimeFlavor},
    time::timeout,
};

/// How long the links may take to send what is queued when the node stops.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(500);

/// The event loop of a node.
struct Driver {
    peers: Peers,
    requests: RequestHandler,
    /// Dropped after the queues above, because closing its files may have to wait for the disk.
    executor: Executor,
    clock: Clock,
    alarm: Alarm,
    /// The index of the source that is polled first. It rotates, so that no source starves.
    first_source: usize,
    shared: Arc<Shared>,
}

/// A place where work for the driver arrives.
#[derive(Clone, Copy)]
enum Source {
    Requests,
    LinkEvents,
    Frames,
    Sends,
    Publications,
    Reader,
    DataDir,
    Snapshot,
}

const SOURCES: [Source; 8] = [
    Source::Requests,
    Source::LinkEvents,
    Source::Frames,
    Source::Sends,
    Source::Publications,
    Source::Reader,
    Source::DataDir,
    Source::Snapshot,
];

/// The next piece of work for the driver.
enum Wakeup {
    Request(Request),
    Link(LinkEvent),
    Peer(FromPeer),
    Submit(Submit),
    Publish(Publish),
    /// The application has read this number of bytes, or the number of readers has changed.
    Read(usize),
    /// The durable log is on disk up to this entry, or the data directory has failed.
    Appended(Result<u64, StorageError>),
    /// The holds are on disk up to this save, or the data directory has failed.
    HoldsSaved(Result<u64, StorageError>),
    /// The last change of a job in a save, and whether the save has succeeded.
    JobsSaved((u64, bool)),
    /// The report that changes of values are on disk.
    ValuesSaved(values::Command),
    /// The result of a test of the disk.
    DiskTested(Command),
    /// The state of the application at a position, or `None` if it refused the request.
    Snapshot(u64, Option<Bytes>),
    Timer,
}

impl Driver {
    fn new(
        peers: Peers,
        requests: RequestHandler,
        executor: Executor,
        clock: Clock,
        alarm: Alarm,
        shared: Arc<Shared>,
    ) -> Self {
        Self { peers, requests, executor, clock, alarm, first_source: 0, shared }
    }

    async fn run(
        mut self,
        sockets: Sockets,
        role_settings: Vec<roles::Command>,
        keeps_after: Option<u64>,
    ) {
        self.executor.start(role_settings);
        if let Some(position) = keeps_after {
            self.executor.keep_after(position);
        }

        let is_single_threaded = Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread;

        while !self.executor.has_stopped() {
            self.executor.fire_due();
            self.requests.advance_departure(&mut self.executor);

            let polled = poll_fn(|cx| Poll::Ready(self.poll_wakeup(cx))).await;
            if let Poll::Ready(wakeup) = polled {
                self.on_wakeup(wakeup);
                if self.executor.is_batch_full() {
                    self.executor.end_batch();
                    // Lets the tasks of the links run.
                    tokio::task::yield_now().await;
                }
            } else if self.executor.wake_application() {
                run_ready_tasks().await;
                if is_single_threaded && self.shared.unread.has_untaken() {
                    // The reader is the main task of the runtime, which runs after all other tasks.
                    tokio::task::yield_now().await;
                }
            } else {
                // No input is waiting, so the batch ends here.
                let has_timers = self.executor.has_end_of_batch_timers();
                self.executor.end_batch();

                // Timers may have made room for messages that could not be accepted before.
                if !has_timers && !self.executor.has_stopped() {
                    self.set_alarm();
                    self.sleep().await;
                }
            }
        }

        self.executor.end_batch();
        // Boxed, because this large future is needed only once.
        Box::pin(self.close(sockets)).await;
    }

    /// Returns the next wake-up, or registers this task to be woken.
    fn poll_wakeup(&mut self, cx: &mut task::Context<'_>) -> Poll<Wakeup> {
        // Registered first, so that no change during this round is missed.
        self.shared.driver.register(cx.waker());

        self.first_source = (self.first_source + 1) % SOURCES.len();
        for offset in 0..SOURCES.len() {
            let source = SOURCES[(self.first_source + offset) % SOURCES.len()];
            if let Some(wakeup) = self.poll_source(source, cx) {
                return Poll::Ready(wakeup);
            }
        }

        self.alarm.poll().map(|()| Wakeup::Timer)
    }

    fn poll_source(&mut self, source: Source, cx: &mut task::Context<'_>) -> Option<Wakeup> {
        let executor = &mut self.executor;
        match source {
            Source::Requests => if_ready(self.requests.poll_request()).map(Wakeup::Request),
            Source::LinkEvents => if_ready(self.peers.poll_link_event())?.map(Wakeup::Link),
            Source::Frames => if_ready(executor.links().poll_inbound()).map(Wakeup::Peer),
            Source::Sends => self.requests.next_send(executor).map(Wakeup::Submit),
            Source::Publications => self.requests.next_publication(executor).map(Wakeup::Publish),
            Source::Reader => self.shared.unread.take_read().map(Wakeup::Read),
            Source::DataDir => {
                let data_dir = executor.data_dir();
                let saved = if_ready(data_dir.poll_holds_saved(cx)).map(Wakeup::HoldsSaved);
                let saved = saved
                    .or_else(|| if_ready(data_dir.jobs()?.poll_saved(cx)).map(Wakeup::JobsSaved));
                let saved = saved.or_else(|| {
                    if_ready(data_dir.values()?.poll_saved(cx)).map(Wakeup::ValuesSaved)
                });
                saved
                    .or_else(|| if_ready(data_dir.poll_speed(cx)).map(Wakeup::DiskTested))
                    .or_else(|| if_ready(data_dir.poll_appended(cx)).map(Wakeup::Appended))
            }
            Source::Snapshot => {
                let (position, state) = if_ready(executor.application().poll_snapshot(cx))?;
                Some(Wakeup::Snapshot(position, state))
            }
        }
    }

    fn on_wakeup(&mut self, wakeup: Wakeup) {
        let executor = &mut self.executor;
        executor.set_time(self.clock.now());
        executor.begin_fifo_if_wanted();

        match wakeup {
            Wakeup::Request(request) => self.requests.on_requests(request, executor),
            Wakeup::Link(event) => self.peers.on_link_event(event, executor),
            Wakeup::Peer(from_peer) => self.peers.on_received(from_peer, executor),
            Wakeup::Submit(submit) => self.requests.on_sends(submit, executor),
            Wakeup::Publish(publish) => self.requests.on_publications(publish, executor),
            Wakeup::Read(bytes) => executor.on_read(bytes),
            Wakeup::Appended(Ok(number)) => executor.input(Input::Appended(number)),
            Wakeup::HoldsSaved(Ok(number)) => {
                executor.command(Command::Holds(holds::Command::Saved(number)));
            }
            Wakeup::JobsSaved((change, is_ok)) => {
                executor.command(Command::Scheduler(scheduler::Command::Saved { change, is_ok }));
            }
            Wakeup::ValuesSaved(report) => executor.command(Command::Values(report)),
            Wakeup::Appended(Err(error)) | Wakeup::HoldsSaved(Err(error)) => {
                executor.on_storage_error(error);
            }
            Wakeup::DiskTested(result) => executor.command(result),
            Wakeup::Snapshot(position, state) => {
                executor.command(Command::Order(multicast::Command::Snapshot { position, state }));
            }
            // The loop fires all timers that are due.
            Wakeup::Timer => {}
        }

        executor.report_unclaimed();
    }

    /// Sets the alarm for the next deadline.
    fn set_alarm(&mut self) {
        let deadlines = [self.executor.deadline(), self.requests.departure_deadline()];
        if let Some(next) = deadlines.into_iter().flatten().min() {
            self.alarm.set(next);
        }
    }

    /// Sleeps until the alarm fires or a source wakes this task. Poll all sources first.
    async fn sleep(&mut self) {
        let mut has_slept = false;
        poll_fn(|_| {
            if self.alarm.poll().is_ready() || has_slept {
                return Poll::Ready(());
            }
            has_slept = true;
            Poll::Pending
        })
        .await;

        self.executor.set_time(self.clock.now());
    }

    /// Sends what is queued, then closes the links, the files, and all other connections.
    async fn close(mut self, sockets: Sockets) {
        self.executor.end_recording();

        // The listener closes first, while no peer has a reason to connect. The kernel resets connections that are not
        // accepted by then.
        let connections = sockets.stop_listening().await;

        self.executor.links().close_outgoing();
        if timeout(DRAIN_TIMEOUT, self.drain()).await.is_err() {
            tracing::debug!("some connections to peers did not close in time");
        }

        self.executor.close_files().await;

        let dropped = self.executor.links().dropped();
        let unknown = self.peers.unknown_messages();
        tracing::debug!(dropped, unknown, "the node stops");

        // Dropping the driver closes the incoming links. Then the remaining connections end.
        drop(self);
        if connections.close().await.is_err() {
            tracing::debug!("some incoming connections did not close in time");
        }
    }

    /// Waits until the outgoing links have ended.
    async fn drain(&mut self) {
        while self.executor.links().has_outgoing() {
            match poll_fn(|cx| self.poll_wakeup(cx)).await {
                Wakeup::Link(LinkEvent::Down { peer, outbox }) => {
                    self.executor.links().on_down(peer, &outbox);
                }
                // Two nodes that stop together wait for the end of each other's streams.
                Wakeup::Peer(FromPeer { peer, link, frame: Ok(None) }) => {
                    self.executor.links().on_end(peer, link);
                }
                Wakeup::Appended(Err(error)) | Wakeup::HoldsSaved(Err(error)) => {
                    self.executor.on_storage_error(error);
                }
                _ => {}
            }
        }
    }
}

fn if_ready<T>(poll: Poll<T>) -> Option<T> {
    if let Poll::Ready(value) = poll { Some(value) } else { None }
}

/// Lets all other tasks that are ready run once.
///
/// On a runtime that is shared with the application, a task that has just got an answer often sends its next request.
/// The request for a lock then travels with the token, and the messages of a window travel together.
async fn run_ready_tasks() {
    let mut has_yielded = false;
    poll_fn(|cx| {
        if has_yielded {
            return Poll::Ready(());
        }

        has_yielded = true;
        // Unlike `yield_now`, this does not poll the system for I/O first.
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}
