"""Connects the block of a lock with the native call that holds it.

That call needs no interpreter, so a busy application misses no renewals.
"""

import logging
from collections.abc import Callable
from contextvars import ContextVar

from . import _native
from ._arguments import Address, caller
from ._errors import LockLost
from ._exits import exits_with_zero, is_complete
from ._held import Block
from ._io.bells import Dispatcher, tokens
from ._lock import Lock
from ._request import LockOptions
from ._tasks import has_ended, to_error

#: Seconds after which the end of a block checks whether it may go on waiting for the release.
RELEASE_CHECK = 0.1

#: The sessions that the current thread or task has begun.
_requested: ContextVar[tuple["Session", ...]] = ContextVar("requested", default=())

_log = logging.getLogger("roundelay")


def held_at(address: str) -> list[str]:
    """Returns the locks that the current thread or task holds at an agent.

    An agent that drains waits for them, so it grants the caller further ones.
    """
    return [each.lock.name for each in _open_sessions() if each.lock and each.address == address]


def _open_sessions() -> list["Session"]:
    return [session for session in _requested.get() if not session.is_closed]


class Session:
    """One request for a lock, until it is released."""

    task: "_native.Task[str | None]"

    def __init__(self, options: LockOptions, agent: Address | None) -> None:
        self._options = options
        self._caller = caller(agent, options.timeout)
        self.address = self._caller.address
        self.lock: Lock | None = None
        self.is_closed = False

        self._request: _native.Request | None = None
        self._block: Block | None = None
        self._token = next(tokens)
        self._dispatcher: Dispatcher | None = None
        #: Has the function for a loss until that is called. Two threads may notice the loss at once.
        self._on_lost: list[Callable[[LockLost], object]] = []
        #: The result of a job, once its work has ended.
        self._exit_code: int | None = None

    def check_unused(self) -> None:
        if self._request:
            raise RuntimeError("this request was already used; call lock() for each block")

    def request(self) -> None:
        """Requests the lock. Even if this fails, the caller has to call `finish` or `close` afterwards."""
        self._outer = _open_sessions()
        self.task, self._request = self._caller.lock(self._options, held_at(self.address))
        _requested.set((*self._outer, self))

    def has_news(self) -> bool:
        """Whether `poll` has something to do."""
        return bool(self._request and self._request.is_granted()) or self.task.has_news()

    def poll(self) -> Lock | None:
        """Returns the lock once it is granted, or raises the reason why it never will be."""
        grant = self._request.grant() if self._request else None
        if has_ended(self.task) and (failure := self.task.failure()):
            raise to_error(failure, self._options.job or self._options.name)

        if grant:
            self.lock = Lock(self._options.name, grant)
        return self.lock

    def is_inherited(self) -> bool:
        """Whether this is a forked child. The lock belongs to the parent, so the child must not touch it."""
        return self.task.is_inherited()

    def enter_block(self) -> None:
        """Binds the changes of values that the caller begins from now on to the lock."""
        if self.lock:
            self._block = Block(self.lock)

    def watch(self, dispatcher: Dispatcher, on_lost: Callable[[LockLost], object]) -> None:
        """Calls `on_lost` if the lock is lost. It must not block."""
        self._on_lost.append(on_lost)
        self._dispatcher = dispatcher
        dispatcher.watch(self.task, self._token, self._report_loss)
        self._report_loss()

    def finish(self, error: BaseException | None) -> None:
        """Begins the release. `error` is the exception that has ended the work."""
        if self.lock and self.lock.held:
            self.lock._end()

        self._exit_code = (0 if is_complete(error) else 1) if self._options.is_job else None
        self.close()

    def close(self) -> None:
        """Withdraws the request or releases the lock, without waiting."""
        self.leave_block()
        if self._dispatcher:
            self._dispatcher.unwatch(self.task, self._token)
        if self._request:
            self._request.end(self._exit_code)
        self.is_closed = True

    def leave_block(self) -> None:
        """Ends the effect of the lock on the changes of values that the caller begins from now on."""
        if self._block:
            self._block.leave()

    def may_await_release(self) -> bool:
        """After a loss, the agent may hang. And the block of a lost outer lock has to end its work now."""
        return not any(each.lock and each.lock._error() for each in (self, *self._outer))

    def has_succeeded(self) -> bool:
        """After `finish`, whether this is a job that has done its work."""
        return self._exit_code == 0

    def outcome(self, error: BaseException | None) -> LockLost | None:
        """Returns an error if the lock was lost, or if this is a job whose success may not be recorded."""
        name = self._options.name
        unconfirmed = self.task.result() if has_ended(self.task) else "the agent has not answered yet"
        # The outer sessions may hold further ones, and so on.
        self._outer = []

        if self._exit_code == 1 and exits_with_zero(error):
            _log.warning(
                "the job %s was interrupted by sys.exit(0), as from a signal handler; that counts as a "
                "failure, so it will run again",
                self._options.job or name,
            )

        loss = self.lock._error() if self.lock else None
        if loss or unconfirmed is None:
            return loss
        if self._exit_code == 0:
            reason = f"the success of the job {name} may not be recorded, so it may run again: {unconfirmed}"
            return LockLost(reason)

        _log.warning("the lock %s may stay held until it expires: %s", name, unconfirmed)
        return None

    def _report_loss(self) -> None:
        if self.lock and (loss := self.lock._error()):
            try:
                on_lost = self._on_lost.pop()
            except IndexError:
                return
            on_lost(loss)
