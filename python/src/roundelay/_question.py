"""Questions whose answer is only useful if the agent vouches for it."""

from collections.abc import Callable, Hashable, Mapping

from . import _api, _calls
from ._calls import Deadline
from ._io.steps import Steps, T
from ._status import SETTLE_TIMEOUT
from ._turns import Turn


class Question:
    """The agent and the time limits of one question, which may take several calls."""

    def __init__(self, timeout: float | None, agent: _api.Address | None) -> None:
        self.address = _api.address_of(agent)
        self.deadline = Deadline(timeout)

    def ask(self, method: str, fields: Mapping[str, object] | None = None) -> Steps[_api.Proto]:
        return _calls.read(self.address, method, self.deadline.after_loss().limit(), fields)

    def repeat(self, kind: Hashable, attempt: Callable[[], Steps[T]], under_lock: bool = False) -> Steps[T]:
        """Waits for a turn, and repeats an attempt that raises `Unavailable`, or that finds no agent.

        Without a timeout, it does so for `SETTLE_TIMEOUT` seconds, or under a lock as long as for a restart.
        A question that was queued also waits for a restart of the agent.
        """
        with Turn(self.address, kind, self.deadline) as turn:
            was_queued = yield from turn.wait()
            if self.deadline.timeout is not None:
                return (yield from _calls.repeat(attempt, self.deadline))

            patience = _calls.RESTART_MAX if under_lock else SETTLE_TIMEOUT
            # Without a group, the questions of a queue must not each wait for it again, in turn.
            left = max(patience - turn.stalled_for(), 0)
            if was_queued:
                return (yield from _calls.repeat(attempt, Deadline(left), Deadline(_calls.RESTART_MAX)))

            # The agent has to run at the start. But a lock outlives a restart of its agent.
            if not under_lock:
                yield from _calls.probe(self.address, _calls.ANSWER_TIMEOUT)
            return (yield from _calls.repeat(attempt, Deadline(left)))
