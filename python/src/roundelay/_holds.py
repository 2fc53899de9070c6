"""Detached holds, which need no running process, and locks that are broken."""

import getpass
import os
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial

from . import _api, _calls
from ._arguments import check_texts
from ._calls import Deadline
from ._errors import LockBroken, NotHeld, OutcomeUnknown
from ._io.call import CallError, Code
from ._io.steps import Steps
from ._request import LockOptions, LockRequest, answer_timeout
from ._retry import Failure, Policy, Retry
from ._session import Caller
from ._waits import Awaited, Wait

#: The agent releases the hold of an earlier attempt.
ACQUIRING = Policy(at_first=Failure.UNKNOWN, later=Failure.ANY)
#: A renewal or a release names its hold, so a second one does no harm.
CHANGING = Policy()
#: A second attempt could break the lock of the next holder.
BREAKING = Policy(with_timeout=Failure.WITHOUT_EFFECT)


@dataclass(frozen=True)
class Hold:
    """A lock that the group keeps until it is released, or until it expires."""

    name: str
    id: str
    """Renews and releases the hold, on any machine."""
    fence: int
    """The fencing token, which grows with every grant. Pass it to storage, so it can reject late writes."""
    slot: int | None
    """The number of the permit, from 0, if the lock has permits."""
    ttl: float
    """Seconds for which each renewal makes the hold valid."""
    valid_for: float
    """Seconds for which the hold was still valid when the agent answered."""


@dataclass(frozen=True)
class Holder:
    """A client whose lock was broken."""

    machine: str
    """The name of the agent through which it has acquired the lock."""
    fence: int
    note: str | None


def acquire(options: LockOptions, agent: _api.Address | None) -> Steps[Hold]:
    if options.ttl is None:
        raise ValueError("ttl is None, but a detached lock has to expire; use seconds")
    address = _api.address_of(agent)
    caller = Caller(address)
    request = LockRequest(options, caller.is_nested())
    advice = partial(caller.advice_on, options.name)
    retry = Retry(ACQUIRING, request.deadline, Wait(address, Awaited.CHANGE))

    def attempt() -> Steps[_api.Proto]:
        yield from _calls.probe(address, answer_timeout(retry))

        limit = request.deadline.with_margin()
        return (yield from retry.ask("Detach", request.fields(), limit, _explained, advice))

    return _to_hold((yield from retry.run(attempt)))


def renew(name: str, hold: str, timeout: float | None, agent: _api.Address | None) -> Steps[Hold]:
    fields = _hold_request(name, hold)
    retry = _change(CHANGING, timeout, agent)
    return _to_hold((yield from retry.write("Renew", fields, _explained)))


def release(name: str, hold: str, timeout: float | None, agent: _api.Address | None) -> Steps[None]:
    fields = _hold_request(name, hold)
    retry = _change(CHANGING, timeout, agent)

    try:
        yield from retry.write("Release", fields, _explained)
    except NotHeld:
        # An earlier attempt may have released the hold.
        if not retry.doubt:
            raise


def break_lock(
    name: str, by: str | None, timeout: float | None, agent: _api.Address | None
) -> Steps[list[Holder]]:
    check_texts(name=name, by=by)
    fields = {"lock": name, "by": by or _user()}
    retry = _change(BREAKING, timeout, agent)

    answer = yield from retry.write("Break", fields, _explained)
    return _to_holders(name, answer)


def _change(policy: Policy, timeout: float | None, agent: _api.Address | None) -> Retry:
    return Retry(policy, Deadline(timeout), Wait(_api.address_of(agent), Awaited.CHANGE))


def _hold_request(name: str, hold: str) -> dict[str, object]:
    check_texts(name=name)
    if not isinstance(hold, str):
        raise TypeError(f"the id of a hold must be str, not {type(hold).__name__}; pass Hold.id")
    return {"lock": name, "hold": hold}


def _to_hold(hold: _api.Proto) -> Hold:
    slot = hold.slot if hold.HasField("slot") else None
    return Hold(hold.lock, hold.id, hold.fence, slot, hold.ttl_ms / 1e3, hold.valid_ms / 1e3)


def _to_holders(name: str, answer: _api.Proto) -> list[Holder]:
    """Returns the holders that were told to stop. Raises `OutcomeUnknown` if others remain."""
    if machines := sorted({holder.member for holder in answer.unreachable}):
        raise OutcomeUnknown(
            f"cannot stop the holder that got {name} from {', '.join(machines)}: the member does not answer, "
            "or the holder uses the Rust library; try again, or stop that program"
        )
    return [Holder(holder.member, holder.fence, holder.note or None) for holder in answer.broken]


@contextmanager
def _explained(address: str) -> Iterator[None]:
    """Converts the errors of the calls for holds."""
    with _api.explained(address):
        try:
            yield
        except CallError as failed:
            match failed.code:
                case Code.NOT_FOUND:
                    raise NotHeld(failed.details) from None
                case Code.ABORTED:
                    raise LockBroken(failed.details) from None
            raise


def _user() -> str:
    try:
        return getpass.getuser()
    except (KeyError, OSError):
        # The user of a container often has no name.
        return f"user {os.getuid()}"
