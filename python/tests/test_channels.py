"""Locks use the connections, checks and threads of earlier ones."""

import os
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from queue import SimpleQueue

import grpc
import pytest

import roundelay
from fakes import FakeAgent
from processes import ROOT, run_script, wait_until
from roundelay import _api, _channels, _lock, _threads

#: Ends with the lock, while a child that was forked during or after an earlier lock goes on.
DIES_BESIDE_A_CHILD = """
import os, signal, sys, roundelay
roundelay._channels.IDLE_MAX = 600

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
    os.kill(os.getpid(), signal.SIGKILL)
"""

#: Prints how many threads run three tasks in turn, and then starts a task in a child.
REUSES_THREADS = """
import os, queue, threading, time
from roundelay import _threads
_threads.IDLE_MAX = 600

def thread_of_task():
    threads = queue.SimpleQueue()
    _threads.start(lambda: threads.put(threading.current_thread()))
    while not _threads._idle[os.getpid()]:
        time.sleep(0.01)
    return threads.get()

print(len({thread_of_task() for _ in range(3)}))
if os.fork() == 0:
    print(thread_of_task().is_alive())
    os._exit(0)
os.wait()
"""


@pytest.fixture
def opened(other: str, monkeypatch: pytest.MonkeyPatch) -> list[grpc.Channel]:
    """The channels that the test opens."""
    channels = []
    connect = _api.connect
    monkeypatch.setattr(_channels, "_pool", _channels._Pool())
    monkeypatch.setattr(_api, "connect", lambda *it: channels.append(connect(*it)) or channels[-1])
    return channels


def test_only_nested_locks_need_another_connection(
    topic: str, opened: list[grpc.Channel], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_channels, "IDLE_MAX", 600)

    for _ in range(20):
        with roundelay.lock(topic), roundelay.lock(f"{topic}/inner"):
            pass
    assert len(opened) == 2


def test_idle_connection_is_closed(topic: str, opened: list[grpc.Channel]) -> None:
    def is_closed() -> bool:
        try:
            _api.call(opened[0], "Status", {}, 30)
        except (ValueError, grpc.RpcError):
            return True
        return False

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


@pytest.mark.parametrize("moment", ["during", "after"])
def test_child_keeps_no_later_lock_of_its_parent(other: str, topic: str, moment: str) -> None:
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
        monkeypatch.setattr(_lock, "_now", lambda: moment)
        fake.methods["Status"] = lambda *_: {"clock_ns": int(clock * 1e9)}
        with roundelay.lock("a", **options):
            pass

    fake.methods |= {"Lock": grant, "Unlock": lambda *_: {}}
    monkeypatch.setattr(_channels, "_pool", _channels._Pool())
    monkeypatch.setattr(_channels, "IDLE_MAX", 600)
    monkeypatch.setattr(_lock, "RELEASE_TIMEOUT", 600)

    # The clock jumps to 101 as after a suspend, during which no timer has closed the connection.
    for moment, options in [(101, {}), (100, {"ttl": 60}), (100, {"every": 60})]:
        lock_at(100, clock=100)
        lock_at(100.01, clock=7)
        with pytest.raises(roundelay.Refused, match="another clock"):
            lock_at(moment, clock=7, **options)


def test_threads_are_reused_only_in_their_process() -> None:
    assert run_script(REUSES_THREADS).split() == ["1", "True"]


def test_tasks_run_at_once_while_idle_threads_end(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_threads, "IDLE_MAX", 0.0001)
    barrier = threading.Barrier(3)
    arrivals: SimpleQueue[int] = SimpleQueue()

    for _ in range(100):
        for _ in range(3):
            _threads.start(lambda: arrivals.put(barrier.wait()))
        assert {arrivals.get() for _ in range(3)} == {0, 1, 2}
