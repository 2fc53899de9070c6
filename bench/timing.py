"""The time of short operations."""

import os
import statistics
import time
from collections.abc import Callable

from .trial import Trial, verify


def median_ms(operation: Callable[[], object], count: int) -> float:
    """Repeats an operation without a pause, after a warm-up."""
    times = []
    for _ in range(count + count // 10):
        began = time.perf_counter()
        operation()
        times.append(time.perf_counter() - began)
    return 1e3 * statistics.median(times[-count:])


def command_ms(trial: Trial, *command: object) -> float:
    """Times a command from its start to its exit. `subprocess` would add too much of its own."""
    words = [str(word) for word in command]
    silence = [(os.POSIX_SPAWN_OPEN, 1, os.devnull, os.O_WRONLY, 0)]

    def run() -> None:
        _, status = os.waitpid(os.posix_spawn(words[0], words, trial.env, file_actions=silence), 0)
        verify(status == 0, "the command has failed")

    return median_ms(run, trial.count(60))
