"""Reads totally ordered messages from the agent.

A position is only valid in one history of messages. A new group starts another history, and so does a group
that is restored from a backup. The reader then begins at 1 again, because it cannot know where they differ.
"""

import logging
import time
import zlib

import grpc

from .. import _api
from .._calls import Deadline
from .._errors import Error, MessagesMissed, Refused, Unavailable
from .._messages import Message
from .._status import SETTLE_TIMEOUT, doubt_of, is_searching
from .inbox import Inbox
from .link import Link
from .place import Group, Landmark, OrderPosition, Position
from .watch import Watch

#: A recovery without a quorum continues with the next multiple of this view number.
EPOCH_VIEWS = 1 << 16
#: Seconds for which an agent that has found its group may still report an old position.
CATCH_UP = 2.0

REPLACED = "a new group has replaced the old one, whose last messages may be missing"
RESTORED = "the group has lost messages that this reader has passed, as after a restore from a backup"
OVERTAKEN = (
    "the agent at %s has only just reached position %s, where this reader continues; if its group was "
    "restored from a backup, earlier positions have new messages, so read from position 1"
)

_log = logging.getLogger("roundelay")


class Order:
    subject = "deliveries"

    def __init__(self, start: int | None, once: bool) -> None:
        if start is not None and start < 1:
            raise ValueError(f"start is {start}, but positions begin at 1; use None for new messages only")

        self._once = once
        #: The position at which a stream with `once` ends.
        self._end: int | None = None
        #: The group and the next position may be unknown until the agent is in a group.
        self._group: Group | None = None
        self._next = start or (1 if once else None)
        #: Whether the order has ever reached the next position. The caller may ask for a future one.
        self._was_reached = False
        #: Identifies the history.
        self._landmark: Landmark | None = None
        #: The landmark, until the current call has shown it.
        self._expected: Landmark | None = None
        self._is_reset = False
        self._watch: Watch | None = None

    def resume(self, saved: Position) -> None:
        if isinstance(saved, OrderPosition):
            # A command also saves a start that is still in the future.
            self._was_reached = saved.landmark is not None or saved.next != self._next
            self._group = saved.group
            self._next = saved.next
            self._landmark = saved.landmark

    def read(self, link: Link, inbox: Inbox[Message]) -> None:
        self._watch = self._watch or Watch(link, self._problem_of)
        while True:
            status = self._await_order(link, is_named=inbox.bookmark is not None)
            if self._once and self._end is None:
                self._end = max(status.position, status.stable, status.readiness.position)
                if doubt := doubt_of(status):
                    self._watch.warn(doubt)

            try:
                if self._follow(link, inbox, status):
                    return
            except grpc.RpcError as failed:
                self._note_join()
                if failed.code() != grpc.StatusCode.ABORTED:
                    raise
                if self._was_reached:
                    self._reset(REPLACED)
                    refusal: list[Error] = [Refused(failed.details())]
                    inbox.add(refusal, self._position())
            link.pause()

    def _await_order(self, link: Link, is_named: bool) -> _api.Proto:
        """Waits until the next position is valid at the agent, and returns its status."""
        settling = Deadline(SETTLE_TIMEOUT)
        beyond_since = None
        position = None
        while True:
            status = link.status()
            link.confirm()

            # An agent that is only slow makes progress, or says what it waits for.
            is_busy = status.position != position or status.changing or status.HasField("order_wait")
            position = status.position

            if is_searching(status):
                beyond_since = None
                if not (is_named or self._was_reached) and self._begins_without_group(link, status, settling):
                    return status
            elif not self._note_group(status):
                # Without a landmark, nothing tells an agent that was slow from new messages.
                if beyond_since and self._landmark is None and not self._is_reset:
                    _log.warning(OVERTAKEN, link.address, self._next)
                return status
            elif doubt_of(status) or is_busy:
                beyond_since = None
            elif beyond_since is None:
                beyond_since = time.monotonic()
            elif time.monotonic() - beyond_since >= CATCH_UP:
                self._reset(RESTORED)
            link.pause()

    def _begins_without_group(self, link: Link, status: _api.Proto, settling: Deadline) -> bool:
        """Decides whether a new stream may begin at an agent that is still looking for its group."""
        if not self._once:
            return True
        if settling.left():
            return False
        if status.position < (self._next or 1):
            raise Unavailable(f"the agent at {link.address} {doubt_of(status)}")
        return True

    def _note_group(self, status: _api.Proto) -> bool:
        """Notes the agent's group. Returns whether its order ends before a position that it had reached."""
        old = self._group
        new = Group(status.group, status.view // EPOCH_VIEWS)
        # Positions continue in a group that was recovered without a quorum.
        if old and old.id != new.id and old.epoch >= new.epoch and self._was_reached:
            self._reset(REPLACED)
        self._group = new

        is_beyond = self._is_beyond(status)
        self._was_reached |= self._next is not None and not is_beyond
        return is_beyond and self._was_reached

    def _note_join(self) -> None:
        """Completes the position of a stream that has begun before its agent had a group."""
        status = self._watch.joined if self._watch else None
        if status is not None and self._group is None and not self._is_reset:
            self._next = self._next or status.position + 1
            self._note_group(status)

    def _follow(self, link: Link, inbox: Inbox[Message], status: _api.Proto) -> bool:
        """Reads one call. Returns True if the stream is complete, and False if it needs another call."""
        self._expected = self._landmark
        first = self._landmark.position if self._landmark else self._next
        deliveries = link.open("Deliveries", {"from": first})
        headers = dict(deliveries.initial_metadata())

        if self._next is None and not is_searching(status):
            # The first release does not report where its stream begins.
            self._next = int(headers.get("roundelay-from", status.position + 1)) or None
            self._was_reached = self._next is not None
            if self._next is None and inbox.bookmark:
                deliveries.cancel()
                return False

        inbox.add([], self._position())
        inbox.begin()
        while not self._is_complete():
            delivery = next(deliveries, None)
            if delivery is None:
                self._note_join()
                raise _api.stopped(link.address)
            if not self._accept(delivery, inbox):
                deliveries.cancel()
                self._reset(RESTORED)
                return False
        return True

    def _accept(self, delivery: _api.Proto, inbox: Inbox[Message]) -> bool:
        """Passes a delivery on. Returns False if it belongs to another history."""
        expected = self._expected
        self._expected = None

        match delivery.WhichOneof("kind"):
            case "message" if expected and _landmark_of(delivery.message) != expected:
                return False
            case "message" if delivery.message.position >= (self._next or 0):
                self._add_message(delivery.message, inbox)
            case "missed" if delivery.missed.repeats:
                self._skip_copy(delivery.missed.to, inbox)
            case "missed":
                self._add_gap(getattr(delivery.missed, "from"), delivery.missed.to, inbox)
            case "loss":
                self._add_gap(delivery.loss.after + 1, delivery.loss.to, inbox)
        return True

    def _add_message(self, message: _api.Proto, inbox: Inbox[Message]) -> None:
        item = Message(message.payload, message.position, message.sender, self._is_reset)
        self._is_reset = False
        self._landmark = _landmark_of(message)
        self._next = message.position + 1
        self._was_reached = True
        inbox.add([item], self._position())

    def _skip_copy(self, position: int, inbox: Inbox[Message]) -> None:
        """Passes the second copy of a message that its sender has repeated."""
        if position >= (self._next or 0):
            self._next = position + 1
            self._was_reached = True
            inbox.add([], self._position())

    def _add_gap(self, first: int, last: int, inbox: Inbox[Message]) -> None:
        # The call may have begun with the landmark.
        first = max(first, self._next or first)
        if first > last:
            return

        self._landmark = None
        self._next = last + 1
        self._was_reached = True
        gap: list[Error] = [MessagesMissed(first, last)]
        inbox.add(gap, self._position())

    def _reset(self, reason: str) -> None:
        _log.warning("%s; ordered messages start at position 1 again", reason)
        self._group = None
        self._next = 1
        self._end = None
        self._landmark = None
        self._is_reset = True

    def _position(self) -> OrderPosition | None:
        # The next run would take a future position for the sign of a restore.
        # It also has to report a reset again, unless this run has finished the first message.
        if self._group and self._next and self._was_reached and not self._is_reset:
            return OrderPosition(self._group, self._next, self._landmark)
        return None

    def _is_beyond(self, status: _api.Proto) -> bool:
        return bool(self._next and self._next > max(status.position, status.stable) + 1)

    def _is_complete(self) -> bool:
        first_needed = self._expected.position if self._expected else self._next or 1
        return self._end is not None and self._end < first_needed

    def _problem_of(self, status: _api.Proto) -> str | None:
        if doubt := doubt_of(status):
            return doubt

        if self._is_beyond(status) and not self._was_reached:
            return (
                f"has not reached position {self._next}, at which this reader starts; if the group was "
                "replaced or restored from a backup, read from position 1"
            )
        return None


def _landmark_of(message: _api.Proto) -> Landmark:
    return Landmark(message.position, zlib.crc32(message.payload, zlib.crc32(message.time.to_bytes(8))))
