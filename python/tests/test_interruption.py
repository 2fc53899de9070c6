"""A lost lock interrupts its block in any thread, and nothing outside of that block."""

import logging
import queue
import socket
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from types import SimpleNamespace

import pytest

import roundelay
from processes import wait_until

pytestmark = pytest.mark.usefixtures("other")

#: A block that is not interrupted ends after this many seconds.
WORK = 20


def in_thread(work: Callable[[], object]) -> object:
    with ThreadPoolExecutor(1) as pool:
        return pool.submit(work).result()


def spin(seconds: float) -> None:
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        time.sleep(0.01)


def lose(name: str) -> None:
    """Works until the interruption."""
    roundelay.break_lock(name)
    spin(WORK)
    pytest.fail("the block goes on")


def assert_free(name: str) -> None:
    with roundelay.lock(name, timeout=10):
        pass


@contextmanager
def by_generator(name: str) -> Iterator[None]:
    with roundelay.lock(name):
        yield


class ByClass:
    def __init__(self, name: str) -> None:
        self._request = roundelay.lock(name)

    def __enter__(self) -> None:
        self._request.__enter__()

    def __exit__(self, *error: object) -> None:
        self._request.__exit__(*error)


@pytest.mark.parametrize("lock", [roundelay.lock, by_generator, ByClass])
def test_loss_ends_the_block_of_a_worker(lock: Callable[[str], AbstractContextManager], topic: str) -> None:
    def work() -> None:
        with pytest.raises(roundelay.LockLost, match="broken"), lock(topic):
            lose(topic)
        spin(1.5)

    in_thread(work)
    assert_free(topic)


def test_loss_ends_the_block_of_an_exit_stack(topic: str) -> None:
    service = SimpleNamespace()

    def take() -> None:
        service.stack.enter_context(roundelay.lock(topic))

    def work() -> None:
        with ExitStack() as service.stack:
            take()
            lose(topic)

    with pytest.raises(roundelay.LockLost):
        in_thread(work)


def test_interruption_repeats_and_is_no_exception(topic: str) -> None:
    def work() -> None:
        with roundelay.lock(topic):
            with suppress(KeyboardInterrupt):
                lose(topic)
            with suppress(Exception):
                spin(WORK)
            pytest.fail("the block goes on")

    with pytest.raises(roundelay.LockLost):
        in_thread(work)


def test_inner_block_cannot_hide_the_outer_loss(topic: str) -> None:
    def work() -> None:
        with roundelay.lock(topic):
            with suppress(roundelay.LockLost), roundelay.lock(f"{topic}/inner"):
                lose(topic)
            pytest.fail("the outer block goes on")

    with pytest.raises(roundelay.LockLost, match=f"{topic}: "):
        in_thread(work)
    assert_free(f"{topic}/inner")


@pytest.mark.parametrize("is_nested", [False, True])
def test_blocking_call_that_fails_leaves_no_interruption_behind(topic: str, is_nested: bool) -> None:
    """After such a call, the next Python instruction is the first one of `__exit__`."""
    inner = f"{topic}/inner" if is_nested else topic

    def block() -> None:
        silent, other_end = socket.socketpair()
        silent.settimeout(3)
        with silent, other_end, roundelay.lock(inner):
            threading.Timer(0.3, roundelay.break_lock, [topic]).start()
            silent.recv(1)

    def work() -> None:
        if is_nested:
            with pytest.raises(roundelay.LockLost), roundelay.lock(topic):  # noqa: PT012
                with suppress(TimeoutError):
                    block()
                spin(WORK)
        else:
            with pytest.raises(TimeoutError):
                block()
        spin(1.5)

    in_thread(work)
    assert_free(inner)


def test_lock_is_released_if_the_interruption_hits_its_wrapper(topic: str) -> None:
    def work() -> None:
        silent, other_end = socket.socketpair()
        silent.settimeout(3)
        with suppress(KeyboardInterrupt, TimeoutError), silent, other_end, ExitStack() as stack:
            stack.enter_context(roundelay.lock(topic))
            threading.Timer(0.3, roundelay.break_lock, [topic]).start()
            silent.recv(1)

    in_thread(work)
    assert_free(topic)


def test_interruption_leaves_no_mutex_locked(topic: str) -> None:
    shared = queue.Queue()
    handler = logging.Handler()
    handler.emit = id

    def step() -> None:
        shared.put(None)
        shared.get()
        handler.handle(logging.makeLogRecord({}))

    def work() -> None:
        with suppress(roundelay.LockLost), roundelay.lock(topic):
            threading.Timer(0.05, roundelay.break_lock, [topic]).start()
            while True:
                step()

    for _ in range(20):
        in_thread(work)
        for mutex in (shared.mutex, handler.lock):
            assert mutex.acquire(timeout=1)
            mutex.release()


def test_statement_that_has_ended_is_no_part_of_the_block(topic: str) -> None:
    def rows() -> Iterator[None]:
        with roundelay.lock(topic):
            yield

    @contextmanager
    def opened() -> Iterator[Iterator[None]]:
        generator = rows()
        next(generator)
        yield generator

    def work() -> None:
        with opened() as generator:
            pass
        roundelay.break_lock(topic)
        spin(1.5)
        with pytest.raises(roundelay.LockLost):
            next(generator)

    in_thread(work)


def test_pool_goes_on_while_the_block_is_suspended(topic: str, caplog: pytest.LogCaptureFixture) -> None:
    """Web frameworks enter and leave such a block in separate tasks of a pool."""
    request = by_generator(topic)

    with ThreadPoolExecutor(1) as pool:
        pool.submit(request.__enter__).result()
        roundelay.break_lock(topic)
        wait_until(lambda: "cannot be interrupted" in caplog.text)

        pool.submit(spin, 1.5).result()
        with pytest.raises(roundelay.LockLost):
            pool.submit(request.__exit__, None, None, None).result()


def test_generator_is_interrupted_but_not_its_consumer(topic: str) -> None:
    def rows() -> Iterator[None]:
        with roundelay.lock(topic):
            yield
            spin(WORK)
            pytest.fail("the block goes on")

    def work() -> None:
        generator = rows()
        next(generator)
        roundelay.break_lock(topic)
        spin(1.5)
        with pytest.raises(roundelay.LockLost):
            next(generator)

    in_thread(work)


def test_callback_replaces_the_interruption(topic: str) -> None:
    is_lost = threading.Event()
    steps = []

    def work() -> None:
        with roundelay.lock(topic, on_lost=lambda _: is_lost.set()):
            roundelay.break_lock(topic)
            is_lost.wait()
            spin(0.3)
            steps.append("last")

    with pytest.raises(roundelay.LockLost):
        in_thread(work)
    assert steps == ["last"]
