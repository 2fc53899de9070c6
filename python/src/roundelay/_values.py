"""Reads the retained values of topics."""

from dataclasses import replace

from . import _api, _calls
from ._arguments import check_texts
from ._calls import Deadline
from ._errors import Unavailable
from ._held import Exchange, is_under_lock
from ._io.runners import warn
from ._io.steps import Steps
from ._messages import Rumor, to_rumor
from ._question import Question
from ._status import CatchUp, Doubt, doubt_in


def get(topic: str, timeout: float | None, agent: _api.Address | None) -> Steps[Rumor | None]:
    found = yield from read(topic, False, timeout, agent)
    return found[0] if found else None


def read(
    topic: str, is_pattern: bool, timeout: float | None, agent: _api.Address | None
) -> Steps[list[Rumor]]:
    """Returns the values, and logs a warning if they may be out of date."""
    check_texts(topic=topic)
    question = Question(timeout, agent)
    address = question.address
    patience = Deadline((timeout or 0) / 2)
    # The last quarter of the time is for reading the values that the agent has by then.
    catching_up = Deadline(timeout and timeout * 3 / 4)
    under_lock = is_under_lock()
    exchange = Exchange(address, topic, is_pattern)

    def page(after: str) -> Steps[_api.Proto]:
        fields = {"topic": topic, "is_pattern": is_pattern, "after": after}
        if under_lock and not after:
            fields |= {"under_lock": True, "exchanged_by": exchange.made_by()}

        answer = yield from question.ask("Values", fields)
        exchange.note(answer)
        return answer

    def attempt() -> Steps[list[Rumor]]:
        answer = yield from page("")
        while _is_awaited(answer.catch_up, patience) or answer.doubt.HasField("wait_ms"):
            if catching_up.left() == 0:
                break
            yield _calls.RETRY
            answer = yield from page("")
        doubt = doubt_in(answer, "doubt") if answer.catch_up == CatchUp.COMPLETE else Doubt.BEHIND

        values = [to_rumor(value.message) for value in answer.values]
        while answer.more:
            answer = yield from page(values[-1].topic)
            values += [to_rumor(value.message) for value in answer.values]

        if doubt and not values:
            raise Unavailable(f"the agent at {address} {doubt}")
        if doubt:
            warn(f"the agent at {address} {doubt}")
            return [replace(value, may_be_old=True) for value in values]
        return values

    asks_members = under_lock and not exchange.made_by()
    return (yield from question.repeat(("Values", asks_members), attempt, under_lock))


def _is_awaited(catch_up: int, patience: Deadline) -> bool:
    return catch_up == CatchUp.RUNNING or (catch_up == CatchUp.OVERDUE and bool(patience.left()))
