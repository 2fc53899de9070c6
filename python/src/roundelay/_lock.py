"""Acquires a lock and watches its lease.

Two threads do this, also under asyncio, so a blocked event loop misses no renewals. One reads the events of
the agent. The other one watches the clock, because an agent that hangs cannot report the loss.
"""

import logging
import math
import os
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from contextvars import ContextVar

import grpc

from . import _api
from ._errors import LockLost, NoAgent, Refused
from ._interrupt import protected

#: A lock counts as lost when only this share of the lease remains, which leaves time to end the work.
GRACE = 1 / 5
#: Seconds between checks of the clock. Timers stand still while the machine sleeps.
CHECK_INTERVAL = 0.25
#: Seconds to read the renewals that have arrived while this process was paused.
CATCH_UP = 0.05
#: Seconds after which an agent that owes an answer counts as unresponsive.
PATIENCE = 30.0
#: Seconds for the agent to confirm a release.
RELEASE_TIMEOUT = 2.0

_log = logging.getLogger("roundelay")


def _now() -> float:
    """Reads the clock of the agent's deadlines."""
    return time.clock_gettime(getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC))


class Lock:
    """A lock that was granted. Once it is lost, it stays lost."""

    name: str
    fence: int
    """The fencing token, which grows with every grant. Pass it to storage, so it can reject late writes."""
    slot: int | None
    """The number of the permit, from 0, if the lock has permits."""

    def __init__(self, name: str, granted: _api.Proto) -> None:
        self.name = name
        self.fence = granted.fence
        self.slot = granted.slot if granted.HasField("slot") else None
        self._ticket: int = granted.ticket
        self._grace: float = granted.lease_ms / 1e3 * GRACE
        self._deadline: float = granted.deadline_ns / 1e9
        self._loss: str | None = None
        self._ended = threading.Event()
        self._ending = threading.Lock()

    def __repr__(self) -> str:
        return f"Lock({self.name!r}, fence={self.fence})"

    @property
    @protected
    def held(self) -> bool:
        """Whether the lock is neither lost nor released."""
        if self._time_left() <= 0 and not self._ended.wait(CATCH_UP) and self._time_left() <= 0:
            self._end("the agent did not renew it in time")
        return not self._ended.is_set()

    def check(self) -> None:
        """Raises `LockLost` unless the lock is held."""
        if not self.held:
            raise self._error() or LockLost(f"the lock {self.name} was released")

    def _time_left(self) -> float:
        return self._deadline - self._grace - _now()

    def _end(self, loss: str | None) -> None:
        with self._ending:
            if not self._ended.is_set():
                self._loss = loss
                self._ended.set()

    def _error(self) -> LockLost | None:
        return None if self._loss is None else LockLost(f"lost the lock {self.name}: {self._loss}")


#: The locks that the current thread or task has acquired, with the addresses of their agents.
_acquired: ContextVar[tuple[tuple[str, Lock], ...]] = ContextVar("acquired", default=())


def _still_held() -> list[tuple[str, Lock]]:
    return [(address, lock) for address, lock in _acquired.get() if lock.held]


class Session:
    """One request for a lock, until it is released."""

    def __init__(
        self, name: str, timeout: float | None, shared: bool, permits: int | None, agent: _api.Address | None
    ) -> None:
        if timeout is not None and not (isinstance(timeout, int | float) and 0 <= timeout < math.inf):
            raise ValueError(f"timeout is {timeout!r}; use seconds from 0, or None to wait indefinitely")
        if permits is not None and permits < 1:
            raise ValueError(f"permits is {permits}, but must be at least 1")
        wait_ms = None if timeout is None else math.ceil(timeout * 1e3)
        self._request: dict[str, object] = {
            "lock": name,
            "wait_ms": wait_ms,
            "shared": shared,
            "permits": permits,
        }
        self._name = name
        self._may_deadlock = timeout is None and not shared and permits is None
        self._address = _api.address_of(agent)
        self._granted: Future[Lock] = Future()
        self.patience = None if timeout is None else timeout + PATIENCE

    def request(self) -> Future[Lock]:
        """Requests the lock. The caller has to call `release` or `close` afterwards."""
        if self._granted.running() or self._granted.done():
            raise RuntimeError("this request was already used; call lock() for each block")
        self._granted.set_running_or_notify_cancel()
        outer = [lock.name for address, lock in _still_held() if address == self._address]
        if of_command := os.environ.get("ROUNDELAY_LOCK"):
            outer.append(of_command)
        if self._may_deadlock and self._name in outer:
            _log.warning("the caller already holds the lock %s, so this may wait forever", self._name)
        # An agent that drains waits for the outer lock, so it has to grant this one.
        self._request["nested"] = bool(outer)
        self._channel = _api.connect(self._address)
        threading.Thread(target=self._run, name=f"roundelay lock {self._name}", daemon=True).start()
        return self._granted

    def unresponsive(self) -> NoAgent:
        return NoAgent(f"the agent at {self._address} does not respond; check whether it is suspended")

    def watch(self, on_lost: Callable[[LockLost], object]) -> None:
        """Calls `on_lost` in another thread if the granted lock is lost."""
        lock = self._granted.result()
        _acquired.set((*_still_held(), (self._address, lock)))

        def run() -> None:
            while lock.held:
                lock._ended.wait(min(lock._time_left(), CHECK_INTERVAL))
            if error := lock._error():
                on_lost(error)

        threading.Thread(target=run, name=f"roundelay lease {self._name}", daemon=True).start()

    def finish(self) -> LockLost | None:
        """Notes that the work has ended. Returns an error if the lock was lost before."""
        lock = self._granted.result()
        if lock.held:
            lock._end(None)
        return lock._error()

    def release(self) -> None:
        """Releases the lock after `finish`, and waits until the next client can acquire it."""
        lock = self._granted.result()
        # Without a confirmation, closing the connection has the same effect.
        with self._channel, suppress(grpc.RpcError):
            # After a loss the agent may hang, or may have restarted and given the ticket to another client.
            if lock._loss is None:
                _api.start(self._channel, "Unlock", {"ticket": lock._ticket}, RELEASE_TIMEOUT).result()

    def close(self) -> None:
        """Withdraws the request."""
        self._channel.close()

    def _run(self) -> None:
        try:
            with _api.explained(self._address):
                self._check_clock()
                # The call has to outlive this thread: ending it would free the lock while the work continues.
                self._events = _api.start(self._channel, "Lock", self._request)
                self._follow()
        except Exception as error:
            if self._granted.done():
                self._granted.result()._end("the connection to the agent has ended")
            else:
                self._granted.set_exception(error)

    def _check_clock(self) -> None:
        asked = _now()
        clock = _api.start(self._channel, "Status", {}, PATIENCE).result().clock_ns / 1e9
        if not asked <= clock <= _now():
            raise Refused(
                f"the agent at {self._address} has another clock; locks need an agent on this machine"
            )

    def _follow(self) -> None:
        lock = None
        for event in self._events:
            match event.WhichOneof("kind"):
                case "granted":
                    lock = Lock(self._name, event.granted)
                case "renewed" if lock:
                    lock._deadline = event.renewed.deadline_ns / 1e9
                case "lost" if lock and self._granted.done():
                    return lock._end(event.lost.reason)
                case "lost":
                    raise Refused(f"cannot acquire the lock {self._name}: {event.lost.reason}")
            # An agent that was just cut off still grants locks, but with too little time to begin the work.
            if lock and not self._granted.done() and lock._time_left() > 0:
                self._granted.set_result(lock)
        raise _api.stopped(self._address)


def log_loss(error: LockLost) -> None:
    _log.warning("%s; its thread cannot be interrupted, and has to call check()", error)
