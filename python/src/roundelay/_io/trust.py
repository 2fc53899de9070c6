"""Decides whether the client may use the agent at the default address. This is a translation of `trust.rs`.

Any user can listen there while the agent of the machine is away. That user would then grant the locks of
everybody else, and choose their values and messages.
"""

import _socket
import errno
import os
import pwd
import struct
import sys
from pathlib import Path

#: The ids that only an administrator gives to a process: root and the system users, the user of the container
#: image, the dynamic users of systemd, and `nobody`.
SERVICE_USERS = (range(1000), [7464], range(61184, 65520), [65534])

_NETLINK_SOCK_DIAG = 4
_SOCK_DIAG_BY_FAMILY = 20
_NLMSG_ERROR = 2
_NLM_F_REQUEST = 1
#: `nlmsghdr`: length, type, flags, sequence number and sender.
_HEADER = struct.Struct("=IHHII")
#: `inet_diag_req_v2` up to its socket: family, protocol and states.
_REQUEST = struct.Struct("=BBxxI")
#: `inet_diag_sockid` for IPv4: both ports, both addresses, the device and the cookie.
_SOCKET = struct.Struct("!HH4s12x4s12x4s8s")
#: The index of the loopback device. Without it, a query would miss a socket that is bound to that device.
_LOOPBACK = (1).to_bytes(4, sys.byteorder)
#: `inet_diag_msg`: the remote port, the user and the inode.
_ANSWER = struct.Struct("=6x2s56xII")
_ANY_COOKIE = b"\xff" * 8


class DefaultAddress(str):
    """An address that nobody has named. Each connection checks whose agent listens there."""


def objection(connection: _socket.socket, address: str) -> str | None:
    """Says why the client must not use a connection that its server has accepted.

    Raises `OSError` if the connection has ended.
    """
    if sys.platform != "linux":
        return None

    remedy = f"or set ROUNDELAY_AGENT={address} if you trust that agent"
    server = connection.getpeername()
    try:
        user = _owner(server, connection.getsockname())
        if user is None:
            # With SYN cookies, a connection can exist while the server has only its listener.
            user = _owner(server, (server[0], 0))
    except OSError as error:
        if error.errno in (None, errno.ECONNRESET, errno.EMFILE, errno.ENFILE):
            raise
        return (
            f"cannot tell which user runs the agent at {address} ({error.strerror}); "
            f"allow this process to use AF_NETLINK, {remedy}"
        )

    if user is None:
        # This fails if the server has reset the connection. Otherwise, root forwards the port to a container.
        connection.getpeername()
        return None
    if _is_trusted(user):
        return None

    described = f"{name}, id {user}" if (name := _name_of(user)) else f"id {user}"
    return (
        f"the agent at {address} belongs to another user ({described}), who could forge its answers; "
        f"stop it and start the agent of this machine, {remedy}"
    )


def _owner(local: tuple[str, int], remote: tuple[str, int]) -> int | None:
    """Returns the user of the socket with these addresses, or None if this network namespace has none."""
    answer = _ask_kernel(local, remote)
    if _HEADER.unpack_from(answer)[1] == _NLMSG_ERROR:
        code = -struct.unpack_from("=i", answer, _HEADER.size)[0]
        if code == errno.ENOENT:
            return None
        raise OSError(code, os.strerror(code))

    port, user, inode = _ANSWER.unpack_from(answer, _HEADER.size)
    # If no connection matches, the kernel answers with a listener, which may be anybody's.
    if int.from_bytes(port) != remote[1]:
        return None
    # A closed socket has no inode, and the kernel may report root as its owner.
    if inode == 0:
        raise OSError(errno.ECONNRESET, os.strerror(errno.ECONNRESET))
    return int(user)


def _ask_kernel(local: tuple[str, int], remote: tuple[str, int]) -> bytes:
    """Looks up one socket. Unlike /proc/net/tcp, this takes no longer on a machine with many sockets."""
    hosts = _socket.inet_aton(local[0]), _socket.inet_aton(remote[0])
    request = _REQUEST.pack(_socket.AF_INET, _socket.IPPROTO_TCP, 0xFFFF_FFFF)
    request += _SOCKET.pack(local[1], remote[1], *hosts, _LOOPBACK, _ANY_COOKIE)
    header = _HEADER.pack(_HEADER.size + len(request), _SOCK_DIAG_BY_FAMILY, _NLM_F_REQUEST, 0, 0)

    # The kernel answers during the call that sends, so nothing blocks.
    kernel = _socket.socket(_socket.AF_NETLINK, _socket.SOCK_DGRAM, _NETLINK_SOCK_DIAG)
    try:
        kernel.send(header + request)
        return kernel.recv(4096, _socket.MSG_DONTWAIT)
    finally:
        kernel.close()


def _is_trusted(user: int) -> bool:
    own = os.geteuid()
    return user == own or any(user in ids for ids in SERVICE_USERS) or _is_subordinate(user, own)


def _is_subordinate(user: int, owner: int) -> bool:
    """Whether /etc/subuid gives this id to `owner`. A rootless container runs its agent with such an id."""
    try:
        lines = Path("/etc/subuid").read_text(errors="replace").splitlines()
    except (FileNotFoundError, PermissionError):
        return False

    names = (str(owner), _name_of(owner))
    for line in lines:
        match line.split(":"):
            case [name, first, count] if name in names and first.isdecimal() and count.isdecimal():
                if 0 <= user - int(first) < int(count):
                    return True
    return False


def _name_of(user: int) -> str | None:
    try:
        return pwd.getpwuid(user).pw_name
    except KeyError:
        return None
