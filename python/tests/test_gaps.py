"""A reader reports all of its gaps and no others, and keeps its first end."""

import asyncio
import shutil
import threading
from collections.abc import Callable, Iterator
from contextlib import suppress
from itertools import count
from pathlib import Path

import grpc
import pytest

import roundelay
from api import Proto
from fakes import OUTSIDE, FakeAgent, at, disconnect, stay_open
from processes import wait_until
from roundelay import aio

Events = Iterator[dict[str, object]]
Messages = roundelay.Stream[roundelay.Message]

INSTANCE = (7).to_bytes(16)


def cursor_before(sequence: int) -> bytes:
    """Returns a cursor that has passed one range of numbers. `cursor.rs` has the format."""
    stream = b"\x0a\x10" + INSTANCE + b"\x12\x02\x00" + bytes([sequence])
    return b"\x01\x0a" + bytes([len(stream)]) + stream


def event_with(sequence: int) -> dict[str, object]:
    rumor = {"instance": INSTANCE, "sequence": sequence}
    return {"rumors": [rumor], "cursor": cursor_before(sequence + 1)}


@pytest.fixture
def stored(fake: FakeAgent) -> list[int]:
    """The sequence numbers that the agent stores. It has lost 1 to 3, and a new reader begins at 1."""
    stored: list[int] = []

    def listen(request: Proto, context: grpc.ServicerContext) -> Events:
        start = request.cursor[-1] if request.cursor else 1
        yield {"cursor": cursor_before(start)}
        if start < 4:
            yield {"cursor": cursor_before(4), "gaps": [{"origin": "web1", "count": 4 - start}]}
        yield from (event_with(sequence) for sequence in stored if sequence >= start)
        yield {"cursor": cursor_before(max([3, *stored]) + 1), "is_last": request.once}
        stay_open(context)

    fake.methods["Listen"] = listen
    return stored


def read_missed(state_dir: Path | None = None) -> list[int]:
    with roundelay.subscribe(name="app", once=True, state_dir=state_dir) as rumors:
        return [rumor.missed for rumor in rumors]


def test_gap_without_a_later_message_stays_pending(stored: list[int]) -> None:
    async def read_in_task() -> list[int]:
        async with aio.subscribe(name="app", once=True) as rumors:
            return [rumor.missed async for rumor in rumors]

    assert read_missed() == asyncio.run(read_in_task()) == []

    stored += [4, 5]
    assert read_missed() == [3, 0]

    stored.append(6)
    assert read_missed() == [0]


def test_gap_stays_pending_until_its_message_is_finished(
    stored: list[int], state_dir: Path, tmp_path: Path
) -> None:
    stored.append(4)
    rumors = roundelay.subscribe(name="app")
    assert next(rumors).missed == 3

    # A crash would leave these files.
    crashed = shutil.copytree(state_dir, tmp_path / "crashed")
    rumors.close()
    assert read_missed(crashed) == read_missed() == [3]


def test_once_passes_its_first_end_until_the_agent_has_forgotten_it(fake: FakeAgent) -> None:
    ends = []

    def listen(request: Proto, context: grpc.ServicerContext) -> Events:
        ends.append(request.end)
        if len(ends) > 2:
            context.set_trailing_metadata([("roundelay-outcome", "refused")])
            context.abort(grpc.StatusCode.OUT_OF_RANGE, "the output is incomplete")

        yield {"cursor": cursor_before(len(ends)), "end": b"first"}
        yield event_with(len(ends))
        disconnect(request, context)

    fake.methods["Listen"] = listen
    with roundelay.subscribe(once=True) as rumors:
        assert [next(rumors).sequence for _ in range(2)] == [1, 2]
        with pytest.raises(roundelay.Unavailable, match="incomplete"):
            next(rumors)
    assert ends == [b"", b"first", b"first"]


def serve_order(fake: FakeAgent, after_restart: dict[str, object]) -> Callable[[Messages], None]:
    """The agent has three messages. The returned function reads the first one, and lets it restart."""
    may_restart = threading.Event()
    status = {"group": 1} | at(3)
    calls = count()

    def deliveries(request: Proto, context: grpc.ServicerContext) -> Events:
        if next(calls) == 0:
            yield {"message": {"position": 1}}
            may_restart.wait(60)
            status.update(after_restart)
            disconnect(request, context)

        for position in range(getattr(request, "from"), status["position"] + 1):
            yield {"message": {"position": position}}
        stay_open(context)

    def read_first(messages: Messages) -> None:
        assert next(messages).position == 1
        may_restart.set()

    fake.methods["Status"] = lambda *call: fake.status(*call) | status
    fake.methods["Deliveries"] = deliveries
    return read_first


@pytest.mark.parametrize(
    ("after_restart", "expected"),
    [
        (at(5), [(2, False), (3, False)]),
        ({"group": 2} | at(1), [(1, True)]),
    ],
    ids=["longer", "replaced"],
)
def test_ordered_once_ends_at_its_first_end_or_after_a_reset(
    fake: FakeAgent, after_restart: dict[str, int], expected: list[tuple[int, bool]]
) -> None:
    read_first = serve_order(fake, after_restart)
    with roundelay.deliveries(once=True) as messages:
        read_first(messages)
        assert [(message.position, message.reset) for message in messages] == expected


@pytest.mark.parametrize("after_restart", [at(2), {"group": 2} | at(0)], ids=["restored", "replaced"])
def test_ordered_once_fails_if_its_end_is_gone(fake: FakeAgent, after_restart: dict[str, int]) -> None:
    read_first = serve_order(fake, after_restart)
    with roundelay.deliveries(once=True) as messages:
        read_first(messages)
        with pytest.raises(roundelay.Unavailable, match="incomplete"):
            list(messages)


def test_ordered_once_fails_if_its_agent_stays_outside_its_group(fake: FakeAgent) -> None:
    read_first = serve_order(fake, OUTSIDE | {"position": 0})
    with roundelay.deliveries(once=True) as messages:
        read_first(messages)
        with pytest.raises(roundelay.Unavailable, match="group"):
            messages.get(timeout=60)


def test_ordered_once_waits_for_the_group_within_a_longer_timeout(fake: FakeAgent) -> None:
    read_first = serve_order(fake, OUTSIDE)
    status = fake.methods["Status"]
    questions = count()
    # The restarted agent finds its group after some questions.
    joined = {"view": 1} | at(3)
    fake.methods["Status"] = lambda *call: status(*call) | (joined if next(questions) > 8 else {})

    with roundelay.deliveries(once=True, timeout=60) as messages:
        read_first(messages)
        assert [message.position for message in messages] == [2, 3]


def test_missed_positions_stay_pending_until_they_are_finished(fake: FakeAgent) -> None:
    def deliveries(request: Proto, _context: grpc.ServicerContext) -> Events:
        yield {"missed": {"from": getattr(request, "from"), "to": 3}}

    fake.methods["Status"] = lambda *call: fake.status(*call) | {"group": 1} | at(3)
    fake.methods["Deliveries"] = deliveries

    roundelay.deliveries(name="app", once=True).close()
    with suppress(roundelay.MessagesMissed), roundelay.deliveries(name="app", once=True) as messages:
        next(messages)
    with roundelay.deliveries(name="app", once=True) as messages, pytest.raises(roundelay.MessagesMissed):
        next(messages)
    with roundelay.deliveries(name="app", once=True) as messages:
        assert list(messages) == []


def test_messages_that_overtake_the_status_cause_no_warning(
    fake: FakeAgent, caplog: pytest.LogCaptureFixture
) -> None:
    checks = []

    def status(request: Proto, context: grpc.ServicerContext) -> dict[str, object]:
        checks.append(request)
        return fake.status(request, context) | {"group": 1, "position": 1}

    def deliveries(_request: Proto, context: grpc.ServicerContext) -> Events:
        yield from ({"message": {"position": position}} for position in (1, 2, 3))
        stay_open(context)

    fake.methods |= {"Status": status, "Deliveries": deliveries}
    with roundelay.deliveries(1) as messages:
        assert [next(messages).position for _ in range(3)] == [1, 2, 3]
        checks.clear()
        wait_until(lambda: len(checks) > 2)
    assert caplog.text == ""


def test_gap_of_unknown_size_counts_as_one_message(fake: FakeAgent, caplog: pytest.LogCaptureFixture) -> None:
    events = [{"cursor": cursor_before(1)}, event_with(1) | {"gaps": [{"count": 1}], "is_last": True}]
    fake.methods["Listen"] = lambda *_: iter(events)

    assert read_missed() == [1]
    assert "agents have restarted" in caplog.text
