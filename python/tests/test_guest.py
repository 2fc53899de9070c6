"""The client never hangs its program: not in a signal handler, around a fork, or at exit."""

import os
import random
import sys
import time

import pytest

import roundelay
from processes import ROOT, Process, run_script

pytestmark = pytest.mark.usefixtures("other")

#: `FORKS=5000 STOPS=200` makes these tests thorough. Also pass `--timeout 1800` to pytest.
FORKS = int(os.environ.get("FORKS", 30))
STOPS = int(os.environ.get("STOPS", 3))

RUNTIMES = pytest.mark.parametrize(
    "prelude", ["", "from gevent import monkey; monkey.patch_all()"], ids=["threads", "gevent"]
)

#: Every program begins with this.
USE = """
import os, signal, sys, threading, time, roundelay
topic = sys.argv[1]

def is_in_client(frame):
    return "/src/roundelay/" in frame.f_code.co_filename

def use(name):
    name = f"{topic}/{name}"
    with roundelay.lock(name), roundelay.subscribe(name) as rumors:
        roundelay.publish(name, "used")
        return next(rumors).text
"""

SERVICE = """
def on_stop(*_):
    print(use("goodbye"))
    sys.exit(0)

signal.signal(signal.SIGTERM, on_stop)
os.write(1, b"ready\\n")
while True:
    use("work")
"""

#: Python runs a signal handler when a function begins, and when a call of C code returns.
HANDLER_EVERYWHERE = """
seen = set()

def handler(frame, event, _):
    point = (frame.f_code, frame.f_lasti)
    if event in ("call", "c_return") and is_in_client(frame) and point not in seen:
        seen.add(point)
        use("handler")

sys.setprofile(handler)
use("work")
sys.setprofile(None)
print(len(seen))
"""

#: The same functions of gevent serve all waits, so a point includes its callers.
HANDLER_IN_GEVENT = """
import traceback
seen = set()

def handler(frame, event, _):
    is_in_wait = any(name in frame.f_code.co_filename for name in ("/gevent/", "/threads.py"))
    if event in ("call", "c_return") and is_in_wait:
        point = tuple((each.f_code, each.f_lasti) for each, _ in traceback.walk_stack(frame))
        if point not in seen:
            seen.add(point)
            roundelay.publish(topic, "handler")

use("first")
sys.setprofile(handler)
use("work")
sys.setprofile(None)
print(len(seen))
"""

IMPORTS = """
before = set(sys.modules)
use("work")
print(*set(sys.modules) - before)
"""

EXITS_EVERYWHERE = """
import gc
seen = set()

def handler(frame, event, _):
    if event == "call" and is_in_client(frame) and frame.f_code not in seen:
        seen.add(frame.f_code)
        sys.exit()

# Only the streams that were closed are freed. The others need their finalizers.
gc.disable()
errors = []

while True:
    try:
        sys.setprofile(handler)
        use(len(errors))
        break
    except SystemExit as error:
        errors.append(error)
sys.setprofile(None)
print(len(seen), len(errors))
"""

EXITS_AS_A_THREAD_STARTS = """
def handler(frame, event, _):
    if event == "call" and frame.f_code.co_name == "_acquire_restore":
        sys.exit()

# The new thread then runs only once this one waits for it.
sys.setswitchinterval(60)
sys.setprofile(handler)
use("work")
print("goes on")
"""

READS_IN_A_HANDLER = """
def handler(frame, event, _):
    if event == "call" and frame.f_code.co_name == "to_rumor":
        sys.setprofile(None)
        print(rumors.get(timeout=60).text)
        if sys.argv[2] == "closes":
            rumors.__exit__(None, None, None)

for text in "ab":
    roundelay.publish(topic, text)
with roundelay.subscribe(topic, name="app", once=True) as rumors:
    sys.setprofile(handler)
    print(*(rumor.text for rumor in rumors))
"""

FORKS_WHILE_BUSY = """
def work():
    while True:
        use("thread")

threading.Thread(target=work, daemon=True).start()
for _ in range(int(sys.argv[2])):
    use("parent")
    if os.fork() == 0:
        os._exit(use("child") != "used")
    assert os.wait()[1] == 0
print("done")
"""

POOL = """
import multiprocessing
with roundelay.lock(topic) as lock, multiprocessing.get_context("fork").Pool(2) as pool:
    print(*pool.map(use, "abc"), lock.held)
"""

CHILD = """
with roundelay.lock(topic) as lock, roundelay.subscribe(topic) as rumors:
    if (child := os.fork()) == 0:
        roundelay.publish(topic, use("child"))
        os._exit(0)
    print(next(rumors).text, os.waitpid(child, 0)[1], lock.held)
"""

EXIT = """
import atexit

def unfinished():
    with roundelay.lock(topic), roundelay.subscribe(topic, name="app"):
        yield

class Late:
    def __del__(self):
        roundelay.publish(topic, "finalizer")
        self.work.close()
        try:
            use("late")
        except RuntimeError:
            roundelay.publish(topic, "refused")

late = Late()
late.work = unfinished()
next(late.work)
atexit.register(roundelay.publish, topic, "atexit")
"""

MANY_STREAMS = """
import resource
resource.setrlimit(resource.RLIMIT_NOFILE, (128, 128))

streams = [roundelay.subscribe(topic) for _ in range(880)]
streams += [roundelay.subscribe(topic, name=str(number)) for number in range(20)]
streams += [roundelay.deliveries() for _ in range(100)]
roundelay.publish(topic, "all")
roundelay.send("all")
print(sum(next(stream).text == "all" for stream in streams), threading.active_count())
"""

LOGS_BY_PUBLISHING = """
import logging

class Publisher(logging.Handler):
    def emit(self, record):
        roundelay.publish(topic, record.getMessage())

logging.basicConfig(level=logging.DEBUG, handlers=[Publisher()])
logging.debug(use("work"))
print(*(rumor.text for rumor in roundelay.subscribe(topic, once=True)))
"""

#: Each call warns, and they are more than those that run in the threads of their callers.
WARNS_IN_MANY_THREADS = """
from concurrent.futures import ThreadPoolExecutor
with ThreadPoolExecutor(12) as pool:
    calls = [pool.submit(roundelay.publish, f"{topic}/many", "a", wait=9, timeout=5) for _ in range(12)]
print(*{type(call.exception()).__name__ for call in calls})
print(*{rumor.text for rumor in roundelay.subscribe(topic, once=True)})
"""

#: A signal handler may interrupt `logging.getLogger`, which holds this mutex.
INSIDE_LOGGING = """
import logging
with logging._lock:
    logging.root.setLevel(logging.DEBUG)
    with roundelay.lock(topic) as lock:
        print(lock.held)
"""


def start(script: str, *arguments: str) -> Process:
    return Process(sys.executable, "-uc", script, *arguments, PYTHONPATH=str(ROOT / "python/src"))


@RUNTIMES
def test_service_says_goodbye_in_its_handler(prelude: str, topic: str) -> None:
    for _ in range(STOPS):
        with start(prelude + USE + SERVICE, topic) as service:
            service.wait_for("ready")
            time.sleep(random.uniform(0, 0.1))
            service.terminate()
            assert (service.wait(60), service.stdout.read()) == (0, "used\n")


def test_handler_may_interrupt_the_client_anywhere(topic: str) -> None:
    with start(USE + HANDLER_EVERYWHERE, topic) as program:
        assert int(program.stdout.read()) > 100
        assert program.wait() == 0


def test_handler_may_interrupt_any_wait_of_a_greenlet(topic: str) -> None:
    script = "from gevent import monkey; monkey.patch_all()" + USE + HANDLER_IN_GEVENT
    assert int(run_script(script, topic)) > 20


@RUNTIMES
def test_first_calls_import_nothing(prelude: str, topic: str) -> None:
    """A handler that interrupts an import finds half a module, and the import may swallow its `sys.exit`."""
    assert run_script(prelude + USE + IMPORTS, topic).split() == []


def test_exit_in_a_handler_always_reaches_the_program(topic: str) -> None:
    raised, caught = map(int, run_script(USE + EXITS_EVERYWHERE, topic).split())
    assert raised == caught > 50


def test_exit_in_a_handler_survives_the_start_of_a_thread(topic: str) -> None:
    assert run_script(USE + EXITS_AS_A_THREAD_STARTS, topic) == ""


@pytest.mark.parametrize(
    ("then", "expected"), [("returns", "a\nb\n"), ("closes", "a\n\n")], ids=["returns", "closes"]
)
def test_handler_may_read_and_close_the_interrupted_stream(topic: str, then: str, expected: str) -> None:
    assert run_script(USE + READS_IN_A_HANDLER, topic, then) == expected


def test_parent_and_child_go_on_after_a_fork(topic: str) -> None:
    with start(USE + FORKS_WHILE_BUSY, topic, str(FORKS)) as program:
        program.wait_for("done")


def test_workers_of_multiprocessing_use_the_client(topic: str) -> None:
    assert run_script(USE + POOL, topic) == "used used used True\n"


@RUNTIMES
def test_child_leaves_the_connections_to_its_parent(prelude: str, topic: str) -> None:
    assert run_script(prelude + USE + CHILD, topic) == "used 0 True\n"


@RUNTIMES
def test_calls_at_exit_work_or_fail(prelude: str, topic: str) -> None:
    run_script(prelude + USE + EXIT, topic)

    with roundelay.lock(topic, timeout=15), roundelay.subscribe(topic, once=True) as rumors:
        assert [rumor.text for rumor in rumors] == ["atexit", "finalizer", "refused"]


def test_thousand_streams_share_threads_and_sockets(topic: str) -> None:
    with start(USE + MANY_STREAMS, topic) as program:
        received, threads = map(int, program.stdout.read().split())
        assert program.wait() == 0
    assert received == 1000
    assert threads <= 6


def test_log_handler_may_publish(topic: str) -> None:
    assert run_script(USE + LOGS_BY_PUBLISHING, topic) == "used\n"


def test_log_handler_may_publish_the_warnings_of_many_calls(topic: str) -> None:
    _, errors, logged = run_script(USE + LOGS_BY_PUBLISHING + WARNS_IN_MANY_THREADS, topic).splitlines()
    assert errors == "TooFewNodes"
    assert "it needs 9 agents" in logged


def test_lock_needs_no_mutex_of_logging(topic: str) -> None:
    assert run_script(USE + INSIDE_LOGGING, topic) == "True\n"
