"""The fixture `roundelay_agent`. pytest loads this module by itself, and the client never imports it."""

from __future__ import annotations

import json
import os
import selectors
import shutil
import subprocess
import sysconfig
from collections.abc import Iterator
from pathlib import Path

import pytest

#: Seconds for the agent to start on a busy machine.
START_TIMEOUT = 60.0
#: These tell a program that it runs under `roundelay lock`. The new agent does not know that lock.
LOCK_VARIABLES = ("ROUNDELAY_LOCK", "ROUNDELAY_LOCKS", "ROUNDELAY_FENCE", "ROUNDELAY_SLOT")


@pytest.fixture
def roundelay_agent(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """Starts an empty agent for one test, makes it the default of all calls, and returns its address."""
    home = tmp_path_factory.mktemp("roundelay")
    command = [str(_find_program()), "agent", "--dev", "--output", "json"]

    # The `monkeypatch` of the test is not used, because its `undo` would lead calls to the real agent.
    with (
        pytest.MonkeyPatch.context() as environment,
        subprocess.Popen(command, cwd=home, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE) as agent,
    ):
        try:
            address = _read_address(agent)
            environment.setenv("ROUNDELAY_AGENT", address)
            environment.setenv("ROUNDELAY_CONFIG", os.devnull)
            environment.setenv("ROUNDELAY_STATE_DIR", str(home))
            for name in LOCK_VARIABLES:
                environment.delenv(name, raising=False)

            yield address
        finally:
            # It keeps nothing, and an orderly stop would wait for the locks that a failed test has left.
            agent.kill()


def _find_program() -> Path:
    """Prefers the program that was installed with this package, which has the same protocol."""
    found = shutil.which("roundelay", path=sysconfig.get_path("scripts")) or shutil.which("roundelay")
    if not found:
        pytest.fail("the program roundelay is missing; install it, or add it to PATH", pytrace=False)
    return Path(found).absolute()


def _read_address(agent: subprocess.Popen[bytes]) -> str:
    assert agent.stdout
    with selectors.DefaultSelector() as selector:
        selector.register(agent.stdout, selectors.EVENT_READ)
        line = agent.stdout.readline() if selector.select(START_TIMEOUT) else b""

    if not line:
        pytest.fail("`roundelay agent --dev` has not started; its stderr says why", pytrace=False)
    return str(json.loads(line)["listen"])
