"""The format of cursors, which `crates/client/src/api/cursor.rs` defines."""

import math
import struct
from bisect import bisect_left, bisect_right
from collections.abc import Iterable
from functools import lru_cache
from typing import NamedTuple

from google.protobuf.descriptor_pb2 import FieldDescriptorProto as Field
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message import DecodeError
from google.protobuf.message_factory import GetMessageClass

from .._api import Proto

#: The first byte of a cursor.
FORMAT = b"\x01"
#: A message has one sequence number for each chunk of this size.
CHUNK_BYTES = 60 << 10

#: The hash of a topic, and the halves of the version of its value.
_VALUE = struct.Struct("<QQQ")
_WORD = (1 << 64) - 1


class RumorId(NamedTuple):
    """The sequence numbers of a message, without `end`. A value that has not come as a message has none."""

    instance: bytes
    start: int
    end: int


def id_of(rumor: Proto) -> RumorId:
    chunks = max(math.ceil(len(rumor.payload) / CHUNK_BYTES), 1) if rumor.instance else 0
    return RumorId(rumor.instance, rumor.sequence + 1 - chunks, rumor.sequence + 1)


class Cursor:
    """A decoded cursor. It keeps the fields that this module does not know."""

    def __init__(self, encoded: bytes) -> None:
        if not encoded.startswith(FORMAT):
            raise ValueError("the cursor has an unknown format")
        try:
            self._fields = _Encoded.FromString(encoded[1:])
            self._values = _VALUE.iter_unpack(self._fields.values)
        except (DecodeError, struct.error):
            raise ValueError("the cursor is damaged") from None

        self.topics: list[str] = list(self._fields.topics)
        self._fields.ClearField("values")
        self._fields.ClearField("topics")

    def short(self) -> bytes:
        """Returns the cursor without its values, which a ledger keeps."""
        return FORMAT + bytes(self._fields.SerializeToString())

    def take_versions(self) -> dict[int, int]:
        """Returns the version of each value, by the hash of its topic."""
        return {key: high << 64 | low for key, high, low in self._values}

    def set_passed(self, rumors: Iterable[RumorId], is_passed: bool) -> None:
        """Rewinds messages, so that the subscriber receives them again, or passes them after that."""
        streams = {stream.instance: stream for stream in self._fields.streams}

        for instance, start, end in rumors:
            if start == end or instance not in streams:
                continue

            # The bounds are the start and the end of each range, so an odd index lies within one.
            bounds = streams[instance].bounds
            first = bisect_left(bounds, start)
            last = bisect_right(bounds, end)
            edges = [bound for index, bound in ((first, start), (last, end)) if index % 2 != is_passed]
            bounds[:] = [*bounds[:first], *edges, *bounds[last:]]


def with_values(short: bytes, versions: dict[int, int], topics: Iterable[str]) -> bytes:
    """Completes a short cursor."""
    values = b"".join(_VALUE.pack(key, version >> 64, version & _WORD) for key, version in versions.items())
    return short + bytes(_Encoded(values=values, topics=topics).SerializeToString())


# A named subscriber needs each hash four times, up to two events apart.
@lru_cache(maxsize=8192)
def hash_of(topic: str) -> int:
    """Returns the `hash64` of the agent: FNV-1a, and then the final mixer of SplitMix64."""
    word = 0xCBF2_9CE4_8422_2325
    for byte in topic.encode():
        word = (word ^ byte) * 0x100_0000_01B3 & _WORD

    word = (word ^ word >> 30) * 0xBF58_476D_1CE4_E5B9 & _WORD
    word = (word ^ word >> 27) * 0x94D0_49BB_1331_11EB & _WORD
    return word ^ word >> 31


def _message_class() -> Proto:
    file = FileDescriptorProto(name="cursor.proto", syntax="proto3")

    stream = file.message_type.add(name="Stream")
    stream.field.add(name="instance", number=1, type=Field.TYPE_BYTES, label=Field.LABEL_OPTIONAL)
    stream.field.add(name="bounds", number=2, type=Field.TYPE_UINT64, label=Field.LABEL_REPEATED)

    cursor = file.message_type.add(name="Cursor")
    cursor.field.add(
        name="streams", number=1, type=Field.TYPE_MESSAGE, type_name=".Stream", label=Field.LABEL_REPEATED
    )
    cursor.field.add(name="values", number=3, type=Field.TYPE_BYTES, label=Field.LABEL_OPTIONAL)
    cursor.field.add(name="topics", number=6, type=Field.TYPE_STRING, label=Field.LABEL_REPEATED)

    pool = DescriptorPool()
    pool.Add(file)
    return GetMessageClass(pool.FindMessageTypeByName("Cursor"))


_Encoded = _message_class()
