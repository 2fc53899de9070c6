//! Dials a peer, and maintains the outgoing link to it.

use super::{
    HANDSHAKE_TIMEOUT, Identity, LinkEvent, LinkEvents,
    channel::Channel,
    failed::{FailedLink, FailedLinks},
    framing::{FrameError, PREFACE, Reader, framed},
    graceful::{GracefulStream, OpenSockets},
    handshake::{self, HandshakeError},
    loopback::is_loopback,
    outbox::{ANSWER_BYTES_MAX, Ended, Outbox},
    patience,
    queue::Queues,
    socket,
};
use crate::{
    backoff::Backoff,
    host::{
        net::{ConnectError, Lookup, TcpStream, TimeLimit, connect_by_name},
        random,
    },
    mismatch::Mismatch,
    sync::lock,
    wire::{self, Hello, Version, Welcome, v1},
};
use bytes::Bytes;
use prost::Message as _;
use roundelay_core::{InstanceId, Name};
use std::{
    io,
    net::SocketAddr,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{
    io::AsyncWriteExt as _,
    sync::{Notify, oneshot, watch},
    time::{Instant, sleep, timeout},
};

/// The pauses between attempts.
pub(super) const DIAL_BACKOFF: Backoff =
    Backoff::new(Duration::from_millis(50), Duration::from_secs(2));
/// After a link that lasted this long, the next attempt starts with the shortest pause.
const STABLE_LINK: Duration = Duration::from_secs(1);
/// How long a connection may take to close.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Bulk data may delay urgent messages by this part of a heartbeat interval: at most 1/16 of the lease.
const DELAYS_PER_HEARTBEAT: u32 = 4;
/// The maximum length of a peer's message in a log line, in characters.
const LINE_CHARS_MAX: usize = 400;

/// Controls a dialer. Dropping the handle ends all attempts. An existing link ends with its outbox.
pub(crate) struct DialerHandle {
    shared: Arc<Shared>,
    _stop: watch::Sender<()>,
}

#[derive(Default)]
struct Shared {
    address: Mutex<String>,
    /// Ends the pause before the next attempt.
    dial_now: Notify,
    /// Ends the current link.
    redial: Notify,
    /// Whether the peer has a link to this node.
    has_incoming: watch::Sender<bool>,
}

impl Shared {
    fn address(&self) -> String {
        lock(&self.address).clone()
    }
}

impl DialerHandle {
    /// Dials now instead of waiting for the next attempt.
    pub(crate) fn dial_now(&self) {
        self.shared.dial_now.notify_one();
    }

    /// Replaces an existing link, and dials now.
    pub(crate) fn redial(&self) {
        self.shared.redial.notify_one();
        self.shared.dial_now.notify_one();
    }

    /// Tells the dialer whether the peer has a link to this node.
    pub(crate) fn set_has_incoming(&self, has_incoming: bool) {
        self.shared.has_incoming.send_if_modified(|current| {
            let has_changed = *current != has_incoming;
            *current = has_incoming;
            has_changed
        });
    }

    pub(crate) fn address(&self) -> String {
        self.shared.address()
    }

    pub(crate) fn set_address(&self, address: String) {
        *lock(&self.shared.address) = address;
    }
}

/// Creates dialers, and contains what they share.
#[derive(Clone)]
pub(crate) struct Connector {
    pub(crate) me: Arc<Identity>,
    pub(crate) events: LinkEvents,
    pub(crate) open: OpenSockets,
    pub(crate) failed: Arc<FailedLinks>,
    /// The capacity of the urgent queue and the bulk queue of each link, in bytes.
    pub(crate) queue_limits: (usize, usize),
    /// The interval of the heartbeats, which renew the lease.
    pub(crate) heartbeat: Duration,
}

/// How a dialer gets its first link.
pub(crate) enum Start {
    Now,
    After(Duration),
    /// The link exists already.
    With(OpenLink),
}

impl Connector {
    /// Dials `peer` until the handle is dropped. The address is resolved at each attempt.
    pub(crate) fn dial(&self, peer: Name, address: String, start: Start) -> DialerHandle {
        let shared = Arc::new(Shared { address: Mutex::new(address), ..Shared::default() });
        let (stop, stopped) = watch::channel(());
        let handle = DialerHandle { shared: Arc::clone(&shared), _stop: stop };

        let connector = self.clone();
        let dialer = Dialer { connector, peer, shared, last_line: String::new(), had_link: false };
        tokio::spawn(dialer.run(start, stopped));

        handle
    }

    /// Passes an event to the driver, unless the node has stopped.
    pub(super) async fn report(&self, event: LinkEvent) {
        let _ = self.events.send(event).await;
    }

    /// Turns a connection into the sending side of a link.
    pub(super) fn outbox(&self, io: Channel, answers: Reader) -> Arc<Outbox> {
        let (urgent_bytes_max, bulk_bytes_max) = self.queue_limits;
        let queues = Queues::new(urgent_bytes_max, bulk_bytes_max);
        Arc::new(Outbox::new(io, answers, queues, self.heartbeat / DELAYS_PER_HEARTBEAT))
    }

    /// Connects to `address` and introduces this node. Without a `callee`, any node may answer.
    /// With `reverse`, the other node sends on this connection.
    pub(super) async fn introduce(
        &self,
        address: &str,
        callee: Option<&Name>,
        reverse: bool,
    ) -> Result<(Welcome, Channel, Reader), DialError> {
        let (welcome, io, answers) = self.call(address, || self.hello(callee, reverse)).await?;
        if let Some(reason) = self.me.admission.refuses_answer(&welcome.name, welcome.instance) {
            return Err(DialError::NameTaken(reason));
        }

        Ok((welcome, io, answers))
    }

    /// Returns the introduction of this node.
    pub(super) fn hello(&self, callee: Option<&Name>, reverse: bool) -> Hello {
        let (group, origin) = self.me.admission.group();

        Hello {
            version: Version::own(),
            name: self.me.name.clone(),
            instance: self.me.instance,
            callee: callee.cloned(),
            listen: self.me.listen.clone(),
            group,
            origin,
            reverse,
            // A node that has peers already needs no link to a join address. It could replace one that works.
            wants_link: callee.is_none() && self.me.admission.has_no_links(),
            has_doubts: callee.is_some_and(|callee| self.me.admission.strays.doubts(callee)),
            used_origin: self.me.admission.used_origin(),
            profile: self.me.profile_text(),
        }
    }

    /// Connects to `address`, and then sends an introduction. Connecting can take long, so the
    /// introduction is created afterwards.
    pub(super) async fn call(
        &self,
        address: &str,
        hello: impl Fn() -> Hello,
    ) -> Result<(Welcome, Channel, Reader), DialError> {
        let (io, reached) = self.connect(address).await?;

        let error = match self.greet(io, &hello).await {
            Err(error) if error.is_other_protocol() && is_loopback(reached) => error,
            answered => return answered,
        };

        // Boxed, because every dialer would keep this memory otherwise.
        let answered = Box::pin(self.call_other_loopbacks(address, reached, &hello)).await;
        answered.unwrap_or_else(|| Err(DialError::AtLoopback(Box::new(error))))
    }

    /// Sends an introduction on a new connection, and checks the answer.
    pub(super) async fn greet(
        &self,
        io: GracefulStream,
        hello: impl Fn() -> Hello,
    ) -> Result<(Welcome, Channel, Reader), DialError> {
        let mut io = self.secure(io).await?;

        let mut answers = Reader::default();
        let hello = hello();
        let encoded = wire::encode_hello(&hello);
        let exchanging = exchange(&encoded, &mut io, &mut answers);
        let answer =
            patience::timeout(HANDSHAKE_TIMEOUT, exchanging).await.ok_or(DialError::Timeout)??;

        let welcome = self.read_answer(answer, hello.callee.as_ref())?;
        if welcome.instance == self.me.instance {
            return Err(DialError::Myself);
        }
        if !self.me.admits(&io, &welcome.name) {
            return Err(DialError::OtherCertificate(welcome.name));
        }
        self.me.admission.mismatches.clear(&welcome.name);

        if let Some(reason) = self.me.admission.avoids(&welcome.name, welcome.used_origin) {
            return Err(DialError::Rejected(reason));
        }
        if let Some(reason) = self.me.admission.awaits_upgrade(welcome.used_origin) {
            return Err(DialError::Rejected(reason));
        }
        if !self.me.accepts_profile(&welcome.name, &welcome.profile) {
            return Err(DialError::OtherProfile(welcome.name));
        }

        Ok((welcome, io, answers))
    }

    /// Decodes the answer to an introduction, and notes a node with another protocol.
    fn read_answer(&self, answer: Bytes, callee: Option<&Name>) -> Result<Welcome, DialError> {
        use v1::answer::Kind;

        let refused = match v1::Answer::decode(answer).map_err(DialError::invalid)?.kind {
            Some(Kind::Welcome(welcome)) => {
                return wire::decode_welcome(&welcome).map_err(DialError::invalid);
            }
            Some(Kind::Refused(refused)) => refused,
            Some(Kind::Pings(_)) | None => return Err(DialError::invalid("empty answer")),
        };
        let Some((name, version)) = wire::decode_mismatch(&refused) else {
            return Err(DialError::Refused(shorten(&refused.reason)));
        };

        // An unrelated node may have taken the address of the callee.
        if callee.is_some_and(|callee| *callee != name) {
            return Err(DialError::OtherName(name));
        }

        let mismatch = Mismatch::new(self.me.name.clone(), name, version);
        self.me.admission.mismatches.note(&mismatch, false);
        Err(DialError::Mismatch(Box::new(mismatch)))
    }

    /// Remembers why there is no link to `callee`, or to the unknown node at `address`.
    pub(super) fn note_failure(&self, callee: Option<&Name>, address: &str, reason: &DialError) {
        let peer = callee.map(Name::as_str);

        // The name of a machine that is switched off may not resolve. If a name is taken, its link works.
        if reason.is_down() || matches!(reason, DialError::Resolve(_) | DialError::NameTaken(_)) {
            self.failed.clear(peer, address);
            return;
        }

        let link = FailedLink {
            peer: peer.map(str::to_owned),
            address: address.to_owned(),
            reason: reason.to_string(),
            is_refused: reason.is_refusal(),
        };
        self.failed.note(link, matches!(reason, DialError::Clock(_)));
    }

    async fn secure(&self, io: GracefulStream) -> Result<Channel, DialError> {
        let Some(tls) = &self.me.tls else {
            return match self.me.check_local_callee(io.socket()).await {
                Ok(()) => Ok(io.into()),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {
                    Err(DialError::Broken(io::ErrorKind::UnexpectedEof))
                }
                Err(error) => Err(DialError::Rejected(error.to_string())),
            };
        };

        let secured = patience::timeout(HANDSHAKE_TIMEOUT, handshake::dial(tls, io)).await;
        Ok(secured.ok_or(DialError::Timeout)??)
    }

    /// Returns a connection, and the IP address that has accepted it.
    pub(super) async fn connect(
        &self,
        address: &str,
    ) -> Result<(GracefulStream, SocketAddr), DialError> {
        // A separate task closes the connection gracefully if it is no longer needed. The task has its own time limit,
        // or the system would keep calling a silent address for minutes.
        let open = |address| {
            let connecting = timeout(HANDSHAKE_TIMEOUT, connect(address, self.open.clone()));
            let connecting = tokio::spawn(connecting);
            async move {
                let io = connecting.await.map_err(io::Error::other)???;
                Ok((io, address))
            }
        };

        let limit = TimeLimit::EachStep(HANDSHAKE_TIMEOUT);
        Ok(connect_by_name(address, Lookup::Remembered, limit, open).await?)
    }
}

/// Sends an introduction, and returns the encoded answer.
async fn exchange(
    hello: &v1::Hello,
    io: &mut Channel,
    answers: &mut Reader,
) -> Result<Bytes, DialError> {
    let hello = [&PREFACE[..], &framed(hello)].concat();
    io.stream().write_all(&hello).await.map_err(|error| DialError::Broken(error.kind()))?;

    match answers.frame(io.stream(), ANSWER_BYTES_MAX).await {
        Ok(Some(answer)) => Ok(answer),
        Ok(None) => Err(DialError::Broken(io::ErrorKind::UnexpectedEof)),
        // With TLS 1.3, the server rejects a certificate only after the handshake.
        Err(FrameError::Broken(io::ErrorKind::InvalidData)) => Err(DialError::Untrusted),
        Err(FrameError::Broken(kind)) => Err(DialError::Broken(kind)),
        Err(FrameError::TooLarge(_)) => Err(DialError::invalid("invalid answer")),
    }
}

struct Dialer {
    connector: Connector,
    peer: Name,
    shared: Arc<Shared>,
    /// The last log line about this peer. It is only repeated after there was a link in between.
    last_line: String,
    /// Whether there ever was a link. Before that, a refused connection does not mean that the peer has stopped.
    had_link: bool,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum DialError {
    #[error("cannot resolve its address: {0}")]
    Resolve(io::Error),
    #[error("cannot connect: {0}")]
    Connect(io::Error),
    #[error("no answer")]
    Timeout,
    #[error("it does not speak the Roundelay protocol: {0}")]
    Protocol(String),
    #[error("{}", HandshakeError::NoTls)]
    NoTls,
    /// A loopback address answers in another protocol, and no node answers at another one.
    #[error(
        "{0}; if {agent} runs there, use the address that it prints after \"listens on\"",
        agent = if matches!(**.0, Self::NoTls) { "an agent with that key" } else { "an agent" }
    )]
    AtLoopback(Box<Self>),
    #[error("it refused the connection: {0}")]
    Refused(String),
    #[error("{0}")]
    Mismatch(Box<Mismatch>),
    #[error("the node there is called {0}")]
    OtherName(Name),
    #[error("{0} runs another program, or has another list")]
    OtherProfile(Name),
    #[error("its certificate is not valid for {0}")]
    OtherCertificate(Name),
    #[error("it does not trust this node; it may not have its key yet, or the clocks differ")]
    Untrusted,
    #[error("{0}")]
    Rejected(String),
    #[error("{0}")]
    NameTaken(String),
    #[error("{0}")]
    Clock(String),
    #[error("that is the address of this node itself")]
    Myself,
    #[error("connection lost: {0}")]
    Broken(io::ErrorKind),
}

impl DialError {
    fn invalid(error: impl ToString) -> Self {
        Self::Protocol(error.to_string())
    }

    pub(super) fn is_down(&self) -> bool {
        matches!(self, Self::Connect(_) | Self::Timeout | Self::Broken(_))
    }

    /// Returns whether the other side has answered, but in neither the protocol nor TLS.
    pub(super) fn is_other_protocol(&self) -> bool {
        matches!(self, Self::Protocol(_) | Self::NoTls)
    }

    /// Returns whether one side refuses the other.
    fn is_refusal(&self) -> bool {
        match self {
            Self::Refused(_)
            | Self::Mismatch(_)
            | Self::Untrusted
            | Self::Rejected(_)
            | Self::Clock(_)
            | Self::NoTls => true,
            Self::AtLoopback(error) => error.is_refusal(),
            _ => false,
        }
    }

    /// Returns whether the machine answers, but no process listens at the address.
    fn is_port_closed(&self) -> bool {
        matches!(self, Self::Connect(error) if error.kind() == io::ErrorKind::ConnectionRefused)
    }
}

/// An outgoing link, and the address that it leads to.
pub(crate) struct OpenLink {
    pub(super) outbox: Arc<Outbox>,
    pub(super) instance: InstanceId,
    pub(crate) address: String,
}

impl Dialer {
    async fn run(mut self, start: Start, mut stopped: watch::Receiver<()>) {
        let mut first = match start {
            Start::Now => None,
            Start::With(link) => Some(link),
            Start::After(delay) => tokio::select! {
                () = patience::sleep(delay) => None,
                () = self.shared.dial_now.notified() => None,
                _ = stopped.changed() => return,
            },
        };

        let mut backoff = DIAL_BACKOFF;
        loop {
            let dialed = Instant::now();
            // The channel closes when the handle is dropped.
            let link = tokio::select! {
                link = self.establish(first.take()) => link,
                _ = stopped.changed() => break,
            };

            match link {
                Ok(link) => {
                    let since = Instant::now();
                    self.hold(link, since - dialed, &mut stopped).await;
                    if since.elapsed() >= STABLE_LINK {
                        backoff.reset();
                    }
                }
                Err(reason) => {
                    self.explain(&reason);
                    if matches!(reason, DialError::Myself) {
                        // Waits until the peer has another address.
                        tokio::select! {
                            () = self.shared.dial_now.notified() => continue,
                            _ = stopped.changed() => break,
                        }
                    }
                }
            }

            tokio::select! {
                () = self.next_attempt(&mut backoff) => {}
                () = self.shared.dial_now.notified() => {}
                _ = stopped.changed() => break,
            }
        }

        self.forget_failure();
    }

    /// Waits for one pause, and for further ones while the node leaves this peer alone.
    async fn next_attempt(&self, backoff: &mut Backoff) {
        loop {
            sleep(jittered(backoff.pause())).await;
            backoff.grow();

            let (answer, may_dial) = oneshot::channel();
            self.connector.report(LinkEvent::MayDial { peer: self.peer.id(), answer }).await;
            if may_dial.await != Ok(false) || *self.shared.has_incoming.borrow() {
                return;
            }

            // Another machine may have the address by now, and its refusal is no problem of the group.
            self.forget_failure();
        }
    }

    /// Dials, unless the first link exists already.
    async fn establish(&self, first: Option<OpenLink>) -> Result<OpenLink, DialError> {
        if let Some(link) = first {
            return Ok(link);
        }

        let address = self.shared.address();
        let introduced = self.connector.introduce(&address, Some(&self.peer), false).await;
        let (welcome, io, answers) = introduced?;
        if welcome.name != self.peer {
            return Err(DialError::OtherName(welcome.name));
        }

        Ok(OpenLink {
            outbox: self.connector.outbox(io, answers),
            instance: welcome.instance,
            address,
        })
    }

    /// Reports the link to the driver, serves it until it ends, and reports that.
    async fn hold(
        &mut self,
        link: OpenLink,
        dial_time: Duration,
        stopped: &mut watch::Receiver<()>,
    ) {
        let OpenLink { outbox, instance, address } = link;
        self.last_line.clear();
        self.had_link = true;
        self.forget_failure();

        let peer = self.peer.id();
        self.connector.report(LinkEvent::Up { peer, instance, outbox: Arc::clone(&outbox) }).await;

        let has_incoming = self.shared.has_incoming.subscribe();
        let reverse = self.connector.dial_reverse(&self.peer, &address, dial_time, has_incoming);
        let ended = tokio::select! {
            ended = outbox.ended() => ended,
            never = reverse => match never {},
            () = self.shared.redial.notified() => Ended::Cleanly,
            // The outbox is closed, too, so the link ends by itself unless the peer hangs.
            () = close_timeout(stopped) => Ended::Cleanly,
        };

        outbox.give_up();
        self.connector.report(LinkEvent::Down { peer, outbox }).await;
        self.report_end(ended).await;
    }

    /// Tells operators why a link has ended, if the peer has closed it with a reason or reset it.
    async fn report_end(&self, ended: Ended) {
        let line = match ended {
            Ended::Cleanly => return,
            Ended::WithReason(reason) => {
                format!("{} closed the connection: {}", self.peer, shorten(&reason))
            }
            Ended::Broken(io::ErrorKind::ConnectionReset) => {
                format!("{} reset the connection", self.peer)
            }
            Ended::Broken(kind) => {
                tracing::debug!(peer = %self.peer, %kind, "connection lost");
                return;
            }
        };

        self.connector.report(LinkEvent::Log(line)).await;
    }

    /// Reports why there is no link, but only once. A peer that is merely down causes no log line.
    fn explain(&mut self, reason: &DialError) {
        tracing::debug!(peer = %self.peer, %reason, "no link");
        self.connector.note_failure(Some(&self.peer), &self.shared.address(), reason);

        if self.had_link && reason.is_port_closed() {
            // If the driver is busy, it gets this report after the next attempt.
            let _ = self.connector.events.try_send(LinkEvent::Absent(self.peer.id()));
        }

        // The application explains a profile that it has refused.
        if reason.is_down() || matches!(reason, DialError::OtherProfile(_)) {
            return;
        }

        let line = format!("no link to {} at {}: {reason}", self.peer, self.shared.address());
        if line != self.last_line {
            self.last_line.clone_from(&line);
            // If the driver is busy, the line is dropped.
            let _ = self.connector.events.try_send(LinkEvent::Log(line));
        }
    }

    fn forget_failure(&self) {
        self.connector.failed.clear(Some(self.peer.as_str()), "");
    }
}

pub(crate) async fn connect(address: SocketAddr, open: OpenSockets) -> io::Result<GracefulStream> {
    let stream = TcpStream::connect_to(address).await?;
    let io = GracefulStream::new(stream, &open, None);
    socket::prepare(io.socket())?;
    Ok(io)
}

/// Waits until the sender is dropped, and then for as long as a connection may take to close.
pub(super) async fn close_timeout(stopped: &mut watch::Receiver<()>) {
    let _ = stopped.changed().await;
    sleep(CLOSE_TIMEOUT).await;
}

/// Shortens a pause by up to half, so that nodes do not all dial a returning peer at once.
fn jittered(pause: Duration) -> Duration {
    let random = random::number() as u32;
    pause.mul_f64(0.5 + f64::from(random) / f64::from(u32::MAX) / 2.0)
}

/// Shortens the text of a peer for a log line, and removes its control characters.
fn shorten(text: &str) -> String {
    text.chars().take(LINE_CHARS_MAX).map(|c| if c.is_control() { ' ' } else { c }).collect()
}

impl From<ConnectError> for DialError {
    fn from(failed: ConnectError) -> Self {
        match failed {
            ConnectError::NoSuchName(error) | ConnectError::DnsFailed(error) => {
                Self::Resolve(error)
            }
            ConnectError::DnsTimedOut => Self::Timeout,
            ConnectError::Unreachable(error) => Self::Connect(error),
        }
    }
}

impl From<HandshakeError> for DialError {
    fn from(failed: HandshakeError) -> Self {
        match failed {
            HandshakeError::Gone(kind) => Self::Broken(kind),
            HandshakeError::Rejected(reason) => Self::Rejected(reason),
            HandshakeError::NoTls => Self::NoTls,
            HandshakeError::Clock(_) => Self::Clock(failed.to_string()),
        }
    }
}
