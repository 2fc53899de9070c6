//! Options of TCP sockets.

use crate::os;
use socket2::{Domain, Protocol, SockRef, Socket, TcpKeepalive, Type};
use std::{io, net::SocketAddr, time::Duration};
use tokio::net::{TcpListener, TcpStream};

/// The maximum number of connections that wait to be accepted.
const BACKLOG: i32 = 1024;
/// When the kernel first probes an idle incoming link, and how often it repeats that. Outgoing
/// links send pings instead.
const KEEP_ALIVE_PEER: (Duration, Duration) = (Duration::from_mins(1), Duration::from_secs(5));
/// The keep-alive times for clients. They are shorter, because a dead client may hold locks.
const KEEP_ALIVE_GUEST: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(5));
/// How long the kernel waits for an acknowledgement before it closes a connection.
const USER_TIMEOUT: Duration = Duration::from_secs(15);
/// How many unsent bytes the kernel buffers. Urgent messages have to wait for them.
const UNSENT_BYTES: u32 = 64 << 10;

/// Listens on `address`, even if another process has just stopped listening there.
pub(crate) fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    socket.set_nonblocking(true)?;

    os::allow_restart(&socket)?;
    if address.is_ipv6() {
        // `[::]` also accepts IPv4. The default depends on the system (`net.ipv6.bindv6only`).
        socket.set_only_v6(false)?;
    }

    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    TcpListener::from_std(socket.into())
}

/// Sends small messages without delay, and detects dead peers.
pub(crate) fn prepare(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    os::set_user_timeout(stream, Some(USER_TIMEOUT))?;
    os::limit_unsent(stream, UNSENT_BYTES)
}

pub(super) fn prepare_caller(stream: &TcpStream) -> io::Result<()> {
    prepare(stream)?;
    keep_alive(stream, KEEP_ALIVE_PEER)
}

pub(super) fn prepare_guest(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    keep_alive(stream, KEEP_ALIVE_GUEST)
}

fn keep_alive(stream: &TcpStream, (time, interval): (Duration, Duration)) -> io::Result<()> {
    let keep_alive = TcpKeepalive::new().with_time(time).with_interval(interval);
    SockRef::from(stream).set_tcp_keepalive(&keep_alive)
}
