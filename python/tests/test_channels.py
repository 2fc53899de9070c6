"""Locks use the connections of earlier ones."""

import os
import signal
import subprocess
import sys

import grpc
import pytest

import roundelay
from processes import ROOT, wait_until
from roundelay import _api, _channels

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
