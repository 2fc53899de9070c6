"""A lock that was granted, and its deadline."""

import time
from datetime import datetime

from . import _api
from ._errors import LockLost
from ._interrupt import protected
from ._io.steps import Notifier
from ._jobs import Run, run_in, time_in

#: A lock counts as lost when only this share of the lease remains, which leaves time to end the work.
GRACE = 1 / 5
#: Seconds to read the renewals that have arrived while this process was paused.
CATCH_UP = 0.05

#: Wakes the task that watches each lock. The lock itself has only plain fields, so that it can be copied.
watchers: dict["Lock", Notifier] = {}


def now() -> float:
    """Reads the clock of the agent's deadlines."""
    return time.clock_gettime(getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC))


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

    def __init__(self, name: str, granted: _api.Proto, due: _api.Proto | None) -> None:
        self.name = name
        self.fence = granted.fence
        self.slot = granted.slot if granted.HasField("slot") else None
        self.previous = run_in(due, "previous") if due else None
        self.scheduled = time_in(due, "scheduled_ms") if due else None
        self.attempt = due.attempt if due and due.attempt else None
        #: Identifies the agent that has granted the lock.
        self._agent: int = granted.agent
        #: Releases the lock. It is None while the agent is away.
        self._ticket: int | None = granted.ticket
        self._grace: float = max(granted.lease_ms * GRACE, granted.grace_ms) / 1e3
        self._deadline: float = granted.deadline_ns / 1e9
        #: The reasons for a loss, and None for the end of the work. Only the first counts, so threads and
        #: signal handlers need no mutex.
        self._endings: list[str | None] = []
        #: Whether the agent has yet to learn of a call of `begin_stop`.
        self._is_stop_due = False

    def __repr__(self) -> str:
        return f"Lock({self.name!r}, fence={self.fence})"

    @property
    @protected
    def held(self) -> bool:
        """Whether the lock is neither lost nor released."""
        if self._is_overdue():
            Notifier().block(lambda: not self._is_overdue(), CATCH_UP)
            self._check_deadline()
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
        self._is_stop_due = True
        if watcher := watchers.get(self):
            watcher.notify()

    def _can_report_stop(self) -> bool:
        return self._is_stop_due and self._ticket is not None

    def _time_left(self) -> float:
        return self._deadline - self._grace - now()

    def _is_overdue(self) -> bool:
        return not self._endings and self._time_left() <= 0

    def _check_deadline(self) -> None:
        if self._is_overdue():
            is_away = self._ticket is None
            self._end(f"the agent did not {'return' if is_away else 'renew it'} in time")

    def _end(self, loss: str | None) -> None:
        self._endings.append(loss)

    @property
    def _loss(self) -> str | None:
        return self._endings[0] if self._endings else None

    def _error(self) -> LockLost | None:
        return None if self._loss is None else LockLost(f"lost the lock {self.name}: {self._loss}")
