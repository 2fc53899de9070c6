"""Reads published messages from the agent."""

import logging
import math
import re
from itertools import chain

import grpc

from .. import _api
from .._calls import check_seconds
from .._errors import NoAgent, Refused
from .._messages import Rumor
from .inbox import Inbox
from .link import Link
from .place import Position

#: The most messages in one event.
BATCH = 256

_log = logging.getLogger("roundelay")


class Rumors:
    def __init__(
        self, topic: str | None, exact: bool, fifo: bool, last: int | None, since: float | None
    ) -> None:
        if not isinstance(topic, str | None):
            raise TypeError(f"a topic must be str, not {type(topic).__name__}")
        if last is not None and not (isinstance(last, int) and 0 <= last < 1 << 64):
            raise ValueError(f"last is {last!r}; use a number of messages from 0")
        if last is not None and since is not None:
            raise ValueError("last and since both say where the stream begins; use only one of them")
        check_seconds("since", since)

        self._pattern = topic if topic and "*" in topic and not exact else None
        self._topic = None if self._pattern else topic
        self._fifo = fifo
        self._start: dict[str, object] = {}
        if last is not None:
            self._start = {"last": last}
        elif since is not None:
            self._start = {"since_ms": math.ceil(since * 1e3)}

        #: The messages that are missing since the last one that has arrived.
        self._missed = 0

    @property
    def subject(self) -> str:
        if self._topic is None:
            return f"subscribe '{self._pattern}'" if self._pattern else "subscribe"
        return f"subscribe --exact '{self._topic}'" if "*" in self._topic else f"subscribe '{self._topic}'"

    def resume(self, saved: Position) -> None:
        if isinstance(saved, bytes):
            self._start = {"cursor": saved}

    def read(self, link: Link, inbox: Inbox[Rumor]) -> None:
        # A named subscription needs a cursor after each message.
        batch = 1 if inbox.bookmark else BATCH
        request = {"topic": self._topic, "pattern": self._pattern, "fifo": self._fifo, "batch": batch}
        events = link.open("Listen", request | self._start)

        try:
            first = next(events, None)
        except grpc.RpcError as failed:
            if failed.code() != grpc.StatusCode.UNIMPLEMENTED:
                raise
            return self._read_without_cursor(link, inbox)

        for event in chain([first] if first else [], events):
            for gap in event.gaps:
                self._note_gap(gap.count, f"published by {gap.origin} on this or another topic")

            self._start = {"cursor": event.cursor}
            inbox.add([self._convert(rumor) for rumor in event.rumors], event.cursor)
            if event is first:
                link.confirm()
                inbox.begin()
        raise _api.stopped(link.address)

    def _read_without_cursor(self, link: Link, inbox: Inbox[Rumor]) -> None:
        """Reads from an agent of the first release. Reconnecting would lose or repeat messages."""
        link.is_final = True
        too_old = f"the agent at {link.address} is too old to return earlier messages; upgrade it"
        if inbox.bookmark or self._start.get("last") or "since_ms" in self._start:
            raise Refused(f"{too_old}, or subscribe without name, since and last")
        if "cursor" in self._start:
            raise NoAgent(f"{too_old}, or subscribe again")

        rumors = link.open("Subscribe", {"topic": self._topic, "fifo": self._fifo})
        # The agent sends the headers once it has subscribed.
        rumors.initial_metadata()
        link.confirm()
        inbox.begin()

        wanted = re.compile(".*".join(map(re.escape, (self._pattern or "*").split("*"))))
        for rumor in rumors:
            if rumor.missed:
                self._note_gap(rumor.missed, "they were read too slowly")
            if wanted.fullmatch(rumor.topic):
                inbox.add([self._convert(rumor)], None)
        raise _api.stopped(link.address)

    def _note_gap(self, count: int, details: str) -> None:
        # No further message may come that could carry the number.
        _log.warning("up to %d messages are missing: %s, and no longer stored", count, details)
        self._missed += count

    def _convert(self, rumor: _api.Proto) -> Rumor:
        missed = self._missed
        self._missed = 0
        return Rumor(rumor.payload, rumor.topic, rumor.origin, rumor.sequence, missed)
