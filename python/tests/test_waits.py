"""A call checks its arguments before it waits, keeps its timeout, and explains a wait that cannot end."""

import inspect
import math
import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import AbstractContextManager
from contextvars import copy_context

import grpc
import pytest

import roundelay
from api import Proto
from fakes import FakeAgent, doubting
from processes import wait_until

CALLS = [name for name in (*roundelay.__all__, "set") if inspect.isfunction(getattr(roundelay, name))]
#: These options take anything for true or false, or are used only later.
UNCHECKED = {"shared", "now", "retain", "fifo", "exact", "once", "state_dir"}


@pytest.fixture
def _silent(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """The default agent accepts connections, and never answers."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        monkeypatch.setenv("ROUNDELAY_AGENT", f"127.0.0.1:{listener.getsockname()[1]}")
        yield


def hang(_request: Proto, context: grpc.ServicerContext) -> object:
    wait_until(lambda: not context.is_active())
    return {}


def call(function: str, /, **options: object) -> object:
    parameters = inspect.signature(getattr(roundelay, function)).parameters
    samples = {"ttl": 60, "payloads": ["a"]}
    required = {name: samples.get(name, "a") for name, it in parameters.items() if it.default is it.empty}

    result = getattr(roundelay, function)(**required | options)
    if isinstance(result, AbstractContextManager):
        with result:
            pass
    return result


@pytest.mark.usefixtures("_silent")
@pytest.mark.parametrize("function", CALLS)
def test_arguments_are_checked_first(function: str) -> None:
    for timeout in (-1, math.nan, "5"):
        with pytest.raises(ValueError, match="timeout is"):
            call(function, timeout=timeout)

    for name in inspect.signature(getattr(roundelay, function)).parameters.keys() - UNCHECKED:
        with pytest.raises((TypeError, ValueError), match="topic" if name == "pattern" else name):
            call(function, **{"timeout": 1, name: object()})


@pytest.mark.usefixtures("_silent")
@pytest.mark.parametrize("function", ["send", "publish", "set", "remove"])
def test_deadline_that_has_passed_sends_nothing(function: str) -> None:
    with pytest.raises(roundelay.NotSent):
        call(function, timeout=-0.5)


MISSING = [{"name": "web3", "member": True}]
NO_ANSWER = "the agent has no answer from web3; `roundelay doctor` shows why"


@pytest.mark.parametrize(
    ("function", "status", "cause"),
    [
        ("get", {"awaited_members": ["web3"]}, NO_ANSWER),
        ("send", {"missing": MISSING}, NO_ANSWER),
        ("release", {"awaited_members": ["web3"]}, NO_ANSWER),
        ("jobs", {"through": "web3"}, NO_ANSWER),
        ("lock", {"through": "web3"}, NO_ANSWER),
        ("set", {}, "`roundelay doctor` checks each of them"),
        ("publish", {}, "it keeps spreading, and a link may be slow"),
        (
            "publish",
            {"observer": True, "is_alone": True},
            "`roundelay doctor` shows which agents are missing",
        ),
    ],
)
def test_timeout_names_whom_the_call_has_waited_for(
    function: str, status: dict[str, object], cause: str, fake: FakeAgent, monkeypatch: pytest.MonkeyPatch
) -> None:
    def answer(request: Proto, context: grpc.ServicerContext) -> object:
        # The member of an observer is frozen.
        if "through" in status and not request.local:
            hang(request, context)
        return fake.status(request, context) | status

    fake.methods = dict.fromkeys(("Values", "Send", "Release", "Lock", "Retain", "Publish"), hang)
    fake.methods["Status"] = answer
    monkeypatch.setenv("ROUNDELAY_LOCK", "outer")

    # On a busy machine, the time may be over before the request has arrived.
    for timeout in (2, 10):
        with pytest.raises(roundelay.Error) as failed:
            call(function, timeout=timeout)
        if cause in str(failed.value):
            break

    assert str(failed.value).endswith(cause)
    assert function != "get" or isinstance(failed.value, roundelay.Unavailable)


def test_address_may_be_the_one_that_the_agent_prints(other: str) -> None:
    assert roundelay.members(agent=f"http://{other}/")


@pytest.mark.usefixtures("_silent")
def test_every_call_keeps_its_timeout() -> None:
    with ThreadPoolExecutor(len(CALLS)) as pool:
        results = [pool.submit(call, function, timeout=0.3) for function in CALLS]
        assert all(isinstance(result.exception(60), roundelay.NoAgent) for result in results)


@pytest.mark.usefixtures("other")
@pytest.mark.parametrize("timeout", [1e30, math.inf])
def test_timeout_may_be_endless(timeout: float) -> None:
    for function in ("lock", "send", "get", "subscribe"):
        call(function, timeout=timeout)
    assert roundelay.publish("a", "a", wait=2, timeout=timeout).reached == 2


@pytest.mark.usefixtures("other")
@pytest.mark.parametrize(
    ("outer", "function", "inner"),
    [({}, "lock", {"shared": True}), ({"permits": 1}, "lock", {"permits": 1}), ({}, "acquire", {})],
)
def test_wait_for_an_own_lock_is_reported(
    topic: str, outer: dict[str, int], function: str, inner: dict[str, int], caplog: pytest.LogCaptureFixture
) -> None:
    warning = f"already holds the lock {topic}"
    with ThreadPoolExecutor() as pool, roundelay.lock(topic, **outer):
        waiter = pool.submit(copy_context().run, call, function, name=topic, timeout=60, **inner)
        wait_until(lambda: warning in caplog.text)

        # Further checks must not repeat the warning.
        assert not wait([waiter], timeout=0.3).done

    if isinstance(hold := waiter.result(), roundelay.Hold):
        roundelay.release(topic, hold.id)
    assert caplog.text.count(warning) == 1


def test_wait_for_too_many_agents_is_reported(fake: FakeAgent, caplog: pytest.LogCaptureFixture) -> None:
    fake.methods["Members"] = lambda *_: {"members": [{"state": "STATE_UP"}, {"state": "STATE_LEFT"}]}
    fake.methods["Publish"] = lambda *_: wait_until(lambda: caplog.text) or {}

    roundelay.publish("news", "a", wait=2)
    assert "it needs 2 agents, but the group has only 1" in caplog.text


def test_wait_for_a_majority_is_reported(fake: FakeAgent, caplog: pytest.LogCaptureFixture) -> None:
    def lock(*_: object) -> Iterator[object]:
        wait_until(lambda: "waiting for the lock a" in caplog.text)
        yield {"skipped": {}}

    stopped = doubting("NO_MAJORITY") | {"quorum": False, "majority": {"needs": "web1 or web3"}}
    fake.methods["Status"] = lambda *call: fake.status(*call) | stopped
    fake.methods["Send"] = lambda *_: wait_until(lambda: "the message is waiting" in caplog.text) or {}
    fake.methods["Lock"] = lock

    call("send")
    with pytest.raises(roundelay.NotDue):
        call("lock")
    assert caplog.text.count("cannot reach a majority") == 2
    assert caplog.text.count("web1 or web3") == 2
