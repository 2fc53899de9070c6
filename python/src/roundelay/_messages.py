"""Published and ordered messages."""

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
    """How many rumors were skipped before this one, because the stream was read too slowly."""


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
    # A memoryview rejects None, which protobuf would send as an empty message.
    return bytes(memoryview(payload))


def to_rumor(rumor: Proto) -> Rumor:
    return Rumor(rumor.payload, rumor.topic, rumor.origin, rumor.sequence, rumor.missed)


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
