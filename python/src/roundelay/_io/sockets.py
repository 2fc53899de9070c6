"""Sockets that never block, and that a forked child does not keep open."""

# gevent replaces the contents of `socket` with objects that belong to one thread.
import _socket
import errno
import ipaddress
import os
import socket
import sys
import weakref
from collections.abc import Callable
from contextlib import suppress
from typing import Any, TypeAlias

from . import threads

#: The family of a socket, and the address to connect it to.
Target: TypeAlias = tuple[int, Any]

#: An application may have restored the default action of SIGPIPE, which ends the process.
NO_SIGNAL = getattr(socket, "MSG_NOSIGNAL", 0)
#: The errors of a write that has to wait. macOS reports the second one until the socket is connected.
NOT_READY = (errno.EAGAIN, errno.ENOTCONN)
#: The room for the path of a socket, including a final zero.
PATH_BYTES_MAX = 108 if sys.platform == "linux" else 104


class Socket(_socket.socket):
    def __init__(self, family: int, descriptor: int | None = None) -> None:
        super().__init__(family, socket.SOCK_STREAM, 0, descriptor)
        self._process = os.getpid()
        _open.add(weakref.ref(self, _open.discard))
        self.setblocking(False)

    def disconnect(self) -> None:
        """Ends the connection, even if a child that was forked in C still has the socket."""
        if self._process == os.getpid():
            with suppress(OSError):
                self.shutdown(socket.SHUT_RDWR)
        self.close()

    # Idle connections stay open until the process ends, which deserves no ResourceWarning.
    __del__ = _socket.socket.close


def pair() -> tuple[Socket, Socket]:
    first, second = _socket.socketpair()
    return Socket(first.family, first.detach()), Socket(second.family, second.detach())


def connect(target: Target) -> Socket:
    """Begins to connect. The first read or write reports a later failure."""
    family, address = target
    forks = None
    # If another thread forks before the socket is registered, the child does not close it.
    while forks != _forks:
        forks = _forks
        created = Socket(family)

    if family != socket.AF_UNIX:
        created.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    if (code := created.connect_ex(address)) not in (0, errno.EINPROGRESS):
        raise OSError(code, os.strerror(code))
    return created


def is_remote(target: Target) -> bool:
    """Whether an agent takes a client at this target for one on another machine."""
    family, address = target
    if family == socket.AF_UNIX:
        return False

    host = ipaddress.ip_address(address[0].removeprefix("::ffff:") if "." in address[0] else address[0])
    return not (host.is_loopback or host.is_unspecified)


def resolve(address: str, on_result: Callable[[list[Target] | OSError], object]) -> None:
    """Finds the targets of `host:port` or of a path. A name takes a thread, because DNS has no timeout."""
    host, _, port = address.rpartition(":")
    host = host.strip("[]")

    def look_up() -> None:
        try:
            found = _socket.getaddrinfo(host.encode(), port, 0, socket.SOCK_STREAM)
        except OSError as error:
            on_result(error)
        else:
            on_result([(family, target) for family, *_, target in found])

    if address.startswith("/"):
        is_valid = len(os.fsencode(address)) < PATH_BYTES_MAX
        on_result([(socket.AF_UNIX, address)] if is_valid else OSError(errno.EINVAL, "the path is too long"))
    elif not (port.isdecimal() and int(port) < 1 << 16):
        on_result(OSError(errno.EINVAL, "the port is not a number up to 65535"))
    elif ":" in host or host.replace(".", "").isdecimal():
        look_up()
    else:
        threads.run_apart("resolver", look_up)


def _count_fork() -> None:
    global _forks
    _forks += 1


def _close_inherited() -> None:
    """The agent would otherwise keep the locks of a parent that has died."""
    for reference in _open.copy():
        if inherited := reference():
            inherited.close()


_open: set[weakref.ref[Socket]] = set()
_forks = 0
os.register_at_fork(before=_count_fork, after_in_parent=_count_fork, after_in_child=_close_inherited)
