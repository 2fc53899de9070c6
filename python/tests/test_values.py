"""Topics have a current value, and subscriptions cover several topics."""

import asyncio
import signal
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta

import pytest

import roundelay
from processes import PROGRAM, Machine, group, run, wait_until
from roundelay import aio


def test_value_is_read_replaced_and_removed(local: Machine, remote: str, topic: str) -> None:
    assert roundelay.get(topic) is None
    roundelay.publish(topic, "v1", retain=True, agent=remote)
    wait_until(lambda: roundelay.get(topic) is not None)

    with roundelay.subscribe(topic) as rumors:
        first = rumors.get(60)
        assert (first.text, first.origin, first.retained) == ("v1", "first", True)
        assert abs(datetime.now(UTC) - first.time) < timedelta(minutes=5)

        asyncio.run(aio.publish(topic, b"\xff", retain=True))
        assert rumors.get(60).payload == asyncio.run(aio.get(topic)).payload == b"\xff"

        asyncio.run(aio.remove(topic))
        assert rumors.get(60).removed
    assert roundelay.get(topic) is None


def test_write_waits_for_other_nodes(other: str, topic: str) -> None:
    assert roundelay.set(topic, "v1", wait="all").reached == 2
    assert roundelay.get(topic, agent=other).text == "v1"
    assert asyncio.run(aio.remove(topic, wait=2)).reached == 2
    assert roundelay.get(topic, agent=other) is None

    with pytest.raises(roundelay.TooFewNodes, match=r"have confirmed the message .* keeps spreading"):
        asyncio.run(aio.set(topic, "v2", wait=3, timeout=1))
    assert roundelay.get(topic).text == "v2"


@pytest.mark.usefixtures("other")
def test_receipt_says_if_the_value_is_unchanged(topic: str) -> None:
    assert not roundelay.set(topic, "v1", id="first").repeated
    roundelay.set(topic, "v2")

    assert roundelay.set(topic, "v1", id="first").repeated
    assert roundelay.publish(topic, "v3").keeps_value
    assert roundelay.get(topic).text == "v2"


@pytest.mark.usefixtures("fake")
def test_likely_mistakes_are_refused() -> None:
    with pytest.raises(ValueError, match="empty"):
        roundelay.set("config", "")
    for wait in (True, 0, "2"):
        with pytest.raises(ValueError, match="number of agents"):
            roundelay.set("config", "v1", wait=wait)


def test_pattern_returns_all_pages(local: Machine, topic: str) -> None:
    payloads = [bytes([number]) * (1 << 20) for number in range(6)]
    for number, payload in enumerate(payloads):
        roundelay.publish(f"{topic}/{number}", payload, retain=True)

    assert [value.payload for value in roundelay.values(f"{topic}/*")] == payloads
    assert asyncio.run(aio.values(f"{topic}/none*")) == []
    with pytest.raises(roundelay.Refused, match="1 MiB"):
        roundelay.publish(topic, payloads[0] + b"!", retain=True)

    for number in range(len(payloads)):
        roundelay.remove(f"{topic}/{number}")


def test_command_continues_a_subscription_to_several_topics(local: Machine, topic: str) -> None:
    topics = [f"{topic}/b", f"{topic}/a*"]
    for suffix in ("a1", "b", "c"):
        roundelay.publish(f"{topic}/{suffix}", suffix)

    with roundelay.subscribe(topics, once=True, name="both") as rumors:
        assert [rumor.text for rumor in rumors] == ["a1", "b"]

    roundelay.publish(f"{topic}/a2", "a2")
    assert run(PROGRAM, "subscribe", *reversed(topics), "--as=both", "--once", "--raw") == "a2"


def test_lock_carries_values_to_other_threads() -> None:
    # Of two members, only the first one can continue alone.
    with group(2) as (other, own), ThreadPoolExecutor() as threads:
        with roundelay.lock("state", agent=own.address):
            roundelay.set("state", "v1", agent=own.address)
            assert not roundelay.get("state", agent=own.address).may_be_old

            other.send_signal(signal.SIGSTOP)
            with pytest.raises(roundelay.Error):
                threads.submit(roundelay.get, "unread", timeout=1, agent=own.address).result()
            with pytest.raises(roundelay.Error):
                threads.submit(roundelay.set, "state", "v2", timeout=1, agent=own.address).result()
            other.send_signal(signal.SIGCONT)

        other.kill()
        wait_until(lambda: roundelay.get("state", agent=own.address).may_be_old)
