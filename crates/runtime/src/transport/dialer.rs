//! Dials a peer, and holds the link on which this node sends to it.

use super::{
    HANDSHAKE, Identity, LinkEvent, LinkEvents,
    channel::Channel,
    failed::{FailedLink, FailedLinks},
    framing::{FrameError, PREFACE, Reader, framed},
    graceful::{GracefulStream, OpenSockets},
    handshake::{self, Failed},
    outbox::{ANSWER_BYTES_MAX, Ended, Outbox},
    queue::Queues,
    socket,
};
use crate::{
    sync::lock,
    wire::{self, Hello, Welcome, v1},
};
use prost::Message as _;
use rand_core::Rng as _;
use roundelay_core::{InstanceId, Name, Rng};
use std::{
    io,
    net::SocketAddr,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};
use tokio::{
    io::AsyncWriteExt as _,
    net::{TcpStream, lookup_host},
    sync::{Notify, watch},
    time::{sleep, timeout},
};

/// The first and the longest pause between two attempts.
pub(super) const BACKOFF: (Duration, Duration) =
    (Duration::from_millis(50), Duration::from_secs(2));
/// After a link that lasted this long, the next attempt starts with the shortest pause.
const GOOD_LINK: Duration = Duration::from_secs(1);
/// How long a connection may take to close.
const CLOSE: Duration = Duration::from_secs(2);
/// The maximum length of a peer's message in a log line, in characters.
const LINE_CHARS_MAX: usize = 400;

/// Controls a dialer. Dropping the handle ends all attempts. An existing link ends with its outbox.
#[derive(Debug)]
pub(crate) struct DialerHandle {
    shared: Arc<Shared>,
    _stop: watch::Sender<()>,
}

#[derive(Debug)]
struct Shared {
    address: Mutex<String>,
    at_once: Notify,
    anew: Notify,
    /// Whether the peer has a link to this node.
    called: watch::Sender<bool>,
}

impl Shared {
    fn address(&self) -> String {
        lock(&self.address).clone()
    }
}

impl DialerHandle {
    /// Dials now instead of waiting for the next attempt.
    pub(crate) fn dial_now(&self) {
        self.shared.at_once.notify_one();
    }

    /// Replaces an existing link, and dials now.
    pub(crate) fn dial_anew(&self) {
        self.shared.anew.notify_one();
        self.shared.at_once.notify_one();
    }

    /// Tells the dialer whether the peer has a link to this node.
    pub(crate) fn note_called(&self, called: bool) {
        self.shared.called.send_if_modified(|before| std::mem::replace(before, called) != called);
    }

    pub(crate) fn address(&self) -> String {
        self.shared.address()
    }

    pub(crate) fn readdress(&self, address: String) {
        *lock(&self.shared.address) = address;
    }
}

/// What all dialers of a node share.
#[derive(Clone, Debug)]
pub(crate) struct Dialing {
    pub(crate) me: Arc<Identity>,
    pub(crate) events: LinkEvents,
    pub(crate) open: OpenSockets,
    pub(crate) failed: Arc<FailedLinks>,
    pub(crate) urgent_bytes_max: usize,
    pub(crate) bulk_bytes_max: usize,
}

impl Dialing {
    /// Dials `peer` until the handle is dropped. The address is resolved at each attempt.
    pub(crate) fn dial(&self, peer: Name, address: String, rng: Rng) -> DialerHandle {
        self.start(Duration::ZERO, peer, address, None, rng)
    }

    /// Like [`Self::dial`], but starts with an existing link.
    pub(crate) fn go_on(&self, peer: Name, link: Link, rng: Rng) -> DialerHandle {
        self.start(Duration::ZERO, peer, link.address.clone(), Some(link), rng)
    }

    /// Like [`Self::dial`], but waits before the first attempt.
    pub(crate) fn dial_after(
        &self,
        pause: Duration,
        peer: Name,
        address: String,
        rng: Rng,
    ) -> DialerHandle {
        self.start(pause, peer, address, None, rng)
    }

    fn start(
        &self,
        pause: Duration,
        peer: Name,
        address: String,
        link: Option<Link>,
        rng: Rng,
    ) -> DialerHandle {
        let shared = Shared {
            address: Mutex::new(address),
            at_once: Notify::new(),
            anew: Notify::new(),
            called: watch::Sender::new(false),
        };
        let shared = Arc::new(shared);
        let (stop, stopped) = watch::channel(());
        let dialer = Dialer {
            dialing: self.clone(),
            peer,
            shared: Arc::clone(&shared),
            link,
            rng,
            said: String::new(),
            reached: false,
        };
        tokio::spawn(dialer.run(pause, stopped));
        DialerHandle { shared, _stop: stop }
    }

    pub(super) fn queues(&self) -> Queues {
        Queues::new(self.urgent_bytes_max, self.bulk_bytes_max)
    }

    /// Connects to `address` and introduces this node. Without a `callee`, it asks which node is there. With
    /// `reverse`, the other node sends on this connection. Returns the answer and the connection.
    pub(super) async fn introduce(
        &self,
        address: &str,
        callee: Option<&Name>,
        reverse: bool,
    ) -> Result<(Welcome, Channel, Reader), NoLink> {
        let io = self.connect(address).await?;
        let mut io = self.secure(io).await?;
        let mut answers = Reader::default();
        let hello = wire::encode_hello(&Hello {
            name: self.me.name.clone(),
            life: self.me.life,
            callee: callee.cloned(),
            listen: self.me.listen.clone(),
            group: self.me.admission.group(),
            origin: self.me.admission.origin(),
            reverse,
            // A node that has peers does not need the link that this asks for.
            stays: callee.is_none() && self.me.admission.reaches_nobody(),
        });
        let introduce = async {
            let hello = [&PREFACE[..], &framed(&hello)].concat();
            io.write_all(&hello).await.map_err(|error| NoLink::Broken(error.kind()))?;
            answers.frame(&mut io, ANSWER_BYTES_MAX).await.map_err(|error| match error {
                // With TLS 1.3, the other side reports its mistrust only after the handshake.
                FrameError::Broken(io::ErrorKind::InvalidData) => NoLink::Untrusted,
                error => NoLink::from(error),
            })
        };
        let answer = timeout(HANDSHAKE, introduce).await.map_err(|_| NoLink::Timeout)??;
        let answer = answer.ok_or(NoLink::Broken(io::ErrorKind::UnexpectedEof))?;
        let welcome = welcomed(v1::Answer::decode(answer)?)?;
        if welcome.life == self.me.life {
            return Err(NoLink::Myself);
        }
        if !self.me.admits(&io, &welcome.name) {
            return Err(NoLink::OtherCertificate(welcome.name));
        }
        Ok((welcome, io, answers))
    }

    /// Remembers why there is no link to `callee`, or to the unknown node at `address`.
    pub(super) fn note_failure(&self, callee: Option<&Name>, address: &str, reason: &NoLink) {
        let peer = callee.map(Name::as_str);
        // The name of a machine that is switched off may not resolve.
        if reason.is_down() || matches!(reason, NoLink::Resolve(_)) {
            return self.failed.clear(peer, address);
        }
        let (peer, address) = (peer.map(str::to_owned), address.to_owned());
        let is_refused =
            matches!(reason, NoLink::Refused(_) | NoLink::Untrusted | NoLink::Mistrust(_));
        self.failed.note(FailedLink { peer, address, reason: reason.to_string(), is_refused });
    }

    async fn secure(&self, io: GracefulStream) -> Result<Channel, NoLink> {
        match &self.me.tls {
            None => Ok(io.into()),
            Some(tls) => {
                let secured = timeout(HANDSHAKE, handshake::dial(tls, io)).await;
                Ok(secured.map_err(|_| NoLink::Timeout)??)
            }
        }
    }

    async fn connect(&self, address: &str) -> Result<GracefulStream, NoLink> {
        let addresses = timeout(HANDSHAKE, lookup_host(address)).await;
        let addresses = addresses.map_err(|_| NoLink::Timeout)?.map_err(NoLink::Resolve)?;
        let mut failure = NoLink::Resolve(io::ErrorKind::NotFound.into());
        for address in addresses {
            // A separate task, which closes a late connection properly, even after this attempt has been given up.
            let connecting = tokio::spawn(connect(address, self.open.clone()));
            match timeout(HANDSHAKE, connecting).await {
                Ok(Ok(Ok(io))) => return Ok(io),
                Ok(Ok(Err(error))) => failure = NoLink::Connect(error),
                Ok(Err(failed)) => failure = NoLink::Connect(io::Error::other(failed)),
                Err(_) => failure = NoLink::Connect(io::ErrorKind::TimedOut.into()),
            }
        }
        Err(failure)
    }
}

fn welcomed(answer: v1::Answer) -> Result<Welcome, NoLink> {
    use v1::answer::Kind;
    match answer.kind {
        Some(Kind::Welcome(welcome)) => {
            wire::decode_welcome(&welcome).map_err(|error| NoLink::Protocol(error.to_string()))
        }
        Some(Kind::Refused(refused)) => Err(NoLink::Refused(shorten(&refused.reason))),
        None => Err(NoLink::Protocol("empty answer".into())),
    }
}

#[derive(Debug)]
struct Dialer {
    dialing: Dialing,
    peer: Name,
    shared: Arc<Shared>,
    /// The first link, if it exists already.
    link: Option<Link>,
    rng: Rng,
    /// The last log line about this peer. It is not repeated before there was a link.
    said: String,
    /// Whether there ever was a link. Before that, a refused connection does not mean that the peer has stopped.
    reached: bool,
}

/// The reason why there is no link.
#[derive(Debug, thiserror::Error)]
pub(super) enum NoLink {
    #[error("cannot resolve its address: {0}")]
    Resolve(io::Error),
    #[error("cannot connect: {0}")]
    Connect(io::Error),
    #[error("no answer")]
    Timeout,
    #[error("it does not speak the Roundelay protocol: {0}")]
    Protocol(String),
    #[error("it refused the connection: {0}")]
    Refused(String),
    #[error("the node there is called {0}")]
    OtherName(Name),
    #[error("its certificate is not valid for {0}")]
    OtherCertificate(Name),
    #[error("it does not trust this node; it may not have its key yet, or the clocks differ")]
    Untrusted,
    #[error("{0}")]
    Mistrust(String),
    #[error("that is the address of this node itself")]
    Myself,
    #[error("connection lost: {0}")]
    Broken(io::ErrorKind),
}

impl NoLink {
    fn is_down(&self) -> bool {
        matches!(self, Self::Connect(_) | Self::Timeout | Self::Broken(_))
    }
}

/// A link on which this node sends.
#[derive(Debug)]
pub(crate) struct Link {
    outbox: Arc<Outbox>,
    life: InstanceId,
    address: String,
}

impl Link {
    pub(super) fn new(outbox: Outbox, welcome: &Welcome, address: String) -> Self {
        Self { outbox: Arc::new(outbox), life: welcome.life, address }
    }
}

impl Dialer {
    async fn run(mut self, first: Duration, mut stopped: watch::Receiver<()>) {
        if !first.is_zero() {
            tokio::select! {
                () = sleep(first) => {}
                () = self.shared.at_once.notified() => {}
                _ = stopped.changed() => return,
            }
        }
        let mut pause = BACKOFF.0;
        loop {
            // The channel closes when the handle is dropped.
            let link = tokio::select! {
                link = self.establish() => link,
                _ = stopped.changed() => break,
            };
            match link {
                Ok(link) => {
                    let since = Instant::now();
                    self.hold(link, &mut stopped).await;
                    if since.elapsed() >= GOOD_LINK {
                        pause = BACKOFF.0;
                    }
                }
                Err(reason) => {
                    self.explain(&reason);
                    if matches!(reason, NoLink::Myself) {
                        // Waits until the peer has another address.
                        tokio::select! {
                            () = self.shared.at_once.notified() => continue,
                            _ = stopped.changed() => break,
                        }
                    }
                }
            }
            tokio::select! {
                () = sleep(self.jittered(pause)) => pause = (pause * 2).min(BACKOFF.1),
                () = self.shared.at_once.notified() => {}
                _ = stopped.changed() => break,
            }
        }
        self.forget_failure();
    }

    /// Dials, unless the first link exists already.
    async fn establish(&mut self) -> Result<Link, NoLink> {
        if let Some(link) = self.link.take() {
            return Ok(link);
        }
        let address = self.shared.address();
        let introduced = self.dialing.introduce(&address, Some(&self.peer), false).await;
        let (welcome, io, answers) = introduced?;
        if welcome.name != self.peer {
            return Err(NoLink::OtherName(welcome.name));
        }
        let outbox = Outbox::new(io, answers, self.dialing.queues());
        Ok(Link::new(outbox, &welcome, address))
    }

    /// Reports the link to the driver, and reports its end.
    async fn hold(&mut self, link: Link, stopped: &mut watch::Receiver<()>) {
        let Link { outbox, life, address } = link;
        self.said.clear();
        self.reached = true;
        self.forget_failure();
        let peer = self.peer.id();
        self.tell(LinkEvent::Up { peer, life, outbox: Arc::clone(&outbox) }).await;
        let called = self.shared.called.subscribe();
        let ended = tokio::select! {
            ended = outbox.ended() => ended,
            never = self.dialing.dial_reverse(&self.peer, &address, called) => match never {},
            () = self.shared.anew.notified() => Ended::InOrder,
            // The outbox is closed, too, so the link ends by itself unless the peer hangs.
            () = given_up(stopped) => Ended::InOrder,
        };
        outbox.give_up();
        self.tell(LinkEvent::Down { peer, outbox }).await;
        match ended {
            Ended::InOrder => {}
            Ended::Because(reason) => {
                let reason = shorten(&reason);
                self.line(format!("{} closed the connection: {reason}", self.peer)).await;
            }
            Ended::Broken(io::ErrorKind::ConnectionReset) => {
                self.line(format!("{} reset the connection", self.peer)).await;
            }
            Ended::Broken(kind) => {
                tracing::debug!(peer = %self.peer, %kind, "connection lost");
            }
        }
    }

    /// Returns a random time between half of the pause and all of it, so that nodes do not all dial a returning
    /// peer together.
    fn jittered(&mut self, pause: Duration) -> Duration {
        pause.mul_f64(0.5 + f64::from(self.rng.next_u32()) / f64::from(u32::MAX) / 2.0)
    }

    /// Reports once why there is no link. A peer that is down is not worth a log line.
    fn explain(&mut self, reason: &NoLink) {
        tracing::debug!(peer = %self.peer, %reason, "no link");
        self.dialing.note_failure(Some(&self.peer), &self.shared.address(), reason);
        let refuses = |error: &io::Error| error.kind() == io::ErrorKind::ConnectionRefused;
        if self.reached && matches!(reason, NoLink::Connect(error) if refuses(error)) {
            // If the driver is busy, it gets this report after the next attempt.
            let _ = self.dialing.events.try_send(LinkEvent::Absent(self.peer.id()));
        }
        if reason.is_down() {
            return;
        }
        let line = format!("no link to {} at {}: {reason}", self.peer, self.shared.address());
        if line != self.said {
            self.said.clone_from(&line);
            // If the driver is busy, the line is dropped.
            let _ = self.dialing.events.try_send(LinkEvent::Line(line));
        }
    }

    fn forget_failure(&self) {
        self.dialing.failed.clear(Some(self.peer.as_str()), "");
    }

    async fn line(&self, line: String) {
        self.tell(LinkEvent::Line(line)).await;
    }

    async fn tell(&self, event: LinkEvent) {
        // An error says that the node has stopped.
        let _ = self.dialing.events.send(event).await;
    }
}

pub(crate) async fn connect(address: SocketAddr, open: OpenSockets) -> io::Result<GracefulStream> {
    let stream = TcpStream::connect(address).await?;
    let io = GracefulStream::new(stream, &open, None);
    socket::prepare(io.socket())?;
    Ok(io)
}

/// Waits until the sender is dropped, and then for as long as a connection may take to close.
pub(super) async fn given_up(stopped: &mut watch::Receiver<()>) {
    let _ = stopped.changed().await;
    sleep(CLOSE).await;
}

/// Makes the text of a peer fit for a log line.
fn shorten(text: &str) -> String {
    text.chars().take(LINE_CHARS_MAX).map(|c| if c.is_control() { ' ' } else { c }).collect()
}

impl From<Failed> for NoLink {
    fn from(failed: Failed) -> Self {
        match failed {
            Failed::Gone(kind) => Self::Broken(kind),
            Failed::Mistrust(reason) => Self::Mistrust(reason),
        }
    }
}

impl From<FrameError> for NoLink {
    fn from(error: FrameError) -> Self {
        match error {
            FrameError::Broken(kind) => Self::Broken(kind),
            FrameError::TooLarge(_) => Self::Protocol("invalid answer".into()),
        }
    }
}

impl From<prost::DecodeError> for NoLink {
    fn from(error: prost::DecodeError) -> Self {
        Self::Protocol(error.to_string())
    }
}
