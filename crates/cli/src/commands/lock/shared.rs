//! Keeps the connections of a lock open as long as its command runs.

use crate::commands::front::{receive, send};
use std::{
    io,
    os::{fd::BorrowedFd, unix::net::UnixStream},
};

/// Shares a connection with processes that have started before it was opened. A descriptor that
/// waits in a socket stays open as long as any process has the receiving end.
pub(super) struct SharedConnection {
    sender: UnixStream,
    pub(super) receiver: UnixStream,
}

impl SharedConnection {
    pub(super) fn new() -> io::Result<Self> {
        let (sender, receiver) = UnixStream::pair()?;
        receiver.set_nonblocking(true)?;
        Ok(Self { sender, receiver })
    }

    /// Shares a connection instead of the previous one, whose call must have ended.
    pub(super) fn replace(&self, connection: BorrowedFd<'_>) -> io::Result<()> {
        // An error means that there is no previous one.
        drop(receive(&self.receiver, &mut [0]));
        send(&self.sender, &[0], &[connection])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{io::Read as _, os::fd::AsFd as _, time::Duration};

    #[test]
    fn shared_connection_lives_as_long_as_the_receiver() {
        let shared = SharedConnection::new().unwrap();
        let share = || {
            let (own, agent) = UnixStream::pair().unwrap();
            shared.replace(own.as_fd()).unwrap();
            agent.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
            agent
        };
        let mut first = share();
        let mut second = share();
        assert_eq!(first.read(&mut [0]).unwrap(), 0, "the previous connection is closed");

        let SharedConnection { sender, receiver } = shared;
        drop(sender);
        second.set_nonblocking(true).unwrap();
        assert_eq!(second.read(&mut [0]).unwrap_err().kind(), io::ErrorKind::WouldBlock);

        drop(receiver);
        second.set_nonblocking(false).unwrap();
        assert_eq!(second.read(&mut [0]).unwrap(), 0);
    }
}
