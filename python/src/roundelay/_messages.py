"""Published and ordered messages."""

from collections.abc import Callable
from dataclasses import dataclass

from ._api import Proto
from ._errors import MessagesMissed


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
    """At most this many rumors were skipped before this one, because the stream was read too slowly."""


@dataclass(frozen=True)
class Message(_Content):
    """A totally ordered message."""

    position: int
    """Its position, from 1, which is the same on all machines."""
    sender: str
    """The name of the member that sent it."""


def encode(payload: bytes | str) -> bytes:
    if isinstance(payload, str):
        return payload.encode()
    if not isinstance(payload, bytes | bytearray | memoryview):
        raise TypeError(f"a payload must be str or bytes, not {type(payload).__name__}; try json.dumps")
    return bytes(payload)


def first_position(start: int | None) -> int | None:
    if start is not None and start < 1:
        raise ValueError(f"start is {start}, but positions begin at 1; use None for new messages only")
    return start


def subscription(
    topic: str | None, fifo: bool, last: int | None
) -> tuple[str, dict[str, object], Callable[[Proto], Rumor | None]]:
    """Returns the method, its request, and a function that converts its answers."""
    if last is None and "*" not in (topic or ""):
        # Older agents understand this method, too.
        return "Subscribe", {"topic": topic, "fifo": fifo}, lambda rumor: _to_rumor(rumor, rumor.missed)
    missed = 0

    def convert(event: Proto) -> Rumor | None:
        nonlocal missed
        missed += sum(gap.count for gap in event.gaps)
        if not event.rumors:
            return None
        rumor, missed = _to_rumor(event.rumors[0], missed), 0
        return rumor

    return "Listen", {"pattern": topic, "fifo": fifo, "last": last, "batch": 1}, convert


def _to_rumor(rumor: Proto, missed: int) -> Rumor:
    return Rumor(rumor.payload, rumor.topic, rumor.origin, rumor.sequence, missed)


def to_message(delivery: Proto) -> Message | None:
    """Returns None for an item that only a newer client understands."""
    match delivery.WhichOneof("kind"):
        case "message":
            return Message(delivery.message.payload, delivery.message.position, delivery.message.sender)
        case "missed":
            raise MessagesMissed(getattr(delivery.missed, "from"), delivery.missed.to)
        case "loss":
            raise MessagesMissed(delivery.loss.after + 1, delivery.loss.to)
    return None
