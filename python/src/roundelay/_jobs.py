"""The records of jobs, which one machine runs once per period or for each time of a schedule."""

from dataclasses import dataclass
from datetime import UTC, datetime

from . import _native
from ._errors import Refused


@dataclass(frozen=True)
class Run:
    """One run of a job."""

    machine: str
    called: datetime
    """When the lock was requested, on the clock of that machine."""
    every: float
    """The period in seconds, or the distance to the next time of the schedule."""
    fence: int
    duration: float | None
    """Seconds that the run took. None until it has reported back."""
    exit_code: int | None
    """0 for a success. None until the run has reported back."""
    next_due: datetime | None
    """When the job is due again, if this run has succeeded."""
    scheduled: datetime | None = None
    """The time that the run counts for."""
    out_of_turn: bool = False
    """Whether it was started with `now`."""
    broken: bool = False
    """Whether somebody has broken its lock."""
    may_be_old: bool = False
    """Whether the agent is in the wrong group, whose runs are not those of the right one."""
    output: str | None = None
    """The end of its output, if it is the last run that has failed with --keep-output. Only in a history."""


@dataclass(frozen=True)
class Job:
    """What the group remembers of a job."""

    name: str
    last: Run | None
    """The last run that was started."""
    success: Run | None
    """The last run that succeeded."""
    running: bool
    """Whether the last run still holds the lock."""
    schedule: str | None = None
    timezone: str | None = None
    paused: bool = False
    overdue: datetime | None = None
    """When the job counts as overdue, unless it succeeds before."""
    may_be_old: bool = False
    """Whether the agent is in the wrong group, whose jobs are not those of the right one."""
    lock: str = ""
    """The name of its lock."""
    next: datetime | None = None
    """The next scheduled time, or the end of the period."""


class NotDue(Refused):
    """The job was skipped, because the run `success` has done the work of this period."""

    def __init__(self, name: str, success: Run) -> None:
        super().__init__(name, success)
        self.name = name
        self.success = success

    def __str__(self) -> str:
        run = self.success
        due = f"; it is due again at {_shown(run.next_due)}" if run.next_due else ""
        return f"skipped {self.name}: {run.machine} ran it at {_shown(run.called)}{due}"


def to_job(job: "_native._Job", may_be_old: bool) -> Job:
    name, last, success, running, schedule, timezone, paused, overdue_ms, lock, next_ms, _ = job
    return Job(
        name=name,
        last=to_run(last, may_be_old) if last else None,
        success=to_run(success, may_be_old) if success else None,
        running=running,
        schedule=schedule or None,
        timezone=timezone or None,
        paused=paused,
        overdue=to_optional_time(overdue_ms),
        may_be_old=may_be_old,
        lock=lock,
        next=to_optional_time(next_ms),
    )


def to_run(run: "_native._Run", may_be_old: bool = False) -> Run:
    machine, called_ms, every_ms, fence, duration_ms, exit_code = run[:6]
    next_due_ms, scheduled_ms, out_of_turn, broken, output = run[6:]
    return Run(
        machine=machine,
        called=_to_time(called_ms),
        every=every_ms / 1e3,
        fence=fence,
        duration=None if duration_ms is None else duration_ms / 1e3,
        exit_code=exit_code,
        next_due=to_optional_time(next_due_ms),
        scheduled=to_optional_time(scheduled_ms),
        out_of_turn=out_of_turn,
        broken=broken,
        may_be_old=may_be_old,
        output=output,
    )


def to_optional_time(milliseconds: int | None) -> datetime | None:
    return None if milliseconds is None else _to_time(milliseconds)


def _to_time(milliseconds: int) -> datetime:
    return datetime.fromtimestamp(milliseconds / 1e3, UTC)


def _shown(moment: datetime) -> str:
    return moment.isoformat(" ", "seconds")
