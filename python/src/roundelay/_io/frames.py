"""The frames of HTTP/2 (RFC 9113) and their headers (RFC 7541), as far as a gRPC client needs them.

The client turns the dynamic table of headers off, so all of these functions are stateless.
"""

import struct
from collections.abc import Iterator, Mapping
from enum import IntEnum
from functools import lru_cache
from itertools import islice
from typing import NamedTuple

# The codec of hpack logs each header, so a log handler that publishes its records would never return.
from hpack.exceptions import HPACKError
from hpack.huffman_table import decode_huffman
from hpack.table import HeaderTable

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
#: The initial limits of every connection, in bytes.
PAYLOAD_MAX = 16_384
DEFAULT_WINDOW = 65_535
#: The largest window and the last id of a stream.
NUMBER_MAX = (1 << 31) - 1

# Flags.
ACK = END_STREAM = 0x1
END_HEADERS = 0x4
PADDED = 0x8
PRIORITY = 0x20

# Reasons for a reset.
REFUSED_STREAM = (7).to_bytes(4)
CANCEL = (8).to_bytes(4)

#: The length and the kind share the first word.
_HEAD = struct.Struct(">IBI")
_SETTING = struct.Struct(">HI")


class Kind(IntEnum):
    DATA = 0
    HEADERS = 1
    RST_STREAM = 3
    SETTINGS = 4
    PING = 6
    GOAWAY = 7
    WINDOW_UPDATE = 8
    CONTINUATION = 9


class Setting(IntEnum):
    HEADER_TABLE_SIZE = 1
    ENABLE_PUSH = 2
    MAX_CONCURRENT_STREAMS = 3
    INITIAL_WINDOW_SIZE = 4


class ProtocolError(Exception):
    """The other side has sent something that no agent sends."""


class Frame(NamedTuple):
    kind: int
    flags: int
    stream: int
    payload: bytearray

    def content(self) -> bytearray:
        """Returns the payload of DATA or HEADERS without padding and priority."""
        if not self.flags & (PADDED | PRIORITY):
            return self.payload

        start = 1 if self.flags & PADDED else 0
        end = len(self.payload) - int.from_bytes(self.payload[:start])
        if self.kind == Kind.HEADERS and self.flags & PRIORITY:
            start += 5
        if start > end:
            raise ProtocolError("a frame is shorter than its padding")
        return self.payload[start:end]

    def number(self) -> int:
        """Returns the increment of WINDOW_UPDATE, or the last stream of GOAWAY."""
        return int.from_bytes(self.payload[:4]) & NUMBER_MAX

    def settings(self) -> dict[int, int]:
        if len(self.payload) % _SETTING.size:
            raise ProtocolError("a setting is incomplete")
        return dict(_SETTING.iter_unpack(self.payload))


def encode(kind: Kind, flags: int, stream: int, payload: bytes | bytearray | memoryview = b"") -> bytes:
    return _HEAD.pack(len(payload) << 8 | kind, flags, stream) + payload


def take(buffer: bytearray) -> Frame | None:
    """Removes the first frame from a buffer, if it is complete."""
    if len(buffer) < _HEAD.size:
        return None

    word, flags, stream = _HEAD.unpack_from(buffer)
    length, kind = divmod(word, 256)
    if length > PAYLOAD_MAX:
        raise ProtocolError("the answer is not HTTP/2")

    end = _HEAD.size + length
    if len(buffer) < end:
        return None
    frame = Frame(kind, flags, stream & NUMBER_MAX, buffer[_HEAD.size : end])
    del buffer[:end]
    return frame


def encode_settings(settings: Mapping[Setting, int]) -> bytes:
    return encode(Kind.SETTINGS, 0, 0, b"".join(_SETTING.pack(*setting) for setting in settings.items()))


def encode_header(name: str, value: str) -> bytes:
    """Returns a literal without indexing. Both texts have to be ASCII, and shorter than 127 bytes."""
    return b"\0%c%b%c%b" % (len(name), name.encode(), len(value), value.encode())


# Most answers have the same headers, apart from the date.
@lru_cache(maxsize=32)
def decode_headers(block: bytes) -> Mapping[str, str]:
    headers = {}
    rest = iter(block)

    try:
        for first in rest:
            if first & 0x80:
                name, value = HeaderTable.STATIC_TABLE[_integer(first, 7, rest) - 1]
            elif first & 0x60 == 0x20:
                # This confirms the size of the dynamic table.
                _integer(first, 5, rest)
                continue
            else:
                index = _integer(first, 6 if first & 0x40 else 4, rest)
                name = HeaderTable.STATIC_TABLE[index - 1][0] if index else _string(rest)
                value = _string(rest)
            headers[name.decode(errors="replace")] = value.decode(errors="replace")
    except (HPACKError, IndexError, StopIteration):
        raise ProtocolError("the headers are malformed") from None
    return headers


def _integer(first: int, bits: int, rest: Iterator[int]) -> int:
    """Reads a number that begins in the low bits of its first byte (RFC 7541, section 5.1)."""
    mask = (1 << bits) - 1
    number = first & mask
    if number < mask:
        return number

    for shift in range(0, 28, 7):
        byte = next(rest)
        number += (byte & 0x7F) << shift
        if not byte & 0x80:
            return number
    raise ProtocolError("a number in the headers is too large")


def _string(rest: Iterator[int]) -> bytes:
    first = next(rest)
    length = _integer(first, 7, rest)
    text = bytes(islice(rest, length))

    if len(text) < length:
        raise ProtocolError("a header is incomplete")
    return decode_huffman(text) if first & 0x80 else text
