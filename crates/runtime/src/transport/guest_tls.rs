//! TLS for the clients of a port whose node does not run yet.

use super::{
    Guest,
    graceful::{GracefulStream, OpenSockets},
    handshake,
};
use crate::{Credentials, CredentialsError, host::net::TcpStream, security::tls::Tls};
use roundelay_core::Name;
use std::{fmt, sync::Arc};
use tokio::sync::watch;

/// Accepts clients with the credentials that the node will use.
pub struct GuestTls {
    tls: Arc<Tls>,
    /// The files are reloaded until this is dropped, and its last client is gone.
    _reloading: watch::Sender<()>,
}

impl GuestTls {
    /// The first byte that a caller with TLS sends.
    pub const FIRST_BYTE: u8 = handshake::FIRST_BYTE;

    /// Reads the credentials for the node with this name.
    pub fn open(credentials: Credentials, name: Name) -> Result<Self, CredentialsError> {
        let tls = Arc::new(Tls::open(credentials, name)?);
        let (reloading, mut closing) = watch::channel(());

        // The clients stay connected when the node starts, and still have to notice the removal of their key.
        let reloaded = Arc::clone(&tls);
        let unused = async move {
            let _ = closing.changed().await;
            reloaded.unused().await;
        };

        tokio::spawn(Arc::clone(&tls).reload_periodically(unused, drop));
        Ok(Self { tls, _reloading: reloading })
    }

    /// Reads the beginning of a handshake, which a caller can delay. Closes the connection of a peer.
    pub async fn accept(&self, stream: TcpStream) -> Option<Guest> {
        let io = GracefulStream::new(stream, &OpenSockets::new().0, None);
        let hello = handshake::hello_of_guest(&self.tls, io).await?;
        Some(Guest::with_tls(hello, &self.tls))
    }
}

impl fmt::Debug for GuestTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("GuestTls").finish_non_exhaustive()
    }
}
