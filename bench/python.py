"""Starts the servers for the programs of `programs.py`."""

import sys
from importlib.util import find_spec

from . import nats
from .agents import Group
from .servers import Etcd
from .trial import Figures, Missing, Trial
from .workloads import ROOT

#: The milliseconds for which a caller in Rust runs.
CALLING_MS = 1500


def roundelay(trial: Trial, program: str) -> Figures:
    return _run(trial, program, [agent.address for agent in Group(trial, 3).agents])


def etcd(trial: Trial) -> Figures:
    _require("etcd_client")
    return _run(trial, "etcd_values", [server.address for server in Etcd(trial).start()])


def jetstream(trial: Trial) -> Figures:
    _require("nats")
    return _run(trial, "nats_messages", [f"127.0.0.1:{port}" for port in nats.start_stream(trial, "file")])


def rust(trial: Trial) -> Figures:
    """Returns the rates of one caller in Rust, for both APIs of Python."""
    address = Group(trial, 3).agents[0].address
    trial.run(trial.setup.probes, "roundelay", 1, 1, "fill", address)

    figures = {}
    for work in ("set", "get"):
        measured = trial.figures(trial.setup.probes, "roundelay", 1, trial.count(CALLING_MS), work, address)
        figures[work] = figures[f"aio_{work}"] = measured["rate"]
    return figures


def _run(trial: Trial, program: str, addresses: list[str]) -> Figures:
    trial.env["PYTHONPATH"] = f"{trial.setup.client}:{ROOT}"
    return trial.figures(sys.executable, "-m", "bench.programs", program, trial.setup.scale, *addresses)


def _require(package: str) -> None:
    if not find_spec(package):
        raise Missing(f"Python lacks {package}; install bench/requirements.txt")
