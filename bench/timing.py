"""The time of short operations, and the processor time of servers."""

import asyncio
import os
import statistics
import time
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path
from typing import TypeAlias

from .trial import Server, Trial, verify

#: Makes one call for the caller with this number.
Call: TypeAlias = Callable[[int], Awaitable[object]]


def median_ms(operation: Callable[[], object], count: int) -> float:
    """Repeats an operation without a pause, after a warm-up."""
    times = []
    for _ in range(count + count // 10):
        began = time.perf_counter()
        operation()
        times.append(time.perf_counter() - began)
    return 1e3 * statistics.median(times[-count:])


def command_ms(trial: Trial, *command: object, count: int = 60, stdin: Path = Path(os.devnull)) -> float:
    """Times a command from its start to its exit. `subprocess` would add too much of its own."""
    words = [str(word) for word in command]
    files = [
        (os.POSIX_SPAWN_OPEN, 0, str(stdin), os.O_RDONLY, 0),
        (os.POSIX_SPAWN_OPEN, 1, os.devnull, os.O_WRONLY, 0),
    ]

    def run() -> None:
        _, status = os.waitpid(os.posix_spawn(words[0], words, trial.env, file_actions=files), 0)
        verify(status == 0, "the command has failed")

    return median_ms(run, trial.count(count))


def meter(servers: Sequence[Server], work: Callable[[], None]) -> tuple[float, float]:
    """Returns the processor time of all servers during some work, and its duration, in seconds."""
    began = time.monotonic()
    before = sum(server.processor_time() for server in servers)
    work()

    elapsed = time.monotonic() - began
    return sum(server.processor_time() for server in servers) - before, elapsed


async def calls_per_second(callers: int, seconds: float, call: Call) -> float:
    """Each caller repeats its call without a pause, and makes at least one."""

    async def repeat(caller: int) -> int:
        calls = 0
        while not calls or time.perf_counter() < began + seconds:
            await call(caller)
            calls += 1
        return calls

    began = time.perf_counter()
    calls = await asyncio.gather(*map(repeat, range(callers)))
    return sum(calls) / (time.perf_counter() - began)
