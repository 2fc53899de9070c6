//! Lets a restarted agent see that a command still runs, although `roundelay lock` is gone.
//!
//! The processes of the command inherit a socket whose name follows from its request. Linux frees that name when the
//! last of them ends, and any user can look for it. Other systems have no such names.

use std::{
    io,
    net::Shutdown,
    os::{
        fd::{AsFd, BorrowedFd},
        unix::net::{SocketAddr, UnixDatagram},
    },
};

/// The socket of one request.
#[derive(Debug)]
pub struct Presence(UnixDatagram);

impl Presence {
    /// Creates the socket. Where that cannot have a name, no agent finds it.
    pub fn new(request: u64) -> io::Result<Self> {
        let named = address(request).and_then(|address| UnixDatagram::bind_addr(&address));
        named.or_else(|_| UnixDatagram::unbound()).map(Self)
    }

    /// Ends the presence for all processes that have the socket.
    pub fn end(&self) {
        // An error means that the socket has no name.
        let _ = self.0.shutdown(Shutdown::Both);
    }

    /// Returns whether a process still has the socket of this request. An error proves neither.
    pub fn exists(request: u64) -> io::Result<bool> {
        let probe = UnixDatagram::unbound()?;
        probe.set_nonblocking(true)?;

        let Err(error) = probe.send_to_addr(&[], &address(request)?) else { return Ok(true) };
        match error.kind() {
            // Nobody reads the probes.
            io::ErrorKind::WouldBlock => Ok(true),
            io::ErrorKind::ConnectionRefused | io::ErrorKind::BrokenPipe => Ok(false),
            _ => Err(error),
        }
    }
}

impl AsFd for Presence {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

#[cfg(target_os = "linux")]
fn address(request: u64) -> io::Result<SocketAddr> {
    use std::os::linux::net::SocketAddrExt as _;

    let namespace = roundelay::host::process::namespace();
    SocketAddr::from_abstract_name(format!("{namespace}-lock-{request:016x}"))
}

#[cfg(not(target_os = "linux"))]
fn address(_: u64) -> io::Result<SocketAddr> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use crate::api::random_id;

    #[test]
    fn presence_lasts_until_its_last_descriptor_is_closed() {
        let request = random_id();
        let inherited = Presence::new(request).unwrap().as_fd().try_clone_to_owned().unwrap();
        assert!((0..1000).all(|_| Presence::exists(request).unwrap()));

        drop(inherited);
        assert!(!Presence::exists(request).unwrap());
    }

    #[test]
    fn presence_can_end_early() {
        let request = random_id();
        let presence = Presence::new(request).unwrap();
        presence.end();
        assert!(!Presence::exists(request).unwrap());
    }
}
