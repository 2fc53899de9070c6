"""Acquires a lock and watches its lease.

Two threads do this, also under asyncio, so a blocked event loop misses no renewals. One reads the events of
the agent. The other one watches the clock, because an agent that hangs cannot report the loss.

The agent turns a lock into a hold, which the group stores. The first thread then resumes the lock whenever
its call ends. An agent releases the lock as soon as the client ends a call, so none has a timeout or is
cancelled while the work may run.
"""

import logging
import os
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from contextvars import ContextVar
from datetime import datetime

import grpc

from . import _api, _calls, _channels, _threads
from ._calls import RESTART_MAX, Steps, Wait
from ._errors import LockLost, NoAgent, NotSent, Refused, Unavailable
from ._interrupt import protected
from ._jobs import NotDue, Run, run_in, time_in, to_run
from ._request import LockOptions, LockRequest

#: A lock counts as lost when only this share of the lease remains, which leaves time to end the work.
GRACE = 1 / 5
#: Seconds between checks of the clock. Timers stand still while the machine sleeps.
CHECK_INTERVAL = 0.25
#: Seconds to read the renewals that have arrived while this process was paused.
CATCH_UP = 0.05
#: Seconds for the agent to confirm a release.
RELEASE_TIMEOUT = 2.0
#: Seconds for recording a job, which may wait until the group removes a silent member.
RECORD_TIMEOUT = 30.0
#: Seconds between attempts to resume or release a hold.
RETRY = 0.05
#: Seconds for which a check of the agent also serves the next locks on its connection. No agent is replaced
#: that fast.
CHECK_VALID = 0.025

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
    previous: Run | None
    """For a job, the run before this one. Without an exit code, it may have left its work half done."""
    scheduled: datetime | None
    """For a job, the time that this run counts for. None with `now`, and at an agent before version 0.1.3."""
    attempt: int | None
    """The number of this run among those for `scheduled`, from 1."""

    def __init__(self, name: str, granted: _api.Proto, due: _api.Proto | None) -> None:
        self.name = name
        self.fence = granted.fence
        self.slot = granted.slot if granted.HasField("slot") else None
        self.previous = run_in(due, "previous") if due else None
        self.scheduled = time_in(due, "scheduled_ms") if due else None
        self.attempt = due.attempt if due and due.attempt else None
        #: Releases the lock. It is None while the agent is away.
        self._ticket: int | None = granted.ticket
        self._grace: float = max(granted.lease_ms * GRACE, granted.grace_ms) / 1e3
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
#: The sessions whose blocks run, in any thread. The work of a block often runs in further threads.
_running: set["Session"] = set()


def is_under_lock() -> bool:
    """Whether this process holds a lock, which then carries the values that it reads and changes."""
    return bool(_running or os.environ.get("ROUNDELAY_LOCK"))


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


class Session:
    """One request for a lock, until it is released."""

    def __init__(self, options: LockOptions, agent: _api.Address | None) -> None:
        self._options = options
        self._name = options.name
        self._address = _api.address_of(agent)
        self._granted: Future[Lock] = Future()
        self._lock: Lock | None = None
        #: The event that says that the job is due.
        self._due: _api.Proto | None = None
        #: The id with which the lock can be resumed. It is empty for an ordinary lock.
        self._hold = ""
        #: Whether the agent has queued the current attempt.
        self._is_queued = False
        #: Whether the agent has announced that its answer may be late.
        self._is_delayed = False
        self._events: _api.Call = None
        #: Whether the lock is no longer requested or resumed.
        self._is_over = False
        #: Why the agent has not confirmed the release, and so may not have recorded the result of a job.
        self._unconfirmed: str | None = "the agent is away"
        #: A release ends the call, too. This keeps the lock from being resumed meanwhile.
        self._releasing = threading.Lock()
        #: Acquired by the first `close`, and never released.
        self._closed = threading.Lock()

    def request(self) -> None:
        """Requests the lock. The caller has to call `release` or `close` afterwards."""
        if self._granted.running() or self._granted.done():
            raise RuntimeError("this request was already used; call lock() for each block")

        options = self._options
        may_deadlock = options.timeout is None and not options.shared and options.permits is None
        if may_deadlock and self._name in _outer_names(self._address):
            _log.warning("the caller already holds the lock %s, so this may wait forever", self._name)

        self._granted.set_running_or_notify_cancel()
        self._process = os.getpid()
        self._outer = [lock for _, lock in _still_held()]
        self._request = LockRequest(options, is_nested(self._address))
        self._channel = _channels.take(self._address)
        _threads.start(self._run)

    def await_grant(self) -> Steps[Lock]:
        limit = self._request.deadline.with_margin()
        if limit is None:
            yield from _calls.supervise(self._granted, self._channel.grpc, self._address)
        else:
            yield Wait(self._granted, limit)

        if self._granted.done():
            return self._granted.result()
        if self._is_delayed:
            raise Unavailable(
                f"the agent at {self._address} cannot tell yet whether the lock {self._name} is free"
            )
        raise (NoAgent if self._events else NotSent)(
            f"the agent at {self._address} does not respond; check whether it is suspended"
        )

    def is_inherited(self) -> bool:
        """Whether this is a forked child. The lock belongs to the parent, so the child must not touch it."""
        return os.getpid() != self._process

    def watch(self, on_lost: Callable[[LockLost], object]) -> None:
        """Calls `on_lost` in another thread if the granted lock is lost."""
        lock = self._granted.result()
        _acquired.set((*_still_held(), (self._address, lock)))
        _running.add(self)

        def run() -> None:
            while lock.held:
                lock._ended.wait(min(lock._time_left(), CHECK_INTERVAL))
            if error := lock._error():
                on_lost(error)

        _threads.start(run)

    def finish(self) -> LockLost | None:
        """Notes that the work has ended. Returns an error if the lock was lost before."""
        lock = self._granted.result()
        if lock.held:
            lock._end(None)
        return lock._error()

    def release(self, error: BaseException | None) -> LockLost | None:
        """Releases the lock after `finish`, and waits until the next client can acquire it.

        `error` is the exception that has ended the work.
        Returns an error if this is a job whose success may not be recorded.
        """
        lock = self._granted.result()
        exit_code = (0 if error is None else 1) if self._options.is_job else None
        limit = _now() + RESTART_MAX
        try:
            # After a loss the agent may hang. Closing the connection releases the lock, too.
            while lock._loss is None and not self._unlock(lock, exit_code) and self._is_resumable():
                # The block of a lost outer lock has to end its own work now.
                if _now() > limit or lock._time_left() <= 0 or any(outer._loss for outer in self._outer):
                    _log.warning("the agent is away, so the lock %s stays held until it expires", self._name)
                    break
                time.sleep(RETRY)
        finally:
            self.close()

        if self._options.is_job and _exits_with_zero(error):
            _log.warning(
                "the job %s was left by sys.exit(0), which counts as a failure, so it will run again; "
                "if its work is done, call sys.exit after the with block",
                self._options.job or self._name,
            )

        if exit_code != 0 or self._unconfirmed is None:
            return None
        return LockLost(
            f"the success of the job {self._name} may not be recorded, so it may run again: "
            f"{self._unconfirmed}"
        )

    def close(self) -> None:
        """Withdraws the request. Only the first call counts, because the channel may serve another lock."""
        self._is_over = True
        _running.discard(self)
        if not self._closed.acquire(blocking=False):
            return

        if self._unconfirmed is None:
            _channels.give_back(self._channel)
        else:
            self._channel.grpc.close()

    def _is_resumable(self) -> bool:
        return bool(self._hold) and not self._is_over

    def _unlock(self, lock: Lock, exit_code: int | None) -> bool:
        """Tries to release the lock. Returns False if that needs a resumed call."""
        with self._releasing:
            ticket, lock._ticket = lock._ticket, None
            if ticket is None:
                return False

            limit = RELEASE_TIMEOUT if exit_code is None else RECORD_TIMEOUT
            try:
                _api.call(self._channel.grpc, "Unlock", {"ticket": ticket, "exit_code": exit_code}, limit)
                self._unconfirmed = None
            except grpc.RpcError as failed:
                self._unconfirmed = str(_api.explain(failed, self._address))

                # A slow agent releases the lock when it sees that the connection is closed.
                if failed.code() != grpc.StatusCode.DEADLINE_EXCEEDED:
                    # The work has ended, so this is safe. The next call shows whether the hold still exists.
                    self._events.cancel()
                    return False

            self._is_over = True
            return True

    def _run(self) -> None:
        try:
            loss = self._follow_attempts()
            self._fail(loss, Refused(f"cannot acquire the lock {self._name}: {loss}"))
        except Exception as error:
            self._fail(DISCONNECTED, error)

        # gRPC frees a call only if it is read to its end, which comes with `close` at the latest.
        with suppress(grpc.RpcError):
            for _ in self._events or ():
                pass

    def _follow_attempts(self) -> str:
        """Requests the lock, and again while it waits for an agent that is away. Returns why it is lost."""
        deadline = self._request.deadline
        while True:
            try:
                return self._attempt()
            except (NoAgent, Unavailable):
                if self._granted.done() or self._is_over:
                    raise
                if self._is_queued:
                    deadline = self._request.deadline.after_loss()
                if not deadline.allows_retry():
                    time.sleep(deadline.left() or 0)
                    raise

            # The work has not begun, and the call has ended, so the request can be repeated.
            self._is_queued = False
            self._lock = None
            self._due = None
            self._hold = ""
            time.sleep(_calls.RETRY)

    def _attempt(self) -> str:
        self._check_agent()
        with _api.explained(self._address):
            # The call has to outlive this thread: ending it would free the lock while the work continues.
            self._events = _api.start(self._channel.grpc, "Lock", self._request.fields())
            return self._follow_calls()

    def _fail(self, loss: str, error: Exception) -> None:
        """Reports a loss if the work has begun, and an error otherwise."""
        self._is_over = True
        if self._granted.done():
            self._granted.result()._end(loss)
        else:
            self._granted.set_exception(error)

    def _check_agent(self) -> None:
        options = self._options
        needs_holds = options.ttl or options.note or options.grace
        asked = _now()

        # A request that the group stores before its grant only goes to an agent that has just answered.
        if asked < self._channel.checked + CHECK_VALID and not (needs_holds or options.is_job):
            return

        with _calls.harmless(), _api.explained(self._address):
            status = _api.call(self._channel.grpc, "Status", {"local": True}, self._request.answer_timeout())
        if not asked <= status.clock_ns / 1e9 <= _now():
            raise Refused(
                f"the agent at {self._address} has another clock; locks need an agent on this machine"
            )
        self._channel.checked = asked

        # An older agent would ignore these options.
        if needs_holds and not status.HasField("holds"):
            raise Refused(
                f"the agent {status.node} at {self._address} runs version {status.version}, which has no "
                "holds; upgrade it to use ttl, note or grace"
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
            request = self._request.fields() | {"resume": self._hold, "wait_ms": None}
            self._events = _api.start(self._channel.grpc, "Lock", request, wait_for_agent=True)

    def _follow(self, is_resumed: bool) -> str | None:
        """Reads the events of one call. Returns why the lock is lost, or None if the call has just ended."""
        is_confirmed = not is_resumed
        for event in self._events:
            match event.WhichOneof("kind"):
                case "waiting":
                    self._is_queued = True
                    self._is_delayed = event.waiting.within_ms > 0
                case "held":
                    self._hold = event.held.hold
                    is_confirmed = True
                case "granted" if not is_confirmed:
                    # Such an agent ignores `resume`, so another client may have had the lock in between.
                    return "the agent has returned with a version that cannot store locks"
                case "granted" if self._lock:
                    self._lock._deadline = event.granted.deadline_ns / 1e9
                    self._lock._ticket = event.granted.ticket
                case "granted" if self._options.is_job and self._due is None:
                    return "the agent or its member runs a version without jobs; upgrade it"
                case "granted" if self._options.grace and not event.granted.grace_ms:
                    return "the member of the agent runs a version without grace; upgrade it"
                case "granted":
                    self._lock = Lock(self._name, event.granted, self._due)
                case "due":
                    self._due = event.due
                    self._warn_of_mismatch(event.due.previous)
                case "skipped":
                    self._warn_of_mismatch(event.skipped)
                    raise NotDue(self._options.job or self._name, to_run(event.skipped))
                case "renewed" if self._lock:
                    self._lock._deadline = event.renewed.deadline_ns / 1e9
                case "lost":
                    return str(event.lost.reason)

            # An agent that was just cut off still grants locks, but with too little time to begin the work.
            if self._lock and not self._granted.done() and self._lock._time_left() > 0:
                self._granted.set_result(self._lock)
        return None

    def _warn_of_mismatch(self, run: _api.Proto) -> None:
        if run.mismatch:
            name = self._options.job or self._name
            _log.warning("the job %s is not called the same way everywhere: %s", name, run.mismatch)


def _exits_with_zero(error: BaseException | None) -> bool:
    """Whether the process will report a success. A signal handler may still have ended the work halfway."""
    # If another task or a handler of the event loop exits, `asyncio.run` cancels this task.
    while error is not None and not isinstance(error, SystemExit | Exception):
        error = error.__context__
    return isinstance(error, SystemExit) and error.code in (None, 0)


def log_loss(error: LockLost) -> None:
    _log.warning("%s; its thread cannot be interrupted, and has to call check()", error)
