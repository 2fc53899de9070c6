"""Runs agents and other programs for the tests."""

import os
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

ROOT = Path(__file__).resolve().parents[2]
PROGRAM = Path(os.environ.get("PROGRAM", ROOT / "target/debug/roundelay")).resolve()
LIBRARY = ROOT / "python/src/roundelay/_native.abi3.so"

#: Has a directory of samples for the commit of each release.
SAMPLES = ROOT / "crates/cli/tests/released"
#: The commits of all releases, and that of the last one.
RELEASES = (SAMPLES / "commits.txt").read_text().split()
RELEASE = RELEASES[-1]


def skip(reason: str) -> None:
    """Skips the test, or fails in CI, which has to run all of them."""
    (pytest.fail if os.environ.get("CI") else pytest.skip)(reason)


def require(*tools: str) -> None:
    """Skips the test unless these programs are installed."""
    for tool in tools:
        if not shutil.which(tool):
            skip(f"{tool} is not installed")


def run(*command: str | Path, cwd: Path = ROOT, **env: str) -> str:
    """Runs a command that has to succeed, and returns its output."""
    done = subprocess.run(command, cwd=cwd, env=os.environ | env, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def run_script(script: str, *arguments: str) -> str:
    """Runs a Python program that uses the client, and returns its output."""
    return run(
        "timeout", "300", sys.executable, "-uc", script, *arguments, PYTHONPATH=str(ROOT / "python/src")
    )


def wait_until(condition: Callable[[], object]) -> None:
    while not condition():
        time.sleep(0.05)


def released_program(commit: str) -> Path:
    """Returns the program of a release, or skips the test."""
    program = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target"), "before", commit, "roundelay")
    if not program.exists():
        skip(f"the program of commit {commit} is missing; `make before BEFORE={commit}` builds it")
    return program


def unpack(commit: str, name: str, home: Path) -> Path:
    """Unpacks a sample of a release into a new directory."""
    home.mkdir()
    run("tar", "-xzf", SAMPLES / commit / f"{name}.tar.gz", cwd=home)
    return home


@contextmanager
def reserved(count: int) -> Iterator[list[str]]:
    """Reserves addresses on loopback. Agents can listen there, but the system does not assign the ports."""
    with ExitStack() as stack:
        sockets = [stack.enter_context(socket.socket()) for _ in range(count)]
        for each in sockets:
            each.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            each.bind(("127.0.0.1", 0))
        yield [f"127.0.0.1:{each.getsockname()[1]}" for each in sockets]


class Process(subprocess.Popen[str]):
    """A program that is killed at the end of its `with` block."""

    def __init__(self, *command: str | Path, **env: str) -> None:
        super().__init__(
            command, env=os.environ | env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )

    def __exit__(self, *error: object) -> None:
        self.kill()
        super().__exit__(*error)

    def say(self, line: str) -> None:
        print(line, file=self.stdin, flush=True)

    def wait_for(self, text: str) -> str:
        """Returns the next line that contains this text."""
        line = next((line for line in self.stdout if text in line), None)
        assert line, f"{self.args} has ended without printing {text!r}"
        return line


class Agent(Process):
    """An agent that is in its group."""

    def __init__(self, name: str, address: str, *flags: str, program: Path = PROGRAM) -> None:
        super().__init__(program, "agent", "--name", name, "--listen", address, *flags)
        self.name = name
        self.flags = flags
        self.address = address
        with ExitStack() as on_failure:
            on_failure.callback(self.kill)
            self.wait_for("in the group")
            on_failure.pop_all()

    def successor(self) -> "Agent":
        """Waits until this agent has ended, and starts it again."""
        self.wait()
        return Agent(self.name, self.address, *self.flags)


@contextmanager
def group(size: int, lease: float = 20, settings: tuple[str, ...] = ()) -> Iterator[list[Agent]]:
    """Starts a group. With the default lease, even an overloaded machine loses no lock."""
    with reserved(size) as addresses, TemporaryDirectory() as home, ExitStack() as stack:
        agents = []
        for number, address in enumerate(addresses, 1):
            flags = [f"--lease={lease}s", f"--data-dir={home}/{number}", *settings]
            join = ["--join", addresses[0]] if agents else []
            agents.append(stack.enter_context(Agent(f"web{number}", address, *flags, *join)))
        yield agents


class Machine:
    """Runs an agent that a test may stop and start again."""

    def __init__(self, stack: ExitStack, name: str, *flags: str, lease: float = 20) -> None:
        (self.address,) = stack.enter_context(reserved(1))
        self.data = Path(stack.enter_context(TemporaryDirectory()), "data")
        self.name = name
        self._flags = [f"--lease={lease}s", f"--data-dir={self.data}", *flags]
        self._stack = stack
        self.agent: Process | None = None
        self._nodes = self.data.with_name("nodes.txt")
        if "--join" not in flags:
            self._flags.append(f"--join={self._nodes}")
            self.found_with([self])

    def found_with(self, founders: list["Machine"]) -> None:
        """Lists the first members. Without a list, an agent looks for another group for some seconds."""
        self._nodes.write_text("".join(f"{each.name} {each.address}\n" for each in founders))

    def start(self, waits: bool = True) -> "Machine":
        """Starts the agent. With `waits`, it is in its group afterwards."""
        command = [PROGRAM, "agent", "--name", self.name, "--listen", self.address, *self._flags]
        self.agent = self._stack.enter_context(Process(*command))
        if waits:
            self.wait_for_group()
        return self

    def wait_for_group(self) -> None:
        self.agent.wait_for("observing the group" if "--observer" in self._flags else "in the group")

    def stop(self) -> None:
        self.agent.terminate()
        self.agent.wait()

    def suspend(self) -> None:
        self.agent.send_signal(signal.SIGSTOP)
        os.waitpid(self.agent.pid, os.WUNTRACED)

    def kill(self) -> None:
        self.agent.kill()
        self.agent.wait()
