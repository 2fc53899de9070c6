"""Detached holds, which need no running process, and locks that are broken."""

from dataclasses import dataclass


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
