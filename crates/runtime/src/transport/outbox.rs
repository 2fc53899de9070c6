//! The sending side of a link. The driver writes directly to the connection. Data that the connection does not
//! accept waits in queues, which the task of the link sends later.

use super::{
    channel::Channel,
    framing::{FrameError, Reader},
    pacer::Pacer,
    patience,
    queue::Queues,
    sending::Sending,
};
use crate::{
    sync::lock,
    wire::v1::{Answer, Refused, answer::Kind},
};
use bytes::Bytes;
use prost::Message as _;
use roundelay_core::{
    Time,
    link::{Lane, Subject},
};
use std::{
    future::poll_fn,
    io,
    pin::Pin,
    sync::Mutex,
    task::{Context, Poll, Waker, ready},
    time::Duration,
};
use tokio::{
    io::AsyncWrite as _,
    sync::Notify,
    time::{Instant, sleep},
};

/// The maximum size of an answer, in bytes.
pub(crate) const ANSWER_BYTES_MAX: usize = 8 << 10;
/// How long after a message the peer is pinged. A router may keep a connection open although the peer is gone.
const PING_INTERVAL: Duration = Duration::from_secs(10);
/// How long the peer may stay silent after a ping. Bulk data contains further pings, so a link that makes progress
/// is never silent.
const PING_TIMEOUT: Duration = Duration::from_secs(5);

/// The queues and the connection of a link.
pub(crate) struct Outbox {
    state: Mutex<State>,
    /// Signals the first use after a ping. Most links of a fleet are idle, and need no timer.
    used: Notify,
}

struct State {
    queues: Queues,
    sending: Sending,
    pacer: Pacer,
    created: Instant,
    /// `None` once the link has ended.
    connection: Option<Connection>,
    /// Whether the link ends once the queues are empty.
    closed: bool,
}

struct Connection {
    io: Channel,
    /// Reads the answers of the peer: replies to pings, and the reason for closing the link.
    answers: Reader,
    /// The waker of the link's task.
    task: Option<Waker>,
    /// An error that occurred while the driver wrote.
    write_error: Option<io::ErrorKind>,
    /// Whether anything was sent since the last ping.
    used: bool,
    /// Whether the peer has answered any ping since the last one was due.
    answered: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Ended {
    /// One of the two nodes has closed the link.
    Cleanly,
    /// The peer has closed the link for this reason.
    WithReason(String),
    /// The connection has failed.
    Broken(io::ErrorKind),
}

impl Outbox {
    /// Creates the sending side of a link. The peer has already sent its welcome. Bulk data may delay urgent
    /// messages by `delay_max`.
    pub(crate) fn new(io: Channel, answers: Reader, queues: Queues, delay_max: Duration) -> Self {
        let connection =
            Connection { io, answers, task: None, write_error: None, used: false, answered: true };
        let state = State {
            queues,
            sending: Sending::default(),
            pacer: Pacer::new(delay_max),
            created: Instant::now(),
            connection: Some(connection),
            closed: false,
        };

        Self { state: Mutex::new(state), used: Notify::new() }
    }

    /// Returns whether to send a message: false if it repeats data that is still underway. An admitted message
    /// has to be part of the next [`Self::put`].
    pub(crate) fn admits(&self, lane: Lane, subject: Subject) -> bool {
        let mut state = lock(&self.state);
        let now = state.now();
        state.queues.admits(lane, subject, now)
    }

    /// Sends or queues chunks. Returns how many were dropped, because the link is closed or full.
    pub(crate) fn put(&self, chunks: impl Iterator<Item = (Lane, Bytes)>) -> u64 {
        let mut state = lock(&self.state);
        if let Some(connection) = &mut state.connection
            && !connection.used
        {
            connection.used = true;
            self.used.notify_one();
        }

        let mut dropped = 0;
        for (lane, chunk) in chunks {
            if state.closed || !state.queues.push(lane, chunk) {
                dropped += 1;
            }
        }

        let now = state.now();
        state.queues.end_batch(now);

        state.send_now();
        dropped
    }

    /// Returns the size of all queued data, in bytes, including the overhead of each chunk.
    pub(crate) fn waiting_bytes(&self) -> usize {
        let state = lock(&self.state);
        state.queues.bytes() + state.sending.bytes()
    }

    /// Ends the link once the queues are empty.
    pub(crate) fn close(&self) {
        let mut state = lock(&self.state);
        state.closed = true;
        state.send_now();
    }

    /// Sends an empty frame for the peer to answer.
    fn ping(&self) {
        let mut state = lock(&self.state);
        let Some(connection) = &mut state.connection else { return };

        connection.used = false;
        connection.answered = false;
        state.pacer.probe();
        state.send_now();
    }

    fn is_answered(&self) -> bool {
        lock(&self.state).connection.as_ref().is_some_and(|connection| connection.answered)
    }

    /// Closes the connection without sending the rest.
    pub(crate) fn give_up(&self) {
        let mut state = lock(&self.state);
        state.closed = true;
        state.connection = None;
    }

    /// Sends queued data until the link has ended, or a ping times out.
    pub(crate) async fn ended(&self) -> Ended {
        tokio::select! {
            ended = poll_fn(|cx| self.poll_ended(cx)) => ended,
            () = self.ping_until_timeout() => Ended::Broken(io::ErrorKind::TimedOut),
        }
    }

    async fn ping_until_timeout(&self) {
        loop {
            self.used.notified().await;
            sleep(PING_INTERVAL).await;
            self.ping();

            patience::sleep(PING_TIMEOUT).await;
            if !self.is_answered() {
                return;
            }
        }
    }

    fn poll_ended(&self, cx: &mut Context<'_>) -> Poll<Ended> {
        let mut state = lock(&self.state);
        let now = state.now();
        let State { connection, pacer, .. } = &mut *state;
        let Some(connection) = connection else { return Poll::Ready(Ended::Cleanly) };
        connection.task = Some(cx.waker().clone());

        // The answers come first, because they open the window.
        let ended = connection.poll_ended(pacer, now, cx);
        if ended.is_pending()
            && let Err(kind) = state.send(cx)
        {
            return Poll::Ready(Ended::Broken(kind));
        }

        ended
    }
}

impl State {
    fn now(&self) -> Time {
        Time::ZERO + self.created.elapsed()
    }

    /// Sends as much as the connection accepts now, without waking the task of the link. The task is woken when
    /// the connection accepts more.
    fn send_now(&mut self) {
        let Some(connection) = &mut self.connection else { return };
        let Some(task) = connection.task.take() else { return };

        let sent = self.send(&mut Context::from_waker(&task));

        let Some(connection) = &mut self.connection else { return };
        if let Err(kind) = sent {
            connection.write_error = Some(kind);
            task.wake_by_ref();
        }
        connection.task = Some(task);
    }

    fn send(&mut self, cx: &mut Context<'_>) -> Result<(), io::ErrorKind> {
        let now = self.now();
        let Some(connection) = &mut self.connection else { return Ok(()) };
        if let Some(kind) = connection.write_error {
            return Err(kind);
        }

        let mut io = Pin::new(connection.io.stream());
        let sent = loop {
            // A link that closes has no time to wait for answers.
            let may_send_bulk = self.closed || self.pacer.is_open();
            if !self.sending.fill(&mut self.queues, &mut self.pacer, may_send_bulk, now) {
                // With TLS, written data may still be in a buffer.
                break if self.closed { io.poll_shutdown(cx) } else { io.poll_flush(cx) };
            }

            match self.sending.poll_write(io.as_mut(), cx) {
                Poll::Ready(Ok(())) => {}
                blocked_or_failed => break blocked_or_failed,
            }
        };

        match sent {
            Poll::Ready(Err(error)) => Err(error.kind()),
            _ => Ok(()),
        }
    }
}

impl Connection {
    fn poll_ended(&mut self, pacer: &mut Pacer, now: Time, cx: &mut Context<'_>) -> Poll<Ended> {
        loop {
            let answer = ready!(self.answers.poll_frame(self.io.stream(), ANSWER_BYTES_MAX, cx));
            self.answered = true;

            match answer.map(|answer| answer.map(Answer::decode)) {
                // After a write has reported a reset, reading finds only the end of the stream.
                Ok(None) => {
                    return Poll::Ready(self.write_error.map_or(Ended::Cleanly, Ended::Broken));
                }
                Ok(Some(Ok(Answer { kind: Some(Kind::Refused(Refused { reason, .. })) }))) => {
                    return Poll::Ready(Ended::WithReason(reason));
                }
                Ok(Some(Ok(Answer { kind: Some(Kind::Pings(count)) }))) => {
                    pacer.on_count(count, now);
                }
                // Only a newer version understands this answer.
                Ok(Some(Ok(_))) => {}
                Ok(Some(Err(_))) | Err(FrameError::TooLarge(_)) => {
                    return Poll::Ready(Ended::Broken(io::ErrorKind::InvalidData));
                }
                Err(FrameError::Broken(kind)) => return Poll::Ready(Ended::Broken(kind)),
            }
        }
    }
}
