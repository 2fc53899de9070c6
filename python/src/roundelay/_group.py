"""The nodes of the group."""

from dataclasses import dataclass
from typing import Literal

State = Literal["up", "suspect", "down", "left", "unknown"]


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
