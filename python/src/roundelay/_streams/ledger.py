"""The values that a subscriber has had. With them, the agent knows which ones to send or to take back."""

from collections.abc import Iterable
from typing import TypeAlias

from .._api import Proto
from .cursor import FORMAT, Cursor, hash_of, with_values

#: A topic and its new version, or None if its value was removed.
Change: TypeAlias = tuple[str, int | None]


def change_of(value: Proto) -> Change:
    return value.topic, None if value.removed else int.from_bytes(value.version)


class Ledger:
    """The values in a cursor. If each event listed them, reading all of them would take quadratic time."""

    def __init__(self, encoded: bytes = FORMAT) -> None:
        cursor = Cursor(encoded)
        self._versions = cursor.take_versions()
        #: The topics, by their hashes. Version 0.1.2 has saved only the hashes.
        self._topics: dict[int, str] = {}
        self.name(cursor.topics)

    def name(self, topics: Iterable[str]) -> None:
        for topic in topics:
            if (key := hash_of(topic)) in self._versions:
                self._topics[key] = topic

    def begin(self, topic: str) -> bool:
        """Lets a removal reach a subscriber that fails at the first value. Returns False for later ones."""
        is_first = hash_of(topic) not in self._versions
        if is_first:
            self.finish(topic, 0)
        return is_first

    def finish(self, topic: str, version: int | None) -> None:
        """Enters a change. After a restore, the version may be lower than the previous one."""
        key = hash_of(topic)
        if version is None:
            self._versions.pop(key, None)
            self._topics.pop(key, None)
        else:
            self._topics[key] = topic
            self._versions[key] = version

    def complete(self, short: bytes) -> bytes:
        """Adds the values to a short cursor."""
        # A stream may be closed while another thread reads from it. The copies are atomic.
        return with_values(short, self._versions.copy(), self._topics.copy().values())
