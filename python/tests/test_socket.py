"""The client at the Unix socket of an agent."""

import asyncio
import os
import sys
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

import roundelay
from processes import PROGRAM, Agent, require, reserved, run
from roundelay import aio


@pytest.fixture(scope="module")
def served() -> Iterator[tuple[Path, str]]:
    """The socket and the TCP address of an agent that serves only the socket."""
    with reserved(1) as [address], TemporaryDirectory() as home:
        # These characters have a meaning in the addresses of gRPC.
        socket = Path(home, "a 100%?#.sock")
        run(PROGRAM, "key", "generate", f"{home}/key")
        flags = [f"--group-key={home}/key", f"--data-dir={home}/data", f"--socket={socket}", "--socket-only"]
        with Agent("web1", address, "--lease=20s", *flags):
            yield socket, address


def test_path_is_an_address(served: tuple[Path, str], monkeypatch: pytest.MonkeyPatch) -> None:
    socket, _ = served
    monkeypatch.chdir(socket.parent)
    for agent in [socket, str(socket), socket.name, f"unix:{socket}", f"unix://{socket}"]:
        with roundelay.lock("a", agent=agent):
            position = roundelay.send("hello", agent=agent)
        with roundelay.deliveries(position, agent=agent) as messages:
            assert next(messages).text == "hello"


def test_asyncio_uses_the_socket(served: tuple[Path, str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("ROUNDELAY_AGENT", str(served[0]))

    async def main() -> str:
        async with aio.lock("a"), aio.subscribe("news") as rumors:
            await aio.publish("news", "hello")
            return (await anext(rumors)).text

    assert asyncio.run(main()) == "hello"


def test_errors_name_the_remedy(served: tuple[Path, str]) -> None:
    socket, address = served
    with pytest.raises(roundelay.Refused, match="only at its socket; set ROUNDELAY_AGENT=/"):
        roundelay.publish("news", "hello", agent=address)
    with pytest.raises(roundelay.NoAgent, match="no agent at /"):
        roundelay.publish("news", "hello", agent=socket.with_name("missing"))


def test_permission_is_denied(served: tuple[Path, str]) -> None:
    socket, _ = served
    unprivileged = ["setpriv", "--bounding-set", "-dac_override"] if os.geteuid() == 0 else []
    require(*unprivileged[:1])
    script = "import roundelay\ntry: roundelay.send('a')\nexcept roundelay.Refused as error: print(error)"
    variables = {"ROUNDELAY_AGENT": str(socket), "PYTHONPATH": str(Path(roundelay.__file__).parents[1])}
    socket.chmod(0)
    try:
        output = run(*unprivileged, sys.executable, "-c", script, **variables)
    finally:
        socket.chmod(0o600)
    assert output.startswith("permission denied for the socket")
