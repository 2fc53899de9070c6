"""Finds the grants under which a change of a value begins. The agent refuses it if one of them has ended.

Threads and signal handlers share this state without a mutex, so each change is one atomic operation.
"""

import asyncio
import mmap
import os
import threading
from contextlib import suppress
from contextvars import ContextVar
from weakref import WeakKeyDictionary

from ._lock import Lock


class Block:
    """The `with` block of a lock. The thread or task that runs the block creates this."""

    def __init__(self, lock: Lock) -> None:
        self.grant = (lock._agent, lock.name, lock.fence)
        self._lock = lock
        self._process = os.getpid()
        self._owner = _current_owner()
        self._earlier_threads = set(threading.enumerate())
        #: Its only byte is set once the block no longer restricts any change.
        self._is_void: bytearray | mmap.mmap = bytearray(1)

        _around.set((*_blocks_around(), self))
        _open[self] = None

    def counts(self) -> bool:
        """Whether the block is open, or has lost its lock."""
        return not self._is_void[0]

    def leave(self) -> None:
        """Frees the caller from the block. After a loss, the work that the block has started stays bound."""
        if self not in _open:
            return

        # The lock of a forked child is only a copy, so the child does not know how the block ends.
        if self._process == os.getpid():
            is_lost = self._lock._error() is not None
            if is_lost:
                self._bind_new_threads()
            # Another task cannot change the context of the owner, which has to be free after the block, too.
            if not is_lost or _current_owner() != self._owner:
                self._is_void[0] = True

        _around.set(tuple(block for block in _blocks_around() if block is not self))
        _open.pop(self, None)
        self._owner = None
        self._earlier_threads = set()

    def share_with_children(self) -> None:
        """Lets forked children see the end of the block, which the agent forgets after a while."""
        if isinstance(private := self._is_void, bytearray):
            self._is_void = mmap.mmap(-1, 1)
            # Another thread may have left the block just now.
            if private[0]:
                self._is_void[0] = True

    def _bind_new_threads(self) -> None:
        # A loss interrupts `join`, so these threads usually outlive the block. A thread inherits no context.
        for thread in set(threading.enumerate()) - self._earlier_threads:
            if thread is not threading.current_thread() and not _is_in_pool(thread):
                _outlived.setdefault(thread, []).append(self)


#: The blocks of all threads in the order of their grants, because a block may pass work to any thread.
_open: dict[Block, None] = {}
#: The blocks that the caller runs, or within which its task has started.
_around: ContextVar[tuple[Block, ...]] = ContextVar("around", default=())
#: The blocks that have lost their locks, and during which a thread has started.
_outlived: WeakKeyDictionary[threading.Thread, list[Block]] = WeakKeyDictionary()


def held_anywhere() -> list[str]:
    """Returns the locks of this process. A lock outlives a restart of its agent, so reads wait for that."""
    return [block.grant[1] for block in _open.copy() if block.counts()] if _open else []


class Grants:
    """The grants of a change that the calling thread or task begins now."""

    def __init__(self) -> None:
        self._own = _blocks_around()
        #: A caller without a block of its own may be working for any block.
        self._others = [] if self._own else _blocks_of_process()

    def listed(self) -> list[tuple[int, str, int]]:
        """Returns the grants, the oldest first."""
        return [block.grant for block in (*self._own, *self._others)]

    def drop_released(self) -> bool:
        """Drops the blocks of other callers that have ended in order. Returns whether there were any."""
        before = len(self._others)
        self._others = [block for block in self._others if block.counts()]
        return len(self._others) < before


def _blocks_around() -> list[Block]:
    return [block for block in _around.get() if block.counts()]


def _blocks_of_process() -> list[Block]:
    # Suppose that a block is left meanwhile. It binds its threads first, so this order cannot miss it.
    open_blocks = [block for block in _open.copy() if block.counts()]
    outlived = _outlived.get(threading.current_thread(), []) if _outlived else []
    return [*(block for block in outlived if block.counts()), *open_blocks]


def _is_in_pool(thread: threading.Thread) -> bool:
    """A pool starts its threads on demand, and they also run the work that comes after the block."""
    module = getattr(getattr(thread, "_target", None), "__module__", None)
    return module in ("concurrent.futures.thread", "multiprocessing.pool")


def _current_owner() -> object:
    """Returns the running task, or the id of the thread."""
    with suppress(RuntimeError):  # No event loop runs.
        if task := asyncio.current_task():
            return task
    return threading.get_ident()


def _before_fork() -> None:
    for block in _open.copy():
        block.share_with_children()


os.register_at_fork(before=_before_fork)
