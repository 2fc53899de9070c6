"""The records of jobs, which one machine runs once per period or for each time of a schedule."""

from dataclasses import dataclass
from datetime import UTC, datetime

from ._api import Proto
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


def to_job(job: Proto, may_be_old: bool) -> Job:
    return Job(
        name=job.name,
        last=run_in(job, "last", may_be_old),
        success=run_in(job, "success", may_be_old),
        running=job.running,
        schedule=job.schedule or None,
        timezone=job.timezone or None,
        paused=job.HasField("paused_ms"),
        overdue=time_in(job, "overdue_ms"),
        may_be_old=may_be_old,
        lock=job.lock,
        next=time_in(job, "next_ms"),
    )


def run_in(message: Proto, field: str, may_be_old: bool = False) -> Run | None:
    return to_run(getattr(message, field), may_be_old) if message.HasField(field) else None


def to_run(run: Proto, may_be_old: bool = False) -> Run:
    return Run(
        machine=run.machine,
        called=_to_time(run.called_ms),
        every=run.period_ms / 1e3,
        fence=run.fence,
        duration=run.duration_ms / 1e3 if run.HasField("duration_ms") else None,
        exit_code=run.exit_code if run.HasField("exit_code") else None,
        next_due=time_in(run, "next_due_ms"),
        scheduled=time_in(run, "scheduled_ms"),
        out_of_turn=run.out_of_turn,
        broken=run.broken,
        may_be_old=may_be_old,
        output=run.output if run.HasField("output") else None,
    )


def time_in(message: Proto, field: str) -> datetime | None:
    return _to_time(getattr(message, field)) if message.HasField(field) else None


def _to_time(milliseconds: int) -> datetime:
    return datetime.fromtimestamp(milliseconds / 1e3, UTC)


def _shown(moment: datetime) -> str:
    return moment.isoformat(" ", "seconds")
