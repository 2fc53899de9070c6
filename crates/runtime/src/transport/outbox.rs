//! The sending side of a link. The driver writes directly to the connection. Data that the connection does not
//! accept waits in queues, which the task of the link sends later.

use super::{
    channel::Channel,
    framing::{FrameError, Reader, length},
    queue::{Class, Queues},
};
use crate::{
    sync::lock,
    wire::v1::{Answer, Refused, answer::Kind},
};
use bytes::{Buf as _, Bytes};
use prost::Message as _;
use std::{
    collections::VecDeque,
    future::poll_fn,
    io::{self, IoSlice},
    pin::Pin,
    sync::Mutex,
    task::{Context, Poll, Waker, ready},
    time::Duration,
};
use tokio::{io::AsyncWrite, time::sleep};

/// The maximum size of an answer, in bytes.
pub(crate) const ANSWER_BYTES_MAX: usize = 4 << 10;
/// How often the peer is pinged, and how long it may take to answer. A router may keep a connection
/// open although the peer is gone.
const PING: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(5));
/// The maximum number of buffers in one write.
const SLICES: usize = 8;

/// The queues and the connection of a link.
pub(crate) struct Outbox {
    state: Mutex<State>,
}

struct State {
    queues: Queues,
    sending: Sending,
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
    /// Whether the peer has answered the last ping.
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
    /// Creates the sending side of a link. The peer has already sent its welcome.
    pub(crate) fn new(io: Channel, answers: Reader, queues: Queues) -> Self {
        let connection =
            Connection { io, answers, task: None, write_error: None, used: false, answered: true };
        let (connection, sending) = (Some(connection), Sending::default());
        Self { state: Mutex::new(State { queues, sending, connection, closed: false }) }
    }

    /// Sends or queues chunks. Returns how many were dropped, because the link is closed or full.
    pub(crate) fn put(&self, chunks: impl Iterator<Item = (Class, Bytes)>) -> u64 {
        let mut state = lock(&self.state);
        if let Some(connection) = &mut state.connection {
            connection.used = true;
        }
        let mut dropped = 0;
        for (class, chunk) in chunks {
            let taken = !state.closed && state.queues.push(class, chunk);
            dropped += u64::from(!taken);
        }
        state.send_now();
        dropped
    }

    /// Returns the size of all queued data, in bytes, including the overhead of each chunk.
    pub(crate) fn waiting_bytes(&self) -> usize {
        let state = lock(&self.state);
        state.queues.bytes() + state.sending.chunks.iter().map(Bytes::len).sum::<usize>()
    }

    /// Ends the link once the queues are empty.
    pub(crate) fn close(&self) {
        let mut state = lock(&self.state);
        state.closed = true;
        state.send_now();
    }

    /// Sends an empty frame for the peer to answer, unless the link was idle since the last ping.
    fn ping(&self) {
        let mut state = lock(&self.state);
        let Some(connection) = state.connection.as_mut().filter(|it| it.used) else { return };
        (connection.used, connection.answered) = (false, false);
        state.sending.needs_ping = true;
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
            sleep(PING.0).await;
            self.ping();
            sleep(PING.1).await;
            if !self.is_answered() {
                return;
            }
        }
    }

    fn poll_ended(&self, cx: &mut Context<'_>) -> Poll<Ended> {
        let mut state = lock(&self.state);
        if let Err(kind) = state.send(cx) {
            return Poll::Ready(Ended::Broken(kind));
        }
        let Some(connection) = &mut state.connection else { return Poll::Ready(Ended::Cleanly) };
        let ended = connection.poll_ended(cx);
        connection.task = Some(cx.waker().clone());
        ended
    }
}

impl State {
    /// Sends as much as the connection accepts now, without waking the task of the link. The task is woken when
    /// the connection accepts more.
    fn send_now(&mut self) {
        let task = self.connection.as_mut().and_then(|connection| connection.task.take());
        let Some(task) = task else { return };
        let sent = self.send(&mut Context::from_waker(&task));
        let Some(connection) = &mut self.connection else { return };
        if let Err(kind) = sent {
            connection.write_error = Some(kind);
            task.wake_by_ref();
        }
        connection.task = Some(task);
    }

    fn send(&mut self, cx: &mut Context<'_>) -> Result<(), io::ErrorKind> {
        let Some(connection) = &mut self.connection else { return Ok(()) };
        if let Some(kind) = connection.write_error {
            return Err(kind);
        }
        let mut io = Pin::new(connection.io.stream());
        let sent = loop {
            if !self.sending.fill(&mut self.queues) {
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
    fn poll_ended(&mut self, cx: &mut Context<'_>) -> Poll<Ended> {
        loop {
            let answer = ready!(self.answers.poll_frame(self.io.stream(), ANSWER_BYTES_MAX, cx));
            self.answered = true;
            match answer.map(|answer| answer.map(Answer::decode)) {
                Ok(None) => return Poll::Ready(Ended::Cleanly),
                Ok(Some(Ok(Answer { kind: Some(Kind::Refused(Refused { reason })) }))) => {
                    return Poll::Ready(Ended::WithReason(reason));
                }
                // The reply to a ping, or an answer that only a newer version understands.
                Ok(Some(Ok(_))) => {}
                Ok(Some(Err(_))) | Err(FrameError::TooLarge(_)) => {
                    return Poll::Ready(Ended::Broken(io::ErrorKind::InvalidData));
                }
                Err(FrameError::Broken(kind)) => return Poll::Ready(Ended::Broken(kind)),
            }
        }
    }
}

/// The frame that is being sent.
#[derive(Default)]
struct Sending {
    length: [u8; 4],
    /// How many bytes of the length are still to be sent.
    length_left: usize,
    chunks: VecDeque<Bytes>,
    needs_ping: bool,
}

impl Sending {
    fn is_done(&self) -> bool {
        self.length_left == 0 && self.chunks.is_empty()
    }

    /// Begins the next frame if this one is complete. Returns whether there is anything to send.
    fn fill(&mut self, queues: &mut Queues) -> bool {
        if self.is_done() {
            let len = queues.fill(&mut self.chunks);
            if len > 0 || std::mem::take(&mut self.needs_ping) {
                self.length = length(len);
                self.length_left = self.length.len();
            }
        }
        !self.is_done()
    }

    fn poll_write(
        &mut self,
        mut io: Pin<&mut impl AsyncWrite>,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        while !self.is_done() {
            let mut slices = [IoSlice::new(&[]); SLICES];
            slices[0] = IoSlice::new(&self.length[self.length.len() - self.length_left..]);
            for (slice, chunk) in slices[1..].iter_mut().zip(&self.chunks) {
                *slice = IoSlice::new(chunk);
            }
            let slices = &slices[..SLICES.min(1 + self.chunks.len())];
            match ready!(io.as_mut().poll_write_vectored(cx, slices))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => self.advance(written),
            }
        }
        Poll::Ready(Ok(()))
    }

    fn advance(&mut self, mut written: usize) {
        let of_length = written.min(self.length_left);
        self.length_left -= of_length;
        written -= of_length;
        while let Some(chunk) = self.chunks.front_mut()
            && written >= chunk.len()
        {
            written -= chunk.len();
            self.chunks.pop_front();
        }
        if let Some(chunk) = self.chunks.front_mut() {
            chunk.advance(written);
        }
    }
}
