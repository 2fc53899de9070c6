"""Checks arguments before a call waits for its agent."""

from numbers import Integral, Real

#: Stands for all longer times, which the timers of the system or the agent may not hold: ten years.
SECONDS_MAX = 10 * 366 * 24 * 3600.0


def check_seconds(name: str, seconds: object) -> None:
    if seconds is not None and not (isinstance(seconds, Real) and float(seconds) >= 0):
        raise ValueError(f"{name} is {seconds!r}; use seconds from 0, or None")


def check_count(name: str, count: object, bits: int = 32) -> None:
    if count is None:
        return

    if not isinstance(count, Integral):
        raise TypeError(f"{name} must be int, not {type(count).__name__}")
    if not 1 <= int(count) < 1 << bits:
        raise ValueError(f"{name} is {count}, but must be at least 1 and below 2**{bits}")


def check_flags(**flags: object) -> None:
    """A text such as "false" would count as true."""
    for name, flag in flags.items():
        if not isinstance(flag, bool):
            raise TypeError(f"{name} must be bool, not {type(flag).__name__}")


def check_callback(name: str, function: object) -> None:
    if function and not callable(function):
        raise TypeError(f"{name} must be a function, not {type(function).__name__}")


def check_texts(**texts: object) -> None:
    """Accepts what protobuf accepts for a string. The agent checks the content."""
    for name, text in texts.items():
        if not isinstance(text, str | bytes | None):
            raise TypeError(f"{name} must be str, not {type(text).__name__}")

        try:
            text.decode() if isinstance(text, bytes) else (text or "").encode()
        except UnicodeError:
            raise ValueError(f"{name} is {text!r}, which is not valid UTF-8") from None
