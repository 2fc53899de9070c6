"""Prepares the calls for messages and values."""

import logging
from collections.abc import Iterable
from functools import partial
from typing import Literal, NamedTuple, TypeAlias

from . import _native
from ._arguments import Address, caller, check_count, check_flag, check_text
from ._errors import NotSent
from ._held import Grants, held_anywhere
from ._messages import Receipt, Rumor, encode, to_receipt, to_rumor
from ._tasks import Call
from ._versions import ChangeOptions

#: A number of nodes, including the local one, or all that are alive.
Audience: TypeAlias = int | Literal["all"]

_log = logging.getLogger("roundelay")


class _NegativeTimeout(NotSent, ValueError):
    """The caller has passed the rest of a deadline that is over. Programs catch either class."""


class WriteOptions(NamedTuple):
    id: str | None
    wait: Audience | None
    timeout: float | None
    agent: Address | None

    def caller(self) -> _native.Caller:
        check_text("an id", self.id, is_optional=True)
        if isinstance(self.timeout, int | float) and self.timeout < 0:
            raise _NegativeTimeout(f"timeout is {self.timeout!r}; use seconds from 0, or None")
        return caller(self.agent, self.timeout)

    def audience(self) -> int | None:
        """Returns the number of nodes, or 0 for all."""
        if self.wait is None:
            return None
        if self.wait == "all":
            return 0

        # True would count as one node, and so wait for nothing.
        if not (type(self.wait) is int and self.wait > 0):
            raise ValueError(f'wait is {self.wait!r}; use a number of agents from 1, or "all"')
        check_count("wait", self.wait)
        return self.wait


def send(payload: bytes | str, options: WriteOptions) -> Call[Receipt]:
    return Call(partial(options.caller().send, encode(payload), options.id), to_receipt)


def publish(
    topic: str, payload: bytes | str, retain: bool, options: WriteOptions, change: ChangeOptions
) -> Call[Receipt]:
    content = encode(payload)
    if retain:
        call = _change(topic, content, options, change)
        if not content:
            _log.warning("the new value of %s is empty; to remove a value, use remove()", topic)
        return call

    check_text("topic", topic)
    if change.checked() != (False, None, False):
        raise ValueError("local, if_version and if_absent apply to values; add retain=True, or use set()")
    return Call(partial(options.caller().publish, topic, content, options.id, options.audience()), to_receipt)


def publish_all(topic: str, payloads: Iterable[bytes | str], options: WriteOptions) -> Call[object]:
    check_text("topic", topic)
    if isinstance(payloads, str | bytes | bytearray | memoryview) or not isinstance(payloads, Iterable):
        raise TypeError("payloads must be several messages, such as a list; use publish() for one")

    # A bad payload is found before any message is sent.
    return Call(partial(options.caller().publish_all, topic, list(map(encode, payloads)), options.id), bool)


def set_value(
    topic: str, payload: bytes | str, options: WriteOptions, change: ChangeOptions
) -> Call[Receipt]:
    content = encode(payload)
    if not content:
        raise ValueError("the value is empty; use remove(), or publish(retain=True) if that is intended")
    return _change(topic, content, options, change)


def remove(topic: str, options: WriteOptions, change: ChangeOptions) -> Call[Receipt]:
    return _change(topic, None, options, change)


def get(topic: str, local: bool, timeout: float | None, agent: Address | None) -> Call[Rumor | None]:
    start = _read(topic, False, local, caller(agent, timeout))
    return Call(start, lambda found: to_rumor(found[0]) if found else None)


def values(pattern: str, local: bool, timeout: float | None, agent: Address | None) -> Call[list[Rumor]]:
    return Call(_read(pattern, True, local, caller(agent, timeout)), lambda found: list(map(to_rumor, found)))


def _read(
    topic: str, is_pattern: bool, local: bool, at: _native.Caller
) -> "partial[_native.Task[list[_native._Rumor]]]":
    check_text("topic", topic)
    check_flag("local", local)
    return partial(at.values, topic, is_pattern, local, held_anywhere())


def _change(topic: str, content: bytes | None, options: WriteOptions, change: ChangeOptions) -> Call[Receipt]:
    """The caller's own thread or task runs this, because its locks count."""
    if not topic:
        raise ValueError(f"the topic is {topic!r}; a value needs a topic of 1 to 255 bytes")
    check_text("topic", topic)

    start = partial(options.caller().change, topic, content, options.id, options.audience(), change.checked())
    grants = Grants()
    # The orderly end of a block must not fail the change of an unrelated thread.
    return Call(lambda: start(grants.listed()), to_receipt, grants.drop_released)
