"""A group of agents on loopback, and the resources that they use."""

import os
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import roundelay

from .trial import Process, Trial


@dataclass(frozen=True)
class Agent:
    address: str
    process: Process

    def grants_lock(self) -> bool:
        with suppress(roundelay.Error), roundelay.lock(self.address, agent=self.address):
            return True
        return False

    def megabytes(self, field: str) -> float:
        self.process.check_running()
        words = Path(f"/proc/{self.process.pid}/status").read_text().split()
        return int(words[words.index(f"{field}:") + 1]) * 1024 / 1e6

    def processor_time(self) -> float:
        """Returns the seconds that all threads have used, including those that have ended."""
        self.process.check_running()
        # This is the result of `clock_getcpuclockid` on Linux. Python lacks that function.
        return time.clock_gettime(~self.process.pid << 3 | 2)


class Group:
    """Agents with data directories, which find each other through a file of machines."""

    def __init__(self, trial: Trial, size: int, *flags: object) -> None:
        self._trial = trial
        self._flags = ["--config", os.devnull, *flags]
        self._machines = ""
        self.agents: list[Agent] = []

        self.add(size)
        trial.env["ROUNDELAY_AGENT"] = self.agents[0].address

    def add(self, count: int) -> None:
        """Starts agents at once, and waits until each of them has granted a lock."""
        trial = self._trial
        first = len(self.agents)
        new = {f"m{first + index}": f"127.0.0.1:{trial.reserve_port()}" for index in range(count)}
        self._machines += "".join(f"{name} {address}\n" for name, address in new.items())
        machines = trial.write("machines.txt", self._machines)

        for name, address in new.items():
            flags = ["--name", name, "--join", machines, "--data-dir", trial.home / name, *self._flags]
            self.agents.append(Agent(address, trial.start(trial.setup.program, "agent", *flags)))

        for agent in self.agents[first:]:
            agent.process.wait_until(agent.grants_lock)

    def megabytes(self, field: str = "VmRSS") -> float:
        """Returns the memory of the largest agent."""
        return max(agent.megabytes(field) for agent in self.agents)

    def meter(self, work: Callable[[], None]) -> tuple[float, float]:
        """Returns the processor time of all agents during some work, and its duration, in seconds."""
        began = time.monotonic()
        before = sum(agent.processor_time() for agent in self.agents)
        work()

        elapsed = time.monotonic() - began
        return sum(agent.processor_time() for agent in self.agents) - before, elapsed
