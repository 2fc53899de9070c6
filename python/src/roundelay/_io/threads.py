"""Starts and blocks threads, with or without gevent.

The threads of the client are always real ones, so a greenlet that never waits cannot delay a renewal.
"""

import _thread
import select
import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from types import ModuleType
from typing import Any, Generic, TypeVar

T = TypeVar("T")


def gevent() -> Any:  # noqa: ANN401
    """Returns the module gevent if the threads of the application are greenlets, and otherwise None."""
    monkey = sys.modules.get("gevent.monkey")
    return sys.modules.get("gevent") if monkey and monkey.is_module_patched("threading") else None


def start(name: str, work: Callable[[], object]) -> None:
    """Starts a thread that does not keep the process from exiting. Raises `RuntimeError` if that fails."""
    if sys.is_finalizing():
        raise RuntimeError("the interpreter is shutting down")
    if (patcher := sys.modules.get("eventlet.patcher")) and patcher.is_monkey_patched("thread"):
        raise RuntimeError("locks, streams and aio do not work under eventlet; use gevent or threads")

    if gevent():
        _start_new_thread(work, ())
    else:
        threading.Thread(target=work, name=f"roundelay {name}", daemon=True).start()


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


def poller(is_own_thread: bool) -> "select.poll":
    """Returns a poll object. In a thread of the application, it lets other greenlets run."""
    create = select.poll if not is_own_thread and _can_switch() else _poll
    return create()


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
            self._watcher.start(self._release)
        else:
            self._lock = allocate_lock()
        self._lock.acquire()

    def park(self, seconds: float) -> None:
        self._lock.acquire(timeout=seconds)

    def wake(self) -> None:
        if self._watcher is None:
            self._release()
        else:
            self._watcher.send()

    def close(self) -> None:
        if self._watcher is not None:
            self._watcher.stop()

    def _release(self) -> None:
        with suppress(RuntimeError):  # It is awake already.
            self._lock.release()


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
