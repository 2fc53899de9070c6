"""Questions whose answer is only useful if the agent vouches for it."""

from collections.abc import Callable, Hashable, Mapping

from . import _api, _calls
from ._calls import Deadline
from ._io.steps import Steps, T
from ._retry import Failure, Policy, Retry
from ._status import SETTLE_TIMEOUT
from ._turns import Turn
from ._waits import Awaited, Wait


class Question:
    """The agent and the time limits of one question, which may take several calls."""

    def __init__(self, timeout: float | None, agent: _api.Address | None) -> None:
        self.address = _api.address_of(agent)
        self.deadline = Deadline(timeout)

    def ask(self, method: str, fields: Mapping[str, object] | None = None) -> Steps[_api.Proto]:
        """Makes one call of an attempt."""
        with _calls.harmless(self.address):
            return (yield from self._retry.ask(method, fields or {}, self.deadline.after_loss().limit()))

    def repeat(
        self,
        kind: Hashable,
        attempt: Callable[[], Steps[T]],
        awaited: Awaited = Awaited.ANSWER,
        under_lock: bool = False,
    ) -> Steps[T]:
        """Waits for a turn, and repeats an attempt that raises `Unavailable`, or that finds no agent.

        Without a timeout, it does so for `SETTLE_TIMEOUT` seconds. It waits as long as for a restart under a
        lock, or if it needs the members. A question that was queued also waits for a restart of the agent.
        """
        with Turn(self.address, (kind, awaited), self.deadline) as turn:
            was_queued = yield from turn.wait()
            # The agent has to run at the start. But a lock outlives a restart of its agent.
            survives_restart = was_queued or under_lock
            is_patient = under_lock or awaited is Awaited.CURRENT

            # Without a group, the questions of a queue must not each wait for it again, in turn.
            settling = (_calls.RESTART_MAX if is_patient else SETTLE_TIMEOUT) - turn.stalled_for()
            policy = Policy(
                at_first=Failure.ANY,
                later=Failure.ANY,
                patience=None if was_queued or is_patient else SETTLE_TIMEOUT,
                settling=max(settling, 0),
            )

            if self.deadline.timeout is None and not (survives_restart or turn.follows_success()):
                yield from _calls.probe(self.address, _calls.ANSWER_TIMEOUT)
            self._retry = Retry(policy, self.deadline, Wait(self.address, awaited))
            return (yield from self._retry.run(attempt))
