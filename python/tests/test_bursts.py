"""Many calls at once take turns."""

import asyncio
import threading
from collections.abc import Awaitable, Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import grpc
import pytest

import roundelay
from api import Proto
from fakes import FakeAgent, disconnect
from processes import Machine, reserved, run_script
from roundelay import aio

#: The most calls of one kind that are under way.
UNDER_WAY = 128

MANY_GREENLETS = """
from gevent import monkey
monkey.patch_all()
import resource, sys, gevent, roundelay
resource.setrlimit(resource.RLIMIT_NOFILE, (128, 128))

calls = [gevent.spawn(roundelay.publish, sys.argv[1], "text") for _ in range(1000)]
print(len({call.get() for call in calls}))
"""


class Gate:
    """A method of the fake agent that answers only once it is open."""

    def __init__(self) -> None:
        self.requests: list[Proto] = []
        self.open = threading.Event()

    def __call__(self, request: Proto, _context: grpc.ServicerContext) -> dict[str, object]:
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


def begin(calls: Iterable[Awaitable[object]]) -> Awaitable[list[object]]:
    return asyncio.gather(*calls, return_exceptions=True)


def test_queued_call_ends_without_being_sent(fake: FakeAgent, gate: Gate) -> None:
    async def main() -> None:
        texts = ["early"] * UNDER_WAY + ["cancelled", "queued"]
        calls = [asyncio.create_task(aio.send(text)) for text in texts]
        await gate.holds(UNDER_WAY)
        calls[-2].cancel()
        await begin([calls[-2]])
        with pytest.raises(roundelay.NotSent, match="earlier ones"):
            await aio.send("late", timeout=0.2)

        gate.open.set()
        await begin(calls)

    fake.methods["Send"] = gate
    asyncio.run(main())
    assert [request.payload for request in gate.requests[UNDER_WAY:]] == [b"queued"]


def test_queue_limits_the_bytes_under_way(fake: FakeAgent, gate: Gate) -> None:
    async def main() -> None:
        calls = begin(aio.publish("rows", bytes(3 << 20)) for _ in range(22))
        await gate.holds(21)
        with pytest.raises(roundelay.NotSent, match="earlier ones"):
            await aio.publish("rows", "a small one waits its turn, too", timeout=0.2)

        gate.open.set()
        assert await calls == [0] * 22

    fake.methods["Publish"] = gate
    asyncio.run(main())


@pytest.mark.parametrize("wait", [None, "all"])
def test_messages_are_published_while_earlier_ones_wait_for_other_machines(
    wait: str | None, fake: FakeAgent, gate: Gate
) -> None:
    async def main() -> None:
        calls = begin(aio.publish("rows", "a", wait=wait, timeout=600) for _ in range(UNDER_WAY + 10))
        await gate.holds(UNDER_WAY + 10)
        gate.open.set()
        assert set(await calls) == {0}

    fake.methods["Publish"] = gate
    asyncio.run(main())


@pytest.mark.parametrize(
    ("method", "waiting", "prompt"),
    [
        ("Send", lambda: aio.send("a"), lambda: aio.publish("a", "a")),
        ("Retain", lambda: aio.set("a", "a"), lambda: aio.set("a", "a", local=True)),
        ("Values", lambda: aio.get("a"), lambda: aio.get("a", local=True)),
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
        calls = begin(waiting() for _ in range(UNDER_WAY + 1))
        await gate.holds(UNDER_WAY + (method == "Renew"))
        fake.methods[method] = lambda *_: {}

        await asyncio.wait_for(prompt(), 60)
        gate.open.set()
        await calls

    fake.methods[method] = gate
    asyncio.run(main())


def test_queue_outlasts_a_pause_whose_answer_is_lost(fake: FakeAgent, gate: Gate) -> None:
    async def main() -> list[object]:
        calls = begin(aio.pause("a") for _ in range(UNDER_WAY + 2))
        await gate.holds(UNDER_WAY)

        fake.methods["PauseJob"] = lambda *_: {}
        gate.open.set()
        return await calls

    fake.methods["PauseJob"] = lambda *call: gate(*call) or disconnect(*call)
    assert set(asyncio.run(main())) == {None}


def test_burst_arrives_once_across_a_restart(local: Machine, remote: str, topic: str) -> None:
    async def main() -> list[object]:
        calls = [asyncio.create_task(aio.send(f"{topic} {number}")) for number in range(1000)]
        await calls[10]
        local.stop()
        local.start()
        return await asyncio.gather(*calls)

    start = roundelay.send("before")
    assert sorted(asyncio.run(main())) == list(range(start + 1, start + 1001))
    assert roundelay.send("after", agent=remote) == start + 1001


def test_queue_ends_with_the_wait_for_a_frozen_agent(fake: FakeAgent, gate: Gate) -> None:
    async def main() -> list[object]:
        calls = begin(aio.send("a") for _ in range(UNDER_WAY + 8))
        await gate.holds(UNDER_WAY)
        fake.is_frozen = True
        return await calls

    fake.methods["Send"] = gate
    errors = asyncio.run(main())

    assert [type(error) for error in errors] == [roundelay.NoAgent] * UNDER_WAY + [roundelay.NotSent] * 8
    assert all("does not respond" in str(error) for error in errors)


@pytest.mark.parametrize("call", [partial(aio.publish, "a"), aio.get, aio.pause])
def test_burst_without_an_agent_fails_at_once(call: Callable[..., Awaitable[object]]) -> None:
    async def main() -> list[object]:
        return await asyncio.wait_for(begin(call("a", agent=address) for _ in range(500)), 20)

    with reserved(1) as (address,):
        assert {type(error) for error in asyncio.run(main())} == {roundelay.NotSent}


@pytest.mark.usefixtures("other")
def test_tasks_and_threads_call_at_once(topic: str) -> None:
    async def main() -> list[int]:
        return await asyncio.gather(*(aio.publish(topic, "task") for _ in range(2000)))

    with ThreadPoolExecutor(40) as pool:
        sequences = pool.map(lambda _: roundelay.publish(topic, "thread"), range(400))
        assert len({*asyncio.run(main()), *sequences}) == 2400


@pytest.mark.usefixtures("other")
def test_greenlets_need_few_descriptors(topic: str) -> None:
    assert run_script(MANY_GREENLETS, topic) == "1000\n"
