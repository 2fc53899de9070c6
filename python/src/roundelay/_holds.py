"""Detached holds, which need no running process, and locks that are broken."""

import getpass
import os
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial

from . import _api, _calls, _held
from ._arguments import check_texts
from ._calls import Deadline, Frozen
from ._errors import Error, LockBroken, NoAgent, NotHeld, NotSent, OutcomeUnknown, Refused, Unavailable
from ._io.call import CallError, Code
from ._io.steps import Steps
from ._request import LockOptions, LockRequest
from ._session import Caller

#: The versions of agents that would take a repeated request for a new one.
WITHOUT_ATTEMPTS = ("0.1.0", "0.1.1", "0.1.2")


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

    def attempt() -> Steps[_api.Proto]:
        yield from _calls.probe(address, request.answer_timeout())
        limit = request.deadline.with_margin()
        granted = yield from _calls.ask(address, "Detach", request.fields(), limit, _explained, advice)
        _held.forget_exchanges()
        return granted

    doubt = None
    while True:
        try:
            return _to_hold((yield from _calls.repeat(attempt, request.deadline)))
        except (NotSent, Unavailable) as error:
            # The hold of an earlier attempt may still exist.
            raise doubt or error from None
        except NoAgent as error:
            doubt = error
            if isinstance(error, Frozen) or not (
                yield from _can_repeat(address, request.deadline.after_loss())
            ):
                raise


def _can_repeat(address: str, deadline: Deadline) -> Steps[bool]:
    """Waits for a lost agent, and returns whether it releases the hold of an earlier attempt."""
    try:
        status = yield from _calls.repeat(lambda: _calls.probe(address, deadline.left()), deadline)
    except Error:
        return False
    return status.version not in WITHOUT_ATTEMPTS and deadline.allows_retry()


def renew(name: str, hold: str, timeout: float | None, agent: _api.Address | None) -> Steps[Hold]:
    return _to_hold((yield from _write("Renew", _hold_request(name, hold), timeout, agent)))


def release(name: str, hold: str, timeout: float | None, agent: _api.Address | None) -> Steps[None]:
    yield from _write("Release", _hold_request(name, hold), timeout, agent)


def break_lock(
    name: str, by: str | None, timeout: float | None, agent: _api.Address | None
) -> Steps[list[Holder]]:
    check_texts(name=name, by=by)
    answer = yield from _write("Break", {"lock": name, "by": by or _user()}, timeout, agent)
    return _to_holders(name, answer)


def _write(
    method: str, fields: dict[str, object], timeout: float | None, agent: _api.Address | None
) -> Steps[_api.Proto]:
    return _calls.write(method, fields, Deadline(timeout), _api.address_of(agent), _explained)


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
                case Code.UNIMPLEMENTED:
                    raise Refused(
                        f"the agent at {address} runs a version without holds; upgrade it"
                    ) from None
            raise


def _user() -> str:
    try:
        return getpass.getuser()
    except (KeyError, OSError):
        # The user of a container often has no name.
        return f"user {os.getuid()}"
