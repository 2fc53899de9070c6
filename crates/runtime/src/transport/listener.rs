//! Accepts connections, and finds out who the callers are.

use super::{
    Arrival, Guest, HANDSHAKE_TIMEOUT, Identity, LinkEvent, LinkEvents,
    channel::Channel,
    framing::{FrameError, PREFACE, Reader, framed},
    graceful::{GracefulStream, OpenSockets},
    handshake::{self, CallerKind, HandshakeError},
    inbound::{Inbound, refused},
    patience,
    refusals::Refusals,
    reverse::ReverseLink,
    socket,
};
use crate::{
    host::net::{TcpListener, TcpStream},
    mismatch::Mismatch,
    security::tls::Tls,
    wire::{self, Hello, PROTOCOL, Welcome, v1},
};
use bytes::Bytes;
use futures_util::FutureExt as _;
use prost::Message as _;
use std::{
    collections::VecDeque,
    io,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch},
    task::yield_now,
    time::sleep,
};

/// The pause after a failed attempt to accept a connection.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
const HELLO_BYTES_MAX: usize = 8 << 10;

/// The reasons for refusing a caller if only one side has a key.
const NO_KEY_HERE: &str = "the caller uses TLS, but the called node has no key; if both are nodes, give them the same key";
const NO_KEY_THERE: &str =
    "the caller uses no key, but the called node requires one; give both the same key";

pub(crate) struct Listener {
    pub(crate) me: Arc<Identity>,
    pub(crate) events: LinkEvents,
    pub(crate) open: OpenSockets,
    pub(crate) connections_max: usize,
    /// Closed to end the connections.
    pub(crate) closing: watch::Receiver<()>,
    /// Receives connections of clients that are not peers.
    pub(crate) guests: Option<mpsc::Sender<Guest>>,
    pub(crate) refusals: Arc<Refusals>,
}

impl Listener {
    /// Accepts connections until `listening` closes. At the limit, it closes the oldest connection
    /// that has sent nothing. If there is none, new connections wait in the kernel.
    pub(crate) async fn run(
        self: Arc<Self>,
        listener: TcpListener,
        mut listening: watch::Receiver<()>,
    ) {
        let permits = Arc::new(Semaphore::new(self.connections_max));
        let mut silent = SilentCallers::default();

        loop {
            let accepted = tokio::select! {
                accepted = listener.accept() => accepted,
                _ = listening.changed() => break,
            };
            let (stream, remote) = match accepted {
                Ok(accepted) => accepted,
                Err(error) => {
                    tracing::debug!(%error, "cannot accept a connection");
                    // The usual cause is too many open files.
                    silent.evict_oldest(&self.refusals);
                    sleep(ACCEPT_PAUSE).await;
                    continue;
                }
            };

            // Clients that wait for the application return their permits soon.
            let has_queue = self.guests.as_ref().is_some_and(|guests| guests.capacity() == 0);
            if permits.available_permits() == 0 && !has_queue {
                silent.evict_oldest(&self.refusals);
            }
            let permit = tokio::select! {
                permit = Arc::clone(&permits).acquire_owned() => permit.ok(),
                // Serves the last connection, too, so that it closes properly.
                _ = listening.changed() => None,
            };

            self.serve(stream, remote, permit, silent.add(self.connections_max));
        }

        self.serve_backlog(listener, &permits, &mut silent);
    }

    /// Accepts the connections that wait in the kernel, which would otherwise reset them.
    fn serve_backlog(
        self: &Arc<Self>,
        listener: TcpListener,
        permits: &Arc<Semaphore>,
        silent: &mut SilentCallers,
    ) {
        while let Ok(permit) = Arc::clone(permits).try_acquire_owned()
            && let Some((stream, remote)) = listener.accept_waiting()
        {
            self.serve(stream, remote, Some(permit), silent.add(self.connections_max));
        }
    }

    fn serve(
        self: &Arc<Self>,
        stream: TcpStream,
        remote: SocketAddr,
        permit: Option<OwnedSemaphorePermit>,
        eviction: Eviction,
    ) {
        // A flood of handshakes makes timers late, and must not gain time from that.
        let free = permit.as_ref().map_or(0, |permit| permit.semaphore().available_permits());
        let is_crowded = free < self.connections_max / 4 * 3;

        let io = GracefulStream::new(stream, &self.open, permit);
        if let Err(error) = socket::prepare_caller(io.socket()) {
            // The connection has ended already.
            tracing::debug!(%error, "cannot set up a connection");
            return;
        }

        let listener = Arc::clone(self);
        let mut closing = self.closing.clone();
        tokio::spawn(async move {
            let caller = Caller { listener: &listener, me: &listener.me, remote };
            tokio::select! {
                biased;
                () = caller.identify(io, eviction) => {}
                () = sleep(HANDSHAKE_TIMEOUT), if is_crowded => listener.refusals.count_silent(),
                () = patience::sleep(HANDSHAKE_TIMEOUT) => listener.refusals.count_silent(),
                _ = closing.changed() => {}
            }
        });
    }
}

/// Callers that have not sent anything yet, oldest first.
#[derive(Default)]
struct SilentCallers(VecDeque<oneshot::Sender<()>>);

/// Completes when the connection has to make room for another one.
type Eviction = oneshot::Receiver<()>;

impl SilentCallers {
    fn add(&mut self, connections_max: usize) -> Eviction {
        if self.0.len() >= connections_max {
            self.0.retain(|caller| !caller.is_closed());
        }

        let (caller, eviction) = oneshot::channel();
        self.0.push_back(caller);
        eviction
    }

    /// Closes the connection of the oldest silent caller.
    fn evict_oldest(&mut self, refusals: &Refusals) {
        while let Some(caller) = self.0.pop_front() {
            // The send fails if this caller has sent something meanwhile.
            if caller.send(()).is_ok() {
                refusals.count_silent();
                return;
            }
        }
    }
}

/// A caller that has not introduced itself yet.
struct Caller<'a> {
    listener: &'a Listener,
    me: &'a Identity,
    remote: SocketAddr,
}

impl Caller<'_> {
    /// Finds out what kind of caller this is, and hands over the connection.
    async fn identify(self, io: GracefulStream, eviction: Eviction) {
        let mut first = [0];
        let peeked = tokio::select! {
            biased;
            peeked = io.socket().peek(&mut first) => peeked,
            Ok(()) = eviction => {
                // In a burst, the runtime may not have looked at this socket yet.
                yield_now().await;
                let Some(peeked) = io.socket().peek(&mut first).now_or_never() else {
                    // There is no unread data, so closing the socket does not cause a reset.
                    drop(io.into_stream());
                    return;
                };
                peeked
            }
        };
        // After an error or the end of the stream, the caller is gone.
        let Ok(1) = peeked else { return };

        let has_guests = self.listener.guests.is_some();
        match (first[0], &self.me.tls) {
            (handshake::FIRST_BYTE, Some(tls)) => self.secure(tls, io, has_guests).await,
            (handshake::FIRST_BYTE, None) => self.refuse(io.into(), NO_KEY_HERE),
            (first, _) if first != PREFACE[0] && has_guests => {
                self.pass_guest(|| io.into_stream().into()).await;
            }
            // A node with credentials accepts no plain text.
            (_, Some(_)) => self.refuse(io.into(), NO_KEY_THERE),
            (_, None) => self.welcome_without_key(io).await,
        }
    }

    async fn welcome_without_key(&self, io: GracefulStream) {
        match self.me.check_local_caller(io.socket()).await {
            Ok(()) => self.welcome(io.into()).await,
            // A caller that has hung up is not worth a line in the log.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                io.end_with(refused(error.to_string()));
            }
            Err(error) => self.refuse(io.into(), &error.to_string()),
        }
    }

    /// Serves a caller that uses TLS.
    async fn secure(&self, tls: &Tls, io: GracefulStream, has_guests: bool) {
        let io = match handshake::answer(tls, io, has_guests).await {
            Ok(CallerKind::Peer(io)) => io,
            Ok(CallerKind::Guest(handshake)) => {
                self.pass_guest(|| Guest::with_tls(*handshake, tls)).await;
                return;
            }
            Ok(CallerKind::Renewal) | Err(HandshakeError::Gone(_)) => return,
            Err(refusal) => {
                self.log_refusal(&refusal.to_string());
                return;
            }
        };

        self.welcome(io).await;
    }

    /// A client keeps its permit until the application has room, so that a burst cannot use up the file descriptors.
    async fn pass_guest(&self, into_guest: impl FnOnce() -> Guest) {
        // There is never room if the application no longer serves clients.
        if let Some(guests) = &self.listener.guests
            && let Ok(room) = guests.reserve().await
        {
            room.send(into_guest());
        }
    }

    fn refuse(&self, io: Channel, reason: &str) {
        self.log_refusal(reason);
        io.end_with(refused(reason.to_owned()));
    }

    async fn welcome(&self, mut io: Channel) {
        let mut frames = Reader::default();
        match self.read_hello(&mut io, &mut frames).await {
            Ok(hello) => self.answer(hello, io, frames).await,
            Err(HelloError::Gone) => {}
            Err(HelloError::OtherProtocol(reason)) => {
                self.listener.refusals.count_refused();
                let remote = self.remote;
                self.log(format!("{remote} does not speak the Roundelay protocol: {reason}"));
                io.end_with(refused(reason));
            }
        }
    }

    async fn read_hello(&self, io: &mut Channel, frames: &mut Reader) -> Result<Hello, HelloError> {
        for expected in PREFACE {
            if io.stream().read_u8().await.map_err(|_| HelloError::Gone)? != expected {
                return Err(HelloError::invalid("unexpected first bytes"));
            }
        }

        let hello = match frames.frame(io.stream(), HELLO_BYTES_MAX).await {
            Ok(Some(hello)) => v1::Hello::decode(hello).map_err(HelloError::invalid)?,
            Ok(None) | Err(FrameError::Broken(_)) => return Err(HelloError::Gone),
            Err(error @ FrameError::TooLarge(_)) => return Err(HelloError::invalid(error)),
        };

        wire::decode_hello(hello).map_err(HelloError::invalid)
    }

    async fn answer(&self, hello: Hello, mut io: Channel, frames: Reader) {
        if !self.me.admits(&io, &hello.name) {
            self.refuse(io, &format!("the certificate is not valid for {}", hello.name));
            return;
        }

        let dial = dial_back(&hello.listen, self.remote);
        if hello.version.protocol != PROTOCOL {
            io.end_with(self.refuse_protocol(&hello, dial.as_deref()));
            return;
        }
        self.me.admission.mismatches.clear(&hello.name);

        self.me.admission.wait_turn(&hello).await;

        if let Some(reason) = self.refusal(&hello, dial.as_deref()) {
            io.end_with(refused(reason));
            return;
        }

        // The welcome also tells a caller that it has reached itself, or another node than it expects.
        let is_link = self.becomes_link(&hello);
        let welcome = self.encode_welcome(&hello, is_link);
        if io.stream().write_all(&welcome).await.is_err() || !is_link {
            return;
        }

        let Hello { name, instance, reverse, .. } = hello;
        let peer = name.id();
        let event = if reverse {
            LinkEvent::Reverse(Box::new(ReverseLink { peer, instance, io, answers: frames }))
        } else {
            let inbound = Inbound::new(peer, io, frames);
            let source = Some(self.source());
            LinkEvent::Inbound(Box::new(Arrival { name, instance, dial, inbound, source }))
        };

        // The send fails if this node is stopping.
        let _ = self.listener.events.send(event).await;
    }

    /// Returns whether the connection stays open as a link after the welcome.
    fn becomes_link(&self, hello: &Hello) -> bool {
        if hello.instance == self.me.instance
            || !self.me.accepts_profile(&hello.name, &hello.profile)
        {
            return false;
        }

        match &hello.callee {
            Some(callee) => *callee == self.me.name,
            None => hello.wants_link && hello.name != self.me.name,
        }
    }

    fn encode_welcome(&self, hello: &Hello, is_link: bool) -> Bytes {
        let welcome = wire::encode_welcome(&Welcome {
            name: self.me.name.clone(),
            instance: self.me.instance,
            is_link,
            stance: self.me.admission.stance(hello),
            used_origin: self.me.admission.used_origin(),
            // Callers without a profile may not accept such a long answer.
            profile: if hello.profile.is_empty() { String::new() } else { self.me.profile_text() },
        });

        framed(&v1::Answer { kind: Some(v1::answer::Kind::Welcome(welcome)) })
    }

    /// Returns whether a caller looks for this node, or for any node.
    fn is_callee(&self, hello: &Hello) -> bool {
        hello.callee.as_ref().is_none_or(|callee| *callee == self.me.name)
    }

    /// Returns the reason to refuse a caller, if there is one.
    fn refusal(&self, hello: &Hello, dial: Option<&str>) -> Option<String> {
        if hello.instance == self.me.instance {
            return None;
        }

        // A caller that is joining compares the two instances itself.
        if hello.name == self.me.name && hello.callee.is_some() {
            self.log(format!("another node named {} called from {}", hello.name, self.remote));
            return Some(format!("the name {} is already used by the called node", hello.name));
        }

        if !self.is_callee(hello) {
            return None;
        }

        let reason = self.me.admission.refuses(hello, dial, self.source())?;
        self.log_refusal(&reason);
        self.report_if_mistaken(hello, dial);

        Some(reason)
    }

    /// Tells the application if a caller from another group takes this node for one of its members.
    fn report_if_mistaken(&self, hello: &Hello, dial: Option<&str>) {
        if let Some(address) = dial
            && self.me.admission.is_mistaken_for_member(hello)
        {
            let event = LinkEvent::MistakenForMember {
                name: hello.name.clone(),
                address: address.to_owned(),
            };
            // If the driver is busy, it gets this report with the next call.
            let _ = self.listener.events.try_send(event);
        }
    }

    /// Notes a caller with another protocol number, and returns its refusal.
    fn refuse_protocol(&self, hello: &Hello, dial: Option<&str>) -> Bytes {
        let mismatch =
            Mismatch::new(self.me.name.clone(), hello.name.clone(), hello.version.clone());
        let reason = mismatch.to_string();

        // Only listed callers are logged, because a whole fleet may call every few seconds.
        if self.is_callee(hello) && self.me.admission.note_mismatch(hello, &mismatch) {
            self.log_refusal(&reason);
        } else {
            self.listener.refusals.count_refused();
        }

        // This node may have lost its data and created a second group, which it must give up.
        if self.is_callee(hello) {
            self.report_if_mistaken(hello, dial);
        }

        let refused = wire::encode_mismatch(&self.me.name, reason);
        framed(&v1::Answer { kind: Some(v1::answer::Kind::Refused(refused)) })
    }

    fn source(&self) -> IpAddr {
        self.remote.ip().to_canonical()
    }

    fn log_refusal(&self, reason: &str) {
        if let Some(line) = self.listener.refusals.record(self.source(), reason) {
            self.log(line);
        }
    }

    fn log(&self, line: String) {
        // If the driver is busy, the line is dropped.
        let _ = self.listener.events.try_send(LinkEvent::Log(line));
    }
}

enum HelloError {
    Gone,
    /// The caller speaks another protocol.
    OtherProtocol(String),
}

impl HelloError {
    fn invalid(error: impl ToString) -> Self {
        Self::OtherProtocol(error.to_string())
    }
}

/// Returns the address to dial a caller back. If the caller listens on all addresses, this uses the
/// source address of its connection.
fn dial_back(listen: &str, remote: SocketAddr) -> Option<String> {
    match listen.parse::<SocketAddr>() {
        Ok(address) if address.port() == 0 => None,
        Ok(address) if address.ip().is_unspecified() => {
            Some(SocketAddr::new(remote.ip().to_canonical(), address.port()).to_string())
        }
        Ok(address) => Some(address.to_string()),
        Err(_) if listen.is_empty() => None,
        Err(_) => Some(listen.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn caller_is_dialed_where_it_listens() {
        let remote = "10.0.0.7:50123".parse().unwrap();
        assert_eq!(dial_back("10.0.0.9:7001", remote).unwrap(), "10.0.0.9:7001");
        assert_eq!(dial_back("0.0.0.0:7001", remote).unwrap(), "10.0.0.7:7001");
        assert_eq!(dial_back("[::]:7001", remote).unwrap(), "10.0.0.7:7001");
        assert_eq!(dial_back("web3.example:7001", remote).unwrap(), "web3.example:7001");

        assert_eq!(dial_back("", remote), None);
        assert_eq!(dial_back("0.0.0.0:0", remote), None);

        let mapped = "[::ffff:10.0.0.7]:50123".parse().unwrap();
        assert_eq!(dial_back("[::]:7001", mapped).unwrap(), "10.0.0.7:7001");
    }
}
