"""The channels of locks. Each lock has its own, because closing it releases the lock.

Opening a connection takes longer than acquiring a lock, so locks in quick succession reuse one. An idle
channel is closed soon: if a process forks while it has one, gRPC may hang in the child.
"""

import math
import os
import threading
from collections import deque
from contextlib import suppress

from . import _api, _gevent

#: Seconds for which a channel waits for its next lock at most.
IDLE_MAX = 0.025


class LockChannel:
    """A channel that serves one lock at a time."""

    def __init__(self, address: str) -> None:
        self.address = address
        self._forks = _forks
        self.grpc = _api.connect(address, *_api.QUICK_RECONNECT, *_direct_reading())
        #: When the agent has last shown that it has the clock of this machine, on that clock.
        self.checked = -math.inf

    def is_shared(self) -> bool:
        """Whether a forked child has the connection, too. The agent would not see this process die."""
        return self._forks != _forks


class _Pool:
    """The idle channels of one process. The operations of a deque are atomic, so threads need no mutex."""

    def __init__(self) -> None:
        self.process = os.getpid()
        self._idle: deque[LockChannel] = deque()
        #: Held while a timer runs.
        self._has_timer = threading.Lock()

    def take(self, address: str) -> LockChannel:
        with suppress(IndexError):
            for _ in range(len(self._idle)):
                channel = self._idle.pop()
                if channel.address == address and not channel.is_shared():
                    return channel
                self.add(channel)

        return LockChannel(address)

    def add(self, channel: LockChannel) -> None:
        self._idle.appendleft(channel)

        if self._has_timer.acquire(blocking=False):
            timer = threading.Timer(IDLE_MAX, self._on_timer)
            timer.daemon = True
            timer.start()

    def close_all(self) -> None:
        with suppress(IndexError):
            while True:
                self._idle.pop().grpc.close()

    def _on_timer(self) -> None:
        self._has_timer.release()
        self.close_all()


_pool = _Pool()
_forks = 0


def take(address: str) -> LockChannel:
    """Returns a channel without a lock. The caller closes it or gives it back."""
    return _own_pool().take(address)


def give_back(channel: LockChannel) -> None:
    """Keeps a channel for the next lock. The agent must have confirmed the release of the last one."""
    _own_pool().add(channel)


def _direct_reading() -> list[tuple[str, int]]:
    """Returns an option of gRPC. Without it, each call starts a thread that passes its events on."""
    # gRPC's support for gevent and for forks relies on that thread.
    if _gevent.is_patched() or "GRPC_ENABLE_FORK_SUPPORT" in os.environ:
        return []
    return [("SingleThreadedUnaryStream", 1)]


def _own_pool() -> _Pool:
    global _pool
    # A fork in C runs no hooks of Python.
    if _pool.process != os.getpid():
        _pool = _Pool()
    return _pool


def _count_fork() -> None:
    global _forks
    _forks += 1


def _before_fork() -> None:
    _count_fork()
    _own_pool().close_all()


# A fork counts twice, because another thread may open a channel in between.
os.register_at_fork(before=_before_fork, after_in_parent=_count_fork)
