"""The times of commands on a healthy machine, while another server is starved of processor time."""

import statistics
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import NamedTuple

from .agents import Group
from .servers import Etcd, Roundelay, Service
from .timing import command_ms
from .trial import Figures, Process, Server, Trial


class Quota(NamedTuple):
    """The share of time in which a server stands still. All times are seconds."""

    stopped: float
    cycle: float
    #: The duration of the stalls before the measurement.
    lead_time: float


#: These stalls cost a member its vote.
STARVED = Quota(stopped=1.8, cycle=2, lead_time=30)
#: These cost neither a member its vote, nor a leader of etcd its role.
SHORT_STALLS = Quota(stopped=0.4, cycle=0.5, lead_time=10)
POSITIONS = ["first", "second", "third"]
SAMPLES = 10

Commands = dict[str, list[object]]


def roundelay(trial: Trial) -> Figures:
    """Has three members, and an observer that can take the place of one."""
    program = trial.setup.program
    group = Group(trial, 3)
    trial.run(program, "resize", 3)
    group.add(1)

    _, healthy, starved, spare = group.agents
    spare.process.wait_until(lambda: "can be promoted" in trial.run(program, "members"))
    return measure(trial, starved.process, _roundelay_commands(trial, healthy))


def etcd(trial: Trial) -> Figures:
    """Starves a follower."""
    service = Etcd(trial)
    _, healthy, starved = service.start()
    return measure(trial, starved.process, _etcd_commands(service, healthy))


def roundelay_stalls(trial: Trial) -> Figures:
    return _stall_each(trial, Roundelay(trial), lambda server: _roundelay_commands(trial, server))


def etcd_stalls(trial: Trial) -> Figures:
    """The first server is the leader."""
    service = Etcd(trial)
    return _stall_each(trial, service, lambda server: _etcd_commands(service, server))


def measure(trial: Trial, server: Process, commands: Commands, quota: Quota = STARVED) -> Figures:
    """Times each command before and during the starvation of a server."""
    for command in commands.values():
        trial.run(*command)
    figures = {name: _over_cycle_ms(trial, command, quota) for name, command in commands.items()}

    with _starving(trial, server, quota):
        trial.pause(quota.lead_time)
        for name, command in commands.items():
            figures[f"{name}_starved"] = _over_cycle_ms(trial, command, quota)

    # The others would not have to wait for a server that has ended.
    server.check_running()
    return figures


def _stall_each(trial: Trial, service: Service, commands_at: Callable[[Server], Commands]) -> Figures:
    """Lets the servers stall one after the other, and times the commands at the next one."""
    servers = service.start()

    figures: Figures = {}
    for index, position in enumerate(POSITIONS):
        healthy = servers[(index + 1) % len(servers)]
        commands = commands_at(healthy) | {"set": service.set(healthy, "text"), "get": service.get(healthy)}

        measured = measure(trial, servers[index].process, commands, SHORT_STALLS)
        figures |= {f"{position}_{name}": ms for name, ms in measured.items()}
    return figures


def _roundelay_commands(trial: Trial, server: Server) -> Commands:
    program = trial.setup.program
    agent = ["--agent", server.address]

    job: list[object] = [program, "lock", *agent, "report", "--every", "1h", "--now", "--quiet", "--", "true"]
    return {"job": job, "send": [program, "send", *agent, "text"]}


def _etcd_commands(service: Etcd, server: Server) -> Commands:
    """etcd has no jobs or messages, so a lock and a write stand for them."""
    return {"job": service.lock(server, "report", "true"), "send": service.set(server, "text")}


@contextmanager
def _starving(trial: Trial, server: Process, quota: Quota) -> Iterator[None]:
    is_over = threading.Event()

    def starve() -> None:
        while not is_over.is_set():
            server.freeze()
            is_over.wait(quota.stopped * trial.setup.scale)
            server.resume()
            is_over.wait((quota.cycle - quota.stopped) * trial.setup.scale)

    thread = threading.Thread(target=starve)
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()


def _over_cycle_ms(trial: Trial, command: list[object], quota: Quota) -> float:
    """Returns the median of commands that start evenly over the cycle.

    In a plain loop, most of them would fall into the short time in which the server runs.
    """
    cycle = quota.cycle * trial.setup.scale
    count = trial.count(SAMPLES)
    began = time.monotonic()

    times = []
    for number in range(count):
        time.sleep((began + cycle * (number + 0.5) / count - time.monotonic()) % cycle)
        times.append(command_ms(trial, *command, count=1))
    return statistics.median(times)
