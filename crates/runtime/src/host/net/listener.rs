//! Ports that accept TCP connections.

use super::TcpStream;
use crate::os;
use socket2::{Domain, Protocol, SockRef, Socket, Type};
use std::{io, net::SocketAddr};

#[cfg(feature = "simulated")]
use {crate::host::simulated, std::sync::Arc};

/// The maximum number of connections that wait to be accepted.
const BACKLOG: i32 = 1024;

/// An open port that belongs to no runtime. Connections wait in the kernel until a [`TcpListener`] accepts them.
#[derive(Debug)]
pub enum Port {
    Real(std::net::TcpListener),
    #[cfg(feature = "simulated")]
    Simulated(Arc<dyn simulated::Listener>),
}

/// Accepts the connections of a port.
#[derive(Debug)]
pub enum TcpListener {
    Real(tokio::net::TcpListener),
    #[cfg(feature = "simulated")]
    Simulated(Arc<dyn simulated::Listener>),
}

impl Port {
    /// Listens on `address`, even if another process has just stopped listening there.
    pub fn open(address: SocketAddr) -> io::Result<Self> {
        return_if_simulated!(process => process.listen(address).map(Self::Simulated));

        let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
        os::allow_restart(&socket)?;
        if address.is_ipv6() {
            // `[::]` also accepts IPv4. The default depends on the system (`net.ipv6.bindv6only`).
            socket.set_only_v6(false)?;
        }

        socket.bind(&address.into())?;
        socket.listen(BACKLOG)?;
        Ok(Self::Real(socket.into()))
    }

    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        match self {
            Self::Real(port) => port.local_addr(),
            #[cfg(feature = "simulated")]
            Self::Simulated(port) => Ok(port.local_addr()),
        }
    }

    /// Returns a listener on the current runtime. The port stays open until both are dropped.
    pub fn listener(&self) -> io::Result<TcpListener> {
        match self {
            Self::Real(port) => {
                port.set_nonblocking(true)?;
                tokio::net::TcpListener::from_std(port.try_clone()?).map(TcpListener::Real)
            }
            #[cfg(feature = "simulated")]
            Self::Simulated(port) => Ok(TcpListener::Simulated(Arc::clone(port))),
        }
    }
}

impl TcpListener {
    pub fn bind(address: SocketAddr) -> io::Result<Self> {
        Port::open(address)?.listener()
    }

    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        match self {
            Self::Real(listener) => listener.local_addr(),
            #[cfg(feature = "simulated")]
            Self::Simulated(port) => Ok(port.local_addr()),
        }
    }

    pub async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        match self {
            Self::Real(listener) => {
                let (stream, remote) = listener.accept().await?;
                Ok((TcpStream::Real(stream), remote))
            }
            #[cfg(feature = "simulated")]
            Self::Simulated(port) => {
                let stream = std::future::poll_fn(|cx| port.poll_accept(cx)).await;
                let remote = stream.peer_addr();
                Ok((TcpStream::Simulated(stream), remote))
            }
        }
    }

    /// Accepts a connection that waits in the kernel, even if the runtime has not noticed it yet.
    pub(crate) fn accept_waiting(&self) -> Option<(TcpStream, SocketAddr)> {
        match self {
            Self::Real(listener) => {
                let (socket, remote) = SockRef::from(listener).accept().ok()?;
                socket.set_nonblocking(true).ok()?;

                let stream = tokio::net::TcpStream::from_std(socket.into()).ok()?;
                Some((TcpStream::Real(stream), remote.as_socket()?))
            }
            #[cfg(feature = "simulated")]
            Self::Simulated(_) => futures_util::FutureExt::now_or_never(self.accept())?.ok(),
        }
    }
}
