"""The calls that request, resume and release one lock. All of this runs in the loop for locks.

The agent turns a lock into a hold, which the group stores. The client then resumes the lock whenever its call
ends. An agent releases the lock as soon as the client ends a call, so none has a timeout or is cancelled
while the work may run. Each lock has its own connection, so no other call can end it either.
"""

import math
import time
from collections.abc import Callable
from weakref import WeakKeyDictionary

from . import _api, _calls, _lock
from ._errors import Error, Refused
from ._io import loop
from ._io.call import CallError, Code
from ._io.connection import Connection
from ._io.steps import Notifier, Steps
from ._jobs import NotDue, to_run
from ._lock import Lock
from ._request import LockOptions, LockRequest, answer_timeout
from ._retry import Failure, Final, Policy, Retry
from ._waits import Awaited, Wait

#: Seconds for the agent to confirm a release.
RELEASE_TIMEOUT = 2.0
#: Seconds for recording a job, which may wait until the group removes a silent member.
RECORD_TIMEOUT = 30.0
#: Seconds between attempts to resume or release a hold.
RETRY = 0.05
#: Seconds for which a check of the agent also serves the next locks on its connection.
CHECK_VALID = 0.025

#: Until the work begins, a request ends with its call, and so it can be repeated.
POLICY = Policy(later=Failure.ANY, has_effect=False)

DISCONNECTED = "the connection to the agent has ended"

#: When the agent of each connection has last shown that it has the clock of this machine, on that clock.
_checked: WeakKeyDictionary[Connection, float] = WeakKeyDictionary()


class LockCall(Notifier):
    def __init__(
        self, options: LockOptions, request: LockRequest, address: str, warn: Callable[[str], object]
    ) -> None:
        super().__init__()
        self._options = options
        self._name = options.name
        self._request = request
        self._address = address
        self._warn = warn
        self.wait = Wait(address, Awaited.CHANGE)
        self._retry = Retry(POLICY, request.deadline, self.wait)

        #: The lock, once it has enough time left to begin the work.
        self.granted: Lock | None = None
        #: Why the lock will not be granted.
        self.refusal: Exception | None = None
        #: Why the agent has not confirmed the release, and so may not have recorded the result of a job.
        self.unconfirmed: str | None = "the agent is away"
        self.was_sent = False
        #: Whether the agent has announced that its answer may be late.
        self.is_delayed = False

        self._lock: Lock | None = None
        #: The event that says that the job is due.
        self._due: _api.Proto | None = None
        #: The id with which the lock can be resumed. It is empty for an ordinary lock.
        self._hold = ""
        #: Whether the agent has queued the current attempt.
        self._is_queued = False
        #: Whether the lock is no longer requested or resumed.
        self._is_over = False
        #: A release ends the call, too. This keeps the lock from being resumed meanwhile.
        self._is_releasing = False

    def open(self) -> None:
        """Requests the lock, and follows its events until `close`."""
        self._loop = loop.current()
        self._connection = self._loop.take(self._address)
        self._follower = loop.spawn(self._run())

    def close(self) -> None:
        """Withdraws the request, or releases the lock."""
        self._follower.cancel()
        if self.unconfirmed is None:
            self._events.cancel()
            # Connecting takes longer than acquiring a lock.
            self._loop.give_back(self._connection)
        else:
            self._connection.close()

    def is_decided(self) -> bool:
        return bool(self.granted or self.refusal)

    def is_resumable(self) -> bool:
        return bool(self._hold) and not self._is_over

    def report_stop(self, lock: Lock) -> None:
        """Ignores the answer. If the call fails, the lock expires, at worst."""
        lock._is_stop_due = False
        _api.start(self._connection, "ReportStopping", {"ticket": lock._ticket})

    def unlock(self, lock: Lock, exit_code: int | None) -> Steps[bool]:
        """Tries to release the lock. Returns False if that needs a resumed call."""
        if lock._ticket is None:
            return False

        request = {"ticket": lock._ticket, "exit_code": exit_code}
        limit = RELEASE_TIMEOUT if exit_code is None else RECORD_TIMEOUT
        lock._ticket = None
        self._is_releasing = True

        try:
            yield from _api.start(self._connection, "Unlock", request, limit).result()
            self.unconfirmed = None
        except CallError as failed:
            self.unconfirmed = str(_api.explain(failed, self._address))

            # A slow agent releases the lock when it sees that the connection is closed.
            if failed.code != Code.DEADLINE_EXCEEDED:
                # The work has ended, so this is safe. The next call shows whether the hold still exists.
                self._events.cancel()
                self._is_releasing = False
                self.notify()
                return False
        return True

    def _run(self) -> Steps[None]:
        try:
            loss = yield from self._retry.run(self._attempt)
            self._fail(loss, Refused(f"cannot acquire the lock {self._name}: {loss}"))
        except Exception as error:
            self._fail(DISCONNECTED, error)

    def _fail(self, loss: str, error: Exception) -> None:
        """Reports a loss if the work has begun, and an error otherwise."""
        self._is_over = True
        if self.granted:
            self.granted._end(loss)
        else:
            self.refusal = error
        self.notify()

    def _attempt(self) -> Steps[str]:
        """Requests the lock, and follows it. Returns why it is lost."""
        self._is_queued = False
        self._lock = None
        self._due = None
        self._hold = ""
        self._reconnect()
        yield from self._check_agent()

        began = time.monotonic()
        try:
            with _api.explained(self._address):
                # The call has to outlive this task: ending it would free the lock while the work continues.
                self._events = _api.start(self._connection, "Lock", self._request.fields())
                self.was_sent = True
                return (yield from self._follow_calls())
        except Error as error:
            if self.granted:
                raise Final(error) from None
            if self._is_queued:
                self._retry.note_queued()
            elif self._events.error and _calls.was_accepted(self._events, began):
                self._retry.note_accepted()
            raise

    def _reconnect(self) -> None:
        if self._connection.is_retired:
            self._connection = self._loop.take(self._address)

    def _check_agent(self) -> Steps[None]:
        options = self._options
        is_stored_first = options.ttl or options.note or options.grace
        asked = _lock.now()

        # A request that the group stores before its grant only goes to an agent that has just answered.
        if asked < _checked.get(self._connection, -math.inf) + CHECK_VALID and not (
            is_stored_first or options.is_job
        ):
            return

        with _calls.harmless(self._address), _api.explained(self._address):
            limit = answer_timeout(self._retry)
            status = yield from _api.start(self._connection, "Status", {"local": True}, limit).result()
        if not asked <= status.clock_ns / 1e9 <= _lock.now():
            raise Refused(
                f"the agent at {self._address} has another clock; locks need an agent on this machine"
            )
        _checked[self._connection] = asked

    def _follow_calls(self) -> Steps[str]:
        """Reads the events of the first call and of those that resume it. Returns why the lock is lost."""
        is_resumed = False
        while True:
            try:
                if (loss := (yield from self._follow())) is not None:
                    return loss
            except CallError as failed:
                if not self.granted:
                    raise
                if is_resumed and not _api.is_transient(failed):
                    return failed.details or DISCONNECTED

            yield from self._resume(RETRY if is_resumed else 0)
            is_resumed = True

    def _resume(self, pause: float) -> Steps[None]:
        """Replaces a call that has ended. Raises `NoAgent` if the lock has ended with it."""
        if not (self._hold and self.granted):
            raise _api.stopped(self._address)

        self.granted._ticket = None
        yield pause
        yield from self.until(lambda: not self._is_releasing)
        if self.granted._loss is not None:
            raise _api.stopped(self._address)

        self._reconnect()
        request = self._request.fields() | {"resume": self._hold, "wait_ms": None}
        self._events = _api.start(self._connection, "Lock", request)

    def _follow(self) -> Steps[str | None]:
        """Reads the events of one call. Returns why the lock is lost, or None if the call has just ended."""
        while (event := (yield from self._events.next())) is not None:
            match event.WhichOneof("kind"):
                case "waiting":
                    self._is_queued = True
                    self.is_delayed = event.waiting.within_ms > 0
                case "held":
                    self._hold = event.held.hold
                case "granted" if self._lock:
                    self._lock._deadline = event.granted.deadline_ns / 1e9
                    self._lock._ticket = event.granted.ticket
                case "granted":
                    self._lock = Lock(self._name, event.granted, self._due)
                case "due":
                    self._due = event.due
                    self._warn_of_mismatch(event.due.previous)
                case "skipped":
                    self._warn_of_mismatch(event.skipped)
                    raise NotDue(self._options.job or self._name, to_run(event.skipped))
                case "warning":
                    self._warn(event.warning)
                case "renewed" if self._lock:
                    self._lock._deadline = event.renewed.deadline_ns / 1e9
                case "lost":
                    return str(event.lost.reason)

            # An agent that was just cut off still grants locks, but with too little time to begin the work.
            if self._lock and not self.granted and self._lock._time_left() > 0:
                self.granted = self._lock
            self.notify()
        return None

    def _warn_of_mismatch(self, run: _api.Proto) -> None:
        if run.mismatch:
            name = self._options.job or self._name
            self._warn(f"the job {name} is not called the same way everywhere: {run.mismatch}")
