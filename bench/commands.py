"""The measurements that are the same for Roundelay, etcd and Consul."""

import random
import time

from .servers import Service
from .timing import command_ms, meter
from .trial import Figures, Process, Server, Trial, installed, verify

REPEATS = 20
CONTENDED_REPEATS = 10
#: Runs its further arguments `$0` times.
REPEAT = 'n=$0; while [ "$n" -gt 0 ]; do "$@"; n=$((n - 1)); done'
#: Runs its arguments until they succeed. A waiting command of a peer can fail during an election.
RETRY = 'until "$@"; do sleep 0.1; done'
HOLD = ("sh", "-c", "echo held; exec sleep 300")
VALUE = "the value"


def costs(trial: Trial, kind: type[Service]) -> Figures:
    """Measures much at once, because some servers take seconds to start."""
    service = kind(trial)

    began = time.perf_counter()
    servers = service.start()
    for server in servers:
        trial.run(*service.lock(server, "x", "true"))
    start_s = time.perf_counter() - began

    trial.pause(2)
    used, elapsed = meter(servers, lambda: trial.pause(3))
    megabytes = max(server.megabytes("VmRSS") for server in servers)

    figures = {
        "start_s": start_s,
        "ms_per_s": 1e3 * used / elapsed,
        "mb": megabytes,
        "lock": command_ms(trial, *service.lock(servers[1], "x", "true"), count=REPEATS),
        "set": command_ms(trial, *service.set(servers[1], VALUE), count=REPEATS),
        "contended": _contended_ms(trial, service, servers),
        "get": command_ms(trial, *service.get(servers[2]), count=REPEATS),
    }
    verify(VALUE in trial.run(*service.get(servers[2])), "another server lacks the value")
    return figures


def failover(trial: Trial, kind: type[Service]) -> Figures:
    """Freezes the holder of a lock and its server. As in a power loss, they close no connection.

    Short timers are only worth having if they spare healthy holders, so another server has one.
    """
    service = kind(trial)
    servers = service.start()
    lost = servers.pop(trial.draw.turn % len(servers))
    healthy, waiting = random.sample(servers, 2)

    holder, waiter = _compete(trial, service, "x", lost, waiting)
    bystander, rival = _compete(trial, service, "y", healthy, waiting)
    trial.pause(3 + trial.draw.phase * service.CYCLE)

    holder.check_running()
    bystander.check_running()
    verify(not _has_held(waiter) and not _has_held(rival), "two commands have had a lock at once")
    lost.process.freeze()
    holder.freeze()

    began = time.perf_counter()
    waiter.wait_until(lambda: _has_held(waiter))
    seconds = time.perf_counter() - began

    # If the other lock expires, it does so at about the same time.
    trial.pause(1)
    return {"s": seconds, "displaced": 100 * _has_held(rival)}


def _compete(
    trial: Trial, service: Service, name: str, first: Server, second: Server
) -> tuple[Process, Process]:
    """Returns a command that holds a lock, and one that waits for it."""
    holder = trial.start(*service.lock(first, name, *HOLD))
    holder.wait_until(lambda: _has_held(holder))
    return holder, trial.start("sh", "-c", RETRY, "sh", *service.lock(second, name, *HOLD))


def _has_held(command: Process) -> bool:
    return "held" in command.output()


def _contended_ms(trial: Trial, service: Service, servers: list[Server]) -> float:
    count = trial.count(CONTENDED_REPEATS)
    repeat = [installed("sh"), "-ec", REPEAT, count]

    began = time.perf_counter()
    loops = [trial.start(*repeat, *service.lock(server, "x", "true")) for server in servers]
    for loop in loops:
        loop.finish()
    return 1e3 * (time.perf_counter() - began) / (count * len(servers))
