"""An agent in the wrong group answers only with a doubt."""

from collections.abc import Iterator

import pytest

import roundelay
from fakes import FakeAgent, doubting, refuse

WARNING = "is in a group of its own"


@pytest.fixture
def stray(fake: FakeAgent) -> FakeAgent:
    fake.methods["Status"] = lambda *call: fake.status(*call) | doubting("STRAY")
    return fake


def test_jobs_of_a_stray_may_be_old(stray: FakeAgent, caplog: pytest.LogCaptureFixture) -> None:
    run = {"machine": "web2"}
    stray.methods["Jobs"] = lambda *_: {"jobs": [{"name": "backup", "last": run, "history": [run]}]}

    [job] = roundelay.jobs()
    assert (job.may_be_old, job.last.may_be_old) == (True, True)
    assert roundelay.history("backup")[0].may_be_old
    assert WARNING in caplog.text

    stray.methods["Status"] = stray.status
    assert not roundelay.jobs()[0].may_be_old


def test_jobs_need_an_answer_of_the_members(fake: FakeAgent) -> None:
    fake.methods["Jobs"] = lambda *_: {"jobs": [{"name": "backup"}]}
    fake.methods["Values"] = refuse
    with pytest.raises(roundelay.Unavailable):
        roundelay.jobs(timeout=0.5)


def test_wait_for_a_new_join_address_names_init(fake: FakeAgent) -> None:
    waiting = doubting("SEARCHING") | {"unanswered": ["web1:7464"]}
    fake.methods["Status"] = lambda *call: fake.status(*call) | waiting
    with pytest.raises(roundelay.Unavailable, match=r"web1:7464.*on fake: roundelay init"):
        roundelay.jobs(timeout=0.5)


def test_stray_does_not_deny_a_job(stray: FakeAgent) -> None:
    stray.methods["Jobs"] = lambda *_: {}
    with pytest.raises(roundelay.Unavailable, match=WARNING):
        roundelay.jobs()


def test_stray_does_not_deny_a_value(stray: FakeAgent) -> None:
    stray.methods["Values"] = lambda *_: {"doubt": {"reason": "REASON_STRAY"}}
    with pytest.raises(roundelay.Unavailable, match=WARNING):
        roundelay.get("config", local=True, timeout=1)


@pytest.mark.parametrize("once", [True, False])
def test_subscriber_of_a_stray_warns(stray: FakeAgent, caplog: pytest.LogCaptureFixture, once: bool) -> None:
    def listen(*_: object) -> Iterator[dict[str, object]]:
        yield {"cursor": b"\x01", "rumors": [{"topic": "config", "payload": b"test"}], "is_last": True}

    stray.methods["Listen"] = listen
    with roundelay.subscribe("config", once=once) as rumors:
        assert next(rumors).text == "test"
    assert WARNING in caplog.text
