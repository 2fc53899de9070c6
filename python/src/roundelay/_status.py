"""Reads whether an agent vouches for its answers."""

from enum import IntEnum, StrEnum

from ._api import Proto

#: Seconds for which a question without a timeout waits until the agent has found its group.
SETTLE_TIMEOUT = 5.0


class CatchUp(IntEnum):
    """Whether an agent has got the published messages and values from before its start."""

    COMPLETE = 0
    RUNNING = 1
    OVERDUE = 2


class Doubt(StrEnum):
    """The reason why the answer of an agent may be empty or old. The text follows the name of the agent."""

    STRAY = "is in a group of its own, apart from the one that it should join"
    OUTSIDE = "is not in a group yet, or reaches none of its members; `roundelay doctor` shows why"
    PROVISIONAL = "has just started, and is still looking for its group"
    NO_MAJORITY = "cannot reach a majority of the group; `roundelay doctor` says what to do"
    BEHIND = (
        "has not caught up with its group, so its answer may be out of date; `roundelay doctor` shows why"
    )


#: The numbers of `Reason`.
_REASONS = {2: Doubt.STRAY, 3: Doubt.PROVISIONAL, 4: Doubt.OUTSIDE, 5: Doubt.NO_MAJORITY}


def doubt_in(message: Proto, field: str) -> Doubt | None:
    return _REASONS.get(getattr(message, field).reason, Doubt.BEHIND) if message.HasField(field) else None


def doubt_of(status: Proto, subject: str = "group") -> Doubt | None:
    """Returns the doubt about a field of `Readiness`."""
    return doubt_in(status.readiness, subject)


def is_searching(status: Proto) -> bool:
    """Whether the agent has yet to find its group."""
    return doubt_of(status) in (Doubt.OUTSIDE, Doubt.PROVISIONAL)
