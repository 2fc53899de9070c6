"""Sends and publishes messages. An id lets the client repeat a message whose outcome is unknown."""

import secrets
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager

import grpc

from . import _api, _calls
from ._calls import Deadline, Frozen, Steps
from ._errors import Error, NotSent, OutcomeUnknown, Refused, Unavailable
from ._messages import encode

Fields = Mapping[str, object]

#: Seconds for which messages without a timeout share one status, so that each of them takes only one call.
STATUS_AGE_MAX = 1.0

#: The last status of each agent, and the time at which it was requested.
_statuses: dict[str, tuple[float, _api.Proto]] = {}


class _Undecidable(OutcomeUnknown):
    """The agent cannot tell whether an earlier attempt has taken effect."""


def send(
    payload: bytes | str, name: str | None, timeout: float | None, agent: _api.Address | None
) -> Steps[int]:
    fields = {"payload": encode(payload)}
    write = _Write("Send", lambda identity: fields | identity, name, timeout, agent)
    return int((yield from write.steps()).position)


def publish(
    topic: str,
    payload: bytes | str,
    retain: bool,
    name: str | None,
    timeout: float | None,
    agent: _api.Address | None,
) -> Steps[int]:
    fields = {"topic": topic, "payload": encode(payload)}
    if retain:
        write = _Write("Retain", lambda identity: {"message": fields | identity}, name, timeout, agent)
    else:
        write = _Write("Publish", lambda identity: fields | identity, name, timeout, agent)
    return int((yield from write.steps()).sequence)


def remove(topic: str, timeout: float | None, agent: _api.Address | None) -> Steps[None]:
    def request(identity: dict[str, object]) -> Fields:
        return {"message": {"topic": topic} | identity, "remove": True}

    yield from _Write("Retain", request, None, timeout, agent).steps()


class _Write:
    """One message. `request` completes its fields with its id."""

    def __init__(
        self,
        method: str,
        request: Callable[[dict[str, object]], Fields],
        name: str | None,
        timeout: float | None,
        agent: _api.Address | None,
    ) -> None:
        if not isinstance(name, str | None):
            raise TypeError(f"an id must be str, not {type(name).__name__}")

        self._method = method
        self._request = request
        self._is_named = name is not None
        self._id = {"series": secrets.token_hex(8) if name is None else name, "number": 1}
        self._address = _api.address_of(agent)
        self._has_timeout = timeout is not None
        self._deadline = Deadline(timeout)
        #: Describes the first attempt, if an agent could recognize it.
        self._attempt: Fields | None = None

    def steps(self) -> Steps[_api.Proto]:
        try:
            return (yield from _calls.repeat(self._first_attempt, self._deadline))
        except OutcomeUnknown as doubt:
            _statuses.pop(self._address, None)
            if self._attempt is None or isinstance(doubt, NotSent | Frozen):
                raise
            return (yield from self._settle(doubt))

    def _first_attempt(self) -> Steps[_api.Proto]:
        status = yield from self._recent_status()
        has_ids = status.HasField("features")
        if not has_ids and (self._is_named or self._method == "Retain"):
            raise Refused(f"{status.node} runs a version without message ids and values; upgrade it")

        is_recognizable = has_ids and (self._method != "Send" or status.features.send_ids)
        self._attempt = (
            {"count": 1, "group": status.group, "after": status.position} if is_recognizable else None
        )
        return (yield from self._ask({"is_new": not self._is_named}))

    def _settle(self, doubt: OutcomeUnknown) -> Steps[_api.Proto]:
        """Repeats the message until an agent answers. Otherwise raises the error of the first attempt."""
        deadline = self._deadline.after_loss()

        while deadline.allows_retry():
            yield _calls.RETRY
            try:
                status = yield from _calls.probe(self._address, deadline.left())
                if not status.HasField("features"):
                    break
                return (yield from self._ask({"repetition": self._attempt}))
            except _Undecidable as error:
                raise OutcomeUnknown(*error.args) from None
            except (OutcomeUnknown, Unavailable):
                continue
            except Error as error:
                # Only this attempt was refused.
                raise doubt from error
        raise doubt

    def _recent_status(self) -> Steps[_api.Proto]:
        now = time.monotonic()
        known = None if self._has_timeout or self._is_named else _statuses.get(self._address)
        if known and now - known[0] < STATUS_AGE_MAX:
            return known[1]

        status = yield from _calls.probe(self._address, self._deadline.after_loss().limit())
        if status.HasField("features"):
            _statuses[self._address] = (now, status)
        return status

    def _ask(self, details: Fields) -> Steps[_api.Proto]:
        request = self._request({"id": {**self._id, **details}})
        return _calls.ask(self._address, self._method, request, self._deadline.limit(), _explained)


@contextmanager
def _explained(address: str) -> Iterator[None]:
    with _api.explained(address):
        try:
            yield
        except grpc.RpcError as failed:
            if failed.code() == grpc.StatusCode.OUT_OF_RANGE and not _api.is_refusal(failed):
                raise _Undecidable(failed.details()) from None
            raise
