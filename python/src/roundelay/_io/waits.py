"""Waits until a condition holds, which can only change when a task has news."""

import asyncio
import math
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any, TypeAlias

from .. import _native
from . import threads
from .bells import Process, this_process, tokens

#: Seconds for which a thread blocks at a time. A signal that arrives just before does not wake it.
BLOCK_MAX = 1.0
#: The most blocking calls that have a bell each. Further ones share a thread, and so need no descriptors.
BELLS_MAX = 16

Condition: TypeAlias = Callable[[], object]


def block(task: "_native.Task[Any]", condition: Condition, seconds: float | None = None) -> bool:
    """Blocks the current thread or greenlet. Returns False if the time passes first."""
    end = math.inf if seconds is None else time.monotonic() + seconds
    process = this_process()

    own = _borrow(process)
    if own is None:
        return _block_in_shared_thread(process, task, condition, end)

    bell, poller = own
    token = next(tokens)
    try:
        task.watch(bell, token)
        while not condition():
            if (left := end - time.monotonic()) <= 0:
                return False
            poller.wait(min(left, BLOCK_MAX))
            bell.take()
        return True
    finally:
        process.idle.append(own)
        task.unwatch(token)


async def until(task: "_native.Task[Any]", condition: Condition, seconds: float | None = None) -> bool:
    """Like `block`, for a task of asyncio. Another task may have ended the condition when this returns."""

    def wake(is_over: bool = False) -> None:
        if not woken.done() and ((holds := bool(condition())) or is_over):
            woken.set_result(holds)

    loop = asyncio.get_running_loop()
    dispatcher = this_process().loop(loop)
    token = next(tokens)
    woken: asyncio.Future[bool] = loop.create_future()
    timer = None if seconds is None else loop.call_later(seconds, wake, True)

    try:
        dispatcher.watch(task, token, wake)
        return bool(condition()) or await woken
    finally:
        dispatcher.unwatch(task, token)
        if timer:
            timer.cancel()


def _borrow(process: Process) -> tuple[_native.Bell, threads.Poller] | None:
    """A signal handler may call the client while the interrupted call has a bell, too."""
    try:
        return process.idle.pop()
    except IndexError:
        pass

    if process.bells >= BELLS_MAX and not process.thread("calls").is_own_thread():
        with suppress(RuntimeError):  # No thread can start.
            process.thread("calls").start()
            return None

    process.bells += 1
    bell = _native.Bell()
    return bell, threads.Poller(bell.fileno())


def _block_in_shared_thread(
    process: Process, task: "_native.Task[Any]", condition: Condition, end: float
) -> bool:
    dispatcher = process.thread("calls")
    token = next(tokens)
    parker = threads.Parker()

    try:
        dispatcher.watch(task, token, parker.wake)
        while not condition():
            if (left := end - time.monotonic()) <= 0:
                return False
            parker.park(min(left, BLOCK_MAX))
        return True
    finally:
        dispatcher.unwatch(task, token)
        parker.close()
