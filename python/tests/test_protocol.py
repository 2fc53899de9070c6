"""The client refuses an agent with another protocol number, and changes nothing there."""

import asyncio
import time
from collections.abc import Callable, Iterator
from functools import partial
from tempfile import TemporaryDirectory

import grpc
import pytest

import api
import roundelay
from api import PROTOCOL, Proto, boot_ns
from fakes import FakeAgent, disconnect
from processes import Agent, released_program, reserved, wait_until
from roundelay import aio

UPGRADE = "restart the agent with the new program, following the upgrade steps in the changelog"
LATER = {"roundelay-protocol": "99", "roundelay-version": "7.1.0"}
LATER_REFUSAL = (
    rf"runs version 7\.1\.0, .* \(version {roundelay.__version__}\); use the client of version 7\.1\.0"
)


def take_lock(**options: object) -> None:
    with roundelay.lock("a", **options):
        pytest.fail("the block has begun")


async def take_lock_in_task(**options: object) -> None:
    async with aio.lock("a", **options):
        pytest.fail("the block has begun")


async def read_in_task(**options: object) -> None:
    async with aio.subscribe(**options) as rumors:
        await anext(rumors)


CALLS: dict[str, Callable[..., object]] = {
    "lock": take_lock,
    "acquire": partial(roundelay.acquire, "a", ttl=60),
    "release": partial(roundelay.release, "a", "id"),
    "send": partial(roundelay.send, "a"),
    "set": partial(roundelay.set, "a", "b"),
    "get": partial(roundelay.get, "a"),
    "members": roundelay.members,
    "subscribe": lambda **options: next(roundelay.subscribe(**options)),
    "named": lambda **options: next(roundelay.subscribe(name="app", **options)),
    "deliveries": lambda **options: next(roundelay.deliveries(**options)),
    "aio.lock": lambda **options: asyncio.run(take_lock_in_task(**options)),
    "aio.publish": lambda **options: asyncio.run(aio.publish("a", "b", **options)),
    "aio.subscribe": lambda **options: asyncio.run(read_in_task(**options)),
}


@pytest.fixture(scope="module")
def released() -> Iterator[Agent]:
    """An agent of version 0.2.0, which has the number 3."""
    program = released_program("ed2e1caf")
    with (
        reserved(1) as (address,),
        TemporaryDirectory() as home,
        Agent("web1", address, f"--data-dir={home}", program=program) as agent,
    ):
        yield agent


def test_number_and_version_are_those_of_the_agent(other: str) -> None:
    path, _, _ = api.method("Status")
    with grpc.insecure_channel(other) as channel:
        _, call = channel.unary_unary(path).with_call(b"")

    headers = dict(call.initial_metadata())
    assert headers["roundelay-protocol"] == PROTOCOL
    assert headers["roundelay-version"] == roundelay.__version__


def test_each_call_states_the_number(fake: FakeAgent) -> None:
    numbers = []

    def answer(_request: object, context: grpc.ServicerContext) -> dict[str, object]:
        numbers.append(dict(context.invocation_metadata()).get("roundelay-protocol"))
        return {}

    fake.methods["PauseJob"] = answer
    roundelay.pause("a")
    assert numbers == [PROTOCOL]


@pytest.mark.parametrize("timeout", [None, 3600])
@pytest.mark.parametrize("call", CALLS)
def test_agent_of_the_release_is_refused_at_once(released: Agent, call: str, timeout: float | None) -> None:
    with pytest.raises(roundelay.Refused) as failed:
        CALLS[call](timeout=timeout, agent=released.address)

    assert str(failed.value) == (
        f"cannot use {released.address}: the agent runs version 0.2.0, whose protocol differs from that of "
        f"this client (version {roundelay.__version__}); {UPGRADE}, or use the client of version 0.2.0"
    )


def test_agent_with_a_later_number_is_refused(fake: FakeAgent) -> None:
    fake.headers = LATER
    with pytest.raises(roundelay.Refused, match=LATER_REFUSAL):
        roundelay.send("a", timeout=3600)


@pytest.mark.parametrize(
    ("call", "method"), [("send", "Send"), ("acquire", "Detach"), ("release", "Release")]
)
def test_upgrade_during_a_change_leaves_its_outcome_unknown(fake: FakeAgent, call: str, method: str) -> None:
    def upgrade(request: object, context: grpc.ServicerContext) -> None:
        fake.headers = LATER
        disconnect(request, context)

    fake.methods[method] = upgrade
    with pytest.raises(roundelay.OutcomeUnknown, match=LATER_REFUSAL) as failed:
        CALLS[call](timeout=3600)
    assert not isinstance(failed.value, roundelay.NotSent)


def test_upgrade_ends_a_stream_that_would_wait_for_its_agent(fake: FakeAgent) -> None:
    def listen(request: object, context: grpc.ServicerContext) -> Iterator[object]:
        yield {"cursor": b"\x01"}
        wait_until(lambda: fake.headers is LATER)
        disconnect(request, context)

    fake.methods["Listen"] = listen
    with roundelay.subscribe(name="app") as rumors:
        fake.headers = LATER
        with pytest.raises(roundelay.Refused, match=LATER_REFUSAL):
            next(rumors)


def test_upgrade_ends_a_lock(fake: FakeAgent) -> None:
    def grant(request: Proto, context: grpc.ServicerContext) -> Iterator[object]:
        yield {"held": {"hold": "id"}}
        yield {"granted": {"deadline_ns": boot_ns() + 5 * 10**9}}
        wait_until(lambda: fake.headers is LATER)
        disconnect(request, context)

    def work() -> None:
        fake.headers = LATER
        time.sleep(600)

    fake.methods["Lock"] = grant
    with pytest.raises(roundelay.LockLost, match=LATER_REFUSAL), roundelay.lock("a"):
        work()
