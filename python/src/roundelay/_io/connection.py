"""An HTTP/2 connection to an agent. It never blocks, and never reconnects."""

import time
from collections import deque
from collections.abc import Callable

from . import frames, sockets
from .call import Call, CallError, Code, error_in
from .frames import ACK, END_HEADERS, END_STREAM, NUMBER_MAX, Frame, Kind, ProtocolError, Setting

#: The unread bytes after which the agent pauses a call. The connection has no limit, so the others go on.
WINDOW = 1 << 20
#: The most bytes per read or write, and in the headers of an answer.
CHUNK = 64 << 10
#: Seconds of silence after which `keep_alive` sends a ping, and seconds for its answer.
PING_INTERVAL = 10.0
PING_TIMEOUT = 5.0

_SETTINGS = {Setting.HEADER_TABLE_SIZE: 0, Setting.ENABLE_PUSH: 0, Setting.INITIAL_WINDOW_SIZE: WINDOW}
_GREETING = (
    frames.PREFACE
    + frames.encode_settings(_SETTINGS)
    + frames.encode(Kind.WINDOW_UPDATE, 0, 0, (NUMBER_MAX - frames.DEFAULT_WINDOW).to_bytes(4))
)


class Connection:
    def __init__(self, address: str, wake_loop: Callable[[], object]) -> None:
        self.address = address
        self.socket: sockets.Socket | None = None
        #: Whether new calls should use another connection. This one closes after its last call.
        self.is_retired = False
        self.is_closed = False
        self.output = bytearray()
        self._input = bytearray()
        self._wake_loop = wake_loop
        #: The targets that are left to try. None until the address is resolved.
        self._targets: list[sockets.Target] | OSError | None = None

        #: The calls that wait for a stream, those that have one, and those with an incomplete request.
        self._queued: deque[Call] = deque()
        self._open: dict[int, Call] = {}
        self._sending: deque[Call] = deque()
        self._next_stream = 1
        #: A HEADERS frame that further frames continue.
        self._headers: Frame | None = None

        #: No call begins before the settings of the agent arrive. An earlier failure thus has no effect.
        self._is_established = False
        self._is_going_away = False
        self._streams_max = NUMBER_MAX
        self._initial_window = frames.DEFAULT_WINDOW
        self._window = frames.DEFAULT_WINDOW
        self._unacknowledged = 0
        self._heard_at = time.monotonic()
        self._pinged_at: float | None = None

        sockets.resolve(address, self._on_resolved)

    def start(self, call: Call) -> None:
        if self.is_closed or self._is_going_away:
            call.on_end(CallError(Code.UNAVAILABLE, "the connection has ended", may_have_arrived=False))
        else:
            self._queued.append(call)

    def reset(self, call: Call, error: CallError | None) -> None:
        """Ends a call that the agent has not ended."""
        if call.stream:
            self._write(Kind.RST_STREAM, 0, call.stream, frames.CANCEL)
        self._end(call, error)

    def acknowledge(self, call: Call) -> None:
        """Lets the agent send more, if the reader of this call has kept up."""
        if call.unacknowledged >= WINDOW // 2 and not call.is_readable():
            self._write(Kind.WINDOW_UPDATE, 0, call.stream, call.unacknowledged.to_bytes(4))
            call.unacknowledged = 0

    def keep_alive(self) -> None:
        """Closes the connection if the agent hangs. A task that waits calls this every `PING_TIMEOUT`."""
        now = time.monotonic()
        if self._pinged_at is None and now >= self._heard_at + PING_INTERVAL:
            self._pinged_at = now
            self._write(Kind.PING, 0, 0, bytes(8))
        elif self._pinged_at is not None and now >= self._pinged_at + PING_TIMEOUT:
            self.close("the agent does not respond")

    def close(self, reason: str = "the connection is closed", errno: int | None = None) -> None:
        self.is_closed = self.is_retired = True
        if self.socket:
            self.socket.disconnect()
            self.socket = None

        for call in [*self._open.values(), *self._queued]:
            self._end(call, CallError(Code.UNAVAILABLE, reason, {}, bool(call.stream), errno))

    # The loop calls these two methods.

    def flush(self) -> None:
        """Connects if necessary, and writes as much as the socket takes."""
        if self.is_retired and not (self._open or self._queued):
            self.close()

        while self._targets is not None and not self.is_closed:
            try:
                self.socket = self.socket or self._connect(self._targets)
                self._fill_output()
                if not self.output:
                    return
                del self.output[: self.socket.send(self.output, sockets.NO_SIGNAL)]
            except OSError as error:
                # The last answers of an agent may still be unread. `read` reports the failure after them.
                if self.socket and (
                    error.errno in sockets.NOT_READY or (error.errno and self._is_established)
                ):
                    return
                self._on_error(error)

    def read(self) -> None:
        if not self.socket:
            return

        try:
            data = self.socket.recv(CHUNK)
            self._heard_at = time.monotonic()
            self._pinged_at = None

            self._input += data
            while frame := frames.take(self._input):
                self._on_frame(frame)
            if not data:
                self.close("the agent has closed the connection")
        except BlockingIOError:
            pass
        except OSError as error:
            self._on_error(error)
        except ProtocolError as error:
            self.close(str(error))

    def _on_resolved(self, targets: list[sockets.Target] | OSError) -> None:
        self._targets = targets
        self._wake_loop()

    def _connect(self, targets: list[sockets.Target] | OSError) -> sockets.Socket:
        if isinstance(targets, OSError):
            raise targets

        self.output = bytearray(_GREETING)
        self._input.clear()
        return sockets.connect(targets.pop(0))

    def _on_error(self, error: OSError) -> None:
        # An error without a number, such as TimeoutError, comes from a signal handler.
        if error.errno is None:
            raise error

        if not self._is_established and isinstance(self._targets, list) and self._targets:
            self.socket = None
        else:
            self.close(str(error.strerror), error.errno)

    def _fill_output(self) -> None:
        while self._queued and self._is_established and len(self._open) < self._streams_max:
            self._begin(self._queued.popleft())

        # The calls take turns, so that a large message does not delay the small ones.
        blocked = 0
        while blocked < len(self._sending) and self._window > 0 and len(self.output) < CHUNK:
            call = self._sending.popleft()
            if call.window > 0:
                self._write_data(call)
                blocked = 0
            else:
                blocked += 1
            if call.unsent:
                self._sending.append(call)

    def _begin(self, call: Call) -> None:
        call.stream = self._next_stream
        call.window = self._initial_window
        self._next_stream += 2
        self.is_retired |= self._next_stream > NUMBER_MAX // 2

        self._open[call.stream] = call
        self._sending.append(call)
        self._write(Kind.HEADERS, END_HEADERS, call.stream, call.request_headers())

    def _write_data(self, call: Call) -> None:
        data = call.unsent[: min(call.window, self._window, frames.PAYLOAD_MAX)]
        call.unsent = call.unsent[len(data) :]
        call.window -= len(data)
        self._window -= len(data)
        self._write(Kind.DATA, 0 if call.unsent else END_STREAM, call.stream, data)

    def _write(self, kind: Kind, flags: int, stream: int, payload: bytes | bytearray | memoryview) -> None:
        self.output += frames.encode(kind, flags, stream, payload)

    def _end(self, call: Call, error: CallError | None) -> None:
        self._open.pop(call.stream, None)
        # After an exception from a signal handler, the call may be in neither queue.
        if call.unsent and call in (queue := self._sending if call.stream else self._queued):
            queue.remove(call)
        call.on_end(error)

    def _on_frame(self, frame: Frame) -> None:
        # Frames may still arrive for a call that was cancelled.
        call = self._open.get(frame.stream)

        match frame.kind:
            case Kind.DATA:
                self._on_data(frame, call)
            case Kind.HEADERS | Kind.CONTINUATION:
                self._on_headers(frame, call)
            case Kind.WINDOW_UPDATE if call:
                call.window += frame.number()
            case Kind.WINDOW_UPDATE if frame.stream == 0:
                self._window += frame.number()
            case Kind.RST_STREAM if call:
                has_begun = frame.payload != frames.REFUSED_STREAM
                self._end(call, CallError(Code.UNAVAILABLE, "the agent has reset the call", {}, has_begun))
            case Kind.SETTINGS if not frame.flags & ACK:
                self._on_settings(frame.settings())
            case Kind.PING if not frame.flags & ACK:
                self._write(Kind.PING, ACK, 0, frame.payload)
            case Kind.GOAWAY:
                self._on_go_away(frame.number())

    def _on_data(self, frame: Frame, call: Call | None) -> None:
        self._unacknowledged += len(frame.payload)
        if self._unacknowledged >= WINDOW:
            self._write(Kind.WINDOW_UPDATE, 0, 0, self._unacknowledged.to_bytes(4))
            self._unacknowledged = 0

        if call and frame.flags & END_STREAM:
            self.reset(call, error_in({}))
        elif call:
            call.unacknowledged += len(frame.payload)
            call.on_data(frame.content())
            self.acknowledge(call)

    def _on_headers(self, frame: Frame, call: Call | None) -> None:
        first = self._headers or Frame(frame.kind, frame.flags, frame.stream, bytearray())
        first.payload.extend(frame.content())
        if len(first.payload) > CHUNK:
            raise ProtocolError("the headers are too large")

        self._headers = None if frame.flags & END_HEADERS else first
        if self._headers or not call:
            return

        headers = frames.decode_headers(bytes(first.payload))
        if not first.flags & END_STREAM:
            call.headers = headers
            call.notify()
        elif call.unsent:
            # The agent refuses a message that is too large without reading it.
            self.reset(call, error_in(headers))
        else:
            self._end(call, error_in(headers))

    def _on_settings(self, settings: dict[int, int]) -> None:
        window = settings.get(Setting.INITIAL_WINDOW_SIZE, self._initial_window)
        for call in self._open.values():
            call.window += window - self._initial_window

        self._initial_window = window
        self._streams_max = settings.get(Setting.MAX_CONCURRENT_STREAMS, self._streams_max)
        self._is_established = True
        self._write(Kind.SETTINGS, ACK, 0, b"")

    def _on_go_away(self, last_stream: int) -> None:
        """The agent still answers the calls up to this stream, and ignores all others."""
        self._is_going_away = self.is_retired = True

        for call in [*self._open.values(), *self._queued]:
            if not 0 < call.stream <= last_stream:
                self._end(call, CallError(Code.UNAVAILABLE, "the agent is stopping", may_have_arrived=False))
