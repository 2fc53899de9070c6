"""Finds the progress that a named subscription has saved at an agent which its present one has replaced.

This is a translation of `crates/client/src/streams/predecessor.rs`.
"""

import time
from enum import Enum, auto
from pathlib import Path

from .._api import Proto
from .._calls import RESTART_MAX, RETRY
from .._errors import Refused
from .._io.steps import Steps
from .._status import Doubt, doubt_of
from .link import Link
from .place import Candidate, Contact, file_name

#: Numbers of `Member.State`.
_UP = 1
_SUSPECT = 2


class _Verdict(Enum):
    #: The progress belongs to another reader.
    SEPARATE = auto()
    REPLACED = auto()
    #: Its agent may return.
    UNCLEAR = auto()


def contact_of(link: Link, status: Proto) -> Contact:
    return Contact(link.address, 0 if status.provisional else status.origin)


def choose(link: Link, candidates: list[Candidate], own: Path) -> Steps[Candidate | None]:
    """Returns the progress that belongs at the path `own`, if there is any. Fails if that is unclear."""
    if not candidates:
        return None

    deadline = time.monotonic() + RESTART_MAX
    while True:
        status = yield from link.status(is_local=True)
        census = _Census(contact_of(link, status), status, (yield from link.members()))
        is_clear = all(census.judge(each) is not _Verdict.UNCLEAR for each in candidates)
        if is_clear or census.is_current or time.monotonic() >= deadline:
            break
        yield RETRY

    remaining = [each for each in candidates if census.judge(each) is not _Verdict.SEPARATE]
    if not remaining:
        return None
    if len(remaining) == 1 and census.judge(remaining[0]) is _Verdict.REPLACED:
        return remaining[0]

    paths = " or ".join(str(each.path) for each in remaining)
    raise Refused(
        "this subscription has no progress at this agent, but at another one that does not seem to run: "
        f"{paths}. If this agent replaces that one, move the file to {own}, together with its .journal if "
        "there is one. Otherwise start that agent first, or choose another name"
    )


class _Census:
    """What the present agent knows of the others."""

    def __init__(self, contact: Contact, status: Proto, answer: Proto) -> None:
        self._contact = contact
        self._members = {file_name(member.name): member for member in answer.members}
        self._address = next((each.address for each in answer.members if each.name == status.node), "")
        #: Whether it knows all agents that are running.
        self.is_current = doubt_of(status, "values") in (None, Doubt.NO_MAJORITY)

    def judge(self, candidate: Candidate) -> _Verdict:
        if other := self._members.get(candidate.agent):
            # The group may not have noticed the end of that agent yet.
            if other.address and other.address == self._address:
                return _Verdict.REPLACED
            if other.state == _UP:
                return _Verdict.SEPARATE
            if other.member or other.absent or other.state == _SUSPECT:
                return _Verdict.UNCLEAR
        elif candidate.contact and candidate.contact.is_unrelated_to(self._contact):
            return _Verdict.SEPARATE

        return _Verdict.REPLACED if self.is_current else _Verdict.UNCLEAR
