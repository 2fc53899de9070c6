"""Warns a reader of ordered messages whose agent cannot deliver any."""

import logging
import random
import time
from collections.abc import Callable

from .. import _api, _calls
from .._errors import Error
from .._io import loop
from .._io.steps import Steps
from .._status import Doubt, is_searching
from .link import Link

#: Seconds between two checks of the agent.
INTERVAL = 1.0
#: Seconds for which a problem has to last. Each change of the group causes a short one.
TOLERANCE = 1.5

#: The last status of each agent, and when it has arrived.
_statuses: dict[str, tuple[float, _api.Proto]] = {}

_log = logging.getLogger("roundelay")


class Watch:
    """Checks the status of the agent in a task, until the link is stopped."""

    def __init__(self, link: Link, problem_of: Callable[[_api.Proto], str | None]) -> None:
        self._link = link
        self._problem_of = problem_of
        self._problem_since: float | None = None
        self._warned: str | None = None
        #: The first status of the agent in a group.
        self.joined: _api.Proto | None = None
        loop.spawn(self._run())

    def warn(self, problem: str) -> None:
        """Logs a problem, unless this outage was already reported."""
        # An outage may change from one doubt to another, but other problems are news.
        kind = "doubt" if isinstance(problem, Doubt) else problem
        if kind != self._warned:
            self._warned = kind
            _log.warning(
                "ordered messages may be late or missing: the agent at %s %s", self._link.address, problem
            )

    def _run(self) -> Steps[None]:
        while not self._link.is_stopped:
            try:
                status = yield from self._status()
            except Error:
                # The link reports an agent that is away.
                self._problem_since = None
            else:
                self._check(status)

            # Streams that have begun together would all find the shared status too old.
            yield random.SystemRandom().uniform(0.8, 1) * (INTERVAL if self.joined else 2 * _calls.RETRY)

    def _status(self) -> Steps[_api.Proto]:
        """Returns a status. Another stream's will do if it shows no problem, which may be due to its age."""
        address = self._link.address
        if self.joined and address in _statuses:
            received, status = _statuses[address]
            if time.monotonic() < received + INTERVAL / 2 and self._problem_of(status) is None:
                return status

        status = yield from _calls.read(address, "Status", _calls.ANSWER_TIMEOUT)
        _statuses[address] = (time.monotonic(), status)
        return status

    def _check(self, status: _api.Proto) -> None:
        if self.joined is None and not is_searching(status):
            self.joined = status

        problem = self._problem_of(status)
        if problem is None:
            self._problem_since = None
            self._warned = None
        elif self._problem_since is None:
            self._problem_since = time.monotonic()
        elif time.monotonic() - self._problem_since >= TOLERANCE and not self._link.is_stopped:
            self.warn(problem)
