"""Starts and blocks threads, with or without gevent.

The client always uses real threads, so a greenlet that never waits cannot delay the report of a loss.
"""

import _thread
import math
import select
import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from types import ModuleType
from typing import Any, Generic, TypeVar

T = TypeVar("T")

#: The event of a watcher of gevent.
_READ = 1


def gevent() -> Any:  # noqa: ANN401
    """Returns the module gevent if the threads of the application are greenlets, and otherwise None."""
    monkey = sys.modules.get("gevent.monkey")
    return sys.modules.get("gevent") if monkey and monkey.is_module_patched("threading") else None


def start(name: str, work: Callable[[], object]) -> None:
    """Starts a thread that does not keep the process from exiting. Raises `RuntimeError` if that fails."""
    if sys.is_finalizing():
        raise RuntimeError("the interpreter is shutting down")
    if (patcher := sys.modules.get("eventlet.patcher")) and patcher.is_monkey_patched("thread"):
        raise RuntimeError("locks and streams do not work under eventlet; use gevent or threads")
    if not getattr(sys.modules.get("uwsgi"), "has_threads", True):
        raise RuntimeError("locks and streams need a thread; start uWSGI with --enable-threads")

    if gevent():
        _start_new_thread(work, ())
        return

    try:
        threading.Thread(target=work, name=f"roundelay {name}", daemon=True).start()
    except RuntimeError as error:
        # `start` waits for an `Event`, which may replace the exception of a signal handler with this one.
        if error.args == ("release unlocked lock",) and error.__context__:
            raise error.__context__ from None
        raise


def run_apart(name: str, work: Callable[[], object]) -> None:
    """Runs a function that may block in a new thread, or in this one if none can start."""
    try:
        start(name, work)
    except RuntimeError:
        work()


class Callback(Generic[T]):
    """Lets the client call a function of the application, in a new thread or greenlet."""

    def __init__(self, function: Callable[[T], object]) -> None:
        self._function = function
        self._hub = gevent() and gevent().get_hub()
        # gevent ends a program whose greenlets all wait, unless it knows that an event may come.
        self._pending = None if self._hub is None else Parker()

    def __call__(self, argument: T) -> None:
        if self._hub is None:
            run_apart("callback", lambda: self._function(argument))
        else:
            self._hub.loop.run_callback_threadsafe(gevent().spawn, self._function, argument)

    def close(self) -> None:
        if self._pending:
            self._pending.close()


class Poller:
    """Waits until a descriptor is readable. One caller at a time may use this."""

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor
        self._poll = _poll()
        self._poll.register(descriptor, select.POLLIN)

    def poll(self, seconds: float) -> bool:
        """Blocks the whole thread. Returns False if the time passes first."""
        return bool(self._poll.poll(math.ceil(seconds * 1e3)))

    def wait(self, seconds: float) -> None:
        """Like `poll`, but other greenlets run meanwhile."""
        if _can_switch():
            lock = threading.Lock()
            lock.acquire()
            _park_greenlet(lock, seconds, self._descriptor)
        else:
            self.poll(seconds)


class Parker:
    """Blocks the current thread or greenlet until any thread wakes it.

    An exception from a signal handler leaves `threading.Event` in an undefined state, but not a plain lock.
    """

    def __init__(self) -> None:
        self._watcher = None
        if _can_switch():
            self._lock = threading.Lock()
            # Only this kind of watcher may be used from another thread.
            self._watcher = gevent().get_hub().loop.async_()
            self._watcher.start(_release, self._lock)
        else:
            self._lock = allocate_lock()
        self._lock.acquire()

    def park(self, seconds: float) -> None:
        if self._watcher is None:
            self._lock.acquire(timeout=seconds)
        else:
            _park_greenlet(self._lock, seconds, None)

    def wake(self) -> None:
        if self._watcher is None:
            _release(self._lock)
        else:
            self._watcher.send()

    def close(self) -> None:
        if self._watcher is not None:
            self._watcher.stop()


def _park_greenlet(lock: "threading.Lock", seconds: float, descriptor: int | None) -> None:
    """Waits until the lock is released, the time has passed, or the descriptor is readable."""
    # A timeout of gevent is an exception that the hub throws into the greenlet. Suppose that a signal
    # handler interrupts this function, and waits, too: it would get that exception. So a timer only wakes.
    loop = gevent().get_hub().loop
    # The timer repeats, because the exception of a signal handler may end its callback.
    timer = loop.timer(math.ceil(seconds * 1e3) / 1e3, repeat=1)
    watchers = [timer]

    try:
        timer.start(_release, lock, update=True)
        if descriptor is not None:
            watchers.append(loop.io(descriptor, _READ))
            watchers[-1].start(_release, lock)
        lock.acquire()
    finally:
        for watcher in watchers:
            watcher.stop()
            watcher.close()


def _release(lock: "threading.Lock") -> None:
    with suppress(RuntimeError):  # It is awake already.
        lock.release()


def _can_switch() -> bool:
    """Whether the caller is a greenlet other than the hub, in which signal handlers often run."""
    module = gevent()
    return bool(module) and not sys.is_finalizing() and module.getcurrent() is not module.get_hub()


def _original(module: ModuleType, name: str) -> Any:  # noqa: ANN401
    """Returns a function as it was before gevent or eventlet has replaced it."""
    if (monkey := sys.modules.get("gevent.monkey")) and monkey.is_module_patched(module.__name__):
        return monkey.get_original(module.__name__, name)
    if patcher := sys.modules.get("eventlet.patcher"):
        module = patcher.original(module.__name__)
    return getattr(module, name)


allocate_lock = _original(_thread, "allocate_lock")
_poll = _original(select, "poll")
_start_new_thread = _original(_thread, "start_new_thread")

# gevent imports modules when it creates its first hub. If the first call of the client did that, a signal
# handler that interrupts it would find them half initialized.
if gevent():
    gevent().get_hub()
