//! TCP connections.

use super::find_host;
use crate::os;
use socket2::{SockRef, Socket, TcpKeepalive};
use std::{
    io,
    net::{Shutdown, SocketAddr},
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

#[cfg(feature = "simulated")]
use {crate::host::simulated, std::sync::Arc};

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
    /// Connects to the first address of `host:port` that accepts.
    pub async fn connect(address: &str) -> io::Result<Self> {
        let mut failure = io::Error::new(io::ErrorKind::InvalidInput, "the name has no address");
        for address in find_host(address).await? {
            match Self::connect_to(address).await {
                Ok(stream) => return Ok(stream),
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }

    pub(crate) async fn connect_to(address: SocketAddr) -> io::Result<Self> {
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
