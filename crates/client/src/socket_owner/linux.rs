//! Asks the kernel for the owner of one socket (`sock_diag`). Unlike reading `/proc/net/tcp`, this
//! takes no longer on a machine with many sockets.

use netlink_packet_core::{NLM_F_REQUEST, NetlinkHeader, NetlinkMessage, NetlinkPayload};
use netlink_packet_sock_diag::{
    AF_INET, AF_INET6, IPPROTO_TCP, SockDiagMessage, TCP_ESTABLISHED, TCP_SYN_RECV,
    inet::{ExtensionFlags, InetRequest, InetResponseHeader, SocketId, StateFlags},
};
use rustix::net::{self, AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink};
use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
};

/// Matches every socket with the requested addresses.
const ANY_COOKIE: [u8; 8] = [0xff; 8];
/// The index of the loopback device. Without it, a query would miss a socket that is bound to that device.
const LOOPBACK: u32 = 1;
const ANSWER_BYTES_MAX: usize = 4096;

pub(super) fn client(client: SocketAddr, server: SocketAddr) -> io::Result<u32> {
    owner(&find(client, server)?).ok_or_else(not_found)
}

pub(super) fn server(server: SocketAddr, client: SocketAddr) -> io::Result<u32> {
    // The listener is looked up first. If the connection still waits afterwards, it waits for that listener.
    let listener = find(server, SocketAddr::new(client.ip(), 0));
    let connection = match find(server, client) {
        // With SYN cookies, a connection can exist before the server has a socket for it.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(listener?.uid),
        found => found?,
    };

    match owner(&connection) {
        Some(user) => Ok(user),
        None if matches!(connection.state, TCP_SYN_RECV | TCP_ESTABLISHED) => Ok(listener?.uid),
        None => Err(not_found()),
    }
}

pub(super) fn check_support() -> io::Result<()> {
    let nowhere = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    match find(nowhere, nowhere) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// A socket that is closed or not accepted yet has no inode, and the kernel may report root as its owner.
fn owner(socket: &InetResponseHeader) -> Option<u32> {
    (socket.inode != 0).then_some(socket.uid)
}

/// Finds the socket with these two addresses. A listener has the remote port 0.
fn find(local: SocketAddr, remote: SocketAddr) -> io::Result<InetResponseHeader> {
    let socket_id = SocketId {
        source_address: local.ip().to_canonical(),
        source_port: local.port(),
        destination_address: remote.ip().to_canonical(),
        destination_port: remote.port(),
        interface_id: LOOPBACK,
        cookie: ANY_COOKIE,
    };
    let found = ask(InetRequest {
        family: if socket_id.source_address.is_ipv4() { AF_INET } else { AF_INET6 },
        protocol: IPPROTO_TCP,
        extensions: ExtensionFlags::empty(),
        states: StateFlags::all(),
        socket_id,
    })?;

    // If no connection matches, the kernel answers with a listener at the local address, which may be anybody's.
    if found.socket_id.destination_port != remote.port() {
        return Err(not_found());
    }
    Ok(found)
}

fn ask(request: InetRequest) -> io::Result<InetResponseHeader> {
    let mut header = NetlinkHeader::default();
    header.flags = NLM_F_REQUEST;
    let mut question = NetlinkMessage::new(header, SockDiagMessage::InetRequest(request).into());
    question.finalize();
    let mut bytes = vec![0; question.buffer_len()];
    question.serialize(&mut bytes);

    // The kernel answers during the call that sends, so nothing blocks.
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let protocol = Some(netlink::SOCK_DIAG);
    let kernel = net::socket_with(AddressFamily::NETLINK, SocketType::DGRAM, flags, protocol)
        .map_err(refused)?;
    net::send(&kernel, &bytes, SendFlags::empty()).map_err(refused)?;
    let mut bytes = [0; ANSWER_BYTES_MAX];
    let (length, _) = net::recv(&kernel, &mut bytes[..], RecvFlags::empty()).map_err(refused)?;

    match NetlinkMessage::deserialize(&bytes[..length]).map_err(io::Error::other)?.payload {
        NetlinkPayload::InnerMessage(SockDiagMessage::InetResponse(found)) => Ok(found.header),
        NetlinkPayload::Error(error) => match error.to_io() {
            error if error.kind() == io::ErrorKind::NotFound => Err(not_found()),
            error => Err(refused(error)),
        },
        _ => Err(io::Error::other("the kernel gave an unexpected answer to a sock_diag query")),
    }
}

/// Drops the kind of the error: callers take `Unsupported` for a system that is not Linux, and then check nobody.
fn refused(error: impl Into<io::Error>) -> io::Error {
    io::Error::other(format!("the sock_diag query failed: {}", error.into()))
}

fn not_found() -> io::Error {
    io::Error::new(io::ErrorKind::NotFound, "the kernel knows no open socket at the other end")
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::process::geteuid;
    use socket2::{Domain, Socket, Type};
    use std::net::{TcpListener, TcpStream};

    fn connect(listen: &str, call: &str) -> (TcpListener, TcpStream, SocketAddr, SocketAddr) {
        let listener = TcpListener::bind((listen, 0)).unwrap();
        let stream = TcpStream::connect((call, listener.local_addr().unwrap().port())).unwrap();
        let (from, to) = (stream.local_addr().unwrap(), stream.peer_addr().unwrap());
        (listener, stream, from, to)
    }

    #[test]
    fn both_ends_have_an_owner_before_and_after_the_accept() {
        let me = geteuid().as_raw();
        check_support().unwrap();

        for call in ["127.0.0.1", "::ffff:127.0.0.1"] {
            let (listener, _stream, from, to) = connect("127.0.0.1", call);
            assert_eq!(server(to, from).unwrap(), me);

            let _accepted = listener.accept().unwrap();
            drop(listener);
            assert_eq!(server(to, from).unwrap(), me);
            assert_eq!(client(from, to).unwrap(), me);
        }
    }

    #[test]
    fn sockets_that_are_bound_to_the_device_have_an_owner() {
        let bound = || {
            let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
            socket.bind_device(Some(b"lo")).unwrap();
            socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into()).unwrap();
            let address = socket.local_addr().unwrap().as_socket().unwrap();
            (socket, address)
        };
        let (listener, to) = bound();
        let (stream, from) = bound();
        listener.listen(1).unwrap();
        stream.connect(&to.into()).unwrap();
        let _accepted = listener.accept().unwrap();

        assert_eq!(server(to, from).unwrap(), geteuid().as_raw());
        assert_eq!(client(from, to).unwrap(), geteuid().as_raw());
    }

    #[test]
    fn closed_socket_does_not_belong_to_root() {
        let (listener, stream, from, to) = connect("127.0.0.1", "127.0.0.1");
        let _accepted = listener.accept().unwrap();
        drop(stream);

        assert_eq!(client(from, to).unwrap_err().kind(), io::ErrorKind::NotFound);
    }

    #[test]
    fn listener_is_not_taken_for_a_client() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let from = listener.local_addr().unwrap();

        let error = client(from, "127.0.0.1:1".parse().unwrap()).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::NotFound);
    }
}
