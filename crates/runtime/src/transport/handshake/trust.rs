//! Ends a connection when its other side is no longer trusted.
//!
//! TLS checks a certificate only once. So each connection remembers the authorities that have vouched for its other
//! side, and lasts only while the files contain one of them. [`renewal`](super::renewal) adds further ones.

use crate::{
    security::{
        InUse, Loaded,
        authority::{Fingerprint, Side},
    },
    sync::lock,
};
use futures_util::task::AtomicWaker;
use rustls::{ClientConnection, ConnectionCommon, ServerConnection};
use std::{
    collections::BTreeSet,
    future::pending,
    io::{self, IoSlice},
    net::SocketAddr,
    pin::Pin,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll},
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    task::AbortHandle,
    time::sleep,
};

/// How long a connection outlasts its key. The two sides read their files at different times, so a renewal may be under way.
const GRACE: Duration = Duration::from_secs(3);
/// Separates the id from other values that are derived from the secrets of a connection (RFC 8446, 7.5).
const ID_LABEL: &[u8] = b"EXPORTER-roundelay-session";

/// A secret that only the two ends of one connection know.
pub(super) type SessionId = [u8; 32];

/// The reasons to trust the other side of one connection.
pub(super) struct Session {
    pub(super) id: SessionId,
    /// The address of the other side.
    pub(super) address: SocketAddr,
    signers: Mutex<BTreeSet<Fingerprint>>,
    is_revoked: AtomicBool,
    reader: AtomicWaker,
    writer: AtomicWaker,
}

/// A connection that fails with [`io::ErrorKind::PermissionDenied`] once its session is revoked.
pub(crate) struct Trusted<S> {
    pub(in crate::transport) io: S,
    session: Arc<Session>,
    _keeper: Keeper,
}

/// The task that watches a session. It ends with the connection.
struct Keeper(AbortHandle);

impl Session {
    /// Describes a connection that this side has dialed with these credentials.
    pub(super) fn dialed(
        tls: &ClientConnection,
        loaded: &Loaded,
        address: SocketAddr,
    ) -> io::Result<Arc<Self>> {
        Self::new(tls, Side::Callee, loaded, address)
    }

    /// Describes a connection that this side has accepted with these credentials.
    pub(super) fn accepted(
        tls: &ServerConnection,
        loaded: &Loaded,
        address: SocketAddr,
    ) -> io::Result<Arc<Self>> {
        Self::new(tls, Side::Caller, loaded, address)
    }

    /// Adds the authorities behind the certificate that the other side has shown in a handshake.
    pub(super) fn add_signers<D>(&self, tls: &ConnectionCommon<D>, other: Side, loaded: &Loaded) {
        let signers = loaded.signers(tls.peer_certificates().unwrap_or_default(), other);
        lock(&self.signers).extend(signers);
    }

    pub(super) fn has_signer(&self, authority: Fingerprint) -> bool {
        lock(&self.signers).contains(&authority)
    }

    pub(super) fn is_trusted(&self, loaded: &Loaded) -> bool {
        loaded.authorities().any(|authority| self.has_signer(authority))
    }

    /// Returns when the other side is no longer trusted, and the connection has been made to fail.
    pub(super) async fn enforce(&self, mut in_use: InUse) {
        loop {
            if !self.is_trusted(&in_use.borrow_and_update()) {
                sleep(GRACE).await;
                if !self.is_trusted(&in_use.borrow()) {
                    return self.revoke();
                }
            }
            changed(&mut in_use).await;
        }
    }

    fn new<D>(
        tls: &ConnectionCommon<D>,
        other: Side,
        loaded: &Loaded,
        address: SocketAddr,
    ) -> io::Result<Arc<Self>> {
        let session = Self {
            id: tls.export_keying_material([0; 32], ID_LABEL, None).map_err(io::Error::other)?,
            address,
            signers: Mutex::default(),
            is_revoked: AtomicBool::new(false),
            reader: AtomicWaker::new(),
            writer: AtomicWaker::new(),
        };

        session.add_signers(tls, other, loaded);
        Ok(Arc::new(session))
    }

    fn revoke(&self) {
        let address = self.address;
        tracing::warn!("closed the connection with {address}, whose key or authority was removed");

        self.is_revoked.store(true, Ordering::Release);
        self.reader.wake();
        self.writer.wake();
    }

    /// Polls the connection, unless it is revoked.
    fn poll<T>(
        &self,
        waker: &AtomicWaker,
        cx: &mut Context<'_>,
        poll: impl FnOnce(&mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        self.check()?;
        let polled = poll(cx);

        if polled.is_pending() {
            waker.register(cx.waker());
            // Another thread may have revoked it in between.
            self.check()?;
        }
        polled
    }

    fn check(&self) -> io::Result<()> {
        if self.is_revoked.load(Ordering::Acquire) {
            let reason = "the key or the authority of the other side was removed";
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, reason));
        }
        Ok(())
    }
}

/// Waits for other credentials. There are none after the node has stopped.
pub(super) async fn changed(in_use: &mut InUse) {
    if in_use.changed().await.is_err() {
        pending::<()>().await;
    }
}

impl<S> Trusted<S> {
    /// Runs `keep` for as long as the connection exists.
    pub(super) fn new(
        io: S,
        session: Arc<Session>,
        keep: impl Future<Output = ()> + Send + 'static,
    ) -> Self {
        Self { io, session, _keeper: Keeper(tokio::spawn(keep).abort_handle()) }
    }
}

impl Drop for Keeper {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Trusted<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { io, session, .. } = self.get_mut();
        session.poll(&session.reader, cx, |cx| Pin::new(io).poll_read(cx, buffer))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Trusted<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let Self { io, session, .. } = self.get_mut();
        session.poll(&session.writer, cx, |cx| Pin::new(io).poll_write(cx, bytes))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let Self { io, session, .. } = self.get_mut();
        session.poll(&session.writer, cx, |cx| Pin::new(io).poll_write_vectored(cx, parts))
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { io, session, .. } = self.get_mut();
        session.poll(&session.writer, cx, |cx| Pin::new(io).poll_flush(cx))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { io, session, .. } = self.get_mut();
        session.poll(&session.writer, cx, |cx| Pin::new(io).poll_shutdown(cx))
    }
}
