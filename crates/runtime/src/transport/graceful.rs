//! TCP connections that close gracefully.
//!
//! A kernel resets a connection that is closed while it has unread data, or that receives data afterwards. The
//! reset may destroy data that was sent before. So this module only ends the sending direction, and discards
//! what still arrives until the other side closes, too.

use crate::host::net::TcpStream;
use bytes::Bytes;
use std::{
    io,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf},
    runtime::Handle,
    sync::{OwnedSemaphorePermit, mpsc},
    time::timeout,
};

/// How long the other side may take to close the connection.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// How many bytes the other side may still send.
const CLOSE_BYTES_MAX: u64 = 64 << 20;
const NOT_TAKEN: &str = "the socket is only taken when the connection ends";

/// Counts open sockets.
#[derive(Clone)]
pub(crate) struct OpenSockets {
    _open: mpsc::Sender<()>,
}

impl OpenSockets {
    /// Returns a counter, and a channel that closes once all sockets are closed and all counters are dropped.
    pub(crate) fn new() -> (Self, mpsc::Receiver<()>) {
        let (open, all_closed) = mpsc::channel(1);
        (Self { _open: open }, all_closed)
    }
}

/// A TCP connection that closes gracefully when it is dropped.
pub(crate) struct GracefulStream {
    /// `None` once it was handed over, and during the drop.
    stream: Option<TcpStream>,
    /// Sent before the connection closes.
    final_bytes: Bytes,
    open: OpenSockets,
    /// The permit of an incoming connection.
    permit: Option<OwnedSemaphorePermit>,
}

impl GracefulStream {
    pub(crate) fn new(
        stream: TcpStream,
        open: &OpenSockets,
        permit: Option<OwnedSemaphorePermit>,
    ) -> Self {
        Self { stream: Some(stream), final_bytes: Bytes::new(), open: open.clone(), permit }
    }

    pub(crate) fn socket(&self) -> &TcpStream {
        self.stream.as_ref().expect(NOT_TAKEN)
    }

    /// Sends these bytes, and closes the connection.
    pub(crate) fn end_with(mut self, final_bytes: Bytes) {
        self.final_bytes = final_bytes;
    }

    /// Hands over the socket, which then no longer closes gracefully.
    pub(crate) fn into_stream(mut self) -> TcpStream {
        self.stream.take().expect(NOT_TAKEN)
    }

    fn pinned(self: Pin<&mut Self>) -> Pin<&mut TcpStream> {
        Pin::new(self.get_mut().stream.as_mut().expect(NOT_TAKEN))
    }
}

impl Drop for GracefulStream {
    fn drop(&mut self) {
        let Some(stream) = self.stream.take() else { return };
        // Without a runtime, the process is about to end.
        let Ok(runtime) = Handle::try_current() else { return };

        let closing = close(stream, std::mem::take(&mut self.final_bytes));
        let open = self.open.clone();
        let permit = self.permit.take();

        runtime.spawn(async move {
            // After an error, the connection has ended already.
            let _ = timeout(CLOSE_TIMEOUT, closing).await;
            // The socket counts as open until here.
            drop((open, permit));
        });
    }
}

async fn close(mut stream: TcpStream, final_bytes: Bytes) -> io::Result<u64> {
    stream.write_all(&final_bytes).await?;
    stream.shutdown().await?;
    tokio::io::copy(&mut stream.take(CLOSE_BYTES_MAX), &mut tokio::io::sink()).await
}

impl AsyncRead for GracefulStream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.pinned().poll_read(cx, buf)
    }
}

impl AsyncWrite for GracefulStream {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.pinned().poll_write(cx, buf)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.pinned().poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket().is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.pinned().poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.pinned().poll_shutdown(cx)
    }
}
