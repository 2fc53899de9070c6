//! Replaces `transport/handshake.rs` without the feature `tls`.

use super::{channel::Channel, graceful::GracefulStream};
use crate::{host::net::TcpStream, security::tls::Tls};
use roundelay_core::Name;
use std::io;

/// The node still recognizes a caller with TLS, and tells it that there is no key here.
pub(super) const FIRST_BYTE: u8 = 22;

pub(super) enum CallerKind {
    Peer(Channel),
    Guest(Box<Unanswered>),
    Renewal,
}

#[derive(Debug, thiserror::Error)]
#[error("this build has no TLS")]
pub(super) enum HandshakeError {
    Gone(io::ErrorKind),
    Rejected(String),
    NoTls,
    Clock(&'static str),
}

pub(super) struct Unanswered;

#[derive(Debug)]
pub(super) struct PendingHandshake(Tls);

pub(super) async fn dial(tls: &Tls, _: GracefulStream) -> Result<Channel, HandshakeError> {
    match *tls {}
}

pub(super) async fn answer(
    tls: &Tls,
    _: GracefulStream,
    _: bool,
) -> Result<CallerKind, HandshakeError> {
    match *tls {}
}

pub(super) fn admits(tls: &Tls, _: &Channel, _: &Name) -> bool {
    match *tls {}
}

impl PendingHandshake {
    pub(super) fn new(_: Unanswered, tls: &Tls) -> (Self, TcpStream) {
        match *tls {}
    }

    pub(super) async fn answer(self, _: TcpStream) -> io::Result<TcpStream> {
        match self.0 {}
    }
}

impl From<io::Error> for HandshakeError {
    fn from(error: io::Error) -> Self {
        Self::Gone(error.kind())
    }
}
