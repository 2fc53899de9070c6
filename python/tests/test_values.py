"""Topics have a current value, and subscriptions cover several topics."""

import asyncio
import json
import pickle
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import UTC, datetime, timedelta

import grpc
import pytest

import roundelay
from api import Proto
from fakes import FakeAgent, disconnect, refuse
from processes import PROGRAM, Machine, group, run, wait_until
from roundelay import aio

VERSION = "0a" * 16


def test_value_is_read_replaced_and_removed(local: Machine, remote: str, topic: str) -> None:
    assert roundelay.get(topic) is None
    roundelay.publish(topic, "v1", retain=True, agent=remote)
    assert roundelay.get(topic).text == "v1"
    wait_until(lambda: roundelay.get(topic, local=True) is not None)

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


def test_only_local_calls_work_without_a_majority() -> None:
    # Of two members, only the first one can continue alone.
    with group(2) as (other, own):
        roundelay.set("state", "v1", agent=own.address)
        other.kill()
        other.wait()

        for read in (roundelay.get, roundelay.values):
            with pytest.raises(roundelay.Error):
                read("state", timeout=1, agent=own.address)
        with pytest.raises(roundelay.Error):
            roundelay.set("other", "v1", timeout=1, agent=own.address)

        assert roundelay.set("state", "v2", local=True, agent=own.address).version is None
        wait_until(lambda: roundelay.get("state", local=True, agent=own.address).may_be_old)
        assert [it.text for it in asyncio.run(aio.values("st*", local=True, agent=own.address))] == ["v2"]


def test_condition_decides_whether_a_change_is_made(local: Machine, remote: str, topic: str) -> None:
    def conflict(change: object) -> str | None:
        with pytest.raises(roundelay.Conflict) as failed:
            asyncio.run(change)
        return pickle.loads(pickle.dumps(failed.value)).version

    first = roundelay.set(topic, "v1", if_absent=True).version
    assert conflict(aio.set(topic, "v2", if_absent=True, agent=remote)) == first
    assert roundelay.get(topic, agent=remote).version == first

    second = roundelay.publish(topic, "v2", retain=True, if_version=first).version
    assert conflict(aio.publish(topic, "v3", retain=True, if_version=first)) == second != first
    assert conflict(aio.remove(topic, if_version=first)) == second
    assert [(it.text, it.version) for it in roundelay.values(topic)] == [("v2", second)]

    assert roundelay.remove(topic, if_version=second).version is None
    assert conflict(aio.set(topic, "v3", if_version=second)) is None


@pytest.mark.usefixtures("other")
def test_commands_and_subscribers_have_the_same_versions(topic: str) -> None:
    first = roundelay.set(topic, "v1").version
    answer = run(PROGRAM, "set", topic, "v2", "--if-version", first, "--output=json")

    with roundelay.subscribe(topic) as rumors:
        assert rumors.get(60).version == json.loads(answer)["version"]


def test_swaps_count_exactly(local: Machine, remote: str, topic: str) -> None:
    def increment(agent: str) -> None:
        while True:
            count = roundelay.get(topic, agent=agent)
            with suppress(roundelay.Conflict):
                roundelay.set(topic, str(int(count.text) + 1), if_version=count.version, agent=agent)
                return

    roundelay.set(topic, "0")
    with ThreadPoolExecutor(4) as threads:
        list(threads.map(increment, [local.address, remote] * 20))
    assert roundelay.get(topic).text == "40"


def report_conflict(_request: Proto, context: grpc.ServicerContext) -> None:
    context.set_trailing_metadata([("roundelay-outcome", "refused"), ("roundelay-conflict", VERSION)])
    context.abort(grpc.StatusCode.FAILED_PRECONDITION, "the value has changed")


def cannot_tell(_request: Proto, context: grpc.ServicerContext) -> None:
    context.set_trailing_metadata([("roundelay-outcome", "unknown")])
    context.abort(grpc.StatusCode.OUT_OF_RANGE, "the agent cannot tell")


def test_change_asks_for_the_status_only_on_a_new_connection(fake: FakeAgent) -> None:
    calls = []
    fake.methods = {name: lambda *_, name=name: calls.append(name) or {} for name in ["Status", "Retain"]}

    for _ in range(3):
        roundelay.set("state", "v1")
        time.sleep(0.02)
    assert calls.count("Retain") == 3
    assert calls.count("Status") < 3


@pytest.mark.parametrize("last", [report_conflict, cannot_tell])
def test_lost_answer_never_becomes_a_conflict(fake: FakeAgent, last: object) -> None:
    requests = []
    answers = iter([disconnect, refuse, last])
    fake.methods["Retain"] = lambda *call: requests.append(call[0]) or next(answers)(*call)

    with pytest.raises(roundelay.OutcomeUnknown):
        roundelay.set("state", "v1", if_absent=True)
    ((_, began_ms),) = {(it.message.id.series, it.began_ms) for it in requests}
    assert began_ms
    assert [it.message.id.HasField("repetition") for it in requests] == [False, True, True]


@pytest.mark.usefixtures("fake")
@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"if_version": None}, "use if_absent"),
        ({"if_version": 7}, "must be str"),
        ({"if_version": ""}, "no version"),
        ({"if_version": VERSION, "if_absent": True}, "contradict"),
        ({"if_absent": True, "local": True}, "needs a majority"),
        ({"if_absent": True, "retain": False}, "add retain"),
        ({"local": True, "retain": False}, "add retain"),
    ],
)
def test_invalid_condition_never_becomes_a_plain_write(options: dict[str, object], message: str) -> None:
    with pytest.raises((TypeError, ValueError), match=message):
        roundelay.publish("state", "v1", **{"retain": True} | options)
