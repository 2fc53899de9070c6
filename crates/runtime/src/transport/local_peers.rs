//! Lets an application decide which processes of its machine may be peers without a key.

use super::{Identity, loopback::is_loopback};
use crate::host::net::TcpStream;
use futures_util::future::BoxFuture;
use std::{fmt::Debug, io};

/// Checks the process at the other end of a connection to a loopback address.
///
/// An error has the reason to refuse it. [`io::ErrorKind::NotFound`] means that it is gone.
pub trait LocalPeers: Debug + Send + Sync {
    /// Checks a process that has called this node.
    fn check_caller<'a>(&'a self, stream: &'a TcpStream) -> BoxFuture<'a, io::Result<()>>;

    /// Checks a process that this node has called.
    fn check_callee<'a>(&'a self, stream: &'a TcpStream) -> BoxFuture<'a, io::Result<()>>;
}

impl Identity {
    /// The called address decides, because a local process can choose any source address of its machine.
    pub(super) async fn check_local_caller(&self, stream: &TcpStream) -> io::Result<()> {
        match &self.local_peers {
            Some(peers) if is_loopback(stream.local_addr()?) => peers.check_caller(stream).await,
            _ => Ok(()),
        }
    }

    /// Any user can listen at the port of a member that has stopped.
    pub(super) async fn check_local_callee(&self, stream: &TcpStream) -> io::Result<()> {
        let Some(peers) = &self.local_peers else { return Ok(()) };
        let callee = stream.peer_addr().map_err(|_| io::ErrorKind::NotFound)?;

        if is_loopback(callee) { peers.check_callee(stream).await } else { Ok(()) }
    }
}
