"""A reader of ordered messages learns when it cannot get any, and when its position has lost its meaning."""

import shutil
import signal
from contextlib import ExitStack
from pathlib import Path

import pytest

import roundelay
from fakes import OUTSIDE, FakeAgent, at
from processes import Machine, wait_until


def read_once(agent: str) -> list[tuple[str, bool]]:
    with roundelay.deliveries(name="app", once=True, agent=agent) as messages:
        return [(message.text, message.reset) for message in messages]


def test_reader_is_warned_once_per_outage(stack: ExitStack, caplog: pytest.LogCaptureFixture) -> None:
    def warnings() -> int:
        return caplog.text.count("cannot reach a majority")

    first = Machine(stack, "web1").start()
    second = Machine(stack, "web2", "--join", first.address).start()
    observer = Machine(stack, "app1", "--join", first.address, "--observer").start()
    streams = [stack.enter_context(roundelay.deliveries(agent=each.address)) for each in (second, observer)]

    # Of two members, only the first one can continue alone.
    caplog.clear()
    first.kill()
    wait_until(lambda: warnings() == len(streams))
    with pytest.raises(roundelay.Unavailable, match="majority"):
        roundelay.jobs(agent=second.address)
    assert "web1" in [member.name for member in roundelay.members(agent=second.address)]
    assert warnings() == len(streams)

    first.start()
    roundelay.send("back", agent=second.address)
    assert [next(messages).text for messages in streams] == ["back", "back"]


@pytest.mark.parametrize("flags", [[], ["--observer"]], ids=["member", "observer"])
def test_agent_outside_its_group_gives_no_empty_answer(
    flags: list[str], stack: ExitStack, caplog: pytest.LogCaptureFixture
) -> None:
    first = Machine(stack, "web1")
    agent = Machine(stack, "web2", "--join", first.address, *flags).start(waits=False).address

    with roundelay.deliveries(timeout=60, agent=agent) as messages:
        wait_until(lambda: "is not in a group yet" in caplog.text)
        with roundelay.deliveries(once=True, agent=agent) as once, pytest.raises(roundelay.Unavailable):
            next(once)
        for question in (roundelay.jobs, roundelay.members):
            with pytest.raises(roundelay.Unavailable, match="not in a group"):
                question(agent=agent)

        first.start()
        assert roundelay.jobs(timeout=60, agent=agent) == []
        roundelay.send("joined", agent=agent)
        assert next(messages).text == "joined"


@pytest.mark.parametrize("role", ["member", "observer"])
def test_readers_start_again_in_a_new_group(
    role: str, stack: ExitStack, caplog: pytest.LogCaptureFixture
) -> None:
    member = Machine(stack, "web1").start()
    local = member
    if role == "observer":
        local = Machine(stack, "app1", "--join", member.address, "--observer").start()

    roundelay.send("old", agent=local.address)
    assert read_once(local.address) == [("old", False)]
    with roundelay.deliveries(1, agent=local.address) as messages:
        assert next(messages).text == "old"

        member.kill()
        shutil.rmtree(member.data)
        member.start()
        for text in ("one", "two"):
            roundelay.send(text, agent=member.address)
        assert [(message.text, message.reset) for message in (next(messages), next(messages))] == [
            ("one", True),
            ("two", False),
        ]

    assert read_once(local.address) == [("one", True), ("two", False)]
    assert caplog.text.count("a new group has replaced") == 2


def restore(machine: Machine, backup: Path) -> None:
    machine.kill()
    shutil.rmtree(machine.data)
    shutil.copytree(backup, machine.data)
    machine.start()


@pytest.fixture
def backed_up(stack: ExitStack, tmp_path: Path) -> Machine:
    """A group with three messages. The directory "backup" has only the first one."""
    machine = Machine(stack, "web1", "--durable").start()
    roundelay.send("saved", agent=machine.address)
    roundelay.set("changed", "saved", agent=machine.address)

    machine.suspend()
    shutil.copytree(machine.data, tmp_path / "backup")
    machine.agent.send_signal(signal.SIGCONT)

    for text in ("lost", "also lost"):
        roundelay.send(text, agent=machine.address)
    return machine


def test_saved_position_beyond_the_end_starts_again(
    backed_up: Machine, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    agent = backed_up.address
    assert len(read_once(agent)) == 3

    restore(backed_up, tmp_path / "backup")
    roundelay.send("new", agent=agent)
    assert read_once(agent) == [("saved", True), ("new", False)]
    assert "restored from a backup" in caplog.text


def test_readers_notice_a_restore_that_has_passed_their_position(backed_up: Machine, tmp_path: Path) -> None:
    assert len(read_once(backed_up.address)) == 3

    with roundelay.deliveries(3, agent=backed_up.address) as messages:
        assert next(messages).text == "also lost"

        restore(backed_up, tmp_path / "backup")
        for text in ("new", "newer"):
            roundelay.send(text, agent=backed_up.address)
        assert [next(messages).text for _ in range(3)] == ["saved", "new", "newer"]

    assert read_once(backed_up.address) == [("saved", True), ("new", False), ("newer", False)]


def test_subscribers_end_up_with_the_values_of_the_backup(backed_up: Machine, tmp_path: Path) -> None:
    def read(rumors: roundelay.Stream[roundelay.Rumor]) -> set[tuple[str, str, bool, bool]]:
        return {(it.topic, it.text, it.removed, it.reset) for it in (rumors.get(60), rumors.get(60))}

    agent = backed_up.address
    for topic in ("changed", "added"):
        roundelay.set(topic, "lost", agent=agent)

    with roundelay.subscribe(agent=agent) as running:
        with roundelay.subscribe(name="app", agent=agent) as named:
            assert read(named) == read(running)

        restore(backed_up, tmp_path / "backup")
        with roundelay.subscribe(name="app", agent=agent) as named:
            assert (
                read(named) == read(running) == {("changed", "saved", False, True), ("added", "", True, True)}
            )

    assert list(roundelay.subscribe(name="app", once=True, agent=agent)) == []


def test_reader_at_an_observer_learns_of_a_restore(
    backed_up: Machine, stack: ExitStack, tmp_path: Path
) -> None:
    observer = Machine(stack, "app1", "--join", backed_up.address, "--observer").start()
    with roundelay.deliveries(3, agent=observer.address) as messages:
        assert next(messages).text == "also lost"

        restore(backed_up, tmp_path / "backup")
        roundelay.send("new", agent=backed_up.address)
        read = [next(messages) for _ in range(2)]
        assert [(it.text, it.reset) for it in read] == [("saved", True), ("new", False)]


@pytest.mark.usefixtures("other")
def test_future_start_is_no_restore(caplog: pytest.LogCaptureFixture) -> None:
    start = roundelay.send("now") + 3
    roundelay.deliveries(start, name="app").close()

    with roundelay.deliveries(start, name="app") as messages:
        wait_until(lambda: f"has not reached position {start}" in caplog.text)
        assert "read from position 1, with a new name" in caplog.text
        for text in ("one", "two", "three"):
            roundelay.send(text)
        assert next(messages).text == "three"


def test_once_does_not_wait_forever_for_an_agent_that_is_behind(fake: FakeAgent) -> None:
    status = {"group": 1} | at(1)
    fake.methods["Status"] = lambda *call: fake.status(*call) | status
    fake.methods["Deliveries"] = lambda *_: iter([{"message": {"position": 1}}])
    assert len(read_once(fake.address)) == 1

    status |= at(0) | {"changing": True}
    with pytest.raises(roundelay.Unavailable, match="restored from a backup"):
        read_once(fake.address)


def test_subscriber_waits_for_the_comparison_of_its_values(
    fake: FakeAgent, caplog: pytest.LogCaptureFixture
) -> None:
    fake.methods["Listen"] = lambda *_: iter([{"cursor": b"\x01", "is_last": True, "kept_values": 2}])
    with roundelay.subscribe(name="app", once=True):
        assert "keeps values" in caplog.text

    states = iter([OUTSIDE] * 4)
    fake.methods["Status"] = lambda *call: fake.status(*call) | next(states, {})
    with roundelay.subscribe(name="app", once=True, timeout=60):
        assert "not in a group" not in caplog.text
