"""Walks the table "When the agent is away" of docs/scripts.md, on a member and on an observer."""

import signal
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

import roundelay
from processes import Machine, wait_until


def take_lock(timeout: float | None) -> bool:
    with roundelay.lock("free", timeout=timeout) as lock:
        return lock.held


#: One call of each kind, which takes a timeout and returns whether its result is right.
CALLS: list[Callable[[float | None], bool]] = [
    take_lock,
    lambda timeout: roundelay.send("text", timeout=timeout) > 1,
    lambda timeout: roundelay.publish("other", "text", timeout=timeout) > 0,
    lambda timeout: next(roundelay.deliveries(1, timeout=timeout)).text == "first",
    lambda timeout: next(roundelay.subscribe("news", last=1, timeout=timeout)).text == "first",
    lambda timeout: next(roundelay.deliveries(once=True, timeout=timeout)).text == "first",
    lambda timeout: (
        [each.text for each in roundelay.subscribe("news", once=True, timeout=timeout)] == ["first"]
    ),
    lambda timeout: roundelay.get("config", timeout=timeout).text == "first",
    lambda timeout: roundelay.jobs(timeout=timeout) == [],
]


class Walk:
    """An agent, and the group around it."""

    def __init__(self, stack: ExitStack, role: str, caplog: pytest.LogCaptureFixture) -> None:
        members = [Machine(stack, name, "--durable", lease=3) for name in ("web1", "web2", "web3")]
        for member in members:
            member.found_with(members)
            member.start(waits=False)
        for member in members:
            member.wait_for_group()

        flags = ["--join", members[2].address, "--observer"]
        self.local = members[2] if role == "member" else Machine(stack, "edge", *flags, lease=3).start()
        self.others = members[:2]
        self.caplog = caplog

        first = members[0].address
        roundelay.send("first", agent=first)
        roundelay.publish("news", "first", agent=first)
        roundelay.publish("config", "first", retain=True, agent=first)

    def calls_wait_for(self, remedy: Callable[[], object]) -> None:
        with ThreadPoolExecutor(len(CALLS)) as pool:
            calls = [pool.submit(call, 120) for call in CALLS]
            time.sleep(0.5)
            were_done = [call.done() for call in calls]
            remedy()

            assert not any(were_done)
            assert [call.result() for call in calls] == [True] * len(CALLS)

    def starting(self) -> None:
        self.local.stop()
        for call in CALLS:
            for timeout in (None, 0.3):
                with pytest.raises(roundelay.NoAgent):
                    call(timeout)

        self.calls_wait_for(self.local.start)

    def restarting(self) -> None:
        with (
            roundelay.lock("kept", ttl=120) as lock,
            roundelay.deliveries() as messages,
            roundelay.subscribe("log") as rumors,
        ):
            self.local.stop()
            self.local.start()

            roundelay.send("after", timeout=60)
            roundelay.publish("log", "after")
            assert messages.get(60).text == rumors.get(60).text == "after"
            assert lock.held

    def frozen(self) -> None:
        with pytest.raises(roundelay.LockLost), roundelay.lock("lost", ttl=2):  # noqa: PT012
            self.local.suspend()
            time.sleep(60)
        with pytest.raises(roundelay.NotSent):
            roundelay.send("never", timeout=0.3)

        self.calls_wait_for(lambda: self.local.agent.send_signal(signal.SIGCONT))

    def without_majority(self) -> None:
        wait_until(lambda: [each.role for each in roundelay.members(timeout=60)].count("member") == 3)
        ready = roundelay.send("ready", timeout=60)
        self.caplog.clear()

        with roundelay.deliveries(ready + 1) as messages, ThreadPoolExecutor() as pool:
            # After one death at a time, the last member could have a view of its own.
            for other in self.others:
                other.suspend()
            for other in self.others:
                other.kill()
            wait_until(lambda: "cannot reach a majority" in self.caplog.text)

            with pytest.raises(roundelay.Unavailable, match="majority"):
                roundelay.jobs(timeout=0.5)
            with pytest.raises(roundelay.Refused, match="majority"):
                take_lock(1)

            with pytest.raises(roundelay.Unavailable, match="majority"):
                roundelay.get("config", timeout=2)

            self.caplog.clear()
            roundelay.publish("config", "still", retain=True, local=True)
            assert roundelay.get("config", local=True).text == "still"
            assert "cannot reach a majority" in self.caplog.text

            sent = pool.submit(roundelay.send, "late", timeout=120)
            for other in self.others:
                other.start(waits=False)
            assert messages.get(120).position == sent.result()

    def gone(self) -> None:
        with roundelay.deliveries() as messages, roundelay.deliveries(name="patient") as named:
            self.local.kill()
            with pytest.raises(roundelay.NoAgent):
                messages.get(60)
            with pytest.raises(TimeoutError):
                named.get(0.1)


@pytest.mark.parametrize("role", ["member", "observer"])
def test_table_holds(
    role: str, stack: ExitStack, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    walk = Walk(stack, role, caplog)
    monkeypatch.setenv("ROUNDELAY_AGENT", walk.local.address)

    walk.starting()
    walk.restarting()
    walk.frozen()
    walk.without_majority()

    walk.gone()
