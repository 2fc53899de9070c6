//! The driver: an event loop that connects the state machine of a node to time, network, disk and application.
//!
//! One task does all the work. It polls a fixed list of sources, passes each input to the core, and performs the
//! effects in order. The driver also reads the connections of the peers itself, so a message crosses no channel and no
//! other task.

mod data_dir;
mod effects;
mod emitted;
pub(crate) mod engine;
mod frames;
mod giving_way;
mod links;
mod log_limiter;
mod members;
mod pauses;
mod reader;
#[cfg_attr(not(feature = "recording"), path = "disabled/recording.rs")]
mod recording;
mod replies;
mod requests;
pub(crate) mod start;
mod stopping;
mod timers;

use crate::{
    clock::Clock,
    event::{Event, Installed},
    ready_flag::ReadyFlag,
    request::{Incoming, Publish, Request, Submit},
    shared::Shared,
    storage::{StorageError, jobs::JobFile},
    transport::{LinkEvent, inbound::FromPeer},
    wire,
};
use bytes::Bytes;
use data_dir::DataDir;
use links::{LinkChange, Links};
use log_limiter::LogLimiter;
use pauses::Pauses;
use reader::ReaderState;
use recording::Recording;
use replies::Replies;
use roundelay_core::{
    EffectOf, Input, NodeId, Rng, Time, gossip, jobs, multicast,
    stack::{Command, Stack, Timer},
};
use std::{
    future::poll_fn,
    sync::{Arc, atomic::Ordering},
    task::{self, Poll},
};
use timers::{Alarm, Timers};
use tokio::{
    runtime::{Handle, RuntimeFlavor},
    sync::{mpsc, watch},
    task::JoinHandle,
};

/// The number of inputs after which a batch ends, even if more are waiting.
const BATCH: usize = 256;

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
    /// The state of the application at a position, or `None` if it refused the request.
    Snapshot(u64, Option<Bytes>),
    Timer,
}

/// The number of sources in [`Driver::poll_source`].
const SOURCES: usize = 8;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Running,
    /// The node completes earlier requests of the application. It was asked to leave at this time.
    Finishing(Time),
    /// The node hands over its tokens. It was asked to leave at this time.
    Leaving(Time),
    /// The node handles no more inputs.
    Stopped,
}

/// The handles that close the sockets of a node, in the order of their use.
struct Shutdown {
    /// Dropped to stop accepting connections.
    listen: watch::Sender<()>,
    listener: JoinHandle<()>,
    /// Dropped to end incoming connections.
    connect: watch::Sender<()>,
    /// Closed when all sockets are closed.
    all_closed: mpsc::Receiver<()>,
}

/// The core of a node, with its clock, links, disk and queues.
struct Driver {
    node: Stack,
    rng: Rng,
    clock: Clock,
    pauses: Pauses,
    now: Time,
    effects: Vec<EffectOf<Stack>>,
    timers: Timers<Timer>,
    links: Links,
    link_events: (ReadyFlag, mpsc::Receiver<LinkEvent>),
    incoming: Incoming,
    replies: Replies,
    job_file: Option<JobFile>,
    shared: Arc<Shared>,
    phase: Phase,
    /// The current view, while this node is a member of it.
    installed: Option<Arc<Installed>>,
    /// The end of the lease, as it was last published to the guards.
    lease: Time,
    /// The number of inputs in this batch.
    inputs: usize,
    /// The source that is polled first. It rotates, so that no source starves.
    turn: usize,
    alarm: Alarm,
    reader: ReaderState,
    wakeups: PendingWakeups,
    /// Whether the core also emits rumors in FIFO order.
    wants_fifo: bool,
    log_limiter: LogLimiter,
    data_dir: DataDir,
    recording: Option<Recording>,
    cache: wire::DecodeCache,
    /// The number of skipped messages, which only a newer version understands.
    unknown: u64,
}

/// The kinds of subscribers that have unread items and were not woken yet.
#[derive(Default)]
struct PendingWakeups {
    events: bool,
    rumors: bool,
}

impl Driver {
    async fn run(mut self, shutdown: Shutdown) {
        let found = self.data_dir.found.take();
        if let Some(saved) = &found {
            self.learn_saved(saved);
        }
        self.input(Input::Start(found.map(Box::new)));
        let records = self.job_file.as_ref().map(JobFile::load).unwrap_or_default();
        if !records.is_empty() {
            self.command(Command::Jobs(jobs::Command::Restore(records)));
        }
        self.note_group();
        let is_single_threaded = Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread;
        while self.phase != Phase::Stopped {
            self.fire_due();
            match poll_fn(|cx| Poll::Ready(self.poll_wakeup(cx))).await {
                Poll::Ready(wakeup) => {
                    self.now = self.clock.now();
                    self.on_wakeup(wakeup);
                    self.report_unclaimed();
                    if self.inputs >= BATCH {
                        self.end_batch();
                        // Lets the tasks of the links run.
                        tokio::task::yield_now().await;
                    }
                }
                Poll::Pending if self.wake_application() => {
                    run_ready_tasks().await;
                    if is_single_threaded && self.shared.unread.has_untaken() {
                        // The reader is the main task of the runtime, which runs after all other tasks.
                        tokio::task::yield_now().await;
                    }
                }
                // No input is waiting, so the batch ends here.
                Poll::Pending => {
                    let has_timers = self.timers.has_end_of_batch();
                    self.end_batch();
                    // Timers may have made room for messages that could not be accepted before.
                    if !has_timers && self.phase != Phase::Stopped {
                        self.set_alarm();
                        self.sleep().await;
                    }
                }
            }
        }
        self.end_batch();
        // Boxed, because this large future is needed only once.
        Box::pin(self.close(shutdown)).await;
    }

    /// Sleeps until the alarm fires or a source wakes this task. Poll all sources first.
    async fn sleep(&mut self) {
        let mut woken = false;
        poll_fn(|_| match self.alarm.poll() {
            Poll::Pending if !std::mem::replace(&mut woken, true) => Poll::Pending,
            _ => Poll::Ready(()),
        })
        .await;
        self.now = self.clock.now();
    }

    /// Returns the next wake-up, or registers this task to be woken.
    fn poll_wakeup(&mut self, cx: &mut task::Context<'_>) -> Poll<Wakeup> {
        // Registered first, so that no change during this round is missed.
        self.shared.driver.register(cx.waker());
        self.turn = (self.turn + 1) % SOURCES;
        let turn = self.turn;
        let mut sources = (0..SOURCES).map(|source| (turn + source) % SOURCES);
        if let Some(wakeup) = sources.find_map(|source| self.poll_source(source, cx)) {
            return Poll::Ready(wakeup);
        }
        self.alarm.poll().map(|()| Wakeup::Timer)
    }

    fn poll_source(&mut self, source: usize, cx: &mut task::Context<'_>) -> Option<Wakeup> {
        match source {
            0 => if_ready(self.incoming.poll_request()).map(Wakeup::Request),
            1 => {
                let (is_ready, events) = &mut self.link_events;
                if_ready(is_ready.poll(|cx| events.poll_recv(cx)))?.map(Wakeup::Link)
            }
            2 => if_ready(self.links.poll_inbound()).map(Wakeup::Peer),
            3 if self.accepts_sends() => self.incoming.sends.next().map(Wakeup::Submit),
            4 if self.node.accepts_rumors() => {
                self.incoming.publications.next().map(Wakeup::Publish)
            }
            5 => self.shared.unread.take_read().map(Wakeup::Read),
            6 => if_ready(self.data_dir.poll_appended(cx)).map(Wakeup::Appended),
            7 => if_ready(self.poll_snapshot(cx)).map(|(at, state)| Wakeup::Snapshot(at, state)),
            _ => None,
        }
    }

    /// Returns whether to take messages from the application. They wait in their queue until this
    /// node is a member, and its window has room.
    fn accepts_sends(&self) -> bool {
        match self.phase {
            Phase::Running | Phase::Finishing(_) => self.is_member() && self.node.accepts_sends(),
            // The messages are taken in order to refuse them.
            Phase::Leaving(_) | Phase::Stopped => true,
        }
    }

    fn is_member(&self) -> bool {
        self.installed.is_some()
    }

    fn on_wakeup(&mut self, wakeup: Wakeup) {
        if !self.wants_fifo && self.shared.wants_fifo.load(Ordering::SeqCst) {
            self.set_fifo(true);
        }
        match wakeup {
            Wakeup::Request(request) => self.on_requests(request),
            Wakeup::Link(event) => self.on_link(event),
            Wakeup::Peer(from_peer) => self.on_peer(from_peer),
            Wakeup::Submit(submit) => self.on_sends(submit),
            Wakeup::Publish(publish) => self.on_publish(publish),
            Wakeup::Read(bytes) => self.on_read(bytes),
            Wakeup::Appended(Ok(number)) => self.input(Input::Appended(number)),
            Wakeup::Appended(Err(error)) => self.on_storage_error(error),
            Wakeup::Snapshot(position, state) => {
                self.command(Command::Order(multicast::Command::Snapshot { position, state }));
            }
            // The loop fires all timers that are due.
            Wakeup::Timer => {}
        }
    }

    /// Sets whether the core also emits rumors in FIFO order.
    fn set_fifo(&mut self, wanted: bool) {
        self.wants_fifo = wanted;
        self.command(Command::Gossip(gossip::Command::InOrder(wanted)));
    }

    fn on_link(&mut self, event: LinkEvent) {
        self.flush_recording();
        match event {
            LinkEvent::Up { peer, instance, outbox } => {
                let change = self.links.on_up(peer, instance, outbox);
                self.on_linked(peer, change);
            }
            LinkEvent::Reverse(reverse) => {
                let peer = reverse.peer;
                let change = self.links.on_reverse(*reverse);
                self.on_linked(peer, change);
            }
            LinkEvent::Down { peer, outbox } => {
                if self.links.on_down(peer, &outbox) {
                    self.input(Input::LinkDown(peer));
                }
            }
            LinkEvent::Absent(peer) => self.command(Command::Gossip(gossip::Command::Absent(peer))),
            LinkEvent::Inbound(arrival) => {
                self.shared.learn(&arrival.name);
                if let Some(line) = self.links.on_arrival(*arrival) {
                    self.log(line);
                }
            }
            LinkEvent::Found { name, address, link } => {
                // Gossip may choose the node while it handles this command, and then uses the link.
                self.links.offered = link.map(|link| (name.id(), link));
                self.command(Command::Gossip(gossip::Command::Join { name, address }));
                self.links.offered = None;
            }
            LinkEvent::MistakenForMember { name, address } => {
                self.emit(&Event::MissedBy { name: name.to_string(), address });
            }
            LinkEvent::Log(line) => self.log(line),
        }
    }

    /// Tells the core about a new link, unless it only replaces one to the same instance.
    fn on_linked(&mut self, peer: NodeId, change: LinkChange) {
        if change == LinkChange::Restarted {
            self.input(Input::LinkDown(peer));
        }
        if change != LinkChange::Unchanged {
            self.input(Input::LinkUp(peer));
        }
    }

    /// Fires the timers that wait for the end of the batch, then flushes all output.
    fn end_batch(&mut self) {
        for timer in self.timers.take_end_of_batch() {
            self.input(Input::Timer(timer));
        }
        self.inputs = 0;
        self.flush_recording();
        self.data_dir.flush(self.now);
        self.links.flush();
        self.wake_application();
    }

    /// Wakes the tasks of the application that have something to read. Returns whether there were
    /// any: they may respond at once, and their requests then join this batch.
    fn wake_application(&mut self) -> bool {
        let wakeups = std::mem::take(&mut self.wakeups);
        if wakeups.events {
            self.shared.events.wake();
        }
        if wakeups.rumors {
            self.shared.rumors.wake();
            self.shared.fifo_rumors.wake();
        }
        if wakeups.rumors && self.wants_fifo && !self.shared.has_fifo_subscribers() {
            self.set_fifo(false);
        }
        let delivered = !self.reader.delivered.is_empty();
        if delivered {
            self.shared.unread.append(&mut self.reader.delivered);
        }
        std::mem::take(&mut self.replies.has_answered) || wakeups.rumors || delivered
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
    let mut yielded = false;
    poll_fn(|cx| {
        if std::mem::replace(&mut yielded, true) {
            return Poll::Ready(());
        }
        // Unlike `yield_now`, this does not poll the system for I/O first.
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}
