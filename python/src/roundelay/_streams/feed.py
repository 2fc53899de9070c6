"""The part of a stream that the blocking client and the one for asyncio share."""

import logging
import os
from typing import Generic, Protocol

from .. import _api
from .._calls import MARGIN, RETRY, Deadline
from .._errors import NoAgent, StreamClosed
from .._io import loop, runners
from .._io.steps import Steps
from .._waits import Awaited, Wait
from . import predecessor
from .inbox import Inbox, T
from .link import Link
from .place import Naming, Place, Stored

#: A stream that has not begun asks for the cause this many seconds before its timeout ends.
CAUSE_TIME = 0.75

_log = logging.getLogger("roundelay")


class Source(Protocol[T]):
    """Reads one kind of messages, and remembers how far it has come."""

    @property
    def subject(self) -> str:
        """The command and topic that the name of a subscription belongs to."""

    def resume(self, saved: Stored) -> None:
        """Continues from the position of an earlier run."""

    def read(self, link: Link, inbox: Inbox[T]) -> Steps[None]:
        """Reads until the connection fails, or until the stream is complete."""


class Feed(Generic[T]):
    """Runs a source in a task, which does not keep the stream of the application alive."""

    def __init__(
        self, source: Source[T], naming: Naming | None, timeout: float | None, agent: _api.Address | None
    ) -> None:
        self.inbox: Inbox[T] = Inbox()
        #: The stream has to begin by then. With a timeout of 0, it makes one attempt.
        self.opening = Deadline(MARGIN if timeout == 0 else timeout)
        self.is_named = naming is not None
        self._reports_early = self.is_named or timeout is not None
        self._source = source
        self._naming = naming
        self._process = os.getpid()
        self._cause: str | None = None

        waits_at_first = self.is_named if timeout is None else timeout > 0
        inbox = self.inbox
        self._link = Link(
            _api.address_of(agent), self.is_named, lambda: waits_at_first and not inbox.is_open()
        )
        self.worker = runners.worker("streams")
        self._task = self.worker.submit(self._run())

    def check_opened(self) -> None:
        """Raises the reason why the stream has not begun. Without a name or timeout, its first read does."""
        if not self.inbox.is_open():
            raise self._link.outage or NoAgent(_api.too_late(self._cause))
        if self._reports_early and (error := self.inbox.opening_error()):
            raise error

    def check_process(self) -> None:
        if self._is_inherited():
            raise RuntimeError("this stream belongs to the parent process; open another one after the fork")

    def timed_out(self) -> TimeoutError:
        outage = self._link.outage
        return TimeoutError(f"no message has arrived in time{f': {outage}' if outage else ''}")

    def close(self, finisher: object = None) -> None:
        """Ends the stream without waiting. `finisher` is a reader that is done with its message."""
        if self._is_inherited():
            return

        if finisher is not None:
            self.inbox.finish(finisher)
        self.inbox.close()
        self._task.cancel()

    def is_releasing(self) -> bool:
        """Whether the caller of `close` has to wait for `is_released`, and can."""
        return self.inbox.bookmark is not None and self.inbox.bookmark.worker.is_awaitable()

    def is_released(self) -> bool:
        """Whether a closed stream has saved its position and freed its name."""
        return self.inbox.bookmark is None or self.inbox.bookmark.is_closed

    def check_saved(self) -> None:
        if error := self.inbox.saving_error():
            raise error

    def _is_inherited(self) -> bool:
        return os.getpid() != self._process

    def _find_cause(self, left: float) -> Steps[None]:
        if not (yield from self.inbox.until(self.inbox.is_open, left - min(CAUSE_TIME, left / 2))):
            self._cause = yield from Wait(self._link.address, Awaited.ANSWER).cause()

    def _run(self) -> Steps[None]:
        if left := self.opening.left():
            loop.spawn(self._find_cause(left))

        try:
            yield from self._link.run(self._read)
            self.inbox.fail(StreamClosed("the stream has returned all of its messages"))
        except Exception as error:
            self.inbox.fail(error)
        finally:
            self._link.stop()

    def _read(self) -> Steps[None]:
        if self._naming and not self.inbox.bookmark:
            place = yield from self._find_place(self._naming)
            self.inbox.keep_in(place, self._naming.name)
            if place.saved is not None:
                self._source.resume(place.saved)
            yield from self._await_handlers(place)

        yield from self._source.read(self._link, self.inbox)

    def _find_place(self, naming: Naming) -> Steps[Place]:
        """Opens the place at the agent. A new one takes over the progress at an agent that was replaced."""
        status = yield from self._link.status()
        place = Place(naming.path_at(status.node), naming.name, self._source.subject)
        place.contact = predecessor.contact_of(self._link, status)
        if place.saved is not None:
            return place

        try:
            if chosen := (yield from predecessor.choose(self._link, place.candidates(), place.path)):
                place.take_over(chosen)
                _log.warning(
                    "the subscription %s continues with its progress at %s", naming.name, chosen.agent
                )
            else:
                place.check_not_moved()
        except BaseException:
            place.close()
            raise
        return place

    def _await_handlers(self, place: Place) -> Steps[None]:
        if place.has_handlers():
            _log.warning(
                "waiting for the handlers that a killed `roundelay %s` has left", self._source.subject
            )
        while place.has_handlers():
            yield RETRY
