"""Limits the calls that are under way. A burst would otherwise keep the client from reading the answers.

Each kind of call has its own queue, so one that waits for other machines delays only those that would wait
for the same. Locks, renewals and streams take no turn: a late one would lose a lock or messages.
"""

import math
import time
from collections import OrderedDict
from collections.abc import Hashable
from dataclasses import dataclass, field
from typing import Self

from ._calls import Deadline
from ._errors import NoAgent, NotSent
from ._io import loop
from ._io.steps import Notifier, Steps

#: The most calls of one kind that a loop has under way at one agent.
UNDER_WAY_MAX = 128
#: A call leaves the queue when only this share of its timeout is left, but no sooner than these seconds.
RESERVE_SHARE = 1 / 4
RESERVE_MAX = 1.0


@dataclass
class _Queue:
    admitted: set["Ticket"] = field(default_factory=set)
    waiting: OrderedDict["Ticket", None] = field(default_factory=OrderedDict)
    #: The time at which the last call has succeeded.
    served_at: float = -math.inf


class Ticket(Notifier):
    """A place in a queue during a `with` block. The queue admits its first `limit` tickets."""

    def __init__(self, name: Hashable, limit: int) -> None:
        super().__init__()
        self._queues: dict[Hashable, _Queue] = loop.current().queues
        self._name = name
        self._limit = limit

    def __enter__(self) -> Self:
        self._queue = self._queues.get(self._name) or self._queues.setdefault(self._name, _Queue())
        self._queue.waiting[self] = None
        self._admit()
        return self

    def __exit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
        self.leave()

    def is_admitted(self) -> bool:
        return self in self._queue.admitted

    def leave(self) -> None:
        """Gives up the place, which may happen before the end of the block."""
        self._queue.waiting.pop(self, None)
        if not self.is_admitted():
            return

        self._queue.admitted.remove(self)
        self._admit()
        if not self._queue.admitted:
            del self._queues[self._name]

    def _admit(self) -> None:
        queue = self._queue
        if queue.waiting and len(queue.admitted) < self._limit:
            ticket, _ = queue.waiting.popitem(last=False)
            queue.admitted.add(ticket)
            ticket.notify()


class Turn(Ticket):
    """The ticket of a call. It covers all attempts, so the queue stands still while the agent restarts."""

    def __init__(self, address: str, kind: Hashable, deadline: Deadline) -> None:
        super().__init__((address, kind), UNDER_WAY_MAX)
        self._address = address
        self._deadline = deadline
        self._began = time.monotonic()
        #: The error of an earlier call that has given up on the agent.
        self._outage: NoAgent | None = None

    def __exit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
        if error is None:
            self._queue.served_at = time.monotonic()
        elif isinstance(error, NoAgent) and self.is_admitted() and self._deadline.timeout is None:
            self._dismiss_queue(error)
        self.leave()

    def wait(self) -> Steps[bool]:
        """Waits until the call may begin, and returns whether it had to. Otherwise raises `NotSent`.

        A call that was queued must wait for an absent agent, which only had to run when the call began.
        """
        if self.is_admitted():
            return False

        # A call that began with hardly any time left would end with an unknown outcome.
        limit = self._deadline.limit()
        patience = limit and limit - min(limit * RESERVE_SHARE, RESERVE_MAX)
        if (yield from self.until(lambda: self.is_admitted() or self._outage, patience)):
            if self._outage:
                raise NotSent(*self._outage.args)
            return True

        self.leave()
        yield self._deadline.left() or 0.0
        raise NotSent(
            f"the call was not sent in time, because earlier ones to the agent at {self._address} were still "
            "under way; make fewer calls at once, or raise the timeout"
        )

    def stalled_for(self) -> float:
        """Returns the seconds for which this call has waited since the last success of an earlier one."""
        return time.monotonic() - max(self._began, self._queue.served_at)

    def _dismiss_queue(self, outage: NoAgent) -> None:
        """Ends the waiting calls without a timeout. They would each wait for the agent again, in turn."""
        for turn in list(self._queue.waiting):
            if isinstance(turn, Turn) and turn._deadline.timeout is None:
                turn._outage = outage
                turn.leave()
                turn.notify()
