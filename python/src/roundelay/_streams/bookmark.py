"""Saves the position of a named subscription in another thread, so that no event loop waits for a sync."""

import itertools
from collections.abc import Callable

from .._io import runners
from .._io.steps import Notifier, Steps
from .place import Place, Position

#: All subscriptions share this many threads for their syncs.
THREADS = 4

_turns = itertools.cycle(range(THREADS))


class Bookmark:
    """Owns a place. Its methods take no locks, so a signal handler may call them."""

    def __init__(self, place: Place, on_change: Callable[[], None]) -> None:
        self.place = place
        self._on_change = on_change
        #: The newest position. The journal has the steps from the wanted one to it.
        self._latest: Position | None = None
        self._wanted: Position | None = None
        self._saved: Position | None = None
        self._changes = Notifier()
        self._is_closing = False
        #: Whether the name is free again.
        self.is_closed = False
        #: Why the position is no longer saved.
        self.error: Exception | None = None

        self.worker = runners.worker(f"bookmarks {next(_turns)}")
        self.worker.submit(self._run())

    @property
    def is_saved(self) -> bool:
        return self._saved == self._wanted

    def move(self, position: Position | None, has_backlog: bool) -> None:
        if position is not None and position != self._latest:
            # A save that is under way would remove the journal. The end of a backlog is always saved.
            if not (has_backlog and self.is_saved and self.place.note(self._latest, position)):
                self._wanted = position
            self._latest = position

        if not self.is_saved:
            self._changes.notify()

    def close(self) -> None:
        """Lets the task save the last position and end."""
        self._is_closing = True
        self._changes.notify()

    def _run(self) -> Steps[None]:
        try:
            yield from self._save_until_closed()
        except Exception as error:
            self.error = error

        try:
            self.place.close()
        finally:
            self.is_closed = True
            self._on_change()

    def _save_until_closed(self) -> Steps[None]:
        is_closing = False
        while not is_closing:
            # A busy subscription lets the others of its thread save, too.
            yield 0
            yield from self._changes.until(lambda: self._is_closing or not self.is_saved)
            is_closing = self._is_closing

            wanted = self._latest if is_closing else self._wanted
            is_due = wanted != self._saved or (is_closing and not self.place.is_complete)
            if wanted is not None and is_due:
                self.place.save(wanted, is_closing)
                self._saved = wanted
                self._on_change()
