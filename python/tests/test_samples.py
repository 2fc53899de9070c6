"""The samples in docs/clients do their work under a lock, and stop when they lose it."""

import re
import shutil
import signal
import sys
from pathlib import Path

import pytest

import roundelay
from processes import ROOT, Process, group, require, run

LEASE = 5
#: Seconds that the samples work on each part.
PART = 0.1
LOST = 76
SOURCE = str(ROOT / "python/src")

Command = list[str | Path]


@pytest.fixture(
    scope="module",
    params=["python", *(pytest.param(name, marks=pytest.mark.slow) for name in ("node", "go"))],
)
def sample(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Command:
    """Builds a sample in an empty directory."""
    home = tmp_path_factory.mktemp(request.param)
    shutil.copytree(ROOT / "docs/clients", home, dirs_exist_ok=True)
    shutil.copy(ROOT / "crates/client/proto/client.proto", home)
    if request.param == "node":
        require("node", "npm")
        run("npm", "install", "--prefix=.", "--no-audit", "@grpc/grpc-js", "@grpc/proto-loader", cwd=home)
        return ["node", home / "backup.mjs"]
    if request.param == "go":
        require("go", "protoc-gen-go", "protoc-gen-go-grpc")
        outputs = [f"--{plugin}_out=Mclient.proto=./;main:." for plugin in ("go", "go-grpc")]
        run(sys.executable, "-m", "grpc_tools.protoc", "-I.", *outputs, "client.proto", cwd=home)
        assert run("gofmt", "-d", "backup.go", cwd=home) == ""
        # The libraries are those of Debian.
        run("go", "build", "-o", "backup", cwd=home, GO111MODULE="off", GOPATH="/usr/share/gocode")
        return [home / "backup"]
    return [sys.executable, "-u", home / "backup.py"]


@pytest.mark.usefixtures("other")
def test_snippets_of_the_manual_run() -> None:
    page = (ROOT / "docs/python.md").read_text()
    snippets = re.findall("```python\n(.*?)```", page, re.DOTALL)
    (shown,) = re.findall("```text\n(.*?)```", page, re.DOTALL)

    output = run(sys.executable, "-c", "\n".join(snippets), PYTHONPATH=SOURCE)
    assert re.sub(r"token \d+", "token 1", output).startswith(shown)
    assert re.search(r"web 2.1 is out\nconfig v7\nbackup \d+ is complete", output)


def test_sample_completes_its_work(sample: Command, other: str) -> None:
    with roundelay.subscribe("backups", agent=other) as rumors:
        assert run(*sample, "2", PYTHONPATH=SOURCE).count("saved part") == 2
        assert next(rumors).text == "done"


@pytest.mark.slow
def test_sample_keeps_its_lock_beyond_one_lease(sample: Command) -> None:
    with group(2, LEASE) as (agent, _):
        run(*sample, "60", PYTHONPATH=SOURCE, ROUNDELAY_AGENT=agent.address)


@pytest.mark.parametrize(
    "fault",
    ["hangs", *(pytest.param(name, marks=pytest.mark.slow) for name in ("dies", "stops", "is cut off"))],
)
def test_sample_stops_before_its_deadline(sample: Command, fault: str) -> None:
    with (
        group(2, LEASE) as (first, agent),
        Process(*sample, "1000", PYTHONPATH=SOURCE, ROUNDELAY_AGENT=agent.address) as program,
    ):
        program.wait_for("saved part")
        victim = first if fault == "is cut off" else agent
        victim.send_signal({"dies": signal.SIGKILL, "stops": signal.SIGTERM}.get(fault, signal.SIGSTOP))

        # Only the Python client asks for a hold, which lasts for two leases.
        limit = 2 * LEASE if sample[0] == sys.executable else LEASE
        # Parts are counted, because a busy machine may delay this test after the sample has stopped.
        assert len(list(program.stdout)) * PART < limit
        assert program.wait() == LOST
