"""Runs the benchmarks at tiny sizes. No test depends on a measured figure."""

import os
import re
import select
import shutil
import subprocess
import sys
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from bench import catalog, commands, rounds
from bench.servers import Roundelay
from bench.table import BEGIN, END, Tables
from bench.trial import Failure, Figures, Server, Setup, Trial, installed
from processes import PROGRAM, ROOT, require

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
TOOLS = {
    "etcd": ("etcd", "etcdctl"),
    "Consul": ("consul",),
    "NATS": ("nats-server",),
    "JetStream": ("nats-server",),
}
#: The failover of Consul takes half a minute at any size, and has no code of its own.
PEERS = {
    "failover": ["etcd"],
    "servers": ["etcd", "Consul"],
    "send": ["JetStream"],
    "send-durable": ["JetStream"],
    "publish": ["NATS"],
}


def bench(home: Path, *arguments: str | Path, tools: Iterable[str] = ()) -> subprocess.CompletedProcess[str]:
    """Runs the driver with no peers but the given tools, so that all machines test the same."""
    for tool in ("flock", "sh", "sleep", "true", *tools):
        if not (home / tool).exists():
            (home / tool).symlink_to(installed(tool))

    flags = [f"--program={PROGRAM}", f"--probes={PROBES}", f"--results={home}/results.json"]
    command = [sys.executable, "-m", "bench", *flags, "--scale=0.002", "--rounds=1", *arguments]
    env = os.environ | {"PATH": str(home), "PYTHONPATH": str(SETUP.client)}
    return subprocess.run(command, cwd=ROOT, env=env, capture_output=True, text=True)


@pytest.mark.parametrize("name", [name for name in catalog.ALL if name not in {*LEFT_OUT, *PEERS}])
def test_each_row_gets_a_figure(name: str, tmp_path: Path) -> None:
    # A stall of the machine can use up the measured time of `roundelay bench lock`.
    for _ in range(10):
        done = bench(tmp_path, name)
        if "measure for longer" not in done.stderr:
            break

    assert done.returncode == 0, done.stderr
    for row in catalog.ALL[name].rows:
        assert re.search(rf"{re.escape(row.text)} \| -?[\d.,]+ {row.unit}", done.stdout)


def test_each_row_is_compared_with_its_peers(tmp_path: Path) -> None:
    require(*(tool for tools in TOOLS.values() for tool in tools))

    def compare(name: str) -> None:
        home = tmp_path / name
        home.mkdir()
        done = bench(home, name, tools=[tool for peer in PEERS[name] for tool in TOOLS[peer]])

        assert done.returncode == 0, done.stderr
        for row in catalog.ALL[name].rows:
            figure = rf"[\d.,]+ {row.unit}"
            peers = "<br>".join(rf"{peer} [\d.]+: {figure}" for peer in PEERS[name])
            assert re.search(rf"{re.escape(row.text)} \| {figure}.* \| {peers} \|", done.stdout)

    # They mostly wait for elections and for locks to expire.
    with ThreadPoolExecutor(3) as pool:
        list(pool.map(compare, PEERS))


def test_lock_that_excludes_nobody_gets_no_failover_time(monkeypatch: pytest.MonkeyPatch) -> None:
    class Broken(Roundelay):
        def lock(self, server: Server, *command: object) -> list[object]:
            return list(command)

    with Trial(SETUP) as trial:
        monkeypatch.setattr(trial, "pause", lambda _: trial._processes[-1].finish())
        with pytest.raises(Failure, match="at once"):
            commands.failover(trial, Broken)


def test_frozen_child_in_another_process_group_ends_with_the_trial() -> None:
    with Trial(SETUP) as trial:
        parent = trial.start("sh", "-c", "setsid sh -c 'echo $$; exec sleep 600' & wait")
        parent.wait_until(parent.output)
        child = int(parent.output())
        exit_of_child = os.pidfd_open(child)

        parent.freeze()
        parent.wait_until(lambda: "(stopped)" in Path(f"/proc/{child}/status").read_text())

    assert select.select([exit_of_child], [], [], 60)[0]
    os.close(exit_of_child)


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
    def table(machine: str) -> Tables:
        return Tables(tmp_path / "results.json", machine, {rounds.CURRENT: "1.0"})

    figures = {rounds.CURRENT: [{"s": 1}, {"s": 2}, {"s": 9}], "peer": [{"s": 4}, {"s": 1}, {"s": 3}]}
    table("a laptop").add("send", rounds.Result("Monday", figures))
    table("a laptop").add("gossip", rounds.Result("Monday"))
    table("a server").add("stored", rounds.Result("Tuesday"))
    last_run = table("a laptop")
    last_run.add("publish", rounds.Result("Monday", figures, versions={"peer": "2.1"}))

    page = Path(shutil.copy(ROOT / "docs/performance.md", tmp_path))
    begin = BEGIN.format("comparison")
    end = END.format("comparison")
    above, _, below = re.split(f"{begin}|{end}", page.read_text())
    last_run.write_into(page)
    written = page.read_text().removeprefix(above + begin).removesuffix(end + below)

    assert written.startswith("\nMeasured on Monday on a laptop.")
    assert re.findall(r"(?m)^\| `(\w+)`", written) == ["send", "publish"]
    assert re.search(r"\| 2.00 s \(1.00.9.00\)<br>2.00 . peer \(0.25.3.00\) \|", written)
    assert re.search(r"\| peer 2.1: 3.00 s \(1.00.4.00\) \| 3 \|\n\n$", written)
