"""Calls share their connections and their thread, and a forked child gets none of them."""

import os
import pickle
import signal
import subprocess
import sys

import grpc
import pytest

import roundelay
from api import Proto
from fakes import FakeAgent
from processes import ROOT, run_script, wait_until
from roundelay._session import Session

#: Dies with the lock, while a child that was forked under it, or during or after an earlier lock goes on.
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
    if sys.argv[2] == "under":
        fork()
    os.kill(os.getpid(), signal.SIGKILL)
"""


REQUESTS_AROUND_A_FORK = """
import contextlib, os, roundelay

def request():
    with contextlib.suppress(roundelay.LockBusy), roundelay.lock("a"):
        pass

request()
child = os.fork()
request()
if child:
    os.wait()
"""

#: Prints the numbers of threads and connections: during a series of locks, when idle, and in a fork.
RESOURCES = """
import os, sys, time, warnings, roundelay
warnings.simplefilter("error")

def resources():
    files = [os.path.realpath(f"/proc/self/fd/{name}") for name in os.listdir("/proc/self/fd")]
    links = {file.rpartition("[")[2][:-1] for file in files}
    connections = [line for line in open("/proc/net/tcp").read().splitlines() if line.split()[9] in links]
    return len(os.listdir("/proc/self/task")), len(connections)

for _ in range(20):
    with roundelay.lock(sys.argv[1]), roundelay.lock(sys.argv[1] + "/inner"):
        roundelay.publish(sys.argv[1], "text")
        during = resources()
print(*during)

while resources() != (1, 0):
    time.sleep(0.05)

roundelay.publish(sys.argv[1], "text")
if os.fork() == 0:
    os._exit(0)
print(resources()[1])
"""

SHORT_PROGRAM = """
import os, sys, threading, roundelay

def work():
    while True:
        with roundelay.subscribe(sys.argv[1], last=1) as messages:
            next(messages)
        roundelay.members()

threading.Thread(target=work, daemon=True).start()
roundelay.publish(sys.argv[1], "last words")
"""


@pytest.mark.usefixtures("other")
def test_calls_share_their_resources_and_give_them_back(topic: str) -> None:
    assert run_script(RESOURCES, topic).splitlines() == ["3 2", "0"]


@pytest.mark.usefixtures("other")
def test_program_may_exit_right_after_a_call(topic: str) -> None:
    """`EXITS=1000` makes this thorough."""
    for _ in range(int(os.environ.get("EXITS", 10))):
        assert run_script(SHORT_PROGRAM, topic) == ""


def test_parent_and_child_name_their_requests_differently(fake: FakeAgent) -> None:
    def refuse_lock(request: Proto, context: grpc.ServicerContext) -> None:
        ids.append(request.request_id)
        context.set_trailing_metadata([("roundelay-outcome", "refused")])
        context.abort(grpc.StatusCode.DEADLINE_EXCEEDED, "busy")

    ids = []
    fake.methods["Lock"] = refuse_lock
    run_script(REQUESTS_AROUND_A_FORK)
    assert len(set(ids)) == 3


@pytest.mark.usefixtures("other")
def test_copy_of_a_lock_knows_its_deadline(topic: str) -> None:
    with roundelay.lock(topic, ttl=6, grace=1) as lock:
        copied = pickle.loads(pickle.dumps(lock))
        assert (copied.fence, copied.held) == (lock.fence, True)

        wait_until(lambda: not copied.held)
        lock.check()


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
