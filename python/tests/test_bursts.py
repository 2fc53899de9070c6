"""Many calls at once take turns, and share the checks of their agent."""

import asyncio
import gc
import socket
import threading
import time
import weakref
from collections.abc import Awaitable, Callable, Iterable, Iterator
from functools import partial
from types import SimpleNamespace

import grpc
import pytest

import roundelay
from fakes import FakeAgent, disconnect, refuse
from processes import Machine, reserved
from roundelay import _api, _calls, _turns, _writes, aio
from roundelay._io import connection, loop, runners

pytestmark = pytest.mark.usefixtures("_endless_limits")


class Gate:
    """A method of the fake agent that answers only once it is open."""

    def __init__(self) -> None:
        self.requests: list[_api.Proto] = []
        self.open = threading.Event()

    def __call__(self, request: _api.Proto, _context: grpc.ServicerContext) -> dict[str, object]:
        self.requests.append(request)
        self.open.wait()
        return {}

    async def holds(self, count: int) -> None:
        while len(self.requests) < count:
            await asyncio.sleep(0.01)


@pytest.fixture
def gate(fake: FakeAgent) -> Iterator[Gate]:
    gate = Gate()
    fake.methods |= {name: lambda *_: {} for name in ("Publish", "Retain", "Values", "Send", "Release")}
    yield gate
    gate.open.set()


@pytest.fixture(autouse=True)
def _two_at_a_time(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_turns, "UNDER_WAY_MAX", 2)


@pytest.fixture
def _room_for_two(monkeypatch: pytest.MonkeyPatch) -> None:
    """Only their bytes limit the calls that publish."""
    monkeypatch.setattr(_turns, "BYTES_MAX", 2 * _turns.BYTES_MIN)


@pytest.fixture
def started(monkeypatch: pytest.MonkeyPatch) -> list[tuple[str, dict[str, object]]]:
    """The method and the fields of each request, in the order in which the client sends them."""
    started = []
    start = _api.start
    monkeypatch.setattr(_api, "start", lambda *call: started.append(call[1:3]) or start(*call))
    return started


def begin(calls: Iterable[Awaitable[object]]) -> Awaitable[list[object]]:
    return asyncio.gather(*calls, return_exceptions=True)


@pytest.mark.usefixtures("_room_for_two")
def test_queued_call_ends_without_being_sent(fake: FakeAgent, gate: Gate) -> None:
    async def main() -> None:
        calls = [asyncio.create_task(aio.publish("rows", text)) for text in ("a", "b", "cancelled", "c")]
        await gate.holds(2)
        calls[2].cancel()
        await begin([calls[2]])
        with pytest.raises(roundelay.NotSent, match="earlier ones"):
            await aio.publish("rows", "late", timeout=0.2)

        gate.open.set()
        await begin(calls)

    fake.methods["Publish"] = gate
    asyncio.run(main())
    assert sorted(request.payload for request in gate.requests) == [b"a", b"b", b"c"]


def test_queue_limits_the_bytes_under_way(
    fake: FakeAgent, gate: Gate, started: list[tuple[str, dict[str, object]]], monkeypatch: pytest.MonkeyPatch
) -> None:
    async def sizes_sent() -> list[int]:
        # The queue has admitted all that it can once a later call has ended.
        await aio.get("rows")
        await aio.get("rows")
        return [len(fields["payload"]) for method, fields in started if method == "Send"]

    async def main() -> None:
        calls = [asyncio.create_task(aio.send(bytes(size))) for size in (60_000, 50_000, 10_000, 200_000)]
        await gate.holds(1)
        assert await sizes_sent() == [60_000]

        calls[1].cancel()
        await gate.holds(2)
        assert await sizes_sent() == [60_000, 10_000]

        gate.open.set()
        await begin(calls)
        assert await sizes_sent() == [60_000, 10_000, 200_000]

    fake.methods["Send"] = gate
    monkeypatch.setattr(_turns, "BYTES_MAX", 100_000)
    asyncio.run(main())


@pytest.mark.parametrize("wait", [None, "all"])
def test_messages_are_published_while_earlier_ones_wait_for_other_machines(
    wait: _writes.Audience | None, fake: FakeAgent, gate: Gate, started: list[tuple[str, dict[str, object]]]
) -> None:
    async def main() -> None:
        calls = begin(aio.publish("rows", str(row), wait=wait, timeout=600) for row in range(10))
        await gate.holds(10)
        gate.open.set()
        await calls

    fake.methods["Publish"] = gate
    asyncio.run(main())
    assert [int(fields["payload"]) for method, fields in started if method == "Publish"] == list(range(10))


@pytest.mark.parametrize(
    ("method", "waiting", "prompt"),
    [
        ("Send", lambda: aio.send("a"), lambda: aio.publish("a", "a")),
        ("Publish", lambda: aio.publish("a", "a", wait=9), lambda: aio.publish("a", "a")),
        ("Publish", lambda: aio.publish("a", "a", wait=9), lambda: aio.publish("a", "a", wait=1)),
        ("Retain", lambda: aio.set("a", "a", wait="all"), lambda: aio.set("a", "a")),
        ("Jobs", aio.jobs, lambda: aio.get("a")),
        ("Renew", lambda: aio.renew("a", "id"), lambda: aio.renew("b", "id")),
    ],
)
def test_calls_that_wait_do_not_delay_others(
    method: str,
    waiting: Callable[[], Awaitable[object]],
    prompt: Callable[[], Awaitable[object]],
    fake: FakeAgent,
    gate: Gate,
) -> None:
    async def main() -> None:
        calls = begin(waiting() for _ in range(3))
        await gate.holds(3 if method == "Renew" else 2)
        fake.methods[method] = lambda *_: {}

        await asyncio.wait_for(prompt(), 60)
        gate.open.set()
        await calls

    fake.methods[method] = gate
    asyncio.run(main())


def test_waiting_locks_leave_room_on_the_connection(
    fake: FakeAgent, gate: Gate, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def main() -> None:
        calls = begin(aio.acquire("a", ttl=60) for _ in range(3))
        await gate.holds(3)
        await asyncio.wait_for(aio.release("a", "id"), 60)
        gate.open.set()
        await calls

    def has_free_stream(self: connection.Connection) -> bool:
        return self._is_established and len(self._open) < 3

    fake.methods["Detach"] = gate
    monkeypatch.setattr(connection, "CALLS_MAX", 3)
    monkeypatch.setattr(connection.Connection, "_has_free_stream", has_free_stream)
    asyncio.run(main())


def test_write_does_not_overtake_one_that_asks_for_the_status(
    fake: FakeAgent, gate: Gate, started: list[tuple[str, dict[str, object]]], monkeypatch: pytest.MonkeyPatch
) -> None:
    async def main() -> None:
        await aio.publish("rows", "1")
        fake.methods["Status"] = lambda *call: gate(*call) | fake.status(*call)
        calls = begin([aio.publish("rows", "2", timeout=600), aio.publish("rows", "3")])
        reading = asyncio.create_task(aio.get("rows"))

        await gate.holds(2)
        gate.open.set()
        await begin([calls, reading])

    monkeypatch.setattr(_writes, "STATUS_AGE_MAX", 600)
    asyncio.run(main())
    assert [fields["payload"] for method, fields in started if method == "Publish"] == [b"1", b"2", b"3"]


@pytest.mark.usefixtures("_room_for_two")
def test_queue_waits_for_an_agent_that_restarts(
    fake: FakeAgent, gate: Gate, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def main() -> list[object]:
        calls = begin(aio.publish("rows", "a") for _ in range(5))
        await gate.holds(2)
        await aio.get("rows")

        # The agent answers the calls under way, and is then away for a while.
        answers = iter([disconnect] * 4)
        fake.methods["Status"] = lambda *call: next(answers, fake.status)(*call)
        gate.open.set()
        return await calls

    fake.methods["Publish"] = gate
    monkeypatch.setattr(_writes, "STATUS_AGE_MAX", 0)
    assert asyncio.run(main()) == [0] * 5


@pytest.mark.parametrize(
    ("method", "call", "lock"),
    [
        ("Values", lambda: aio.get("rows"), ""),
        ("Values", lambda: aio.get("rows"), "inherited"),
        ("Jobs", aio.jobs, ""),
        ("PauseJob", lambda: aio.pause("a"), ""),
    ],
)
@pytest.mark.parametrize("outage", [[disconnect, disconnect, refuse], [refuse, disconnect]])
def test_call_that_was_queued_for_long_waits_for_an_agent_that_restarts(
    method: str,
    call: Callable[[], Awaitable[object]],
    lock: str,
    outage: list[Callable[..., None]],
    fake: FakeAgent,
    gate: Gate,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def main() -> None:
        calls = asyncio.gather(*(call() for _ in range(4)))
        await gate.holds(1)
        # The other calls are in the queue once this one has ended.
        await aio.publish("rows", "a")

        # Every limit that has begun so far is over.
        for module in (_calls, _turns):
            monkeypatch.setattr(module, "time", later)
        answers = iter(outage)
        fake.methods["Status"] = lambda *call: next(answers, fake.status)(*call)
        gate.open.set()
        await calls

    later = SimpleNamespace(monotonic=lambda: time.monotonic() + 7200)
    fake.methods[method] = gate
    monkeypatch.setenv("ROUNDELAY_LOCK", lock)
    monkeypatch.setattr(_calls, "ADVICE_AFTER", 3600)
    monkeypatch.setattr(_turns, "UNDER_WAY_MAX", 1)
    asyncio.run(main())


def test_queue_outlasts_a_pause_whose_answer_is_lost(fake: FakeAgent, gate: Gate) -> None:
    async def main() -> list[object]:
        calls = begin(aio.pause("a") for _ in range(4))
        await gate.holds(2)
        await aio.get("rows")

        fake.methods["PauseJob"] = lambda *_: {}
        gate.open.set()
        return await calls

    fake.methods["PauseJob"] = lambda *call: gate(*call) or disconnect(*call)
    assert [type(result) for result in asyncio.run(main())] == [roundelay.NoAgent] * 2 + [type(None)] * 2


def test_burst_arrives_once_across_a_restart(local: Machine, remote: str, topic: str) -> None:
    async def main() -> list[object]:
        calls = [asyncio.create_task(aio.send(f"{topic} {number}")) for number in range(100)]
        await calls[10]
        local.stop()
        local.start()
        return await asyncio.gather(*calls)

    start = roundelay.send("before")
    assert sorted(asyncio.run(main())) == list(range(start + 1, start + 101))
    assert roundelay.send("after", agent=remote) == start + 101


@pytest.mark.usefixtures("_room_for_two")
def test_queue_ends_with_the_wait_for_a_frozen_agent(
    fake: FakeAgent, gate: Gate, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def main() -> list[object]:
        calls = begin(aio.publish("rows", "a") for _ in range(10))
        await gate.holds(2)
        await aio.get("rows")

        fake.is_frozen = True
        monkeypatch.setattr(_calls, "RESTART_MAX", 0.1)
        return await calls

    fake.methods["Publish"] = gate
    monkeypatch.setattr(_calls, "ADVICE_AFTER", 0.05)
    monkeypatch.setattr(_calls, "CHECK_INTERVAL", 0.05)
    errors = asyncio.run(main())

    assert [type(error) for error in errors] == [_calls.Frozen] * 2 + [roundelay.NotSent] * 8
    assert all("does not respond" in str(error) for error in errors)


@pytest.mark.parametrize("call", [partial(aio.publish, "a"), aio.get, aio.pause])
def test_burst_without_an_agent_fails_at_once(call: Callable[..., Awaitable[object]]) -> None:
    async def main() -> list[object]:
        return await asyncio.wait_for(begin(call("a", agent=address) for _ in range(50)), 60)

    with reserved(1) as (address,):
        assert {type(error) for error in asyncio.run(main())} == {roundelay.NotSent}


def test_waiting_calls_share_the_checks_of_their_agent(
    fake: FakeAgent, gate: Gate, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def main() -> None:
        calls = begin(aio.acquire("a", ttl=60) for _ in range(5))
        await gate.holds(5)

        fake.methods["Status"] = checks
        await checks.holds(2)
        await asyncio.sleep(0.5)
        asked = sorted(request.local for request in checks.requests)

        checks.open.set()
        gate.open.set()
        await calls
        # One question is for the advice, and the other one shows whether the agent is frozen.
        assert asked == [False, True]

    checks = Gate()
    fake.methods["Detach"] = gate
    monkeypatch.setattr(_calls, "ADVICE_AFTER", 0.05)
    monkeypatch.setattr(_calls, "CHECK_INTERVAL", 0.05)
    asyncio.run(main())


def test_call_that_fails_during_its_advice_frees_its_loop(
    fake: FakeAgent, gate: Gate, monkeypatch: pytest.MonkeyPatch
) -> None:
    def status(request: _api.Proto, context: grpc.ServicerContext) -> dict[str, object]:
        if not request.local:
            is_advising.set()
            gate(request, context)
        return fake.status(request, context)

    def send(_request: _api.Proto, context: grpc.ServicerContext) -> None:
        is_advising.wait()
        context.set_trailing_metadata([("roundelay-outcome", "refused")])
        context.abort(grpc.StatusCode.INVALID_ARGUMENT, "the message is too large")

    is_advising = threading.Event()
    fake.methods |= {"Status": status, "Send": send}
    monkeypatch.setattr(_calls, "ADVICE_AFTER", 0)
    loops = weakref.WeakSet()
    start = _api.start
    monkeypatch.setattr(_api, "start", lambda *call: loops.add(loop.current()) or start(*call))

    with pytest.raises(roundelay.Refused):
        roundelay.send("a")
    gc.collect()
    assert not loops


@pytest.mark.parametrize("limit", [None, 0.1])
def test_request_that_gets_no_connection_is_not_sent(
    limit: float | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("ADVICE_AFTER", "CHECK_INTERVAL", "RESTART_MAX"):
        monkeypatch.setattr(_calls, name, 0.05)

    with socket.create_server(("127.0.0.1", 0)) as silent, pytest.raises(roundelay.NotSent):
        runners.run(_calls.ask(f"127.0.0.1:{silent.getsockname()[1]}", "Publish", {}, limit))
