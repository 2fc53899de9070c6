"""The channels of locks. Each lock has its own, because closing it releases the lock.

A connection takes longer to open than a lock to acquire, so the next lock uses that of a released one.
"""

import os
from collections import deque
from contextlib import suppress

from . import _api

#: The most channels that wait for their next lock.
IDLE_MAX = 8


class LockChannel:
    """A channel that serves one lock at a time."""

    def __init__(self, address: str) -> None:
        self.address = address
        self.grpc = _api.connect(address, *_api.QUICK_RECONNECT)
        #: Whether it has served another lock. Its connection may have ended since.
        self.is_reused = False
        self._forks = _forks

    def is_shared(self) -> bool:
        """Whether a forked child has the connection, too. The agent would not see this process die."""
        return self._forks != _forks


#: Each change of it is atomic, so threads need no mutex, which a fork could leave locked.
_idle: deque[LockChannel] = deque()
_forks = 0


def take(address: str) -> LockChannel:
    """Returns a channel without a lock. The caller closes it or gives it back."""
    with suppress(IndexError):
        for _ in range(len(_idle)):
            channel = _idle.pop()
            if channel.is_shared():
                channel.grpc.close()
            elif channel.address == address:
                return channel
            else:
                _idle.appendleft(channel)

    return LockChannel(address)


def give_back(channel: LockChannel) -> None:
    """Keeps a channel for the next lock. The agent must have confirmed the release of the last one."""
    channel.is_reused = True
    _idle.append(channel)
    _close_oldest(keep=IDLE_MAX)


def _close_oldest(keep: int) -> None:
    with suppress(IndexError):
        while len(_idle) > keep:
            _idle.popleft().grpc.close()


def _before_fork() -> None:
    global _forks
    _forks += 1
    # With an open channel, gRPC may hang in the child.
    _close_oldest(keep=0)


os.register_at_fork(before=_before_fork, after_in_child=_idle.clear)
