"""Locks use the connections, checks and threads of earlier ones."""

import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterator

import grpc
import pytest

import roundelay
from fakes import FakeAgent
from processes import ROOT, wait_until
from roundelay import _api, _calls, _lock, _lock_call
from roundelay._io import runners, sockets
from roundelay._io.steps import Steps
from roundelay._session import Session

#: Dies with the lock, while a child that was forked under it, or during or after an earlier lock goes on.
DIES_BESIDE_A_CHILD = """
import os, signal, sys, roundelay
roundelay._io.runners.IDLE_MAX = 600

def fork():
    if os.fork() == 0:
        sys.stdin.read()
        os._exit(0)

with roundelay.lock("earlier"):
    if sys.argv[2] == "during":
        fork()
if sys.argv[2] == "after":
    fork()

with roundelay.lock(sys.argv[1]):
    if sys.argv[2] == "under":
        fork()
    os.kill(os.getpid(), signal.SIGKILL)
"""


@pytest.fixture
def opened(other: str, monkeypatch: pytest.MonkeyPatch) -> list[sockets.Socket]:
    """The sockets that the test opens."""
    opened = []
    connect = sockets.connect
    runners._processes.clear()
    monkeypatch.setattr(sockets, "connect", lambda target: opened.append(connect(target)) or opened[-1])
    return opened


def test_only_nested_locks_need_another_connection(
    topic: str, opened: list[sockets.Socket], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(runners, "IDLE_MAX", 5)
    monkeypatch.setattr(_calls, "ADVICE_AFTER", 600)

    for _ in range(20):
        with roundelay.lock(topic), roundelay.lock(f"{topic}/inner"):
            pass
    assert len(opened) == 2


def test_idle_connection_is_closed(topic: str, opened: list[sockets.Socket]) -> None:
    def is_closed() -> bool:
        return opened[0].fileno() < 0

    with roundelay.lock(topic):
        assert not is_closed()
    wait_until(is_closed)


@pytest.mark.usefixtures("other")
def test_second_exit_leaves_the_next_lock_alone(topic: str) -> None:
    first = roundelay.lock(topic)
    with first:
        pass

    with roundelay.lock(topic) as second:
        first.__exit__(None, None, None)
        with pytest.raises(roundelay.LockBusy), roundelay.lock(topic, timeout=0.3):
            pass
        second.check()


@pytest.mark.parametrize("moment", ["during", "after", "under"])
def test_child_keeps_no_lock_of_its_parent(other: str, topic: str, moment: str) -> None:
    command = [sys.executable, "-c", DIES_BESIDE_A_CHILD, topic, moment]
    env = os.environ | {"PYTHONPATH": str(ROOT / "python/src")}

    # The child ends when its input is closed.
    with subprocess.Popen(command, stdin=subprocess.PIPE, env=env) as parent:
        assert parent.wait() == -signal.SIGKILL
        with roundelay.lock(topic, timeout=15, agent=other) as lock:
            assert lock.held


def test_check_of_the_agent_serves_plain_locks_for_a_moment(
    fake: FakeAgent, monkeypatch: pytest.MonkeyPatch
) -> None:
    def grant(_request: object, context: grpc.ServicerContext) -> Iterator[object]:
        yield {"granted": {"deadline_ns": 10**18}}
        wait_until(lambda: not context.is_active())

    def lock_at(moment: float, clock: float, **options: float) -> None:
        monkeypatch.setattr(_lock, "now", lambda: moment)
        fake.methods["Status"] = lambda *_: {"clock_ns": int(clock * 1e9)}
        with roundelay.lock("a", **options):
            pass

    fake.methods |= {"Lock": grant, "Unlock": lambda *_: {}}
    monkeypatch.setattr(runners, "IDLE_MAX", 5)
    monkeypatch.setattr(_lock_call, "RELEASE_TIMEOUT", 600)

    # The clock jumps to 101 as after a suspend, during which no timer has closed the connection.
    for moment, options in [(101, {}), (100, {"ttl": 60}), (100, {"every": 60})]:
        lock_at(100, clock=100)
        lock_at(100.01, clock=7)
        with pytest.raises(roundelay.Refused, match="another clock"):
            lock_at(moment, clock=7, **options)


def test_task_runs_even_if_its_thread_is_just_ending(monkeypatch: pytest.MonkeyPatch) -> None:
    def pause() -> Steps[None]:
        yield 0

    monkeypatch.setattr(runners, "IDLE_MAX", 0)
    worker = runners.Worker("test")

    for number in range(300):
        task = worker.submit(pause())
        assert task.block(task.is_done, 60)
        time.sleep(number / 1e6)


def test_block_does_not_begin_with_a_lost_lock(
    other: str, topic: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def poll_late(session: Session) -> roundelay.Lock | None:
        if lock := poll(session):
            roundelay.break_lock(topic, agent=other)
            wait_until(lambda: not lock.held)
        return lock

    poll = Session.poll
    monkeypatch.setattr(Session, "poll", poll_late)
    with pytest.raises(roundelay.LockLost), roundelay.lock(topic, on_lost=print):
        pytest.fail("the block has begun")


def test_resumed_lock_keeps_its_time_to_stop(fake: FakeAgent) -> None:
    def grant(request: _api.Proto, context: grpc.ServicerContext) -> Iterator[object]:
        yield {"held": {"hold": "id"}}
        if request.resume:
            # This grant has no lease, and leaves less than a fifth of the first one.
            has_begun.wait()
            yield {"granted": {"deadline_ns": int((_lock.now() + 600) * 1e9)}}
            wait_until(lambda: not context.is_active())
        else:
            yield {"granted": {"deadline_ns": 10**18, "lease_ms": 3_600_000}}

    def work() -> None:
        has_begun.set()
        time.sleep(60)

    has_begun = threading.Event()
    fake.methods["Lock"] = grant
    with pytest.raises(roundelay.LockLost, match="renew it in time"), roundelay.lock("a"):
        work()
