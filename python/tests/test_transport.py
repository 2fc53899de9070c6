"""HTTP/2, against the agent, gRPC's own server, and servers that send chosen bytes."""

import asyncio
import errno
import random
import socket
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress

import grpc
import hpack
import pytest
from h2.errors import ErrorCodes
from h2.stream import H2Stream
from hyperframe import frame

import roundelay
from fakes import FakeAgent
from processes import Machine, reserved, wait_until
from roundelay import _calls, aio
from roundelay._io import connection, http2, runners, sockets
from roundelay._streams import inbox

#: An empty answer to the first call.
ANSWER = (
    frame.HeadersFrame(1, hpack.Encoder().encode({":status": "200"}), flags=["END_HEADERS"]).serialize()
    + frame.DataFrame(1, bytes(5)).serialize()
    + frame.HeadersFrame(
        1, hpack.Encoder().encode({"grpc-status": "0"}), flags=["END_HEADERS", "END_STREAM"]
    ).serialize()
)
#: The end of that call's request.
REQUEST = frame.DataFrame(1, bytes(5), flags=["END_STREAM"]).serialize()


@contextmanager
def replying(reply: bytes) -> Iterator[str]:
    """Serves one connection, and sends these bytes after its first request."""

    def serve() -> None:
        with listener.accept()[0] as client, suppress(ConnectionError):
            client.sendall(frame.SettingsFrame().serialize())
            while (received := client.recv(4096)) and REQUEST not in received:
                pass
            client.sendall(reply)

    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor() as pool:
        pool.submit(serve)
        yield f"127.0.0.1:{listener.getsockname()[1]}"


def outcome_of(reply: bytes) -> type[roundelay.Error] | None:
    with replying(reply) as address:
        try:
            runners.run(_calls.ask(address, "Status", {}, 60))
        except roundelay.Error as error:
            return type(error)
    return None


def go_away(last: int) -> bytes:
    return frame.GoAwayFrame(last_stream_id=last).serialize()


def reset(code: ErrorCodes) -> bytes:
    return frame.RstStreamFrame(1, code).serialize()


def test_only_a_call_that_has_not_begun_counts_as_not_sent() -> None:
    assert outcome_of(go_away(1) + ANSWER) is None

    for reply in (go_away(0), reset(ErrorCodes.REFUSED_STREAM)):
        assert outcome_of(reply) is roundelay.NotSent
    for reply in (b"", go_away(1), ANSWER[:-1], reset(ErrorCodes.CANCEL)):
        assert outcome_of(reply) is roundelay.NoAgent


def test_damaged_answers_raise_only_errors_of_the_client() -> None:
    assert outcome_of(b"HTTP/1.1 400 Bad Request\r\n\r\n") is roundelay.NoAgent

    for kind in range(20):
        assert outcome_of(bytes([0, 0, 0, kind]) + bytes(5)) is roundelay.NoAgent

    choices = random.Random(1)
    for _ in range(300):
        reply = bytearray(ANSWER)
        reply[choices.randrange(len(reply))] = choices.randrange(choices.choice([10, 256]))
        assert outcome_of(bytes(reply)) in (None, roundelay.NoAgent)


def test_only_the_headers_of_the_application_are_logged(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level("DEBUG", "hpack")
    assert outcome_of(ANSWER) is None
    assert caplog.text == ""

    hpack.Encoder().encode({"own": "header"})
    assert "own" in caplog.text


def test_streams_take_linear_time_and_are_freed(monkeypatch: pytest.MonkeyPatch) -> None:
    def begin() -> int:
        stream = client.get_next_available_stream_id()
        client.send_headers(stream, [(":path", "/")])
        return stream

    visits = []
    is_open = H2Stream.open.fget
    monkeypatch.setattr(H2Stream, "open", property(lambda stream: visits.append(1) or is_open(stream)))
    client = http2.Http2()

    for stream in [begin() for _ in range(500)]:
        client.reset_stream(stream)
    for _ in range(500):
        client.reset_stream(begin())
    assert len(visits) < 5000
    assert len(client.streams) < 10


def test_error_keeps_its_text(fake: FakeAgent) -> None:
    def refuse(_request: object, context: grpc.ServicerContext) -> None:
        context.set_trailing_metadata([("roundelay-outcome", "refused")])
        context.abort(grpc.StatusCode.INVALID_ARGUMENT, "größer als 100%")

    fake.methods["Send"] = refuse
    with pytest.raises(roundelay.Refused, match="größer als 100%"):
        roundelay.send(bytes(3 << 20))


@pytest.mark.usefixtures("other")
def test_unread_stream_does_not_stall_the_others(topic: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(inbox, "ENTRIES_MAX", 1)
    payloads = [random.randbytes(http2.WINDOW + 1) for _ in range(4)]

    with roundelay.subscribe(topic) as unread, roundelay.subscribe(topic) as read:
        for payload in payloads:
            roundelay.publish(topic, payload)
            assert read.get(60).payload == payload

        assert len(unread._feed._link._stream.answers) < 3
        assert [unread.get(60).payload for _ in payloads] == payloads


@pytest.mark.usefixtures("other")
def test_many_calls_run_at_once(topic: str, monkeypatch: pytest.MonkeyPatch) -> None:
    async def main() -> list[int]:
        return await asyncio.gather(*(aio.publish(topic, "task") for _ in range(200)))

    monkeypatch.setattr(runners, "INLINE_MAX", 2)
    with ThreadPoolExecutor(20) as pool:
        sequences = pool.map(lambda _: roundelay.publish(topic, "thread"), range(100))
        assert len({*asyncio.run(main()), *sequences}) == 300


def test_idle_stream_notices_a_frozen_agent(
    stack: ExitStack, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(connection, "PING_INTERVAL", 0.1)
    monkeypatch.setattr(connection, "PING_TIMEOUT", 0.3)
    machine = Machine(stack, "web1").start()

    with roundelay.subscribe("news", timeout=60, agent=machine.address) as rumors:
        machine.suspend()
        wait_until(lambda: "waiting for it" in caplog.text)
        with pytest.raises(TimeoutError, match="does not respond"):
            rumors.get(0)


def test_name_is_resolved_within_the_timeout(fake: FakeAgent, monkeypatch: pytest.MonkeyPatch) -> None:
    def look_up(*_: object) -> list[tuple[int, object]]:
        answers.wait()
        return [(socket.AF_INET, deaf.getsockname()), (socket.AF_INET, ("127.0.0.1", port))]

    answers = threading.Event()
    port = int(fake.address.partition(":")[2])
    fake.methods["Send"] = lambda *_: {"position": 7}
    monkeypatch.setattr(sockets._socket, "getaddrinfo", look_up)

    with socket.socket() as deaf:
        deaf.bind(("127.0.0.1", 0))
        with pytest.raises(roundelay.NotSent, match="in time"):
            roundelay.send("a", timeout=0.1, agent=f"localhost:{port}")

        answers.set()
        assert roundelay.send("a", agent=f"localhost:{port}") == 7


@pytest.mark.parametrize(("is_remote", "advice"), [(True, "requires the key"), (False, "start one")])
def test_agent_of_another_machine_needs_a_key(
    is_remote: bool, advice: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def turn_away() -> None:
        with listener.accept()[0] as accepted:
            accepted.recv(1)

    if is_remote:
        judge = sockets.is_remote
        monkeypatch.setattr(sockets, "is_remote", lambda _: judge((socket.AF_INET, ("192.0.2.1", 7464))))

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=turn_away).start()
        with pytest.raises(roundelay.NotSent, match=advice):
            roundelay.send("a", agent=f"127.0.0.1:{listener.getsockname()[1]}")


def test_failure_of_the_resolver_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    def look_up(*_: object) -> None:
        raise OSError(errno.EMFILE, "Too many open files")

    monkeypatch.setattr(sockets._socket, "getaddrinfo", look_up)
    with reserved(1) as (address,), pytest.raises(roundelay.NotSent, match="Too many open files"):
        roundelay.send("a", agent=address.replace("127.0.0.1", "localhost"))
