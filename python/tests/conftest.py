from collections.abc import Iterator

import pytest

from processes import Agent, group


@pytest.fixture(scope="session")
def pair() -> Iterator[list[Agent]]:
    with group(2) as agents:
        yield agents


@pytest.fixture
def other(pair: list[Agent], monkeypatch: pytest.MonkeyPatch) -> str:
    """Makes one agent the default, and returns the address of the other."""
    monkeypatch.setenv("ROUNDELAY_AGENT", pair[0].address)
    return pair[1].address
