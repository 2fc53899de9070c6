"""Locks, at real agents."""

import asyncio
import queue
import re
import signal
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress

import pytest

import roundelay
from api import Proto, boot_ns
from fakes import FakeAgent
from processes import PROGRAM, Agent, Machine, Process, group
from roundelay import aio


@pytest.fixture
def agent(monkeypatch: pytest.MonkeyPatch) -> Iterator[Agent]:
    """The default agent, which the test may end."""
    with group(2) as (_, agent):
        monkeypatch.setenv("ROUNDELAY_AGENT", agent.address)
        yield agent


@pytest.fixture
def leave(agent: Agent) -> Iterator[Callable[[], object]]:
    """Tells the default agent to leave, which ends its locks. The function does not wait for that."""
    with ExitStack() as stack:
        yield lambda: stack.enter_context(Process(PROGRAM, "leave", ROUNDELAY_AGENT=agent.address))


def test_lock_excludes_others_until_its_block_ends(other: str) -> None:
    with roundelay.lock("nightly") as first:
        first.check()
        with pytest.raises(roundelay.LockBusy), roundelay.lock("nightly", timeout=0, agent=other):
            pass
    assert not first.held
    with pytest.raises(KeyError), roundelay.lock("nightly", agent=other) as second:
        raise KeyError
    with roundelay.lock("nightly", timeout=0, agent=other) as third:
        assert first.fence < second.fence < third.fence


def test_readers_and_permits_hold_together(other: str) -> None:
    with roundelay.lock("list", shared=True), roundelay.lock("list", shared=True, agent=other) as reader:
        assert reader.slot is None
    with roundelay.lock("gpu", permits=2) as one, roundelay.lock("gpu", permits=2, agent=other) as two:
        assert {one.slot, two.slot} == {0, 1}


@pytest.mark.usefixtures("other")
def test_bad_requests_are_explained() -> None:
    with pytest.raises(roundelay.Refused, match="1 to 255 bytes"), roundelay.lock(""):
        pass
    with pytest.raises(ValueError, match="timeout"):
        roundelay.lock("nightly", timeout=-1)
    with pytest.raises(ValueError, match="permits"):
        roundelay.lock("nightly", permits=0)
    with pytest.raises(ValueError, match="ttl"):
        roundelay.lock("nightly", ttl=0)
    with pytest.raises(roundelay.Refused, match="note"), roundelay.lock("nightly", note="two\nlines"):
        pass


@pytest.mark.usefixtures("other")
def test_grace_moves_the_loss_forward() -> None:
    with roundelay.lock("slow", ttl=100, grace=30) as lock:
        stop_at_ns, _ = lock._status.__getnewargs__()
        assert stop_at_ns < boot_ns() + 70 * 10**9
    with pytest.raises(roundelay.Refused, match="grace"), roundelay.lock("slow", grace=30, ttl=10):
        pass


@pytest.mark.parametrize("local", ["observer"], indirect=True)
def test_agent_that_stops_waits_for_a_block_that_has_begun_to_stop(
    local: Machine, remote: str, topic: str
) -> None:
    with roundelay.lock(topic, grace=30) as lock:
        lock.begin_stop()
        local.agent.terminate()
        # Without the report, an observer would exit after half a second.
        time.sleep(1)
        roundelay.set(topic, "saved", timeout=10)

    local.agent.wait()
    with roundelay.lock(topic, timeout=10, agent=remote):
        assert roundelay.get(topic, agent=remote).text == "saved"


def test_signal_handler_may_begin_the_stop(fake: FakeAgent) -> None:
    def grant(*_: object) -> Iterator[object]:
        yield {"granted": {"ticket": 7, "deadline_ns": boot_ns() + 3600 * 10**9}}
        is_released.wait(60)

    def report(request: Proto, _context: object) -> object:
        reports.put(request.ticket)
        raise NotImplementedError

    reports = queue.Queue()
    is_released = threading.Event()
    fake.methods |= {"Lock": grant, "ReportStopping": report, "Unlock": lambda *_: is_released.set() or {}}

    with ExitStack() as stack:
        previous = signal.signal(signal.SIGUSR1, lambda *_: lock.begin_stop())
        stack.callback(signal.signal, signal.SIGUSR1, previous)

        with roundelay.lock("a") as lock:
            for _ in range(2):
                signal.raise_signal(signal.SIGUSR1)
                assert reports.get(timeout=60) == 7
            assert lock.held

        signal.raise_signal(signal.SIGUSR1)
    assert reports.empty()


def test_draining_agent_grants_nested_locks(agent: Agent) -> None:
    def lock_until_refused() -> None:
        while True:
            with roundelay.lock("unrelated", timeout=0):
                time.sleep(0.01)

    with roundelay.lock("outer"), Process(PROGRAM, "leave", "--drain=10m"), ThreadPoolExecutor() as pool:
        assert isinstance(pool.submit(lock_until_refused).exception(), roundelay.Refused)
        with roundelay.lock("inner") as inner:
            assert inner.held
    assert agent.wait() == 0


def test_loss_interrupts_a_block_that_catches_exceptions(leave: Callable[[], object]) -> None:
    def work() -> None:
        with suppress(BaseException):
            leave()
            time.sleep(600)
        while True:
            with suppress(Exception):
                time.sleep(600)

    with pytest.raises(roundelay.LockLost, match="leaving"), roundelay.lock("outer"), roundelay.lock("inner"):
        work()


def test_inner_block_cannot_hide_the_outer_loss(leave: Callable[[], object]) -> None:
    def work() -> None:
        with suppress(roundelay.LockLost), roundelay.lock("inner"):
            try:
                leave()
                time.sleep(600)
            finally:
                time.sleep(0.1)
        time.sleep(600)

    with pytest.raises(roundelay.LockLost, match="outer"), roundelay.lock("outer"):
        work()


def test_callback_replaces_the_interruption(other: str) -> None:
    losses: queue.Queue[roundelay.LockLost] = queue.Queue()
    with suppress(roundelay.LockLost), roundelay.lock("nightly", on_lost=losses.put) as lock:
        roundelay.break_lock("nightly", by="alice", agent=other)
        loss, held = losses.get(), lock.held
    assert re.match("lost the lock nightly: .*alice", str(loss))
    assert not held


def test_other_threads_learn_of_the_loss(other: str) -> None:
    def work() -> None:
        with roundelay.lock("nightly") as lock:
            roundelay.break_lock("nightly", agent=other)
            while lock.held:
                time.sleep(0.01)

    with ThreadPoolExecutor() as pool, pytest.raises(roundelay.LockLost):
        pool.submit(work).result()


def test_loss_cancels_an_async_block(leave: Callable[[], object]) -> None:
    async def work() -> None:
        async with aio.lock("outer"), aio.lock("inner"):
            leave()
            with suppress(asyncio.CancelledError):
                await asyncio.sleep(600)
            await asyncio.sleep(600)

    with pytest.raises(roundelay.LockLost):
        asyncio.run(work())


def test_cancelled_tasks_leave_nothing_behind(other: str) -> None:
    async def hold(entered: asyncio.Event) -> None:
        async with aio.lock("cancelled"):
            entered.set()
            await asyncio.sleep(600)

    async def main() -> None:
        entered = asyncio.Event()
        tasks = [asyncio.create_task(hold(entered)) for _ in range(5)]
        await entered.wait()
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)
        assert all(task.cancelled() for task in tasks)
        async with aio.lock("cancelled", agent=other) as lock:
            assert lock.held

    asyncio.run(main())
    for thread in threading.enumerate():
        if thread.name.startswith("roundelay"):
            thread.join()
