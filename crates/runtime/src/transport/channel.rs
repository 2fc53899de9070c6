//! A connection between two nodes, with or without TLS.

use super::graceful::GracefulStream;
use bytes::Bytes;
use rustls::{ConnectionCommon, pki_types::CertificateDer};
use std::{
    io::{self, IoSlice, Write as _},
    pin::Pin,
    task::{Context, Poll},
};
use tokio::io::{AsyncRead, AsyncWrite, BufReader, ReadBuf};
use tokio_rustls::TlsStream;
use tokio_util::either::Either;

/// TLS reads a few bytes at a time, so a buffer saves system calls.
pub(super) type Buffered = BufReader<GracefulStream>;

/// A connection that closes gracefully when it is dropped.
pub(crate) struct Channel {
    /// `None` during the drop.
    layer: Option<Layer>,
}

type Layer = Either<GracefulStream, Box<TlsStream<Buffered>>>;

const NOT_TAKEN: &str = "the layer is only taken when the connection ends";

impl Channel {
    pub(super) fn secured(tls: impl Into<TlsStream<Buffered>>) -> Self {
        Self { layer: Some(Either::Right(Box::new(tls.into()))) }
    }

    pub(super) fn peer_certificates(&self) -> Option<&[CertificateDer<'static>]> {
        match self.layer.as_ref().expect(NOT_TAKEN) {
            Either::Left(_) => None,
            Either::Right(tls) => tls.get_ref().1.peer_certificates(),
        }
    }

    /// Sends these bytes, and closes the connection.
    pub(crate) fn end_with(mut self, final_bytes: Bytes) {
        self.end(final_bytes);
    }

    fn end(&mut self, final_bytes: Bytes) {
        let (io, final_bytes) = match self.layer.take() {
            None => return,
            Some(Either::Left(io)) => (io, final_bytes),
            Some(Either::Right(tls)) => match *tls {
                TlsStream::Client(tls) => {
                    let (io, mut session) = tls.into_inner();
                    (io.into_inner(), sealed(&mut session, &final_bytes))
                }
                TlsStream::Server(tls) => {
                    let (io, mut session) = tls.into_inner();
                    (io.into_inner(), sealed(&mut session, &final_bytes))
                }
            },
        };
        io.end_with(final_bytes);
    }

    fn layer(self: Pin<&mut Self>) -> Pin<&mut Layer> {
        Pin::new(self.get_mut().layer.as_mut().expect(NOT_TAKEN))
    }
}

/// Returns everything that a session still has to send, followed by `final_bytes`, encrypted.
fn sealed<D>(session: &mut ConnectionCommon<D>, final_bytes: &[u8]) -> Bytes {
    // Accepts the bytes even if earlier data has not been sent yet.
    session.set_buffer_limit(None);
    // The write fails if the session has ended already.
    let _ = session.writer().write_all(final_bytes);
    session.send_close_notify();
    let mut rest = Vec::new();
    while session.wants_write() && session.write_tls(&mut rest).is_ok_and(|written| written > 0) {}
    rest.into()
}

impl From<GracefulStream> for Channel {
    fn from(io: GracefulStream) -> Self {
        Self { layer: Some(Either::Left(io)) }
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        self.end(Bytes::new());
    }
}

impl AsyncRead for Channel {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.layer().poll_read(cx, buf)
    }
}

impl AsyncWrite for Channel {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.layer().poll_write(cx, buf)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.layer().poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.layer.as_ref().expect(NOT_TAKEN).is_write_vectored()
    }

    /// With TLS, written data may still be in a buffer.
    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.layer().poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.layer().poll_shutdown(cx)
    }
}
