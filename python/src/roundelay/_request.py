"""The options of a lock, and the request that they result in."""

import itertools
import math
import os
import secrets
import time
from dataclasses import dataclass

from . import _calls
from ._arguments import check_count, check_seconds, check_texts
from ._calls import Deadline
from ._retry import Retry

#: The limits of a time to live and of the period of a job, in seconds.
TTL_MIN = 2
PERIOD_MIN = 1
TIME_MAX = 366 * 24 * 3600
#: A job waits for at most this share of its period.
JOB_WAIT = 3 / 4


@dataclass(frozen=True)
class LockOptions:
    name: str
    timeout: float | None
    shared: bool
    permits: int | None
    ttl: float | None
    note: str | None
    every: float | None = None
    schedule: str | None = None
    timezone: str | None = None
    job: str | None = None
    attempts: int | None = None
    now: bool = False
    grace: float | None = None
    max_delay: float | None = None
    retry_delay: float | None = None

    @property
    def is_job(self) -> bool:
        return self.now or self.every is not None or self.schedule is not None

    def __post_init__(self) -> None:
        check_seconds("timeout", self.timeout)
        _check_range("grace", self.grace, 0)
        _check_range("ttl", self.ttl, TTL_MIN)
        _check_range("every", self.every, PERIOD_MIN)
        _check_range("max_delay", self.max_delay, PERIOD_MIN)
        _check_range("retry_delay", self.retry_delay, 0)
        check_count("permits", self.permits)
        check_count("attempts", self.attempts)
        check_texts(name=self.name, schedule=self.schedule, timezone=self.timezone, job=self.job)

        if not isinstance(self.note, str | None):
            raise TypeError(f"a note must be str, not {type(self.note).__name__}")
        self._check_job()

    def _check_job(self) -> None:
        if not self.is_job and (self.timezone, self.job, self.attempts) != (None, None, None):
            raise ValueError("timezone, job and attempts need schedule or every")
        if not self.is_job and self.retry_delay is not None:
            raise ValueError("retry_delay needs schedule or every")
        if self.every and self.schedule is not None:
            raise ValueError("a job has either schedule or every")
        if self.max_delay is not None and self.schedule is None:
            raise ValueError("max_delay needs schedule")
        if self.schedule == "":
            raise ValueError("schedule is empty; use a cron expression such as '0 2 * * 1-5'")
        if self.is_job and (self.shared or self.permits or (self.timeout == 0 and not self.now)):
            raise ValueError(
                "a job has to wait for its lock and hold it alone; use schedule or every without shared, "
                "permits and timeout=0"
            )


class LockRequest:
    """A request that is made now. Further attempts keep its start time."""

    def __init__(self, options: LockOptions, is_nested: bool) -> None:
        self._options = options
        self._is_nested = is_nested
        self._called_ms = time.time_ns() // 1_000_000
        # With these two, the agent finds what an earlier attempt has left in the group.
        self._id = secrets.randbits(64)
        self._attempts = itertools.count()

        limit = options.timeout
        if options.every and not options.now and limit is not None:
            limit = min(limit, options.every * JOB_WAIT)
        self.deadline = Deadline(limit)

    def fields(self) -> dict[str, object]:
        """Returns the request for the next attempt."""
        options = self._options
        wait_ms = _to_ms(self.deadline.left())
        if options.timeout:
            # With 0, the request would turn into a try.
            wait_ms = wait_ms or 1

        return {
            "lock": options.name,
            "wait_ms": wait_ms,
            "shared": bool(options.shared),
            "permits": options.permits,
            "job": self._job() if options.is_job else None,
            "nested": self._is_nested,
            "hold": True,
            "ttl_ms": _to_ms(options.ttl),
            "grace_ms": _to_ms(options.grace),
            "note": options.note,
            "request_id": self._id,
            "attempt": next(self._attempts),
        }

    def _job(self) -> dict[str, object]:
        options = self._options
        if options.now:
            return {"now": True, "called_ms": self._called_ms, "name": options.job}

        # Without a zone, the agent uses that of the job, or else its own.
        variable = None if options.timezone else os.environ.get("CRON_TZ")
        return {
            "every_ms": _to_ms(options.every),
            "called_ms": self._called_ms,
            "schedule": options.schedule,
            "max_delay_ms": _to_ms(options.max_delay),
            "retry_delay_ms": _to_ms(options.retry_delay),
            "timezone": options.timezone or variable,
            "timezone_origin": "ORIGIN_VARIABLE" if variable else None,
            "name": options.job,
            "attempts": options.attempts,
        }


def answer_timeout(retry: Retry) -> float:
    """Returns the seconds for the agent to show that it runs. Even a try needs some."""
    return max(retry.limit() or 0, _calls.MARGIN)


def _check_range(name: str, seconds: float | None, shortest: int) -> None:
    if seconds is not None and not (isinstance(seconds, int | float) and shortest <= seconds <= TIME_MAX):
        raise ValueError(f"{name} is {seconds!r}; use seconds from {shortest} to {TIME_MAX} (366 days)")


def _to_ms(seconds: float | None) -> int | None:
    return None if seconds is None else math.ceil(seconds * 1e3)
