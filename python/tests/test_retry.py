"""Each call is repeated as far as that is safe."""

from collections.abc import Callable, Iterator
from functools import partial
from itertools import chain, repeat

import grpc
import pytest

import roundelay
from api import boot_ns
from fakes import FakeAgent, disconnect, refuse, stay_open

Answer = Callable[..., object]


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
    yield {"granted": {"lease_ms": 1000, "deadline_ns": boot_ns() + 600 * 10**9}}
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


def run(fake: FakeAgent, method: str, failures: list[Answer], timeout: float | None) -> None:
    fake.methods["Unlock"] = succeed
    script(fake, method, *failures, grant if method == "Lock" else succeed)
    CALLS[method](timeout=timeout)


@pytest.mark.parametrize("method", CALLS)
def test_safe_call_is_repeated_within_its_timeout(method: str, fake: FakeAgent) -> None:
    run(fake, method, [lose_member, refuse, disconnect, refuse, disconnect], timeout=60)


def test_release_succeeds_if_an_earlier_attempt_may_have_worked(fake: FakeAgent) -> None:
    script(fake, "Release", disconnect, refuse, find_no_holder)
    roundelay.release("a", "id", timeout=60)

    script(fake, "Release", refuse, find_no_holder)
    with pytest.raises(roundelay.NotHeld):
        roundelay.release("a", "id", timeout=60)

    script(fake, "Renew", disconnect, find_no_holder)
    with pytest.raises(roundelay.NotHeld):
        roundelay.renew("a", "id", timeout=60)


def test_break_that_may_have_worked_is_not_repeated(fake: FakeAgent) -> None:
    requests = script(fake, "Break", refuse, disconnect, succeed)
    with pytest.raises(roundelay.OutcomeUnknown):
        roundelay.break_lock("a", timeout=60)
    assert len(requests) == 2
