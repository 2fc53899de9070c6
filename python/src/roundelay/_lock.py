"""A lock that was granted."""

import time
from datetime import datetime

from . import _native
from ._errors import LockLost
from ._interrupt import protected
from ._io.threads import Parker
from ._jobs import Run, to_optional_time, to_run

#: Seconds to read the renewals that have arrived while this process was paused.
CATCH_UP = 0.05


class Lock:
    """A lock that was granted. Once it is lost, it stays lost."""

    name: str
    fence: int
    """The fencing token, which grows with every grant. Pass it to storage, so it can reject late writes."""
    slot: int | None
    """The number of the permit, from 0, if the lock has permits."""
    previous: Run | None
    """For a job, the run before this one. Without an exit code, it may have left its work half done."""
    scheduled: datetime | None
    """For a job, the time that this run counts for. None with `now` if no run was due."""
    attempt: int | None
    """The number of this run among those for `scheduled`, from 1."""

    def __init__(self, name: str, grant: "_native._Grant") -> None:
        self.name = name
        self._agent, self.fence, self.slot, due, self._status = grant

        previous, scheduled_ms, attempt = due or (None, None, None)
        self.previous = to_run(previous) if previous else None
        self.scheduled = to_optional_time(scheduled_ms)
        self.attempt = attempt or None

        #: The reasons for a loss, and None for the end of the work. Only the first counts, so threads and
        #: signal handlers need no mutex.
        self._endings: list[str | None] = []

    def __repr__(self) -> str:
        return f"Lock({self.name!r}, fence={self.fence})"

    @property
    @protected
    def held(self) -> bool:
        """Whether the lock is neither lost nor released."""
        if not self._endings:
            self._catch_up()
            if (loss := self._status.check()) is not None:
                self._endings.append(loss)
        return not self._endings

    def check(self) -> None:
        """Raises `LockLost` unless the lock is held."""
        if not self.held:
            raise self._error() or LockLost(f"the lock {self.name} was released")

    def begin_stop(self) -> None:
        """Tells the agent that the work has begun to stop, as after SIGTERM.

        If the agent stops, too, it waits for the end of the block: for `grace`, or at least two seconds.
        The lock stays held. This method never blocks or raises, and a signal handler may call it.
        """
        self._status.begin_stop()

    def _catch_up(self) -> None:
        if not self._status.is_overdue():
            return

        end = time.monotonic() + CATCH_UP
        parker = Parker()
        try:
            while self._status.is_overdue() and time.monotonic() < end:
                parker.park(CATCH_UP / 10)
        finally:
            parker.close()

    def _end(self) -> None:
        self._endings.append(None)

    def _error(self) -> LockLost | None:
        loss = None if self.held else self._endings[0]
        return None if loss is None else LockLost(f"lost the lock {self.name}: {loss}")
