"""A small event loop. That of asyncio cannot run inside another one, as it must in a signal handler."""

import heapq
import itertools
import math
import os
import time
from collections import deque
from collections.abc import Hashable
from contextlib import suppress
from contextvars import ContextVar, copy_context
from typing import Any, Generic

from . import sockets, threads
from .connection import Connection
from .steps import BLOCK_MAX, Notifier, Steps, T, Wait, check_process
from .trust import DefaultAddress

#: The most connections that wait for their next exclusive user.
SPARE_MAX = 8
#: The most steps of tasks between two polls.
STEPS_MAX = 1024

_current: ContextVar["Loop"] = ContextVar("loop")


def current() -> "Loop":
    """Returns the loop of the running task."""
    return _current.get()


def spawn(steps: Steps[T]) -> "Task[T]":
    """Starts another task beside the running one."""
    task = Task(current(), steps)
    task.wake()
    return task


def _key(address: str) -> Hashable:
    """Keeps calls to the default address from connections to the same named one, which are unchecked."""
    return address, isinstance(address, DefaultAddress)


class Task(Notifier, Generic[T]):
    """A generator in a loop. It begins at its first `wake`. Any thread may wake, cancel or await it."""

    def __init__(self, loop: "Loop", steps: Steps[T]) -> None:
        super().__init__()
        self.loop = loop
        self._steps = steps
        self._context = copy_context()
        self._context.run(_current.set, loop)
        self._wait: Wait | None = None
        #: The end of its wait or pause.
        self.due = -math.inf
        self._is_cancelled = False
        self._is_done = False
        self._error: BaseException | None = None

    def wake(self) -> None:
        self.loop.ready.append(self)
        self.loop.wake()

    def cancel(self) -> None:
        """Closes the generator soon. It takes no further step."""
        if not self._is_done:
            self._is_cancelled = True
            self.wake()

    def is_done(self) -> bool:
        return self._is_done

    def result(self) -> T:
        """Returns or raises the outcome of a task that is done, and was not cancelled."""
        if self._error:
            raise self._error
        return self._result

    def is_runnable(self) -> bool:
        is_woken = self._is_cancelled or (self._wait and self._wait.condition())
        return not self._is_done and bool(is_woken or self.due <= time.monotonic())

    def advance(self) -> None:
        """Takes the next step. Only the loop calls this."""
        if self._wait:
            self._wait.notifier.waiters.pop(self.wake, None)
            self._wait = None

        try:
            if self._is_cancelled:
                self._context.run(self._steps.close)
            else:
                return self._await(self._context.run(next, self._steps))
        except StopIteration as done:
            self._result: T = done.value
        except BaseException as error:
            # In a thread of the application, it may come from a signal handler, whichever task it has hit.
            if not self.loop.has_own_thread:
                raise
            self._error = error

        self._is_done = True
        return self.notify()

    def _await(self, step: Wait | float) -> None:
        if not isinstance(step, Wait):
            self.due = time.monotonic() + step
            return

        self._wait = step
        self.due = step.end
        step.notifier.waiters[self.wake] = step.condition
        # Another thread may have made its change just before.
        if step.condition():
            self.wake()


class Loop:
    """Runs tasks, and owns their connections. Other threads may only use `ready` and `wake`."""

    def __init__(self, has_own_thread: bool) -> None:
        self.has_own_thread = has_own_thread
        self.process = os.getpid()
        self.ready: deque[Task[Any]] = deque()
        self.tasks: set[Task[Any]] = set()
        #: The queues of calls that are in use. A closed loop abandons its tasks, so both must end with it.
        self.queues: dict[Hashable, Any] = {}
        self._is_woken = False
        self._is_polling = False
        self._wakeups, self._waker = sockets.pair()

        #: A heap. An entry is obsolete if its task is due at another time by now.
        self._timers: list[tuple[float, int, Task[Any]]] = []
        self._numbers = itertools.count()

        self._connections: list[Connection] = []
        self._shared: dict[Hashable, Connection] = {}
        self._spare: list[Connection] = []

    def wake(self) -> None:
        self._is_woken = True
        if self._is_polling:
            try:
                self._waker.send(b"!", sockets.NO_SIGNAL)
            except OSError as error:
                # The socket is full, or closed after a fork. Only a signal handler gives no number.
                if error.errno is None:
                    raise

    def shared(self, address: str) -> Connection:
        """Returns the connection that all tasks use for their next call."""
        key = _key(address)
        if key not in self._shared or self._shared[key].is_retired:
            self._shared[key] = self.take(address)
        return self._shared[key]

    def take(self, address: str) -> Connection:
        """Returns a connection for one user, who closes it or gives it back."""
        for connection in reversed(self._spare):
            if _key(connection.address) == _key(address) and not connection.is_retired:
                self._spare.remove(connection)
                return connection

        self._connections.append(Connection(address, self.wake))
        return self._connections[-1]

    def give_back(self, connection: Connection) -> None:
        self._spare.append(connection)
        if len(self._spare) > SPARE_MAX:
            self._spare.pop(0).close()

    def disconnect(self) -> None:
        for connection in self._connections:
            connection.close()

    def close(self) -> None:
        """Closes all sockets for good. This relies on no other state."""
        for each in [self._waker, self._wakeups, *(connection.socket for connection in self._connections)]:
            if each:
                each.disconnect()

    def turn(self, limit: float = BLOCK_MAX) -> None:
        """Waits for an event for up to `limit` seconds, and runs the tasks that can continue."""
        # Reading comes first: an idle connection may have ended, and an answer beats its timeout.
        due = self._timers[0][0] if self._timers else math.inf
        self._poll(max(min(due - time.monotonic(), limit), 0))

        now = time.monotonic()
        while self._timers and self._timers[0][0] <= now:
            self.ready.append(heapq.heappop(self._timers)[2])
        # A task that another one wakes runs in the same turn, so a queue of them needs no poll for each.
        for _ in range(STEPS_MAX):
            if not self.ready:
                break
            self._run(self.ready.popleft())

        for connection in self._connections:
            connection.flush()
        self._connections = [each for each in self._connections if not each.is_closed]

    def _poll(self, seconds: float) -> None:
        check_process(self.process)
        connections = {each.socket.fileno(): each for each in self._connections if each.socket}
        watched = {descriptor: bool(each.output) for descriptor, each in connections.items()}
        watched[self._wakeups.fileno()] = False

        # `wake` uses the two flags in the opposite order, so at least one side sees the other.
        self._is_polling = True
        ready = threads.poll(watched, 0 if self._is_woken or self.ready else seconds, self.has_own_thread)
        self._is_polling = False
        check_process(self.process)

        for descriptor in ready:
            if descriptor in connections:
                connections[descriptor].read()
            else:
                with suppress(BlockingIOError):
                    self._wakeups.recv(4096)
        self._is_woken = False

    def _run(self, task: Task[Any]) -> None:
        if not task.is_runnable():
            return

        task.advance()
        if task.is_done():
            self.tasks.discard(task)
        else:
            self.tasks.add(task)
            heapq.heappush(self._timers, (task.due, next(self._numbers), task))

        if len(self._timers) > 4 * len(self.tasks):
            self._timers = sorted((each.due, next(self._numbers), each) for each in self.tasks)
