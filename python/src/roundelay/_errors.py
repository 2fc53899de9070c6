"""The exceptions of the client."""


class Error(Exception):
    """The base class of all errors of Roundelay."""


class Refused(Error):
    """The request did not take effect, and never will."""


class JobWithheld(Refused):
    """The job does not run, although it has not succeeded.

    `reason` is "paused", "late", "exhausted" or "broken".
    """

    def __init__(self, message: str, reason: str = "") -> None:
        super().__init__(message)
        self.reason = reason


class LockBusy(Refused):
    """Another client held the lock until the timeout."""


class Unavailable(Refused):
    """The agent cannot serve the request now, for example because it is not in its group. Try again later."""


class Conflict(Refused):
    """The condition of a change does not hold. `version` is the current one, or None if there is no value."""

    def __init__(self, message: str, version: str | None = None) -> None:
        super().__init__(message)
        self.version = version


class NotHeld(Refused):
    """The lock has no hold with this id. The hold was released, has expired, or never existed."""


class LockBroken(NotHeld):
    """Somebody has broken the lock. End the work, and then release the hold."""


class OutcomeUnknown(Error):
    """The request may have taken effect: a message may still arrive, or a hold may exist until it expires."""


class NoAgent(OutcomeUnknown):
    """The agent cannot be reached, or has stopped during the call."""


class NotSent(NoAgent):
    """The request has not reached the agent or has no effect, so it is safe to repeat."""


class TooFewNodes(Error):
    """The message is published and keeps spreading, but only `reached` nodes have confirmed it in time.

    `missing` has the names of the other live nodes, or some of them if there are many.
    """

    def __init__(self, reached: int, missing: list[str]) -> None:
        super().__init__(reached, missing)
        self.reached = reached
        self.missing = missing

    def __str__(self) -> str:
        names = f"; missing: {', '.join(self.missing)}" if self.missing else ""
        return (
            f"too few agents have confirmed the message in time ({self.reached}{names}); it keeps spreading"
        )


class StreamClosed(Error):
    """The stream has no further messages, because it was closed or is complete."""


class LockLost(Error):
    """The lock was lost before its block ended. Another client may hold it by now."""


class MessagesMissed(Error):
    """The ordered messages from `first` to `last` are not available. The stream continues after them."""

    def __init__(self, first: int, last: int) -> None:
        super().__init__(first, last)
        self.first = first
        self.last = last

    def __str__(self) -> str:
        return f"any messages at positions {self.first} to {self.last} are no longer available"
