//! Lets an agent see that a command still runs, although `roundelay lock` is gone.
//!
//! The processes of the command inherit a socket whose name follows from its request. Linux frees that name when the
//! last of them ends, and any user can look for it. Other systems have no such names. The keeper of `roundelay lock` has
//! a second socket, which the command does not inherit.

use crate::forks::Private;
use rustix::{
    io::Errno,
    net::{SendFlags, SocketAddrUnix, bind, sendto},
};
use std::{
    fs, io,
    net::Shutdown,
    os::{
        fd::{AsFd, BorrowedFd},
        unix::{fs::MetadataExt as _, net::UnixDatagram},
    },
};

/// The variable with the [`mark`] of each lock that a process runs under.
pub const MARKS: &str = "_ROUNDELAY_COMMANDS";

/// The names of the two sockets.
const COMMAND: &str = "lock";
const KEEPER: &str = "keeper";

/// A socket of one request.
#[derive(Debug)]
pub struct Presence(Private<UnixDatagram>);

impl Presence {
    /// Creates the socket. Where that cannot have a name, no agent finds it.
    pub fn new(request: u64) -> io::Result<Self> {
        Self::bind(COMMAND, request)
    }

    /// Creates the socket of the keeper. It has to exist before that of the command, and until the end of that.
    pub fn of_keeper(request: u64) -> io::Result<Self> {
        Self::bind(KEEPER, request)
    }

    /// Ends the presence for all processes that have the socket.
    pub fn end(&self) {
        // An error means that the socket has no name.
        let _ = self.0.shutdown(Shutdown::Both);
    }

    /// Returns whether a process still has the socket of this request. An error proves neither.
    pub fn exists(request: u64) -> io::Result<bool> {
        Self::is_bound(COMMAND, request)
    }

    /// Returns whether the keeper of this request is visible.
    pub fn has_keeper(request: u64) -> bool {
        Self::is_bound(KEEPER, request).unwrap_or_default()
    }

    /// Returns whether the command of this request has certainly outlived its keeper.
    pub fn has_lost_keeper(request: u64) -> bool {
        let has_command = || Self::exists(request).unwrap_or_default();

        // A keeper may also start or end in order between two probes. But it has its socket whenever the command has one.
        has_command() && Self::is_bound(KEEPER, request).is_ok_and(|it| !it) && has_command()
    }

    fn bind(kind: &str, request: u64) -> io::Result<Self> {
        let socket = Private::open(UnixDatagram::unbound)?;
        if let Ok(address) = address(kind, request) {
            let _ = bind(&*socket, &address);
        }
        Ok(Self(socket))
    }

    fn is_bound(kind: &str, request: u64) -> io::Result<bool> {
        let probe = UnixDatagram::unbound()?;
        probe.set_nonblocking(true)?;

        match sendto(&probe, &[], SendFlags::empty(), &address(kind, request)?) {
            // Nobody reads the probes.
            Ok(_) | Err(Errno::AGAIN) => Ok(true),
            Err(Errno::CONNREFUSED | Errno::PIPE) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }
}

impl AsFd for Presence {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

/// Identifies the namespace in which the process ids of this process apply.
pub fn pid_namespace() -> Option<u64> {
    Some(fs::metadata("/proc/self/ns/pid").ok()?.ino())
}

/// Returns the text by which an agent finds the processes of one grant.
pub fn mark(request: u64, fence: u64) -> String {
    format!("[{request:016x}-{fence}]")
}

#[cfg(target_os = "linux")]
fn address(kind: &str, request: u64) -> io::Result<SocketAddrUnix> {
    let namespace = roundelay::host::process::namespace();
    let name = format!("{namespace}-{kind}-{request:016x}");
    Ok(SocketAddrUnix::new_abstract_name(name.as_bytes())?)
}

#[cfg(not(target_os = "linux"))]
fn address(_: &str, _: u64) -> io::Result<SocketAddrUnix> {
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
    fn keeper_is_lost_only_while_its_command_runs() {
        let request = random_id();
        assert!(!Presence::has_lost_keeper(request));

        let keeper = Presence::of_keeper(request).unwrap();
        let command = Presence::new(request).unwrap();
        assert!(!Presence::has_lost_keeper(request));

        drop(keeper);
        assert!(Presence::has_lost_keeper(request));
        command.end();
        assert!(!Presence::has_lost_keeper(request));
    }

    #[test]
    fn presence_can_end_early() {
        let request = random_id();
        let presence = Presence::new(request).unwrap();
        presence.end();
        assert!(!Presence::exists(request).unwrap());
    }
}
