"""The threads of locks. Starting one takes about as long as a call, so locks in quick succession reuse them.

Unlike in a `ThreadPoolExecutor`, no task waits for another one, and no thread keeps the process from exiting.
"""

import os
import threading
from collections import defaultdict
from collections.abc import Callable
from contextlib import suppress
from queue import Empty, SimpleQueue
from typing import TypeAlias

from . import _gevent

#: Seconds for which a thread waits for its next task.
IDLE_MAX = 0.025

_Inbox: TypeAlias = "SimpleQueue[Callable[[], object]]"

#: The inboxes of idle threads, by process, because a forked child has none of these threads. The operations
#: of a list are atomic, so each inbox is removed once: by `start`, or by its thread.
_idle: defaultdict[int, list[_Inbox]] = defaultdict(list)


def start(task: Callable[[], object]) -> None:
    """Runs a task in a thread that does nothing else meanwhile."""
    try:
        _idle[os.getpid()].pop().put(task)
    except IndexError:
        threading.Thread(target=_serve, args=[task], name="roundelay lock", daemon=True).start()


def _serve(task: Callable[[], object] | None) -> None:
    while task:
        task()
        # A greenlet is cheap, and belongs to the event loop of one thread.
        task = None if _gevent.is_patched() else _await_task()


def _await_task() -> Callable[[], object] | None:
    inbox: _Inbox = SimpleQueue()
    idle = _idle[os.getpid()]
    idle.append(inbox)

    with suppress(Empty):
        return inbox.get(timeout=IDLE_MAX)

    try:
        idle.remove(inbox)
    except ValueError:
        # `start` has just chosen this thread.
        return inbox.get()
    return None
