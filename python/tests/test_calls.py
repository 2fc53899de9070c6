"""A call with a timeout waits for its agent, and does not repeat a write that the agent cannot recognize."""

import asyncio
import signal
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from functools import partial

import grpc
import pytest

import roundelay
from fakes import FakeAgent, disconnect, refuse
from processes import PROGRAM, Machine, reserved, run, wait_until
from roundelay import aio


def fence_of(name: str, timeout: float | None, agent: str | None = None) -> int:
    with roundelay.lock(name, timeout=timeout, agent=agent) as lock:
        return lock.fence


def test_calls_with_a_timeout_wait_for_the_agent(local: Machine, topic: str) -> None:
    hold = roundelay.acquire(f"{topic} held", ttl=3600)
    local.stop()

    with ThreadPoolExecutor(8) as pool:
        calls = [
            pool.submit(roundelay.publish, topic, "waited", timeout=60),
            pool.submit(roundelay.send, "waited", timeout=60),
            pool.submit(asyncio.run, aio.send("waited", timeout=60)),
            pool.submit(fence_of, topic, 60),
            pool.submit(roundelay.acquire, f"{topic} detached", ttl=2, timeout=60),
            pool.submit(roundelay.renew, hold.name, hold.id, timeout=60),
            pool.submit(roundelay.members, timeout=60),
        ]
        time.sleep(0.3)
        assert not any(call.done() for call in calls)

        local.start()
        assert all(call.result() for call in calls)
    roundelay.release(hold.name, hold.id)


def test_wait_for_a_lock_survives_a_restart(local: Machine, remote: str, topic: str) -> None:
    with ThreadPoolExecutor() as pool:
        with roundelay.lock(topic, agent=remote) as first:
            waiters = [pool.submit(fence_of, topic, timeout) for timeout in (60, None)]
            wait_until(lambda: '"waiting":2' in run(PROGRAM, "locks", topic, "--output=json"))
            local.stop()
            local.start()
        assert all(waiter.result() > first.fence for waiter in waiters)


@pytest.mark.parametrize("timeout", [None, 0.3])
def test_request_without_an_agent_is_not_sent(timeout: float | None, monkeypatch: pytest.MonkeyPatch) -> None:
    calls = [
        lambda: roundelay.send("a", timeout=timeout),
        lambda: asyncio.run(aio.publish("news", "a", timeout=timeout)),
        lambda: roundelay.acquire("a", ttl=60, timeout=timeout),
        lambda: roundelay.jobs(timeout=timeout),
        lambda: fence_of("a", timeout),
    ]

    with reserved(1) as (address,):
        monkeypatch.setenv("ROUNDELAY_AGENT", address)
        for call in calls:
            began = time.monotonic()
            with pytest.raises(roundelay.NotSent, match=address):
                call()
            assert (timeout or 0) <= time.monotonic() - began < 60


def test_request_to_a_suspended_agent_is_not_sent(stack: ExitStack) -> None:
    machine = Machine(stack, "web1").start()
    position = roundelay.send("before", agent=machine.address)

    machine.suspend()
    with pytest.raises(roundelay.NotSent):
        roundelay.send("never", timeout=0.3, agent=machine.address)

    machine.agent.send_signal(signal.SIGCONT)
    assert roundelay.send("after", agent=machine.address) == position + 1


def test_write_that_has_arrived_is_not_repeated(fake: FakeAgent) -> None:
    received = []

    def send(request: object, context: grpc.ServicerContext) -> None:
        received.append(request)
        disconnect(request, context)

    fake.methods = {"Status": lambda *_: {}, "Send": send}
    with pytest.raises(roundelay.OutcomeUnknown) as failed:
        roundelay.send("once", timeout=60)

    assert not isinstance(failed.value, roundelay.NotSent)
    assert len(received) == 1


def test_calls_end_if_the_agent_freezes_during_them(stack: ExitStack) -> None:
    def freezing(method: str) -> FakeAgent:
        def freeze(request: object, context: grpc.ServicerContext) -> None:
            agent.is_frozen = True
            agent.status(request, context)
            disconnect(request, context)

        agent = stack.enter_context(closing(FakeAgent()))
        agent.methods[method] = freeze
        return agent

    def outcome(method: str, call: Callable[..., object], timeout: float | None) -> roundelay.Error:
        # On a busy machine, the time may be over before the request has arrived.
        for _ in range(10):
            agent = freezing(method)
            with pytest.raises(roundelay.Error) as failed:
                call(timeout=timeout, agent=agent.address)
            if agent.is_frozen:
                break
        return failed.value

    calls = {
        "Lock": partial(fence_of, "a"),
        "Detach": partial(roundelay.acquire, "a", ttl=60),
        "Release": partial(roundelay.release, "a", "id"),
        "Send": lambda **options: asyncio.run(aio.send("a", **options)),
    }
    with ThreadPoolExecutor(12) as pool:
        results = [
            pool.submit(outcome, method, call, timeout)
            for method, call in calls.items()
            for timeout in (None, 0, 1)
        ]
        assert all(isinstance(result.result(120), roundelay.OutcomeUnknown) for result in results)


def test_call_without_a_timeout_waits_for_an_agent_that_responds(fake: FakeAgent) -> None:
    fake.methods["Send"] = lambda *_: time.sleep(6) or {"position": 7}
    assert roundelay.send("slow") == 7


def test_timeout_of_zero_makes_one_attempt(fake: FakeAgent, caplog: pytest.LogCaptureFixture) -> None:
    fake.methods["Send"] = lambda *_: {"position": 7}
    assert roundelay.send("now", timeout=0) == 7

    fake.methods["Values"] = lambda *_: {"catch_up": "CATCH_UP_RUNNING"}
    with pytest.raises(roundelay.Unavailable, match="caught up"):
        roundelay.get("config", local=True, timeout=0)

    fake.methods["Values"] = lambda *_: {
        "catch_up": "CATCH_UP_RUNNING",
        "values": [{"message": {"payload": b"old"}}],
    }
    assert roundelay.get("config", local=True, timeout=0).text == "old"
    assert "out of date" in caplog.text


def test_repetition_is_reported_after_a_restart(fake: FakeAgent) -> None:
    answers = iter([refuse, disconnect, lambda *_: {"position": 7}])
    fake.methods["Send"] = lambda *call: next(answers)(*call)
    fake.methods["Status"] = lambda *call: fake.status(*call) | {"position": 9}
    assert roundelay.send("pay", id="order").repeated


def test_try_does_not_wait_for_a_group_that_changes(fake: FakeAgent) -> None:
    def lock(_request: object, context: grpc.ServicerContext) -> Iterator[object]:
        yield {"waiting": {"within_ms": 12_000}}
        wait_until(lambda: not context.is_active())

    fake.methods["Lock"] = lock
    with pytest.raises(roundelay.Unavailable, match=r"whether the lock is free|no answer"):
        fence_of("a", 0)


@pytest.mark.parametrize("topic", [None, ""])
@pytest.mark.usefixtures("fake")
def test_value_needs_a_topic(topic: str) -> None:
    with pytest.raises(ValueError, match="needs a topic"):
        roundelay.set(topic, "v1")
    with pytest.raises(ValueError, match="needs a topic"):
        roundelay.publish(topic, "v1", retain=True)
    with pytest.raises(ValueError, match="needs a topic"):
        roundelay.remove(topic)
