"""Waits for a condition, as a step of a generator or by blocking."""

import math
import os
import time
from collections.abc import Callable, Generator
from typing import NamedTuple, TypeAlias, TypeVar

from .threads import Parker

#: Seconds for which a thread blocks at a time. A signal that arrives just before does not wake it.
BLOCK_MAX = 1.0

Condition: TypeAlias = Callable[[], object]


class Notifier:
    """A state that tasks and threads can wait for. It takes no mutex."""

    def __init__(self) -> None:
        #: The function that wakes each waiter, and its condition. Any thread may call both.
        self.waiters: dict[Callable[[], object], Condition] = {}

    def notify(self) -> None:
        """Wakes the waiters whose conditions hold. Call this after each change."""
        for wake, condition in self.waiters.copy().items():
            if condition():
                wake()

    def until(self, condition: Condition, seconds: float | None = None) -> "Steps[bool]":
        """Waits in a task until the condition holds. Returns False if the time passes first."""
        end = end_of(seconds)
        while not condition():
            if time.monotonic() >= end:
                return False
            yield Wait(self, condition, end)
        return True

    def block(self, condition: Condition, seconds: float | None = None) -> bool:
        """Like `until`, for a thread or greenlet of the application."""
        end = end_of(seconds)
        process = os.getpid()
        parker = Parker()

        try:
            self.waiters[parker.wake] = condition
            while not condition():
                if (left := end - time.monotonic()) <= 0:
                    return False
                parker.park(min(left, BLOCK_MAX))
                check_process(process)
            return True
        finally:
            self.waiters.pop(parker.wake, None)
            parker.close()


class Wait(NamedTuple):
    """A step that ends when its condition holds, or at a time of the monotonic clock."""

    notifier: Notifier
    condition: Condition
    end: float


T = TypeVar("T")
#: Yields each wait, or the seconds of a pause, and returns its result.
Steps: TypeAlias = Generator[Wait | float, None, T]


def end_of(seconds: float | None) -> float:
    return math.inf if seconds is None else time.monotonic() + seconds


def check_process(process: int) -> None:
    """Ends a wait that continues in a child, because a signal handler or another greenlet has forked."""
    if os.getpid() != process:
        raise RuntimeError("this call belongs to the parent process, which has forked during it")
