"""The nodes and the jobs of the group."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Literal

from . import _api
from ._arguments import check_texts
from ._calls import Deadline, Frozen
from ._errors import NoAgent, NotSent, Refused, Unavailable
from ._io.runners import warn
from ._io.steps import Steps
from ._jobs import Job, Run, to_job, to_run
from ._question import Question
from ._retry import Failure, Policy, Retry
from ._status import Doubt, doubt_of
from ._turns import Turn
from ._waits import Awaited, Wait, unconfirmed

State = Literal["up", "suspect", "down", "left", "unknown"]
_STATES: dict[int, State] = {1: "up", 2: "suspect", 3: "down", 4: "left"}


@dataclass(frozen=True)
class Member:
    """A node that the agent knows."""

    name: str
    role: Literal["member", "observer", "outside"]
    """A node is "outside" if it has not joined yet, or if the group has removed it."""
    state: State
    """The state that the agent sees. If the agent is cut off, the others appear to be down."""
    address: str | None
    """Its address for other nodes."""
    zone: str | None


def members(timeout: float | None, agent: _api.Address | None) -> Steps[list[Member]]:
    answer, _ = yield from _read("Members", _doubt_of_members, timeout, agent)
    return [_to_member(member) for member in answer.members]


def jobs(timeout: float | None, agent: _api.Address | None) -> Steps[list[Job]]:
    answer, may_be_old = yield from _read("Jobs", doubt_of, timeout, agent)
    _require_jobs(answer, may_be_old)
    return [to_job(job, may_be_old) for job in answer.jobs]


def history(name: str, timeout: float | None, agent: _api.Address | None) -> Steps[list[Run]]:
    check_texts(job=name)
    answer, may_be_old = yield from _read("Jobs", doubt_of, timeout, agent, name=name)
    _require_jobs(answer, may_be_old)
    job = next((job for job in answer.jobs if job.name == name), None)

    if job is None:
        raise Refused(f"there is no job {name}; jobs() lists them")
    return [to_run(run, may_be_old) for run in job.history]


def set_paused(name: str, paused: bool, timeout: float | None, agent: _api.Address | None) -> Steps[None]:
    check_texts(job=name)
    address = _api.address_of(agent)
    deadline = Deadline(timeout)

    with Turn(address, "PauseJob", deadline) as turn:
        repeated = Failure.WITHOUT_EFFECT if (yield from turn.wait()) else Failure.NONE
        retry = Retry(Policy(at_first=repeated, later=repeated), deadline, Wait(address, Awaited.CHANGE))
        try:
            yield from retry.write("PauseJob", {"name": name, "paused": paused})
        except NoAgent as error:
            # A call that has lost its answer has not waited for the agent, so it must not end the queue.
            if not isinstance(error, NotSent | Frozen):
                turn.leave()
            raise


def _read(
    method: str,
    doubt_in: Callable[[_api.Proto], Doubt | None],
    timeout: float | None,
    agent: _api.Address | None,
    **fields: object,
) -> Steps[tuple[_api.Proto, bool]]:
    """Asks once the agent has no doubt, or is a stray. Returns the answer, and whether it may be old."""
    question = Question(timeout, agent)

    def attempt() -> Steps[tuple[_api.Proto, bool]]:
        status = yield from question.ask("Status")
        doubt = doubt_in(status)
        if doubt is Doubt.STRAY:
            warn(f"the agent at {question.address} {doubt}")
        elif doubt:
            raise Unavailable(unconfirmed(status) or f"the agent at {question.address} {doubt}")
        elif method == "Jobs":
            # An agent needs a few seconds to notice that it is cut off. A read of any value takes a round
            # of all members, and so shows that the agent has missed no change of a job.
            yield from question.ask("Values", {"topic": "jobs", "sizes_only": True})
        return (yield from question.ask(method, fields)), doubt is not None

    return (yield from question.repeat(method, attempt))


def _require_jobs(answer: _api.Proto, may_be_old: bool) -> None:
    """An empty answer has no place for the doubt, and the right group may have jobs."""
    if may_be_old and not answer.jobs:
        raise Unavailable(f"the agent knows no such job, but it {Doubt.STRAY}")


def _doubt_of_members(status: _api.Proto) -> Doubt | None:
    """The list is most useful when the majority is missing, so any group will do."""
    doubt = doubt_of(status)
    return doubt if status.view == 0 or status.provisional or doubt is Doubt.STRAY else None


def _to_member(member: _api.Proto) -> Member:
    return Member(
        name=member.name,
        role="member" if member.member else "observer" if member.observer else "outside",
        state=_STATES.get(member.state, "unknown"),
        address=member.address or None,
        zone=member.zone or None,
    )
