"""The client in a forked process and under gevent or eventlet. Each test runs a program of its own."""

import pytest

from processes import run_script

pytestmark = pytest.mark.usefixtures("other")

FORK = """
import asyncio, os, sys, roundelay
from roundelay import aio

def fork_and_check():
    if os.fork() == 0:
        sys.exit()
    assert os.wait()[1] == 0

    try:
        with roundelay.lock(sys.argv[1], timeout=0.3):
            print("free")
    except roundelay.LockBusy:
        print("busy")

async def main():
    try:
        async with aio.lock(sys.argv[1], ttl=600):
            fork_and_check()
    except SystemExit:
        # A child that closed the event loop would break that of its parent, too.
        os._exit(0)

with roundelay.lock(sys.argv[1], every=600):
    fork_and_check()
asyncio.run(main())
fork_and_check()
"""

FORK_IN_A_STREAM = """
import os, sys, roundelay
topic = sys.argv[1]

with roundelay.subscribe(topic, name="app") as rumors:
    roundelay.publish(topic, "one")
    next(rumors)
    parent_ends, parent_runs = os.pipe()
    child_began, began = os.pipe()
    if os.fork() == 0:
        os.close(parent_runs)
        try:
            next(rumors)
        except RuntimeError as error:
            print(error)
        os.write(began, b"!")
        os.read(parent_ends, 1)
        sys.exit()

    os.read(child_began, 1)
    roundelay.publish(topic, "two")
    print(next(rumors).text)
    rumors.close()

with roundelay.subscribe(topic, name="app") as rumors:
    print(next(rumors).text)
"""

GEVENT = """
from gevent import monkey
monkey.patch_all()
import sys, time, gevent, roundelay
name = sys.argv[1]

def work(number):
    with roundelay.lock(name, timeout=50):
        roundelay.publish(name, str(number))

def lose():
    try:
        with roundelay.lock(name):
            gevent.spawn(roundelay.break_lock, name)
            time.sleep(600)
    except roundelay.LockLost:
        print("lost")

with roundelay.subscribe(name, name="app") as rumors:
    # They are more than the calls that get a connection each.
    gevent.joinall([gevent.spawn(work, number) for number in range(15)], raise_error=True)
    print(sum(int(next(rumors).text) for _ in range(15)))

lose()
gevent.spawn(lose).get()
"""

GREENLET_PER_MESSAGE = """
from gevent import monkey
monkey.patch_all()
import logging, sys, gevent, roundelay
logging.basicConfig(stream=sys.stdout)

with roundelay.subscribe(sys.argv[1], name="app") as rumors:
    roundelay.publish(sys.argv[1], "one")
    gevent.spawn(next, rumors).get()
    gevent.idle()
"""

EVENTLET = """
import eventlet
eventlet.monkey_patch()
import sys, roundelay

roundelay.set(sys.argv[1], "value")
print(roundelay.get(sys.argv[1]).text)
try:
    with roundelay.lock(sys.argv[1]):
        pass
except RuntimeError as error:
    print(error)
"""


def test_child_does_not_release_the_lock_of_its_parent(topic: str) -> None:
    assert run_script(FORK, topic).split() == ["busy", "busy", "free"]


def test_child_leaves_the_stream_to_its_parent(topic: str) -> None:
    refusal, *texts = run_script(FORK_IN_A_STREAM, topic).splitlines()
    assert "belongs to the parent process" in refusal
    assert texts == ["two", "two"]


def test_greenlets_use_locks_and_streams(topic: str) -> None:
    assert run_script(GEVENT, topic).split() == ["105", "lost", "lost"]


def test_greenlet_that_ends_with_its_message_is_reported(topic: str) -> None:
    assert "cannot save its progress" in run_script(GREENLET_PER_MESSAGE, topic)


def test_eventlet_makes_calls_and_is_refused_a_lock(topic: str) -> None:
    value, refusal = run_script(EVENTLET, topic).splitlines()
    assert value == "value"
    assert "under eventlet" in refusal
