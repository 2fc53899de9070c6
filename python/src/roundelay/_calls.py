"""Single attempts of short calls, whose agent may be slow or frozen.

A call is a generator of steps, so that the blocking client and the one for asyncio share its logic.
"""

import math
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from typing import ClassVar, TypeAlias

from . import _api
from ._arguments import SECONDS_MAX, check_seconds
from ._errors import NoAgent, NotSent, OutcomeUnknown
from ._io import loop, runners
from ._io.call import Call, Code
from ._io.connection import Connection
from ._io.steps import Condition, Notifier, Steps

#: Returns the reason why a call may wait forever, if there is one.
Advice: TypeAlias = Callable[[], Steps[str | None]]
#: Converts the errors of a call to the agent at an address.
Explainer: TypeAlias = Callable[[str], AbstractContextManager[None]]

#: Seconds between attempts to reach an agent.
RETRY = 0.1
#: Seconds within which a working agent answers a question.
ANSWER_TIMEOUT = 5.0
#: Seconds for which a call without a timeout waits for an agent that it has lost, or that is frozen.
RESTART_MAX = 30.0
#: An agent has accepted a call that it keeps open for these seconds.
ACCEPTED_AFTER = 2.0
#: Seconds for an answer that is due when the timeout ends. The only attempt of a timeout of 0 has them, too.
MARGIN = 3.0
#: Seconds between checks of the agent during a long call.
CHECK_INTERVAL = 5.0
#: Seconds after which a call looks for the reason of its wait.
ADVICE_AFTER = 2.0


class Frozen(NoAgent):
    """The agent has not responded for as long as the call may wait for it."""


class Deadline:
    """The end of a timeout that begins now."""

    def __init__(self, timeout: float | None) -> None:
        check_seconds("timeout", timeout)
        self.timeout = timeout
        self.end = math.inf if timeout is None else time.monotonic() + min(float(timeout), SECONDS_MAX)

    def left(self) -> float | None:
        """Returns the remaining seconds, or None without a timeout."""
        return None if self.end == math.inf else max(self.end - time.monotonic(), 0.0)

    def limit(self) -> float | None:
        """Returns the seconds for the next answer, or None without a timeout."""
        return MARGIN if self.timeout == 0 else self.left()

    def with_margin(self) -> float | None:
        """Like `limit`, for a call whose timeout the agent enforces."""
        left = self.left()
        return None if left is None else left + MARGIN

    def after_loss(self) -> "Deadline":
        """Returns the end of the wait for an agent that is away from now on."""
        return Deadline(RESTART_MAX) if self.timeout is None else self

    def allows_retry(self) -> bool:
        """Whether another attempt would have time for its answer."""
        return (self.left() or 0) > 2 * RETRY


def probe(address: str, limit: float | None) -> Steps[_api.Proto]:
    """Returns the status of the agent alone. A request on a dead connection would have an unknown outcome."""
    return read(address, "Status", limit, {"local": True})


def read(
    address: str, method: str, limit: float | None, fields: Mapping[str, object] | None = None
) -> Steps[_api.Proto]:
    """Asks a question. It changes nothing, so the caller may always repeat it."""
    with harmless(address):
        return (yield from ask(address, method, fields or {}, limit))


@contextmanager
def harmless(address: str) -> Iterator[None]:
    """Marks a call that changes nothing, so that its outcome is never unknown."""
    try:
        yield
    except _api.Unanswered:
        raise NotSent(_api.too_late(_api.unresponsive(address))) from None
    except OutcomeUnknown as error:
        raise NotSent(*error.args) from None


def ask(
    address: str,
    method: str,
    fields: Mapping[str, object],
    limit: float | None,
    explained: Explainer = _api.explained,
    advice: Advice | None = None,
    on_accepted: Callable[[], object] | None = None,
) -> Steps[_api.Proto]:
    """Makes one call. Without a limit, it lasts for as long as the agent responds."""
    began = time.monotonic()
    call = _api.start(loop.current().shared(address), method, fields, limit)
    try:
        yield from supervise(call, call.is_done, address, limit, advice, runners.warn)
        if on_accepted and was_accepted(call, began):
            on_accepted()

        with explained(address):
            return (yield from call.result())
    except Frozen as error:
        if call.stream:
            raise
        raise NotSent(*error.args) from None
    finally:
        call.cancel()


def was_accepted(call: Call, began: float) -> bool:
    """Whether the agent has answered a call that has just ended, or has kept it open for long enough."""
    if not (call.stream and call.is_done()):
        return False
    if call.error is None:
        return True
    return call.error.code != Code.DEADLINE_EXCEEDED and time.monotonic() >= began + ACCEPTED_AFTER


def supervise(
    answer: Notifier,
    is_done: Condition,
    address: str,
    limit: float | None,
    advice: Advice | None,
    warn: Callable[[str], object],
) -> Steps[None]:
    """Waits for an answer: up to the limit, or without one for as long as the agent responds."""
    deadline = Deadline(limit)
    if (yield from answer.until(is_done, ADVICE_AFTER if limit is None else min(limit, ADVICE_AFTER))):
        return

    adviser = loop.spawn(_advise(advice, warn)) if advice else None
    try:
        if limit is None:
            yield from _await_while_responsive(answer, is_done, address)
        else:
            yield from answer.until(is_done, deadline.left())
    finally:
        if adviser:
            adviser.cancel()


def _advise(advice: Advice, warn: Callable[[str], object]) -> Steps[None]:
    """Warns once, as soon as there is a reason."""
    while not (warning := (yield from advice())):
        yield CHECK_INTERVAL
    warn(warning)


def _await_while_responsive(answer: Notifier, is_done: Condition, address: str) -> Steps[None]:
    """Checks the agent, but never delays the answer: it may be a lock, whose lease is already running."""
    if (yield from answer.until(is_done, CHECK_INTERVAL)):
        return

    began = time.monotonic()
    with _Monitor.of(loop.current().shared(address)) as monitor:
        while not monitor.is_frozen(began):
            if (yield from answer.until(is_done, CHECK_INTERVAL)):
                return
    raise Frozen(f"{_api.unresponsive(address)}; check whether it is suspended")


class _Monitor:
    """Checks the agent once for all calls that wait on a connection."""

    _in_use: ClassVar[dict[Connection, "_Monitor"]] = {}

    def __init__(self, address: str) -> None:
        self._address = address
        self._users = 0
        self._check: Call | None = None
        self._asked_at = -math.inf

    @classmethod
    @contextmanager
    def of(cls, connection: Connection) -> Iterator["_Monitor"]:
        monitor = cls._in_use.setdefault(connection, cls(connection.address))
        monitor._users += 1
        try:
            yield monitor
        finally:
            monitor._users -= 1
            if not monitor._users:
                del cls._in_use[connection]
                if monitor._check:
                    monitor._check.cancel()

    def is_frozen(self, since: float) -> bool:
        """Begins a check if one is due. Returns whether the agent has been silent for too long since then."""
        now = time.monotonic()
        # The waiting call itself reports a connection that has failed.
        if self._check is None or (self._check.is_done() and now >= self._asked_at + CHECK_INTERVAL):
            self._check = _api.start(loop.current().shared(self._address), "Status", {"local": True})
            self._asked_at = now

        if self._check.is_done() or now < max(self._asked_at, since) + RESTART_MAX:
            return False
        self._check.connection.is_retired = True
        return True
