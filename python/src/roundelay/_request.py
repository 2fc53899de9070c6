"""The options of a lock."""

from dataclasses import dataclass

from ._arguments import check_count, check_text, to_seconds

#: The limits of a time to live and of the period of a job, in seconds.
TTL_MIN = 2
PERIOD_MIN = 1
TIME_MAX = 366 * 24 * 3600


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
        to_seconds("timeout", self.timeout)
        _check_range("grace", self.grace, 0)
        _check_range("ttl", self.ttl, TTL_MIN)
        _check_range("every", self.every, PERIOD_MIN)
        _check_range("max_delay", self.max_delay, PERIOD_MIN)
        _check_range("retry_delay", self.retry_delay, 0)
        check_count("permits", self.permits)
        check_count("attempts", self.attempts)
        check_text("name", self.name)
        for name in ("note", "schedule", "timezone", "job"):
            check_text(name, getattr(self, name), is_optional=True)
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


def _check_range(name: str, seconds: float | None, shortest: int) -> None:
    if seconds is not None and not (isinstance(seconds, int | float) and shortest <= seconds <= TIME_MAX):
        raise ValueError(f"{name} is {seconds!r}; use seconds from {shortest} to {TIME_MAX} (366 days)")
