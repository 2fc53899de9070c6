"""The client finds its agent as the commands do, and refuses that of another user at the default address."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

import roundelay
from processes import PROGRAM, ROOT, Agent, require, reserved, run, run_script, skip
from roundelay._arguments import caller

ONLY = "socket = 'run/agent'\nsocket-only = true"


@pytest.fixture
def settings(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The file of the machine, in `etc` below the working directory."""
    (tmp_path / "etc").mkdir()
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("ROUNDELAY_AGENT", raising=False)
    monkeypatch.setenv("ROUNDELAY_CONFIG", str(tmp_path / "etc/roundelay.toml"))
    return tmp_path / "etc/roundelay.toml"


@pytest.mark.parametrize(
    ("text", "variables", "expected"),
    [
        ("", {}, "127.0.0.1:7464"),
        (ONLY, {}, "./etc/run/agent"),
        (f"\ufeff{ONLY}", {}, "./etc/run/agent"),
        ("socket = 'agent'\nsocket-only = 1", {}, "./etc/agent"),
        ("socket = 'run/agent'", {}, "127.0.0.1:7464"),
        ("socket = 'run/agent'", {"SOCKET_ONLY": "TRUE "}, "./etc/run/agent"),
        (ONLY, {"SOCKET_ONLY": "false"}, "127.0.0.1:7464"),
        (ONLY, {"SOCKET": "other"}, "./other"),
        (ONLY, {"CONFIG": os.devnull}, "127.0.0.1:7464"),
        (f"agent = 'unix:other'\n{ONLY}", {}, "./etc/other"),
        (f"agent = 'localhost'\n{ONLY}", {}, "localhost"),
        ("broken", {"AGENT": "localhost:1"}, "localhost:1"),
    ],
)
def test_settings_name_the_agent(
    settings: Path, monkeypatch: pytest.MonkeyPatch, text: str, variables: dict[str, str], expected: str
) -> None:
    settings.write_text(text)
    Path("roundelay.toml").write_text("agent = 'planted'")
    for name, value in variables.items():
        monkeypatch.setenv(f"ROUNDELAY_{name}", value)

    assert caller(None, None).address == expected.replace("./", f"{Path.cwd()}/")


def test_unreadable_settings_are_reported(settings: Path) -> None:
    for text, reason in [
        ("socket = ", "cannot read the settings in .*; fix the file"),
        ("socket-only = 'yes'", "use true or false"),
        ("agent = ['a', 'b']", "takes one value"),
    ]:
        settings.write_text(text)
        with pytest.raises(roundelay.Refused, match=reason):
            caller(None, None)

    settings.unlink()
    settings.symlink_to("missing")
    with pytest.raises(roundelay.Refused, match="No such file"):
        caller(None, None)


@pytest.mark.usefixtures("settings")
def test_calls_reach_the_only_socket(monkeypatch: pytest.MonkeyPatch) -> None:
    file = Path("etc/other.toml")
    file.write_text(f"group-key = 'key'\ndata-dir = 'data'\n{ONLY}")
    run(PROGRAM, "key", "generate", "etc/key", cwd=Path.cwd())
    monkeypatch.setenv("ROUNDELAY_CONFIG", str(file))

    with reserved(1) as [address], Agent("web1", address):
        roundelay.set("greeting", "hello", timeout=60)
        assert run(PROGRAM, "get", "greeting", cwd=Path.cwd()).strip() == "hello"


OWNERS = """
import os, subprocess, pytest, roundelay
from contextlib import contextmanager
from processes import PROGRAM, Process

ADDRESS = "127.0.0.1:7464"
REFUSAL = r"belongs to another user \\(id 54321\\).* set ROUNDELAY_AGENT=127.0.0.1:7464 if you trust"

@contextmanager
def agent_of(user):
    ids = [f"--reuid={user}", f"--regid={user}", "--clear-groups"]
    files = ["--inh-caps=+dac_override", "--ambient-caps=+dac_override"]
    line = ["agent", "--dev", "--listen", ADDRESS, "--output=json"]
    with Process("setpriv", *ids, *files, PROGRAM, *line) as agent:
        agent.wait_for("ready")
        roundelay.set("who", str(user), agent=ADDRESS, timeout=60)
        yield

subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
for user in (999, 7464):
    with agent_of(user):
        assert roundelay.get("who", timeout=60).text == str(user)

with agent_of(0):
    stream = roundelay.subscribe("who", name="reader")
    assert next(stream).text == "0"

with agent_of(54321):
    # The connection to the named address is still open.
    for call in (
        lambda: roundelay.get("who", timeout=3600),
        lambda: roundelay.send("a", timeout=3600),
        lambda: roundelay.lock("a", timeout=3600).__enter__(),
        lambda: next(stream),
    ):
        with pytest.raises(roundelay.Refused, match=REFUSAL):
            call()

    os.seteuid(54321)
    assert roundelay.get("who").text == "54321"
    os.seteuid(0)
print("checked")
"""


def test_agent_of_another_user_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    require("setpriv", "unshare", "ip")
    if subprocess.run(["unshare", "--net", "true"]).returncode != 0:
        skip("a network namespace needs root")
    monkeypatch.delenv("ROUNDELAY_AGENT", raising=False)

    variables = {"PYTHONPATH": f"{ROOT}/python/src:{ROOT}/python/tests", "ROUNDELAY_CONFIG": os.devnull}
    assert run("unshare", "--net", "timeout", "300", sys.executable, "-c", OWNERS, **variables) == "checked\n"


LIST_SOCKETS = """
import os, stat, subprocess, sys, roundelay

def sockets():
    paths = (f"/proc/self/fd/{name}" for name in os.listdir("/proc/self/fd") if int(name) > 2)
    found = {os.stat(path) for path in paths if os.path.exists(path)}
    return len({it.st_ino for it in found if stat.S_ISSOCK(it.st_mode)} - own_pair)

# Tokio has a pair of sockets that lead only to each other.
files = [f"/proc/self/fd/{number}" for number in range(3, 20)]
own_pair = {os.stat(file).st_ino for file in files if os.path.exists(file)}

with roundelay.lock("inherited"):
    assert sockets() > 0
    if (child := os.fork()) == 0:
        os._exit(sockets())
    print(os.waitpid(child, 0)[1])
    subprocess.run(["sh", "-c", "ls -l /proc/$$/fd/[3-9] /proc/$$/fd/?? | grep -c socket:"], close_fds=False)
"""


@pytest.mark.usefixtures("other")
def test_children_of_a_holder_get_no_connection() -> None:
    assert run_script(LIST_SOCKETS) == "0\n0\n"
