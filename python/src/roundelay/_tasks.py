"""Runs a native call to its end, logs its warnings, and raises its exception."""

from __future__ import annotations

import logging
from collections.abc import Callable
from typing import Any, Generic, NamedTuple, TypeVar

from . import _errors, _native
from ._io.waits import block, until
from ._jobs import NotDue, to_run

T = TypeVar("T")

_log = logging.getLogger("roundelay")


class Call(NamedTuple, Generic[T]):
    """A call whose arguments are checked. The blocking client and the one for asyncio share it."""

    start: Callable[[], _native.Task[Any]]
    convert: Callable[[Any], T]
    #: Runs after `LockLost`, and returns whether the call starts again.
    prepare_repetition: Callable[[], bool] | None = None


def run(call: Call[T]) -> T:
    task = call.start()
    try:
        while not has_ended(task):
            block(task, task.has_news)
    finally:
        task.cancel()
    return run(call) if _should_repeat(call, task) else call.convert(task.result())


async def run_async(call: Call[T]) -> T:
    task = call.start()
    try:
        while not has_ended(task):
            await until(task, task.has_news)
    finally:
        task.cancel()
    return await run_async(call) if _should_repeat(call, task) else call.convert(task.result())


def has_ended(task: _native.Task[Any]) -> bool:
    """Logs the warnings of a call in the thread of its caller, and returns whether it is done."""
    is_done = task.is_done()
    while line := task.next_line():
        if line[0] == "warning":
            _log.warning("%s", line[1])
    return is_done


def to_error(failure: _native._Failure, job: str = "") -> _errors.Error:
    name, text, fact = failure
    match name:
        case "NotDue":
            return NotDue(job, to_run(fact))
        case "TooFewNodes":
            return _errors.TooFewNodes(*fact)
        case "Conflict":
            return _errors.Conflict(text, fact)
        case "JobWithheld":
            return _errors.JobWithheld(text, fact)

    kind: type[_errors.Error] = getattr(_errors, name)
    return kind(text)


def _should_repeat(call: Call[Any], task: _native.Task[Any]) -> bool:
    """Raises the exception of a call that has failed, unless it should start again."""
    if not (failure := task.failure()):
        return False
    if failure[0] == "LockLost" and call.prepare_repetition and call.prepare_repetition():
        return True
    raise to_error(failure)
