"""Prepares the calls for detached locks, jobs and members."""

from __future__ import annotations

import getpass
import os
from functools import partial

from . import _native
from ._arguments import Address, caller, check_text
from ._errors import Refused
from ._group import Member
from ._holds import Hold, Holder
from ._jobs import Job, Run, to_job, to_run
from ._request import LockOptions
from ._session import held_at
from ._tasks import Call


def acquire(options: LockOptions, agent: Address | None) -> Call[Hold]:
    if options.ttl is None:
        raise ValueError("ttl is None, but a detached lock has to expire; use seconds")

    at = caller(agent, options.timeout)
    return Call(partial(at.acquire, options, held_at(at.address)), lambda hold: Hold(*hold))


def renew(name: str, hold: str, timeout: float | None, agent: Address | None) -> Call[Hold]:
    _check_hold(name, hold)
    return Call(partial(caller(agent, timeout).renew, name, hold), lambda renewed: Hold(*renewed))


def release(name: str, hold: str, timeout: float | None, agent: Address | None) -> Call[object]:
    _check_hold(name, hold)
    return Call(partial(caller(agent, timeout).release, name, hold), bool)


def break_lock(name: str, by: str | None, timeout: float | None, agent: Address | None) -> Call[list[Holder]]:
    check_text("name", name)
    check_text("by", by, is_optional=True)

    start = partial(caller(agent, timeout).break_lock, name, by or _user())
    return Call(start, lambda holders: [Holder(*holder) for holder in holders])


def jobs(timeout: float | None, agent: Address | None) -> Call[list[Job]]:
    def to_jobs(answer: tuple[list[_native._Job], bool]) -> list[Job]:
        found, may_be_old = answer
        return [to_job(job, may_be_old) for job in found]

    return Call(partial(caller(agent, timeout).jobs, ""), to_jobs)


def history(name: str, timeout: float | None, agent: Address | None) -> Call[list[Run]]:
    def to_runs(answer: tuple[list[_native._Job], bool]) -> list[Run]:
        found, may_be_old = answer
        for job, *_, runs in found:
            if job == name:
                return [to_run(run, may_be_old) for run in runs]
        raise Refused(f"there is no job {name}; jobs() lists them")

    check_text("job", name)
    return Call(partial(caller(agent, timeout).jobs, name), to_runs)


def set_paused(name: str, paused: bool, timeout: float | None, agent: Address | None) -> Call[object]:
    check_text("job", name)
    return Call(partial(caller(agent, timeout).set_paused, name, paused), bool)


def members(timeout: float | None, agent: Address | None) -> Call[list[Member]]:
    return Call(caller(agent, timeout).members, lambda found: [Member(*member) for member in found])


def _check_hold(name: str, hold: str) -> None:
    check_text("name", name)
    if not isinstance(hold, str):
        raise TypeError(f"the id of a hold must be str, not {type(hold).__name__}; pass Hold.id")


def _user() -> str:
    try:
        return getpass.getuser()
    except (KeyError, OSError):
        # The user of a container often has no name.
        return f"user {os.getuid()}"
