"""Explains a wait that may never end. The call goes on, because somebody may still remove the cause."""

import time

from . import _api, _calls
from ._io.steps import Steps
from ._status import doubt_of, remedy_of
from ._turns import Ticket

#: The number of `STATE_LEFT`.
_LEFT = 4
#: Seconds for which an answer also serves other calls. They have been waiting for longer than that.
ANSWER_AGE_MAX = 1.0

#: The last answer by address and method, and the time of its arrival.
_answers: dict[tuple[str, str], tuple[float, _api.Proto]] = {}


def on_group(address: str, subject: str) -> Steps[str | None]:
    """Returns a warning for a request that needs a majority."""
    status = yield from _ask(address, "Status")
    doubt = doubt_of(status)
    return f"{subject}: the agent at {address} {doubt}{remedy_of(status)}" if doubt else None


def on_audience(address: str, needed: int) -> Steps[str | None]:
    """Returns a warning for a message that has to reach this many nodes."""
    answer = yield from _ask(address, "Members")
    known = sum(member.state != _LEFT for member in answer.members)

    if known >= needed:
        return None
    return (
        f"the message is waiting: it needs {needed} agents, but the group has only {known}, "
        "so this may wait forever"
    )


def _ask(address: str, method: str) -> Steps[_api.Proto]:
    """Asks once for all calls that wait."""
    key = (address, method)
    with Ticket(("advice", key), limit=1) as ticket:
        yield from ticket.until(ticket.is_admitted)

        if key not in _answers or time.monotonic() >= _answers[key][0] + ANSWER_AGE_MAX:
            answer = yield from _calls.read(address, method, _calls.ANSWER_TIMEOUT)
            _answers[key] = (time.monotonic(), answer)
        return _answers[key][1]
