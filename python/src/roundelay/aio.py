"""The client for asyncio. The functions take the same arguments as those of `roundelay`."""

import asyncio
import inspect
import weakref
from collections.abc import AsyncIterator, Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import AbstractAsyncContextManager, AbstractContextManager, suppress
from typing import TypeVar

import grpc

from . import _api, _holds
from ._errors import LockLost
from ._holds import Hold, Holder
from ._interrupt import REPEAT
from ._lock import Lock, Session, lock_request, patience
from ._messages import Message, Rumor, encode, first_position, subscription, to_message

__all__ = [
    "Stream",
    "acquire",
    "break_lock",
    "deliveries",
    "lock",
    "publish",
    "release",
    "renew",
    "send",
    "subscribe",
]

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
) -> AbstractAsyncContextManager[Lock]:
    """Holds a lock during an `async with` block.

    If the lock is lost, the block is cancelled, and the statement raises `LockLost`. `on_lost` replaces the
    cancellation: it is a plain function that runs in the event loop, and has to end the work.
    """
    if inspect.iscoroutinefunction(on_lost):
        raise TypeError(
            "on_lost is not awaited; pass a plain function, which may set an event or cancel a task"
        )
    request = lock_request(name, timeout, shared, permits, ttl, note)
    return _LockContextManager(Session(request, timeout, agent), on_lost)


async def acquire(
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
    return _holds.to_hold(await _ask("Detach", request, patience(timeout), agent, _holds.explained))


async def renew(
    name: str, hold: str, *, timeout: float | None = None, agent: _api.Address | None = None
) -> Hold:
    """Lets the hold with this id last for its time to live again. Raises `NotHeld` if it is too late."""
    request = _holds.hold_request(name, hold)
    return _holds.to_hold(await _ask("Renew", request, timeout, agent, _holds.explained))


async def release(
    name: str, hold: str, *, timeout: float | None = None, agent: _api.Address | None = None
) -> None:
    """Releases the detached hold with this id. Raises `NotHeld` if it has already ended."""
    await _ask("Release", _holds.hold_request(name, hold), timeout, agent, _holds.explained)


async def break_lock(
    name: str, *, by: str | None = None, timeout: float | None = None, agent: _api.Address | None = None
) -> list[Holder]:
    """Tells all holders of a lock to stop, and returns them. They learn `by`, by default the user's name.

    The lock is free once they have released it, or once their deadlines have passed.
    """
    request = _holds.break_request(name, by)
    return _holds.to_holders(name, await _ask("Break", request, timeout, agent, _holds.explained))


async def publish(
    topic: str, payload: bytes | str, *, timeout: float | None = None, agent: _api.Address | None = None
) -> int:
    """Publishes a message to every connected machine, and returns its sequence number at this agent."""
    return int((await _ask("Publish", {"topic": topic, "payload": encode(payload)}, timeout, agent)).sequence)


def subscribe(
    topic: str | None = None,
    *,
    fifo: bool = False,
    last: int | None = None,
    agent: _api.Address | None = None,
) -> "Stream[Rumor]":
    """Returns the messages on a topic, or on all topics, that arrive once the stream has begun."""
    return Stream(*subscription(topic, fifo, last), agent)


async def send(
    payload: bytes | str, *, timeout: float | None = None, agent: _api.Address | None = None
) -> int:
    """Sends a totally ordered message, and returns its position once a majority of the members has it."""
    return int((await _ask("Send", {"payload": encode(payload)}, timeout, agent)).position)


def deliveries(start: int | None = None, *, agent: _api.Address | None = None) -> "Stream[Message]":
    """Returns the ordered messages from `start` on, or new ones. A gap raises `MessagesMissed`."""
    return Stream("Deliveries", {"from": first_position(start)}, to_message, agent)


class Stream(AsyncIterator[T]):
    """Iterates over messages. `async with` waits until the stream has begun, and closes it afterwards.

    A read that is cancelled, for example by a timeout, loses no message.
    """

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
        self._reading: asyncio.Task[_api.Proto] | None = None
        self._channel = grpc.aio.insecure_channel(_api.target_of(self._address), _api.OPTIONS)
        self._call = _api.start(self._channel, method, fields)
        # gRPC keeps a call alive that the application has dropped, as after a `break`.
        weakref.finalize(self, self._call.cancel).atexit = False

    async def __anext__(self) -> T:
        while not self._is_closed:
            # The read has its own task, because cancelling it would cancel the whole call.
            reading = self._reading = self._reading or asyncio.create_task(self._call.read())
            await asyncio.wait([reading])
            self._reading = None
            if self._is_closed:
                break
            with _api.explained(self._address):
                answer = reading.result()
            if not answer:
                raise _api.stopped(self._address)
            if (item := self._convert(answer)) is not None:
                return item
        raise StopAsyncIteration

    async def aclose(self) -> None:
        """Ends the iteration, also if another task waits in it."""
        self._is_closed = True
        self._call.cancel()
        await self._channel.close(None)

    async def __aenter__(self) -> "Stream[T]":
        # The agent sends the headers once it has subscribed.
        await self._call.initial_metadata()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()


class _LockContextManager:
    def __init__(self, session: Session, on_lost: Callable[[LockLost], object] | None) -> None:
        self._session = session
        self._on_lost = on_lost
        self._task: asyncio.Task[object] | None = None
        self._own_cancellations = 0

    async def __aenter__(self) -> Lock:
        granted = self._session.request()
        try:
            with suppress(TimeoutError):
                await asyncio.wait_for(_completion(granted), self._session.patience)
            if not granted.done():
                raise self._session.unresponsive()
            held = granted.result()
            # The event loop may have been blocked since the grant.
            held.check()
        except BaseException:
            self._session.close()
            raise
        self._task = asyncio.current_task()
        self._cancellations = self._task.cancelling() if self._task else 0
        self._session.watch(_in_this_loop(self._report))
        return held

    def _report(self, loss: LockLost) -> None:
        if self._on_lost:
            self._on_lost(loss)
        elif self._task and self._task.cancel():
            self._own_cancellations += 1
            asyncio.get_running_loop().call_later(REPEAT, self._report, loss)

    async def __aexit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
        task, self._task = self._task, None
        loss = self._session.finish()
        is_own = False
        for _ in range(self._own_cancellations):
            # Another cancellation, by the application or an outer lock, takes precedence.
            is_own = task is not None and task.uncancel() <= self._cancellations
        # The default executor may be full of jobs that wait for this lock.
        executor = ThreadPoolExecutor(1)
        released = executor.submit(self._session.release)
        executor.shutdown(wait=False)
        await _completion(released)
        if loss and (error is None or (is_own and isinstance(error, asyncio.CancelledError))):
            raise loss from error


def _in_this_loop(function: Callable[[T], object]) -> Callable[[T], None]:
    """Returns a function for other threads that schedules this one."""
    loop = asyncio.get_running_loop()

    def schedule(argument: T) -> None:
        with suppress(RuntimeError):  # The loop is closed.
            loop.call_soon_threadsafe(function, argument)

    return schedule


async def _completion(future: Future[T]) -> None:
    """Waits for a future of another thread, or of gRPC."""
    done = asyncio.Event()
    future.add_done_callback(_in_this_loop(lambda _: done.set()))
    await done.wait()


async def _ask(
    method: str,
    fields: dict[str, object],
    timeout: float | None,
    agent: _api.Address | None,
    explained: Callable[[str], AbstractContextManager[None]] = _api.explained,
) -> _api.Proto:
    address = _api.address_of(agent)
    call = _api.start(_api.shared_channel(address), method, fields, timeout)
    try:
        await _completion(call)
        with explained(address):
            return call.result()
    finally:
        call.cancel()
