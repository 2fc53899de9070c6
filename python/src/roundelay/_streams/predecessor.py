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
from .._status import doubt_of
from .link import Link
from .place import Candidate, Contact, file_name

#: Numbers of `Member.State`.
_UP = 1
_SUSPECT = 2
_DOWN = 3


class _Verdict(Enum):
    #: The progress belongs to another reader.
    SEPARATE = auto()
    REPLACED = auto()
    #: Its agent may return.
    UNCLEAR = auto()


def contact_of(link: Link, status: Proto) -> Contact:
    return Contact(link.address, 0 if status.provisional else status.origin, status.observer)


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
    # A reader that is running keeps its progress.
    remaining = [it for it in remaining if census.judge(it) is _Verdict.REPLACED or not it.is_in_use()]
    if not remaining:
        return None
    if len(remaining) == 1 and census.judge(remaining[0]) is _Verdict.REPLACED:
        return remaining[0]

    paths = " or ".join(str(each.path) for each in remaining)
    raise Refused(
        "this subscription has no progress at this agent, but at another one that does not seem to run: "
        f"{paths}. If this agent replaces that one, move the file to {own}, together with its .journal if "
        "there is one. Otherwise start that agent first, choose another name, or remove that progress to "
        "start over"
    )


class _Census:
    """What the present agent knows of the others."""

    def __init__(self, contact: Contact, status: Proto, answer: Proto) -> None:
        self._contact = contact
        self._members = {file_name(member.name): member for member in answer.members}
        self._address = next((each.address for each in answer.members if each.name == status.node), "")
        #: Whether it knows all agents that are running.
        self.is_current = doubt_of(status, "values") is None

    def judge(self, candidate: Candidate) -> _Verdict:
        saved = candidate.contact
        has_other_group = saved is not None and saved.has_other_group(self._contact)
        is_elsewhere = saved is not None and saved.address != self._contact.address
        # Only of its own members does a group know that they are gone for good.
        # A place of 0.1 counts as a member's.
        was_member = not has_other_group and (saved is None or not saved.is_observer)

        if other := self._members.get(candidate.agent):
            # The group may not have noticed the end of that agent yet.
            if other.address and other.address == self._address:
                return _Verdict.REPLACED
            if other.state == _UP:
                return _Verdict.SEPARATE
            is_missed = other.state == _DOWN and not other.dispensable
            if other.member or other.absent or other.state == _SUSPECT or is_missed:
                return _Verdict.UNCLEAR
        elif has_other_group and is_elsewhere:
            return _Verdict.SEPARATE

        return _Verdict.REPLACED if self.is_current and was_member else _Verdict.UNCLEAR
