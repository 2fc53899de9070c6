"""Short calls, which may wait for an agent that starts, restarts or is frozen.

A call is a generator of steps, so that the blocking client and the one for asyncio share its logic.
"""

import math
import time
from collections.abc import Callable, Generator, Iterator, Mapping
from concurrent import futures
from contextlib import AbstractContextManager, contextmanager, suppress
from typing import NamedTuple, TypeAlias, TypeVar

import grpc

from . import _api
from ._errors import NoAgent, NotSent, OutcomeUnknown, Unavailable


class Wait(NamedTuple):
    """A step that ends when a future is done, or after this many seconds."""

    future: _api.Call
    seconds: float | None = None


T = TypeVar("T")
#: Yields each wait, or the seconds of a pause, and returns its result.
Steps: TypeAlias = Generator[Wait | float, None, T]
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


class Frozen(NoAgent):
    """The agent has not responded for as long as the call may wait for it."""


class Deadline:
    """The end of a timeout that begins now."""

    def __init__(self, timeout: float | None) -> None:
        self.timeout = timeout
        self.end = math.inf if timeout is None else time.monotonic() + timeout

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
) -> Steps[_api.Proto]:
    """Makes one call. Without a limit, it lasts for as long as the agent responds."""
    channel = _api.shared_channel(address)
    call = _api.start(channel, method, fields, limit)
    try:
        if limit is None:
            yield from supervise(call, channel, address)
        else:
            yield Wait(call)

        with explained(address):
            return call.result()
    finally:
        call.cancel()


def supervise(answer: _api.Call, channel: grpc.Channel, address: str) -> Steps[None]:
    """Waits for an answer for as long as the agent responds."""
    while not answer.done():
        yield Wait(answer, CHECK_INTERVAL)
        if not answer.done() and (yield from _is_frozen(answer, channel)):
            raise Frozen(f"the agent at {address} does not respond; check whether it is suspended")


def _is_frozen(answer: _api.Call, channel: grpc.Channel) -> Steps[bool]:
    """Checks the agent, but never delays the answer: it may be a lock, whose lease is already running."""
    check = _api.start(channel, "Status", {"local": True}, RESTART_MAX)
    try:
        while not (answer.done() or check.done()):
            yield Wait(answer, RETRY)

        # The call itself reports a connection that has failed.
        return not answer.done() and check.code() == grpc.StatusCode.DEADLINE_EXCEEDED
    finally:
        check.cancel()


def run(steps: Steps[T]) -> T:
    """Takes the steps in this thread."""
    try:
        while True:
            step = next(steps)
            if not isinstance(step, Wait):
                time.sleep(step)
            elif isinstance(step.future, futures.Future):
                # Its own methods raise TimeoutError, and so may a signal handler of the application.
                futures.wait([step.future], step.seconds)
            else:
                with suppress(grpc.FutureTimeoutError):
                    step.future.exception(step.seconds)
    except StopIteration as done:
        result: T = done.value
        return result
    finally:
        steps.close()
