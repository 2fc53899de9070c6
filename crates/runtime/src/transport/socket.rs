//! Options of TCP sockets.

use crate::host::net::TcpStream;
use std::{io, time::Duration};

/// When the kernel first probes an idle incoming link, and how often it repeats that. Outgoing
/// links send pings instead.
const KEEP_ALIVE_PEER: (Duration, Duration) = (Duration::from_mins(1), Duration::from_secs(5));
/// The keep-alive times for clients. They are shorter, because a dead client may hold locks.
const KEEP_ALIVE_GUEST: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(5));
/// How long the kernel waits for an acknowledgement before it closes a connection.
const USER_TIMEOUT: Duration = Duration::from_secs(15);
/// How many unsent bytes the kernel buffers. Urgent messages have to wait for them.
const UNSENT_BYTES: u32 = 64 << 10;

/// Sends small messages without delay, and detects dead peers.
pub(crate) fn prepare(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    stream.set_user_timeout(Some(USER_TIMEOUT))?;
    stream.limit_unsent(UNSENT_BYTES)
}

pub(super) fn prepare_caller(stream: &TcpStream) -> io::Result<()> {
    prepare(stream)?;
    stream.set_keep_alive(KEEP_ALIVE_PEER)
}

pub(super) fn prepare_guest(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    stream.set_keep_alive(KEEP_ALIVE_GUEST)
}
