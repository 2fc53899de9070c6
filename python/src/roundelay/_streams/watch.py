"""Warns a reader of ordered messages whose agent cannot deliver any."""

import logging
import threading
import time
from collections.abc import Callable

from .. import _api, _calls
from .._errors import Error
from .._status import Doubt, is_searching
from .link import Link

#: Seconds between two checks of the agent.
INTERVAL = 1.0
#: Seconds for which a problem has to last. Each change of the group causes a short one.
TOLERANCE = 1.5

_log = logging.getLogger("roundelay")


class Watch:
    """Checks the status of the agent in a thread, until the link is stopped."""

    def __init__(self, link: Link, problem_of: Callable[[_api.Proto], str | None]) -> None:
        self._link = link
        self._problem_of = problem_of
        self._problem_since: float | None = None
        self._warned: str | None = None
        #: The first status of the agent in a group.
        self.joined: _api.Proto | None = None
        threading.Thread(target=self._run, name="roundelay watch", daemon=True).start()

    def warn(self, problem: str) -> None:
        """Logs a problem, unless this outage was already reported."""
        # An outage may change from one doubt to another, but other problems are news.
        kind = "doubt" if isinstance(problem, Doubt) else problem
        if kind != self._warned:
            self._warned = kind
            _log.warning(
                "ordered messages may be late or missing: the agent at %s %s", self._link.address, problem
            )

    def _run(self) -> None:
        while not self._link.is_stopped:
            try:
                status = _calls.run(_calls.read(self._link.address, "Status", _calls.ANSWER_TIMEOUT))
            except Error:
                # The link reports an agent that is away.
                self._problem_since = None
            else:
                self._check(status)
            time.sleep(INTERVAL if self.joined else 2 * _calls.RETRY)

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
