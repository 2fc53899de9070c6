"""A lock and its values begin and end together."""

import asyncio
import os
import queue
import signal
import sys
import threading
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from types import SimpleNamespace

import grpc
import pytest

import roundelay
from fakes import FakeAgent, disconnect
from processes import PROGRAM, ROOT, Machine, group, run, run_script, wait_until
from roundelay import _api, _held, _lock, _turns, _writes, aio

HOUR = 3600 * 10**9
Fields = dict[str, object]

FORK = """
import os, roundelay
with roundelay.lock("a"):
    roundelay.get("state")
    if os.fork() == 0:
        roundelay.set("state", "child")
        roundelay.get("state")
        os._exit(0)
    assert os.wait()[1] == 0
"""

#: Each attempt reaches the agent too late.
LATE_COMMAND = """
import roundelay
from roundelay import _api
start = _api.start

def late(connection, name, fields, limit):
    if fields.get("deadline_ns"):
        fields = {**fields, "deadline_ns": 1}
    return start(connection, name, fields, limit)

_api.start = late
try:
    roundelay.set("late", "v1")
except roundelay.LockLost:
    print("lost", roundelay.get("late"))
"""


class Store:
    """Grants each lock for an hour, and records the calls for values."""

    def __init__(self, fake: FakeAgent) -> None:
        self.start_ns = int(_lock.now()) * 10**9
        self.run = 7
        self.events: dict[str, queue.Queue[Fields | None]] = {}
        #: The deadline of each attempt to write, in hours.
        self.deadlines: list[int | None] = []
        #: Each of the next calls for values runs one of these first.
        self.faults: deque[Callable[[_api.Proto, grpc.ServicerContext], object]] = deque()
        self.was_local = False

        fake.methods |= {"Lock": self._grant, "Values": self._read, "Retain": self._write}
        fake.methods |= {"Unlock": lambda *_: {}, "Detach": lambda *_: {}}

    def deadline(self, hours: int) -> Fields:
        return {"deadline_ns": self.start_ns + hours * HOUR}

    def renew(self, lock: roundelay.Lock, hours: int) -> None:
        before = lock._deadline
        self.events[lock.name].put({"renewed": self.deadline(hours)})
        wait_until(lambda: lock._deadline != before)

    def lose(self, lock: roundelay.Lock) -> None:
        self.events[lock.name].put({"lost": {"reason": "broken"}})
        wait_until(lambda: not lock.held)

    def local_reads(self, topic: str = "state") -> int:
        """Reads a topic twice, and returns how often that needed no exchange."""
        roundelay.get(topic)
        first = self.was_local
        asyncio.run(aio.get(topic))
        return first + self.was_local

    def _grant(self, request: _api.Proto, context: grpc.ServicerContext) -> Iterator[Fields]:
        events = self.events[request.lock] = queue.Queue()
        context.add_callback(lambda: events.put(None))
        yield {"granted": self.deadline(1)}
        yield from iter(events.get, None)

    def _read(self, request: _api.Proto, context: grpc.ServicerContext) -> Fields:
        if self.faults:
            self.faults.popleft()(request, context)
        self.was_local = not request.under_lock or request.exchanged_by == self.run
        return {} if self.was_local else {"is_exchanged": True, "exchanged_by": self.run}

    def _write(self, request: _api.Proto, context: grpc.ServicerContext) -> Fields:
        hours = round((request.deadline_ns - self.start_ns) / HOUR)
        self.deadlines.append(hours if request.deadline_ns else None)
        if self.faults:
            self.faults.popleft()(request, context)
        return {"exchanged_by": self.run}


def expire(_request: _api.Proto, context: grpc.ServicerContext) -> None:
    context.set_trailing_metadata([("roundelay-outcome", "refused")])
    context.abort(grpc.StatusCode.ABORTED, "the lock has expired")


@pytest.fixture
def store(fake: FakeAgent) -> Store:
    return Store(fake)


@pytest.fixture
def _inherited(monkeypatch: pytest.MonkeyPatch, topic: str) -> None:
    monkeypatch.setenv("ROUNDELAY_LOCK", topic)
    monkeypatch.setenv("ROUNDELAY_FENCE", "5")


def test_write_carries_the_earliest_deadline_of_its_thread(store: Store) -> None:
    with roundelay.lock("a") as outer, roundelay.lock("b") as inner, ThreadPoolExecutor() as threads:
        store.renew(outer, 2)
        roundelay.set("state", "v1")
        store.renew(inner, 3)
        roundelay.remove("state")
        asyncio.run(aio.set("state", "v2"))
        threads.submit(roundelay.set, "state", "v3").result()
    roundelay.set("state", "v4")

    assert store.deadlines == [1, 2, 2, None, None]


def test_other_tasks_write_without_a_deadline(store: Store) -> None:
    async def main() -> None:
        async with aio.lock("a"):
            await aio.set("state", "v1")
            await asyncio.create_task(aio.set("state", "v2"))
            await asyncio.to_thread(roundelay.set, "state", "v3")

    asyncio.run(main())
    assert store.deadlines == [1, None, None]


def test_lock_at_another_agent_sets_no_deadline(store: Store, stack: ExitStack) -> None:
    second = FakeAgent()
    stack.callback(second.close)
    Store(second)

    with roundelay.lock("a", agent=second.address):
        roundelay.set("state", "v1")
    assert store.deadlines == [None]


def test_lost_lock_counts_until_it_expires(store: Store, stack: ExitStack) -> None:
    lock = stack.enter_context(roundelay.lock("a", on_lost=print))
    store.lose(lock)
    roundelay.set("state", "v1")
    lock._deadline = _lock.now()
    roundelay.set("state", "v2")

    with pytest.raises(roundelay.LockLost):
        stack.close()
    assert store.deadlines == [1, None]


def test_late_write_is_repeated_only_after_a_renewal(store: Store) -> None:
    with roundelay.lock("a") as lock:
        store.faults += [lambda *call: (store.renew(lock, 2), expire(*call)), expire]
        with pytest.raises(roundelay.LockLost, match="expired"):
            roundelay.set("state", "v1")
    assert store.deadlines == [1, 2]


def test_late_confirmation_is_an_unknown_outcome(store: Store, monkeypatch: pytest.MonkeyPatch) -> None:
    # Only the writes see this clock, so the lock itself stays.
    monkeypatch.setattr(_writes, "_lock", SimpleNamespace(now=lambda: _lock.now() + 5400))

    with roundelay.lock("a") as lock:
        with pytest.raises(roundelay.OutcomeUnknown, match="next holder"):
            roundelay.set("state", "v1")

        store.faults.append(lambda *_: store.renew(lock, 2))
        roundelay.set("state", "v2")
    assert store.deadlines == [1, 1]


def test_late_repetition_has_an_unknown_outcome(store: Store) -> None:
    store.faults += [disconnect, expire]
    with roundelay.lock("a"), pytest.raises(roundelay.OutcomeUnknown):
        roundelay.set("state", "v1")
    assert store.deadlines == [1, 1]


@pytest.mark.usefixtures("_inherited")
def test_inherited_lock_keeps_its_highest_deadline(store: Store, fake: FakeAgent) -> None:
    answers = iter([{}, store.deadline(1), store.deadline(2)])
    fake.methods["Deadline"] = lambda *_: next(answers, {})
    roundelay.set("state", "under an unknown lock")

    store.faults += [expire, disconnect]
    roundelay.set("state", "v1")
    assert store.deadlines == [None, 1, 2, 2]


@pytest.mark.usefixtures("_inherited")
def test_queued_write_stays_under_a_lock_that_ends(
    store: Store, fake: FakeAgent, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def main() -> list[object]:
        calls = asyncio.gather(aio.set("state", "v1"), aio.set("state", "v2"), return_exceptions=True)
        await asyncio.sleep(0)
        # The client begins its calls in order, so the second write is queued after this read.
        await aio.get("state")
        monkeypatch.delenv("ROUNDELAY_LOCK")
        is_queued.set()
        return await calls

    def write(request: _api.Proto, context: grpc.ServicerContext) -> None:
        requests.append((request.under_lock, request.deadline_ns))
        is_queued.wait()
        expire(request, context)

    # The agent reports one deadline, which has passed, and then that the lock has ended.
    answers = iter([{"deadline_ns": 1}])
    requests = []
    is_queued = threading.Event()
    fake.methods |= {"Deadline": lambda *_: next(answers, {}), "Retain": write}
    monkeypatch.setattr(_turns, "UNDER_WAY_MAX", 1)

    assert isinstance(asyncio.run(main())[1], roundelay.LockLost)
    assert requests[-1] == (True, 1)


def test_forked_child_has_no_deadline_and_no_local_reads(store: Store) -> None:
    run_script(FORK)
    assert (store.deadlines, store.was_local) == ([None], False)


def test_topic_is_exchanged_once_per_grant_and_run(store: Store) -> None:
    with roundelay.lock("a"):
        assert [store.local_reads(), store.local_reads()] == [1, 2]
        roundelay.values("state")
        assert not store.was_local
        roundelay.set("written", "v1")
        assert store.local_reads("written") == 2

        with roundelay.lock("b"):
            assert store.local_reads() == 1
        store.run += 1
        assert store.local_reads() == 1


def test_exchange_that_began_before_a_grant_does_not_count(store: Store) -> None:
    with roundelay.lock("a"):
        store.faults.append(lambda *_: roundelay.acquire("b", ttl=60))
        assert store.local_reads() == 0


@pytest.mark.parametrize("options", [{"shared": True}, {"permits": 2}])
def test_reads_are_exchanged_beside_other_holders(store: Store, options: Fields) -> None:
    with roundelay.lock("a"), roundelay.lock("b", **options):
        assert store.local_reads() == 0


@pytest.mark.usefixtures("_inherited")
def test_reads_are_exchanged_under_an_inherited_lock(store: Store) -> None:
    with roundelay.lock("a"):
        assert store.local_reads() == 0


def test_loss_ends_local_reads(store: Store, stack: ExitStack) -> None:
    with roundelay.lock("a"):
        inner = stack.enter_context(roundelay.lock("b", on_lost=print))
        roundelay.get("state")
        store.lose(inner)
        assert store.local_reads() == 0

        with pytest.raises(roundelay.LockLost):
            stack.close()
        assert store.local_reads() == 1


def test_table_of_exchanges_is_bounded(store: Store, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_held, "EXCHANGES_MAX", 2)
    with roundelay.lock("a"):
        assert [store.local_reads(topic) for topic in "abca"] == [1, 1, 0, 2]


@pytest.mark.parametrize("call", [roundelay.get, roundelay.remove])
def test_holder_waits_for_an_absent_agent(store: Store, fake: FakeAgent, call: Callable[..., object]) -> None:
    with roundelay.lock("a"):
        answers = iter([disconnect, disconnect])
        fake.methods["Status"] = lambda *call: next(answers, fake.status)(*call)
        store.faults += [disconnect, disconnect]
        call("state")


def test_second_read_needs_no_other_member() -> None:
    with group(2) as (other, own), roundelay.lock("state", ttl=600, agent=own.address):
        roundelay.set("state", "v1", agent=own.address)
        other.send_signal(signal.SIGSTOP)
        os.waitpid(other.pid, os.WUNTRACED)

        assert roundelay.get("state", agent=own.address).text == "v1"
        other.send_signal(signal.SIGCONT)


def test_next_holder_reads_what_a_broken_one_saves(
    local: Machine, remote: str, topic: str, stack: ExitStack
) -> None:
    lock = stack.enter_context(roundelay.lock(topic, ttl=600, on_lost=print))
    roundelay.break_lock(topic, agent=remote)
    wait_until(lambda: not lock.held)
    roundelay.set(topic, "saved")
    with pytest.raises(roundelay.LockLost):
        stack.close()

    with roundelay.lock(topic, agent=remote):
        assert roundelay.get(topic, agent=remote).text == "saved"


@pytest.mark.usefixtures("other")
def test_agent_refuses_the_late_write_of_a_command(topic: str) -> None:
    command = [PROGRAM, "lock", topic, "--", sys.executable, "-c", LATE_COMMAND]
    assert run(*command, PYTHONPATH=str(ROOT / "python/src")) == "lost None\n"
