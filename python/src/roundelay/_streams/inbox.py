"""The messages that have arrived, until the application has finished them.

A signal handler can run after any call, and can raise an exception or use the client. So the mutex is one
that is implemented in C, and neither such a handler nor the thread for streams ever blocks on it for long.
"""

import _thread
import asyncio
import logging
import threading
from collections import deque
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import zip_longest
from typing import Generic, TypeVar

from .._errors import Error, StreamClosed
from .._io.steps import Notifier, Steps
from .._messages import Rumor
from .bookmark import Bookmark
from .place import Place, Position

#: The stream stops reading from its agent while it has this many unread messages, or bytes.
ENTRIES_MAX = 1024
BYTES_MAX = 4 << 20
#: Seconds after which the task of the stream tries again to get the mutex.
RETRY = 0.001
#: A named stream warns if it has returned this many messages after one that is still unfinished.
LEAD_MAX = 1000

T = TypeVar("T")

_log = logging.getLogger("roundelay")


@dataclass(frozen=True)
class _Entry(Generic[T]):
    """A message, or the error that reports a gap."""

    number: int
    #: A subscription that continues from this position receives the entry again.
    before: Position | None
    message: T | None
    gap: Error | None
    size: int


class Inbox(Notifier, Generic[T]):
    """Passes each message from the task of the stream to one reader, which is a thread or a task."""

    def __init__(self) -> None:
        super().__init__()
        self._mutex = _thread.RLock()
        #: Whether a reader is changing the inbox. If the owner of the mutex finds this set, it is a signal
        #: handler that has interrupted that reader.
        self._is_changing = False
        self._unread: deque[_Entry[T]] = deque()
        self._bytes = 0
        self._count = 0
        #: The position after the last entry.
        self._position: Position | None = None
        #: The entry that each reader of a named subscription works on.
        self._unfinished: dict[object, _Entry[T]] = {}
        #: The oldest entry whose reader has ended without finishing it. The bookmark never passes it.
        self._abandoned: _Entry[T] | None = None
        self._has_warned = False
        self._has_begun = False
        self._is_closed = False
        self._error: Exception | None = None
        self.bookmark: Bookmark | None = None

    # The task of the stream calls these methods.

    def keep_in(self, place: Place, name: str) -> None:
        """Saves the position in this place from now on."""
        self._name = name
        self.bookmark = Bookmark(place, self.notify)
        if self._is_closed:
            self.bookmark.close()

    def begin(self) -> None:
        """Notes that the stream receives all messages from now on."""
        self._has_begun = True
        self.notify()

    def add(self, items: Sequence[T | Error], *positions: Position | None) -> Steps[None]:
        """Adds items, each with the position after it. Waits while the readers are too far behind."""
        while not self._mutex.acquire(blocking=False):
            yield RETRY

        try:
            for item, position in zip_longest(items, positions):
                if item is not None:
                    self._append(item)
                self._position = position
            self._move_bookmark()
        finally:
            self._mutex.release()

        if items:
            self.notify()
        if not self._has_room():
            yield from self.until(self._is_half_empty)

    def fail(self, error: Exception) -> None:
        """Ends the stream. Readers get this error after the remaining messages."""
        self._error = error
        self.notify()

    # Readers call these methods.

    def take(self, reader: object) -> T | None:
        """Finishes the last message of this reader, and returns the next one if it is ready."""
        if self._unfinished:
            self._check_others(reader)

        entry = None
        try:
            with self._mutex:
                if self._is_changing:
                    raise RuntimeError(
                        "a signal handler cannot read the stream whose read it has interrupted"
                    )

                try:
                    self._is_changing = True
                    self._unfinished.pop(reader, None)
                    self._move_bookmark()
                    if not self.is_readable():
                        return None
                    if error := self.error():
                        raise error.with_traceback(None)

                    # No call stands between these lines, so no interruption separates them.
                    entry = self._unread[0]
                    del self._unread[0]
                    self._bytes -= entry.size
                    if self.bookmark:
                        self._unfinished[reader] = entry
                        if isinstance(entry.message, Rumor) and entry.message.retained:
                            self.bookmark.place.begin(entry.message.topic)
                finally:
                    self._is_changing = False

            if self.waiters and self._is_half_empty():
                self.notify()
        except BaseException:
            if entry:
                self._put_back(entry, reader)
            raise

        # From here to the application, nothing may be called: an interruption would lose the message.
        if entry.gap:
            raise entry.gap
        return entry.message

    def finish(self, reader: object) -> None:
        """Finishes the last message of this reader. Another one may have failed, or still be at work."""
        self._check_others(reader)
        with self._mutex:
            if not self._is_changing:
                self._unfinished.pop(reader, None)
                self._move_bookmark()

    def close(self) -> None:
        """Takes no lock, so that signal handlers and finalizers may call it."""
        self._is_closed = True
        if self.bookmark:
            self.bookmark.close()
        self.notify()

    def is_readable(self) -> bool:
        """Whether `take` would return a message or raise an error."""
        if self._is_closed or self.saving_error():
            return True
        # A finished message must not come again because the next one crashes the process.
        return self._is_saved() and bool(self._unread or self._error)

    def is_open(self) -> bool:
        """Whether the stream has begun, or never will."""
        return (self._has_begun and self._is_saved()) or self.error() is not None

    def opening_error(self) -> Exception | None:
        return self.saving_error() or (None if self._has_begun else self._error)

    def error(self) -> Exception | None:
        """Returns the reason why no further message comes."""
        if self._is_closed:
            return StreamClosed("the stream is closed")
        return self.saving_error() or (None if self._unread else self._error)

    def saving_error(self) -> Exception | None:
        return self.bookmark.error if self.bookmark else None

    def _append(self, item: T | Error) -> None:
        self._count += 1
        size = len(getattr(item, "payload", b""))
        if isinstance(item, Error):
            entry = _Entry[T](self._count, self._position, None, item, size)
        else:
            entry = _Entry(self._count, self._position, item, None, size)

        self._unread.append(entry)
        self._bytes += entry.size

    def _put_back(self, entry: _Entry[T], reader: object) -> None:
        with self._mutex:
            self._bytes += entry.size
            self._unread.appendleft(entry)
            self._unfinished.pop(reader, None)
        self.notify()

    def _check_others(self, reader: object) -> None:
        """Warns once if the message of another reader keeps the stream from saving its progress."""
        others = {each: entry for each, entry in self._unfinished.copy().items() if each is not reader}
        if not others:
            return

        for ended in _ended_among(others):
            self._abandon(ended)

        returned = self._count - len(self._unread)
        is_held_up = any(returned - entry.number >= LEAD_MAX for entry in others.values())
        if (self._abandoned or is_held_up) and not self._has_warned:
            self._has_warned = True
            _log.warning(
                "the subscription %s cannot save its progress, because a task or thread %s its message, so "
                "the next run repeats all later ones; request the next message in the same task or thread",
                self._name,
                "has ended without finishing" if self._abandoned else "takes very long to finish",
            )

    def _abandon(self, reader: object) -> None:
        """Forgets a reader that has ended. A program may start another one for each message."""
        with self._mutex:
            entry = self._unfinished.get(reader)
            if entry and (self._abandoned is None or entry.number < self._abandoned.number):
                self._abandoned = entry
            self._unfinished.pop(reader, None)

    def _move_bookmark(self) -> None:
        """Moves the bookmark to the oldest entry that is not finished."""
        if not self.bookmark or self._is_closed:
            return

        entries = [*self._unfinished.values()]
        if self._abandoned:
            entries.append(self._abandoned)
        if self._unread:
            entries.append(self._unread[0])

        oldest = min(entries, key=lambda entry: entry.number, default=None)
        self.bookmark.move(oldest.before if oldest else self._position, has_backlog=bool(self._unread))

    def _is_saved(self) -> bool:
        return self.bookmark is None or self.bookmark.is_saved

    def _has_room(self) -> bool:
        return len(self._unread) < ENTRIES_MAX and self._bytes < BYTES_MAX

    def _is_half_empty(self) -> bool:
        return self._is_closed or (len(self._unread) <= ENTRIES_MAX / 2 and self._bytes <= BYTES_MAX / 2)


def _ended_among(readers: Iterable[object]) -> list[object]:
    # `Thread.is_alive` marks a running thread as ended if a signal handler raises in it.
    threads = set(threading.enumerate())

    def has_ended(reader: object) -> bool:
        if isinstance(reader, asyncio.Task):
            return reader.done()
        # A callback of an event loop has no task.
        return reader is not None and reader not in threads

    return [each for each in readers if has_ended(each)]
