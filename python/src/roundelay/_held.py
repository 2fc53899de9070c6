"""What the locks of this process mean for the values that it reads and changes.

Threads and signal handlers share this state without a mutex, so each change is one atomic operation.
"""

import asyncio
import os
import threading
from contextlib import suppress
from dataclasses import dataclass

from . import _api, _calls, _lock
from ._errors import Refused, Unavailable
from ._io.steps import Steps
from ._lock import Lock

#: The most topics whose exchanges the client remembers.
EXCHANGES_MAX = 1024


@dataclass
class _Block:
    """The work under one lock."""

    address: str
    is_exclusive: bool
    process: int
    #: The task or thread that runs the block. None while the lock is being released.
    owner: object


#: The locks of all threads, because the work of a block often runs in further threads or in a forked child.
_blocks: dict[Lock, _Block] = {}
#: The run of the agent that has made an exchange, by its address, the topic, and whether that is a pattern.
_exchanges: dict[tuple[str, str, bool], int] = {}
#: The latest known deadline of an inherited lock in nanoseconds, by its agent, name and fencing token.
_inherited_deadlines: dict[tuple[str, str, int], int] = {}


def is_under_lock() -> bool:
    """Whether this process holds a lock, which then carries the values that it reads and changes."""
    return bool(_blocks or os.environ.get("ROUNDELAY_LOCK"))


def begin_block(lock: Lock, address: str, is_exclusive: bool) -> None:
    """Notes a lock of the calling thread or task: after its grant, and before the application sees it."""
    forget_exchanges()
    _blocks[lock] = _Block(address, is_exclusive, os.getpid(), _current_owner())


def end_block(lock: Lock) -> None:
    if block := _blocks.get(lock):
        block.owner = None


def forget_lock(lock: Lock) -> None:
    if lock._loss is not None:
        forget_exchanges()
    _blocks.pop(lock, None)


def forget_exchanges() -> None:
    # Suppose that an exchange begins before a grant, and ends after it. It may have missed the last write of
    # the previous holder. So the table is replaced and not cleared: that call still writes to the old one.
    global _exchanges
    _exchanges = {}


class Exchange:
    """Tells a call that begins now whether its topic was exchanged since the latest grant.

    Such an exchange has brought the agent the writes of all earlier holders. There is no other holder for as
    long as each lock is exclusive and held, so that run of the agent can answer alone.
    """

    def __init__(self, address: str, topic: str, is_pattern: bool) -> None:
        self._key = (address, topic, is_pattern)
        self._table = _exchanges if _is_only_holder() else None

    def made_by(self) -> int:
        """Returns the id of the run of the agent, or 0 if the call needs an exchange."""
        return self._table.get(self._key, 0) if self._table else 0

    def note(self, answer: _api.Proto) -> None:
        if self._table is None or not answer.exchanged_by:
            return

        # A full table keeps its entries, so a scan of many topics does not displace the configuration.
        if len(self._table) < EXCHANGES_MAX or self._key in self._table:
            self._table[self._key] = answer.exchanged_by


class Expiry:
    """The end of the locks under which the calling thread or task begins a write now."""

    def __init__(self, address: str) -> None:
        self._address = address
        self._began_ns = _lock.now() * 1e9
        self._inherited = _inherited_lock()
        self._was_queued = False

        # A forked child sees no renewals. A block around an event loop includes the tasks of that loop.
        self._locks = [
            lock
            for lock, block in _blocks.copy().items()
            if (block.address, block.process) == (address, os.getpid())
            and block.owner in (_current_owner(), threading.get_ident())
        ]

    def note_queued(self) -> None:
        self._was_queued = True

    def earliest(self, limit: float | None) -> Steps[int]:
        """Returns the earliest of their current deadlines in nanoseconds, or 0 if there is none."""
        inherited = yield from self._inherited_deadline(limit)
        known = [inherited, *(round(lock._deadline * 1e9) for lock in self._locks)]

        # A write that begins after the end of a lock is not under that lock.
        deadlines = [deadline for deadline in known if deadline > self._began_ns]
        # Suppose that an inherited lock is renewed, and ends while this write is queued. The last known
        # deadline may then be from before the write, which has nevertheless begun under the lock.
        if inherited and self._was_queued:
            deadlines.append(inherited)
        return min(deadlines, default=0)

    def _inherited_deadline(self, limit: float | None) -> Steps[int]:
        if not self._inherited:
            return 0

        name, fence = self._inherited
        try:
            answer = yield from _calls.read(self._address, "Deadline", limit, {"lock": name, "fence": fence})
        except Unavailable:
            raise
        except Refused:
            # The environment may name a lock that cannot exist.
            return 0

        # The agent answers with 0 once the lock has ended.
        key = (self._address, name, fence)
        deadline: int = max(answer.deadline_ns, _inherited_deadlines.get(key, 0))
        _inherited_deadlines[key] = deadline
        return deadline


def _is_only_holder() -> bool:
    blocks = _blocks.copy()
    if not blocks or os.environ.get("ROUNDELAY_LOCK"):
        return False

    return all(
        block.is_exclusive and block.process == os.getpid() and not lock._is_overdue() and lock._loss is None
        for lock, block in blocks.items()
    )


def _inherited_lock() -> tuple[str, int] | None:
    """Returns the name and the fencing token of the `roundelay lock` that runs this program."""
    name = os.environ.get("ROUNDELAY_LOCK")
    fence = os.environ.get("ROUNDELAY_FENCE", "")
    return (name, int(fence)) if name and fence.isdecimal() and int(fence) < 1 << 64 else None


def _current_owner() -> object:
    """Returns the running task, or the id of the thread. A context variable would pass on to other tasks."""
    with suppress(RuntimeError):  # No event loop runs.
        if task := asyncio.current_task():
            return task
    return threading.get_ident()
