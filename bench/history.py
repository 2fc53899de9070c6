"""The replay of a long history of ordered messages, and the cost of that history for an agent."""

import hashlib
import time
from collections.abc import Iterator

from .agents import Group
from .trial import Failure, Figures, Missing, Trial, installed, verify

LINE_BYTES = 100
#: A history is written and checked in parts of this many lines.
PART = 5000


def parts(count: int) -> Iterator[list[bytes]]:
    for first in range(0, count, PART):
        yield [b"%0*d" % (LINE_BYTES, number) for number in range(first, min(first + PART, count))]


def replay(trial: Trial, lines: int) -> Figures:
    """Restarts one of three agents, and reads all lines there."""
    program = trial.setup.program
    count = trial.count(lines)
    try:
        trial.run(program, "agent", "--history-size", "0", "--help")
    except Failure:
        raise Missing("it keeps only the last 10,000 ordered messages") from None

    expected = hashlib.sha256()
    with (trial.home / "lines").open("wb") as file:
        for part in parts(count):
            file.write(b"\n".join(part) + b"\n")
            expected.update(b"".join(part))

    group = Group(trial, 3)
    trial.start(program, "send", stdin=trial.home / "lines").finish()
    trial.pause(2)
    busy_mb = group.megabytes()

    read = [program, "deliveries", "--from", 1, "--raw", "--agent", group.agents[-1].address]
    began = time.perf_counter()
    agent = group.restart_last()
    verify(int(trial.run(*read, "--count", 1, "--timeout", "1m")) == 0, "the first line is gone")
    start_s = time.perf_counter() - began
    agent.process.wait_until(lambda: agent.grants_lock(group.client))

    output = trial.home / "output"
    began = time.perf_counter()
    trial.run(installed("sh"), "-c", 'exec "$@" >"$0"', output, *read, "--count", count)
    seconds = time.perf_counter() - began

    with output.open("rb") as file:
        digest = hashlib.file_digest(file, "sha256").digest()
    verify(digest == expected.digest(), "a line is missing, repeated or out of order")
    return {"rate": count / seconds, "start_s": start_s, "busy_mb": busy_mb, "mb": agent.megabytes("VmHWM")}
