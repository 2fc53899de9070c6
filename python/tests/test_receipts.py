"""A published message is answered once another agent has it."""

import asyncio

import grpc
import pytest

import roundelay
from api import Proto
from fakes import FakeAgent
from roundelay import aio


def stored(topic: str, agent: str) -> list[str]:
    with roundelay.subscribe(topic, once=True, agent=agent) as messages:
        return [message.text for message in messages]


def test_other_agent_has_all_messages_when_the_call_returns(other: str, topic: str) -> None:
    rows = [str(row) for row in range(3002)]

    roundelay.publish_all(topic, iter(rows[:3000]))
    asyncio.run(aio.publish_all(topic, rows[3000:3001], timeout=0))
    roundelay.publish_all(topic, [])
    roundelay.publish(topic, rows[-1])
    assert stored(topic, other) == rows


def test_repetition_publishes_only_the_missing_messages(other: str, topic: str) -> None:
    roundelay.publish_all(topic, list("abc"), id="import")
    roundelay.publish_all(topic, list("abcde"), id="import", agent=other)
    assert stored(topic, other) == list("abcde")

    with pytest.raises(roundelay.OutcomeUnknown, match=r"message 3.*another content"):
        roundelay.publish_all(topic, list("abx"), id="import")


def test_one_text_is_no_list_of_messages() -> None:
    with pytest.raises(TypeError, match="use publish"):
        roundelay.publish_all("news", "text")


@pytest.mark.parametrize("timeout", [None, 60])
def test_agent_that_gives_up_is_not_asked_again(timeout: float | None, fake: FakeAgent) -> None:
    is_patient = []

    def give_up(request: Proto, context: grpc.ServicerContext) -> None:
        is_patient.append(request.is_patient)
        context.set_trailing_metadata((("roundelay-outcome", "unknown"),))
        context.abort(grpc.StatusCode.DEADLINE_EXCEEDED, "it keeps spreading")

    fake.methods["Publish"] = give_up
    with pytest.raises(roundelay.OutcomeUnknown, match="keeps spreading"):
        roundelay.publish("news", "text", timeout=timeout)
    assert is_patient == [timeout is not None]
