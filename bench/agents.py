"""A group of agents on loopback."""

import os
from contextlib import suppress

import roundelay

from .trial import Server, Trial


class Agent(Server):
    def grants_lock(self) -> bool:
        with suppress(roundelay.Error), roundelay.lock(self.address, agent=self.address):
            return True
        return False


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
