"""Checks arguments before a call waits for its agent."""

import os
from numbers import Integral, Real
from typing import TypeAlias

from . import _native
from ._errors import Refused

#: The address of an agent, or the path of its socket.
Address: TypeAlias = str | os.PathLike[str]

#: Stands for all longer times, which the timers of the system or the agent may not hold: ten years.
SECONDS_MAX = 10 * 366 * 24 * 3600.0


def caller(agent: Address | None, timeout: float | None) -> _native.Caller:
    """Finds the agent of a call."""
    timeout = to_seconds("timeout", timeout)
    if isinstance(agent, os.PathLike):
        agent = os.path.join(os.curdir, agent)  # noqa: PTH118 (A `Path` would drop the slash.)
    elif agent and not isinstance(agent, str):
        raise TypeError(f'agent must be "HOST:PORT" or a path, not {type(agent).__name__}')

    try:
        return _native.Caller(agent or None, timeout)
    except UnicodeError:
        raise
    except ValueError as error:
        raise Refused(*error.args) from None


def to_seconds(name: str, seconds: object) -> float | None:
    if seconds is None:
        return None
    if not (isinstance(seconds, Real) and float(seconds) >= 0):
        raise ValueError(f"{name} is {seconds!r}; use seconds from 0, or None")
    return min(float(seconds), SECONDS_MAX)


def check_count(name: str, count: object, bits: int = 32) -> None:
    if count is None:
        return

    if not isinstance(count, Integral):
        raise TypeError(f"{name} must be int, not {type(count).__name__}")
    if not 1 <= int(count) < 1 << bits:
        raise ValueError(f"{name} is {count}, but must be at least 1 and below 2**{bits}")


def check_flag(name: str, flag: object) -> None:
    """A text such as "false" would count as true."""
    if not isinstance(flag, bool):
        raise TypeError(f"{name} must be bool, not {type(flag).__name__}")


def check_callback(name: str, function: object) -> None:
    if function and not callable(function):
        raise TypeError(f"{name} must be a function, not {type(function).__name__}")


def check_text(name: str, text: object, is_optional: bool = False) -> None:
    if not (isinstance(text, str) or (is_optional and text is None)):
        raise TypeError(f"{name} must be str, not {type(text).__name__}")
