//! Connections of clients that are not peers.

use super::{
    handshake::{PendingHandshake, Unanswered},
    socket,
};
use crate::{host::net::TcpStream, security::tls::Tls};
use std::{io, net::SocketAddr};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::either::Either;

/// A connection of a client to the port of a node. See [`Builder::guests`](crate::Builder::guests).
#[derive(Debug)]
pub struct Guest {
    stream: TcpStream,
    /// The handshake, if the client uses TLS.
    tls: Option<Box<PendingHandshake>>,
}

impl Guest {
    pub(super) fn with_tls(hello: Unanswered, tls: &Tls) -> Self {
        let (pending, stream) = PendingHandshake::new(hello, tls);
        Self { stream, tls: Some(Box::new(pending)) }
    }

    /// Returns the address of the client. Behind a proxy, this may be a loopback address.
    pub fn remote(&self) -> io::Result<SocketAddr> {
        self.stream.peer_addr()
    }

    /// Returns the address that the client has connected to.
    pub fn local(&self) -> io::Result<SocketAddr> {
        self.stream.local_addr()
    }

    #[doc(hidden)]
    pub fn socket(&self) -> &TcpStream {
        &self.stream
    }

    /// Returns whether the client has to prove with a certificate that it is trusted. Otherwise it may be
    /// anybody who can reach the port.
    pub fn is_trusted(&self) -> bool {
        self.tls.is_some()
    }

    /// Opens the connection on the current runtime. With TLS, this completes the handshake. A client can delay
    /// that, so use a timeout.
    ///
    /// # Errors
    ///
    /// The connection has ended, or the client is not trusted.
    pub async fn open(self) -> io::Result<impl AsyncRead + AsyncWrite + Send + Unpin + 'static> {
        // The runtime of the node may end earlier.
        let stream = self.stream.move_to_current_runtime()?;
        socket::prepare_guest(&stream)?;

        if stream.peer_addr()?.ip().to_canonical().is_loopback() {
            // A local connection ends with its process, so a slow reader needs no timeout.
            stream.set_user_timeout(None)?;
        }

        let Some(tls) = self.tls else { return Ok(Either::Left(stream)) };
        // Boxed, because most clients are local and do not need the memory for TLS.
        let secured = Box::pin(tls.answer(stream)).await?;
        Ok(Either::Right(Box::new(secured)))
    }
}

impl From<tokio::net::TcpStream> for Guest {
    fn from(stream: tokio::net::TcpStream) -> Self {
        TcpStream::Real(stream).into()
    }
}

#[doc(hidden)]
impl From<TcpStream> for Guest {
    fn from(stream: TcpStream) -> Self {
        Self { stream, tls: None }
    }
}
