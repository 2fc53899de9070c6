"""The measurements that are the same for Roundelay, etcd and Consul."""

import time

from .servers import Service
from .timing import command_ms, meter
from .trial import Figures, Server, Trial, installed, verify

REPEATS = 20
CONTENDED_REPEATS = 10
#: Runs its further arguments `$0` times.
REPEAT = 'n=$0; while [ "$n" -gt 0 ]; do "$@"; n=$((n - 1)); done'
VALUE = "the value"


def costs(trial: Trial, kind: type[Service]) -> Figures:
    """Measures much at once, because some servers take seconds to start."""
    service = kind(trial)

    began = time.perf_counter()
    servers = service.start()
    for server in servers:
        trial.run(*service.lock(server, "true"))
    start_s = time.perf_counter() - began

    trial.pause(2)
    used, elapsed = meter(servers, lambda: trial.pause(3))
    megabytes = max(server.megabytes("VmRSS") for server in servers)

    figures = {
        "start_s": start_s,
        "ms_per_s": 1e3 * used / elapsed,
        "mb": megabytes,
        "lock": command_ms(trial, *service.lock(servers[1], "true"), count=REPEATS),
        "set": command_ms(trial, *service.set(servers[1], VALUE), count=REPEATS),
        "contended": _contended_ms(trial, service, servers),
        "get": command_ms(trial, *service.get(servers[2]), count=REPEATS),
    }
    verify(VALUE in trial.run(*service.get(servers[2])), "another server lacks the value")
    return figures


def failover(trial: Trial, kind: type[Service]) -> Figures:
    """Freezes the holder of a lock and its server. As in a power loss, they close no connection."""
    service = kind(trial)
    _, survivor, lost = service.start()

    holder = trial.start(*service.lock(lost, "sh", "-c", "echo held; exec sleep 300"))
    holder.wait_until(lambda: "held" in holder.output())
    waiter = trial.start(*service.lock(survivor, "sh", "-c", "echo held"))
    trial.pause(3)

    holder.check_running()
    verify("held" not in waiter.output(), "two commands have had the lock at once")
    lost.process.freeze()
    holder.freeze()

    began = time.perf_counter()
    waiter.finish()
    seconds = time.perf_counter() - began

    verify("held" in waiter.output(), "the waiting command has not run")
    return {"s": seconds}


def _contended_ms(trial: Trial, service: Service, servers: list[Server]) -> float:
    count = trial.count(CONTENDED_REPEATS)
    repeat = [installed("sh"), "-ec", REPEAT, count]

    began = time.perf_counter()
    loops = [trial.start(*repeat, *service.lock(server, "true")) for server in servers]
    for loop in loops:
        loop.finish()
    return 1e3 * (time.perf_counter() - began) / (count * len(servers))
