"""The times of commands on a healthy machine, while another server is starved of processor time."""

import statistics
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager

from .agents import Group
from .servers import Etcd
from .timing import command_ms
from .trial import Figures, Process, Trial

#: The starved server is stopped for this many seconds of each cycle.
STOPPED = 1.8
CYCLE = 2
#: The seconds of starvation before the measurement.
LEAD_TIME = 30
SAMPLES = 10


def roundelay(trial: Trial) -> Figures:
    """Has three members, and an observer that can take the place of one."""
    program = trial.setup.program
    group = Group(trial, 3)
    trial.run(program, "resize", 3)
    group.add(1)

    _, healthy, starved, spare = group.agents
    spare.process.wait_until(lambda: "can be promoted" in trial.run(program, "members"))

    agent = ["--agent", healthy.address]
    job = [program, "lock", *agent, "report", "--every", "1h", "--now", "--quiet", "--", "true"]
    return measure(trial, starved.process, {"job": job, "send": [program, "send", *agent, "text"]})


def etcd(trial: Trial) -> Figures:
    """Starves a follower. etcd has no jobs or messages, so a lock and a write stand for them."""
    service = Etcd(trial)
    _, healthy, starved = service.start()

    commands = {"job": service.lock(healthy, "report", "true"), "send": service.set(healthy, "text")}
    return measure(trial, starved.process, commands)


def measure(trial: Trial, server: Process, commands: dict[str, list[object]]) -> Figures:
    """Times each command before and during the starvation of a server."""
    for command in commands.values():
        trial.run(*command)
    figures = {name: _over_cycle_ms(trial, command) for name, command in commands.items()}

    with _starving(trial, server):
        trial.pause(LEAD_TIME)
        figures |= {f"{name}_starved": _over_cycle_ms(trial, command) for name, command in commands.items()}

    # The others would not have to wait for a server that has ended.
    server.check_running()
    return figures


@contextmanager
def _starving(trial: Trial, server: Process) -> Iterator[None]:
    is_over = threading.Event()

    def starve() -> None:
        while not is_over.is_set():
            server.freeze()
            is_over.wait(STOPPED * trial.setup.scale)
            server.resume()
            is_over.wait((CYCLE - STOPPED) * trial.setup.scale)

    thread = threading.Thread(target=starve)
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()


def _over_cycle_ms(trial: Trial, command: list[object]) -> float:
    """Returns the median of commands that start evenly over the cycle.

    In a plain loop, most of them would fall into the short time in which the server runs.
    """
    cycle = CYCLE * trial.setup.scale
    count = trial.count(SAMPLES)
    began = time.monotonic()

    times = []
    for number in range(count):
        time.sleep((began + cycle * (number + 0.5) / count - time.monotonic()) % cycle)
        times.append(command_ms(trial, *command, count=1))
    return statistics.median(times)
