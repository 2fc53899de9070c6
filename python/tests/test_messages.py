"""Published and ordered messages, at real agents."""

import asyncio
import copy
import pickle
import threading

import pytest
import yaml

import roundelay
from processes import Agent, group, reserved
from roundelay import aio


def test_subscriber_gets_its_topic(other: str) -> None:
    with roundelay.subscribe("deploys", agent=other) as rumors:
        roundelay.publish("weather", "rain")
        sequence = roundelay.publish("deploys", "web 2.1 ✓")
        rumor = next(rumors)
        assert (rumor.text, rumor.origin, rumor.sequence) == ("web 2.1 ✓", "web1", sequence)
        threading.Timer(0.05, rumors.close).start()
        assert list(rumors) == []


@pytest.mark.usefixtures("other")
def test_pattern_matches_new_and_earlier_rumors() -> None:
    with roundelay.subscribe("log/*") as rumors:
        roundelay.publish("login", "no")
        roundelay.publish("log/web", "yes")
        assert next(rumors).topic == "log/web"
    assert next(roundelay.subscribe("log/web", last=1)).text == "yes"


def test_messages_keep_position_and_bytes(other: str) -> None:
    payloads = [b"", b"\xff\0"]
    sent = [roundelay.Message(payload, roundelay.send(payload), "web1") for payload in payloads]
    with roundelay.deliveries(sent[0].position, agent=other) as messages:
        assert [next(messages) for _ in sent] == sent


@pytest.mark.slow
def test_stream_continues_after_a_gap() -> None:
    with group(1, settings=("--history-size=0",)) as (agent,):
        # More than an agent retains, and each one more than gRPC accepts by default.
        for _ in range(10):
            roundelay.send(bytes(15 << 20), agent=agent.address)
        with roundelay.deliveries(1, agent=agent.address) as messages:
            with pytest.raises(roundelay.MessagesMissed) as gap:
                next(messages)
            assert (gap.value.first, gap.value.last + 1) == (1, next(messages).position)


@pytest.mark.usefixtures("other")
def test_bad_messages_are_refused() -> None:
    with pytest.raises(roundelay.Refused, match="topic"):
        roundelay.publish("a\n", "text")
    with pytest.raises(TypeError):
        roundelay.send(None)


def test_calls_work_while_the_agent_runs() -> None:
    with reserved(1) as (address,):
        with pytest.raises(roundelay.NoAgent, match=f"{address} .*; start the agent"):
            roundelay.publish("news", "early", agent=address)
        with Agent("web1", address):
            assert roundelay.publish("news", "in time", agent=address) == 1


def test_async_streams_survive_a_timeout(other: str) -> None:
    async def main() -> None:
        async with aio.subscribe("async", agent=other) as rumors:
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(anext(rumors), 0.05)
            await aio.publish("async", "hello")
            assert (await anext(rumors)).text == "hello"
        assert [rumor async for rumor in rumors] == []
        position = await aio.send("config v7")
        assert (await anext(aio.deliveries(position, agent=other))).text == "config v7"
        with pytest.raises(roundelay.Refused, match="topic"):
            await anext(aio.subscribe("a\n"))

    asyncio.run(main())


@pytest.mark.usefixtures("other")
def test_copy_of_a_receipt_is_a_plain_number() -> None:
    receipt = roundelay.send("text")
    pickled = pickle.dumps(receipt)
    assert b"roundelay" not in pickled

    for number in (pickle.loads(pickled), copy.copy(receipt), copy.deepcopy(receipt)):
        assert yaml.safe_load(yaml.safe_dump(number)) == receipt


@pytest.mark.usefixtures("other")
def test_message_beyond_all_limits_is_explained(topic: str) -> None:
    with pytest.raises(roundelay.Refused, match=r"too large .* up to 64 MiB"):
        roundelay.publish(topic, bytes(70 << 20))
