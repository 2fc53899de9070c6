"""Which exits complete the work of a job."""

import signal
import sys
from collections.abc import Callable, Iterator
from functools import partial

import pytest

from processes import run_script
from roundelay._exits import is_complete

UNDER_GEVENT = """
import signal, sys, gevent
from roundelay._exits import is_complete

signal.signal(signal.SIGALRM, lambda *_: sys.exit(0))
gevent.signal_handler(signal.SIGVTALRM, sys.exit)

for number in (signal.SIGALRM, signal.SIGVTALRM):
    gevent.get_hub().loop.run_callback(signal.raise_signal, number)
    try:
        gevent.sleep(60)
    except SystemExit as error:
        print(is_complete(error))
"""


@pytest.fixture(autouse=True)
def restored_handler() -> Iterator[None]:
    before = signal.getsignal(signal.SIGUSR1)
    yield
    signal.signal(signal.SIGUSR1, before)


def completes(work: Callable[[], object]) -> bool:
    with pytest.raises(SystemExit) as ended:
        work()
    return is_complete(ended.value)


def interrupt() -> None:
    signal.raise_signal(signal.SIGUSR1)


def deleting(number: int, frame: object) -> None:
    del number, frame
    sys.exit(0)


def resetting(number: int, _frame: object) -> None:
    signal.signal(number, signal.SIG_IGN)
    sys.exit(0)


def raising(*_: object) -> None:
    raise InterruptedError


def test_only_zero_completes_the_work() -> None:
    signal.signal(signal.SIGUSR1, deleting)
    codes = [0, None, False, 1, "", 0.0]
    assert [completes(partial(sys.exit, code)) for code in codes] == [True] * 3 + [False] * 3


@pytest.mark.parametrize("handler", [deleting, resetting, partial(lambda code, *_: sys.exit(code), 0)])
def test_exit_of_a_handler_is_an_interruption(handler: Callable[..., None]) -> None:
    signal.signal(signal.SIGUSR1, handler)
    assert not completes(interrupt)


@pytest.mark.parametrize("handler", [raising, signal.default_int_handler])
def test_exit_after_a_caught_interruption_is_one_too(handler: Callable[..., None]) -> None:
    def work() -> None:
        try:
            interrupt()
        except (InterruptedError, KeyboardInterrupt):
            sys.exit(0)

    signal.signal(signal.SIGUSR1, handler)
    assert not completes(work)


def test_handler_under_gevent_is_found() -> None:
    assert run_script(UNDER_GEVENT).split() == ["False", "False"]
