"""One gRPC call, with one request and any number of answers."""

import math
import struct
import time
from collections import deque
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from enum import IntEnum
from typing import TYPE_CHECKING, Any
from urllib.parse import unquote

from google.protobuf.message import DecodeError
from h2.exceptions import ProtocolError

from .protocol import PROTOCOL, PROTOCOL_KEY
from .steps import Notifier, Steps, end_of

if TYPE_CHECKING:
    from .connection import Connection

#: The largest answer, in bytes: a message of 64 MiB, and a cursor of up to 8 MiB.
ANSWER_MAX = 73 << 20

#: A message begins with a flag for compression, and its length.
_PREFIX = struct.Struct(">?I")
_HEADERS = {
    ":method": "POST",
    ":scheme": "http",
    ":authority": "localhost",
    "content-type": "application/grpc",
    "te": "trailers",
    PROTOCOL_KEY: str(PROTOCOL),
}


class Code(IntEnum):
    """The status codes that the client tells apart."""

    CANCELLED = 1
    UNKNOWN = 2
    DEADLINE_EXCEEDED = 4
    NOT_FOUND = 5
    ALREADY_EXISTS = 6
    RESOURCE_EXHAUSTED = 8
    FAILED_PRECONDITION = 9
    ABORTED = 10
    OUT_OF_RANGE = 11
    UNIMPLEMENTED = 12
    UNAVAILABLE = 14


@dataclass(eq=False)
class CallError(Exception):
    code: int
    details: str
    metadata: Mapping[str, str] = field(default_factory=dict)
    #: False if the agent has certainly not begun the call.
    may_have_arrived: bool = True
    #: The error of the system that has ended the connection.
    errno: int | None = None
    #: Whether another machine has accepted the connection, and has ended it without speaking HTTP/2.
    is_turned_away: bool = False


class WrongAgent(CallError):
    """The agent has another protocol or belongs to another user, so the call has had no effect."""

    def __init__(self, details: str) -> None:
        super().__init__(Code.FAILED_PRECONDITION, details, {"roundelay-outcome": "refused"})


class Call(Notifier):
    def __init__(
        self,
        connection: "Connection",
        path: str,
        request: bytes,
        decode: Callable[[bytes], object],
        timeout: float | None,
    ) -> None:
        super().__init__()
        self.connection = connection
        self._path = path
        self._decode = decode
        self._end = end_of(timeout)

        #: The id of its stream. It is 0 until the request begins.
        self.stream = 0
        self.unsent = memoryview(_PREFIX.pack(False, len(request)) + request)
        #: The bytes that have arrived, and still count against the window of the stream.
        self.unacknowledged = 0

        #: The latest headers of the answer. The last ones have its status.
        self.headers: Mapping[str, str] | None = None
        self.answers: deque[bytes] = deque()
        self.error: CallError | None = None
        self._partial = bytearray()
        self._is_done = False

    def is_done(self) -> bool:
        return self._is_done

    def has_begun(self) -> bool:
        return self._is_done or self.headers is not None

    def is_readable(self) -> bool:
        return self._is_done or bool(self.answers)

    def next(self) -> Steps[Any]:
        """Returns the next answer, or None after the last one."""
        if not (yield from self.until(self.is_readable, self._end - time.monotonic())):
            self._expire()

        if not self.answers:
            if self.error:
                raise self.error
            return None

        answer = self.answers.popleft()
        self.connection.acknowledge(self)
        try:
            return self._decode(answer)
        except DecodeError:
            raise CallError(Code.UNKNOWN, "the answer is malformed") from None

    def result(self) -> Steps[Any]:
        """Returns the only answer."""
        try:
            if not (yield from self.until(self.is_done, self._end - time.monotonic())):
                self._expire()
        finally:
            self.cancel()

        if self.error or not self.answers:
            raise self.error or CallError(Code.UNKNOWN, "the answer is missing")
        return (yield from self.next())

    def cancel(self) -> None:
        if not self._is_done:
            self.answers.clear()
            self.connection.end(self, CallError(Code.CANCELLED, "the call was cancelled"))

    # The connection calls these methods.

    def request_headers(self) -> list[tuple[str, str]]:
        headers = [(":path", self._path), *_HEADERS.items()]
        if self._end == math.inf:
            return headers

        # The value has at most eight digits.
        left = max(self._end - time.monotonic(), 0)
        timeout = f"{math.ceil(left * 1e3)}m" if left < 3600 else f"{math.ceil(left / 60)}M"
        return [*headers, ("grpc-timeout", timeout)]

    def on_headers(self, headers: Iterable[tuple[bytes, bytes]]) -> None:
        self.headers = {
            name.decode(errors="replace"): text.decode(errors="replace") for name, text in headers
        }
        self.notify()

    def on_data(self, data: bytes) -> None:
        self._partial += data
        while len(self._partial) >= _PREFIX.size:
            is_compressed, length = _PREFIX.unpack_from(self._partial)
            if is_compressed or length > ANSWER_MAX:
                raise ProtocolError("the answer is not gRPC, or too large")

            end = _PREFIX.size + length
            if len(self._partial) < end:
                return
            self.answers.append(bytes(memoryview(self._partial)[_PREFIX.size : end]))
            del self._partial[:end]
            self.notify()

    def on_end(self, error: CallError | None) -> None:
        # A server may enforce the timeout by a reset.
        if error and not error.metadata and time.monotonic() >= self._end:
            error.code = Code.DEADLINE_EXCEEDED

        self.error = error
        self._is_done = True
        self.notify()

    def _expire(self) -> None:
        # The other machine may be gone, which TCP would notice only after minutes.
        self.connection.is_retired = True
        late = CallError(Code.DEADLINE_EXCEEDED, "no answer in time", may_have_arrived=bool(self.stream))
        self.connection.end(self, late)


def error_in(trailers: Mapping[str, str]) -> CallError | None:
    status = trailers.get("grpc-status", "")
    if status == "0":
        return None
    if not status.isdecimal():
        return CallError(Code.UNKNOWN, "the answer has no gRPC status")
    return CallError(int(status), unquote(trailers.get("grpc-message", "")), trailers)
