"""Locks use the connections of earlier ones."""

import os
import signal
import subprocess
import sys

import pytest

import roundelay
from processes import ROOT, Machine, run_script
from roundelay import _api, _channels

#: Ends with the lock, while a child that was forked during or after an earlier lock goes on.
DIES_BESIDE_A_CHILD = """
import os, signal, sys, roundelay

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

LOCKS_IN_A_CHILD = """
import os, sys, roundelay

with roundelay.lock(sys.argv[1]):
    pass
if os.fork() == 0:
    with roundelay.lock(sys.argv[1], timeout=20):
        os._exit(0)
print(os.wait()[1])
"""


@pytest.mark.usefixtures("other")
def test_only_nested_locks_need_another_connection(topic: str, monkeypatch: pytest.MonkeyPatch) -> None:
    opened = []
    connect = _api.connect
    monkeypatch.setattr(_api, "connect", lambda *arguments: opened.append(1) or connect(*arguments))
    _channels._close_oldest(keep=0)

    for _ in range(20):
        with roundelay.lock(topic), roundelay.lock(f"{topic}/inner"):
            pass
    assert len(opened) == 2


def test_lock_finds_an_agent_that_has_restarted(local: Machine, topic: str) -> None:
    with roundelay.lock(topic) as first:
        pass
    local.stop()
    local.start()

    with roundelay.lock(topic) as second:
        assert second.fence > first.fence


@pytest.mark.parametrize("moment", ["during", "after"])
def test_child_keeps_no_later_lock_of_its_parent(other: str, topic: str, moment: str) -> None:
    command = [sys.executable, "-c", DIES_BESIDE_A_CHILD, topic, moment]
    env = os.environ | {"PYTHONPATH": str(ROOT / "python/src")}

    # The child ends when its input is closed.
    with subprocess.Popen(command, stdin=subprocess.PIPE, env=env) as parent:
        assert parent.wait() == -signal.SIGKILL
        with roundelay.lock(topic, timeout=15, agent=other) as lock:
            assert lock.held


@pytest.mark.usefixtures("other")
def test_child_can_lock_after_its_parent(topic: str) -> None:
    assert run_script(LOCKS_IN_A_CHILD, topic).split() == ["0"]
