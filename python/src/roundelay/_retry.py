"""Repeats the attempts of a call while its agent is away (docs/scripts.md).

A call states its `Policy`. Only `Retry` knows when an outage begins and ends, and when the call gives up.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from enum import Flag, auto

from . import _api, _calls
from ._calls import Deadline, Frozen
from ._errors import Error, NotSent, OutcomeUnknown, Unavailable
from ._io.steps import Steps, T
from ._waits import Wait


class Failure(Flag):
    """The ways in which an attempt can fail, although a later one may succeed."""

    NONE = 0
    #: The request has not reached the agent.
    ABSENT = auto()
    #: The agent cannot serve the request now.
    REFUSED = auto()
    #: The request may have taken effect.
    UNKNOWN = auto()

    WITHOUT_EFFECT = ABSENT | REFUSED
    ANY = ABSENT | REFUSED | UNKNOWN


@dataclass(frozen=True)
class Policy:
    """The failures after which a call makes another attempt."""

    with_timeout: Failure = Failure.ANY
    #: Applies without a timeout, to a first attempt that the agent has not accepted.
    at_first: Failure = Failure.NONE
    #: Applies without a timeout, to all other attempts.
    later: Failure = Failure.NONE
    #: Seconds for each outage of a call without a timeout. The default is `RESTART_MAX`.
    patience: float | None = None
    #: Replaces the patience for as long as the agent runs and only refuses.
    settling: float | None = None
    #: Whether an attempt can have an effect that outlasts the call.
    has_effect: bool = True


class Final(Exception):
    """Ends a call with this error, whatever its policy says."""

    def __init__(self, error: Error) -> None:
        super().__init__(error)
        self.error = error


class Retry:
    """The attempts of one call, which begin now."""

    def __init__(self, policy: Policy, deadline: Deadline, wait: Wait) -> None:
        self._policy = policy
        self._wait = wait
        self._deadline = deadline
        #: The error of the last attempt that may have taken effect.
        self.doubt: OutcomeUnknown | None = None

        self._repeated = policy.at_first
        self._outage = self._new_outage()
        self._settling = None if policy.settling is None else Deadline(policy.settling)
        #: The outage that begins if the agent is lost after it has accepted the current attempt.
        self._next_outage: Deadline | None = None
        self._may_be_stopping = True

    def run(self, attempt: Callable[[], Steps[T]]) -> Steps[T]:
        """Returns the result of the first attempt that succeeds."""
        while True:
            try:
                return (yield from attempt())
            except Final as final:
                raise final.error from final.__cause__
            except _api.Mismatch as error:
                if self.doubt:
                    raise OutcomeUnknown(f"an earlier attempt may have taken effect; {error}") from None
                raise
            except (OutcomeUnknown, Unavailable) as error:
                end = self._note_failure(error)
                if not end.allows_retry():
                    yield end.left() or 0.0
                    raise (self.doubt or error) from None
            yield _calls.RETRY

    def write(
        self, method: str, fields: Mapping[str, object], explained: _calls.Explainer = _api.explained
    ) -> Steps[_api.Proto]:
        """Like `run`, for a change whose attempts are all alike."""

        def attempt() -> Steps[_api.Proto]:
            yield from _calls.probe(self._wait.address, self.limit())
            return (yield from self.ask(method, fields, self._deadline.limit(), explained))

        return self.run(attempt)

    def ask(
        self,
        method: str,
        fields: Mapping[str, object],
        limit: float | None,
        explained: _calls.Explainer = _api.explained,
        advice: _calls.Advice | None = None,
    ) -> Steps[_api.Proto]:
        """Makes one call of an attempt. If the limit passes, the error says whom it has waited for."""
        address = self._wait.address
        # An agent also returns its status while it refuses everything else.
        on_accepted = None if method == "Status" else self.note_accepted

        try:
            return (yield from _calls.ask(address, method, fields, limit, explained, advice, on_accepted))
        except _api.Unanswered:
            raise (yield from self._wait.timed_out()) from None

    def limit(self) -> float | None:
        """Returns the seconds in which the agent has to show that it runs."""
        return (self._outage if self._deadline.timeout is None else self._deadline).limit()

    def note_accepted(self) -> None:
        """Notes that the agent has served the current attempt until now."""
        self._next_outage = self._new_outage()

    def note_queued(self) -> None:
        """Like `note_accepted`, if the agent has said so. That counts even if a refusal follows."""
        self._outage = self._new_outage()
        self._repeated = self._policy.later

    def _note_failure(self, error: OutcomeUnknown | Unavailable) -> Deadline:
        """Returns the time until which the call may be repeated."""
        failure = Failure.REFUSED
        if isinstance(error, OutcomeUnknown):
            failure = Failure.ABSENT if isinstance(error, NotSent) else Failure.UNKNOWN
            if failure is Failure.UNKNOWN and self._policy.has_effect:
                self.doubt = error

        if self._deadline.timeout is not None:
            return self._deadline if failure in self._policy.with_timeout else Deadline(0)

        self._update_outage(is_refused=failure is Failure.REFUSED)
        if failure not in self._repeated or isinstance(error, Frozen):
            return Deadline(0)
        self._repeated = self._policy.later
        return self._settling or self._outage

    def _update_outage(self, is_refused: bool) -> None:
        if not is_refused:
            self._settling = None
            self._may_be_stopping = True

        # An agent that stops refuses the calls that it has accepted, but only once. An observer without a
        # member also keeps each call for some seconds before it refuses it, which must not go on forever.
        if self._next_outage and self._may_be_stopping:
            self._outage = self._next_outage
            self._may_be_stopping = not is_refused
            if not is_refused:
                self._repeated = self._policy.later
        self._next_outage = None

    def _new_outage(self) -> Deadline:
        return Deadline(self._policy.patience or _calls.RESTART_MAX)
