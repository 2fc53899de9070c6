"""Detached holds, which need no running process, and locks that are broken."""

import getpass
import os
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

import grpc

from . import _api
from ._errors import LockBroken, NotHeld, OutcomeUnknown, Refused
from ._lock import is_nested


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


def detach_request(request: dict[str, object], agent: _api.Address | None) -> dict[str, object]:
    if request["ttl_ms"] is None:
        raise ValueError("ttl is None, but a detached hold has to expire; use seconds")
    return request | {"nested": is_nested(_api.address_of(agent))}


def hold_request(name: str, hold: str) -> dict[str, object]:
    if not isinstance(hold, str):
        raise TypeError(f"the id of a hold must be str, not {type(hold).__name__}; pass Hold.id")
    return {"lock": name, "hold": hold}


def break_request(name: str, by: str | None) -> dict[str, object]:
    return {"lock": name, "by": by or _user()}


def to_hold(hold: _api.Proto) -> Hold:
    slot = hold.slot if hold.HasField("slot") else None
    return Hold(hold.lock, hold.id, hold.fence, slot, hold.ttl_ms / 1e3, hold.valid_ms / 1e3)


def to_holders(name: str, answer: _api.Proto) -> list[Holder]:
    """Returns the holders that were told to stop. Raises `OutcomeUnknown` if others remain."""
    if machines := sorted({holder.member for holder in answer.unreachable}):
        raise OutcomeUnknown(
            f"the lock {name} may still be held on {', '.join(machines)}: the member does not answer, or the "
            "holder uses the Rust library; try again, or stop the holder there"
        )
    return [Holder(holder.member, holder.fence, holder.note or None) for holder in answer.broken]


@contextmanager
def explained(address: str) -> Iterator[None]:
    """Converts the errors of the calls for holds."""
    with _api.explained(address):
        try:
            yield
        except grpc.RpcError as failed:
            match failed.code():
                case grpc.StatusCode.NOT_FOUND:
                    raise NotHeld(failed.details()) from None
                case grpc.StatusCode.ABORTED:
                    raise LockBroken(failed.details()) from None
                case grpc.StatusCode.UNIMPLEMENTED:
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
