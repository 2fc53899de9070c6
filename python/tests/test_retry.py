"""Each call is repeated as far as that is safe, and gets its time anew for each outage."""

import time
from collections.abc import Callable, Iterator
from functools import partial
from itertools import chain, repeat
from types import SimpleNamespace

import grpc
import pytest

import roundelay
from fakes import OUTSIDE, FakeAgent, disconnect, refuse, stay_open
from roundelay import _calls, _lock, _lock_call
from roundelay._streams import link, order

Answer = Callable[..., object]


class Clock:
    """The time of the client's limits, which a test moves forward."""

    def __init__(self) -> None:
        self.skipped = 0.0

    def monotonic(self) -> float:
        return time.monotonic() + self.skipped

    def after(self, seconds: float, answer: Answer) -> Answer:
        """Keeps a call open for this long, and then answers it."""

        def late(*call: object) -> object:
            self.skipped += seconds
            return answer(*call)

        return late


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    clock = Clock()
    for module in (_calls, _lock_call, link):
        monkeypatch.setattr(module, "time", SimpleNamespace(monotonic=clock.monotonic), raising=False)
    monkeypatch.setattr(_calls, "RETRY", 0.001)
    return clock


def fail(code: grpc.StatusCode, outcome: str) -> Answer:
    def answer(_request: object, context: grpc.ServicerContext) -> None:
        context.set_trailing_metadata([("roundelay-outcome", outcome)])
        context.abort(code, "no")

    return answer


#: The answer of an observer whose member has failed during the call.
lose_member = fail(grpc.StatusCode.UNAVAILABLE, "unknown")
find_no_holder = fail(grpc.StatusCode.NOT_FOUND, "refused")


def succeed(*_: object) -> dict[str, object]:
    return {}


def grant(_request: object, context: grpc.ServicerContext) -> Iterator[object]:
    yield {"granted": {"lease_ms": 1000, "deadline_ns": int((_lock.now() + 600) * 1e9)}}
    yield {"held": {"hold": "a"}}
    stay_open(context)


def script(fake: FakeAgent, method: str, *answers: Answer) -> list[object]:
    """Gives these answers in turn, and repeats the last one. Returns the requests that have arrived."""
    requests = []
    remaining = chain(answers, repeat(answers[-1]))
    fake.methods[method] = lambda *call: requests.append(call[0]) or next(remaining)(*call)
    return requests


def take_lock(timeout: float | None = None) -> None:
    with roundelay.lock("a", timeout=timeout):
        pass


CALLS = {
    "Lock": take_lock,
    "Detach": partial(roundelay.acquire, "a", ttl=60),
    "Send": partial(roundelay.send, "a"),
    "Publish": partial(roundelay.publish, "a", "a", wait="all"),
    "Retain": partial(roundelay.set, "a", "a"),
    "Values": partial(roundelay.get, "a"),
    "Jobs": roundelay.jobs,
    "Renew": partial(roundelay.renew, "a", "id"),
    "Release": partial(roundelay.release, "a", "id"),
    "PauseJob": partial(roundelay.pause, "a"),
}
#: The calls that wait for an absent agent without a timeout. A read does so under a lock.
PATIENT = ["Lock", "Detach", "Send", "Publish", "Retain", "Values"]


def run(fake: FakeAgent, method: str, failures: list[Answer], timeout: float | None) -> None:
    fake.methods["Unlock"] = succeed
    script(fake, method, *failures, grant if method == "Lock" else succeed)
    CALLS[method](timeout=timeout)


@pytest.mark.usefixtures("clock")
@pytest.mark.parametrize("method", CALLS)
def test_safe_call_is_repeated_within_its_timeout(method: str, fake: FakeAgent) -> None:
    run(fake, method, [lose_member, refuse, disconnect, refuse, disconnect], timeout=60)


@pytest.mark.parametrize("method", PATIENT)
@pytest.mark.parametrize("end", [disconnect, refuse])
def test_each_outage_has_its_own_time(
    method: str, end: Answer, fake: FakeAgent, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("ROUNDELAY_LOCK", "outer")
    restart = [clock.after(20, end), disconnect, refuse]
    run(fake, method, [clock.after(20, disconnect), *restart * 3], timeout=None)


@pytest.mark.parametrize("method", PATIENT)
@pytest.mark.parametrize("delay", [1, 5])
def test_refusals_do_not_end_an_outage(
    method: str, delay: float, fake: FakeAgent, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("ROUNDELAY_LOCK", "outer")
    refusals = [clock.after(delay, refuse)] * (40 // delay)
    # The first attempt of the other calls may have taken effect.
    expected = roundelay.Unavailable if method in ("Lock", "Values") else roundelay.NoAgent

    with pytest.raises(expected):
        run(fake, method, [clock.after(20, disconnect), *refusals], timeout=None)


@pytest.mark.parametrize("method", ["Renew", "Release", "PauseJob"])
@pytest.mark.parametrize(("failure", "error"), [(refuse, "Unavailable"), (disconnect, "NoAgent")])
def test_change_without_a_timeout_makes_one_attempt(
    method: str, failure: Answer, error: str, fake: FakeAgent, clock: Clock
) -> None:
    with pytest.raises(getattr(roundelay, error)):
        run(fake, method, [clock.after(5, failure)], timeout=None)


@pytest.mark.usefixtures("clock")
def test_release_succeeds_if_an_earlier_attempt_may_have_worked(fake: FakeAgent) -> None:
    script(fake, "Release", disconnect, refuse, find_no_holder)
    roundelay.release("a", "id", timeout=60)

    script(fake, "Release", refuse, find_no_holder)
    with pytest.raises(roundelay.NotHeld):
        roundelay.release("a", "id", timeout=60)

    script(fake, "Renew", disconnect, find_no_holder)
    with pytest.raises(roundelay.NotHeld):
        roundelay.renew("a", "id", timeout=60)


@pytest.mark.usefixtures("clock")
def test_break_that_may_have_worked_is_not_repeated(fake: FakeAgent) -> None:
    requests = script(fake, "Break", refuse, disconnect, succeed)
    with pytest.raises(roundelay.OutcomeUnknown):
        roundelay.break_lock("a", timeout=60)
    assert len(requests) == 2


def test_stream_waits_for_its_whole_timeout(
    fake: FakeAgent, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    def searching(*call: object) -> object:
        return fake.status(*call) | OUTSIDE

    def joined(*call: object) -> object:
        return fake.status(*call) | {"group": 1}

    for module in (link, order):
        monkeypatch.setattr(module, "RETRY", 0.001)
    outage = [clock.after(20, disconnect)] * 4
    script(fake, "Status", searching, *[clock.after(20, searching)] * 4, *outage, *outage, joined)
    fake.methods["Deliveries"] = lambda *_: iter([])

    assert list(roundelay.deliveries(once=True, timeout=600)) == []
