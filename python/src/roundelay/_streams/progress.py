"""The positions of a named subscriber. An event has many messages, but only the cursor after the last one."""

from collections.abc import Sequence
from typing import NamedTuple

from .._api import Proto
from .cursor import FORMAT, Cursor, id_of
from .ledger import Change, Ledger, change_of


class _Batch:
    """The messages of one event."""

    def __init__(self, rumors: Sequence[Proto], short: bytes) -> None:
        self._ids = [id_of(rumor) for rumor in rumors]
        self._cursor = Cursor(short)
        self._passed = len(rumors)

    def cursor_after(self, count: int) -> bytes:
        """Returns the short cursor after this many messages. Only one thread may call this."""
        first, last = sorted((self._passed, count))
        self._cursor.set_passed(self._ids[first:last], count > self._passed)
        self._passed = count
        return self._cursor.short()


class RumorPosition(NamedTuple):
    """The position after some messages of a batch. Its cursor is computed only if it is saved."""

    batch: _Batch
    finished: int
    #: The numbers of values and of other messages since the stream has begun.
    values: int
    others: int


class Progress:
    """The values that the application has finished, and those that are on their way to it."""

    def __init__(self, saved: bytes = FORMAT) -> None:
        self.ledger = Ledger(saved)
        #: The changes of the ledger that are in no file yet.
        self.unwritten: dict[str, int | None] = {}
        #: The values that are not finished, by their numbers.
        self._pending: dict[int, Change] = {}
        self._finished = 0
        self._values = 0
        self._others = 0

    def receive(self, rumors: Sequence[Proto], cursor: Cursor) -> list[RumorPosition]:
        """Notes an event. Returns the position after each of its messages, or else that of its cursor."""
        self.ledger.name(cursor.topics)
        batch = _Batch(rumors, cursor.short())

        positions = []
        for count, rumor in enumerate(rumors, 1):
            if rumor.version:
                self._pending[self._values] = change_of(rumor)
                self._values += 1
            else:
                self._others += 1
            positions.append(RumorPosition(batch, count, self._values, self._others))
        return positions or [RumorPosition(batch, 0, self._values, self._others)]

    def begin(self, topic: str) -> None:
        if self.ledger.begin(topic):
            self.unwritten[topic] = 0

    def finish(self, position: RumorPosition) -> None:
        """Enters the values before this position. If it is interrupted, the next call completes the work."""
        for number in range(self._finished, position.values):
            if change := self._pending.get(number):
                topic, version = change
                self.ledger.finish(topic, version)
                self.unwritten[topic] = version
            self._finished = number + 1
            self._pending.pop(number, None)
