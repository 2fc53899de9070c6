"""Says whom a call has waited for when its time is over, in the words of crates/client/src/waits.rs."""

import time
from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum, auto

from . import _api, _calls
from ._errors import Error, OutcomeUnknown, Unavailable
from ._io.steps import Steps
from ._status import Doubt, doubt_of
from ._turns import Ticket

#: Seconds for the answer to a question that the agent answers alone, and to one that needs its member.
LOCAL_TIMEOUT = 0.25
MEMBER_TIMEOUT = 0.4
#: Seconds for which an answer also serves other calls.
ANSWER_AGE_MAX = 1.0
#: The most names in a message.
NAMES_MAX = 8

MAY_TAKE_EFFECT = "a change that was sent may still take effect"
ALONE = (
    "no other agent is connected, and this one keeps only 64 MiB of messages that no other agent has; "
    "`roundelay doctor` shows which agents are missing"
)
UNCONFIRMED = "the other agents have not yet received all data of this one; a link may be slow"
CUT_OFF = (
    "no other agent is connected; the message keeps spreading when one returns, and "
    "`roundelay doctor` shows which agents are missing"
)
NO_RECEIPT = "no other agent has confirmed the message yet; it keeps spreading, and a link may be slow"
SEARCHING = "the agent has just started, and is still looking for its group"
BEHIND = "the agent is still fetching the messages that it has missed, or a link is slow"
UNSAVED = "the agent is still catching up with its group, or its disk is slow"
TOO_FEW = "too few agents have confirmed it; `roundelay members` shows the agents that are up"
SLOW_MEMBER = "the members have not yet confirmed it; `roundelay doctor` checks each of them"

#: The number of `STATE_LEFT`.
_LEFT = 4

#: The last answer to each question, and the time of its arrival.
_answers: dict[tuple[object, ...], tuple[float, _api.Proto | None]] = {}


class Awaited(Enum):
    """The thing that a call waits for."""

    #: The answer to a question.
    ANSWER = auto()
    #: The members, which confirm that a read is current.
    CURRENT = auto()
    #: A change of a lock or a job.
    CHANGE = auto()
    #: The members, which order a message, or save a value.
    MEMBERS = auto()
    #: Room in the agent for a published message.
    ROOM = auto()
    #: Another agent that confirms a published message.
    RECEIPT = auto()
    #: The values from before the start of the agent, and its disk.
    VALUE = auto()
    #: A number of nodes.
    AUDIENCE = auto()


@dataclass(frozen=True)
class Wait:
    """The wait of one call."""

    address: str
    awaited: Awaited
    #: The size of the audience, or 0 for all nodes.
    nodes: int = 0

    def timed_out(self) -> Steps[Error]:
        """Returns the error of a call that has reached the agent, and has no answer."""
        cause = yield from self.cause()
        if self.awaited not in (Awaited.ANSWER, Awaited.CURRENT):
            return OutcomeUnknown(_api.too_late(MAY_TAKE_EFFECT, cause))

        waits_for_members = self.awaited is Awaited.CURRENT and cause != _api.unresponsive(self.address)
        return (Unavailable if waits_for_members else OutcomeUnknown)(_api.too_late(cause))

    def cause(self) -> Steps[str | None]:
        """Asks the agent why the call waits. It blames the agent only if a local question gets no answer."""
        status = yield from ask_once(self.address, "Status", LOCAL_TIMEOUT, local=True)
        if status is None:
            return _api.unresponsive(self.address)

        if problem := unconfirmed(status):
            return problem

        match self.awaited:
            case Awaited.ROOM:
                return _cause_of_publishing(status, ALONE, UNCONFIRMED)
            case Awaited.RECEIPT:
                return _cause_of_publishing(status, CUT_OFF, NO_RECEIPT)
            case Awaited.VALUE:
                return UNSAVED
            case Awaited.AUDIENCE:
                return (yield from excess_audience(self.address, self.nodes, LOCAL_TIMEOUT)) or TOO_FEW
            case _:
                return (yield from self._cause_in_group(status))

    def _cause_in_group(self, local: _api.Proto) -> Steps[str | None]:
        status = yield from ask_once(self.address, "Status", MEMBER_TIMEOUT)
        if status is None and local.through:
            return _no_answer([local.through])
        status = status or local

        names = _missing_members(status)
        if not names and self.awaited is not Awaited.ANSWER:
            names = list(status.awaited_members)

        is_for_members = self.awaited in (Awaited.CURRENT, Awaited.MEMBERS)
        return _obstacle(status) or _no_answer(names) or (SLOW_MEMBER if is_for_members else None)


def unconfirmed(status: _api.Proto) -> str | None:
    """Explains the wait of an agent, or of the member of an observer, for new addresses of `--join`."""
    if status.view == 0 or not status.unanswered:
        return None

    member = status.through or status.node
    return (
        f"{member} has always been alone in its group, and its new --join has no answer from "
        f"{_first_names(status.unanswered)}, so it grants no locks and sends no messages. "
        "Start the agent there with the same key, or repair the network. "
        f"Only if there is no other group, confirm this one on {member}: roundelay init"
    )


def excess_audience(address: str, nodes: int, limit: float) -> Steps[str | None]:
    """Returns the cause if a message waits for more nodes than its group has."""
    answer = yield from ask_once(address, "Members", limit)
    if answer is None:
        return None

    known = sum(member.state != _LEFT for member in answer.members)
    if known >= nodes:
        return None
    return f"it needs {nodes} agents, but the group has only {known}, so this may wait forever"


def ask_once(address: str, method: str, limit: float, **fields: object) -> Steps[_api.Proto | None]:
    """Asks once for all calls that wait. Returns None if there is no answer."""
    key = (address, method, limit, *fields.items())
    with Ticket(key, limit=1) as ticket:
        yield from ticket.until(ticket.is_admitted)

        if key not in _answers or time.monotonic() >= _answers[key][0] + ANSWER_AGE_MAX:
            try:
                answer = yield from _calls.read(address, method, limit, fields)
            except Error:
                answer = None
            _answers[key] = (time.monotonic(), answer)
        return _answers[key][1]


def _cause_of_publishing(status: _api.Proto, alone: str, slow: str) -> str:
    if status.provisional:
        return SEARCHING
    if status.is_alone:
        return alone

    # An id can only be checked against the stored messages once the agent has fetched them.
    return BEHIND if doubt_of(status, "values") is Doubt.BEHIND else slow


def _obstacle(status: _api.Proto) -> str | None:
    """Says why the agent can neither grant locks nor order messages, and what to do next."""
    if status.view == 0:
        return f"the agent is not in a group yet; {_way_in(status)}"
    if status.quorum:
        return unconfirmed(status)

    unheard = _missing_members(status)
    names = f" (no answer from {_first_names(unheard)})" if unheard else ""
    needs = f"; it needs {status.majority.needs}" if status.majority.needs else ""
    return f"the agent cannot reach a majority of the group{names}{needs}; `roundelay doctor` says what to do"


def _way_in(status: _api.Proto) -> str:
    if status.awaits_init:
        return (
            "if its group exists, restart it with --join and the address of a member. "
            "Only if there is no group yet, create one on this machine: roundelay init"
        )
    if status.majority.needs:
        return f"a majority needs {status.majority.needs}"
    if status.waiting_for:
        return f"it waits for {_first_names(status.waiting_for)}, which must be running"
    if not status.unanswered:
        return "`roundelay doctor` says what to do"

    port = status.unanswered[0].rpartition(":")[2]
    remedy = f"check the address, start an agent there, and open TCP port {port}"
    return f"nothing answers at {_first_names(status.unanswered)}; {remedy}"


def _no_answer(members: Sequence[str]) -> str | None:
    if not members:
        return None
    return f"the agent has no answer from {_first_names(members)}; `roundelay doctor` shows why"


def _missing_members(status: _api.Proto) -> list[str]:
    return [node.name for node in status.missing if node.member]


def _first_names(names: Sequence[str]) -> str:
    first = ", ".join(names[:NAMES_MAX])
    return first if len(names) <= NAMES_MAX else f"{first} and {len(names) - NAMES_MAX:,} more"
