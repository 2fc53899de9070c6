//! Names, routes and TCP.

mod known_hosts;
mod listener;
mod stream;

pub use known_hosts::{Hosts, KnownHosts, find_host, find_own_host, remember_hosts};
pub use listener::{Port, TcpListener};
pub use stream::{ConnectError, Lookup, SharedSocket, TcpStream, TimeLimit, connect_by_name};

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket},
    vec,
};

/// Resolves `host:port`.
pub async fn lookup_host(address: impl AsRef<str>) -> io::Result<vec::IntoIter<SocketAddr>> {
    let address = address.as_ref();
    return_if_simulated!(process => process.lookup_host(address).await.map(Vec::into_iter));

    let found: Vec<SocketAddr> = tokio::net::lookup_host(address).await?.collect();
    Ok(found.into_iter())
}

/// Returns the source address of a connection to `target`. Nothing is sent.
pub fn source_ip(target: SocketAddr) -> Option<IpAddr> {
    return_if_simulated!(process => process.source_ip(target));

    let any: IpAddr =
        if target.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect(target).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

/// Makes an HTTP/2 client forget reset streams only after this time. Its library measures that with the real clock,
/// which must not influence a simulation.
pub fn reset_stream_duration() -> Option<std::time::Duration> {
    return_if_simulated!(_ => Some(std::time::Duration::from_hours(24)));
    None
}
