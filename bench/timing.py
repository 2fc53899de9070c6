"""The time of short operations, and the processor time of servers."""

import os
import statistics
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from .trial import Server, Trial, verify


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
