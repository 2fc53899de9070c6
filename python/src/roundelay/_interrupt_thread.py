"""Interrupts a thread other than the main one when it loses a lock.

Python runs no signal handler there, but its C interface can make a thread raise an exception at its next
instruction. The thread cannot refuse that exception, so this module has to keep it within the block.
"""

import ctypes
import logging
import math
import sys
import threading
import time
from collections.abc import Callable, Generator
from contextlib import suppress
from functools import partial
from itertools import dropwhile
from types import FrameType, MethodType
from typing import Any, ClassVar, Protocol, TypeVar, cast

from ._errors import LockLost
from ._extent import Extent, stack_of
from ._interrupt import REPEAT, RETRY, Interrupted, Interrupter, is_protected, protected
from ._io import threads

#: An exception in a function with such a name would leave a mutex locked, as in `queue` and `logging`.
_BRACKETS = frozenset(
    [
        "__enter__",
        "__exit__",
        "acquire",
        "release",
        "_acquireLock",
        "_releaseLock",
        "_acquire_restore",
        "_release_save",
    ]
)
#: Seconds after which a block that cannot be reached is reported. Until then, it may just be ending.
_WARNING_DELAY = 0.1
_OUT_OF_REACH = "its block has yielded or has no `with` statement, so it cannot be interrupted: call check()"

_F = TypeVar("_F", bound=Callable[..., object])
_log = logging.getLogger("roundelay")


class _Armed(threading.local):
    def __init__(self) -> None:
        #: The interrupters of the nested blocks of this thread, the outermost first.
        self.interrupters: list[ThreadInterrupter] = []


_armed = _Armed()


class _InThread(Interrupted):
    """The C interface takes only a class, so each lost lock has a subclass of its own."""

    interrupter: ClassVar["ThreadInterrupter"]

    def __init__(self) -> None:
        super().__init__(*self.interrupter.exception.args)


class ThreadInterrupter(Interrupter):
    """Raises an exception in the thread that creates it, whenever that runs the block.

    The exception can hit a wrapper of the lock before that has called `__exit__`. `on_escape` stands in then.
    """

    def __init__(self, on_escape: Callable[[], object]) -> None:
        super().__init__()
        self._on_escape = on_escape
        #: Zero while disarmed. The call that interrupts reads it, so no thread can run between the two.
        self._target = ctypes.c_ulong()
        self._extent: Extent | None = None
        self._nested = _armed.interrupters

    def arm(self) -> None:
        self._extent = Extent()
        self._nested.append(self)
        self._target.value = threading.get_ident()

    @protected
    def disarm(self) -> None:
        self._target.value = 0
        self._extent = None
        with suppress(ValueError):
            self._nested.remove(self)

    def has_raised(self, error: BaseException | None) -> bool:
        return isinstance(error, _InThread) and error.interrupter is self

    def fire(self, error: LockLost) -> None:
        self.exception.args = error.args
        exception = type(Interrupted.__name__, (_InThread,), {"interrupter": self})
        self.due = 0
        has_interrupted = False
        warn_at = time.monotonic() + _WARNING_DELAY

        while self._target.value and (extent := self._extent):
            stack = self._stack()
            if extent.runs_in(stack):
                has_interrupted |= self.due <= time.monotonic() and self._interrupt(exception, stack)
            elif has_interrupted and extent.has_ended(stack) and self._target.value:
                self.disarm()
                self._on_escape()
            elif not has_interrupted and warn_at <= time.monotonic() and self._target.value:
                warn_at = math.inf
                _log.warning("%s; %s", error, _OUT_OF_REACH)
            time.sleep(RETRY)

    def _interrupt(self, exception: type, stack: list[FrameType]) -> bool:
        """Returns False if this is a bad moment."""
        # Inner blocks end, too. Their exceptions must not replace this one.
        later = list(dropwhile(lambda other: other is not self, self._nested.copy()))[1:]
        inner = [other for other in later if (extent := other._extent) and extent.runs_in(stack)]
        interrupt = ctypes.pythonapi.PyThreadState_SetAsyncExc

        # The thread may have run while the bytecode was read.
        if self._stack() != stack or is_protected(stack[0]) or stack[0].f_code.co_name in _BRACKETS:
            return False

        for other in inner:
            other._target.value = 0
        self.due = time.monotonic() + REPEAT
        interrupt(self._target, ctypes.py_object(exception))
        return True

    def _stack(self) -> list[FrameType]:
        return stack_of(sys._current_frames().get(self._target.value))


class _Manager(Protocol):
    interrupter: Interrupter


def shielded(exit: _F) -> _F:
    """Keeps a pending interruption from skipping this `__exit__` method."""
    return cast(_F, _Shielded(exit))


class _Shielded:
    """Suppose a lock is lost during `socket.recv`, which then fails. The next instruction is the first one of
    `__exit__`, which no `try` can cover. The lock would never be released.

    A generator resumes within its `try`. So the `with` statement gets a built-in function that passes its
    arguments to a generator, one by one: `max` does that with its `key`. It then returns the first one, None.
    """

    def __init__(self, exit: Callable[..., object]) -> None:
        self._exit = exit

    def __get__(self, manager: _Manager | None, _owner: object = None) -> Callable[..., object]:
        if manager is None:
            return self._exit
        if not is_worker():
            return MethodType(self._exit, manager)

        steps = self._steps(manager)
        next(steps)
        return partial(max, None, key=steps.send)

    @protected
    def _steps(self, manager: _Manager) -> Generator[int, Any, None]:
        try:
            yield 0
            manager.interrupter.disarm()
        except _InThread as early:
            manager.interrupter.disarm()
            # It may belong to an outer block, which goes on after this method.
            early.interrupter.due = 0

        self._exit(manager, (yield 0), (yield 0), (yield 0))
        yield 0


def is_worker() -> bool:
    """Whether the caller is neither the main thread nor a greenlet."""
    return not threads.gevent() and threading.current_thread() is not threading.main_thread()
