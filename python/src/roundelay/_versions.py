"""The conditions of a change of a value."""

import re
from types import EllipsisType
from typing import NamedTuple, TypeAlias

from ._arguments import check_flag

#: A version, or `...` for no condition. None is no default, because it also stands for a missing value.
IfVersion: TypeAlias = str | EllipsisType


class ChangeOptions(NamedTuple):
    """The options that only a change of a value has."""

    local: bool = False
    if_version: IfVersion = ...
    if_absent: bool = False

    def checked(self) -> tuple[bool, str | None, bool]:
        """Returns the options, with None for no version."""
        local, version, if_absent = self
        check_flag("local", local)
        check_flag("if_absent", if_absent)
        has_version = version is not ...
        if has_version:
            _check_version(version)

        if has_version and if_absent:
            raise ValueError("if_version and if_absent contradict each other; use one of them")
        if local and (has_version or if_absent):
            raise ValueError("a condition needs a majority of the group; use it without local")
        return local, version if isinstance(version, str) else None, if_absent


def _check_version(version: object) -> None:
    if version is None:
        raise TypeError("if_version is None; for a topic without a value, use if_absent=True")
    if not isinstance(version, str):
        raise TypeError(f"if_version must be str, not {type(version).__name__}; pass the version of a value")
    if not re.fullmatch(r"[0-9a-fA-F]{32}", version):
        raise ValueError(f"if_version is {version!r}, which is no version; pass the version of a value")
