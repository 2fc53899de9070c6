"""The versions of values, and the conditions that name them."""

import re
from dataclasses import dataclass
from types import EllipsisType
from typing import TypeAlias

from ._arguments import check_flags

#: A version, or `...` for no condition. None is no default, because it also stands for a missing value.
IfVersion: TypeAlias = str | EllipsisType


def to_version(version: bytes) -> str | None:
    return version.hex() or None


@dataclass(frozen=True)
class ChangeOptions:
    """The options that only a change of a value has."""

    local: bool = False
    if_version: IfVersion = ...
    if_absent: bool = False

    def __post_init__(self) -> None:
        check_flags(local=self.local, if_absent=self.if_absent)
        has_version = self.if_version is not ...
        if has_version:
            _check_version(self.if_version)

        if has_version and self.if_absent:
            raise ValueError("if_version and if_absent contradict each other; use one of them")
        if self.local and (has_version or self.if_absent):
            raise ValueError("a condition needs a majority of the group; use it without local")

    def fields(self) -> dict[str, object]:
        """Returns the fields of a `RetainRequest`."""
        if isinstance(self.if_version, str):
            return {"if_version": bytes.fromhex(self.if_version)}
        return {"if_absent": True} if self.if_absent else {"local": self.local}


def _check_version(version: object) -> None:
    if version is None:
        raise TypeError("if_version is None; for a topic without a value, use if_absent=True")
    if not isinstance(version, str):
        raise TypeError(f"if_version must be str, not {type(version).__name__}; pass the version of a value")
    if not re.fullmatch(r"[0-9a-fA-F]{32}", version):
        raise ValueError(f"if_version is {version!r}, which is no version; pass the version of a value")
