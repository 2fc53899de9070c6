"""Short calls, which may wait for an agent that starts or restarts.

A call is a generator of steps, so that the blocking client and the one for asyncio share its logic.
"""

import math
import time
from collections.abc import Callable, Generator, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from typing import TypeAlias, TypeVar

from . import _api
from ._errors import NotSent, OutcomeUnknown, Unavailable

T = TypeVar("T")
#: Yields what it waits for, a call in progress or a pause in seconds, and returns its result.
Steps: TypeAlias = Generator[_api.Call | float, None, T]
#: Converts the errors of a call to the agent at an address.
Explainer: TypeAlias = Callable[[str], AbstractContextManager[None]]

#: Seconds between attempts to reach an agent.
RETRY = 0.1
#: Seconds within which a working agent answers a question.
ANSWER_TIMEOUT = 5.0
#: Seconds after which an agent that owes an answer counts as unresponsive.
PATIENCE = 30.0
#: Seconds for which a call without a timeout waits for an agent that it has lost.
RESTART_MAX = 30.0


class Deadline:
    """The end of a timeout that begins now."""

    def __init__(self, timeout: float | None) -> None:
        self.end = math.inf if timeout is None else time.monotonic() + timeout

    def left(self) -> float | None:
        """Returns the remaining seconds, or None without a timeout."""
        return None if self.end == math.inf else max(self.end - time.monotonic(), 0.0)

    def allows_retry(self) -> bool:
        """Whether another attempt would have time for its answer. Calls without a timeout make only one."""
        return (self.left() or 0) > 2 * RETRY


def check_seconds(name: str, seconds: float | None) -> None:
    if seconds is not None and not (isinstance(seconds, int | float) and 0 <= seconds < math.inf):
        raise ValueError(f"{name} is {seconds!r}; use seconds from 0, or None")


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
        if timeout is not None:
            yield from probe(address, deadline.left())
        return (yield from ask(address, method, fields, deadline.left(), explained))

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
) -> Steps[_api.Proto]:
    """Makes one call."""
    call = _api.start(_api.shared_channel(address), method, fields, limit)
    try:
        yield call
        with explained(address):
            return call.result()
    finally:
        call.cancel()


def run(steps: Steps[T]) -> T:
    """Takes the steps in this thread."""
    try:
        while True:
            step = next(steps)
            if isinstance(step, float):
                time.sleep(step)
            else:
                step.exception()
    except StopIteration as done:
        result: T = done.value
        return result
    finally:
        steps.close()
