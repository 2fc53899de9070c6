"""Published and ordered messages."""

from dataclasses import dataclass, field


@dataclass(frozen=True)
class _Content:
    payload: bytes

    @property
    def text(self) -> str:
        """The payload, decoded as UTF-8."""
        return self.payload.decode()


@dataclass(frozen=True)
class Rumor(_Content):
    """A published message."""

    topic: str
    origin: str
    """The name of the node that published it."""
    sequence: int
    """Its number, counted since that node started."""
    missed: int
    """At most this many rumors are missing before this one, on any topic. They are no longer stored."""


@dataclass(frozen=True)
class Message(_Content):
    """A totally ordered message."""

    position: int
    """Its position, from 1, which is the same on all machines."""
    sender: str
    """The name of the agent through which it was sent."""
    reset: bool = field(default=False, compare=False, repr=False)
    """Whether this is the first message since the group was replaced, or restored from a backup."""


def encode(payload: bytes | str) -> bytes:
    if isinstance(payload, str):
        return payload.encode()
    if not isinstance(payload, bytes | bytearray | memoryview):
        raise TypeError(f"a payload must be str or bytes, not {type(payload).__name__}; try json.dumps")
    return bytes(payload)
