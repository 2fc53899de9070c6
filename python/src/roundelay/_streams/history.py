"""Decides whether the ordered messages of an agent continue those that a reader has seen.

A position is valid in one history only. A new group starts another history, and so does a group that is
restored from a backup. This file is a translation of `history.rs` in the Rust client.
"""

import zlib
from dataclasses import dataclass, replace
from enum import StrEnum, auto
from typing import NamedTuple

from .._api import Proto
from .._status import doubt_of, is_searching

#: A recovery without a quorum continues with the next multiple of this view number.
EPOCH_VIEWS = 1 << 16
#: An idle group that lacks known messages for this many seconds will never get them.
LAG_MAX = 3.0


@dataclass(frozen=True)
class Group:
    """Identifies the group whose order a position belongs to."""

    id: int
    epoch: int
    """The number of recoveries without a quorum."""
    origin: int | None
    """The first group in its history. The places of version 0.1.2 lack it."""

    def continues(self, before: "Group") -> bool:
        """Whether this group continues the positions of the other one, as after a recovery."""
        is_unrelated = self.origin and before.origin and self.origin != before.origin
        return self.id == before.id or (self.epoch > before.epoch and not is_unrelated)


@dataclass(frozen=True)
class Fingerprint:
    """The last finished message, or the first unfinished one. A restored group has another one there."""

    position: int
    checksum: int


@dataclass(frozen=True)
class OrderPosition:
    group: Group
    next: int
    fingerprint: Fingerprint | None


class Verdict(StrEnum):
    """The meaning of a status for a reader."""

    #: The agent is not yet in a group that it will keep.
    WAIT = auto()
    #: Nothing contradicts the history of the reader.
    OWN = auto()
    #: The group is unrelated to the previous one. The reader has returned to position 1.
    REPLACED = auto()
    #: The agent lacks messages that the reader has seen, and may still get them.
    BEHIND = auto()
    #: The group has lost messages that the reader has seen.
    RESTORED = auto()


class Step(StrEnum):
    """The meaning of a delivery for a reader."""

    DELIVER = auto()
    #: The first new message after a saved place that the agent could not prove, because it lacks the
    #: message there.
    UNPROVEN = auto()
    SKIP = auto()
    #: The reader has seen another message at this position.
    RESTORED = auto()


class Gap(NamedTuple):
    """The missing positions that the reader has not passed before."""

    first: int
    last: int


class Lag:
    """Tells an agent that is slow from a group that has lost messages."""

    def __init__(self) -> None:
        #: The position at which the agent is idle, and since when.
        self._idle: tuple[int, float] | None = None

    def on_status(self, status: Proto, known: int, now: float) -> Verdict:
        """Judges whether the agent has a position that is known to have existed."""
        end = length(status)
        since = self._idle[1] if self._idle and self._idle[0] == end else now
        self._idle = None
        if end >= known:
            return Verdict.OWN

        # An agent that is only slow makes progress, or says what it waits for.
        if status.changing or status.HasField("order_wait") or doubt_of(status):
            return Verdict.BEHIND

        self._idle = (end, since)
        return Verdict.RESTORED if now >= since + LAG_MAX else Verdict.BEHIND


class Reader:
    """The progress of one reader, across calls and restarts."""

    def __init__(self, start: int | None, saved: OrderPosition | None = None) -> None:
        #: The group and the next position may be unknown until the agent is in a group.
        self.group = saved.group if saved else None
        self.next = saved.next if saved else start
        self.fingerprint = saved.fingerprint if saved else None
        #: Whether the fingerprint is that of a saved place, and has not been compared yet.
        self._is_unproven = self.fingerprint is not None
        #: Whether all positions before the next one have existed. A reader may start at a future one.
        self.was_reached = self.fingerprint is not None or self.next != start
        #: The position that the current call delivers next.
        self._awaited = 0
        #: The last position that the agent has sent since the reader has connected, or 0.
        self.received = 0
        self._lag = Lag()

    def restart(self) -> None:
        """Returns to position 1, because the reader cannot know where two histories part."""
        self.group = None
        self.next = 1
        self.fingerprint = None
        self._is_unproven = False
        self.was_reached = True
        self._awaited = 0
        self.on_connect()

    def position(self) -> OrderPosition | None:
        return OrderPosition(self.group, self.next, self.fingerprint) if self.group and self.next else None

    def has_passed(self, position: int) -> bool:
        """Whether the current call has delivered everything up to this position."""
        return self._awaited > position

    def on_connect(self) -> None:
        """Forgets how far the agent was. The time without an agent does not count as idle."""
        self.received = 0
        self._lag = Lag()

    def on_status(self, status: Proto, now: float) -> Verdict:
        # An observer without a member does not know which messages are new.
        lacks_start = self.next is None and is_searching(status)
        if status.view == 0 or status.group == 0 or status.provisional or lacks_start:
            self._lag = Lag()
            return Verdict.WAIT

        group = Group(status.group, status.view // EPOCH_VIEWS, status.origin or None)
        if self.group and group.continues(self.group):
            # The agent may not know the origin.
            group = replace(group, origin=group.origin or self.group.origin)
        elif self.group and self.was_reached:
            self.restart()
            self.group = group
            return Verdict.REPLACED

        self.group = group
        self.next = self.next or int(status.position) + 1
        self.was_reached |= self.next <= length(status) + 1
        return self._lag.on_status(status, self._seen(), now)

    def open(self) -> int:
        """Begins a call. Returns the first position to ask for, or 0 for new messages.

        The call begins with a message that the reader has passed. It either proves the history, or becomes
        the proof for the next call.
        """
        self._awaited = self.fingerprint.position if self.fingerprint else self._seen() or self.next or 0
        return self._awaited

    def passed_part(self, delivery: Proto) -> tuple[int, int] | None:
        """If the next delivery is a new loss, returns its first and last position that the reader passed."""
        passed = self.next - 1 if self.next and self.fingerprint else 0
        return (delivery.loss.after + 1, passed) if delivery.loss.after < passed < delivery.loss.to else None

    def on_delivery(self, delivery: Proto) -> Step | Gap:
        if delivery.WhichOneof("kind") is None:
            return Step.SKIP

        first, last = _positions(delivery)
        # A call for new messages begins where the agent has joined, which may be before its first status.
        wanted = self.next if self.next and self._awaited else first

        if delivery.HasField("message"):
            found = _fingerprint_of(delivery.message)
            if self.fingerprint and self.fingerprint.position == first and self.fingerprint != found:
                return Step.RESTORED
            self._is_unproven &= self.fingerprint != found
            self.fingerprint = found

        self.received = last
        self._awaited = last + 1
        if last < wanted:
            return Step.SKIP
        self.next = last + 1
        self.was_reached = True

        if delivery.HasField("message"):
            step = Step.UNPROVEN if self._is_unproven else Step.DELIVER
            self._is_unproven = False
            return step
        if delivery.missed.repeats:
            return Step.SKIP
        self.fingerprint = None
        self._is_unproven = False
        return Gap(max(first, wanted), last)

    def _seen(self) -> int:
        """Returns the last position that is known to have existed, or 0."""
        passed = self.next - 1 if self.next and self.was_reached else 0
        return max(passed, self.fingerprint.position if self.fingerprint else 0)


def length(status: Proto) -> int:
    """Returns the last position that the group of an agent is known to have."""
    return int(max(status.position, status.stable, status.readiness.position))


def _positions(delivery: Proto) -> tuple[int, int]:
    if delivery.HasField("message"):
        return delivery.message.position, delivery.message.position
    if delivery.HasField("missed"):
        return getattr(delivery.missed, "from"), delivery.missed.to
    return delivery.loss.after + 1, delivery.loss.to


def _fingerprint_of(message: Proto) -> Fingerprint:
    return Fingerprint(message.position, zlib.crc32(message.payload, zlib.crc32(message.time.to_bytes(8))))
