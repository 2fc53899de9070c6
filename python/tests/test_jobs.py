"""Jobs, and the list of members."""

import asyncio
import sys
from contextlib import AbstractContextManager, ExitStack, suppress

import pytest

import roundelay
from processes import PROGRAM, Machine, run, wait_until
from roundelay import aio

HOUR = 3600


def job(name: str, agent: str) -> roundelay.Job:
    return next(job for job in roundelay.jobs(agent=agent) if job.name == name)


def test_job_runs_until_it_has_succeeded(local: Machine, remote: str, topic: str) -> None:
    with suppress(KeyError), roundelay.lock(topic, every=HOUR) as failed:
        assert failed.previous is None
        assert job(topic, remote).running
        raise KeyError

    with roundelay.lock(topic, every=HOUR) as lock:
        assert (lock.previous.fence, lock.previous.exit_code) == (failed.fence, 1)
    success = job(topic, remote).success
    assert (success.machine, success.fence, success.every) == (local.name, lock.fence, HOUR)

    with pytest.raises(roundelay.NotDue, match="due again") as skipped, roundelay.lock(topic, every=HOUR):
        pass
    assert skipped.value.success == success
    assert run(PROGRAM, "lock", topic, "--every=1h", "--quiet", "--", "echo", "ran") == ""


@pytest.mark.usefixtures("local")
def test_scheduled_jobs_share_a_lock(remote: str, topic: str) -> None:
    def call(name: str) -> AbstractContextManager[roundelay.Lock]:
        return roundelay.lock(topic, schedule="@yearly", timezone="Asia/Tokyo", job=name, attempts=1)

    good, bad = f"{topic}-good", f"{topic}-bad"
    with call(good) as held:
        assert held.attempt == 1
    with suppress(KeyError), call(bad):
        raise KeyError

    with pytest.raises(roundelay.NotDue, match="-good"), call(good):
        pass
    with pytest.raises(roundelay.JobWithheld, match="all attempts") as withheld, call(bad):
        pass
    assert withheld.value.reason == "exhausted"

    listed = job(good, remote)
    assert (listed.schedule, listed.timezone) == ("@yearly", "Asia/Tokyo")
    assert listed.success.scheduled.strftime("%m-%d %H") == "12-31 15"
    assert listed.success.scheduled == held.scheduled
    assert (listed.lock, listed.next) == (topic, held.scheduled.replace(year=held.scheduled.year + 1))

    late = roundelay.lock(topic, schedule="0 0 29 2 *", max_delay=1)
    with pytest.raises(roundelay.JobWithheld) as withheld, late:
        pass
    assert withheld.value.reason == "late"


@pytest.mark.usefixtures("local")
def test_job_is_paused_and_run_out_of_turn(topic: str) -> None:
    for call in (roundelay.history, roundelay.pause, roundelay.resume):
        with pytest.raises(roundelay.Refused, match="job"):
            call(topic)
    with suppress(KeyError), roundelay.lock(topic, every=HOUR):
        raise KeyError

    roundelay.pause(topic)
    with pytest.raises(roundelay.JobWithheld, match="paused"), roundelay.lock(topic, every=HOUR):
        pass

    asyncio.run(aio.resume(topic))
    for now in (False, True):
        with roundelay.lock(topic, every=HOUR, now=now):
            pass
    runs = [(run.exit_code, run.out_of_turn) for run in roundelay.history(topic)]
    assert runs == [(1, False), (0, False), (0, True)]


@pytest.mark.usefixtures("local")
def test_run_by_hand_is_told_the_time_that_was_due(topic: str) -> None:
    with pytest.raises(KeyError), roundelay.lock(topic, every=HOUR) as failed:
        raise KeyError

    with roundelay.lock(topic, now=True) as by_hand:
        assert (by_hand.scheduled, by_hand.attempt) == (failed.scheduled, 2)


@pytest.mark.usefixtures("local")
def test_run_by_hand_is_told_a_time_that_has_come_during_its_wait(topic: str) -> None:
    with roundelay.lock(topic, every=1):
        pass
    roundelay.acquire(topic, ttl=3)

    with roundelay.lock(topic, now=True) as by_hand:
        assert by_hand.scheduled
        assert by_hand.attempt == 1


@pytest.mark.usefixtures("local")
def test_success_by_hand_stands_for_the_run_that_was_due(topic: str) -> None:
    with roundelay.lock(topic, now=True) as by_hand:
        pass

    for request in (roundelay.lock(topic, every=HOUR), roundelay.lock(topic, schedule="0 0 29 2 *")):
        with pytest.raises(roundelay.NotDue, match="due again") as skipped, request:
            pass
        assert (skipped.value.success.fence, skipped.value.success.out_of_turn) == (by_hand.fence, True)


@pytest.mark.usefixtures("local")
@pytest.mark.parametrize(("code", "recorded"), [(0, 0), (None, 0), (3, 1)])
def test_exit_counts_by_its_code_unless_it_interrupts_the_block(
    topic: str, caplog: pytest.LogCaptureFixture, code: int | None, recorded: int
) -> None:
    def blocking() -> None:
        with roundelay.lock(topic, now=True):
            sys.exit(code)

    async def in_own_task() -> None:
        async with aio.lock(topic, now=True):
            sys.exit(code)

    async def in_handler() -> None:
        async with aio.lock(topic, now=True):
            asyncio.get_running_loop().call_soon(sys.exit, code)
            await asyncio.sleep(HOUR)

    for program in (blocking, lambda: asyncio.run(in_own_task()), lambda: asyncio.run(in_handler())):
        with pytest.raises(SystemExit):
            program()

    assert [run.exit_code for run in roundelay.history(topic)] == [recorded, recorded, 1]
    assert caplog.text.count(f"the job {topic} was interrupted by sys.exit(0)") == (recorded == 0)


@pytest.mark.usefixtures("local")
def test_job_keeps_its_time_zone(
    topic: str, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    def late() -> AbstractContextManager[roundelay.Lock]:
        return roundelay.lock(topic, schedule="0 0 29 2 *", max_delay=1)

    monkeypatch.setenv("CRON_TZ", "Pacific/Chatham")
    with pytest.raises(roundelay.JobWithheld, match="Pacific/Chatham, from CRON_TZ"), late():
        pass

    monkeypatch.delenv("CRON_TZ")
    with pytest.raises(roundelay.JobWithheld, match="Pacific/Chatham, which the job already had"), late():
        pass
    assert "has the time zone Pacific/Chatham" in caplog.text


@pytest.mark.usefixtures("local")
def test_history_has_the_output_and_the_next_attempt_waits(topic: str) -> None:
    run("sh", "-c", f"! {PROGRAM} lock {topic} --every=1h --keep-output -- sh -c 'echo full; exit 1'")
    assert [each.output for each in roundelay.history(topic)] == ["full\n"]

    impatient = roundelay.lock(topic, every=HOUR, retry_delay=HOUR / 2, timeout=60)
    with pytest.raises(roundelay.JobWithheld, match="the next attempt may start"), impatient:
        pass


def test_only_one_task_runs_a_job(other: str, topic: str) -> None:
    async def attempt(agent: str | None) -> bool:
        with suppress(roundelay.NotDue):
            async with aio.lock(topic, every=HOUR, agent=agent):
                return True
        return False

    async def main() -> None:
        assert sorted(await asyncio.gather(attempt(None), attempt(other))) == [False, True]
        assert topic in [job.name for job in await aio.jobs()]

    asyncio.run(main())


def test_success_is_recorded_after_a_restart(local: Machine, remote: str, topic: str) -> None:
    with roundelay.lock(topic, every=HOUR, ttl=HOUR) as lock:
        local.stop()
        local.start(waits=False)
    assert job(topic, remote).success.fence == lock.fence
    local.wait_for_group()


def test_unrecorded_success_is_an_error(stack: ExitStack) -> None:
    machine = Machine(stack, "web1").start()
    request = roundelay.lock("nightly", every=HOUR, ttl=3, agent=machine.address)
    with pytest.raises(roundelay.LockLost, match="may run again"), request:
        machine.kill()


def test_bad_jobs_are_explained() -> None:
    for options in ({"every": 0.5}, {"every": HOUR, "shared": True}, {"every": HOUR, "timeout": 0}):
        with pytest.raises(ValueError, match="every"):
            roundelay.lock("nightly", **options)


def test_members_have_roles_and_states(local: Machine) -> None:
    def listed() -> set[tuple[str, str, str]]:
        return {(member.name, member.role, member.state) for member in roundelay.members()}

    wait_until(lambda: {("first", "member", "up"), ("observer", "observer", "up")} <= listed())
    assert local.address in [member.address for member in asyncio.run(aio.members())]
