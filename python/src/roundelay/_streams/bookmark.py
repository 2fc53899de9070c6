"""Saves the position of a named subscription in a thread, so that no event loop waits for a sync."""

import threading
from collections.abc import Callable
from queue import SimpleQueue

from .place import Place, Position


class Bookmark:
    """Owns a place. Its methods take no locks, so a signal handler may call them."""

    def __init__(self, place: Place, on_change: Callable[[], None]) -> None:
        self.place = place
        self._on_change = on_change
        #: The newest position. The journal has the steps from the wanted one to it.
        self._latest: Position | None = None
        self._wanted: Position | None = None
        self._saved: Position | None = None
        #: Wakes the thread. True tells it to end.
        self._signals: SimpleQueue[bool] = SimpleQueue()
        #: Whether the name is free again.
        self.is_closed = False
        #: Why the position is no longer saved.
        self.error: Exception | None = None
        threading.Thread(target=self._run, name="roundelay bookmark", daemon=True).start()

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
            self._signals.put(False)

    def close(self) -> None:
        """Lets the thread save the last position and end."""
        self._signals.put(True)

    def _run(self) -> None:
        try:
            self._save_until_closed()
        except Exception as error:
            self.error = error
        finally:
            self.place.close()
            self.is_closed = True
            self._on_change()

    def _save_until_closed(self) -> None:
        is_closing = False
        while not is_closing:
            is_closing = self._signals.get()

            wanted = self._latest if is_closing else self._wanted
            is_due = wanted != self._saved or (is_closing and not self.place.is_complete)
            if wanted is not None and is_due:
                self.place.save(wanted, is_closing)
                self._saved = wanted
                self._on_change()
