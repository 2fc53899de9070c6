"""Questions whose answer is only useful if the agent vouches for it."""

from collections.abc import Callable, Mapping

from . import _api, _calls
from ._calls import Deadline
from ._io.steps import Steps, T
from ._status import SETTLE_TIMEOUT


class Question:
    """The agent and the time limits of one question, which may take several calls."""

    def __init__(self, timeout: float | None, agent: _api.Address | None) -> None:
        self.address = _api.address_of(agent)
        self.deadline = Deadline(timeout)

    def ask(self, method: str, fields: Mapping[str, object] | None = None) -> Steps[_api.Proto]:
        return _calls.read(self.address, method, self.deadline.after_loss().limit(), fields)

    def repeat(self, attempt: Callable[[], Steps[T]], patience: float = SETTLE_TIMEOUT) -> Steps[T]:
        """Repeats an attempt that raises `Unavailable`, or that finds no agent.

        Without a timeout, it does so for `patience` seconds.
        """
        deadline = self.deadline
        if deadline.timeout is None:
            # The question then waits for the group, but not for the start of the agent.
            yield from _calls.probe(self.address, _calls.ANSWER_TIMEOUT)
            deadline = Deadline(patience)

        return (yield from _calls.repeat(attempt, deadline))
