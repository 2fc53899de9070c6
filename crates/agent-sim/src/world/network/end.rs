//! One end of a TCP connection, as its kernel keeps it.

use super::{Owner, wake};
use crate::trace;
use std::{
    collections::VecDeque,
    io::{self, ErrorKind, IoSlice},
    net::{IpAddr, SocketAddr},
    ops::Range,
    task::{Context, Poll, Waker, ready},
    time::Duration,
};
use tokio::io::ReadBuf;

/// The size of the buffers for unsent and for unread bytes.
const BUFFER_BYTES: usize = 256 << 10;
/// The first pause before a retransmission, and the default time until they end. Both are those of Linux.
const RETRY_MIN: Duration = Duration::from_millis(200);
const TIMEOUT: Duration = Duration::from_mins(15);
/// The first pause before Linux repeats a lost packet of the handshake.
const HANDSHAKE_RETRY_MIN: Duration = Duration::from_secs(1);

pub(super) enum Segment {
    Open,
    Data(Vec<u8>),
    Probe,
    Finish,
    Reset,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Receiving {
    NotYet,
    Open,
    Finished,
}

pub(super) struct End {
    pub(super) owner: Owner,
    pub(super) local: SocketAddr,
    pub(super) remote: SocketAddr,
    pub(super) latency: Duration,
    /// The time to send one byte.
    pub(super) byte_time: Duration,
    /// The other end, once the call has reached its port.
    pub(super) peer: Option<usize>,
    pub(super) user_timeout: Option<Duration>,
    pub(super) keep_alive: Option<Duration>,

    /// The segments under way, each with its arrival time.
    outgoing: VecDeque<(Duration, Segment)>,
    outgoing_bytes: usize,
    retry_at: Duration,
    has_shut_down: bool,
    writer: Option<Waker>,

    received: Vec<u8>,
    receiving: Receiving,
    last_heard: Duration,
    reader: Option<Waker>,

    /// Set once this end is closed or broken.
    failure: Option<ErrorKind>,
}

impl End {
    pub(super) fn new(
        owner: Owner,
        local: SocketAddr,
        remote: SocketAddr,
        latency: Duration,
    ) -> Self {
        Self {
            owner,
            local,
            remote,
            latency,
            byte_time: Duration::ZERO,
            peer: None,
            user_timeout: None,
            keep_alive: None,
            outgoing: VecDeque::new(),
            outgoing_bytes: 0,
            retry_at: Duration::ZERO,
            has_shut_down: false,
            writer: None,
            received: Vec::new(),
            receiving: Receiving::NotYet,
            last_heard: trace::now(),
            reader: None,
            failure: None,
        }
    }

    pub(super) fn remote_host(&self) -> IpAddr {
        if self.remote.ip().is_loopback() { self.owner.host } else { self.remote.ip() }
    }

    pub(super) fn is_sending(&self) -> bool {
        !self.outgoing.is_empty()
    }

    pub(super) fn is_due(&self, now: Duration) -> bool {
        self.retry_at <= now && self.outgoing.front().is_some_and(|(due, _)| *due <= now)
    }

    pub(super) fn is_full(&self) -> bool {
        self.received.len() >= BUFFER_BYTES
    }

    pub(super) fn needs_probe(&self, now: Duration) -> bool {
        let is_idle = self.failure.is_none() && !self.is_sending();
        is_idle && self.keep_alive.is_some_and(|idle| self.last_heard + idle <= now)
    }

    pub(super) fn send(&mut self, segment: Segment) {
        let bytes = if let Segment::Data(bytes) = &segment { bytes.len() as u32 } else { 0 };
        let previous = self.outgoing.back().map_or(Duration::ZERO, |(due, _)| *due);

        let due = previous.max(trace::now() + self.latency) + bytes * self.byte_time;
        self.outgoing.push_back((due, segment));
    }

    /// Removes the first segment, which has reached the other machine.
    pub(super) fn take_segment(&mut self) -> Segment {
        let (_, segment) = self.outgoing.pop_front().unwrap();
        if let Segment::Data(bytes) = &segment {
            self.outgoing_bytes -= bytes.len();
            wake(&mut self.writer);
        }

        self.last_heard = trace::now();
        segment
    }

    /// Stalls the connection, because the other machine is out of reach.
    pub(super) fn back_off(&mut self) {
        self.retry_later(RETRY_MIN);
    }

    /// Stalls the connection, because its next packet has got lost. If it is open, returns the time of its silence.
    pub(super) fn lose_packet(&mut self) -> Option<Range<Duration>> {
        let (due, _) = self.outgoing[0];
        let is_handshake = matches!(self.outgoing[0], (_, Segment::Open));
        self.retry_later(if is_handshake { HANDSHAKE_RETRY_MIN } else { RETRY_MIN });

        (!is_handshake).then_some(due..self.retry_at)
    }

    /// Doubles the pause before the next retransmission, or gives up.
    fn retry_later(&mut self, first_pause: Duration) {
        let now = trace::now();
        let (due, _) = self.outgoing[0];
        let deadline = due + self.user_timeout.unwrap_or(TIMEOUT);

        if now >= deadline {
            return self.fail(ErrorKind::TimedOut);
        }
        self.retry_at = deadline.min(now + now.saturating_sub(due) + first_pause);
    }

    pub(super) fn receive(&mut self, segment: Segment) {
        self.last_heard = trace::now();
        match segment {
            Segment::Reset => self.fail(ErrorKind::ConnectionReset),
            _ if self.failure.is_some() => self.send(Segment::Reset),
            Segment::Open => self.receiving = Receiving::Open,
            Segment::Data(bytes) => self.received.extend_from_slice(&bytes),
            Segment::Probe => {}
            Segment::Finish => self.receiving = Receiving::Finished,
        }
        wake(&mut self.reader);
    }

    /// Breaks the connection without a word to the other end.
    pub(super) fn fail(&mut self, failure: ErrorKind) {
        self.outgoing.clear();
        self.refuse_calls(failure);
    }

    pub(super) fn shut_down(&mut self) {
        if self.failure.is_none() && !self.has_shut_down {
            self.has_shut_down = true;
            self.send(Segment::Finish);
        }
    }

    /// Ends the use of the socket. Its segments still arrive.
    pub(super) fn close(&mut self) {
        if self.peer.is_none() {
            self.outgoing.clear();
        } else if self.received.is_empty() {
            self.shut_down();
        } else if self.failure.is_none() {
            self.send(Segment::Reset);
        }

        self.received = Vec::new();
        self.refuse_calls(ErrorKind::NotConnected);
    }

    pub(super) fn poll_connect(&mut self, cx: &Context<'_>) -> Poll<io::Result<()>> {
        self.poll_until(self.receiving != Receiving::NotYet, cx)
    }

    /// Copies received bytes, and returns their number.
    pub(super) fn poll_peek(
        &mut self,
        cx: &Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<usize>> {
        let is_readable = !self.received.is_empty() || self.receiving == Receiving::Finished;
        ready!(self.poll_until(is_readable, cx))?;

        let count = self.received.len().min(buffer.remaining());
        buffer.put_slice(&self.received[..count]);
        Poll::Ready(Ok(count))
    }

    pub(super) fn poll_read(
        &mut self,
        cx: &Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.poll_peek(cx, buffer).map_ok(|count| drop(self.received.drain(..count)))
    }

    pub(super) fn poll_write(
        &mut self,
        cx: &Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if let Some(failure) = self.failure.or(self.has_shut_down.then_some(ErrorKind::BrokenPipe))
        {
            return Poll::Ready(Err(failure.into()));
        }
        let room = BUFFER_BYTES - self.outgoing_bytes;
        if room == 0 {
            self.writer = Some(cx.waker().clone());
            return Poll::Pending;
        }

        let mut bytes = Vec::new();
        for part in parts {
            bytes.extend_from_slice(&part[..part.len().min(room - bytes.len())]);
        }

        let count = bytes.len();
        self.outgoing_bytes += count;
        self.send(Segment::Data(bytes));
        Poll::Ready(Ok(count))
    }

    fn poll_until(&mut self, is_ready: bool, cx: &Context<'_>) -> Poll<io::Result<()>> {
        if is_ready {
            return Poll::Ready(Ok(()));
        }
        if let Some(failure) = self.failure {
            return Poll::Ready(Err(failure.into()));
        }

        self.reader = Some(cx.waker().clone());
        Poll::Pending
    }

    fn refuse_calls(&mut self, failure: ErrorKind) {
        self.failure.get_or_insert(failure);
        wake(&mut self.reader);
        wake(&mut self.writer);
    }
}
