"""The unit of docs/standby.md, and the signals that it sends. test_examples.py runs the page itself."""

import os
import re
import signal
import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest

import roundelay
from processes import PROGRAM, ROOT, Process, group, require, run, wait_until
from transcripts import blocks

UNIT = (ROOT / "deploy/standby.service").read_text()
SCRIPTS = {
    "healthy.sh": "#!/bin/sh\ntouch checked; test ! -e unhealthy",
    "serve.sh": "#!/bin/sh\ntrap 'echo reloaded' HUP; echo serving $$; while :; do sleep 0.1; done",
}


@pytest.fixture
def scripts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Changes to a directory with the scripts of the guide."""
    page = blocks((ROOT / "docs/standby.md").read_text())
    for name, text in (SCRIPTS | {it.argument: it.text for it in page if it.mark == "file"}).items():
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)
    (tmp_path / "roundelay").symlink_to(PROGRAM)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)


def test_systemd_accepts_the_unit(tmp_path: Path) -> None:
    require("systemd-analyze")
    unit = tmp_path / "standby.service"
    unit.write_text(UNIT.replace("/usr/bin/roundelay", str(PROGRAM)))

    done = subprocess.run(["systemd-analyze", "verify", "--man=no", unit], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    assert "standby" not in done.stderr


@pytest.mark.parametrize("unit", sorted(ROOT.glob("deploy/*.service")), ids=lambda unit: unit.name)
def test_no_unit_starts_a_stopped_agent(unit: Path) -> None:
    text = unit.read_text()
    if unit.name == "roundelay.service":
        assert "\nRestart=on-failure\n" in text
    else:
        assert re.findall(r"^(\w+)=.*roundelay\.service", text, re.MULTILINE) == ["After"]


@pytest.mark.usefixtures("scripts")
@pytest.mark.parametrize(("crash", "code"), [("exit 42", 42), ("kill -KILL $$", 137)])
def test_crash_is_reported_and_leaves_no_worker(crash: str, code: int) -> None:
    Path("serve.sh").write_text(f"#!/bin/sh\nsleep 600 & echo $! >worker; {crash}")

    with group(1) as (agent,):
        line = [PROGRAM, "lock", "web", "--", "./lead.sh", "web1:8080"]
        env = os.environ | {"ROUNDELAY_AGENT": agent.address}
        done = subprocess.run(line, env=env, capture_output=True, text=True, timeout=120)

    assert done.returncode == 76
    assert f"the command ended with exit code {code};" in done.stderr
    assert "broken by" not in done.stderr
    with pytest.raises(ProcessLookupError):
        os.kill(int(Path("worker").read_text()), 0)


@pytest.mark.usefixtures("scripts")
def test_service_is_reloaded_and_fails_over(monkeypatch: pytest.MonkeyPatch) -> None:
    def start(host: str, waiting: int) -> Process:
        line = re.search("ExecStart=/usr/bin/(.*)", UNIT)[1].replace("%H", host)
        unit = stack.enter_context(Process(*line.split()))
        wait_until(lambda: f'"waiting":{waiting}' in run(PROGRAM, "locks", "web", "--output=json"))
        return unit

    with group(1) as (agent,), ExitStack() as stack:
        # Under `nohup`, the service would inherit that SIGHUP is ignored.
        stack.callback(signal.signal, signal.SIGHUP, signal.signal(signal.SIGHUP, signal.SIG_DFL))
        monkeypatch.setenv("ROUNDELAY_AGENT", agent.address)
        first = start("first", 0)
        first.wait_for("serving")
        second, third, fourth = (start(host, count) for count, host in enumerate("bcd", 1))

        wait_until(Path("checked").exists)
        for unit in (first, fourth):
            unit.send_signal(signal.SIGHUP)
        first.wait_for("reloaded")
        assert fourth.wait() in (-signal.SIGHUP, 128 + signal.SIGHUP)

        # The checks have survived the reload.
        Path("unhealthy").touch()
        assert first.wait() == 76
        Path("unhealthy").unlink()

        os.kill(int(second.wait_for("serving").split()[1]), signal.SIGKILL)
        third.wait_for("serving")
        assert roundelay.get("web/leader").text == "c:8080"
