"""Locks that outlive their agent, and detached holds."""

import asyncio
import signal
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress

import grpc
import pytest

import api
import roundelay
from api import Proto
from processes import PROGRAM, Agent, group, run, wait_until
from roundelay import aio

#: Seconds. No such hold expires during a test.
LONG = 3600
SIGNALS = pytest.mark.parametrize("stop", [signal.SIGTERM, signal.SIGKILL], ids=lambda stop: stop.name)


@pytest.fixture
def trio(monkeypatch: pytest.MonkeyPatch) -> Iterator[list[Agent]]:
    """A group that keeps its majority without the last agent, which is the default one."""
    with group(3) as agents:
        monkeypatch.setenv("ROUNDELAY_AGENT", agents[-1].address)
        yield agents


def ask(agent: Agent, method: str, **fields: object) -> Proto:
    return api.ask(agent.address, method, **fields)


def request_lock(channel: grpc.Channel, fields: dict[str, object]) -> Iterator[Proto]:
    path, request, event = api.method("Lock")
    stub = channel.unary_stream(path, request.SerializeToString, event.FromString)
    return stub(request(**fields), wait_for_ready=True)


def fences(agent: Agent, name: str) -> list[int]:
    """Asks who holds a lock. After a crash, an attempt to acquire it would have to wait for a lease."""
    return [holder.fence for holder in ask(agent, "Holders", lock=name).holders]


def await_event(call: Iterator[Proto], kind: str) -> Proto:
    return next(getattr(event, kind) for event in call if event.HasField(kind))


@SIGNALS
def test_lock_survives_a_restart_of_its_agent(trio: list[Agent], stop: signal.Signals) -> None:
    other, _, agent = trio
    with ExitStack() as stack:
        with roundelay.lock("plain") as plain, roundelay.lock("long", ttl=LONG) as long:
            # Without a ttl, a lock becomes a hold a moment after its grant.
            wait_until(lambda: ask(other, "Status").holds.count == 2)

            agent.send_signal(stop)
            stack.enter_context(agent.successor())
            assert (fences(other, "plain"), fences(other, "long")) == ([plain.fence], [long.fence])

        wait_until(lambda: ask(other, "Status").holds.count == 0)


def test_end_of_a_block_waits_for_the_agent(trio: list[Agent]) -> None:
    other, _, agent = trio

    async def work() -> Agent:
        async with aio.lock("backup", ttl=LONG):
            agent.kill()
            agent.wait()
            restart = asyncio.create_task(asyncio.to_thread(agent.successor))
        return await restart

    with asyncio.run(work()):
        wait_until(lambda: ask(other, "Status").holds.count == 0)


def test_work_stops_if_the_agent_does_not_return() -> None:
    def work() -> None:
        # The end of this block must not keep the outer one from ending.
        with roundelay.lock("inner", ttl=LONG, agent=agent.address):
            agent.kill()
            agent.wait()
        time.sleep(600)

    def take_over() -> float:
        with roundelay.lock("backup", agent=other.address):
            return time.monotonic()

    with group(3, lease=3) as (other, _, agent), ThreadPoolExecutor() as pool:
        with (  # noqa: PT012
            pytest.raises(roundelay.LockLost, match=r"backup: .* in time"),
            roundelay.lock("backup", ttl=4, agent=agent.address),
        ):
            taken = pool.submit(take_over)
            work()
        assert time.monotonic() < taken.result()


@SIGNALS
def test_job_of_a_grpc_client_is_recorded_after_a_restart(trio: list[Agent], stop: signal.Signals) -> None:
    other, _, agent = trio
    request = {"lock": "backup", "job": {"period_ms": 3_600_000}, "hold": True, "ttl_ms": LONG * 1000}
    with grpc.insecure_channel(agent.address, [("grpc.max_reconnect_backoff_ms", 150)]) as channel:
        first = request_lock(channel, request)
        hold = await_event(first, "held").hold
        fence = await_event(first, "granted").fence
        agent.send_signal(stop)

        with agent.successor():
            while True:
                call = request_lock(channel, request | {"resume": hold})
                with suppress(grpc.RpcError):
                    ticket = await_event(call, "granted").ticket
                    break
                is_answer = "roundelay-outcome" in dict(call.trailing_metadata())
                assert call.code() == grpc.StatusCode.UNAVAILABLE or not is_answer, call.details()
                time.sleep(0.05)
            ask(agent, "Unlock", ticket=ticket, exit_code=0)
            (job,) = ask(other, "Jobs").jobs
            assert (job.success.machine, job.success.fence) == ("web3", fence)


def test_acquire_does_not_wait_behind_its_own_hold(trio: list[Agent]) -> None:
    other, slow, agent = trio
    # The token then rests at the agent.
    with roundelay.lock("deploy"):
        slow.send_signal(signal.SIGSTOP)

    with ThreadPoolExecutor() as pool:
        acquired = pool.submit(roundelay.acquire, "deploy", ttl=LONG, timeout=60)
        wait_until(lambda: ask(other, "Status").holds.count == 1)
        agent.kill()
        slow.send_signal(signal.SIGCONT)

        with agent.successor():
            fence = acquired.result().fence
            assert fences(other, "deploy") == [fence]


def test_detached_hold_is_renewed_and_released_elsewhere(other: str) -> None:
    hold = roundelay.acquire("deploy", ttl=LONG, note="release 2.1")
    assert (hold.name, hold.slot, hold.ttl) == ("deploy", None, LONG)
    assert 0 < hold.valid_for <= LONG
    assert "release 2.1" in run(PROGRAM, "locks")
    with pytest.raises(roundelay.LockBusy):
        roundelay.acquire("deploy", ttl=LONG, timeout=0, agent=other)

    for step in (roundelay.renew, roundelay.release):
        with pytest.raises(roundelay.NotHeld):
            step("another lock", hold.id)
        with pytest.raises(roundelay.Refused, match="16 hexadecimal digits"):
            step("deploy", "")
        with pytest.raises(TypeError, match=r"Hold\.id"):
            step("deploy", hold)

    assert roundelay.renew("deploy", hold.id, agent=other).fence == hold.fence
    roundelay.release("deploy", hold.id, agent=other)
    with roundelay.lock("deploy", timeout=0) as lock:
        assert lock.fence > hold.fence
    for step in (roundelay.renew, roundelay.release):
        with pytest.raises(roundelay.NotHeld):
            step("deploy", hold.id)


def test_broken_hold_blocks_its_lock_until_it_is_released(other: str) -> None:
    async def main() -> None:
        assert await aio.break_lock("printer") == []
        hold = await aio.acquire("printer", ttl=LONG, permits=1, note="posters")
        assert hold.slot == 0

        holders = await aio.break_lock("printer", by="alice", agent=other)
        assert holders == [roundelay.Holder("web1", hold.fence, "posters")]
        with pytest.raises(roundelay.LockBroken, match="alice"):
            await aio.renew("printer", hold.id)
        with pytest.raises(roundelay.LockBusy):
            await aio.acquire("printer", ttl=LONG, permits=1, timeout=0)

        await aio.release("printer", hold.id)
        async with aio.lock("printer", permits=1, timeout=0) as lock:
            assert lock.fence > hold.fence

    asyncio.run(main())
