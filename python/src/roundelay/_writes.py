"""Sends and publishes messages. An id lets the client repeat a message whose outcome is unknown."""

import logging
import math
import secrets
import time
from bisect import bisect_right
from collections.abc import Hashable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from itertools import accumulate
from typing import Literal, TypeAlias

from . import _advice, _api, _calls
from ._arguments import check_count, check_texts
from ._calls import Deadline
from ._errors import Conflict, Error, LockLost, NotSent, OutcomeUnknown, TooFewNodes, Unavailable
from ._held import Grants, is_under_lock
from ._io.call import CallError, Code
from ._io.steps import Steps
from ._messages import Receipt, encode
from ._retry import Failure, Final, Policy, Retry
from ._turns import Ticket, Turn
from ._versions import ChangeOptions, to_version
from ._waits import Awaited, Wait

Fields = Mapping[str, object]
#: A number of nodes, including the local one, or all that are alive.
Audience: TypeAlias = int | Literal["all"]

#: Seconds for which messages share one status, so that each of them takes only one call.
STATUS_AGE_MAX = 1.0

#: The limits of one call of `publish_all`, unless its first message is larger.
BATCH_MESSAGES = 32_768
BATCH_BYTES = 8 << 20

#: The last status of each agent, and the time at which it was requested.
_statuses: dict[str, tuple[float, _api.Proto]] = {}

_log = logging.getLogger("roundelay")


class _NegativeTimeout(NotSent, ValueError):
    """The caller has passed the rest of a deadline that is over. Programs catch either class."""


@dataclass(frozen=True)
class WriteOptions:
    id: str | None
    wait: Audience | None
    timeout: float | None
    agent: _api.Address | None

    def __post_init__(self) -> None:
        if not isinstance(self.id, str | None):
            raise TypeError(f"an id must be str, not {type(self.id).__name__}")
        # True would count as one node, and so wait for nothing.
        if self.wait not in (None, "all") and not (type(self.wait) is int and self.wait > 0):
            raise ValueError(f'wait is {self.wait!r}; use a number of agents from 1, or "all"')

        if isinstance(self.timeout, int | float) and self.timeout < 0:
            raise _NegativeTimeout(f"timeout is {self.timeout!r}; use seconds from 0, or None")

        check_texts(id=self.id)
        check_count("wait", None if self.wait == "all" else self.wait)


def send(payload: bytes | str, options: WriteOptions) -> Steps[Receipt]:
    return _Write("Send", {"payload": encode(payload)}, options).steps()


def publish(
    topic: str, payload: bytes | str, retain: bool, options: WriteOptions, change: ChangeOptions
) -> Steps[Receipt]:
    content = encode(payload)
    fields = {"topic": topic, "payload": content}
    if not retain:
        if change != ChangeOptions():
            raise ValueError("local, if_version and if_absent apply to values; add retain=True, or use set()")
        return _Write("Publish", fields, options).steps()

    _require_topic(topic)
    if not content:
        _log.warning("the new value of %s is empty; to remove a value, use remove()", topic)
    return _Change(fields, options, change).steps()


def publish_all(topic: str, payloads: Iterable[bytes | str], options: WriteOptions) -> Steps[None]:
    if isinstance(payloads, str | bytes | bytearray | memoryview) or not isinstance(payloads, Iterable):
        raise TypeError("payloads must be several messages, such as a list; use publish() for one")

    # The caller's own thread runs its iterator, and a bad payload is found before any message is sent.
    return _Batches(topic, [encode(payload) for payload in payloads], options).all_steps()


def set_value(
    topic: str, payload: bytes | str, options: WriteOptions, change: ChangeOptions
) -> Steps[Receipt]:
    content = encode(payload)
    if not content:
        raise ValueError("the value is empty; use remove(), or publish(retain=True) if that is intended")
    return publish(topic, content, True, options, change)


def remove(topic: str, options: WriteOptions, change: ChangeOptions) -> Steps[Receipt]:
    _require_topic(topic)
    return _Change({"topic": topic}, options, change, is_removal=True).steps()


def _require_topic(topic: str) -> None:
    """Without a topic, the agent would change the value of "default"."""
    if not topic:
        raise ValueError(f"the topic is {topic!r}; a value needs a topic of 1 to 255 bytes")


class _Write:
    """One message, with all attempts to send it."""

    def __init__(self, method: str, fields: Fields, options: WriteOptions) -> None:
        check_texts(topic=fields.get("topic"))

        self._method = method
        self._fields = fields
        payload = fields.get("payload")
        self._size = len(payload) if isinstance(payload, bytes) else 0
        self._audience = options.wait
        self._count = 1
        self._is_named = options.id is not None
        self._id = {"series": options.id if self._is_named else secrets.token_hex(8), "number": 1}
        self._address = _api.address_of(options.agent)
        #: With a timeout or an id, a message needs a status from after the start of its call.
        self._status_since = time.monotonic() if self._is_named or options.timeout is not None else -math.inf
        self._waits_at_first = False
        self._deadline = Deadline(options.timeout)
        #: Describes the first attempt, if an agent could recognize it.
        self._attempt: Fields | None = None
        #: The end of the order before the first attempt.
        self._position = 0

    def steps(self) -> Steps[Receipt]:
        answer = yield from self._answer()
        return self._receipt(answer, is_first=self._retry.doubt is None)

    def _answer(self) -> Steps[_api.Proto]:
        with Turn(self._address, self._kind(), self._deadline, self._size) as self._turn:
            if (yield from self._turn.wait()):
                # The agent had to run when the call began. It may be restarting by now.
                self._waits_at_first = True

            # The agent has to run at the start, but may be about to restart.
            at_first = Failure.ANY if self._waits_at_first else Failure.REFUSED | Failure.UNKNOWN
            self._retry = Retry(Policy(at_first=at_first, later=Failure.ANY), self._deadline, self._wait())
            return (yield from self._retry.run(self._try))

    def _kind(self) -> Hashable:
        """Tells apart the writes that wait for different machines."""
        return self._method, self._audience

    def _wait(self) -> Wait:
        if self._audience is None:
            return Wait(self._address, self._awaited())
        if self._audience == 1 and self._method == "Publish":
            return Wait(self._address, Awaited.ROOM)
        return Wait(self._address, Awaited.AUDIENCE, 0 if self._audience == "all" else self._audience)

    def _awaited(self) -> Awaited:
        return Awaited.MEMBERS if self._method == "Send" else Awaited.RECEIPT

    def _try(self) -> Steps[_api.Proto]:
        doubt = self._retry.doubt
        try:
            return (yield from self._repeat(doubt) if doubt else self._offer())
        except (OutcomeUnknown, Unavailable) as error:
            # The next attempt may reach another run of the agent.
            _statuses.pop(self._address, None)
            if self._attempt is None and not isinstance(error, NotSent | Unavailable):
                raise Final(error) from None
            raise

    def _offer(self) -> Steps[_api.Proto]:
        """Sends a message that has certainly had no effect so far."""
        # A write that finds a recent status must not overtake one that is still asking for it.
        with Ticket((self._address, "order of writes"), limit=1) as ticket:
            status = yield from self._recent_status()
            yield from ticket.until(ticket.is_admitted, self._retry.limit())

        is_recognizable = self._method != "Send" or status.features.send_ids
        attempt = {"count": self._count, "group": status.group, "after": status.position}
        self._attempt = attempt if is_recognizable else None
        self._position = status.position

        return (yield from self._ask({"is_new": not self._is_named}))

    def _repeat(self, doubt: OutcomeUnknown) -> Steps[_api.Proto]:
        """Sends a message again, which the agent recognizes if an earlier attempt has taken effect."""
        try:
            yield from _calls.probe(self._address, self._retry.limit())
            return (yield from self._ask({"repetition": self._attempt}))
        except (OutcomeUnknown, Unavailable, _api.Mismatch):
            raise
        except Conflict:
            # The agent reports a conflict only if it knows that no attempt has taken effect.
            raise
        except Error as error:
            # Only this attempt was refused.
            raise Final(doubt) from error

    def _recent_status(self) -> Steps[_api.Proto]:
        now = time.monotonic()
        known = _statuses.get(self._address)
        if known and known[0] > max(self._status_since, now - STATUS_AGE_MAX):
            return known[1]

        status = yield from _calls.probe(self._address, self._retry.limit())
        _statuses[self._address] = (now, status)
        return status

    def _ask(self, details: Fields) -> Steps[_api.Proto]:
        return self._call(self._message(details))

    def _message(self, details: Fields) -> Fields:
        message = {**self._fields, "id": {**self._id, **details}}
        if self._method != "Send":
            message["is_patient"] = self._deadline.timeout is not None
        if self._audience is not None:
            left = self._deadline.left()
            message["audience"] = {
                "nodes": 0 if self._audience == "all" else self._audience,
                "within_ms": None if left is None else math.ceil(left * 1e3),
            }
        return message

    def _call(self, request: Fields) -> Steps[_api.Proto]:
        limit = self._deadline.limit()
        if self._audience is not None:
            limit = self._deadline.with_margin()
        if self._audience is not None or self._method == "Publish":
            # The agent publishes the message at once. A slow machine delays only the answer, and must not
            # keep the next messages from the other machines.
            self._turn.step_aside()

        return self._retry.ask(self._method, request, limit, _explained, self._advice())

    def _advice(self) -> _calls.Advice | None:
        if self._method == "Send":
            return partial(_advice.on_group, self._address, "the message is waiting")
        if isinstance(self._audience, int):
            return partial(_advice.on_audience, self._address, self._audience)
        return None

    def _receipt(self, answer: _api.Proto, is_first: bool) -> Receipt:
        """Converts an answer. If a later attempt is a repetition, it may only have repeated the first one."""
        is_ordered = self._method == "Send"
        receipt = Receipt(answer.position if is_ordered else answer.sequence)

        # A position from before the first attempt shows a repetition even if that attempt was interrupted.
        is_earlier = is_ordered and answer.position <= self._position
        receipt.repeated = self._is_named and (is_earlier or (is_first and answer.is_repetition))
        if is_ordered:
            return receipt

        receipt.keeps_value = answer.keeps_value
        receipt.version = to_version(answer.version)
        if answer.HasField("reach"):
            if not answer.reach.enough:
                raise TooFewNodes(answer.reach.heard, list(answer.reach.missing))
            receipt.reached = answer.reach.heard
        return receipt


class _Batches(_Write):
    """Publishes many messages, with one call for each batch of them."""

    def __init__(self, topic: str, payloads: list[bytes], options: WriteOptions) -> None:
        super().__init__("PublishStream", {"topic": topic}, options)
        self._payloads = payloads
        self._published = 0

    def all_steps(self) -> Steps[None]:
        while self._published < len(self._payloads):
            self._begin_batch()
            try:
                yield from self._answer()
            except Error as error:
                if self._published:
                    reason = f"the first {self._published} messages are published; {error}"
                    raise OutcomeUnknown(reason) from error
                raise

            self._published += self._count
            self._waits_at_first = True

    def _begin_batch(self) -> None:
        batch = self._payloads[self._published : self._published + BATCH_MESSAGES]
        ends = list(accumulate(map(len, batch)))

        self._count = max(bisect_right(ends, BATCH_BYTES), 1)
        self._size = ends[self._count - 1]
        self._fields = {**self._fields, "payloads": batch[: self._count]}
        self._id["number"] = self._published + 1
        self._attempt = None

    def _ask(self, details: Fields) -> Steps[_api.Proto]:
        batch = self._message({**details, "is_sequential": True})
        return self._retry.ask(self._method, batch, self._deadline.limit(), _explained_batch)


class _Change(_Write):
    """Sets or removes a value. The caller's own thread or task creates this, because its locks count."""

    def __init__(
        self, fields: Fields, options: WriteOptions, change: ChangeOptions, is_removal: bool = False
    ) -> None:
        super().__init__("Retain", fields, options)
        self._is_local = change.local
        #: The agent can repeat the change safely if the topic is unchanged since `began_ms`.
        self._request = {"remove": is_removal, "began_ms": time.time_ns() // 10**6, **change.fields()}
        self._grants = Grants()
        self._waits_at_first = is_under_lock()

    def _kind(self) -> Hashable:
        return super()._kind(), self._is_local

    def _awaited(self) -> Awaited:
        return Awaited.VALUE if self._is_local else Awaited.MEMBERS

    def _ask(self, details: Fields) -> Steps[_api.Proto]:
        while True:
            request = {"message": self._message(details), **self._request, **self._grants.fields()}
            try:
                return (yield from self._call(request))
            except LockLost:
                # The orderly end of a block must not fail the change of an unrelated thread.
                if not self._grants.drop_released():
                    raise


@contextmanager
def _explained(address: str) -> Iterator[None]:
    with _api.explained(address):
        try:
            yield
        except CallError as failed:
            # The agent cannot tell whether an earlier attempt has taken effect.
            if failed.code == Code.OUT_OF_RANGE and not _api.is_refusal(failed):
                raise Final(OutcomeUnknown(failed.details)) from None
            # The agent has waited for another one as long as the call may.
            outcome = failed.metadata.get("roundelay-outcome")
            if failed.code == Code.DEADLINE_EXCEEDED and outcome == "unknown":
                raise Final(OutcomeUnknown(failed.details)) from None
            # The lock was lost while the members were saving the change.
            if failed.code == Code.ABORTED and not (_api.is_refusal(failed) or _api.is_transient(failed)):
                raise Final(OutcomeUnknown(failed.details)) from None
            if current := failed.metadata.get("roundelay-conflict"):
                raise Conflict(failed.details, None if current == "none" else current) from None
            # After `Refused`, a program may repeat its write, which would then be under no lock.
            if failed.code == Code.ABORTED and _api.is_refusal(failed):
                raise LockLost(failed.details) from None
            raise


@contextmanager
def _explained_batch(address: str) -> Iterator[None]:
    with _explained(address):
        try:
            yield
        except CallError as failed:
            # These refuse one message, and the earlier ones of the call are published.
            if failed.code in (Code.ALREADY_EXISTS, Code.RESOURCE_EXHAUSTED):
                raise Final(OutcomeUnknown(failed.details)) from None
            # An agent that stops can refuse the call after it has published the messages.
            if failed.code == Code.UNAVAILABLE and _api.is_refusal(failed):
                raise OutcomeUnknown(failed.details) from None
            raise
