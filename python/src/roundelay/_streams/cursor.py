"""Finds the cursor between two messages of one event. `crates/client/src/api/cursor.rs` defines its format.

A cursor lists every value that its subscriber has had. If the agent sent one after each message, the time
to read all values would grow with the square of their number.
"""

import struct
from bisect import bisect_left, bisect_right
from collections.abc import Iterable
from typing import NamedTuple

from google.protobuf.descriptor_pb2 import FieldDescriptorProto as Field
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass

from .._api import Proto

#: The first byte of a cursor.
FORMAT = b"\x01"
#: A message has one sequence number for each chunk of this size.
CHUNK_BYTES = 60 << 10

#: The hash of a topic, and the version of its value.
_VALUE = struct.Struct("<Q16s")
_WORD = (1 << 64) - 1


class Mark(NamedTuple):
    """The trace that one message leaves in a cursor."""

    instance: bytes
    #: Its sequence numbers, without `end`. A value that has not come as a message has none.
    start: int
    end: int
    #: The hash of its topic and its version, if it is a value.
    topic: int
    version: bytes


def mark_of(rumor: Proto) -> Mark:
    end = rumor.sequence + 1
    chunks = max(-(-len(rumor.payload) // CHUNK_BYTES), 1) if rumor.instance else 0

    # A cursor has the halves of a version as two little-endian numbers.
    version = rumor.version[:8][::-1] + rumor.version[8:][::-1]
    return Mark(rumor.instance, end - chunks, end, _hash(rumor.topic) if version else 0, version)


class Cursor:
    """A decoded cursor. It keeps the fields that this module does not know."""

    def __init__(self, encoded: bytes) -> None:
        if not encoded.startswith(FORMAT):
            raise ValueError("the cursor has an unknown format; upgrade the Python client")

        self._fields = _Encoded.FromString(encoded[1:])
        self._values: dict[int, bytes] = dict(_VALUE.iter_unpack(self._fields.values))
        #: The start and the end of each range of sequence numbers that the subscriber has passed.
        self._bounds = {stream.instance: list(stream.bounds) for stream in self._fields.streams}

    def encode(self) -> bytes:
        self._fields.values = b"".join(map(_VALUE.pack, self._values, self._values.values()))
        for stream in self._fields.streams:
            stream.bounds[:] = self._bounds[stream.instance]
        return FORMAT + bytes(self._fields.SerializeToString())

    def rewind(self, marks: Iterable[Mark], before: "Cursor") -> None:
        """Lets the subscriber receive these messages again. Their topics get the versions from `before`."""
        for mark in marks:
            self._set_passed(mark, False)
            if mark.version and mark.topic in before._values:
                self._values[mark.topic] = before._values[mark.topic]
            elif mark.version:
                self._values.pop(mark.topic, None)

    def advance(self, marks: Iterable[Mark]) -> None:
        """Passes messages that were rewound."""
        for mark in marks:
            self._set_passed(mark, True)
            if mark.version:
                self._values[mark.topic] = mark.version

    def _set_passed(self, mark: Mark, is_passed: bool) -> None:
        bounds = self._bounds.get(mark.instance)
        if bounds is None or mark.start == mark.end:
            return

        # An odd index lies within a range. The mark needs a bound only where its neighbour differs from it.
        first = bisect_left(bounds, mark.start)
        last = bisect_right(bounds, mark.end)
        edges = [(first, mark.start), (last, mark.end)]
        bounds[first:last] = [bound for index, bound in edges if index % 2 != is_passed]


class Batch:
    """The messages of one event, with the cursors before and after it."""

    def __init__(self, before: bytes, rumors: Iterable[Proto], after: bytes) -> None:
        self.marks = [mark_of(rumor) for rumor in rumors]
        self._before = before
        self._after = after
        self._cursor: Cursor | None = None
        self._finished = 0

    def cursor_after(self, finished: int) -> bytes:
        """Returns the cursor after this many messages. Only one thread may call this."""
        if self._cursor is None or finished < self._finished:
            # The later cursor has also passed other topics, and the gaps that the first message reports.
            self._cursor = Cursor(self._after)
            self._cursor.rewind(self.marks, Cursor(self._before))
            self._finished = 0

        self._cursor.advance(self.marks[self._finished : finished])
        self._finished = finished
        return self._cursor.encode()


class BatchPosition(NamedTuple):
    """A position between two messages of a batch. Its cursor is computed only if it is saved."""

    batch: Batch
    finished: int


def _hash(topic: str) -> int:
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

    pool = DescriptorPool()
    pool.Add(file)
    return GetMessageClass(pool.FindMessageTypeByName("Cursor"))


_Encoded = _message_class()
