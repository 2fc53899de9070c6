"""Reads the retained values of topics."""

from dataclasses import replace

from . import _api, _calls
from ._arguments import check_flags, check_texts
from ._calls import Deadline
from ._errors import Unavailable
from ._held import is_under_lock
from ._io.runners import warn
from ._io.steps import Steps
from ._messages import Rumor, to_rumor
from ._question import Question
from ._status import CatchUp, Doubt, doubt_in
from ._waits import Awaited


def get(topic: str, local: bool, timeout: float | None, agent: _api.Address | None) -> Steps[Rumor | None]:
    found = yield from read(topic, False, local, timeout, agent)
    return found[0] if found else None


def read(
    topic: str, is_pattern: bool, local: bool, timeout: float | None, agent: _api.Address | None
) -> Steps[list[Rumor]]:
    """Returns the current values, or those of the agent."""
    check_texts(topic=topic)
    check_flags(local=local)
    reading = _Reading(topic, is_pattern, local, timeout, agent)

    attempt, awaited = (reading.local, Awaited.ANSWER) if local else (reading.current, Awaited.CURRENT)
    return (yield from reading.question.repeat("Values", attempt, awaited, is_under_lock()))


class _Reading:
    """The attempts of one read."""

    def __init__(
        self, topic: str, is_pattern: bool, local: bool, timeout: float | None, agent: _api.Address | None
    ) -> None:
        self.question = Question(timeout, agent)
        self._fields = {"topic": topic, "is_pattern": is_pattern, "local": local}
        self._patience = Deadline((timeout or 0) / 2)
        # The last quarter of the time is for reading the values that the agent has by then.
        self._catching_up = Deadline(timeout and timeout * 3 / 4)

    def current(self) -> Steps[list[Rumor]]:
        answer = yield from self._page("")
        return (yield from self._values_from(answer))

    def local(self) -> Steps[list[Rumor]]:
        """Logs a warning if the values may be out of date."""
        answer = yield from self._page("")
        while _is_awaited(answer.catch_up, self._patience) or answer.doubt.HasField("wait_ms"):
            if self._catching_up.left() == 0:
                break
            yield _calls.RETRY
            answer = yield from self._page("")

        doubt = doubt_in(answer, "doubt") if answer.catch_up == CatchUp.COMPLETE else Doubt.BEHIND
        values = yield from self._values_from(answer)
        if not doubt:
            return values

        problem = f"the agent at {self.question.address} {doubt}"
        if not values:
            raise Unavailable(problem)
        warn(problem)
        return [replace(value, may_be_old=True) for value in values]

    def _values_from(self, answer: _api.Proto) -> Steps[list[Rumor]]:
        """Returns the values of the first page, and of those that follow."""
        values = [to_rumor(value.message) for value in answer.values]
        while answer.more:
            answer = yield from self._page(values[-1].topic)
            values += [to_rumor(value.message) for value in answer.values]
        return values

    def _page(self, after: str) -> Steps[_api.Proto]:
        return self.question.ask("Values", self._fields | {"after": after})


def _is_awaited(catch_up: int, patience: Deadline) -> bool:
    return catch_up == CatchUp.RUNNING or (catch_up == CatchUp.OVERDUE and bool(patience.left()))
