"""Finds the agent of this machine as the commands do. This is a translation of `settings.rs`."""

import os
import tomllib
from functools import lru_cache
from pathlib import Path

from ._errors import Refused

#: The file of settings for the whole machine.
SYSTEM_FILE = "/etc/roundelay/roundelay.toml"


def agent() -> tuple[str, str] | None:
    """Returns the address that the settings name, and the directory that a path in it refers to."""
    if named := os.environ.get("ROUNDELAY_AGENT", "").strip():
        return named, ""

    file = _file()
    if named_in_file := _from_file("agent", file):
        return named_in_file

    is_only, _ = _find("socket-only", file) or ("false", None)
    if is_only.strip().lower() in ("false", "0"):
        return None
    if is_only.strip().lower() not in ("true", "1"):
        raise Refused(f"the setting socket-only is {is_only!r}, which is invalid; use true or false")

    socket = _find("socket", file)
    return socket and (f"unix://{Path(socket[1], socket[0]).absolute()}", "")


def _file() -> str | None:
    """Programs run anywhere, so they ignore a file in their working directory."""
    if named := os.environ.get("ROUNDELAY_CONFIG"):
        return named

    # A broken link counts, because somebody has meant it.
    directory = SYSTEM_FILE.rpartition("/")[0]
    if _is_visible(directory) and (_is_visible(SYSTEM_FILE) or not os.access(directory, os.F_OK)):
        return SYSTEM_FILE
    return None


def _is_visible(path: str) -> bool:
    """Unlike `os.path.lexists`, this lets the TimeoutError of a signal handler pass."""
    try:
        os.lstat(path)
    except (FileNotFoundError, NotADirectoryError, PermissionError):
        return False
    return True


def _find(name: str, file: str | None) -> tuple[str, str] | None:
    value = os.environ.get(f"ROUNDELAY_{name.upper().replace('-', '_')}", "")
    return (value, "") if value.strip() else _from_file(name, file)


def _from_file(name: str, file: str | None) -> tuple[str, str] | None:
    if file is None or (value := _read(file).get(name)) is None:
        return None
    if not isinstance(value, str | int):
        raise Refused(f"{file}: {name}: this setting takes one value")
    return str(value), str(Path(file).parent)


def _read(file: str) -> dict[str, object]:
    try:
        found = Path(file).stat()
        return _parse(file, (found.st_dev, found.st_ino, found.st_ctime_ns, found.st_size))
    except (OSError, UnicodeDecodeError, tomllib.TOMLDecodeError) as error:
        # An error without a number, such as TimeoutError, comes from a signal handler.
        if isinstance(error, OSError) and error.errno is None:
            raise
        remedy = "fix the file, or set ROUNDELAY_AGENT"
        raise Refused(f"cannot read the settings in {file}: {error}; {remedy}") from None


@lru_cache(maxsize=1)
def _parse(file: str, _version: object) -> dict[str, object]:
    """Each call of the client looks for its agent, so the file is parsed only after a change."""
    return tomllib.loads(Path(file).read_bytes().decode("utf-8-sig"))
