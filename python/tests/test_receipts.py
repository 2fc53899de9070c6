"""A published message is answered once another agent has it."""

import asyncio

import grpc
import pytest

import roundelay
from fakes import FakeAgent, refuse
from roundelay import _api, _writes, aio


def stored(topic: str, agent: str) -> list[str]:
    with roundelay.subscribe(topic, once=True, agent=agent) as messages:
        return [message.text for message in messages]


def test_other_agent_has_all_messages_when_the_call_returns(
    other: str, topic: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_writes, "BATCH_MESSAGES", 400)
    rows = [str(row) for row in range(1002)]

    roundelay.publish_all(topic, iter(rows[:1000]))
    asyncio.run(aio.publish_all(topic, rows[1000:1001]))
    roundelay.publish_all(topic, [])
    roundelay.publish(topic, rows[-1])
    assert stored(topic, other) == rows


def test_repetition_publishes_only_the_missing_messages(
    other: str, topic: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_writes, "BATCH_BYTES", 2)
    roundelay.publish_all(topic, list("abc"), id="import")
    roundelay.publish_all(topic, list("abcde"), id="import", agent=other)
    assert stored(topic, other) == list("abcde")

    with pytest.raises(roundelay.OutcomeUnknown, match=r"first 2 messages are published.*another content"):
        roundelay.publish_all(topic, list("abx"), id="import")


def test_batch_that_a_stopping_agent_refuses_may_be_published(fake: FakeAgent) -> None:
    is_repeated = []

    def stop(request: _api.Proto, context: grpc.ServicerContext) -> None:
        is_repeated.append(request.id.HasField("repetition"))
        if len(is_repeated) == 1:
            refuse(request, context)
        context.set_trailing_metadata((("roundelay-outcome", "refused"),))
        context.abort(grpc.StatusCode.FAILED_PRECONDITION, "another group")

    fake.methods["PublishStream"] = stop
    with pytest.raises(roundelay.OutcomeUnknown, match="leaving"):
        roundelay.publish_all("news", ["a", "b"], timeout=60)
    assert is_repeated == [False, True]


def test_one_text_is_no_list_of_messages() -> None:
    with pytest.raises(TypeError, match="use publish"):
        roundelay.publish_all("news", "text")


@pytest.mark.parametrize("timeout", [None, 60])
def test_agent_that_gives_up_is_not_asked_again(timeout: float | None, fake: FakeAgent) -> None:
    is_patient = []

    def give_up(request: _api.Proto, context: grpc.ServicerContext) -> None:
        is_patient.append(request.is_patient)
        context.set_trailing_metadata((("roundelay-outcome", "unknown"),))
        context.abort(grpc.StatusCode.DEADLINE_EXCEEDED, "it keeps spreading")

    fake.methods["Publish"] = give_up
    with pytest.raises(roundelay.OutcomeUnknown, match="keeps spreading"):
        roundelay.publish("news", "text", timeout=timeout)
    assert is_patient == [timeout is not None]
