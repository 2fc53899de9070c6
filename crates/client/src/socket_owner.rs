//! Names the user at the other end of a loopback connection.
//!
//! The functions fail with [`io::ErrorKind::Unsupported`] on other systems than Linux, and with
//! [`io::ErrorKind::NotFound`] if the other end is closed or in another network namespace.

#[cfg(target_os = "linux")]
mod linux;

#[cfg(target_os = "linux")]
use linux as system;
use roundelay::host::net::TcpStream;
use rustix::process::geteuid;
use std::io;

/// Returns the id of the user who has opened a connection that this process has accepted.
pub fn of_client(stream: &TcpStream) -> io::Result<u32> {
    if is_simulated(stream) {
        return Ok(geteuid().as_raw());
    }
    system::client(stream.peer_addr()?, stream.local_addr()?)
}

/// Returns the id of the user who serves a connection that this process has opened.
pub fn of_server(stream: &TcpStream) -> io::Result<u32> {
    if is_simulated(stream) {
        return Ok(geteuid().as_raw());
    }
    system::server(stream.peer_addr()?, stream.local_addr()?)
}

/// Fails if this system never names a user.
pub fn check_support() -> io::Result<()> {
    system::check_support()
}

/// All processes of a simulation have the same user.
fn is_simulated(stream: &TcpStream) -> bool {
    !matches!(stream, TcpStream::Real(_))
}

#[cfg(not(target_os = "linux"))]
mod system {
    use std::{io, net::SocketAddr};

    pub(super) fn client(_: SocketAddr, _: SocketAddr) -> io::Result<u32> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(super) use client as server;

    pub(super) fn check_support() -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}
