"""Reads, writes and swaps of values, in Roundelay and in etcd."""

import json
import os
import statistics
import sys
import time
from pathlib import Path

from .agents import Group
from .servers import Etcd, Roundelay
from .timing import command_ms
from .trial import Figures, Server, Trial, verify
from .workloads import ROOT

CALLERS = 64
FILLERS = 256
OBSERVERS = 60
WORK = ("set", "get", "swap")
#: The milliseconds for which the callers run, and those of the observers.
CALLING_MS = 2000
READING_MS = 3000
#: The commands of each kind at each server.
REPEATS = 10
VALUE = "x" * 100
#: Ten of the values that the probe fills in have this prefix.
PREFIX = "v/00005"


class RoundelayStore(Roundelay):
    NAME = "roundelay"

    def __init__(self, trial: Trial) -> None:
        super().__init__(trial)
        trial.setup.require_rust_client()

    def listing(self, server: Server) -> list[object]:
        return [self._trial.setup.program, "get", "--agent", server.address, f"{PREFIX}*"]

    def version(self, server: Server) -> object:
        return json.loads(self._trial.run(*self.get(server), "--output", "json"))["version"]

    def swap(self, server: Server, version: object) -> tuple[list[object], Path]:
        """Returns a command and its input."""
        return [*self.set(server, VALUE), "--if-version", version], Path(os.devnull)


class EtcdStore(Etcd):
    NAME = "etcd"

    def listing(self, server: Server) -> list[object]:
        return [self.client, "--endpoints", server.address, "get", "--prefix", "--keys-only", PREFIX]

    def version(self, server: Server) -> object:
        answer = json.loads(self._trial.run(*self.get(server), "--write-out", "json"))
        return answer["kvs"][0]["mod_revision"]

    def swap(self, server: Server, version: object) -> tuple[list[object], Path]:
        steps = self._trial.write("txn", f'mod("k") = "{version}"\n\nput k {VALUE}\n\n\n')
        return [self.client, "--endpoints", server.address, "txn"], steps


def costs(trial: Trial, kind: type[RoundelayStore | EtcdStore], count: int) -> Figures:
    """Uses all servers alike, so that no figure depends on which of them leads."""
    store = kind(trial)
    servers = store.start()
    addresses = [server.address for server in servers]

    # The value of the commands is the last one, because a group has at most 100,000.
    trial.run(trial.setup.probes, store.NAME, FILLERS, max(trial.count(count), 100) - 1, "fill", *addresses)
    trial.run(*store.set(servers[0], VALUE))
    verify(trial.run(*store.listing(servers[1])).count(PREFIX) == 10, "a listing is incomplete")
    trial.pause(2)

    times = [_commands_ms(trial, store, server) for server in servers]
    figures = {name: statistics.fmean(each[name] for each in times) for name in times[0]}

    trial.env["PYTHONPATH"] = f"{trial.setup.client}:{ROOT}"
    programs = {"python": [sys.executable, "-m", "bench.callers"], "rust": [str(trial.setup.probes)]}
    for language, program in programs.items():
        for work in WORK:
            command = [*program, store.NAME, CALLERS, trial.count(CALLING_MS), work, *addresses]
            figures[f"{language}_{work}"] = trial.figures(*command)["rate"]
    return figures


def local_read(trial: Trial) -> Figures:
    program = trial.setup.program
    Group(trial, 3)
    trial.run(program, "set", "k", VALUE)

    command = [program, "get", "k", "--local"]
    verify(VALUE in trial.run(*command), "the value is missing")
    return {"ms": command_ms(trial, *command)}


def observers(trial: Trial) -> Figures:
    """Times a lock while each observer reads. Local reads only compete with it for the processors."""
    trial.setup.require_rust_client()
    program = trial.setup.program
    count = max(trial.count(OBSERVERS), 2)
    milliseconds = trial.count(READING_MS)

    group = Group(trial, 3)
    group.add(count, "--observer")
    addresses = [agent.address for agent in group.agents[3:]]
    trial.run(trial.setup.probes, "roundelay", count, count, "fill", *addresses)
    trial.pause(3)

    def lock_times() -> list[float]:
        end = time.monotonic() + milliseconds / 1e3
        times: list[float] = []
        while not times or time.monotonic() < end:
            times.append(command_ms(trial, program, "lock", "x", "--", "true", count=1))
        return times

    def beside(work: str) -> tuple[list[float], float]:
        readers = trial.start(trial.setup.probes, "roundelay", count, milliseconds, work, *addresses)
        times = lock_times()
        readers.finish()
        return times, json.loads(readers.output())["rate"]

    view = _view(trial)
    idle = lock_times()
    local, _ = beside("get-local")
    current, rate = beside("get")
    verify(_view(trial) == view, "the view has changed, so a member has missed heartbeats")

    return {
        "idle": statistics.median(idle),
        "local": statistics.median(local),
        "current": statistics.median(current),
        "worst": max(current),
        "rate": rate,
    }


def _commands_ms(trial: Trial, store: RoundelayStore | EtcdStore, server: Server) -> Figures:
    def swap_ms() -> float:
        version = store.version(server)
        command, stdin = store.swap(server, version)
        milliseconds = command_ms(trial, *command, count=1, stdin=stdin)

        # `etcdctl txn` also succeeds after a conflict.
        verify(store.version(server) != version, "a swap has had no effect")
        return milliseconds

    return {
        "set": command_ms(trial, *store.set(server, VALUE), count=REPEATS),
        "get": command_ms(trial, *store.get(server), count=REPEATS),
        "swap": statistics.median(swap_ms() for _ in range(trial.count(REPEATS))),
        "list": command_ms(trial, *store.listing(server), count=REPEATS),
    }


def _view(trial: Trial) -> object:
    return json.loads(trial.run(trial.setup.program, "status", "--output", "json"))["view"]
