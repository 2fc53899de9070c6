"""Explains a wait that may never end. The call goes on, because somebody may still remove the cause."""

from . import _calls, _waits
from ._io.steps import Steps
from ._status import doubt_of


def on_group(address: str, subject: str) -> Steps[str | None]:
    """Returns a warning for a request that needs a majority."""
    status = yield from _waits.ask_once(address, "Status", _calls.ANSWER_TIMEOUT)
    if status is None or not (doubt := doubt_of(status)):
        return None

    remedy = f"; a majority needs {status.majority.needs}" if status.majority.needs else ""
    return f"{subject}: the agent at {address} {doubt}{remedy}"


def on_audience(address: str, needed: int) -> Steps[str | None]:
    """Returns a warning for a message that has to reach this many nodes."""
    cause = yield from _waits.excess_audience(address, needed, _calls.ANSWER_TIMEOUT)
    return cause and f"the message is waiting: {cause}"
