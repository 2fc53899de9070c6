"""The samples in docs/clients survive a restart of their agent, and stop when they lose their lock."""

import re
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

import pytest

import roundelay
from processes import PROGRAM, ROOT, Machine, Process, group, require, run, wait_until

LEASE = 5
#: Seconds that the samples work on each part.
PART = 0.1
LOST = 76
SOURCE = str(ROOT / "python/src")

Command = list[str | Path]


OTHER_LANGUAGES = [pytest.param(name, marks=pytest.mark.slow) for name in ("node", "go")]


@pytest.fixture(scope="module", params=["python", *OTHER_LANGUAGES])
def sample(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Command:
    return build("backup", request.param, tmp_path_factory.mktemp(request.param))


@pytest.fixture(scope="module", params=OTHER_LANGUAGES)
def follower(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Command:
    return build("follow", request.param, tmp_path_factory.mktemp(request.param))


def build(name: str, language: str, home: Path) -> Command:
    """Builds a sample in an empty directory."""
    shutil.copytree(ROOT / "docs/clients", home, dirs_exist_ok=True)
    shutil.copy(ROOT / "crates/client/proto/client.proto", home)
    if language == "node":
        require("node", "npm")
        run("npm", "install", "--prefix=.", "--no-audit", "@grpc/grpc-js", "@grpc/proto-loader", cwd=home)
        return ["node", home / f"{name}.mjs"]
    if language == "go":
        require("go", "protoc-gen-go", "protoc-gen-go-grpc")
        outputs = [f"--{plugin}_out=Mclient.proto=./;main:." for plugin in ("go", "go-grpc")]
        run(sys.executable, "-m", "grpc_tools.protoc", "-I.", *outputs, "client.proto", cwd=home)
        assert run("gofmt", "-d", f"{name}.go", cwd=home) == ""
        # The libraries are those of Debian.
        run(
            "go",
            "build",
            "-o",
            name,
            home / f"{name}.go",
            *home.glob("*.pb.go"),
            cwd=home,
            GO111MODULE="off",
            GOPATH="/usr/share/gocode",
        )
        return [home / name]
    return [sys.executable, "-u", home / f"{name}.py"]


@pytest.mark.usefixtures("other")
def test_snippets_of_the_manual_run() -> None:
    page = (ROOT / "docs/python.md").read_text()
    snippets = re.findall("```python\n(.*?)```", page, re.DOTALL)
    (shown,) = re.findall("```text\n(.*?)```", page, re.DOTALL)

    output = run(sys.executable, "-c", "\n".join(snippets), PYTHONPATH=SOURCE)
    assert re.sub(r"token \d+", "token", output).startswith(re.sub(r"token \d+", "token", shown))
    assert re.search(r"web 2.1 is out\nconfig v7\nbackup \d+ is complete", output)


def test_snippets_of_the_manual_pass_mypy(tmp_path: Path) -> None:
    snippets = re.findall("```python\n(.*?)```", (ROOT / "docs/python.md").read_text(), re.DOTALL)
    # A reader copies one snippet, so each has its own variables.
    for number, snippet in enumerate(snippets):
        imports = "import asyncio\nimport roundelay\nfrom roundelay import aio\n"
        (tmp_path / f"snippet{number}.py").write_text(imports + snippet)

    run(sys.executable, "-m", "mypy", "--strict", ".", cwd=tmp_path, MYPYPATH=SOURCE)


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
        began = time.monotonic()
        victim = first if fault == "is cut off" else agent
        victim.send_signal({"dies": signal.SIGKILL, "stops": signal.SIGTERM}.get(fault, signal.SIGSTOP))

        # The default time to live is two leases.
        limit = 2 * LEASE
        if fault == "stops":
            # The agent renews the lock while it stops.
            agent.wait()
            limit += time.monotonic() - began

        # Parts are counted, because a busy machine may delay this test after the sample has stopped.
        assert len(list(program.stdout)) * PART < limit
        assert program.wait() == LOST


@pytest.mark.slow
@pytest.mark.parametrize("stop", [Machine.stop, Machine.kill])
def test_holder_and_waiter_survive_a_restart(
    sample: Command, local: Machine, stop: Callable[..., None]
) -> None:
    with Process(*sample, "10000", PYTHONPATH=SOURCE) as holder:
        first = int(holder.wait_for("saved part 10 ").split()[-1])
        with Process(*sample, "1", PYTHONPATH=SOURCE) as waiter:
            wait_until(lambda: '"waiting":0' not in run(PROGRAM, "locks", "nightly", "--output=json"))
            stop(local)
            local.start()

            time.sleep(1)
            assert (holder.poll(), waiter.poll()) == (None, None)
            assert [each.fence for each in roundelay.break_lock("nightly", timeout=60)] == [first]

            # Without a resumed call, it would stop only shortly before its time to live of 40 s is over.
            assert holder.wait(20) == LOST
            assert int(waiter.wait_for("saved part").split()[-1]) > first
            assert waiter.wait() == 0


@pytest.mark.slow
def test_sample_releases_its_lock_when_the_agent_is_back(sample: Command, local: Machine) -> None:
    with Process(*sample, "30", PYTHONPATH=SOURCE) as program:
        program.wait_for("saved part 10 ")
        local.stop()
        program.wait_for("saved part 30 ")
        local.start()
        assert program.wait() == 0

    with roundelay.lock("nightly", timeout=25) as lock:
        assert lock.held


def test_follower_misses_and_repeats_nothing(
    follower: Command, local: Machine, remote: str, topic: str, tmp_path: Path
) -> None:
    cursor = tmp_path / "cursor"

    with Process(*follower, topic, cursor) as program:
        wait_until(cursor.exists)
        for stop in (local.stop, local.kill):
            stop()
            roundelay.publish(topic, stop.__name__, agent=remote)
            local.start()
            assert next(program.stdout) == f'"{stop.__name__}"\n'

        roundelay.publish(topic, "last", agent=remote)
        assert next(program.stdout) == '"last"\n'

    # The program may have been killed before it has saved the cursor of its last message.
    roundelay.publish(topic, "meanwhile", agent=remote)
    with Process(*follower, topic, cursor) as program:
        assert next(line for line in program.stdout if "last" not in line) == '"meanwhile"\n'


@pytest.mark.usefixtures("other")
def test_follower_loses_nothing_behind_a_blocked_pipe(follower: Command, topic: str, tmp_path: Path) -> None:
    cursor = tmp_path / "cursor"
    # Together they are more than a pipe holds.
    sent = [f"{number:<10000}" for number in range(30)]

    with Process(*follower, topic, cursor) as program:
        wait_until(cursor.exists)
        for text in sent:
            roundelay.publish(topic, text)

        # A follower that does not wait for its output gets ahead in this time.
        time.sleep(0.5)
        program.terminate()
        program.wait()
        lines = list(program.stdout)

    roundelay.publish(topic, "end")
    with Process(*follower, topic, cursor) as program:
        lines += iter(program.stdout.readline, '"end"\n')
    assert [text[:2] for text in sent if f'"{text}"\n' not in lines] == []


@pytest.mark.usefixtures("other")
def test_follower_keeps_a_message_that_it_cannot_write(follower: Command, topic: str, tmp_path: Path) -> None:
    cursor = tmp_path / "cursor"

    with (
        Path("/dev/full").open("w") as full,
        subprocess.Popen([*follower, topic, cursor], stdout=full) as program,
    ):
        try:
            wait_until(cursor.exists)
            roundelay.publish(topic, "kept")
            assert program.wait(20) == 1
        finally:
            program.kill()

    with Process(*follower, topic, cursor) as program:
        assert next(program.stdout) == '"kept"\n'
