"""Connects the block of a lock with the task that holds it.

One thread runs the tasks of all locks, also under asyncio and gevent, so a busy application misses no
renewals. It does not log, because a handler could block it.
"""

import logging
import os
from collections import deque
from collections.abc import Callable
from contextlib import closing
from contextvars import ContextVar
from functools import partial

from . import _advice, _api, _calls, _lock
from ._errors import LockLost, NoAgent, NotSent, Unavailable
from ._exits import exits_with_zero, is_complete
from ._held import Block
from ._io import runners
from ._io.loop import Task
from ._io.steps import Notifier, Steps
from ._lock import Lock
from ._lock_call import RETRY, LockCall
from ._request import LockOptions, LockRequest

#: Seconds between checks of the clock. Timers stand still while the machine sleeps.
CHECK_INTERVAL = 0.25

#: The sessions that the current thread or task has begun.
_requested: ContextVar[tuple["Session", ...]] = ContextVar("requested", default=())

_log = logging.getLogger("roundelay")


class Caller:
    """The locks around the current thread or task, as it requests another one from this agent."""

    def __init__(self, address: str) -> None:
        self._address = address
        self.sessions = [session for session in _requested.get() if not session.is_closed()]

    def is_nested(self) -> bool:
        """Whether the caller holds a lock. An agent that drains waits for that one, so it grants more."""
        return bool(self._names())

    def advice_on(self, name: str) -> Steps[str | None]:
        if name in self._names():
            return f"the caller already holds the lock {name}, so this may wait forever"
        return (yield from _advice.on_group(self._address, f"waiting for the lock {name}"))

    def _names(self) -> list[str]:
        local = [each for each in self.sessions if each.address == self._address and not each.is_closed()]
        names = [each.lock.name for each in local if each.lock]

        if of_command := os.environ.get("ROUNDELAY_LOCK"):
            names += [of_command, *os.environ.get("ROUNDELAY_LOCKS", "").split("\n")]
        return names


class Session(Notifier):
    """One request for a lock, until it is released."""

    def __init__(self, options: LockOptions, agent: _api.Address | None) -> None:
        super().__init__()
        self._options = options
        self._name = options.name
        self.address = _api.address_of(agent)
        self.lock: Lock | None = None
        self._block: Block | None = None
        self._task: Task[None] | None = None
        self._error: Exception | None = None
        self._warnings: deque[str] = deque()
        self._on_lost: Callable[[LockLost], object] | None = None
        #: Whether the work has ended, and its result if it is a job.
        self._is_finished = False
        self._exit_code: int | None = None
        self._is_closed = False

    def check_unused(self) -> None:
        if self._task:
            raise RuntimeError("this request was already used; call lock() for each block")

    def request(self) -> None:
        """Requests the lock. Even if this fails, the caller has to call `finish` or `close` afterwards."""
        caller = Caller(self.address)
        request = LockRequest(self._options, caller.is_nested())
        self._call = LockCall(self._options, request, self.address, self._warn)
        self._worker = runners.worker("locks")

        # The task copies the context, which must not keep the earlier sessions alive.
        _requested.set((*caller.sessions, self))
        self._task = Task(self._worker.loop, self._run(request, caller))
        self._worker.start(self._task)

    def has_news(self) -> bool:
        """Whether `poll` has something to do."""
        return bool(self.lock or self._error or self._warnings)

    def poll(self) -> Lock | None:
        """Returns the lock once it is granted, or raises the reason why it never will be."""
        self._log_warnings()
        if self._error:
            raise self._error
        return self.lock

    def is_inherited(self) -> bool:
        """Whether this is a forked child. The lock belongs to the parent, so the child must not touch it."""
        return os.getpid() != self._worker.loop.process

    def watch(self, on_lost: Callable[[LockLost], object]) -> None:
        """Calls `on_lost` if the lock is lost. It runs in the thread for locks, and must not block."""
        if self.lock:
            self._block = Block(self.lock)

        self._on_lost = on_lost
        self._call.notify()

    def finish(self, error: BaseException | None) -> None:
        """Begins the release. `error` is the exception that has ended the work."""
        if self.lock and self.lock.held:
            self.lock._end(None)
        self.leave_block()

        self._exit_code = (0 if is_complete(error) else 1) if self._options.is_job else None
        self._is_finished = True
        self._call.notify()

    def leave_block(self) -> None:
        """Ends the effect of the lock on the changes of values that the caller begins from now on."""
        if self._block:
            self._block.leave()

    def is_closed(self) -> bool:
        """After `finish`, whether the next client can acquire the lock."""
        return self._is_closed

    def is_awaitable(self) -> bool:
        return self._worker.is_awaitable()

    def has_succeeded(self) -> bool:
        """After `finish`, whether this is a job that has done its work."""
        return self._exit_code == 0

    def outcome(self, error: BaseException | None) -> LockLost | None:
        """Returns an error if the lock was lost, or if this is a job whose success may not be recorded."""
        self._log_warnings()
        if self._exit_code == 1 and exits_with_zero(error):
            _log.warning(
                "the job %s was interrupted by sys.exit(0), as from a signal handler; that counts as a "
                "failure, so it will run again",
                self._options.job or self._name,
            )

        loss = self.lock._error() if self.lock else None
        if loss or self._exit_code != 0 or self._call.unconfirmed is None:
            return loss
        return LockLost(
            f"the success of the job {self._name} may not be recorded, so it may run again: "
            f"{self._call.unconfirmed}"
        )

    def close(self) -> None:
        """Withdraws the request or drops the lock, without waiting."""
        self.leave_block()
        if self._task and not self._is_closed:
            self._task.cancel()
        self._is_closed = True

    def _log_warnings(self) -> None:
        while self._warnings:
            _log.warning(self._warnings.popleft())

    # The task runs these methods.

    def _run(self, request: LockRequest, caller: Caller) -> Steps[None]:
        try:
            self._call.open()
            with closing(self._call):
                self.lock = yield from self._await_grant(request, caller)
                self.notify()

                yield from self._watch(self.lock)
                yield from self._call.until(lambda: self._is_finished)
                yield from self._release(self.lock, caller)
        except Exception as error:
            self._error = error

        self._is_closed = True
        self.notify()

    def _await_grant(self, request: LockRequest, caller: Caller) -> Steps[Lock]:
        call = self._call
        limit = request.deadline.with_margin()
        advice = partial(caller.advice_on, self._name)
        yield from _calls.supervise(call, call.is_decided, self.address, limit, advice, self._warn)

        if call.granted:
            return call.granted
        if call.refusal:
            raise call.refusal
        if call.is_delayed:
            raise Unavailable(
                f"the agent at {self.address} cannot tell yet whether the lock {self._name} is free"
            )
        if not call.was_sent:
            raise NotSent(_api.too_late(_api.unresponsive(self.address)))

        # A lock that arrives during the question is still good.
        cause = yield from call.wait.cause()
        if call.granted:
            return call.granted
        raise call.refusal or NoAgent(_api.too_late(cause))

    def _watch(self, lock: Lock) -> Steps[None]:
        """Watches the clock until the lock ends, because an agent that hangs cannot report the loss."""

        def has_news() -> bool:
            return bool(lock._endings) or lock._can_report_stop()

        _lock.watchers[lock] = self._call
        try:
            while not lock._endings:
                yield from self._call.until(has_news, min(lock._time_left(), CHECK_INTERVAL))
                if lock._can_report_stop():
                    self._call.report_stop(lock)
                if lock._is_overdue():
                    yield _lock.CATCH_UP
                    lock._check_deadline()
        finally:
            del _lock.watchers[lock]

        yield from self._call.until(lambda: self._on_lost)
        if self._on_lost and (loss := lock._error()):
            self._on_lost(loss)

    def _release(self, lock: Lock, caller: Caller) -> Steps[None]:
        limit = _lock.now() + _calls.RESTART_MAX

        # After a loss the agent may hang. Closing the connection releases the lock, too.
        while lock._loss is None:
            if (yield from self._call.unlock(lock, self._exit_code)) or not self._call.is_resumable():
                return

            # The block of a lost outer lock has to end its own work now.
            is_outer_lost = any(outer.lock and outer.lock._loss for outer in caller.sessions)
            if is_outer_lost or _lock.now() > limit or lock._time_left() <= 0:
                self._warn(f"the agent is away, so the lock {self._name} stays held until it expires")
                return
            yield RETRY

    def _warn(self, warning: str) -> None:
        self._warnings.append(warning)
        self.notify()
