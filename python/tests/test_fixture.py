"""The fixture for the tests of applications."""

import os
import re
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

from processes import PROGRAM, ROOT, run_script

MORE_TESTS = """
import os, socket

addresses = []

def test_progress_is_saved(roundelay_agent, monkeypatch):
    monkeypatch.undo()
    addresses.append(roundelay_agent)
    assert os.environ["ROUNDELAY_AGENT"] == roundelay_agent and "ROUNDELAY_LOCK" not in os.environ
    assert roundelay.get("backup/state") is None

    roundelay.set("news", "hello")
    with roundelay.subscribe("news", name="reader") as news:
        assert next(news).text == "hello"

def test_agent_has_ended():
    host, port = addresses[0].split(":")
    assert socket.socket().connect_ex((host, int(port))) != 0
    assert os.environ["ROUNDELAY_AGENT"] == "/nowhere.sock"
"""


def run_pytest(project: str, directory: Path, path: Path) -> subprocess.CompletedProcess[str]:
    """Runs the example of the manual with the entry points of a project, as if that were installed."""
    page = (ROOT / "docs/python.md").read_text()
    (example,) = (text for text in re.findall("```python\n(.*?)```", page, re.DOTALL) if "def test_" in text)
    (directory / "test_app.py").write_text(example + MORE_TESTS)

    settings = tomllib.loads((ROOT / project / "pyproject.toml").read_text())
    ((name, module),) = settings["project"]["entry-points"]["pytest11"].items()
    (installed := directory / "roundelay-0.dist-info").mkdir()
    (installed / "METADATA").write_text("Name: roundelay\nVersion: 0\n")
    (installed / "entry_points.txt").write_text(f"[pytest11]\n{name} = {module}\n")

    variables = {
        "PATH": str(path),
        "PYTHONPATH": f"{ROOT}/python/src{os.pathsep}{directory}",
        "HOME": str(directory / "home"),
        "ROUNDELAY_AGENT": "/nowhere.sock",
        "ROUNDELAY_LOCK": "ci",
    }
    command = [sys.executable, "-m", "pytest", "-q", f"--basetemp={directory}/tmp", "test_app.py"]
    return subprocess.run(command, cwd=directory, env=variables, capture_output=True, text=True)


@pytest.mark.parametrize("project", [".", "python"])
def test_each_test_gets_its_own_agent(project: str, tmp_path: Path) -> None:
    done = run_pytest(project, tmp_path, PROGRAM.parent)

    assert "3 passed" in done.stdout, done.stdout + done.stderr
    assert list(tmp_path.glob("tmp/roundelay*/**/reader*"))
    assert not (tmp_path / "home").exists()


def test_missing_program_is_named(tmp_path: Path) -> None:
    assert "the program roundelay is missing" in run_pytest("python", tmp_path, tmp_path).stdout


def test_client_does_not_need_pytest() -> None:
    assert run_script("import sys, roundelay; print('pytest' in sys.modules)") == "False\n"
