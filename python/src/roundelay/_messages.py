"""Published and ordered messages."""

from dataclasses import dataclass, field
from datetime import UTC, datetime

from . import _native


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
    """At most this many rumors are missing before this one. They are no longer stored."""
    time: datetime | None = field(default=None, compare=False, repr=False)
    """When it was published, on the clock of its origin."""
    retained: bool = field(default=False, compare=False, repr=False)
    """Whether it is the value of its topic. Its `sequence` may then be 0."""
    removed: bool = field(default=False, compare=False, repr=False)
    """Whether it reports that the value of its topic was removed. Its payload is then empty."""
    reset: bool = field(default=False, compare=False, repr=False)
    """Whether it takes back a value that the group no longer has, as after a restore from a backup."""
    may_be_old: bool = field(default=False, compare=False, repr=False)
    """Set if the agent cannot vouch for the value: its group may have a newer one."""
    version: str | None = field(default=None, compare=False, repr=False)
    """For a value, the opaque text that `if_version` takes."""


@dataclass(frozen=True)
class Message(_Content):
    """A totally ordered message."""

    position: int
    """Its position, from 1, which is the same on all machines."""
    sender: str
    """The name of the agent through which it was sent."""
    reset: bool = field(default=False, compare=False, repr=False)
    """Whether this is the first message since the group was replaced, or restored from a backup."""


class Receipt(int):
    """The position or the sequence number of a message, with the effect of the write."""

    repeated: bool = False
    """Whether an earlier call has used this id, so that this one has changed nothing."""
    keeps_value: bool = False
    """Whether the topic has a value, which a message without `retain` leaves unchanged."""
    reached: int | None = None
    """With `wait`, the number of nodes that have confirmed the message."""
    version: str | None = None
    """The version of the value that the call has set, unless it was local."""

    def __reduce__(self) -> tuple[type[int], tuple[int]]:
        """Makes a copy or a pickle a plain number, which a program without this package can read."""
        return int, (int(self),)


def to_rumor(fields: "_native._Rumor") -> Rumor:
    payload, topic, origin, sequence, missed, time_ms, removed, reset, may_be_old, version = fields

    # The constructor of a frozen class would take most of the time of a stream.
    rumor = object.__new__(Rumor)
    rumor.__dict__.update(
        payload=payload,
        topic=topic,
        origin=origin,
        sequence=sequence,
        missed=missed,
        time=datetime.fromtimestamp(time_ms / 1e3, UTC) if time_ms else None,
        retained=version is not None,
        removed=removed,
        reset=reset,
        may_be_old=may_be_old,
        version=None if removed else version,
    )
    return rumor


def to_receipt(fields: "_native._Receipt") -> Receipt:
    receipt = Receipt(fields[0])
    _, receipt.repeated, receipt.keeps_value, receipt.reached, receipt.version = fields
    return receipt


def encode(payload: bytes | str) -> bytes:
    if isinstance(payload, str):
        return payload.encode()
    if not isinstance(payload, bytes | bytearray | memoryview):
        raise TypeError(f"a payload must be str or bytes, not {type(payload).__name__}; try json.dumps")
    return bytes(payload)
