"""Decides which thread runs a task: that of its caller, or one of the few that all tasks share."""

import logging
import os
import sys
import threading
import time
from collections import defaultdict, deque
from contextvars import ContextVar
from typing import Any

from . import threads
from .loop import Loop, Task
from .steps import Steps, T

#: Seconds for which a thread and its connections wait for the next task.
IDLE_MAX = 0.5
#: The most blocking calls that have a loop each. Further ones share a thread and a connection.
INLINE_MAX = 8

_shared_call: ContextVar["SharedCall[Any]"] = ContextVar("shared_call")
_log = logging.getLogger("roundelay")


class Worker:
    """A loop with a thread, which exists only while there are tasks."""

    def __init__(self, name: str) -> None:
        self._name = name
        self.loop = Loop(has_own_thread=True)
        #: Held by the thread. Nobody ever waits for it.
        self._running = threads.allocate_lock()
        self._thread: int | None = None

    def is_awaitable(self) -> bool:
        """Whether tasks continue while the caller waits. A finalizer may run in any thread, or after all."""
        is_own = self.loop.process == os.getpid()
        return is_own and not sys.is_finalizing() and self._thread != threading.get_native_id()

    def check_awaitable(self) -> None:
        if not self.is_awaitable():
            raise RuntimeError(
                f"the thread for {self._name} cannot run during this finalizer or log handler; "
                "make the call elsewhere"
            )

    def start(self, task: Task[Any]) -> None:
        """Starts a task of this loop, or cancels it if that fails."""
        self.check_awaitable()
        try:
            task.wake()
            if not self._running.locked():
                threads.start(self._name, self._serve)
        except BaseException:
            task.cancel()
            raise

    def submit(self, steps: Steps[T]) -> Task[T]:
        task = Task(self.loop, steps)
        self.start(task)
        return task

    def _serve(self) -> None:
        # A task that arrives while this thread is ending starts no other one, hence the repeated check.
        while self.loop.ready and self._running.acquire(blocking=False):
            try:
                self._thread = threading.get_native_id()
                self._run_until_idle()
            finally:
                self._thread = None
                self._running.release()

    def _run_until_idle(self) -> None:
        while True:
            while self.loop.tasks or self.loop.ready:
                self.loop.turn()

            end = time.monotonic() + IDLE_MAX
            while not self.loop.tasks:
                if (left := end - time.monotonic()) <= 0:
                    return self.loop.disconnect()
                self.loop.turn(left)


class SharedCall(Task[T]):
    """A call in the shared thread. That thread must not log, because a log handler may wait for it."""

    def __init__(self, steps: Steps[T]) -> None:
        shared = worker("calls")
        super().__init__(shared.loop, steps)
        self.warnings: deque[str] = deque()
        self._context.run(_shared_call.set, self)
        shared.start(self)

    def has_news(self) -> bool:
        return self.is_done() or bool(self.warnings)

    def poll(self) -> bool:
        """Logs the warnings, and returns whether the result is ready."""
        is_done = self.is_done()
        while self.warnings:
            _log.warning(self.warnings.popleft())
        return is_done


class _Process:
    """The loops of one process. The operations of its collections are atomic."""

    def __init__(self) -> None:
        self.workers: dict[str, Worker] = {}
        self.idle: list[Loop] = []
        self.inline: set[object] = set()


#: The key is the id of the process, because a fork in C runs no hooks of Python.
_processes: defaultdict[int, _Process] = defaultdict(_Process)
os.register_at_fork(after_in_child=_processes.clear)


def worker(name: str) -> Worker:
    """Returns the worker for one kind of tasks. Busy streams or a slow disk thus cannot delay a lock."""
    workers = _processes[os.getpid()].workers
    return workers.get(name) or workers.setdefault(name, Worker(name))


def run(steps: Steps[T]) -> T:
    """Blocks until the steps are done."""
    process = _processes[os.getpid()]
    if len(process.inline) >= INLINE_MAX and worker("calls").is_awaitable():
        return _await(SharedCall(steps))

    try:
        process.inline.add(steps)
        return _run_inline(steps, process.idle)
    finally:
        process.inline.discard(steps)


def warn(warning: str) -> None:
    """Logs a warning of the running call in the thread of its caller."""
    if call := _shared_call.get(None):
        call.warnings.append(warning)
        call.notify()
    else:
        _log.warning(warning)


def _await(call: SharedCall[T]) -> T:
    try:
        while not call.poll():
            call.block(call.has_news)
        return call.result()
    finally:
        call.cancel()


def _run_inline(steps: Steps[T], idle: list[Loop]) -> T:
    try:
        loop = idle.pop()
    except IndexError:
        loop = Loop(has_own_thread=False)

    try:
        # An idle connection may have unread frames, behind which the next turn finds its end.
        loop.turn(0)

        task = Task(loop, steps)
        task.wake()
        while not task.is_done() or loop.tasks:
            loop.turn()
    except BaseException:
        # An exception from a signal handler may have left the loop in any state.
        loop.close()
        steps.close()
        raise

    idle.append(loop)
    return task.result()
