"""A connection to the agent that survives its restart."""

import logging
import math
import time
from collections.abc import Callable

import grpc

from .. import _api
from .._calls import ANSWER_TIMEOUT, RESTART_MAX, RETRY
from .._errors import Error, NoAgent, Refused, StreamClosed

#: A stream may be idle for days, so only pings reveal an agent that hangs or a machine that is gone.
KEEPALIVE = [
    ("grpc.keepalive_time_ms", 10_000),
    ("grpc.http2.max_pings_without_data", 0),
    # The name of this limit depends on the version of gRPC.
    ("grpc.keepalive_timeout_ms", 5_000),
    ("grpc.http2.ping_timeout_ms", 5_000),
]

_log = logging.getLogger("roundelay")


class Link:
    def __init__(self, address: str, is_named: bool, waits_at_first: bool) -> None:
        self.address = address
        #: Whether the next error ends the stream.
        self.is_final = False
        self.is_stopped = False
        #: Why the agent is away, until it is back.
        self.outage: Error | None = None
        self._patience = math.inf if is_named else RESTART_MAX
        self._give_up_at = math.inf if waits_at_first else -math.inf
        self._was_connected = False
        self._stream: _api.Call = None
        self._question: _api.Call = None

    def run(self, work: Callable[[], None]) -> None:
        """Runs `work`, and runs it again on a new connection whenever it loses the agent."""
        while True:
            try:
                with _api.connect(self.address, *KEEPALIVE) as self._channel:
                    return work()
            except grpc.RpcError as failed:
                error = _api.explain(failed, self.address)
                if not self._is_temporary(failed, error):
                    raise error from None
                self._note_outage(error if isinstance(error, NoAgent) else NoAgent(*error.args))
            except NoAgent as error:
                self._note_outage(error)
            self.pause()

    def open(self, method: str, fields: dict[str, object]) -> _api.Call:
        """Starts the call that streams the messages."""
        self._stream = _api.start(self._channel, method, fields)
        self._check_stopped()
        return self._stream

    def status(self, is_local: bool = False) -> _api.Proto:
        """Returns the status. For a local one, an observer does not wait for its member."""
        self._question = _api.start(self._channel, "Status", {"local": is_local}, ANSWER_TIMEOUT)
        self._check_stopped()
        return self._question.result()

    def confirm(self) -> None:
        """Ends an outage, because the agent has answered."""
        if self.outage:
            _log.info("connected to the agent at %s", self.address)
        self.outage = None
        self._was_connected = True

    def pause(self) -> None:
        time.sleep(RETRY)
        self._check_stopped()

    def stop(self) -> None:
        """Makes `run` raise an error soon. Any thread may call this."""
        self.is_stopped = True
        for call in (self._stream, self._question):
            if call is not None:
                call.cancel()

    def _check_stopped(self) -> None:
        if self.is_stopped:
            raise StreamClosed("the stream is closed")

    def _is_temporary(self, failed: _api.Call, error: Error) -> bool:
        if failed.code() == grpc.StatusCode.UNIMPLEMENTED:
            return False
        # An agent that restarts sets the permissions of its socket a moment after it has created it.
        return _api.is_transient(failed) and (self._was_connected or not isinstance(error, Refused))

    def _note_outage(self, error: NoAgent) -> None:
        """Raises the error unless the stream waits for its agent."""
        self._check_stopped()
        is_new = self.outage is None
        self.outage = error

        if is_new and self._was_connected:
            self._give_up_at = time.monotonic() + self._patience
        if self.is_final or time.monotonic() >= self._give_up_at:
            raise error from None

        if is_new:
            _log.warning("no connection to the agent at %s; waiting for it", self.address)
