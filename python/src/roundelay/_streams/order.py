"""Reads totally ordered messages from the agent, and reacts to the verdicts of `history`."""

import logging
import time

from .. import _api
from .._arguments import check_count, check_seconds
from .._calls import RESTART_MAX, RETRY, Deadline
from .._errors import MessagesMissed, NoAgent, Refused, Unavailable
from .._io.call import CallError, Code
from .._io.steps import Steps
from .._messages import Message
from .._status import SETTLE_TIMEOUT, Doubt, doubt_of, is_searching
from .history import Gap, Lag, OrderPosition, Reader, Step, Verdict, length
from .inbox import Inbox
from .link import Link
from .place import Stored
from .watch import Watch

REPLACED = "a new group has replaced the old one, whose last messages may be missing"
RESTORED = "the group has lost messages that this reader has passed, as after a restore from a backup"
FORGOTTEN_END = (
    "the agent no longer has all messages that it had when this reader began, so the output is incomplete; "
    "its group was replaced, or restored from a backup"
)
#: A name that has a place ignores `start`.
READ_AGAIN = "read from position 1, with a new name if the stream has one"
OVERTAKEN = (
    "the agent at %s has only just reached position %s, where this reader continues; if its group was "
    f"restored from a backup, earlier positions have new messages, so {READ_AGAIN}"
)
PASSED = "the group may have lost positions %d to %d, which this reader has already passed"
UNPROVEN = (
    "the agent at %s no longer has this reader's last message to compare; if its group was restored from a "
    f"backup, {READ_AGAIN}"
)

_log = logging.getLogger("roundelay")


class Order:
    subject = "deliveries"

    def __init__(self, start: int | None, once: bool, timeout: float | None) -> None:
        if isinstance(start, int) and start < 1:
            raise ValueError(f"start is {start}, but positions begin at 1; use None for new messages only")
        check_count("start", start, bits=64)
        check_seconds("timeout", timeout)

        self._once = once
        #: The last second of the timeout is for reading the messages that the agent has by then.
        self._search = Deadline(max((timeout or 0) - 1, 0))
        #: The position at which a stream with `once` ends.
        self._end: int | None = None
        #: Whether a reset has taken the first end away, and the application has not heard of it yet.
        self._is_cut_short = False
        self._start = start or (1 if once else None)
        self._reader = Reader(self._start)
        self._is_reset = False
        self._watch: Watch | None = None

    def resume(self, saved: Stored) -> None:
        if isinstance(saved, OrderPosition):
            self._reader = Reader(self._start, saved)

    def read(self, link: Link, inbox: Inbox[Message]) -> Steps[None]:
        self._watch = self._watch or Watch(link, self._problem_of)
        self._reader.on_connect()

        while True:
            status = yield from self._await_order(link, is_named=inbox.bookmark is not None)
            if self._once and self._end is None:
                self._end = length(status)
                if doubt := doubt_of(status):
                    self._watch.warn(doubt)

            try:
                if (yield from self._follow(link, inbox)):
                    return
            except NoAgent:
                self._note_join()
                raise
            except CallError as failed:
                self._note_join()
                if self._once and "roundelay-cut-off" in failed.metadata:
                    raise Unavailable(failed.details) from None
                if failed.code != Code.ABORTED:
                    raise
                if self._reader.was_reached:
                    self._reset(REPLACED)
                    # The error tells the application.
                    self._is_cut_short = False
                    yield from inbox.add([Refused(failed.details)])
            yield RETRY

    def _await_order(self, link: Link, is_named: bool) -> Steps[_api.Proto]:
        """Waits until the next position is valid at the agent, and returns its status."""
        settling = Deadline(SETTLE_TIMEOUT)
        patience = Deadline(max(RESTART_MAX, self._search.left() or 0) if self._once else None)
        was_behind = False
        end_lag = Lag()
        while True:
            status = yield from link.status()
            link.confirm()

            match (yield from self._judge(link, status)):
                case Verdict.OWN if self._lacks_end(link, status, end_lag, patience):
                    pass
                case Verdict.OWN:
                    # Without a fingerprint, nothing tells an agent that was slow from new messages.
                    if was_behind and self._reader.fingerprint is None and not self._is_reset:
                        _log.warning(OVERTAKEN, link.address, self._reader.next)
                    return status
                case Verdict.WAIT if not (is_named or self._reader.was_reached):
                    if self._begins_without_group(link, status, settling):
                        return status
                case Verdict.WAIT if is_named:
                    patience = Deadline(patience.timeout)
                case Verdict.WAIT | Verdict.BEHIND if patience.left() == 0:
                    raise Unavailable(
                        f"the agent at {link.address} {self._problem_of(status) or Doubt.BEHIND}"
                    )
                case Verdict.WAIT:
                    pass
                case Verdict.BEHIND:
                    was_behind |= doubt_of(status) is None
                case Verdict.REPLACED:
                    self._reset(REPLACED)
                case Verdict.RESTORED:
                    self._reset(RESTORED)
            yield RETRY

    def _judge(self, link: Link, status: _api.Proto) -> Steps[Verdict]:
        # The copy of an observer without a member may be old, and `once` would end with it.
        if is_searching(status):
            self._reader.on_connect()
            return Verdict.WAIT

        # An agent reports position 0 until it knows where it has joined the order. Only a call shows that.
        if self._reader.next is None and status.position == 0:
            deliveries = yield from link.open("Deliveries", {})
            headers = deliveries.headers or {}
            deliveries.cancel()
            if headers.get("roundelay-from", "1") != "1":
                return Verdict.WAIT

        return self._reader.on_status(status, time.monotonic())

    def _lacks_end(self, link: Link, status: _api.Proto, lag: Lag, patience: Deadline) -> bool:
        """Whether the agent has yet to reach the end of an earlier call. Raises if it does not get there."""
        verdict = lag.on_status(status, self._end or 0, time.monotonic())
        if verdict is Verdict.RESTORED:
            raise Unavailable(FORGOTTEN_END)
        if verdict is Verdict.BEHIND and patience.left() == 0:
            raise Unavailable(f"the agent at {link.address} {doubt_of(status) or Doubt.BEHIND}")
        return verdict is Verdict.BEHIND

    def _begins_without_group(self, link: Link, status: _api.Proto, settling: Deadline) -> bool:
        """Decides whether a new stream may begin at an agent that is still looking for its group."""
        if not self._once:
            return True
        if settling.left() or self._search.allows_retry():
            return False
        if status.position < (self._reader.next or 1):
            raise Unavailable(f"the agent at {link.address} {doubt_of(status) or Doubt.OUTSIDE}")
        return True

    def _note_join(self) -> None:
        """Completes the position of a stream that has begun before its agent had a group."""
        status = self._watch.joined if self._watch else None
        if status is not None and self._reader.group is None and not self._is_reset:
            self._reader.on_status(status, time.monotonic())

    def _follow(self, link: Link, inbox: Inbox[Message]) -> Steps[bool]:
        """Reads one call. Returns True if the stream is complete, and False if it needs another call."""
        deliveries = yield from link.open("Deliveries", {"from": self._reader.open()})
        yield from inbox.add([], self._position())
        inbox.begin()

        while self._end is None or not self._reader.has_passed(self._end):
            delivery = yield from link.next(deliveries)

            if passed := self._reader.passed_part(delivery):
                _log.warning(PASSED, *passed)

            match self._reader.on_delivery(delivery):
                case Step.DELIVER:
                    yield from self._add_message(delivery.message, inbox)
                case Step.UNPROVEN:
                    _log.warning(UNPROVEN, link.address)
                    yield from self._add_message(delivery.message, inbox)
                case Step.SKIP:
                    yield from inbox.add([], self._position())
                case Gap(first, last):
                    yield from inbox.add([MessagesMissed(first, last)], self._position())
                case Step.RESTORED:
                    deliveries.cancel()
                    self._reset(RESTORED)
                    return False

        if self._is_cut_short:
            raise Unavailable(FORGOTTEN_END)
        return True

    def _add_message(self, message: _api.Proto, inbox: Inbox[Message]) -> Steps[None]:
        item = Message(message.payload, message.position, message.sender, self._is_reset)
        self._is_reset = False
        self._is_cut_short = False
        yield from inbox.add([item], self._position())

    def _reset(self, reason: str) -> None:
        _log.warning("%s; ordered messages start at position 1 again", reason)
        self._reader.restart()
        self._is_cut_short |= self._end is not None
        self._end = None
        self._is_reset = True

    def _position(self) -> OrderPosition | None:
        # The next run would take a future position for the sign of a restore.
        # It also has to report a reset again, unless this run has finished the first message.
        return self._reader.position() if self._reader.was_reached and not self._is_reset else None

    def _problem_of(self, status: _api.Proto) -> str | None:
        if doubt := doubt_of(status):
            return doubt

        # Newer messages may have overtaken the status.
        reached = max(length(status), self._reader.received)

        # A restored group that is never idle looks like a slow agent, so the reader can only warn.
        if (self._reader.next or 0) > reached + 1:
            return (
                f"has not reached position {self._reader.next}, at which this reader starts; if the group "
                f"was replaced or restored from a backup, {READ_AGAIN}"
            )
        return None
