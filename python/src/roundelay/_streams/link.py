"""The calls of one stream, which survives a restart of its agent. All streams share a connection."""

import logging
import math
import time
from collections.abc import Callable

from .. import _api
from .._calls import ANSWER_TIMEOUT, RESTART_MAX, RETRY
from .._errors import Error, NoAgent, Refused
from .._io import connection, loop
from .._io.call import Call, CallError, Code
from .._io.steps import Condition, Steps

_log = logging.getLogger("roundelay")


class Link:
    def __init__(self, address: str, is_named: bool, is_awaited: Condition) -> None:
        """While `is_awaited` holds, the stream waits for its agent without a limit of its own."""
        self.address = address
        self.is_stopped = False
        #: Why the agent is away, until it is back.
        self.outage: Error | None = None
        self._patience = math.inf if is_named else RESTART_MAX
        self._is_awaited = is_awaited
        self._give_up_at = -math.inf
        self._was_connected = False
        self._stream: Call | None = None

    def run(self, work: Callable[[], Steps[None]]) -> Steps[None]:
        """Runs `work`, and runs it again whenever it loses the agent."""
        while True:
            # All calls of one run have to reach the same instance of the agent.
            self._connection = loop.current().shared(self.address)
            try:
                return (yield from work())
            except CallError as failed:
                error = _api.explain(failed, self.address)
                if not self._is_temporary(failed, error):
                    raise error from None
                self._note_outage(error if isinstance(error, NoAgent) else NoAgent(*error.args))
            except NoAgent as error:
                self._note_outage(error)

            self.cancel()
            yield RETRY

    def open(self, method: str, fields: dict[str, object]) -> Steps[Call]:
        """Starts the call that streams the messages. The agent sends its headers once it has subscribed."""
        self.cancel()
        self._stream = call = _api.start(self._connection, method, fields)
        yield from self._await(call, call.has_begun)
        return call

    def next(self, call: Call) -> Steps[_api.Proto]:
        """Returns the next event of an open call."""
        if not call.is_readable():
            yield from self._await(call, call.is_readable)

        event = yield from call.next()
        if event is None:
            raise _api.stopped(self.address)
        return event

    def status(self, is_local: bool = False) -> Steps[_api.Proto]:
        """Returns the status. For a local one, an observer does not wait for its member."""
        return _api.start(self._connection, "Status", {"local": is_local}, ANSWER_TIMEOUT).result()

    def members(self) -> Steps[_api.Proto]:
        return _api.start(self._connection, "Members", {}, ANSWER_TIMEOUT).result()

    def confirm(self) -> None:
        """Ends an outage, because the agent has answered."""
        if self.outage:
            _log.info("connected to the agent at %s", self.address)
        self.outage = None
        self._was_connected = True

    def cancel(self) -> None:
        """Ends the open call."""
        if self._stream:
            self._stream.cancel()

    def stop(self) -> None:
        self.is_stopped = True
        self.cancel()

    def _await(self, call: Call, condition: Condition) -> Steps[None]:
        # A stream may be idle for days, so only pings reveal an agent that hangs or a machine that is gone.
        while not (yield from call.until(condition, connection.PING_TIMEOUT)):
            self._connection.keep_alive()

    def _is_temporary(self, failed: CallError, error: Error) -> bool:
        if failed.code == Code.UNIMPLEMENTED:
            return False
        # An agent that restarts sets the permissions of its socket a moment after it has created it.
        return _api.is_transient(failed) and (self._was_connected or not isinstance(error, Refused))

    def _note_outage(self, error: NoAgent) -> None:
        """Raises the error unless the stream waits for its agent."""
        is_new = self.outage is None
        self.outage = error

        if is_new and self._was_connected:
            self._give_up_at = time.monotonic() + self._patience
        if time.monotonic() >= self._give_up_at and not self._is_awaited():
            raise error from None

        if is_new:
            _log.warning("no connection to the agent at %s; waiting for it", self.address)
