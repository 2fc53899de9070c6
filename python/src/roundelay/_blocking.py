"""The client for synchronous code."""

import threading
from collections.abc import Callable, Iterator
from concurrent import futures
from contextlib import AbstractContextManager
from typing import TypeVar

from . import _api, _holds
from ._errors import Error, LockLost
from ._holds import Hold, Holder
from ._interrupt import Interrupter, protected
from ._lock import Lock, Session, lock_request, log_loss, patience
from ._messages import Message, Rumor, encode, first_position, subscription, to_message

T = TypeVar("T")


def lock(
    name: str,
    *,
    timeout: float | None = None,
    shared: bool = False,
    permits: int | None = None,
    ttl: float | None = None,
    note: str | None = None,
    on_lost: Callable[[LockLost], object] | None = None,
    agent: _api.Address | None = None,
) -> AbstractContextManager[Lock]:
    """Holds a lock during a `with` block. Locks are not reentrant.

    If the lock is lost, a block in the main thread is interrupted as if by Ctrl-C. Python cannot interrupt
    other threads: use `on_lost` or `Lock.check` there. In any case, the `with` statement raises `LockLost`.

    Args:
        timeout: Seconds after which `LockBusy` is raised. With 0, the call does not wait for another holder.
        shared: Shares the lock with other clients that set this.
        permits: Lets this many clients hold the lock. All of them have to give the same number.
        ttl: Seconds for which the lock outlasts its last renewal, as while the agent restarts. The default is
            twice the lease.
        note: One line for others who want the lock.
        on_lost: Replaces the interruption. It runs in another thread, and has to end the work.
    """
    request = lock_request(name, timeout, shared, permits, ttl, note)
    return _LockContextManager(Session(request, timeout, agent), on_lost)


def acquire(
    name: str,
    *,
    ttl: float,
    timeout: float | None = None,
    shared: bool = False,
    permits: int | None = None,
    note: str | None = None,
    agent: _api.Address | None = None,
) -> Hold:
    """Acquires a lock as a detached hold, which outlives this process and expires after `ttl` seconds.

    Nothing renews the hold or watches it: the work has to end or call `renew` in time. The other options are
    those of `lock`.
    """
    request = _holds.detach_request(lock_request(name, timeout, shared, permits, ttl, note), agent)
    return _holds.to_hold(_ask("Detach", request, patience(timeout), agent, _holds.explained))


def renew(name: str, hold: str, *, timeout: float | None = None, agent: _api.Address | None = None) -> Hold:
    """Lets the hold with this id last for its time to live again. Raises `NotHeld` if it is too late."""
    request = _holds.hold_request(name, hold)
    return _holds.to_hold(_ask("Renew", request, timeout, agent, _holds.explained))


def release(name: str, hold: str, *, timeout: float | None = None, agent: _api.Address | None = None) -> None:
    """Releases the detached hold with this id. Raises `NotHeld` if it has already ended."""
    _ask("Release", _holds.hold_request(name, hold), timeout, agent, _holds.explained)


def break_lock(
    name: str, *, by: str | None = None, timeout: float | None = None, agent: _api.Address | None = None
) -> list[Holder]:
    """Tells all holders of a lock to stop, and returns them. They learn `by`, by default the user's name.

    The lock is free once they have released it, or once their deadlines have passed.
    """
    request = _holds.break_request(name, by)
    return _holds.to_holders(name, _ask("Break", request, timeout, agent, _holds.explained))


def publish(
    topic: str, payload: bytes | str, *, timeout: float | None = None, agent: _api.Address | None = None
) -> int:
    """Publishes a message to every connected machine, and returns its sequence number at this agent."""
    return int(_ask("Publish", {"topic": topic, "payload": encode(payload)}, timeout, agent).sequence)


def subscribe(
    topic: str | None = None,
    *,
    fifo: bool = False,
    last: int | None = None,
    agent: _api.Address | None = None,
) -> "Stream[Rumor]":
    """Returns the messages on a topic, or on all topics, that arrive from now on.

    A "*" in the topic stands for any text. With `last`, the stream begins with that many earlier messages.
    With `fifo`, the messages of each machine arrive in the order of their publication.
    """
    return Stream(*subscription(topic, fifo, last), agent)


def send(payload: bytes | str, *, timeout: float | None = None, agent: _api.Address | None = None) -> int:
    """Sends a totally ordered message, and returns its position once a majority of the members has it."""
    return int(_ask("Send", {"payload": encode(payload)}, timeout, agent).position)


def deliveries(start: int | None = None, *, agent: _api.Address | None = None) -> "Stream[Message]":
    """Returns the ordered messages from position `start` on, or from now on.

    At a gap, the stream raises `MessagesMissed`. Iterate again to continue after the gap.
    """
    return Stream("Deliveries", {"from": first_position(start)}, to_message, agent)


class Stream(Iterator[T]):
    """Iterates over messages until it is closed, for example by a `with` statement."""

    def __init__(
        self,
        method: str,
        fields: dict[str, object],
        convert: Callable[[_api.Proto], T | None],
        agent: _api.Address | None,
    ) -> None:
        self._address = _api.address_of(agent)
        self._convert = convert
        self._is_closed = False
        self._channel = _api.connect(self._address)
        self._call = _api.start(self._channel, method, fields)
        # The agent sends the headers once it has subscribed.
        self._call.initial_metadata()

    def __next__(self) -> T:
        try:
            with _api.explained(self._address):
                for answer in self._call:
                    if (item := self._convert(answer)) is not None:
                        return item
            raise _api.stopped(self._address)
        except Error:
            if self._is_closed:
                raise StopIteration from None
            raise

    def close(self) -> None:
        """Ends the iteration, also if another thread waits in it."""
        self._is_closed = True
        self._channel.close()

    def __enter__(self) -> "Stream[T]":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class _LockContextManager:
    def __init__(self, session: Session, on_lost: Callable[[LockLost], object] | None) -> None:
        self._session = session
        self._on_lost = on_lost
        self._interrupter = Interrupter()

    def __enter__(self) -> Lock:
        granted = self._session.request()
        try:
            if not futures.wait([granted], self._session.patience).done:
                raise self._session.unresponsive()
            held = granted.result()
            self._watch()
        except BaseException as error:
            self._interrupter.disarm()
            self._session.close()
            if error is self._interrupter.exception:
                raise LockLost(*error.args) from None
            raise
        return held

    @protected
    def _watch(self) -> None:
        if self._on_lost or threading.current_thread() is not threading.main_thread():
            self._session.watch(self._on_lost or log_loss)
        else:
            self._interrupter.arm()
            self._session.watch(self._interrupter.fire)

    @protected
    def __exit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
        self._interrupter.disarm()
        loss = self._session.finish()
        self._session.release()
        if loss and (error is None or error is self._interrupter.exception):
            raise loss from error


def _ask(
    method: str,
    fields: dict[str, object],
    timeout: float | None,
    agent: _api.Address | None,
    explained: Callable[[str], AbstractContextManager[None]] = _api.explained,
) -> _api.Proto:
    address = _api.address_of(agent)
    call = _api.start(_api.shared_channel(address), method, fields, timeout)
    try:
        with explained(address):
            return call.result()
    finally:
        call.cancel()
