"""A subscriber learns what its agent cannot vouch for."""

import pytest

import roundelay
from fakes import FakeAgent

VALUE = {"topic": "config", "payload": b"on", "version": bytes(15) + b"\x01"}
PLAIN = {"topic": "config", "payload": b"hello"}


def read_flags(fake: FakeAgent, *rumors: dict[str, object]) -> list[bool]:
    last = {"cursor": b"\x01", "rumors": rumors, "is_last": True}
    fake.methods["Listen"] = lambda *_: iter([{"cursor": b"\x01"}, last])

    with roundelay.subscribe(once=True) as messages:
        return [message.may_be_old for message in messages]


def test_value_may_be_old_if_the_agent_says_so(fake: FakeAgent) -> None:
    assert read_flags(fake, VALUE | {"may_be_old": True}, VALUE, PLAIN) == [True, False, False]


@pytest.mark.parametrize("start", [{"since": 60}, {"last": 5}, {}], ids=["since", "last", "once"])
def test_incomplete_period_is_only_a_warning(
    fake: FakeAgent, start: dict[str, int], caplog: pytest.LogCaptureFixture
) -> None:
    events = [
        {"cursor": b"\x01", "is_incomplete": True},
        {"cursor": b"\x01", "rumors": [PLAIN], "is_last": True},
    ]
    fake.methods["Listen"] = lambda *_: iter(events)

    with roundelay.subscribe(**start, once=True) as messages:
        assert [message.missed for message in messages] == [0]
    assert "messages of this period may be missing" in caplog.text
