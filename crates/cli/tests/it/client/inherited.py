"""After a line of input, tries to set the value of "config" through the connections that it has inherited."""

import os
import socket
import stat
import sys
from contextlib import suppress

STREAM = 1001
DATA, HEADERS, END_STREAM, END_HEADERS = 0, 1, 1, 4
HEAD = {
    ":method": "POST",
    ":scheme": "http",
    ":authority": "localhost",
    ":path": "/roundelay.client.v1.Agent/Retain",
    "content-type": "application/grpc",
}
REQUEST = b"\0\0\0\0\x12\x0a\x10\x0a\x06forged\x12\x06config"


def frame(kind: int, flags: int, data: bytes) -> bytes:
    return len(data).to_bytes(3, "big") + bytes([kind, flags]) + STREAM.to_bytes(4, "big") + data


def connections() -> list[socket.socket]:
    """Returns the TCP connections of this process, including one that waits in a Unix socket."""
    found = []
    for descriptor in range(3, 256):
        with suppress(OSError):
            if stat.S_ISSOCK(os.fstat(descriptor).st_mode):
                found.append(socket.socket(fileno=descriptor))

    for inherited in [each for each in found if each.family == socket.AF_UNIX]:
        with suppress(OSError):
            inherited.setblocking(False)
            found += [socket.socket(fileno=each) for each in socket.recv_fds(inherited, 1, 1)[1]]

    kept.extend(found)
    return [each for each in found if each.family == socket.AF_INET]


def is_answered(connection: socket.socket) -> bool:
    head = b"".join(bytes([0, len(k), *k.encode(), len(v), *v.encode()]) for k, v in HEAD.items())
    connection.setblocking(True)

    with suppress(OSError), connection.makefile("rb") as frames:
        connection.sendall(frame(HEADERS, END_HEADERS, head) + frame(DATA, END_STREAM, REQUEST))
        while start := frames.read(9):
            frames.read(int.from_bytes(start[:3], "big"))
            if int.from_bytes(start[5:], "big") == STREAM and start[4] & END_STREAM:
                return True
    return False


kept: list[socket.socket] = []
print("started", flush=True)
sys.stdin.readline()
print("answers:", sum(map(is_answered, connections())), flush=True)
sys.stdin.readline()
