"""A holder that has lost its lock cannot change values."""

import asyncio
import json
import queue
import sys
import threading
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from contextvars import ContextVar
from itertools import count

import grpc
import pytest

import roundelay
from api import Proto, boot_ns
from fakes import FakeAgent, disconnect
from processes import PROGRAM, Machine, Process, run_script, wait_until
from roundelay import aio

HOUR = 3600 * 10**9
AGENT = 0xA1
Fields = dict[str, object]

FORK = """
import os, roundelay
written, ended = os.pipe(), os.pipe()
with roundelay.lock("a"):
    if os.fork() == 0:
        roundelay.set("state", "during the block")
        os.write(written[1], b".")
        os.read(ended[0], 1)
        roundelay.set("state", "after it")
        os._exit(0)
    os.read(written[0], 1)
os.write(ended[1], b".")
assert os.wait()[1] == 0
"""


class Store:
    """Grants each lock for an hour, and records the changes of values."""

    def __init__(self, fake: FakeAgent) -> None:
        self.events: dict[str, queue.Queue[Fields | None]] = {}
        self.requests: list[Proto] = []
        #: Each of the next calls for values runs one of these first.
        self.faults: deque[Callable[[Proto, grpc.ServicerContext], object]] = deque()
        self._fences = count(1)

        fake.methods |= {"Lock": self._grant, "Unlock": lambda *_: {}}
        fake.methods |= {"Values": self._answer, "Retain": self._write}

    def named(self) -> list[str]:
        """Returns the names and fencing tokens of the grants of each attempt."""
        assert all(it.under_lock == bool(it.grants) for it in self.requests)
        return [" ".join(f"{grant.lock}{grant.fence}" for grant in it.grants) for it in self.requests]

    def lose(self, lock: roundelay.Lock) -> None:
        self.events[lock.name].put({"lost": {"reason": "broken"}})
        wait_until(lambda: not lock.held)

    @contextmanager
    def lost(self, name: str) -> Iterator[None]:
        """Runs a block whose lock is lost."""
        with suppress(roundelay.LockLost), roundelay.lock(name, on_lost=print) as lock:
            self.lose(lock)
            yield

    def _grant(self, request: Proto, context: grpc.ServicerContext) -> Iterator[Fields]:
        events = self.events[request.lock] = queue.Queue()
        context.add_callback(lambda: events.put(None))

        deadline_ns = boot_ns() + HOUR
        yield {"granted": {"agent": AGENT, "fence": next(self._fences), "deadline_ns": deadline_ns}}
        yield from iter(events.get, None)

    def _write(self, request: Proto, context: grpc.ServicerContext) -> Fields:
        self.requests.append(request)
        return self._answer(request, context)

    def _answer(self, request: Proto, context: grpc.ServicerContext) -> Fields:
        if self.faults:
            self.faults.popleft()(request, context)
        return {}


def end(_request: Proto, context: grpc.ServicerContext, outcome: str = "refused") -> None:
    context.set_trailing_metadata([("roundelay-outcome", outcome)])
    context.abort(grpc.StatusCode.ABORTED, "the lock has ended")


def write() -> None:
    roundelay.set("state", "v1")


@pytest.fixture
def store(fake: FakeAgent) -> Store:
    return Store(fake)


def test_change_names_the_blocks_of_its_caller_or_else_all(store: Store) -> None:
    def write_in_block() -> None:
        with roundelay.lock("c"):
            write()

    with ThreadPoolExecutor() as threads, roundelay.lock("a"), roundelay.lock("b"):
        roundelay.remove("state", local=True)
        asyncio.run(aio.set("state", "v1"))
        threads.submit(write).result()
        threads.submit(write_in_block).result()
    write()

    assert store.named() == ["a1 b2", "a1 b2", "a1 b2", "c3", ""]
    assert store.requests[0].grants[0].agent == AGENT


def test_lost_lock_counts_until_its_block_ends_or_it_is_granted_anew(store: Store) -> None:
    with store.lost("a"):
        write()
        with roundelay.lock("a"):
            write()
        write()
    write()

    assert store.named() == ["a1", "a2", "a1", ""]


@pytest.mark.parametrize("is_lost", [True, False])
def test_thread_that_outlives_its_block_is_bound_only_by_a_loss(store: Store, is_lost: bool) -> None:
    has_ended = threading.Event()
    thread = threading.Thread(target=lambda: has_ended.wait() and write())

    with ThreadPoolExecutor(1) as pool:
        with store.lost("a") if is_lost else roundelay.lock("a"):
            thread.start()
            pool.submit(print).result()
        has_ended.set()
        thread.join()
        pool.submit(write).result()

    assert store.named() == ["a1" if is_lost else "", ""]


@pytest.mark.parametrize("is_lost", [True, False])
def test_task_that_outlives_its_block_is_bound_only_by_a_loss(store: Store, is_lost: bool) -> None:
    async def write_late(has_ended: asyncio.Event) -> None:
        await has_ended.wait()
        await aio.set("state", "v1")
        await asyncio.to_thread(write)

    async def main() -> None:
        has_ended = asyncio.Event()
        with suppress(roundelay.LockLost):
            async with aio.lock("a", on_lost=print) as lock:
                task = asyncio.create_task(write_late(has_ended))
                if is_lost:
                    await asyncio.to_thread(store.lose, lock)

        has_ended.set()
        await task
        await asyncio.to_thread(write)

    asyncio.run(main())
    assert store.named() == (["a1", "a1", ""] if is_lost else ["", "", ""])


def test_owner_can_write_after_another_thread_has_left_its_block(store: Store, stack: ExitStack) -> None:
    stack.enter_context(store.lost("a"))
    with ThreadPoolExecutor() as threads:
        threads.submit(stack.close).result()

    write()
    assert store.named() == [""]


def test_forked_child_names_a_block_until_it_is_released(store: Store) -> None:
    run_script(FORK)
    assert store.named() == ["a1", ""]


def test_change_names_the_inherited_grants(store: Store, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("ROUNDELAY_GRANTS", f"{AGENT:016x} 8 a\n{AGENT:016x} 9 b c")
    write()
    monkeypatch.setenv("ROUNDELAY_LOCK", "b c")
    write()
    with roundelay.lock("a"):
        write()

    assert store.named() == ["", "a8 b c9", "a1 b c9"]


def test_damaged_grants_prevent_a_change(store: Store, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("ROUNDELAY_LOCK", "a")
    monkeypatch.setenv("ROUNDELAY_GRANTS", f"{AGENT:016x} 8 a\nnonsense")
    with pytest.raises(roundelay.Refused, match="ROUNDELAY_GRANTS is damaged"):
        write()

    assert store.named() == []


def test_refusal_is_final(store: Store) -> None:
    store.faults.append(end)
    with roundelay.lock("a"), pytest.raises(roundelay.LockLost, match="has ended"):
        write()
    assert store.named() == ["a1"]


@pytest.mark.parametrize("faults", [[disconnect, end], [lambda *call: end(*call, "unknown")]])
def test_change_that_may_have_been_made_stays_unknown(
    store: Store, faults: list[Callable[..., None]]
) -> None:
    store.faults += faults
    before_ns = boot_ns()
    with roundelay.lock("a"), pytest.raises(roundelay.OutcomeUnknown):
        write()

    (began_ns,) = {it.began_ns for it in store.requests}
    assert (len(store.requests), began_ns > before_ns) == (len(faults), True)


def test_orderly_end_of_a_block_does_not_fail_another_thread(store: Store) -> None:
    has_ended = threading.Event()
    store.faults.append(lambda *call: has_ended.wait() and end(*call))

    with ThreadPoolExecutor() as threads:
        with roundelay.lock("a"):
            writing = threads.submit(write)
            wait_until(lambda: store.requests)
        has_ended.set()
        writing.result()

    assert store.named() == ["a1", ""]


@pytest.mark.parametrize("call", [roundelay.get, roundelay.remove])
def test_holder_waits_for_an_absent_agent(store: Store, fake: FakeAgent, call: Callable[..., object]) -> None:
    with roundelay.lock("a"):
        answers = iter([disconnect, disconnect])
        fake.methods["Status"] = lambda *call: next(answers, fake.status)(*call)
        store.faults += [disconnect, disconnect]
        call("state")


def test_broken_holder_saves_its_state_but_cannot_overwrite_the_next_one(
    local: Machine, remote: str, topic: str, stack: ExitStack
) -> None:
    has_successor = threading.Event()
    errors = []

    def write_late() -> None:
        has_successor.wait()
        for is_local in (False, True):
            try:
                roundelay.set(topic, "late", local=is_local)
            except roundelay.Error as error:
                errors.append(type(error))

    lock = stack.enter_context(roundelay.lock(topic, ttl=600, on_lost=print))
    thread = threading.Thread(target=write_late, daemon=True)
    thread.start()

    roundelay.break_lock(topic, agent=remote)
    wait_until(lambda: not lock.held)
    roundelay.set(topic, "saved")
    with pytest.raises(roundelay.LockLost):
        stack.close()

    with roundelay.lock(topic, agent=remote):
        assert roundelay.get(topic, agent=remote).text == "saved"
        roundelay.set(topic, "next", agent=remote)
    has_successor.set()
    thread.join()

    assert (errors, roundelay.get(topic).text) == ([roundelay.LockLost] * 2, "next")
    roundelay.set(topic, "after the block")


@pytest.mark.usefixtures("other")
def test_program_cannot_write_with_the_grant_of_a_broken_command(
    topic: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    script = "import json, os, time; print(json.dumps(dict(os.environ)), flush=True); time.sleep(600)"
    with Process(PROGRAM, "lock", topic, "--", sys.executable, "-c", script) as command:
        inherited = json.loads(command.wait_for("ROUNDELAY_GRANTS"))
        for name in ("ROUNDELAY_LOCK", "ROUNDELAY_GRANTS"):
            monkeypatch.setenv(name, inherited[name])

        roundelay.set(topic, "in time")
        roundelay.break_lock(topic)
        command.wait()

    with pytest.raises(roundelay.LockLost):
        roundelay.set(topic, "late")
    assert roundelay.get(topic).text == "in time"


@pytest.mark.usefixtures("local")
def test_change_in_the_queue_does_not_overwrite_the_next_holder(topic: str) -> None:
    async def main() -> None:
        async with aio.lock(topic):
            changes = [asyncio.create_task(aio.set(topic, "first")) for _ in range(1500)]
            await asyncio.sleep(0)
        async with aio.lock(topic):
            roundelay.set(topic, "second")
        await asyncio.gather(*changes, return_exceptions=True)

    asyncio.run(main())
    assert roundelay.get(topic).text == "second"


@pytest.mark.usefixtures("local")
def test_callback_for_a_loss_runs_in_the_context_of_its_block(topic: str) -> None:
    caller = ContextVar("caller")

    async def main() -> str:
        caller.set("first call")
        await aio.members()

        caller.set("holder")
        seen = asyncio.Future()
        with suppress(roundelay.LockLost):
            async with aio.lock(topic, on_lost=lambda _: seen.set_result(caller.get(None))):
                await aio.break_lock(topic)
                await seen
        return seen.result()

    assert asyncio.run(main()) == "holder"
