//! TCP connections.

use super::{find_host, lookup_host};
use crate::os;
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use socket2::{SockRef, Socket, TcpKeepalive};
use std::{
    io,
    net::{Shutdown, SocketAddr},
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::{Instant, sleep, timeout_at},
};

#[cfg(feature = "simulated")]
use {crate::host::simulated, std::sync::Arc};

/// The default time limit for a lookup, and for each address.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);
/// How long an address may stay silent before the next one is tried as well (RFC 8305).
const NEXT_ADDRESS_DELAY: Duration = Duration::from_millis(250);

/// Where the addresses of a name come from.
#[derive(Clone, Copy, Debug)]
pub enum Lookup {
    /// Only from DNS, so that the caller sees its failures.
    Fresh,
    /// From the last answer if DNS fails, as with [`find_host`].
    Remembered,
}

/// How long [`connect_by_name`] may take.
#[derive(Clone, Copy, Debug)]
pub enum TimeLimit {
    /// The lookup has this time, and so has each address.
    EachStep(Duration),
    /// All steps end at this time.
    Until(Instant),
}

impl TimeLimit {
    /// Returns the deadline of a step that begins now.
    fn deadline(self) -> Instant {
        match self {
            Self::EachStep(time) => Instant::now() + time,
            Self::Until(deadline) => deadline,
        }
    }
}

/// The reason why a name has not led to a connection.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// DNS answers that the name has no address.
    #[error(transparent)]
    NoSuchName(io::Error),
    /// DNS fails, which says nothing about the machine.
    #[error(transparent)]
    DnsFailed(io::Error),
    #[error("no answer from DNS")]
    DnsTimedOut,
    /// No address accepts a connection. This is the error of the last one.
    #[error(transparent)]
    Unreachable(io::Error),
}

impl ConnectError {
    /// Classifies an error of the resolver.
    pub fn of_lookup(error: io::Error) -> Self {
        // The standard library passes on only the text of the resolver. These are from glibc, musl and macOS.
        const NO_SUCH_NAME: [&str; 4] =
            ["not known", "No address associated", "does not resolve", "no usable address"];

        let text = error.to_string();
        if error.kind() == io::ErrorKind::NotFound
            || NO_SUCH_NAME.iter().any(|it| text.contains(it))
        {
            Self::NoSuchName(error)
        } else {
            Self::DnsFailed(error)
        }
    }
}

impl From<ConnectError> for io::Error {
    fn from(error: ConnectError) -> Self {
        match error {
            ConnectError::NoSuchName(error)
            | ConnectError::DnsFailed(error)
            | ConnectError::Unreachable(error) => error,
            ConnectError::DnsTimedOut => Self::new(io::ErrorKind::TimedOut, error),
        }
    }
}

/// Resolves `host:port`, and returns the first connection that `open` gets to one of its addresses.
///
/// The futures of `open` are dropped once they are late, or another one has succeeded.
pub async fn connect_by_name<T, F: Future<Output = io::Result<T>>>(
    address: &str,
    lookup: Lookup,
    limit: TimeLimit,
    open: impl Fn(SocketAddr) -> F,
) -> Result<T, ConnectError> {
    let finding = async {
        match lookup {
            Lookup::Fresh => lookup_host(address).await,
            Lookup::Remembered => find_host(address).await,
        }
    };
    let found = timeout_at(limit.deadline(), finding).await;
    let found = found.map_err(|_| ConnectError::DnsTimedOut)?.map_err(ConnectError::of_lookup)?;

    first_connection(found.as_slice(), limit, open).await
}

/// Tries the addresses in order. The attempts overlap, so an address that drops packets hardly delays the next one.
async fn first_connection<T, F: Future<Output = io::Result<T>>>(
    addresses: &[SocketAddr],
    limit: TimeLimit,
    open: impl Fn(SocketAddr) -> F,
) -> Result<T, ConnectError> {
    let mut untried = addresses.iter();
    let mut attempts = FuturesUnordered::new();
    let mut failure = None;

    loop {
        if let Some(address) = untried.next() {
            let is_last = untried.len() == 0;
            let attempt = timeout_at(limit.deadline(), open(*address));
            attempts.push(async move { (is_last, attempt.await) });
        }

        let ended = tokio::select! {
            biased;
            ended = attempts.next() => ended,
            () = sleep(NEXT_ADDRESS_DELAY), if untried.len() > 0 => continue,
        };
        let Some((is_last, result)) = ended else { break };

        match result.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
            Ok(connection) => return Ok(connection),
            Err(error) if is_last => failure = Some(error),
            Err(_) => {}
        }
    }

    let no_address = || io::Error::new(io::ErrorKind::NotFound, "the name has no address");
    Err(failure.map_or_else(|| ConnectError::NoSuchName(no_address()), ConnectError::Unreachable))
}

/// A connection. Without the feature `simulated`, it is only that of Tokio.
#[derive(Debug)]
pub enum TcpStream {
    Real(tokio::net::TcpStream),
    #[cfg(feature = "simulated")]
    Simulated(Arc<dyn simulated::Stream>),
}

/// A second handle of a connection, to close it or to pass it to another process.
#[derive(Debug)]
pub enum SharedSocket {
    Real(Socket),
    #[cfg(feature = "simulated")]
    Simulated(Arc<dyn simulated::Stream>),
}

impl TcpStream {
    /// Connects to `host:port`, with remembered addresses and the default time limit.
    pub async fn connect(address: &str) -> Result<Self, ConnectError> {
        let limit = TimeLimit::EachStep(STEP_TIMEOUT);
        connect_by_name(address, Lookup::Remembered, limit, Self::connect_to).await
    }

    /// Connects to one address, without a time limit.
    pub async fn connect_to(address: SocketAddr) -> io::Result<Self> {
        return_if_simulated!(process => process.connect(address).await.map(Self::Simulated));
        tokio::net::TcpStream::connect(address).await.map(Self::Real)
    }

    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        match self {
            Self::Real(stream) => stream.local_addr(),
            #[cfg(feature = "simulated")]
            Self::Simulated(stream) => Ok(stream.local_addr()),
        }
    }

    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        match self {
            Self::Real(stream) => stream.peer_addr(),
            #[cfg(feature = "simulated")]
            Self::Simulated(stream) => Ok(stream.peer_addr()),
        }
    }

    pub async fn peek(&self, bytes: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Real(stream) => stream.peek(bytes).await,
            #[cfg(feature = "simulated")]
            Self::Simulated(stream) => {
                let mut buffer = ReadBuf::new(bytes);
                std::future::poll_fn(|cx| stream.poll_peek(cx, &mut buffer)).await?;
                Ok(buffer.filled().len())
            }
        }
    }

    pub fn share(&self) -> io::Result<SharedSocket> {
        match self {
            Self::Real(stream) => SockRef::from(stream).try_clone().map(SharedSocket::Real),
            #[cfg(feature = "simulated")]
            Self::Simulated(stream) => Ok(SharedSocket::Simulated(Arc::clone(stream))),
        }
    }

    /// Returns the descriptor. Only a simulated stream has none.
    #[cfg(unix)]
    pub fn descriptor(&self) -> Option<std::os::fd::BorrowedFd<'_>> {
        match self {
            Self::Real(stream) => Some(std::os::fd::AsFd::as_fd(stream)),
            #[cfg(feature = "simulated")]
            Self::Simulated(_) => None,
        }
    }

    pub(crate) fn move_to_current_runtime(self) -> io::Result<Self> {
        match self {
            Self::Real(stream) => {
                tokio::net::TcpStream::from_std(stream.into_std()?).map(Self::Real)
            }
            #[cfg(feature = "simulated")]
            Self::Simulated(_) => Ok(self),
        }
    }

    pub fn set_nodelay(&self, is_on: bool) -> io::Result<()> {
        match self {
            Self::Real(stream) => stream.set_nodelay(is_on),
            #[cfg(feature = "simulated")]
            Self::Simulated(_) => Ok(()),
        }
    }

    pub(crate) fn limit_unsent(&self, bytes: u32) -> io::Result<()> {
        match self {
            Self::Real(stream) => os::limit_unsent(stream, bytes),
            #[cfg(feature = "simulated")]
            Self::Simulated(_) => Ok(()),
        }
    }

    pub(crate) fn set_user_timeout(&self, timeout: Option<Duration>) -> io::Result<()> {
        match self {
            Self::Real(stream) => os::set_user_timeout(stream, timeout),
            #[cfg(feature = "simulated")]
            Self::Simulated(stream) => {
                stream.set_user_timeout(timeout);
                Ok(())
            }
        }
    }

    pub(crate) fn set_keep_alive(&self, (idle, interval): (Duration, Duration)) -> io::Result<()> {
        match self {
            Self::Real(stream) => {
                let keep_alive = TcpKeepalive::new().with_time(idle).with_interval(interval);
                SockRef::from(stream).set_tcp_keepalive(&keep_alive)
            }
            #[cfg(feature = "simulated")]
            Self::Simulated(stream) => {
                stream.set_keep_alive(idle);
                Ok(())
            }
        }
    }
}

impl AsyncRead for TcpStream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Real(stream) => Pin::new(stream).poll_read(cx, buffer),
            #[cfg(feature = "simulated")]
            Self::Simulated(stream) => stream.poll_read(cx, buffer),
        }
    }
}

impl AsyncWrite for TcpStream {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Real(stream) => Pin::new(stream).poll_write(cx, bytes),
            #[cfg(feature = "simulated")]
            Self::Simulated(stream) => stream.poll_write(cx, &[io::IoSlice::new(bytes)]),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Real(stream) => Pin::new(stream).poll_write_vectored(cx, parts),
            #[cfg(feature = "simulated")]
            Self::Simulated(stream) => stream.poll_write(cx, parts),
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Real(stream) => Pin::new(stream).poll_shutdown(cx),
            #[cfg(feature = "simulated")]
            Self::Simulated(stream) => {
                stream.shutdown();
                Poll::Ready(Ok(()))
            }
        }
    }
}

impl SharedSocket {
    /// Ends the connection for all processes that have it, unless it has ended already.
    pub fn close(&self) {
        match self {
            Self::Real(stream) => drop(stream.shutdown(Shutdown::Both)),
            #[cfg(feature = "simulated")]
            Self::Simulated(stream) => stream.close(),
        }
    }

    /// Returns the descriptor that another process can inherit. Only a simulated socket has none.
    #[cfg(unix)]
    pub fn descriptor(&self) -> Option<std::os::fd::BorrowedFd<'_>> {
        match self {
            Self::Real(stream) => Some(std::os::fd::AsFd::as_fd(stream)),
            #[cfg(feature = "simulated")]
            Self::Simulated(_) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::pending;

    const DROPS: u16 = 1;
    const REFUSES: u16 = 2;
    const ACCEPTS: u16 = 3;

    async fn open(address: SocketAddr) -> io::Result<()> {
        match address.port() {
            DROPS => pending().await,
            REFUSES => Err(io::ErrorKind::ConnectionRefused.into()),
            _ => Ok(()),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn every_address_is_tried_within_the_limit() {
        use io::ErrorKind::{ConnectionRefused, NotFound, TimedOut};
        let time = Duration::from_secs(3);

        for (ports, expected, took) in [
            (&[DROPS, ACCEPTS][..], Ok(()), NEXT_ADDRESS_DELAY),
            (&[REFUSES, ACCEPTS], Ok(()), Duration::ZERO),
            (&[DROPS, REFUSES], Err(ConnectionRefused), time),
            (&[REFUSES, DROPS, DROPS], Err(TimedOut), time),
            (&[], Err(NotFound), Duration::ZERO),
        ] {
            let addresses: Vec<SocketAddr> =
                ports.iter().map(|port| ([127, 0, 0, 1], *port).into()).collect();
            let began = Instant::now();
            let result = first_connection(&addresses, TimeLimit::Until(began + time), open).await;

            assert_eq!(result.map_err(|it| io::Error::from(it).kind()), expected, "{ports:?}");
            assert_eq!(began.elapsed(), took, "{ports:?}");
        }
    }
}
