"""The bells of this process, and the threads and event loops that listen to them."""

import asyncio
import itertools
import os
import sys
import threading
from collections.abc import Callable
from contextvars import Context
from typing import Any
from weakref import WeakKeyDictionary

from .. import _native
from . import threads

#: Seconds for which a thread waits for the next task.
IDLE_MAX = 0.5

#: Tells the watchers of a bell or a task apart.
tokens = itertools.count()


class Dispatcher:
    """Shares a bell among many tasks, and calls a function whenever one of them has news."""

    def __init__(self) -> None:
        self._bell = _native.Bell()
        self._callbacks: dict[int, Callable[[], object]] = {}

    def watch(
        self,
        task: "_native.Task[Any]",
        token: int,
        callback: Callable[[], object],
        is_in_background: bool = False,
    ) -> None:
        """In the background, only the end of the task counts, and the lines that nobody takes."""
        self._callbacks[token] = callback
        task.watch(self._bell, token, is_in_background)

    def unwatch(self, task: "_native.Task[Any]", token: int) -> None:
        self._callbacks.pop(token, None)
        task.unwatch(token)

    def _dispatch(self) -> None:
        for token in self._bell.take():
            if callback := self._callbacks.get(token):
                callback()


class LoopDispatcher(Dispatcher):
    """Runs its functions in an event loop. It does not keep the loop alive."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        super().__init__()
        # The loop would keep the context of whichever task comes first.
        Context().run(loop.add_reader, self._bell.fileno(), self._dispatch)

    def _dispatch(self) -> None:
        try:
            super()._dispatch()
        except (KeyboardInterrupt, SystemExit):
            # The program may run the loop again, and the remaining tokens are gone.
            for callback in self._callbacks.copy().values():
                asyncio.get_running_loop().call_soon(callback)
            raise


class ThreadDispatcher(Dispatcher):
    """Runs its functions in a thread, which exists only while it watches tasks."""

    def __init__(self, name: str) -> None:
        super().__init__()
        self._name = name
        #: Held by the thread. Nobody ever waits for it.
        self._running = threads.allocate_lock()
        self._thread: int | None = None

    def is_own_thread(self) -> bool:
        """A finalizer may run in any thread."""
        return self._thread == threading.get_native_id()

    def start(self) -> None:
        """Makes sure that the thread runs. Raises `RuntimeError` if it cannot."""
        if not self._running.locked() or sys.is_finalizing():
            threads.start(self._name, self._serve)

    def watch(
        self,
        task: "_native.Task[Any]",
        token: int,
        callback: Callable[[], object],
        is_in_background: bool = False,
    ) -> None:
        super().watch(task, token, callback, is_in_background)
        self.start()

    def _serve(self) -> None:
        poller = threads.Poller(self._bell.fileno())

        while self._running.acquire(blocking=False):
            try:
                self._thread = threading.get_native_id()
                while poller.poll(IDLE_MAX) or self._callbacks:
                    self._dispatch()
            finally:
                self._thread = None
                self._running.release()

            # A task that arrives while this thread is ending starts no other one.
            if not self._callbacks:
                return


class Process:
    """The bells of one process. The operations of its collections are atomic."""

    def __init__(self) -> None:
        #: The bells for blocking calls that are not in use, and the number of all.
        self.idle: list[tuple[_native.Bell, threads.Poller]] = []
        self.bells = 0
        self._threads: dict[str, ThreadDispatcher] = {}
        self._loops: WeakKeyDictionary[asyncio.AbstractEventLoop, LoopDispatcher] = WeakKeyDictionary()

    def thread(self, name: str) -> ThreadDispatcher:
        """Each kind of task has its own thread, so that a slow log handler cannot delay a lost lock."""
        return self._threads.get(name) or self._threads.setdefault(name, ThreadDispatcher(name))

    def loop(self, loop: asyncio.AbstractEventLoop) -> LoopDispatcher:
        if dispatcher := self._loops.get(loop):
            return dispatcher

        # The descriptors of a closed loop should not wait for the garbage collector.
        for reference in self._loops.keyrefs():
            if (other := reference()) and other.is_closed():
                self._loops.pop(other, None)
        return self._loops.setdefault(loop, LoopDispatcher(loop))


#: The key differs after each fork, even after one in C, which runs no hooks of Python.
_processes: dict[int, Process] = {}


def this_process() -> Process:
    generation = _native.generation()
    return _processes.get(generation) or _processes.setdefault(generation, Process())


os.register_at_fork(before=_native.end_idle_thread)
