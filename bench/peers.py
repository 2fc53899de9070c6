"""The measurements of the bare probes, Redis and flock."""

import time

from .timing import command_ms
from .trial import Trial, installed, verify
from .workloads import LINES, python


def mesh(trial: Trial, nodes: int, count: int, window: int) -> float:
    return trial.figures(trial.setup.probes, "mesh", nodes, trial.count(count), window)["rate"]


def ring(trial: Trial, nodes: int) -> float:
    return trial.figures(trial.setup.probes, "ring", nodes, trial.count(30_000 // nodes))["rate"]


def flock(trial: Trial) -> float:
    return command_ms(trial, installed("flock"), trial.home / "f", "true")


def empty_calls(trial: Trial) -> float:
    return python(trial, "empty_calls")["ms"]


def redis_lock(trial: Trial, nodes: int) -> float:
    address = f"127.0.0.1:{_start_redis(trial)}"
    return trial.figures(trial.setup.probes, "redis", nodes, trial.count(12_000 // nodes), address)["rate"]


def redis_pipe(trial: Trial) -> float:
    client = [installed("redis-cli"), "-p", _start_redis(trial)]
    count = trial.count(LINES)
    lines = trial.write("lines", "".join(f"XADD s * m line{number}\n" for number in range(count)))

    began = time.perf_counter()
    trial.run(*client, "--pipe", stdin=lines)
    seconds = time.perf_counter() - began

    verify(int(trial.run(*client, "XLEN", "s")) == count, "a line is missing")
    return seconds


def _start_redis(trial: Trial) -> int:
    """Starts a server that stores nothing on disk, and returns its port."""
    port = trial.reserve_port()
    flags = ["--bind", "127.0.0.1", "--port", port, "--dir", trial.home, "--save", ""]

    server = trial.start(trial.peer("redis-server"), *flags)
    server.wait_until(lambda: "Ready to accept connections" in server.output())
    return port
