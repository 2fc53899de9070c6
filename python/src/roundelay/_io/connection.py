"""An HTTP/2 connection to an agent. It never blocks, and never reconnects."""

import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress

from h2 import events
from h2.errors import ErrorCodes
from h2.exceptions import ProtocolError, StreamClosedError

from . import sockets, trust
from .call import Call, CallError, Code, WrongAgent, error_in
from .http2 import Http2, muted
from .protocol import mismatch_in

#: The most bytes per read or write.
CHUNK = 64 << 10
#: Further calls use another connection. An agent serves 16,384 on each, and all of them may wait for locks.
CALLS_MAX = 16_000
#: Seconds of silence after which `keep_alive` sends a ping, and seconds for its answer.
PING_INTERVAL = 10.0
PING_TIMEOUT = 5.0


class Connection:
    def __init__(self, address: str, wake_loop: Callable[[], object]) -> None:
        self.address = address
        self.socket: sockets.Socket | None = None
        #: Whether new calls should use another connection. This one closes after its last call.
        self.is_retired = False
        self.is_closed = False
        self.output = bytearray()
        self._http2 = Http2()
        self._wake_loop = wake_loop
        #: The targets that are left to try. None until the address is resolved.
        self._targets: list[sockets.Target] | OSError | None = None
        #: The target that has accepted the connection.
        self._peer: sockets.Target | None = None

        #: The calls that wait for a stream, those that have one, and those with an incomplete request.
        self._queued: deque[Call] = deque()
        self._open: dict[int, Call] = {}
        self._sending: deque[Call] = deque()
        #: The calls whose streams the next `flush` closes.
        self._ended: deque[Call] = deque()

        #: No call begins before the settings of the agent arrive. An earlier failure thus has no effect.
        self._is_established = False
        self._is_going_away = False
        self._heard_at = time.monotonic()
        self._pinged_at: float | None = None

        sockets.resolve(address, self._on_resolved)

    def start(self, call: Call) -> None:
        if self.is_closed or self._is_going_away:
            call.on_end(CallError(Code.UNAVAILABLE, "the connection has ended", may_have_arrived=False))
        else:
            self._queued.append(call)
            self.is_retired |= len(self._open) + len(self._queued) >= CALLS_MAX

    def end(self, call: Call, error: CallError | None) -> None:
        """Ends a call. This does not use h2, whose state is undefined after a signal handler has raised."""
        if self._open.pop(call.stream, None):
            self._ended.append(call)
        if call.unsent and call in (queue := self._sending if call.stream else self._queued):
            queue.remove(call)
        call.on_end(error)

    def acknowledge(self, call: Call) -> None:
        """Lets the agent send more, if the reader of this call has kept up."""
        if not call.is_readable():
            self._http2.acknowledge_received_data(call.unacknowledged, call.stream)
            call.unacknowledged = 0

    def keep_alive(self) -> None:
        """Closes the connection if the agent hangs. A task that waits calls this every `PING_TIMEOUT`."""
        now = time.monotonic()
        if self._pinged_at is None and now >= self._heard_at + PING_INTERVAL:
            self._pinged_at = now
            self._http2.ping(bytes(8))
        elif self._pinged_at is not None and now >= self._pinged_at + PING_TIMEOUT:
            self.close("the agent does not respond")

    def close(self, reason: str = "the connection is closed", errno: int | None = None) -> None:
        self.is_closed = self.is_retired = True
        if self.socket:
            self.socket.disconnect()
            self.socket = None

        is_turned_away = not self._is_established and self._peer is not None and sockets.is_remote(self._peer)
        for call in [*self._open.values(), *self._queued]:
            self.end(call, CallError(Code.UNAVAILABLE, reason, {}, bool(call.stream), errno, is_turned_away))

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
                self._peer = self._target
            except OSError as error:
                # The last answers of an agent may still be unread. `read` reports the failure after them.
                if self.socket and (
                    error.errno in sockets.NOT_READY or (error.errno and self._is_established)
                ):
                    return
                self._on_error(error)
            except ProtocolError as error:
                self.close(f"HTTP/2 has failed: {error}")

    def read(self) -> None:
        if not self.socket:
            return

        try:
            data = self.socket.recv(CHUNK)
            self._heard_at = time.monotonic()
            self._pinged_at = None

            for event in muted().run(self._http2.receive_data, data):
                self._on_event(event)
            if not data:
                self.close("the agent has closed the connection")
        except BlockingIOError:
            pass
        except OSError as error:
            self._on_error(error)
        except (ProtocolError, KeyError) as error:
            # h2 raises KeyError for the extensions that only its parser knows.
            self.close(f"the answer is malformed: {error}")

    def _on_resolved(self, targets: list[sockets.Target] | OSError) -> None:
        self._targets = targets
        self._wake_loop()

    def _connect(self, targets: list[sockets.Target] | OSError) -> sockets.Socket:
        if isinstance(targets, OSError):
            raise targets

        self._target = targets.pop(0)
        return sockets.connect(self._target)

    def _on_error(self, error: OSError) -> None:
        # An error without a number, such as TimeoutError, comes from a signal handler.
        if error.errno is None:
            raise error

        if not self._is_established and isinstance(self._targets, list) and self._targets:
            self.socket = None
            self.output.clear()
            self._http2 = Http2()
        else:
            self.close(str(error.strerror), error.errno)

    def _fill_output(self) -> None:
        while self._ended:
            self._close_stream(self._ended.popleft())
        while self._queued and self._has_free_stream():
            self._begin(self._queued.popleft())
        self.output += self._http2.data_to_send()

        # The calls take turns, so that a large message does not delay the small ones.
        blocked = 0
        while blocked < len(self._sending) and len(self.output) < CHUNK:
            call = self._sending.popleft()
            blocked = 0 if self._write_data(call) else blocked + 1
            if call.unsent:
                self._sending.append(call)

    def _close_stream(self, call: Call) -> None:
        with suppress(StreamClosedError):
            self._http2.reset_stream(call.stream, ErrorCodes.CANCEL)
        self._http2.acknowledge_received_data(call.unacknowledged, call.stream)

    def _has_free_stream(self) -> bool:
        return self._is_established and len(self._open) < self._http2.remote_settings.max_concurrent_streams

    def _begin(self, call: Call) -> None:
        call.stream = self._http2.get_next_available_stream_id()
        self.is_retired |= call.stream > Http2.HIGHEST_ALLOWED_STREAM_ID // 2

        self._open[call.stream] = call
        self._sending.append(call)
        muted().run(self._http2.send_headers, call.stream, call.request_headers())

    def _write_data(self, call: Call) -> bool:
        """Writes one frame of a request. Returns False if the agent has no room for it."""
        size = min(self._http2.local_flow_control_window(call.stream), self._http2.max_outbound_frame_size)
        if size <= 0:
            return False

        self._http2.send_data(call.stream, call.unsent[:size], end_stream=len(call.unsent) <= size)
        call.unsent = call.unsent[size:]
        self.output += self._http2.data_to_send()
        return True

    def _on_event(self, event: events.Event) -> None:
        # Events may still arrive for a call that has ended.
        call = self._open.get(getattr(event, "stream_id", 0))

        match event:
            case events.DataReceived() if call:
                call.unacknowledged += event.flow_controlled_length
                call.on_data(event.data)
                self.acknowledge(call)
            case events.DataReceived():
                self._http2.acknowledge_received_data(event.flow_controlled_length, event.stream_id)
            case events.ResponseReceived() if call:
                call.on_headers(event.headers)
                if mismatch := mismatch_in(call.headers or {}):
                    self.end(call, WrongAgent(f"cannot use {self.address}: {mismatch}"))
            case events.TrailersReceived() if call:
                call.on_headers(event.headers)
            case events.StreamEnded() if call:
                self.end(call, error_in(call.headers or {}))
            case events.StreamReset() if call:
                has_begun = event.error_code != ErrorCodes.REFUSED_STREAM
                self.end(call, CallError(Code.UNAVAILABLE, "the agent has reset the call", {}, has_begun))
            case events.RemoteSettingsChanged() if not self._is_established:
                self._on_established()
            case events.ConnectionTerminated(last_stream_id=int(last_stream)):
                self._on_go_away(last_stream)

    def _on_established(self) -> None:
        """The agent has accepted the connection, so the system knows its user. No call has left yet."""
        is_default = isinstance(self.address, trust.DefaultAddress)
        if is_default and self.socket and (objection := trust.objection(self.socket, self.address)):
            for call in [*self._queued]:
                self.end(call, WrongAgent(objection))
            self.close()
        else:
            self._is_established = True

    def _on_go_away(self, last_stream: int) -> None:
        """The agent still answers the calls up to this stream, and ignores all others."""
        self._is_going_away = self.is_retired = True

        for call in [*self._open.values(), *self._queued]:
            if not 0 < call.stream <= last_stream:
                self.end(call, CallError(Code.UNAVAILABLE, "the agent is stopping", may_have_arrived=False))
