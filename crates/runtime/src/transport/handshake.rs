//! TLS handshakes with peers and clients.

mod renewal;
pub(super) mod trust;

use super::{
    channel::{Buffered, Channel},
    graceful::GracefulStream,
};
use crate::{
    error::Distrust,
    host::net::TcpStream,
    security::{
        Credentials, InUse,
        tls::{self, Configs, PEERS, RENEWAL, Tls},
    },
};
use roundelay_core::Name;
use rustls::{
    AlertDescription, CertificateError, Error,
    pki_types::ServerName,
    server::{Accepted, Acceptor},
};
use std::{future::poll_fn, io, sync::Arc, task::Poll};
use tokio::{
    io::{AsyncRead, AsyncWrite, BufReader},
    sync::Semaphore,
    task::yield_now,
};
use tokio_rustls::{LazyConfigAcceptor, StartHandshake, TlsConnector, server::TlsStream};
use trust::{Session, Trusted};

/// The first byte of a TLS handshake.
pub(super) const FIRST_BYTE: u8 = 22;
/// The size of the read buffer, in bytes.
const READ_BYTES: usize = 32 << 10;

pub(super) enum CallerKind {
    /// A trusted peer.
    Peer(Channel),
    /// A client, whose handshake has not been answered.
    Guest(Box<Unanswered>),
    /// The caller has only renewed the trust in another connection.
    Renewal,
}

pub(super) type Unanswered = StartHandshake<Buffered>;

/// The unanswered handshake of a client, without its socket, which moves to another runtime.
#[derive(Debug)]
pub(super) struct PendingHandshake {
    accepted: Accepted,
    configs: Arc<Configs>,
    in_use: InUse,
    handshake_permits: Arc<Semaphore>,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum HandshakeError {
    /// The other side has closed the connection.
    #[error("it closed the connection: {0}")]
    Gone(io::ErrorKind),
    /// One side does not trust the other.
    #[error("{0}")]
    Rejected(String),
    /// The other side has answered in another protocol.
    #[error(
        "it does not speak TLS, so it is another program, or a node without a key; give both the same key"
    )]
    NoTls,
    /// A certificate is not valid at the time of the other side.
    #[error("{0}; compare the clocks of the two machines")]
    Clock(&'static str),
}

/// Secures a connection that this node has dialed.
pub(super) async fn dial(tls: &Tls, io: GracefulStream) -> Result<Channel, HandshakeError> {
    let address = io.socket().peer_addr()?;
    let configs = tls.configs();
    let connector = TlsConnector::from(configs.dial.clone());
    let dialing = connector.connect(placeholder_name(), buffered(io));

    // Boxed, because every dialer would keep this memory otherwise. A failed connection closes gracefully.
    let secured = Box::pin(dialing.into_fallible()).await.map_err(|(error, _io)| error)?;
    let session = Session::dialed(secured.get_ref().1, &configs.loaded, address)?;

    let kept = renewal::keep(Arc::clone(&session), configs.loaded.proof(), tls.in_use());
    Ok(Channel::secured(Trusted::new(secured.into(), session, kept)))
}

/// Secures an accepted connection. With `guests`, a client's handshake is returned unanswered.
pub(super) async fn answer(
    tls: &Tls,
    io: GracefulStream,
    guests: bool,
) -> Result<CallerKind, HandshakeError> {
    let hello = LazyConfigAcceptor::new(Acceptor::default(), buffered(io)).await?;
    if asks_for(&hello, RENEWAL) {
        Box::pin(renewal::answer(tls, hello)).await?;
        return Ok(CallerKind::Renewal);
    }
    if guests && !asks_for(&hello, PEERS) {
        return Ok(CallerKind::Guest(Box::new(hello)));
    }

    let address = hello.io.get_ref().socket().peer_addr()?;
    let configs = tls.configs();
    let secured = answer_with(tls, &configs, hello).await?;
    let session = Session::accepted(secured.get_ref().1, &configs.loaded, address)?;

    let kept = renewal::offer(Arc::clone(&session), tls.in_use());
    Ok(CallerKind::Peer(Channel::secured(Trusted::new(secured.into(), session, kept))))
}

/// Reads the beginning of a client's handshake. Closes the connection of a peer.
pub(super) async fn hello_of_guest(tls: &Tls, io: GracefulStream) -> Option<Unanswered> {
    let hello = LazyConfigAcceptor::new(Acceptor::default(), buffered(io)).await.ok()?;
    if asks_for(&hello, RENEWAL) {
        let _ = Box::pin(renewal::answer(tls, hello)).await;
        return None;
    }
    (!asks_for(&hello, PEERS)).then_some(hello)
}

/// Completes a handshake that the node serves itself. A failed connection closes gracefully.
async fn answer_with(
    tls: &Tls,
    configs: &Configs,
    hello: Unanswered,
) -> io::Result<TlsStream<Buffered>> {
    let answering = hello.into_stream(configs.peers.clone()).into_fallible();
    with_permit(&tls.handshake_permits, answering).await.map_err(|(error, _io)| error)
}

/// Returns whether a caller offers the protocol with this ALPN name.
fn asks_for(hello: &Unanswered, wanted: &[u8]) -> bool {
    hello
        .client_hello()
        .alpn()
        .is_some_and(|mut protocols| protocols.any(|protocol| protocol == wanted))
}

/// Returns whether the certificate of the other side allows this name.
pub(super) fn admits(tls: &Tls, io: &Channel, name: &Name) -> bool {
    tls.configs().admits(io.peer_certificates(), name)
}

impl PendingHandshake {
    pub(super) fn new(hello: Unanswered, tls: &Tls) -> (Self, TcpStream) {
        let StartHandshake { accepted, io, .. } = hello;
        let handshake_permits = Arc::clone(&tls.handshake_permits);

        // The client sends nothing else before the handshake is answered.
        let pending =
            Self { accepted, configs: tls.configs(), in_use: tls.in_use(), handshake_permits };
        (pending, io.into_inner().into_stream())
    }

    pub(super) async fn answer(
        self,
        stream: TcpStream,
    ) -> io::Result<Trusted<TlsStream<TcpStream>>> {
        let Self { accepted, configs, in_use, handshake_permits } = self;
        let address = stream.peer_addr()?;

        let answering =
            StartHandshake::from_parts(accepted, stream).into_stream(configs.guests.clone());
        let secured = with_permit(&handshake_permits, answering).await.map_err(explained)?;
        let session = Session::accepted(secured.get_ref().1, &configs.loaded, address)?;

        let kept = renewal::offer(Arc::clone(&session), in_use);
        Ok(Trusted::new(secured, session, kept))
    }
}

impl Credentials {
    /// Connects to a node as a client, over a TCP connection to its port. Both sides authenticate each other.
    /// `protocol` is the ALPN name of the client's protocol, for example `h2`.
    ///
    /// The connection outlasts an orderly change of the key. It ends if either side removes the key of the other.
    ///
    /// # Errors
    ///
    /// The credentials cannot be used, or one side does not trust the other.
    pub async fn call(
        &self,
        stream: tokio::net::TcpStream,
        protocol: &[u8],
    ) -> io::Result<impl AsyncRead + AsyncWrite + Send + Unpin + 'static> {
        self.call_over(TcpStream::Real(stream), protocol).await
    }

    #[doc(hidden)]
    pub async fn call_over(
        &self,
        stream: TcpStream,
        protocol: &[u8],
    ) -> io::Result<impl AsyncRead + AsyncWrite + Send + Unpin + 'static> {
        let loaded = self.load_for_client().map_err(io::Error::other)?;
        let config = tls::client(&loaded, protocol);
        let config = config.map_err(|error| io::Error::other(self.unusable(&error)))?;
        let address = stream.peer_addr()?;

        let dialing = TlsConnector::from(Arc::new(config)).connect(placeholder_name(), stream);
        let secured = dialing.await.map_err(explained)?;
        let session = Session::dialed(secured.get_ref().1, &loaded, address)?;

        let kept = renewal::keep_for_client(Arc::clone(&session), loaded, self.clone());
        Ok(Trusted::new(secured, session, kept))
    }
}

fn explained(error: io::Error) -> io::Error {
    let kind = error.kind();
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref());
    let is_distrust = cause.is_some_and(is_about_trust);

    let failed = HandshakeError::from(error);
    if is_distrust {
        io::Error::new(kind, Distrust(failed.to_string()))
    } else {
        io::Error::new(kind, failed)
    }
}

fn is_about_trust(error: &Error) -> bool {
    use AlertDescription::{BadCertificate, CertificateExpired, DecryptError, UnknownCA};

    matches!(
        error,
        Error::NoCertificatesPresented
            | Error::InvalidCertificate(_)
            | Error::AlertReceived(UnknownCA | DecryptError | BadCertificate | CertificateExpired)
    )
}

/// Answers a handshake once a permit is free. The first poll does most of the computation, so the
/// permit is released after it.
async fn with_permit<T>(handshake_permits: &Semaphore, answering: impl Future<Output = T>) -> T {
    let mut answering = Box::pin(answering);

    let permit = handshake_permits.acquire().await;
    let first = poll_fn(|cx| Poll::Ready(answering.as_mut().poll(cx))).await;
    // Lets the driver run first.
    yield_now().await;
    drop(permit);

    match first {
        Poll::Ready(answered) => answered,
        Poll::Pending => answering.await,
    }
}

/// TLS requires a server name, but this node does not check it: see [`crate::security::tls`].
pub(super) fn placeholder_name() -> ServerName<'static> {
    ServerName::try_from("roundelay").expect("this is a valid DNS name")
}

fn buffered(io: GracefulStream) -> Buffered {
    BufReader::with_capacity(READ_BYTES, io)
}

impl From<io::Error> for HandshakeError {
    fn from(error: io::Error) -> Self {
        match error.get_ref().and_then(|cause| cause.downcast_ref::<Error>()) {
            Some(cause) => explain(cause),
            None => Self::Gone(error.kind()),
        }
    }
}

/// Explains an error to operators, who may have used the wrong file.
fn explain(error: &Error) -> HandshakeError {
    use AlertDescription as Alert;
    use CertificateError as Bad;

    let text = match error {
        Error::NoCertificatesPresented => "it presents no certificate",
        Error::InvalidCertificate(Bad::UnknownIssuer | Bad::BadSignature) => {
            "it has a different key or authority than this node"
        }
        Error::AlertReceived(Alert::UnknownCA | Alert::DecryptError | Alert::BadCertificate) => {
            "this node has a different key or authority"
        }
        Error::InvalidCertificate(
            Bad::Expired
            | Bad::ExpiredContext { .. }
            | Bad::NotValidYet
            | Bad::NotValidYetContext { .. },
        ) => {
            return HandshakeError::Clock("its certificate has expired or is not valid yet");
        }
        Error::AlertReceived(Alert::CertificateExpired) => {
            return HandshakeError::Clock(
                "according to its clock, the certificate of this node has expired",
            );
        }
        Error::InvalidMessage(_) => return HandshakeError::NoTls,
        error => return HandshakeError::Rejected(error.to_string()),
    };

    HandshakeError::Rejected(text.into())
}
