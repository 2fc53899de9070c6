"""Short calls, which may wait for an agent that starts, restarts or is frozen.

A call is a generator of steps, so that the blocking client and the one for asyncio share its logic.
"""

import math
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, suppress
from typing import TypeAlias

from . import _api
from ._arguments import SECONDS_MAX, check_seconds
from ._errors import Error, NoAgent, NotSent, OutcomeUnknown, Unavailable
from ._io import loop, runners
from ._io.steps import Condition, Notifier, Steps, T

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
        """Whether another attempt would have time for its answer. Calls without a timeout make only one."""
        return (self.left() or 0) > 2 * RETRY


def write(
    method: str,
    fields: Mapping[str, object],
    timeout: float | None,
    agent: _api.Address | None,
    explained: Explainer = _api.explained,
) -> Steps[_api.Proto]:
    """Makes a request that changes something. It reaches the agent at most once, unless it is refused."""
    address = _api.address_of(agent)
    deadline = Deadline(timeout)

    def attempt() -> Steps[_api.Proto]:
        yield from probe(address, deadline.after_loss().limit())
        return (yield from ask(address, method, fields, deadline.limit(), explained))

    return (yield from repeat(attempt, deadline))


def repeat(attempt: Callable[[], Steps[T]], deadline: Deadline) -> Steps[T]:
    """Repeats an attempt for as long as it certainly has no effect."""
    while True:
        try:
            return (yield from attempt())
        except (NotSent, Unavailable):
            if not deadline.allows_retry():
                yield deadline.left() or 0.0
                raise
        yield RETRY


def probe(address: str, limit: float | None) -> Steps[_api.Proto]:
    """Returns the status of the agent alone. A request on a dead connection would have an unknown outcome."""
    return read(address, "Status", limit, {"local": True})


def read(
    address: str, method: str, limit: float | None, fields: Mapping[str, object] | None = None
) -> Steps[_api.Proto]:
    """Asks a question. It changes nothing, so the caller may always repeat it."""
    with harmless():
        return (yield from ask(address, method, fields or {}, limit))


@contextmanager
def harmless() -> Iterator[None]:
    """Marks a call that changes nothing, so that its outcome is never unknown."""
    try:
        yield
    except OutcomeUnknown as error:
        raise NotSent(*error.args) from None


def ask(
    address: str,
    method: str,
    fields: Mapping[str, object],
    limit: float | None,
    explained: Explainer = _api.explained,
    advice: Advice | None = None,
) -> Steps[_api.Proto]:
    """Makes one call. Without a limit, it lasts for as long as the agent responds."""
    call = _api.start(loop.current().shared(address), method, fields, limit)
    try:
        yield from supervise(call, call.is_done, address, limit, advice, runners.warn)
        with explained(address):
            return (yield from call.result())
    finally:
        call.cancel()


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
        while limit is None and not (yield from answer.until(is_done, CHECK_INTERVAL)):
            if (yield from _is_frozen(answer, is_done, address)):
                raise Frozen(f"the agent at {address} does not respond; check whether it is suspended")
        yield from answer.until(is_done, deadline.left())
    finally:
        if adviser:
            adviser.cancel()


def _advise(advice: Advice, warn: Callable[[str], object]) -> Steps[None]:
    """Warns once, as soon as there is a reason."""
    while True:
        # The call itself reports an agent that is away.
        with suppress(Error):
            if warning := (yield from advice()):
                warn(warning)
                return
        yield CHECK_INTERVAL


def _is_frozen(answer: Notifier, is_done: Condition, address: str) -> Steps[bool]:
    """Checks the agent, but never delays the answer: it may be a lock, whose lease is already running."""
    check = _api.start(loop.current().shared(address), "Status", {"local": True})
    patience = Deadline(RESTART_MAX)
    try:
        # The call itself reports a connection that has failed.
        while not ((yield from answer.until(is_done, RETRY)) or check.is_done()):
            if patience.left() == 0:
                check.connection.is_retired = True
                return True
        return False
    finally:
        check.cancel()
