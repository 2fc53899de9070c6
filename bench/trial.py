"""One measurement of one system, with its processes, ports and files."""

import json
import math
import os
import re
import shutil
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TypeAlias

#: The results of a trial, by name.
Figures: TypeAlias = dict[str, float]


class Failure(Exception):
    """A program has failed, or its result is wrong."""


class Missing(Exception):
    """A peer cannot run on this machine, or the earlier release lacks the measured feature."""


@dataclass(frozen=True)
class Setup:
    program: Path
    #: The directory that contains the Python client of the program.
    client: Path
    probes: Path
    #: Multiplies all counts and durations.
    scale: float
    #: Whether the agents accept the Rust client in the probes, which is that of the current version.
    has_rust_client: bool = True

    def require_rust_client(self) -> None:
        if not self.has_rust_client:
            raise Missing("the Rust client of the probes is for another version")


@dataclass(frozen=True)
class Draw:
    """The choices of a round. They are the same for all systems."""

    #: Counts the rounds, so that the machines take turns.
    turn: int
    #: A point in a cycle, from 0 to 1.
    phase: float


class Process:
    """A program that writes its output into files."""

    def __init__(self, command: list[str], stdin: Path, stdout: Path, env: dict[str, str]) -> None:
        self._name = " ".join([Path(command[0]).name, *command[1:2]])
        self._stdout = stdout
        self._stderr = stdout.with_suffix(".err")

        with stdin.open() as source, stdout.open("w") as output, self._stderr.open("w") as errors:
            self._child = subprocess.Popen(
                command, stdin=source, stdout=output, stderr=errors, env=env, process_group=0
            )
        self.pid = self._child.pid

    def output(self) -> str:
        return self._stdout.read_text()

    def errors(self) -> str:
        return self._stderr.read_text()

    def finish(self) -> None:
        """Waits until the program has succeeded."""
        if self._child.wait() != 0:
            raise self._failure()

    def check_running(self) -> None:
        if self._child.poll() is not None:
            raise self._failure()

    def wait_until(self, condition: Callable[[], object]) -> None:
        while not condition():
            self.check_running()
            time.sleep(0.02)

    def freeze(self) -> None:
        self._signal(signal.SIGSTOP)

    def resume(self) -> None:
        self._signal(signal.SIGCONT)

    def kill(self) -> None:
        """Ends the program and its children, without waiting for them."""
        self._signal(signal.SIGKILL)

    def reap(self) -> None:
        self._child.wait()

    def _signal(self, number: signal.Signals) -> None:
        if self._child.returncode is not None:
            return

        # The command under a lock can have a process group of its own.
        descendants = _descendants(self.pid)
        os.killpg(self.pid, number)
        for pid in descendants:
            with suppress(ProcessLookupError):
                os.kill(pid, number)

    def _failure(self) -> Failure:
        errors = self.errors()[-1000:].strip()
        return Failure(f"`{self._name}` has ended with code {self._child.returncode}: {errors}")


@dataclass(frozen=True)
class Server:
    #: The address for clients.
    address: str
    process: Process

    def megabytes(self, field: str) -> float:
        self.process.check_running()
        words = Path(f"/proc/{self.process.pid}/status").read_text().split()
        return int(words[words.index(f"{field}:") + 1]) * 1024 / 1e6

    def processor_time(self) -> float:
        """Returns the seconds that all threads have used, including those that have ended."""
        self.process.check_running()
        # This is the result of `clock_getcpuclockid` on Linux. Python lacks that function.
        return time.clock_gettime(~self.process.pid << 3 | 2)


class Trial(ExitStack):
    """Removes all that it has started or created at the end of its `with` block."""

    def __init__(self, setup: Setup, draw: Draw) -> None:
        super().__init__()
        self.setup = setup
        self.draw = draw
        self.home = Path(self.enter_context(TemporaryDirectory(prefix="bench-", ignore_cleanup_errors=True)))
        #: The settings of the user must not reach the programs.
        self.env = {"PATH": os.environ["PATH"], "HOME": str(self.home), "TMPDIR": str(self.home)}
        #: The version of the measured peer, for the table.
        self.version: str | None = None

        self._processes: list[Process] = []
        self.callback(self._end_processes)

    def count(self, full: int) -> int:
        return math.ceil(full * self.setup.scale)

    def pause(self, seconds: float) -> None:
        time.sleep(seconds * self.setup.scale)

    def write(self, name: str, text: str) -> Path:
        """Replaces a file in one step, because a program may be reading it."""
        draft = self.home / "draft"
        draft.write_text(text)
        return draft.replace(self.home / name)

    def reserve_port(self, host: str = "127.0.0.1") -> int:
        """Returns a port on loopback. A program can listen there, but the system does not assign it."""
        reservation = self.enter_context(socket.socket())
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind((host, 0))
        return int(reservation.getsockname()[1])

    def peer(self, tool: str, version_flag: str = "--version") -> str:
        """Returns the path of a peer's server, and notes its version."""
        program = installed(tool)
        if version := re.search(r"\d+(\.\d+)+", self.run(program, version_flag)):
            self.version = version[0]
        return program

    def start(self, *command: object, stdin: Path = Path(os.devnull), **env: str) -> Process:
        stdout = self.home / f"{len(self._processes)}.out"
        process = Process([str(word) for word in command], stdin, stdout, self.env | env)
        self._processes.append(process)
        return process

    def run(self, *command: object, stdin: Path = Path(os.devnull)) -> str:
        """Runs a command that has to succeed, and returns its output."""
        process = self.start(*command, stdin=stdin)
        process.finish()
        return process.output()

    def figures(self, *command: object) -> Figures:
        """Runs a command that prints a JSON object."""
        return dict(json.loads(self.run(*command)))

    def _end_processes(self) -> None:
        # If they ended one by one, the remaining agents of a fleet would react to each end.
        for process in self._processes:
            process.kill()
        for process in self._processes:
            process.reap()


def _descendants(pid: int) -> list[int]:
    children: list[int] = []
    with suppress(FileNotFoundError, ProcessLookupError):
        for thread in Path(f"/proc/{pid}/task").iterdir():
            with suppress(FileNotFoundError, ProcessLookupError):
                children += map(int, (thread / "children").read_text().split())
    return children + [each for child in children for each in _descendants(child)]


def verify(condition: bool, problem: str) -> None:
    if not condition:
        raise Failure(problem)


def installed(tool: str) -> str:
    """Returns the path of a program."""
    if path := shutil.which(tool):
        return path
    raise Missing(f"{tool} is not installed")


@contextmanager
def time_limit(seconds: int) -> Iterator[None]:
    """Interrupts a block that takes too long. A timeout of `subprocess` would poll, which distorts times."""

    def interrupt(*_: object) -> None:
        raise Failure(f"no result after {seconds} s")

    signal.signal(signal.SIGALRM, interrupt)
    signal.alarm(seconds)
    try:
        yield
    finally:
        signal.alarm(0)
