from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from fakes import FakeAgent
from processes import Agent, Machine, group


@pytest.fixture(autouse=True)
def _own_state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Keeps agents and readers out of the real home."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "xdg"))


@pytest.fixture(scope="session")
def pair() -> Iterator[list[Agent]]:
    with group(2) as agents:
        yield agents


@pytest.fixture
def other(pair: list[Agent], monkeypatch: pytest.MonkeyPatch) -> str:
    """Makes one agent the default, and returns the address of the other."""
    monkeypatch.setenv("ROUNDELAY_AGENT", pair[0].address)
    return pair[1].address


@pytest.fixture
def fake(monkeypatch: pytest.MonkeyPatch) -> Iterator[FakeAgent]:
    """The default agent, which needs no process."""
    with closing(FakeAgent()) as agent:
        monkeypatch.setenv("ROUNDELAY_AGENT", agent.address)
        yield agent


@pytest.fixture
def stack() -> Iterator[ExitStack]:
    with ExitStack() as stack:
        yield stack


@pytest.fixture(scope="session")
def machines() -> Iterator[dict[str, Machine]]:
    """A group that keeps its majority without the machines "member" and "observer"."""
    with ExitStack() as stack:
        members = [Machine(stack, name) for name in ("first", "second", "member")]
        for member in members:
            member.found_with(members)
            member.start(waits=False)
        for member in members:
            member.wait_for_group()

        observer = Machine(stack, "observer", "--join", members[0].address, "--observer").start()
        yield {machine.name: machine for machine in (*members, observer)}


@pytest.fixture(params=["member", "observer"])
def local(
    request: pytest.FixtureRequest, machines: dict[str, Machine], monkeypatch: pytest.MonkeyPatch
) -> Iterator[Machine]:
    """The machine of the default agent, which the test may stop."""
    machine = machines[request.param]
    monkeypatch.setenv("ROUNDELAY_AGENT", machine.address)
    yield machine

    if machine.agent.poll() is not None:
        machine.start()


@pytest.fixture
def remote(machines: dict[str, Machine]) -> str:
    """The address of another agent in the group of `local`."""
    return machines["first"].address


@pytest.fixture
def topic(request: pytest.FixtureRequest) -> str:
    """A name that no other test uses."""
    return request.node.name


@pytest.fixture(autouse=True)
def state_dir(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("ROUNDELAY_STATE_DIR", str(tmp_path / "state"))
    return tmp_path / "state"
