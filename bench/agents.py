"""A group of agents on loopback."""

import importlib
import os
import sys
from contextlib import suppress
from functools import cache, partial
from pathlib import Path
from types import ModuleType

from .trial import Server, Trial


class Agent(Server):
    def grants_lock(self, client: ModuleType) -> bool:
        with suppress(client.Error), client.lock(self.address, agent=self.address):
            return True
        return False


class Group:
    """Agents with data directories, which find each other through a file of machines."""

    def __init__(self, trial: Trial, size: int, *flags: object) -> None:
        self._trial = trial
        self._flags = ["--config", os.devnull, *flags]
        self._machines = ""
        self._last_command: list[object] = []
        self.agents: list[Agent] = []
        #: The package `roundelay` that belongs to the program. Another version may refuse its agents.
        self.client = _import_client(trial.setup.client)

        self.add(size)
        trial.env["ROUNDELAY_AGENT"] = self.agents[0].address

    def add(self, count: int, *own_flags: object) -> None:
        """Starts agents at once, and waits until each of them has granted a lock."""
        trial = self._trial
        first = len(self.agents)
        new = {f"m{first + index}": f"127.0.0.1:{trial.reserve_port()}" for index in range(count)}
        self._machines += "".join(f"{name} {address}\n" for name, address in new.items())
        machines = trial.write("machines.txt", self._machines)

        for name, address in new.items():
            flags = ["--name", name, "--join", machines, "--data-dir", trial.home / name, *self._flags]
            self._last_command = [trial.setup.program, "agent", *flags, *own_flags]
            self.agents.append(Agent(address, trial.start(*self._last_command)))

        for agent in self.agents[first:]:
            agent.process.wait_until(partial(agent.grants_lock, self.client))

    def restart_last(self) -> Agent:
        """Kills the newest agent, and starts it again. Does not wait for it."""
        old = self.agents.pop()
        old.process.kill()
        old.process.reap()

        agent = Agent(old.address, self._trial.start(*self._last_command))
        self.agents.append(agent)
        return agent

    def megabytes(self, field: str = "VmRSS") -> float:
        """Returns the memory of the largest agent."""
        return max(agent.megabytes(field) for agent in self.agents)


@cache
def _import_client(directory: Path) -> ModuleType:
    """Imports the client in a directory, whichever other one this process has imported."""
    others = _take_client_modules()
    sys.path.insert(0, str(directory))
    try:
        return importlib.import_module("roundelay")
    finally:
        sys.path.remove(str(directory))
        _take_client_modules()
        sys.modules.update(others)


def _take_client_modules() -> dict[str, ModuleType]:
    names = [name for name in sys.modules if name.partition(".")[0] == "roundelay"]
    return {name: sys.modules.pop(name) for name in names}
