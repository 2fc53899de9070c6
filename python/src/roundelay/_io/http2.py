"""Adapts the library h2, which implements HTTP/2 without any I/O."""

import logging
from contextvars import Context, ContextVar, copy_context

from h2.config import H2Configuration
from h2.connection import ConnectionInputs, H2Connection, H2ConnectionStateMachine
from h2.events import Event
from h2.settings import SettingCodes, Settings

#: The unread bytes after which the agent pauses a call. The connection takes 2 GiB, so the others go on.
WINDOW = 1 << 20

_is_muted = ContextVar("is_muted", default=False)


class Http2(H2Connection):
    """A client that completes its calls after GOAWAY (RFC 9113, section 6.8). h2 alone would drop them."""

    #: Late frames are ignored for this many streams, which is as many as an agent serves at once.
    MAX_CLOSED_STREAMS = 1 << 14

    def __init__(self) -> None:
        # The headers of a request are fixed, and those of an answer are only looked up.
        unchecked = H2Configuration(
            validate_outbound_headers=False,
            normalize_outbound_headers=False,
            validate_inbound_headers=False,
            normalize_inbound_headers=False,
        )
        super().__init__(unchecked)
        self._sweep_at = 0
        self.state_machine = _OpenAfterGoAway()
        self.local_settings = Settings(
            initial_values={SettingCodes.ENABLE_PUSH: 0, SettingCodes.INITIAL_WINDOW_SIZE: WINDOW}
        )

        self.initiate_connection()
        self.increment_flow_control_window(self.MAX_WINDOW_INCREMENT - self.inbound_flow_control_window)

    @property
    def open_outbound_streams(self) -> int:
        """Leaves the limit to `Connection`. h2 counts all streams for each new one, in quadratic time."""
        # Counting also frees the closed streams.
        if len(self.streams) >= self._sweep_at:
            self._sweep_at = 2 * super().open_outbound_streams
        return 0

    def clear_outbound_data_buffer(self) -> None:
        """Keeps the output. h2 calls this at GOAWAY."""


class _OpenAfterGoAway(H2ConnectionStateMachine):
    def process_input(self, input_: ConnectionInputs) -> list[Event]:
        return [] if input_ is ConnectionInputs.RECV_GOAWAY else super().process_input(input_)


def muted() -> Context:
    """Returns a context in which h2 logs no headers. A log handler may block, or publish and thus recurse."""
    context = copy_context()
    context.run(_is_muted.set, True)
    return context


def _allow_muting(logger: logging.Logger) -> None:
    # A level would also mute the application's own use of h2. A filter would run too late: this method takes
    # the mutex of `logging`, which the code that a signal handler has interrupted may hold.
    is_enabled = logger.isEnabledFor
    logger.isEnabledFor = lambda level: not _is_muted.get() and is_enabled(level)  # type: ignore[method-assign]


_allow_muting(logging.getLogger("hpack.hpack"))
_allow_muting(logging.getLogger("hpack.table"))
