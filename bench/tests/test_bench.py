"""Runs the benchmarks at tiny sizes. No test depends on a measured figure."""

import os
import re
import select
import shutil
import subprocess
import sys
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path
from xml.etree import ElementTree

import pytest

from bench import catalog, commands, plot, rounds, starved, table
from bench.results import Results
from bench.servers import Roundelay
from bench.trial import Draw, Failure, Figures, Server, Setup, Trial, installed
from processes import PROGRAM, RELEASE, ROOT, released_program, require, unpack

PROBES = Path(os.environ.get("PROBES", ROOT / "target/debug/examples/probes")).resolve()
SETUP = Setup(PROGRAM, ROOT / "python/src", PROBES, 1)
DRAW = Draw(turn=0, phase=0)
#: `make fleet` runs the command of the first one. The others differ from a tested one only in sizes or times.
LEFT_OUT = {
    "turnover",
    "failover-fast",
    "order-5",
    "order-single",
    "sender-33",
    "lock-5",
    "subscribers-100",
    "jobs-10",
    "sockets-0",
    "values-small",
    "store-100000",
    "replay-1gib",
    "history-1gib",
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
    "starved": ["etcd"],
    "stalls": ["etcd"],
    "store-100": ["etcd"],
    "replay-100mib": ["JetStream"],
    "send": ["JetStream"],
    "send-durable": ["JetStream"],
    "publish": ["NATS"],
    "publish-python": ["NATS"],
    "publish-rust": ["NATS"],
    "publish-single-rust": ["NATS"],
    "python-values": ["etcd"],
    "python-messages": ["NATS"],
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


class Pretended(Roundelay):
    """Has idle processes as servers. A waiting command runs when the server of the first holder is frozen."""

    def start(self) -> list[Server]:
        self._holders: dict[str, Server] = {}
        return [Server(f"m{index}", self._trial.start("sleep", 600)) for index in range(3)]

    def lock(self, server: Server, name: str, *command: object) -> list[object]:
        if self._holders.setdefault(name, server) is server:
            self._trial.write(name, server.address)
            return list(command)

        status = f"/proc/{self._holders[name].process.pid}/status"
        return ["sh", "-c", 'grep -q stopped "$0" && exec "$@"', status, *command]


@pytest.mark.parametrize(("turn", "lost"), [(0, "m0"), (1, "m1"), (5, "m2")])
def test_failover_freezes_the_drawn_server_at_the_drawn_moment(
    turn: int, lost: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    pauses: list[float] = []
    with Trial(SETUP, Draw(turn, phase=0.4)) as trial:
        monkeypatch.setattr(trial, "pause", pauses.append)
        figures = commands.failover(trial, Pretended)

        assert (trial.home / "x").read_text() == lost
    assert (pauses[0], figures["displaced"]) == (3.5, 0)


def test_failover_counts_a_healthy_holder_that_is_displaced(monkeypatch: pytest.MonkeyPatch) -> None:
    class Displacing(Pretended):
        def lock(self, server: Server, name: str, *command: object) -> list[object]:
            if name in self._holders:
                self._holders[name] = self._holders["x"]
            return super().lock(server, name, *command)

    with Trial(SETUP, DRAW) as trial:
        pauses = iter([lambda: None, lambda: wait_for_last_output(trial)])
        monkeypatch.setattr(trial, "pause", lambda _: next(pauses)())
        assert commands.failover(trial, Displacing)["displaced"] == 100


def test_lock_that_excludes_nobody_gets_no_failover_time(monkeypatch: pytest.MonkeyPatch) -> None:
    class Broken(Pretended):
        def lock(self, server: Server, name: str, *command: object) -> list[object]:
            return list(command)

    with Trial(SETUP, DRAW) as trial:
        monkeypatch.setattr(trial, "pause", lambda _: wait_for_last_output(trial))
        with pytest.raises(Failure, match="at once"):
            commands.failover(trial, Broken)


def wait_for_last_output(trial: Trial) -> None:
    last = trial._processes[-1]
    last.wait_until(last.output)


def test_server_is_starved_only_for_the_second_figure(monkeypatch: pytest.MonkeyPatch) -> None:
    def is_stopped() -> bool:
        return "(stopped)" in Path(f"/proc/{server.pid}/status").read_text()

    def await_cycle(seconds: float) -> None:
        pauses.append(seconds)
        server.wait_until(is_stopped)
        server.wait_until(lambda: not is_stopped())
        server.wait_until(is_stopped)

    with Trial(replace(SETUP, scale=0.05), DRAW) as trial:
        server = trial.start("sleep", 600)
        pauses: list[float] = []
        monkeypatch.setattr(trial, "pause", await_cycle)
        monkeypatch.setattr(starved, "command_ms", lambda *_, count: sum(pauses))
        quota = starved.STARVED._replace(stopped=1)

        assert starved.measure(trial, server, {"job": ["true"]}, quota) == {"job": 0, "job_starved": 30}
        assert not is_stopped()


def test_frozen_child_in_another_process_group_ends_with_the_trial() -> None:
    with Trial(SETUP, DRAW) as trial:
        parent = trial.start("sh", "-c", "setsid sh -c 'echo $$; exec sleep 600' & wait")
        parent.wait_until(parent.output)
        child = int(parent.output())
        exit_of_child = os.pidfd_open(child)

        parent.freeze()
        parent.wait_until(lambda: "(stopped)" in Path(f"/proc/{child}/status").read_text())

    assert select.select([exit_of_child], [], [], 60)[0]
    os.close(exit_of_child)


def test_earlier_release_is_measured_with_its_own_client(tmp_path: Path) -> None:
    client = unpack(RELEASE, "python", tmp_path / "python") / "src"

    done = bench(tmp_path, "values-large", "--earlier", released_program(RELEASE), client)
    assert done.returncode == 0, done.stderr
    for row in catalog.ALL["values-large"].rows:
        figure = rf"[\d.,]+ {row.unit}[^|]*"
        assert re.search(rf"{re.escape(row.text)} \| {figure}\| {figure}\|", done.stdout)


def test_each_table_has_its_place_in_a_page() -> None:
    pages = (ROOT / "docs/performance.md").read_text() + (ROOT / "bench/README.md").read_text()
    assert [title for title in catalog.TABLES if table.BEGIN.format(title) not in pages] == []


def test_failure_of_the_earlier_release_keeps_the_other_figures(tmp_path: Path) -> None:
    broken = tmp_path / "broken"
    broken.write_text('#!/bin/sh\necho roundelay 0.0.1; [ "$1" = --version ]')
    broken.chmod(0o755)

    done = bench(tmp_path, "order-3", "order-single", "--earlier", broken, SETUP.client)
    assert done.returncode == 1
    assert done.stdout.count(" | failed | the mesh: ") == 2, done.stderr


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


def test_systems_get_the_same_draws_from_all_parts_of_the_cycle() -> None:
    own: list[Draw] = []
    other: list[Draw] = []

    def measure(trial: Trial) -> Figures:
        own.append(trial.draw)
        return {}

    peers = {"peer": lambda trial: other.append(trial.draw) or {}}
    rounds.run(catalog.Benchmark(measure, [], peers), 4, SETUP, None)

    assert own == other
    assert [(draw.turn, int(4 * draw.phase)) for draw in own] == [(0, 0), (1, 1), (2, 2), (3, 3)]


def result(figure: str, own: list[float], peer: list[float], **more: float) -> rounds.Result:
    series = {rounds.CURRENT: own, rounds.EARLIER: [77] * len(own), "peer": peer}
    figures = {system: [{figure: value, **more} for value in values] for system, values in series.items()}
    return rounds.Result("Monday", figures, versions={rounds.CURRENT: "1.0", "peer": "2.1"})


def test_terminal_has_the_ranges_and_the_earlier_release() -> None:
    versions = {rounds.CURRENT: "1.0", rounds.EARLIER: "0.9"}
    text = table.detailed({"send": result("s", [1, 2, 9], [4, 1, 3])}, versions)

    cells = r"2 s \(1.9\)<br>1.5 . better vs. peer \| 77 s .* \| peer 2.1: 3 s \(1.4\)"
    assert re.search(rf"\| {cells} \| 3 \|\n$", text)


def test_runs_on_one_machine_are_merged_into_the_page(tmp_path: Path) -> None:
    def results(machine: str) -> Results:
        return Results(tmp_path / "results.json", machine, "1.0")

    results("a laptop").add("order-3", result("rate_min", [100], [102]))
    results("a laptop").add("gossip", rounds.Result("Monday"))
    results("a server").add("stored", rounds.Result("Tuesday"))
    results("a laptop").add("failover", result("s", [1, 2, 9], [4, 1, 3], displaced=0))

    page = Path(shutil.copy(ROOT / "docs/performance.md", tmp_path))
    begin = table.BEGIN.format("comparison")
    end = table.END.format("comparison")
    above, _, below = re.split(f"{begin}|{end}", page.read_text())
    table.write(page, "comparison", results("a laptop"))
    caption, rows = (
        page.read_text().removeprefix(above + begin).removesuffix(end + below).strip().split("\n\n")
    )

    assert caption == "Roundelay 1.0, measured on Monday on a laptop."
    assert [row.removesuffix(" |").split(" | ")[1:] for row in rows.splitlines()[2:]] == [
        ["2 s", "peer 2.1", "3 s", "1.5 \N{MULTIPLICATION SIGN} better"],
        ["9 s", "peer 2.1", "4 s", "2.2 \N{MULTIPLICATION SIGN} worse"],
        ["0 %", "peer 2.1", "0 %", ""],
        ["100 /s", "peer 2.1", "102 /s", "equal"],
    ]


def test_plot_gives_a_win_and_an_equal_loss_the_same_bar(tmp_path: Path) -> None:
    results = Results(tmp_path / "results.json", "a <laptop>", "1.0")
    results.add("send", result("s", [1], [4]))
    results.add("order-3", result("rate_min", [1], [4]))
    plot.write(tmp_path / "plot.svg", results)

    picture = ElementTree.parse(tmp_path / "plot.svg")
    [win], [loss] = (picture.findall(f"{{*}}rect[@class='{side}']") for side in ("better", "worse"))
    assert float(win.attrib["x"]) == float(loss.attrib["x"]) + float(loss.attrib["width"])
    assert float(win.attrib["width"]) == float(loss.attrib["width"]) > 0
    assert {"peer 2.1", catalog.ALL["send"].difference} <= {it.text for it in picture.iter()}


def test_result_without_a_peer_goes_into_the_readme(tmp_path: Path) -> None:
    manual, readme = (tmp_path / "docs/performance.md", tmp_path / "bench/README.md")
    for page in (manual, readme):
        page.parent.mkdir()
        shutil.copy(ROOT / page.relative_to(tmp_path), page)
    done = bench(tmp_path, "stored", "--write", manual)

    assert done.returncode == 0, done.stderr
    assert re.search(r"stated sizes.\n\n.*\n.*\n\| `stored` \| .* bytes \|\n\n", readme.read_text())
    assert manual.read_text() == (ROOT / "docs/performance.md").read_text()


def test_write_replaces_the_table_and_the_plot(tmp_path: Path) -> None:
    page = Path(shutil.copy(ROOT / "docs/performance.md", tmp_path))
    done = bench(tmp_path, "order-3", "--write", page)

    assert done.returncode == 0, done.stderr
    for file in (page, tmp_path / "images/comparison.svg"):
        assert "at 0.002 times the stated sizes" in file.read_text()
