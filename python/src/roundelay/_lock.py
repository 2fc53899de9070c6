"""Acquires a lock and watches its lease.

Two threads do this, also under asyncio, so a blocked event loop misses no renewals. One reads the events of
the agent. The other one watches the clock, because an agent that hangs cannot report the loss.

The agent turns a lock into a hold, which the group stores. The first thread then resumes the lock whenever
its call ends. An agent releases the lock as soon as the client ends a call, so none has a timeout or is
cancelled while the work may run.
"""

import logging
import math
import os
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future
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
#: Seconds between attempts to resume or release a hold.
RETRY = 0.05
#: The limits of a time to live, in seconds.
TTL_MIN = 2
TTL_MAX = 366 * 24 * 3600

DISCONNECTED = "the connection to the agent has ended"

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
        #: Releases the lock. It is None while the agent is away.
        self._ticket: int | None = granted.ticket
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
            is_away = self._ticket is None
            self._end(f"the agent did not {'return' if is_away else 'renew it'} in time")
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


def is_nested(address: str) -> bool:
    """Whether the caller holds a lock. An agent that drains waits for that one, so it has to grant more."""
    return bool(_outer_names(address))


def _outer_names(address: str) -> list[str]:
    names = [lock.name for its_address, lock in _still_held() if its_address == address]
    if of_command := os.environ.get("ROUNDELAY_LOCK"):
        names.append(of_command)
    return names


def lock_request(
    name: str, timeout: float | None, shared: bool, permits: int | None, ttl: float | None, note: str | None
) -> dict[str, object]:
    """Checks the options of a lock, and returns the fields of its request."""
    if timeout is not None and not (isinstance(timeout, int | float) and 0 <= timeout < math.inf):
        raise ValueError(f"timeout is {timeout!r}; use seconds from 0, or None to wait indefinitely")
    if permits is not None and permits < 1:
        raise ValueError(f"permits is {permits}, but must be at least 1")
    if ttl is not None and not (isinstance(ttl, int | float) and TTL_MIN <= ttl <= TTL_MAX):
        raise ValueError(f"ttl is {ttl!r}; use seconds from {TTL_MIN} to {TTL_MAX} (366 days)")
    if not isinstance(note, str | None):
        raise TypeError(f"a note must be str, not {type(note).__name__}")

    return {
        "lock": name,
        "wait_ms": None if timeout is None else math.ceil(timeout * 1e3),
        "shared": shared,
        "permits": permits,
        "hold": True,
        "ttl_ms": None if ttl is None else math.ceil(ttl * 1e3),
        "note": note,
    }


def patience(timeout: float | None) -> float | None:
    """Returns the seconds after which the agent owes an answer to a request for a lock."""
    return None if timeout is None else timeout + PATIENCE


class Session:
    """One request for a lock, until it is released."""

    def __init__(self, request: dict[str, object], timeout: float | None, agent: _api.Address | None) -> None:
        self._request = request
        self._name = str(request["lock"])
        self._may_deadlock = timeout is None and not request["shared"] and request["permits"] is None
        self._address = _api.address_of(agent)
        self._granted: Future[Lock] = Future()
        self._lock: Lock | None = None
        #: The id with which the lock can be resumed. It is empty for an ordinary lock.
        self._hold = ""
        #: Whether the lock is no longer resumed.
        self._is_over = False
        #: A release ends the call, too. This keeps the lock from being resumed meanwhile.
        self._releasing = threading.Lock()
        self.patience = patience(timeout)

    def request(self) -> Future[Lock]:
        """Requests the lock. The caller has to call `release` or `close` afterwards."""
        if self._granted.running() or self._granted.done():
            raise RuntimeError("this request was already used; call lock() for each block")
        if self._may_deadlock and self._name in _outer_names(self._address):
            _log.warning("the caller already holds the lock %s, so this may wait forever", self._name)

        self._granted.set_running_or_notify_cancel()
        self._outer = [lock for _, lock in _still_held()]
        self._request["nested"] = is_nested(self._address)
        self._channel = _api.connect(self._address, *_api.QUICK_RECONNECT)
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
        limit = _now() + PATIENCE
        try:
            # After a loss the agent may hang. Closing the connection releases the lock, too.
            while lock._loss is None and not self._unlock(lock) and self._hold and not self._is_over:
                # The block of a lost outer lock has to end its own work now.
                if _now() > limit or lock._time_left() <= 0 or any(outer._loss for outer in self._outer):
                    _log.warning("the agent is away, so the lock %s stays held until it expires", self._name)
                    break
                time.sleep(RETRY)
        finally:
            self.close()

    def close(self) -> None:
        """Withdraws the request."""
        self._is_over = True
        self._channel.close()

    def _unlock(self, lock: Lock) -> bool:
        """Tries to release the lock. Returns False if that needs a resumed call."""
        with self._releasing:
            ticket, lock._ticket = lock._ticket, None
            if ticket is None:
                return False

            call = _api.start(self._channel, "Unlock", {"ticket": ticket}, RELEASE_TIMEOUT)
            # A slow agent releases the lock when it sees that the connection is closed.
            if call.code() in (grpc.StatusCode.OK, grpc.StatusCode.DEADLINE_EXCEEDED):
                self._is_over = True
                return True

            # The work has ended, so this is safe. The next call shows whether the hold still exists.
            self._events.cancel()
            return False

    def _run(self) -> None:
        try:
            with _api.explained(self._address):
                self._check_agent()
                # The call has to outlive this thread: ending it would free the lock while the work continues.
                self._events = _api.start(self._channel, "Lock", self._request)
                loss = self._follow_calls()
            self._fail(loss, Refused(f"cannot acquire the lock {self._name}: {loss}"))
        except Exception as error:
            self._fail(DISCONNECTED, error)

    def _fail(self, loss: str, error: Exception) -> None:
        """Reports a loss if the work has begun, and an error otherwise."""
        self._is_over = True
        if self._granted.done():
            self._granted.result()._end(loss)
        else:
            self._granted.set_exception(error)

    def _check_agent(self) -> None:
        asked = _now()
        status = _api.start(self._channel, "Status", {}, PATIENCE).result()
        if not asked <= status.clock_ns / 1e9 <= _now():
            raise Refused(
                f"the agent at {self._address} has another clock; locks need an agent on this machine"
            )

        # An older agent would ignore these options.
        if (self._request["ttl_ms"] or self._request["note"]) and not status.HasField("holds"):
            raise Refused(
                f"the agent {status.node} at {self._address} runs version {status.version}, which has no "
                "holds; upgrade it to use ttl or note"
            )

    def _follow_calls(self) -> str:
        """Reads the events of the first call and of those that resume it. Returns why the lock is lost."""
        is_resumed = False
        while True:
            try:
                if (loss := self._follow(is_resumed)) is not None:
                    return loss
            except grpc.RpcError as failed:
                if not self._granted.done():
                    raise
                if is_resumed and not _api.is_transient(failed):
                    return failed.details() or DISCONNECTED

            self._resume(RETRY if is_resumed else 0)
            is_resumed = True

    def _resume(self, pause: float) -> None:
        """Replaces a call that has ended. Raises `NoAgent` if the lock has ended with it."""
        if not (self._hold and self._granted.done()):
            raise _api.stopped(self._address)

        lock = self._granted.result()
        lock._ticket = None
        time.sleep(pause)

        with self._releasing:
            if self._is_over or lock._loss is not None:
                raise _api.stopped(self._address)
            request = self._request | {"resume": self._hold}
            self._events = _api.start(self._channel, "Lock", request, wait_for_agent=True)

    def _follow(self, is_resumed: bool) -> str | None:
        """Reads the events of one call. Returns why the lock is lost, or None if the call has just ended."""
        is_confirmed = not is_resumed
        for event in self._events:
            match event.WhichOneof("kind"):
                case "held":
                    self._hold = event.held.hold
                    is_confirmed = True
                case "granted" if not is_confirmed:
                    # Such an agent ignores `resume`, so another client may have had the lock in between.
                    return "the agent has returned with a version that has no holds"
                case "granted" if self._lock:
                    self._lock._deadline = event.granted.deadline_ns / 1e9
                    self._lock._ticket = event.granted.ticket
                case "granted":
                    self._lock = Lock(self._name, event.granted)
                case "renewed" if self._lock:
                    self._lock._deadline = event.renewed.deadline_ns / 1e9
                case "lost":
                    return str(event.lost.reason)

            # An agent that was just cut off still grants locks, but with too little time to begin the work.
            if self._lock and not self._granted.done() and self._lock._time_left() > 0:
                self._granted.set_result(self._lock)
        return None


def log_loss(error: LockLost) -> None:
    _log.warning("%s; its thread cannot be interrupted, and has to call check()", error)
