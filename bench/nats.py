"""Lines through three NATS servers. The client is a bare socket, or the time would be that of Python."""

import json
import re
import select
import socket
import time
from collections.abc import Iterable

from .timing import median_ms
from .trial import Process, Trial, verify
from .workloads import LINES

#: The number of messages that JetStream gets before the client waits for their confirmations.
WINDOW = 5000
#: The number of messages that a reader requests at once. It keeps two such requests open.
PULL = 20_000


class Connection:
    """A client that subscribes to one subject."""

    def __init__(self, trial: Trial, port: int, subject: bytes) -> None:
        self._socket = trial.enter_context(socket.create_connection(("127.0.0.1", port)))
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

        self.send(b'CONNECT {"verbose":false}\r\nSUB %b 1\r\nPING\r\n' % subject)
        self.receive(b"PONG\r\n", 1)

    def send(self, data: bytes) -> None:
        self._socket.sendall(data)

    def receive(self, marker: bytes, count: int) -> bytes:
        """Reads until a marker has arrived `count` times. A trial ends before a ping needs an answer."""
        data = bytearray()
        while count > 0:
            unsearched = max(len(data) - len(marker) + 1, 0)
            data += self._read()
            count -= data.count(marker, unsearched)
        return bytes(data)

    def poll(self) -> bytes:
        """Returns all that arrives before a short silence."""
        data = b""
        while select.select([self._socket], [], [], 0.2)[0]:
            data += self._read()
        return data

    def _read(self) -> bytes:
        data = self._socket.recv(1 << 20)
        verify(bool(data), "the server has closed the connection")
        return data


def publish(trial: Trial) -> float:
    """Returns the seconds until a subscriber at another server has all lines."""
    server, ports = _start(trial)
    writer = Connection(trial, ports[0], b"unused")
    reader = Connection(trial, ports[-1], b"t")

    def is_routed() -> bool:
        writer.send(_message(b"t", b"ready"))
        return b"ready" in reader.poll()

    server.wait_until(is_routed)
    lines = _lines(trial)
    messages = b"".join(_message(b"t", line) for line in [*lines, b"end"])

    # The reader can begin late, because its server buffers far more than these messages.
    began = time.perf_counter()
    writer.send(messages)
    received = reader.receive(b"\nend\r\n", 1)
    seconds = time.perf_counter() - began

    verify(re.findall(rb"line\d+", received) == lines, "a line is missing, repeated or out of order")
    return seconds


def publish_each(trial: Trial) -> float:
    """Returns the milliseconds until the own server has one message. No other server confirms it."""
    _, ports = _start(trial)
    writer = Connection(trial, ports[0], b"unused")

    def flush() -> None:
        writer.send(_message(b"t", b"line") + b"PING\r\n")
        writer.receive(b"PONG\r\n", 1)

    return median_ms(flush, trial.count(2000))


def jetstream(trial: Trial, storage: str) -> float:
    """Returns the seconds until a stream with three replicas has confirmed all lines."""
    ports = start_stream(trial, storage)
    writer = Connection(trial, ports[0], b"ack")
    messages = [_message(b"s ack", line) for line in _lines(trial)]
    windows = [messages[first : first + WINDOW] for first in range(0, len(messages), WINDOW)]

    confirmations = []
    began = time.perf_counter()
    for window in windows:
        writer.send(b"".join(window))
        confirmations.append(writer.receive(b"}\r\n", len(window)))
    seconds = time.perf_counter() - began

    # The answer to a refused message has position 0.
    positions = set(re.findall(rb'"seq": ?([1-9]\d*)', b"".join(confirmations)))
    verify(len(positions) == len(messages), "a line is not confirmed")
    return seconds


def replay(trial: Trial, count: int, parts: Iterable[list[bytes]]) -> float:
    """Returns the lines per second that a reader gets from the files of a stream with three replicas."""
    ports = start_stream(trial, "file")
    writer = Connection(trial, ports[0], b"ack")
    for part in parts:
        writer.send(b"".join(_message(b"s ack", line) for line in part))
        confirmations = writer.receive(b"}\r\n", len(part))
        verify(b"error" not in confirmations, "a line is not confirmed")

    # The stream begins with the messages that have shown it to be ready. The reader's replica may lag.
    total = json.loads(confirmations.splitlines()[-1])["seq"]
    verify(total >= count, "a line is missing")

    # This is the fastest kind of consumer, which the clients of NATS call ordered.
    config = {"durable_name": "r", "ack_policy": "none", "num_replicas": 1, "mem_storage": True}
    create = json.dumps({"stream_name": "s", "config": config}).encode()
    reader = Connection(trial, ports[-1], b"lines")
    reader.send(_message(b"$JS.API.CONSUMER.DURABLE.CREATE.s.r lines", create))
    answer = reader.receive(b"}\r\n", 1)
    verify(b"error" not in answer, f"the consumer is refused: {answer!r}")
    pull = b"$JS.API.CONSUMER.MSG.NEXT.s.r lines"

    began = time.perf_counter()
    requested = received = 0
    rest = b""
    while received < total:
        while requested < min(received + 2 * PULL, total):
            batch = min(PULL, total - requested)
            reader.send(_message(pull, b"%d" % batch))
            requested += batch

        data = rest + reader.receive(b"\n", 1)
        received += data.count(b"MSG s ")
        rest = data[-5:]
    return count / (time.perf_counter() - began)


def start_stream(trial: Trial, storage: str) -> list[int]:
    """Creates the stream `s` with a replica on each server. Returns their ports for clients."""
    server, ports = _start(trial, "--jetstream")
    control = Connection(trial, ports[0], b"answer")
    stream = {"name": "s", "subjects": ["s"], "num_replicas": len(ports), "storage": storage}

    def answers(subject: bytes, request: bytes, expected: bytes) -> bool:
        control.send(_message(subject + b" answer", request))
        return expected in control.poll()

    server.wait_until(lambda: answers(b"$JS.API.STREAM.CREATE.s", json.dumps(stream).encode(), b'"created"'))
    server.wait_until(lambda: answers(b"s", b"ready", b'{"stream":"s"'))
    return ports


def _start(trial: Trial, *flags: str) -> tuple[Process, list[int]]:
    """Returns the first server, and the ports of all for clients."""
    program = trial.peer("nats-server")
    routes = {trial.reserve_port(): f"nats://127.0.0.1:{trial.reserve_port()}" for _ in range(3)}
    shared = ["--addr", "127.0.0.1", "--cluster_name", "bench", "--routes", ",".join(routes.values()), *flags]

    def start_server(port: int) -> Process:
        name = f"m{port}"
        own = ["--name", name, "--port", port, "--cluster", routes[port], "--store_dir", trial.home / name]
        server = trial.start(program, *shared, *own)
        server.wait_until(lambda: "Server is ready" in server.errors())
        return server

    servers = [start_server(port) for port in routes]
    return servers[0], list(routes)


def _lines(trial: Trial) -> list[bytes]:
    return [b"line%d" % number for number in range(trial.count(LINES))]


def _message(subjects: bytes, payload: bytes) -> bytes:
    """A second subject receives the answer."""
    return b"PUB %b %d\r\n%b\r\n" % (subjects, len(payload), payload)
