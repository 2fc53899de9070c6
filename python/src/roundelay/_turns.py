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
#: The most bytes of those calls, which the agent keeps in memory. A single call may be larger.
BYTES_MAX = 64 << 20
#: Each call counts as at least this many bytes, which also limits the calls that have stepped aside.
BYTES_MIN = 8 << 10
#: A call leaves the queue when only this share of its timeout is left, but no sooner than these seconds.
RESERVE_SHARE = 1 / 4
RESERVE_MAX = 1.0
#: Seconds for which the success of a call shows the next ones of its burst that the agent runs.
SUCCESS_VALID = 0.1


@dataclass
class _Queue:
    admitted: set["Ticket"] = field(default_factory=set)
    #: The admitted tickets that have not stepped aside.
    counted: set["Ticket"] = field(default_factory=set)
    #: The bytes of all admitted tickets.
    size: int = 0
    waiting: OrderedDict["Ticket", None] = field(default_factory=OrderedDict)
    #: The time at which the last call has succeeded.
    served_at: float = -math.inf


class Ticket(Notifier):
    """A place in a queue during a `with` block. The queue admits up to `limit` tickets, in order."""

    def __init__(self, name: Hashable, limit: int, size: int = 0) -> None:
        super().__init__()
        self._queues: dict[Hashable, _Queue] = loop.current().queues
        self._name = name
        self._limit = limit
        self._size = size

    def __enter__(self) -> Self:
        self._queue = self._queues.get(self._name) or self._queues.setdefault(self._name, _Queue())
        self._queue.waiting[self] = None
        self._admit()
        return self

    def __exit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
        self.leave()

    def is_admitted(self) -> bool:
        return self in self._queue.admitted

    def step_aside(self) -> None:
        """Lets another ticket in. From now on, only the bytes of this one count."""
        self._queue.counted.discard(self)
        self._admit()

    def leave(self) -> None:
        """Gives up the place, which may happen before the end of the block."""
        queue = self._queue
        was_admitted = self.is_admitted()
        queue.waiting.pop(self, None)
        if was_admitted:
            queue.admitted.remove(self)
            queue.size -= self._size

        # A large ticket that was waiting may have held up smaller ones.
        self.step_aside()
        if was_admitted and not queue.admitted:
            del self._queues[self._name]

    def _admit(self) -> None:
        queue = self._queue
        while queue.waiting and len(queue.counted) < self._limit:
            ticket = next(iter(queue.waiting))
            if queue.admitted and queue.size + ticket._size > BYTES_MAX:
                return

            del queue.waiting[ticket]
            queue.admitted.add(ticket)
            queue.counted.add(ticket)
            queue.size += ticket._size
            ticket.notify()


class Turn(Ticket):
    """The ticket of a call. It covers all attempts, so the queue stands still while the agent restarts."""

    def __init__(self, address: str, kind: Hashable, deadline: Deadline, size: int = 0) -> None:
        super().__init__((address, kind), UNDER_WAY_MAX, max(size, BYTES_MIN))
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

    def follows_success(self) -> bool:
        """Whether the agent has served another call of this burst just before this one began, or since."""
        return self._queue.served_at > self._began - SUCCESS_VALID

    def stalled_for(self) -> float:
        """Returns the seconds for which this call has waited since the last success of an earlier one."""
        return time.monotonic() - max(self._began, self._queue.served_at)

    def _dismiss_queue(self, outage: NoAgent) -> None:
        """Ends the waiting calls without a timeout. They would each wait for the agent again, in turn."""
        for turn in list(self._queue.waiting):
            if isinstance(turn, Turn) and turn._deadline.timeout is None:
                turn._outage = outage
                del self._queue.waiting[turn]
                turn.notify()
