"""Interrupts a thread other than the main one when it loses a lock.

Python runs no signal handler there, but its C interface can make a thread raise an exception at its next
instruction. The thread cannot refuse that exception, so this module has to keep it within the block.
"""

import ctypes
import logging
import sys
import threading
import time
from collections.abc import Callable, Generator
from contextlib import ExitStack
from functools import partial
from opcode import opname
from types import FrameType, MethodType
from typing import Any, ClassVar, Protocol, TypeVar, cast

from ._errors import LockLost
from ._interrupt import REPEAT, RETRY, Interrupted, Interrupter, is_protected, protected
from ._io import threads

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
    """Raises an exception in the thread that has armed it, whenever that runs the block."""

    def __init__(self) -> None:
        super().__init__()
        #: Zero while disarmed. The call that interrupts reads it, so no thread can run between the two.
        self._target = ctypes.c_ulong()
        self._block: list[FrameType] = []
        self._nested = _armed.interrupters

    def arm(self) -> None:
        self._block = _frames_of_block()
        self._nested.append(self)
        self._target.value = threading.get_ident()

    @protected
    def disarm(self) -> None:
        self._target.value = 0
        self._block = []
        if self in self._nested:
            self._nested.remove(self)

    def has_raised(self, error: BaseException | None) -> bool:
        return isinstance(error, _InThread) and error.interrupter is self

    def fire(self, error: LockLost) -> None:
        self.exception.args = error.args
        exception = type(Interrupted.__name__, (_InThread,), {"interrupter": self})
        self.due = 0
        has_warned = False

        while self._target.value:
            if self.due <= time.monotonic() and not self._interrupt(exception) and not has_warned:
                has_warned = True
                _log.warning("%s; its block is suspended, so it cannot be interrupted: call check()", error)
            time.sleep(RETRY)

    def _interrupt(self, exception: type) -> bool:
        """Returns False if the thread is doing something other than the block."""
        top = sys._current_frames().get(self._target.value)
        frames = _stack(top)

        if not self._runs_in(frames):
            return not self._target.value
        if is_protected(top):
            return True

        # Inner blocks end, too. Their exceptions must not replace this one.
        is_inner = False
        for other in self._nested.copy():
            if is_inner and other._runs_in(frames):
                other._target.value = 0
            is_inner |= other is self

        self.due = time.monotonic() + REPEAT
        ctypes.pythonapi.PyThreadState_SetAsyncExc(self._target, ctypes.py_object(exception))
        return True

    def _runs_in(self, frames: list[FrameType]) -> bool:
        return any(frame in self._block for frame in frames)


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


def _frames_of_block() -> list[FrameType]:
    """Returns the frames that run the block which begins now.

    Being in the same thread is not enough: a generator may yield within the block, and a web framework may
    return the thread to its pool. A wrapper of the lock adds a `with` statement or an `ExitStack` further up.
    """
    frames = _stack(sys._getframe())
    stacks = [frame.f_locals["self"] for frame in frames if frame.f_code is ExitStack.enter_context.__code__]

    def has_stack(frame: FrameType) -> bool:
        return any(value is stack for stack in stacks for value in frame.f_locals.values())

    return [frame for frame in frames if _enters_with(frame) or has_stack(frame)]


def _enters_with(frame: FrameType) -> bool:
    code = frame.f_code.co_code
    # From Python 3.14 on, the statement loads `__enter__`, and calls it with the next instruction.
    return opname[code[frame.f_lasti]] == "BEFORE_WITH" or opname[code[frame.f_lasti - 2]] == "LOAD_SPECIAL"


def _stack(frame: FrameType | None) -> list[FrameType]:
    frames = []
    while frame:
        frames.append(frame)
        frame = frame.f_back
    return frames
