"""Reads published messages from the agent."""

import logging
import math
from collections.abc import Iterable

from .. import _api
from .._arguments import SECONDS_MAX, check_seconds
from .._calls import RETRY, Deadline
from .._errors import Unavailable
from .._io.call import CallError, Code
from .._io.steps import Steps
from .._messages import Rumor, to_rumor
from .._status import SETTLE_TIMEOUT, CatchUp, Doubt, doubt_of
from .cursor import Cursor
from .inbox import Inbox
from .ledger import Ledger, change_of
from .link import Link
from .place import Stored

#: The most messages in one event.
BATCH = 4096

REVERTED = (
    "the group lacks %d of the values that this subscriber has had, such as %s, as after a restore from a "
    "backup; the subscriber gets older values or removals instead"
)
KEPT = (
    "the subscriber keeps %d values that its agent lacks: the agent may only have forgotten them, or "
    "version 0.1.2 has saved them without their topics; compare them with values()"
)
MISSING = "up to %d messages are missing: published by %s on %s topic, and no longer stored"
UNKNOWN_GAP = (
    "messages may be missing: agents have restarted, and this one cannot tell which messages were published "
    "since the reader's last one"
)
INCOMPLETE = "messages of this period may be missing: they were dropped, or all agents have restarted"

_log = logging.getLogger("roundelay")


class Topics:
    """The topics and patterns of a subscription. Without any, it covers all topics."""

    def __init__(self, topic: str | Iterable[str] | None, exact: bool) -> None:
        texts = list(topic) if isinstance(topic, Iterable) and not isinstance(topic, str | bytes) else [topic]
        if not texts:
            raise ValueError("the list of topics is empty; use None for all topics")
        if topic is not None and (wrong := [text for text in texts if not isinstance(text, str)]):
            raise TypeError(f"a topic must be str, not {type(wrong[0]).__name__}")

        self.texts = sorted({text for text in texts if text is not None})
        self._patterns = [] if exact else [text for text in self.texts if "*" in text]
        self._names = [text for text in self.texts if exact or "*" not in text]

    def subject(self) -> str:
        command = "subscribe --exact" if any("*" in name for name in self._names) else "subscribe"
        return " ".join([command, *(f"'{text}'" for text in self.texts)])

    def fields(self) -> dict[str, object]:
        """Returns them as fields of a request to `Listen`."""
        if len(self.texts) > 1:
            return {"list": {"topics": self._names, "patterns": self._patterns}}
        return {"pattern" if self._patterns else "topic": next(iter(self.texts), None)}


class Rumors:
    def __init__(
        self,
        topics: Topics,
        fifo: bool,
        last: int | None,
        since: float | None,
        once: bool,
        timeout: float | None,
    ) -> None:
        if last is not None and not (isinstance(last, int) and 0 <= last < 1 << 64):
            raise ValueError(f"last is {last!r}; use a number of messages from 0")
        if last is not None and since is not None:
            raise ValueError("last and since both say where the stream begins; use only one of them")
        check_seconds("since", since)
        check_seconds("timeout", timeout)

        self._topics = topics
        self._fifo = fifo
        self._once = once
        self._settling = Deadline(SETTLE_TIMEOUT if timeout is None else timeout / 2)
        self._start: dict[str, object] = {}
        if last is not None:
            self._start = {"last": last}
        elif since is not None:
            self._start = {"since_ms": math.ceil(min(since, SECONDS_MAX) * 1e3)}

        #: The short cursor and the values that have arrived. The next call continues after them.
        self._cursor: bytes | None = None
        self._received = Ledger()
        #: The end for `once`, as the first call has fixed it.
        self._end = b""

        self._wants_earlier = bool(self._start) or once
        self._has_message = False
        self._has_warned = False
        #: The messages that are missing since the last one that has arrived.
        self._missed = 0

    @property
    def subject(self) -> str:
        return self._topics.subject()

    def resume(self, saved: Stored) -> None:
        if isinstance(saved, bytes):
            self._cursor = Cursor(saved).short()
            self._received = Ledger(saved)
            self._wants_earlier = True

    def read(self, link: Link, inbox: Inbox[Rumor]) -> Steps[None]:
        if self._once:
            yield from self._await_group(link)

        if self._cursor:
            self._start = {"cursor": self._received.complete(self._cursor)}
        options = {
            "fifo": self._fifo,
            "batch": BATCH,
            "values": True,
            "tracks_values": True,
            "once": self._once,
            "end": self._end,
        }
        events = yield from link.open("Listen", self._topics.fields() | options | self._start)

        try:
            event = first = yield from link.next(events)
        except CallError as failed:
            if failed.code == Code.OUT_OF_RANGE and _api.is_refusal(failed):
                raise Unavailable(failed.details) from None
            raise

        is_group_checked = self._once
        while True:
            self._check_catch_up(event, link)
            is_checked = self._once and event.catch_up == CatchUp.COMPLETE and event is first
            if is_checked and (doubt := doubt_of((yield from link.status()), "values")):
                _log.warning("the agent at %s %s", link.address, doubt)
            if not is_group_checked and event.catch_up != CatchUp.RUNNING:
                is_group_checked = True
                # A follower gets the current values after any other doubt, but never from a stray.
                if doubt_of((yield from link.status(is_local=True))) is Doubt.STRAY:
                    _log.warning("the agent at %s %s", link.address, Doubt.STRAY)
            if event.is_incomplete:
                _log.warning(INCOMPLETE)
            for gap in event.gaps:
                self._note_gap(gap)

            yield from self._pass_on(event, inbox)
            if event is first:
                link.confirm()
                inbox.begin()
            if event.is_last:
                return
            event = yield from link.next(events)

    def _await_group(self, link: Link) -> Steps[None]:
        """Waits for an agent that has just started."""
        while self._settling.left() and self._is_awaited(doubt_of((yield from link.status()), "values")):
            yield RETRY

    def _is_awaited(self, doubt: Doubt | None) -> bool:
        """A new stream needs only the messages. An old one needs a current agent to take back values."""
        if self._cursor:
            return doubt not in (None, Doubt.NO_MAJORITY, Doubt.STRAY)
        return doubt is Doubt.BEHIND

    def _pass_on(self, event: _api.Proto, inbox: Inbox[Rumor]) -> Steps[None]:
        cursor = Cursor(event.cursor)
        self._cursor = cursor.short()
        self._end = self._end or event.end
        self._received.name(cursor.topics)
        for rumor in event.rumors:
            if rumor.version:
                self._received.finish(*change_of(rumor))

        if reverted := [rumor.topic for rumor in event.rumors if rumor.reverted]:
            _log.warning(REVERTED, len(reverted), reverted[0])
        if event.kept_values:
            _log.warning(KEPT, event.kept_values)

        positions = inbox.bookmark.place.progress.receive(event.rumors, cursor) if inbox.bookmark else []

        # Only a message can carry a gap to the application. Until one arrives, a name stays before the gap,
        # so that the agent reports it to the next run again.
        if event.rumors or not self._missed:
            yield from inbox.add([self._convert(rumor) for rumor in event.rumors], *positions)

    def _check_catch_up(self, event: _api.Proto, link: Link) -> None:
        """Reports if the earlier messages or the values come from an agent that has not caught up."""
        self._has_message |= bool(event.rumors)
        if event.catch_up != CatchUp.OVERDUE or self._has_warned:
            return

        if self._once and not self._has_message:
            if event.is_last:
                raise Unavailable(f"the agent at {link.address} {Doubt.BEHIND}")
        elif self._wants_earlier or any(rumor.version for rumor in event.rumors):
            self._has_warned = True
            _log.warning("the agent at %s %s", link.address, Doubt.BEHIND)

    def _note_gap(self, gap: _api.Proto) -> None:
        # No further message may come that could carry the number.
        if gap.origin:
            _log.warning(MISSING, gap.count, gap.origin, "this" if gap.is_on_topic else "this or another")
        else:
            _log.warning(UNKNOWN_GAP)
        self._missed += gap.count

    def _convert(self, rumor: _api.Proto) -> Rumor:
        missed = self._missed
        self._missed = 0
        return to_rumor(rumor, missed)
