"""A call with a timeout waits for its agent, and does not repeat a write that the agent cannot recognize."""

import asyncio
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import grpc
import pytest

import roundelay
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
            waiter = pool.submit(fence_of, topic, 60)
            wait_until(lambda: '"waiting":1' in run(PROGRAM, "locks", topic, "--output=json"))
            local.stop()
            local.start()
        assert waiter.result() > first.fence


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
            assert (timeout or 0) <= time.monotonic() - began < 4


def test_request_to_a_suspended_agent_is_not_sent(stack: ExitStack) -> None:
    machine = Machine(stack, "web1").start()
    position = roundelay.send("before", agent=machine.address)

    machine.suspend()
    with pytest.raises(roundelay.NotSent):
        roundelay.send("never", timeout=0.3, agent=machine.address)

    machine.agent.send_signal(signal.SIGCONT)
    assert roundelay.send("after", agent=machine.address) == position + 1


def test_write_that_has_arrived_is_not_repeated() -> None:
    received = []

    def send(request: bytes, context: grpc.ServicerContext) -> None:
        received.append(request)
        # Without an outcome, this is what the client sees of a connection that breaks.
        context.abort(grpc.StatusCode.UNAVAILABLE, "Socket closed")

    methods = {"Status": lambda *_: b"", "Send": send}
    handlers = {name: grpc.unary_unary_rpc_method_handler(method) for name, method in methods.items()}
    with ThreadPoolExecutor(1) as pool:
        server = grpc.server(
            pool, [grpc.method_handlers_generic_handler("roundelay.client.v1.Agent", handlers)]
        )
        port = server.add_insecure_port("127.0.0.1:0")
        server.start()
        try:
            with pytest.raises(roundelay.OutcomeUnknown) as failed:
                roundelay.send("once", timeout=60, agent=f"127.0.0.1:{port}")
        finally:
            server.stop(None).wait()

    assert not isinstance(failed.value, roundelay.NotSent)
    assert len(received) == 1
