"""Named subscriptions, which share their places with the commands."""

import asyncio
import base64
import fcntl
import json
import shutil
import signal
import sys
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from pathlib import Path

import pytest

import roundelay
from processes import PROGRAM, ROOT, Machine, Process, run, wait_until
from roundelay import _feed, aio


@pytest.mark.parametrize("kind", ["subscribe", "deliveries"])
def test_client_and_command_continue_each_other(kind: str, local: Machine, topic: str) -> None:
    name = ".app/100%"
    arguments = [f"{topic}*"] if kind == "subscribe" else []
    stream = partial(getattr(roundelay, kind), *arguments, name=name)
    write = partial(roundelay.publish, topic) if kind == "subscribe" else roundelay.send

    write("before")
    stream().close()
    for text in ("one", "two", "three"):
        write(text)

    with stream() as messages:
        assert next(messages).text == "one"
    assert run(PROGRAM, kind, *arguments, "--as", name, "--count=1", "--raw", "--timeout=60s") == "two"
    with stream() as messages:
        assert next(messages).text == "three"


@pytest.fixture
def subscribe(other: str, topic: str) -> Callable[[], roundelay.Stream[roundelay.Rumor]]:
    """Opens a subscription that has three messages to read."""
    roundelay.subscribe(topic, name="app").close()
    for text in ("one", "two", "three"):
        roundelay.publish(topic, text)
    return partial(roundelay.subscribe, topic, name="app")


Subscribe = Callable[[], roundelay.Stream[roundelay.Rumor]]


def first_text(subscribe: Subscribe) -> str:
    with subscribe() as rumors:
        return rumors.get(timeout=60).text


def test_failure_leaves_only_the_current_message_unfinished(subscribe: Subscribe) -> None:
    with suppress(KeyError), subscribe() as rumors:
        next(rumors)
        next(rumors)
        raise KeyError
    assert [first_text(subscribe), first_text(subscribe)] == ["two", "three"]


def test_killed_process_repeats_only_its_current_message(subscribe: Subscribe, topic: str) -> None:
    script = f"""
import os, roundelay
for rumor in roundelay.subscribe({topic!r}, name="app"):
    if rumor.text == "three":
        os.kill(os.getpid(), 9)
"""
    with Process(sys.executable, "-c", script, PYTHONPATH=str(ROOT / "python/src")) as program:
        assert program.wait() == -signal.SIGKILL
    assert first_text(subscribe) == "three"


def test_thread_finishes_only_its_own_message(subscribe: Subscribe) -> None:
    with suppress(KeyError), subscribe() as rumors, ThreadPoolExecutor(1) as pool:
        pool.submit(next, rumors).result()
        next(rumors)
        next(rumors)
        raise KeyError
    assert first_text(subscribe) == "one"


def test_end_of_the_block_keeps_the_message_of_another_thread(subscribe: Subscribe) -> None:
    with subscribe() as rumors, ThreadPoolExecutor(1) as pool:
        pool.submit(next, rumors).result()
    assert first_text(subscribe) == "one"


def test_task_finishes_only_its_own_message(subscribe: Subscribe, topic: str) -> None:
    async def take(rumors: aio.Stream[roundelay.Rumor]) -> None:
        await anext(rumors)

    async def main() -> None:
        async with aio.subscribe(topic, name="app") as rumors:
            await asyncio.wait_for(anext(rumors), 60)
            await asyncio.create_task(take(rumors))
            await asyncio.wait_for(anext(rumors), 60)
            raise KeyError

    with suppress(KeyError):
        asyncio.run(main())
    assert first_text(subscribe) == "two"


@pytest.mark.parametrize("count", [1, 3])
def test_task_that_ends_with_its_message_is_reported(
    subscribe: Subscribe, topic: str, count: int, caplog: pytest.LogCaptureFixture
) -> None:
    async def take(rumors: aio.Stream[roundelay.Rumor]) -> None:
        await anext(rumors)

    async def main() -> None:
        async with aio.subscribe(topic, name="app") as rumors:
            for _ in range(count):
                await asyncio.create_task(take(rumors))
            assert len(rumors._feed._unfinished) == 1

    asyncio.run(main())
    assert caplog.text.count("the subscription app cannot save its progress") == 1
    assert first_text(subscribe) == "one"


def test_thread_that_ends_with_its_message_is_reported(
    subscribe: Subscribe, caplog: pytest.LogCaptureFixture
) -> None:
    with subscribe() as rumors:
        with ThreadPoolExecutor(1) as pool:
            pool.submit(next, rumors).result()
        next(rumors)
        assert "has ended without finishing" in caplog.text


def test_reader_that_falls_far_behind_is_reported(
    subscribe: Subscribe, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_feed, "LEAD_MAX", 2)
    with ThreadPoolExecutor(1) as pool, subscribe() as rumors:
        pool.submit(next, rumors).result()
        next(rumors)
        next(rumors)
        assert "cannot save" not in caplog.text
    assert "takes very long to finish" in caplog.text


def test_end_of_an_async_block_finishes_its_message(subscribe: Subscribe, topic: str) -> None:
    async def first() -> str:
        async with aio.subscribe(topic, name="app") as rumors:
            return (await rumors.get()).text

    assert [asyncio.run(first()) for _ in range(2)] == ["one", "two"]


def test_stream_waits_for_the_handlers_of_a_killed_command(
    subscribe: Subscribe, state_dir: Path, caplog: pytest.LogCaptureFixture
) -> None:
    with ThreadPoolExecutor() as pool:
        with (state_dir / "subscriptions/web1/app.handlers").open("w") as handlers:
            fcntl.flock(handlers, fcntl.LOCK_EX)
            first = pool.submit(first_text, subscribe)
            wait_until(lambda: "waiting for the handlers" in caplog.text)
            assert not first.done()
        assert first.result() == "one"


def test_misuse_of_a_name_is_explained(subscribe: Subscribe, topic: str, state_dir: Path) -> None:
    with subscribe(), pytest.raises(roundelay.Refused, match="uses the subscription app"):
        subscribe()
    with Process(PROGRAM, "subscribe", topic, "--as=app") as command:
        command.wait_for("three")
        with pytest.raises(roundelay.Refused, match="uses the subscription app"):
            subscribe()

    with pytest.raises(roundelay.Refused, match="belongs to `roundelay subscribe"):
        roundelay.deliveries(name="app")
    with pytest.raises(ValueError, match="1 to 64 bytes"):
        roundelay.deliveries(name="a\n")

    place = state_dir / "subscriptions/web1/app.json"
    for content in ("", "[]", '{"subject": "deliveries", "position": {"order": {"next": 1}}}'):
        place.write_text(content)
        with pytest.raises(roundelay.Refused, match="is damaged"):
            subscribe()


@pytest.mark.usefixtures("other")
def test_unexpanded_tilde_is_refused_unless_it_exists(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    with pytest.raises(roundelay.Refused, match="write the full path"):
        roundelay.deliveries(name="app", state_dir="~/state")

    (tmp_path / "~").mkdir()
    with roundelay.deliveries(name="app", state_dir="~/state"):
        assert (tmp_path / "~/state/subscriptions").is_dir()


def test_place_is_private_and_its_loss_ends_the_stream(subscribe: Subscribe, state_dir: Path) -> None:
    assert (state_dir / "subscriptions/web1/app.json").stat().st_mode & 0o777 == 0o600

    with pytest.raises(roundelay.Error, match="cannot write"), subscribe() as rumors:  # noqa: PT012
        next(rumors)
        shutil.rmtree(state_dir)
        next(rumors)
        pytest.fail("the stream has continued without its place")


@pytest.mark.usefixtures("other")
@pytest.mark.parametrize("successor", ["client", "command"])
def test_values_of_one_batch_come_once(successor: str, topic: str) -> None:
    for number in range(9):
        roundelay.publish(f"{topic}/{number}", str(number), retain=True)

    script = f"""
import os, roundelay
for rumor in roundelay.subscribe("{topic}/*", name="app"):
    if rumor.text == "3":
        os.kill(os.getpid(), 9)
"""
    with Process(sys.executable, "-c", script, PYTHONPATH=str(ROOT / "python/src")) as program:
        assert program.wait() == -signal.SIGKILL
    if successor == "command":
        assert run(PROGRAM, "subscribe", f"{topic}/*", "--as=app", "--count=3", "--raw") == "345"
    else:
        with roundelay.subscribe(f"{topic}/*", name="app") as rumors:
            assert [rumors.get(60).text for _ in range(3)] == ["3", "4", "5"]
    assert run(PROGRAM, "subscribe", f"{topic}/*", "--as=app", "--once", "--raw") == "678"


@pytest.mark.usefixtures("other")
def test_stream_can_stop_after_each_message_of_a_batch(topic: str) -> None:
    stream = partial(roundelay.subscribe, f"{topic}/*", name="app", once=True)
    for name in ("changed", "removed"):
        roundelay.publish(f"{topic}/{name}", "old", retain=True)
    with stream() as rumors:
        assert len(list(rumors)) == 2

    roundelay.publish(f"{topic}/empty", "")
    roundelay.publish(f"{topic}/chunks", bytes((120 << 10) + 1))
    roundelay.remove(f"{topic}/removed")
    roundelay.publish(f"{topic}/chunk", bytes(60 << 10))
    roundelay.publish(f"{topic}/changed", "new", retain=True)
    roundelay.publish(f"{topic}/größe", "new", retain=True)

    for name in ("empty", "chunks", "removed", "chunk", "changed", "größe"):
        with stream() as rumors:
            assert next(rumors).topic == f"{topic}/{name}"
    with stream() as rumors:
        assert list(rumors) == []


@pytest.mark.usefixtures("other")
def test_removal_reaches_a_subscriber_that_has_begun_the_value(topic: str, state_dir: Path) -> None:
    stream = partial(roundelay.subscribe, f"{topic}/*", name="app", once=True)
    for name in ("begun", "unread"):
        roundelay.set(f"{topic}/{name}", "v1")
    with suppress(KeyError), stream() as rumors:
        raise KeyError(next(rumors))

    for name in ("begun", "unread"):
        roundelay.remove(f"{topic}/{name}")
    with stream() as rumors:
        assert [(rumor.topic, rumor.removed) for rumor in rumors] == [(f"{topic}/begun", True)]

    position = json.loads((state_dir / "subscriptions/web1/app.json").read_text())["position"]
    assert topic.encode() not in base64.b64decode(position["cursor"])


@pytest.mark.parametrize("is_command_first", [False, True])
def test_progress_at_a_replaced_agent_is_taken_over(
    is_command_first: bool,
    subscribe: Subscribe,
    state_dir: Path,
    topic: str,
    caplog: pytest.LogCaptureFixture,
) -> None:
    def by_command() -> str:
        return run(PROGRAM, "subscribe", topic, "--as=app", "--count=1", "--raw", "--timeout=60s")

    first, second = (by_command, partial(first_text, subscribe))[:: 1 if is_command_first else -1]
    assert first() == "one"

    former = (state_dir / "subscriptions/web1").rename(state_dir / "subscriptions/former")
    assert second() == "two"
    assert ("the subscription app continues with its progress at former" in caplog.text) == is_command_first
    assert (former / "app.moved").exists()
    assert not (former / "app.json").exists()


def test_running_agents_have_separate_progress(subscribe: Subscribe, other: str, topic: str) -> None:
    assert first_text(subscribe) == "one"
    assert first_text(partial(roundelay.subscribe, topic, name="app", agent=other, since=600)) == "one"
    assert first_text(subscribe) == "two"


def test_unclear_progress_is_refused(subscribe: Subscribe, state_dir: Path) -> None:
    own = state_dir / "subscriptions/web1"
    for agent in ("former", "earlier"):
        shutil.copytree(own, own.with_name(agent))

    (own / "app.json").rename(own / "app.moved")
    with pytest.raises(roundelay.Refused, match=r"earlier/app\.json or .*former/app\.json"):
        subscribe()

    for agent in ("former", "earlier"):
        shutil.rmtree(own.with_name(agent))
    with pytest.raises(roundelay.Refused, match="has taken over the subscription app"):
        subscribe()

    (own / "app.moved").rename(own / "app.json")
    assert first_text(subscribe) == "one"


def test_reader_that_ends_while_another_one_checks_it_hides_no_later_loss(
    subscribe: Subscribe, monkeypatch: pytest.MonkeyPatch
) -> None:
    rumors = subscribe()
    first, second = ThreadPoolExecutor(1), ThreadPoolExecutor(1)
    assert first.submit(next, rumors).result().text == "one"

    list_threads = threading.enumerate

    def go_on_and_end() -> list[threading.Thread]:
        monkeypatch.setattr(threading, "enumerate", list_threads)
        assert first.submit(next, rumors).result().text == "two"
        first.shutdown()
        return list_threads()

    monkeypatch.setattr(threading, "enumerate", go_on_and_end)
    with second, rumors:
        assert second.submit(next, rumors).result().text == "three"
        second.shutdown()

    assert first_text(subscribe) == "two"


@pytest.mark.usefixtures("local")
def test_shared_stream_saves_before_each_reader_learns_of_its_end(topic: str, state_dir: Path) -> None:
    def saved() -> list[bytes]:
        return [file.read_bytes() for file in sorted(state_dir.rglob("*")) if file.is_file()]

    roundelay.publish(topic, "last")
    with roundelay.subscribe(topic, name="app", once=True) as rumors, ThreadPoolExecutor(1) as pool:
        next(rumors)
        assert pool.submit(list, rumors).result() == []

        before = saved()
        assert list(rumors) == []
        assert saved() != before
