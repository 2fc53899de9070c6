"""Interrupts the main thread when it loses a lock, as Ctrl-C would.

Only a signal ends a blocking call, such as a sleep or a read. SIGURG has hardly any other use.
"""

import math
import os
import signal
import threading
import time
import traceback
from collections.abc import Callable
from types import CodeType, FrameType
from typing import TypeVar

from ._errors import LockLost
from ._io import threads

#: Seconds after which a signal that has arrived in protected code is sent again.
RETRY = 0.01
#: Seconds after which a block that continues is interrupted again. It may have swallowed the exception.
REPEAT = 1.0

_F = TypeVar("_F", bound=Callable[..., object])
_protected: set[CodeType] = set()
#: The interrupters of nested blocks, the outermost first.
_armed: list["Interrupter"] = []
os.register_at_fork(after_in_child=_armed.clear)


class Interrupted(KeyboardInterrupt):
    """Ends the block of a lost lock. Neither `except Exception` nor an event loop catches it."""


def protected(function: _F) -> _F:
    """Delays interruptions while this function runs, from its very first instruction."""
    _protected.add(function.__code__)
    return function


def is_protected(frame: FrameType | None) -> bool:
    """Whether this frame or one of its callers runs a protected function."""
    return any(caller.f_code in _protected for caller, _ in traceback.walk_stack(frame))


class Interrupter:
    """Raises `exception` in the main thread, until it is disarmed."""

    def __init__(self) -> None:
        self.exception = Interrupted()
        self.due = math.inf

    def arm(self) -> None:
        signal.signal(signal.SIGURG, _on_signal)
        self._thread = threading.get_ident()
        _armed.append(self)

    @protected
    def disarm(self) -> None:
        if self in _armed:
            _armed.remove(self)

    def has_raised(self, error: BaseException | None) -> bool:
        return error is self.exception

    def fire(self, error: LockLost) -> None:
        """Interrupts the main thread from another one."""
        self.exception.args = error.args
        self.due = 0
        while self in _armed:
            if self.due <= time.monotonic():
                signal.pthread_kill(self._thread, signal.SIGURG)
            time.sleep(RETRY)


class GreenletInterrupter(Interrupter):
    """Raises the exception in a greenlet of gevent. A signal would hit whichever one is running."""

    def __init__(self) -> None:
        super().__init__()
        self._is_armed = False

    def arm(self) -> None:
        self._greenlet = threads.gevent().getcurrent()
        self._loop = threads.gevent().get_hub().loop
        self._is_armed = True

    def disarm(self) -> None:
        self._is_armed = False

    def fire(self, error: LockLost) -> None:
        self.exception.args = error.args
        while self._is_armed:
            # Only the event loop may switch to another greenlet.
            self._loop.run_callback(self._throw)
            time.sleep(REPEAT)

    def _throw(self) -> None:
        if self._is_armed and not self._greenlet.dead:
            self._greenlet.throw(self.exception)


def _on_signal(_number: int, frame: FrameType | None) -> None:
    if is_protected(frame):
        return
    for depth, interrupter in enumerate(_armed):
        if interrupter.due <= time.monotonic():
            interrupter.due = time.monotonic() + REPEAT
            # Inner blocks end, too. Their exceptions must not replace this one.
            del _armed[depth + 1 :]
            raise interrupter.exception
