"""The client for asyncio. The functions take the same arguments as those of `roundelay`."""

import asyncio
import inspect
import os
import time
from collections.abc import AsyncIterator, Callable, Coroutine, Iterable
from contextlib import AbstractAsyncContextManager
from contextvars import copy_context
from typing import Any

from . import _calls, _feed, _writes
from ._arguments import Address, check_callback, to_seconds
from ._errors import LockLost, StreamClosed
from ._feed import Feed, T
from ._group import Member
from ._holds import Hold, Holder
from ._interrupt import REPEAT
from ._io.bells import this_process
from ._io.waits import until
from ._jobs import Job, Run
from ._lock import Lock
from ._messages import Message, Receipt, Rumor
from ._request import LockOptions
from ._session import RELEASE_CHECK, Session
from ._tasks import run_async
from ._versions import ChangeOptions, IfVersion
from ._writes import Audience, WriteOptions

# `set` is public, too. In this list, `import *` would replace the built-in type with it.
__all__ = [
    "Stream",
    "acquire",
    "break_lock",
    "deliveries",
    "get",
    "history",
    "jobs",
    "lock",
    "members",
    "pause",
    "publish",
    "publish_all",
    "release",
    "remove",
    "renew",
    "resume",
    "send",
    "subscribe",
    "values",
]

#: Seconds for which a busy stream may keep other tasks, or the cancellation of its reader, from running.
_TURN_MAX = 0.001


def lock(
    name: str,
    *,
    timeout: float | None = None,
    shared: bool = False,
    permits: int | None = None,
    ttl: float | None = None,
    note: str | None = None,
    every: float | None = None,
    schedule: str | None = None,
    timezone: str | None = None,
    job: str | None = None,
    attempts: int | None = None,
    max_delay: float | None = None,
    retry_delay: float | None = None,
    now: bool = False,
    grace: float | None = None,
    on_lost: Callable[[LockLost], object] | None = None,
    agent: Address | None = None,
) -> AbstractAsyncContextManager[Lock]:
    """Holds a lock during an `async with` block.

    If the lock is lost, the block is cancelled, and the statement raises `LockLost`. `on_lost` replaces the
    cancellation: it is a plain function that runs in the event loop, and has to end the work.
    """
    if inspect.iscoroutinefunction(on_lost):
        raise TypeError(
            "on_lost is not awaited; pass a plain function, which may set an event or cancel a task"
        )
    check_callback("on_lost", on_lost)
    options = LockOptions(
        name,
        timeout,
        shared,
        permits,
        ttl,
        note,
        every,
        schedule,
        timezone,
        job,
        attempts,
        now,
        grace,
        max_delay,
        retry_delay,
    )
    return _LockContextManager(Session(options, agent), on_lost)


async def acquire(
    name: str,
    *,
    ttl: float,
    timeout: float | None = None,
    shared: bool = False,
    permits: int | None = None,
    note: str | None = None,
    agent: Address | None = None,
) -> Hold:
    """Acquires a lock as a detached hold, which outlives this process and expires after `ttl` seconds.

    Nothing renews the hold or watches it: the work has to end or call `renew` in time. The other options are
    those of `lock`.
    """
    return await run_async(_calls.acquire(LockOptions(name, timeout, shared, permits, ttl, note), agent))


async def renew(name: str, hold: str, *, timeout: float | None = None, agent: Address | None = None) -> Hold:
    """Lets the hold with this id last for its time to live again. Raises `NotHeld` if it is too late."""
    return await run_async(_calls.renew(name, hold, timeout, agent))


async def release(
    name: str, hold: str, *, timeout: float | None = None, agent: Address | None = None
) -> None:
    """Releases the detached hold with this id. Raises `NotHeld` if it had ended before this call."""
    await run_async(_calls.release(name, hold, timeout, agent))


async def break_lock(
    name: str, *, by: str | None = None, timeout: float | None = None, agent: Address | None = None
) -> list[Holder]:
    """Tells all holders of a lock to stop, and returns them. They learn `by`, by default the user's name.

    The lock is free once they have released it, or once their deadlines have passed.
    """
    return await run_async(_calls.break_lock(name, by, timeout, agent))


async def jobs(*, timeout: float | None = None, agent: Address | None = None) -> list[Job]:
    """Returns the jobs of the group. Raises `Unavailable` if the agent cannot know that they are current."""
    return await run_async(_calls.jobs(timeout, agent))


async def history(job: str, *, timeout: float | None = None, agent: Address | None = None) -> list[Run]:
    """Returns the last 20 runs of a job, oldest first. Raises `Refused` if there is no such job."""
    return await run_async(_calls.history(job, timeout, agent))


async def pause(job: str, *, timeout: float | None = None, agent: Address | None = None) -> None:
    """Makes all machines skip a job until `resume`. A run that has begun goes on."""
    await run_async(_calls.set_paused(job, True, timeout, agent))


async def resume(job: str, *, timeout: float | None = None, agent: Address | None = None) -> None:
    """Ends the pause of a job. The next call runs it, if it is due."""
    await run_async(_calls.set_paused(job, False, timeout, agent))


async def members(*, timeout: float | None = None, agent: Address | None = None) -> list[Member]:
    """Returns the nodes that the agent knows. Raises `Unavailable` if it has not found its group."""
    return await run_async(_calls.members(timeout, agent))


async def publish(
    topic: str,
    payload: bytes | str,
    *,
    retain: bool = False,
    local: bool = False,
    if_version: IfVersion = ...,
    if_absent: bool = False,
    id: str | None = None,
    wait: Audience | None = None,
    timeout: float | None = None,
    agent: Address | None = None,
) -> Receipt:
    """Publishes a message to every connected machine, and returns its sequence number at this agent."""
    change = ChangeOptions(local, if_version, if_absent)
    return await run_async(
        _writes.publish(topic, payload, retain, WriteOptions(id, wait, timeout, agent), change)
    )


async def publish_all(
    topic: str,
    payloads: Iterable[bytes | str],
    *,
    id: str | None = None,
    timeout: float | None = None,
    agent: Address | None = None,
) -> None:
    """Publishes many messages in their order, without a wait for another agent after each of them."""
    await run_async(_writes.publish_all(topic, payloads, WriteOptions(id, None, timeout, agent)))


async def get(
    topic: str, *, local: bool = False, timeout: float | None = None, agent: Address | None = None
) -> Rumor | None:
    """Returns the current value of a topic, or None. Raises `Unavailable` without a majority."""
    return await run_async(_writes.get(topic, local, timeout, agent))


async def values(
    pattern: str = "*",
    *,
    local: bool = False,
    timeout: float | None = None,
    agent: Address | None = None,
) -> list[Rumor]:
    """Like `get`, for all topics that match a pattern. The values are sorted by topic."""
    return await run_async(_writes.values(pattern, local, timeout, agent))


async def set(
    topic: str,
    payload: bytes | str,
    *,
    local: bool = False,
    if_version: IfVersion = ...,
    if_absent: bool = False,
    id: str | None = None,
    wait: Audience | None = None,
    timeout: float | None = None,
    agent: Address | None = None,
) -> Receipt:
    """Sets the value of a topic, and returns once the members have saved it. It must not be empty."""
    change = ChangeOptions(local, if_version, if_absent)
    return await run_async(_writes.set_value(topic, payload, WriteOptions(id, wait, timeout, agent), change))


async def remove(
    topic: str,
    *,
    local: bool = False,
    if_version: IfVersion = ...,
    id: str | None = None,
    wait: Audience | None = None,
    timeout: float | None = None,
    agent: Address | None = None,
) -> Receipt:
    """Removes the value of a topic on every machine."""
    change = ChangeOptions(local, if_version)
    return await run_async(_writes.remove(topic, WriteOptions(id, wait, timeout, agent), change))


def subscribe(
    topic: str | Iterable[str] | None = None,
    *,
    fifo: bool = False,
    last: int | None = None,
    since: float | None = None,
    exact: bool = False,
    once: bool = False,
    name: str | None = None,
    state_dir: str | os.PathLike[str] | None = None,
    timeout: float | None = None,
    agent: Address | None = None,
) -> "Stream[Rumor]":
    """Returns the current values of the topics, and the messages that arrive once the stream has begun."""
    return _stream(_feed.rumors(topic, exact, fifo, once, last, since, name, state_dir, timeout, agent))


async def send(
    payload: bytes | str,
    *,
    id: str | None = None,
    timeout: float | None = None,
    agent: Address | None = None,
) -> Receipt:
    """Sends a totally ordered message, and returns its position once a majority of the members has it."""
    return await run_async(_writes.send(payload, WriteOptions(id, None, timeout, agent)))


def deliveries(
    start: int | None = None,
    *,
    once: bool = False,
    name: str | None = None,
    state_dir: str | os.PathLike[str] | None = None,
    timeout: float | None = None,
    agent: Address | None = None,
) -> "Stream[Message]":
    """Returns the ordered messages from `start` on, or new ones. A gap raises `MessagesMissed`."""
    return _stream(_feed.deliveries(start, once, name, state_dir, timeout, agent))


class Stream(AsyncIterator[T]):
    """Iterates over messages. `async with` waits until the stream has begun, and closes it afterwards.

    The stream continues after a restart of its agent, and after a read that is cancelled. If tasks share it,
    each message goes to one of them.
    """

    def __init__(self, feed: Feed[T]) -> None:
        self._feed = feed
        self._turn_ends = 0.0

    def get(self, timeout: float | None = None) -> Coroutine[Any, Any, T]:
        """Returns the next message, or raises `TimeoutError` after this many seconds.

        The stream stays usable after a timeout. A stream that has ended raises `StreamClosed`.
        """
        # The reader is the calling task, even if `asyncio.wait_for` runs the coroutine in another one.
        return self._get(asyncio.current_task(), to_seconds("timeout", timeout))

    async def __anext__(self) -> T:
        return await self._next(None)

    async def aclose(self) -> None:
        """Ends the iteration, also if another task waits in it. The current message stays unfinished."""
        await self._close(is_finished=False)

    async def __aenter__(self) -> "Stream[T]":
        try:
            while not self._feed.has_begun():
                await until(self._feed.task, self._feed.has_news_of_start)
        except BaseException:
            await self.aclose()
            raise
        return self

    async def __aexit__(self, *_: object) -> None:
        # The arguments describe the exception that ends the block, if there is one.
        await self._close(is_finished=not any(_))

    async def _next(self, reader: object) -> T:
        try:
            return await self._get(reader, None)
        except StreamClosed:
            raise StopAsyncIteration from None

    async def _get(self, reader: object, timeout: float | None) -> T:
        feed = self._feed
        now = time.monotonic()
        end = None if timeout is None else now + timeout

        if now >= self._turn_ends:
            await asyncio.sleep(0)
            self._turn_ends = time.monotonic() + _TURN_MAX

        while (message := feed.take(reader)) is None:
            if not await until(feed.task, feed.has_news, None if end is None else end - time.monotonic()):
                raise feed.timed_out()
        return message

    async def _close(self, is_finished: bool) -> None:
        feed = self._feed
        if feed.close(asyncio.current_task() if is_finished else None):
            await until(feed.task, feed.task.is_done)
            if is_finished:
                feed.check_saved()


class _NamedStream(Stream[T]):
    """Has to know which task requests a message. The body of an `async def` may run in another one."""

    def __anext__(self) -> Coroutine[Any, Any, T]:
        return self._next(asyncio.current_task())


def _stream(feed: Feed[T]) -> Stream[T]:
    return _NamedStream(feed) if feed.is_named else Stream(feed)


class _LockContextManager:
    def __init__(self, session: Session, on_lost: Callable[[LockLost], object] | None) -> None:
        self._session = session
        self._on_lost = on_lost
        self._task: asyncio.Task[object] | None = None
        self._own_cancellations = 0

    async def __aenter__(self) -> Lock:
        self._session.check_unused()
        try:
            self._session.request()
            while (held := self._session.poll()) is None:
                await until(self._session.task, self._session.has_news)
            # The event loop may have been blocked since the grant.
            held.check()
        except BaseException:
            self._session.close()
            raise
        self._task = asyncio.current_task()
        self._cancellations = self._task.cancelling() if self._task else 0

        loop = asyncio.get_running_loop()
        self._session.enter_block()
        context = copy_context()

        def report_soon(loss: LockLost) -> None:
            loop.call_soon(self._report, loss, context=context)

        self._session.watch(this_process().loop(loop), report_soon)
        return held

    def _report(self, loss: LockLost) -> None:
        if self._on_lost:
            self._on_lost(loss)
        elif self._task and self._task.cancel():
            self._own_cancellations += 1
            asyncio.get_running_loop().call_later(REPEAT, self._report, loss)

    async def __aexit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
        if self._session.is_inherited():
            self._session.leave_block()
            return

        task, self._task = self._task, None
        self._session.finish(error)
        is_own = False
        for _ in range(self._own_cancellations):
            # Another cancellation, by the application or an outer lock, takes precedence.
            is_own = task is not None and task.uncancel() <= self._cancellations

        # The release goes on if this wait is cancelled.
        while not await until(self._session.task, self._session.task.is_done, RELEASE_CHECK):
            if not self._session.may_await_release():
                break

        loss = self._session.outcome(error)
        is_cancelled = is_own and isinstance(error, asyncio.CancelledError)
        if loss and (error is None or self._session.has_succeeded() or is_cancelled):
            raise loss from error
