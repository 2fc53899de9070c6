"""The part of a stream that the blocking client and the one for asyncio share."""

from __future__ import annotations

import asyncio
import logging
import os
import threading
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, Generic, TypeVar

from . import _native
from ._arguments import Address, caller, check_count, check_text, to_seconds
from ._errors import MessagesMissed
from ._io.bells import this_process, tokens
from ._messages import Message, Rumor, to_rumor
from ._tasks import to_error

#: A named stream warns if it has returned this many messages after one that is still unfinished.
LEAD_MAX = 1000

T = TypeVar("T")

_log = logging.getLogger("roundelay")


def rumors(
    topic: str | Iterable[str] | None,
    exact: bool,
    fifo: bool,
    once: bool,
    last: int | None,
    since: float | None,
    name: str | None,
    state_dir: str | os.PathLike[str] | None,
    timeout: float | None,
    agent: Address | None,
) -> Feed[Rumor]:
    if last is not None and not (isinstance(last, int) and 0 <= last < 1 << 64):
        raise ValueError(f"last is {last!r}; use a number of messages from 0")
    if last is not None and since is not None:
        raise ValueError("last and since both say where the stream begins; use only one of them")

    options = (_topics(topic), bool(exact), bool(fifo), bool(once), last, to_seconds("since", since))
    start = partial(caller(agent, timeout).subscribe, *options, _naming(name, state_dir))
    return Feed(start, to_rumor, name, timeout)


def deliveries(
    start: int | None,
    once: bool,
    name: str | None,
    state_dir: str | os.PathLike[str] | None,
    timeout: float | None,
    agent: Address | None,
) -> Feed[Message]:
    if isinstance(start, int) and start < 1:
        raise ValueError(f"start is {start}, but positions begin at 1; use None for new messages only")
    check_count("start", start, bits=64)

    begin = partial(caller(agent, timeout).deliveries, start, bool(once), _naming(name, state_dir))
    return Feed(begin, _to_message, name, timeout)


class Feed(Generic[T]):
    """Passes each message to one reader, which is a thread or a task. Dropping this closes the stream."""

    def __init__(
        self,
        start: Callable[[], tuple[_native.Task[object], _native.Stream]],
        convert: Callable[[Any], T | MessagesMissed],
        name: str | None,
        timeout: float | None,
    ) -> None:
        self._convert = convert
        self._name = name
        self.is_named = name is not None
        #: Whether a stream that cannot begin says so at once. Otherwise its first read does.
        self._reports_early = self.is_named or timeout is not None

        #: The ticket of the message that each reader of a named stream works on, and the last one of all.
        self._unfinished: dict[object, int] = {}
        self._last = 0
        self._has_warned = False

        this_process().thread("streams").start()
        self.task, self._stream = start()
        self._lines = _Lines(self.task)

    def has_begun(self) -> bool:
        """Whether the stream gets all messages from now on, or never will. Raises the error of its start."""
        has_begun = self._stream.is_open() or self.task.is_done()
        self._lines.flush()

        if self._reports_early and (failure := self.task.failure()):
            raise to_error(failure)
        return has_begun

    def has_news_of_start(self) -> bool:
        return self._stream.is_open() or self.task.has_news()

    def has_news(self) -> bool:
        """Whether `take` has something to do."""
        return self._stream.is_readable() or self.task.has_news()

    def take(self, reader: object) -> T | None:
        """Finishes the last message of this reader, and returns the next one if it is ready."""
        if self._unfinished:
            self._finish(reader)

        while True:
            entry = self._stream.look()
            end = None if entry else self._stream.end() or self.task.failure()
            if self.task.has_news():
                self._lines.flush()
            if end:
                raise to_error(end)
            if not entry:
                return None

            ticket, fields = entry
            message = self._convert(fields)
            is_gap = message.__class__ is MessagesMissed

            # From here to the application, nothing may be called: a signal handler could lose the message.
            try:
                del self._stream[ticket]
            except KeyError:
                continue  # Another reader has taken it.

            if self.is_named:
                self._unfinished[reader] = self._last = ticket
            if is_gap:
                raise message  # type: ignore[misc]
            return message  # type: ignore[return-value]

    def timed_out(self) -> TimeoutError:
        outage = self._lines.outage
        return TimeoutError(f"no message has arrived in time{f': {outage}' if outage else ''}")

    def close(self, finisher: object = None) -> bool:
        """Ends the stream. `finisher` is a reader that is done with its message.

        Returns whether the caller has to wait for the end of the task, which frees the name.
        """
        if self.task.is_inherited():
            return False

        if finisher is not None:
            self._finish(finisher)
        self._stream.close()
        return self.is_named

    def check_saved(self) -> None:
        if self._stream.is_open() and (failure := self.task.failure()):
            raise to_error(failure)

    def _finish(self, reader: object) -> None:
        self._check_others(reader)
        if (ticket := self._unfinished.get(reader)) is not None:
            self._stream.finish(ticket)
            self._unfinished.pop(reader, None)

    def _check_others(self, reader: object) -> None:
        """Warns once if the message of another reader keeps the stream from saving its progress."""
        others = {each: ticket for each, ticket in self._unfinished.copy().items() if each is not reader}
        if not others:
            return

        # A program may start another reader for each message.
        ended = _ended_among(others)
        for each in ended:
            # The reader may have gone on to another message before its end.
            if (ticket := self._unfinished.get(each)) is not None:
                self._stream.abandon(ticket)
                self._unfinished.pop(each, None)

        if (ended or self._last - min(others.values()) >= LEAD_MAX) and not self._has_warned:
            self._has_warned = True
            _log.warning(
                "the subscription %s cannot save its progress, because a task or thread %s its message, so "
                "the next run may repeat all later ones; request the next message in the same task or thread",
                self._name,
                "has ended without finishing" if ended else "takes very long to finish",
            )


class _Lines:
    """Logs the lines of a stream, also while nobody reads it. This does not keep the stream open."""

    def __init__(self, task: _native.Task[object]) -> None:
        self._task = task
        #: Why the agent is away, until it is back.
        self.outage: str | None = None

        self._token = next(tokens)
        self._dispatcher = this_process().thread("streams")
        self._dispatcher.watch(task, self._token, self.flush, is_in_background=True)
        self.flush()

    def flush(self) -> None:
        if self._task.is_done():
            self._dispatcher.unwatch(self._task, self._token)

        while line := self._task.next_line():
            kind, text = line
            if kind != "warning":
                self.outage = text if kind == "outage" else None
            _log.log(logging.INFO if kind == "return" else logging.WARNING, "%s", text)


def _topics(topic: str | Iterable[str] | None) -> list[str]:
    if topic is None:
        return []

    texts = list(topic) if isinstance(topic, Iterable) and not isinstance(topic, str | bytes) else [topic]
    if not texts:
        raise ValueError("the list of topics is empty; use None for all topics")
    for text in texts:
        check_text("a topic", text)
    return texts


def _naming(name: str | None, state_dir: str | os.PathLike[str] | None) -> _native._Naming:
    if name is None:
        return None, None

    check_text("name", name)
    _native.check_subscription_name(name)
    return name, state_dir or None


def _to_message(fields: tuple[bytes, int, str, bool] | tuple[int, int]) -> Message | MessagesMissed:
    return MessagesMissed(*fields) if len(fields) == 2 else Message(*fields)


def _ended_among(readers: Iterable[object]) -> list[object]:
    # `Thread.is_alive` marks a running thread as ended if a signal handler raises in it.
    threads = set(threading.enumerate())

    def has_ended(reader: object) -> bool:
        if isinstance(reader, asyncio.Task):
            return reader.done()
        # A callback of an event loop has no task.
        return reader is not None and reader not in threads

    return [each for each in readers if has_ended(each)]
