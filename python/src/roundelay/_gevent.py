"""Support for gevent, which turns the threads of the client into greenlets."""

import sys
import time
from functools import cache

from ._errors import LockLost
from ._interrupt import REPEAT, Interrupter

#: Each open lock or stream keeps a thread of gevent's pool busy. The pool starts them on demand.
POOL_SIZE = 10_000


def is_patched() -> bool:
    monkey = sys.modules.get("gevent.monkey")
    return bool(monkey and monkey.is_module_patched("threading"))


def prepare() -> None:
    """Makes gRPC wait in gevent's thread pool. It would otherwise block all greenlets, including our own."""
    if is_patched():
        _prepare_once()


class GreenletInterrupter(Interrupter):
    """Raises the exception in a greenlet. A signal would hit whichever one is running."""

    def __init__(self) -> None:
        super().__init__()
        self._is_armed = False

    def arm(self) -> None:
        self._greenlet = sys.modules["gevent"].getcurrent()
        self._loop = sys.modules["gevent"].get_hub().loop
        self._is_armed = True

    def disarm(self) -> None:
        self._is_armed = False

    def fire(self, error: LockLost) -> None:
        self.exception.args = error.args
        while self._is_armed:
            # Only the event loop may switch to another greenlet.
            self._loop.run_callback(self._throw)
            time.sleep(REPEAT)

    def _throw(self) -> None:
        if self._is_armed and not self._greenlet.dead:
            self._greenlet.throw(self.exception)


@cache
def _prepare_once() -> None:
    from grpc.experimental.gevent import init_gevent

    init_gevent()
    pool = sys.modules["gevent"].get_hub().threadpool
    pool.maxsize = max(pool.maxsize, POOL_SIZE)
