"""Streams continue after restarts, interruptions and timeouts, at members and at observers."""

import asyncio
import signal
import sys
import threading
import time
import traceback
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from itertools import islice
from types import FrameType

import pytest

import roundelay
from processes import Machine, wait_until
from roundelay import aio


def texts(stream: Iterator[roundelay.Rumor | roundelay.Message], count: int) -> list[str]:
    return [message.text for message in islice(stream, count)]


def test_streams_continue_after_a_restart(
    local: Machine, remote: str, topic: str, caplog: pytest.LogCaptureFixture
) -> None:
    def write(text: str) -> None:
        roundelay.publish(topic, text, agent=remote)
        roundelay.send(text, agent=remote)

    async def main() -> None:
        with roundelay.subscribe(topic) as rumors, roundelay.deliveries() as messages:
            # The idle streams are read only at the end.
            async with aio.subscribe(topic, fifo=True) as idle_rumors, aio.deliveries() as idle_messages:
                for text in ("one", "two"):
                    local.stop()
                    write(text)
                    local.start()
                    assert texts(rumors, 1) == texts(messages, 1) == [text]

                write("three")
                assert texts(rumors, 1) == texts(messages, 1) == ["three"]
                for stream in (idle_rumors, idle_messages):
                    assert [(await stream.get()).text for _ in range(3)] == ["one", "two", "three"]

    # The agent has to have the messages of earlier tests.
    roundelay.send("before")
    asyncio.run(main())
    assert "waiting for it" in caplog.text
    assert "position 1 again" not in caplog.text


def test_read_timeout_leaves_the_stream_usable(local: Machine, topic: str) -> None:
    async def main() -> None:
        with roundelay.subscribe(topic) as blocking:
            async with aio.subscribe(topic) as rumors:
                with pytest.raises(TimeoutError):
                    blocking.get(timeout=0.05)
                with pytest.raises(TimeoutError):
                    await rumors.get(timeout=0.05)

                await aio.publish(topic, "late")
                assert blocking.get(60).text == (await rumors.get(60)).text == "late"

        with pytest.raises(roundelay.StreamClosed):
            blocking.get()
        with pytest.raises(roundelay.StreamClosed):
            await rumors.get()

    asyncio.run(main())


def test_stream_begins_with_earlier_messages(local: Machine, topic: str) -> None:
    with roundelay.subscribe(f"{topic}/*") as rumors:
        for ending in "ab*":
            roundelay.publish(f"{topic}/{ending}", ending)
        assert texts(rumors, 3) == ["a", "b", "*"]

    for options, first in [({"since": 600}, "a"), ({"last": 2}, "b"), ({"last": 9, "exact": True}, "*")]:
        with roundelay.subscribe(f"{topic}/*", **options) as rumors:
            assert next(rumors).text == first
    with pytest.raises(ValueError, match="only one"):
        roundelay.subscribe(topic, last=1, since=1)


def test_once_ends_with_the_last_message(local: Machine) -> None:
    position = roundelay.send("one")
    roundelay.send("two")
    with roundelay.deliveries(position, once=True) as messages:
        assert [message.text for message in messages] == ["one", "two"]


def test_lost_lock_leaves_the_stream_usable(local: Machine, topic: str) -> None:
    with roundelay.subscribe(topic) as rumors:
        with pytest.raises(roundelay.LockLost), roundelay.lock(topic, ttl=600):  # noqa: PT012
            threading.Timer(0.1, roundelay.break_lock, [topic]).start()
            next(rumors)

        roundelay.publish(topic, "next job")
        assert next(rumors).text == "next job"


@pytest.mark.usefixtures("other")
@pytest.mark.parametrize("name", [None, "reader"])
def test_interruptions_lose_no_message(topic: str, name: str | None) -> None:
    sent = [str(number) for number in range(150)]
    received = []
    interruptions = 0

    def interrupt(frame: FrameType) -> None:
        callers = [caller.f_code for caller, _ in traceback.walk_stack(frame)]
        if roundelay.Stream.__next__.__code__ in callers:
            raise KeyboardInterrupt

    def interrupt_after(calls: int) -> None:
        """Python runs a signal handler when a function begins, and when a call of C code returns."""

        def count(frame: FrameType, event: str, _argument: object) -> None:
            nonlocal calls
            calls -= event in ("call", "c_return")
            if calls == 0:
                sys.setprofile(None)
                interrupt(frame)

        sys.setprofile(count)

    with roundelay.subscribe(topic, name=name) as rumors:
        for text in [*sent, "end"]:
            roundelay.publish(topic, text)

        while "end" not in received:
            try:
                interrupt_after(1 + (len(received) + interruptions) % 97)
                received.append(next(rumors).text)
            except KeyboardInterrupt:
                interruptions += 1
            finally:
                sys.setprofile(None)

    assert received == [*sent, "end"]
    assert interruptions > 20


def test_threads_share_a_stream(local: Machine, topic: str) -> None:
    def work() -> list[str]:
        return list(iter(lambda: next(rumors).text, "end"))

    sent = [f"{number:03}" for number in range(100)]
    with ThreadPoolExecutor() as pool, roundelay.subscribe(topic) as rumors:
        for text in [*sent, "end", "end", "end"]:
            roundelay.publish(topic, text)

        workers = [pool.submit(work) for _ in range(3)]
        assert sorted(text for worker in workers for text in worker.result()) == sent


def test_tasks_share_a_stream_and_cancel_reads(local: Machine, topic: str) -> None:
    sent = [f"{number:03}" for number in range(100)]
    received = []

    async def work(rumors: aio.Stream[roundelay.Rumor], patience: float) -> None:
        while len(received) < len(sent):
            with suppress(TimeoutError):
                async with asyncio.timeout(patience):
                    received.append((await anext(rumors)).text)

    async def main() -> None:
        async with aio.subscribe(topic) as rumors, asyncio.TaskGroup() as tasks:
            for patience in (0.0005, 0.001, 0.05):
                tasks.create_task(work(rumors, patience))
            for text in sent:
                await aio.publish(topic, text)

    asyncio.run(main())
    assert sorted(received) == sent


def test_only_named_streams_wait_without_a_limit(stack: ExitStack, monkeypatch: pytest.MonkeyPatch) -> None:
    machine = Machine(stack, "web1")
    monkeypatch.setenv("ROUNDELAY_AGENT", machine.address)

    with roundelay.subscribe("news") as early, pytest.raises(roundelay.NoAgent):
        next(early)
    with pytest.raises(roundelay.NoAgent):
        roundelay.subscribe("news", name="reader", timeout=0.2)

    threading.Timer(0.5, machine.start, [False]).start()
    with roundelay.subscribe("news", name="reader") as named, roundelay.subscribe("news") as plain:
        killed = time.monotonic()
        machine.kill()
        with pytest.raises(roundelay.NoAgent):
            next(plain)
        assert time.monotonic() - killed > 25
        with pytest.raises(TimeoutError, match="lost the agent"):
            named.get(timeout=0.5)

        machine.start()
        roundelay.publish("news", "back")
        assert next(named).text == "back"


def test_gaps_are_reported(
    stack: ExitStack, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setenv("ROUNDELAY_AGENT", Machine(stack, "web1").start().address)
    roundelay.subscribe("news", name="reader").close()
    # An agent would keep a smaller message of a quiet topic.
    roundelay.publish("news", bytes(3 << 20))
    # Together they are more than an agent stores.
    for _ in range(10):
        roundelay.publish("filler", bytes(15 << 20))

    with roundelay.subscribe("news", name="reader", once=True) as rumors:
        assert list(rumors) == []
    assert "messages are missing: published by web1 on this topic" in caplog.text

    with roundelay.subscribe("news", name="reader") as rumors:
        roundelay.publish("news", "after the gap")
        assert next(rumors).missed > 0


@pytest.mark.usefixtures("other")
def test_dropped_stream_frees_its_name() -> None:
    def is_free() -> bool:
        with suppress(roundelay.Refused), roundelay.deliveries(name="reader"):
            return True
        return False

    messages = roundelay.deliveries(name="reader")
    assert not is_free()

    del messages
    wait_until(is_free)


@pytest.mark.usefixtures("other")
def test_unread_stream_does_not_stall_the_others(topic: str) -> None:
    payloads = [bytes([number]) * (3 << 20) for number in range(8)]

    with roundelay.subscribe(topic) as unread, roundelay.subscribe(topic) as read:
        for payload in payloads:
            roundelay.publish(topic, payload)
            assert read.get(60).payload == payload
        assert [unread.get(60).payload for _ in payloads] == payloads


def test_calls_outlast_a_short_freeze_of_their_agent(stack: ExitStack) -> None:
    machine = Machine(stack, "web1").start()
    roundelay.set("before", "x", agent=machine.address, timeout=60)

    with ThreadPoolExecutor() as pool:
        machine.suspend()
        published = pool.submit(roundelay.publish, "news", "x", agent=machine.address)
        acquired = pool.submit(roundelay.acquire, "backup", ttl=60, agent=machine.address)
        time.sleep(7)
        machine.agent.send_signal(signal.SIGCONT)
        assert published.result()
        assert acquired.result().fence


def test_idle_reader_is_warned_of_a_frozen_agent(stack: ExitStack, caplog: pytest.LogCaptureFixture) -> None:
    machine = Machine(stack, "web1").start()

    with roundelay.deliveries(agent=machine.address):
        machine.suspend()
        wait_until(lambda: "does not respond" in caplog.text)
