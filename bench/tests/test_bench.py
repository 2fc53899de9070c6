"""Runs the benchmarks at tiny sizes. No test depends on a measured figure."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from bench import catalog, rounds
from bench.table import BEGIN, END, Table
from bench.trial import Figures, Setup, Trial, installed
from processes import PROGRAM, ROOT

PROBES = Path(os.environ.get("PROBES", ROOT / "target/debug/examples/probes")).resolve()
SETUP = Setup(PROGRAM, ROOT / "python/src", PROBES, 1)
#: `make fleet` runs the command of the first one. The others differ from a tested one only in their sizes.
LEFT_OUT = {
    "turnover",
    "order-5",
    "order-single",
    "sender-33",
    "lock-5",
    "subscribers-100",
    "jobs-10",
    "values-small",
}


def bench(home: Path, *arguments: str | Path) -> subprocess.CompletedProcess[str]:
    """Runs the driver without Redis and corosync, so that all machines test the same."""
    for tool in ("flock", "true"):
        shutil.copy(installed(tool), home)

    flags = [f"--program={PROGRAM}", f"--probes={PROBES}", f"--results={home}/results.json"]
    command = [sys.executable, "-m", "bench", *flags, "--scale=0.002", "--rounds=1", *arguments]
    env = os.environ | {"PATH": str(home), "PYTHONPATH": str(SETUP.client)}
    return subprocess.run(command, cwd=ROOT, env=env, capture_output=True, text=True)


@pytest.mark.parametrize("name", [name for name in catalog.ALL if name not in LEFT_OUT])
def test_each_row_gets_a_figure(name: str, tmp_path: Path) -> None:
    # A stall of the machine can use up the measured time of `roundelay bench lock`.
    for _ in range(10):
        done = bench(tmp_path, name)
        if "measure for longer" not in done.stderr:
            break

    assert done.returncode == 0, done.stderr
    for row in catalog.ALL[name].rows:
        assert re.search(rf"{re.escape(row.text)} \| -?[\d.,]+ {row.unit}", done.stdout)


def test_failure_of_the_earlier_release_keeps_the_other_figures(tmp_path: Path) -> None:
    broken = tmp_path / "broken"
    broken.write_text('#!/bin/sh\necho roundelay 0.0.1; [ "$1" = --version ]')
    broken.chmod(0o755)

    done = bench(tmp_path, "order-3", "order-single", "--earlier", broken, SETUP.client)
    assert done.returncode == 1
    assert done.stdout.count("the mesh | failed |") == 2, done.stderr


def test_systems_alternate_and_leave_no_process() -> None:
    turns = []
    processes = []

    def measure(trial: Trial) -> Figures:
        turns.append("own")
        processes.append(trial.start("sleep", 600).pid)
        return {"s": 1}

    peers = {"peer": lambda _: turns.append("peer") or 2, "absent": lambda _: installed("no such tool")}
    result = rounds.run(catalog.Benchmark(measure, [catalog.Row("s", "", "s")], peers), 3, SETUP, None)

    assert turns == ["own", "peer", "peer", "own", "own", "peer"]
    assert (list(result.rounds), result.failed) == ([rounds.CURRENT, "peer"], [])
    assert not any(Path(f"/proc/{pid}").exists() for pid in processes)


def test_runs_on_one_machine_are_merged_into_the_page(tmp_path: Path) -> None:
    def table(machine: str) -> Table:
        return Table(tmp_path / "results.json", machine, {rounds.CURRENT: "1.0"})

    figures = {rounds.CURRENT: [{"s": 1}, {"s": 2}, {"s": 9}], "peer": [{"s": 4}, {"s": 1}, {"s": 3}]}
    table("a laptop").add("send", rounds.Result("Monday", figures))
    table("a laptop").add("publish", rounds.Result("Monday", figures))
    table("a server").add("idle", rounds.Result("Tuesday"))

    page = Path(shutil.copy(ROOT / "docs/performance.md", tmp_path))
    above, _, below = re.split(f"{BEGIN}|{END}", page.read_text())
    table("a laptop").write_into(page)
    written = page.read_text().removeprefix(above + BEGIN).removesuffix(END + below)

    assert written.startswith("\nMeasured on Monday on a laptop.")
    assert re.findall(r"(?m)^\| `(\w+)`", written) == ["send", "publish"]
    assert re.search(r"\| 2.00 s \(1.00.9.00\)<br>2.00 . peer \(0.25.3.00\) \| 3 \|\n\n$", written)
