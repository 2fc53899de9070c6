//! A connection between two nodes, with or without TLS.

use super::{graceful::GracefulStream, handshake::trust::Trusted};
use bytes::Bytes;
use rustls::{ConnectionCommon, pki_types::CertificateDer};
use std::io::Write as _;
use tokio::io::BufReader;
use tokio_rustls::TlsStream;
use tokio_util::either::Either;

/// TLS reads a few bytes at a time, so a buffer saves system calls.
pub(super) type Buffered = BufReader<GracefulStream>;

/// A connection that closes gracefully when it is dropped.
pub(crate) struct Channel {
    /// `None` during the drop.
    layer: Option<Layer>,
}

type Layer = Either<GracefulStream, Box<Trusted<TlsStream<Buffered>>>>;

const NOT_TAKEN: &str = "the layer is only taken when the connection ends";

impl Channel {
    pub(super) fn secured(tls: Trusted<TlsStream<Buffered>>) -> Self {
        Self { layer: Some(Either::Right(Box::new(tls))) }
    }

    /// Returns the stream to read from and write to.
    pub(super) fn stream(&mut self) -> &mut Layer {
        self.layer.as_mut().expect(NOT_TAKEN)
    }

    pub(super) fn peer_certificates(&self) -> Option<&[CertificateDer<'static>]> {
        match self.layer.as_ref().expect(NOT_TAKEN) {
            Either::Left(_) => None,
            Either::Right(tls) => tls.io.get_ref().1.peer_certificates(),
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
            Some(Either::Right(tls)) => match tls.io {
                TlsStream::Client(tls) => {
                    let (io, mut session) = tls.into_inner();
                    (io.into_inner(), encrypt_rest(&mut session, &final_bytes))
                }
                TlsStream::Server(tls) => {
                    let (io, mut session) = tls.into_inner();
                    (io.into_inner(), encrypt_rest(&mut session, &final_bytes))
                }
            },
        };

        io.end_with(final_bytes);
    }
}

/// Returns everything that a session still has to send, followed by `final_bytes`, encrypted.
fn encrypt_rest<D>(session: &mut ConnectionCommon<D>, final_bytes: &[u8]) -> Bytes {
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
