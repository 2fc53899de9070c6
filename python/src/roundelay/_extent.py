"""Tells whether a thread is running the block of a lock.

Being in the same thread is not enough: a generator may yield within the block, and a web framework may return
the thread to its pool.
"""

import dis
import inspect
import sys
from contextlib import ExitStack
from functools import cached_property
from types import CodeType, FrameType
from typing import NamedTuple

_CAN_SUSPEND = inspect.CO_GENERATOR | inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR


class _With(NamedTuple):
    """A `with` statement in a frame. Its handler is the offset of the code that an exception leads to."""

    frame: FrameType
    handler: int

    def runs_in(self, stack: list[FrameType]) -> bool:
        return self.frame in stack and self.handler in _withs_around(self.frame.f_code, self.frame.f_lasti)


class Extent:
    """The block that begins now. Only a loss needs the bytecode, so that is read later."""

    def __init__(self) -> None:
        self._calls = [(frame, frame.f_lasti) for frame in stack_of(sys._getframe(1))]

    def runs_in(self, stack: list[FrameType]) -> bool:
        return any(statement.runs_in(stack) for statement in self._statements)

    def has_ended(self, stack: list[FrameType]) -> bool:
        """Whether the thread has left the block for good, and is not cleaning up."""
        if not self._statements or self.runs_in(stack):
            return False

        outermost = self._statements[-1].frame
        is_suspended = outermost not in stack and outermost.f_code.co_flags & _CAN_SUSPEND
        return not is_suspended and all(frame.f_code.co_name != "__exit__" for frame in stack)

    @cached_property
    def _statements(self) -> list[_With]:
        """The statements that the callers were entering, innermost first. Each wrapper of the lock adds one.

        An `ExitStack` has been entered before, so any statement around its call counts.
        """
        statements = []
        has_exit_stack = False

        for frame, offset in self._calls:
            code = frame.f_code
            later = (each.offset for each in dis.get_instructions(code) if each.offset > offset)
            earlier = [] if has_exit_stack else _withs_around(code, offset)

            handlers = _withs_around(code, next(later, offset))
            statements += [_With(frame, handler) for handler in handlers if handler not in earlier]
            has_exit_stack |= code is ExitStack.enter_context.__code__
        return statements


def stack_of(frame: FrameType | None) -> list[FrameType]:
    """Returns a frame and its callers."""
    frames = []
    while frame:
        frames.append(frame)
        frame = frame.f_back
    return frames


def _withs_around(code: CodeType, offset: int) -> list[int]:
    """Returns the handlers of the `with` statements around an instruction, innermost first."""
    entries = dis.Bytecode(code).exception_entries  # type: ignore[attr-defined]
    handlers = []

    while entry := next((each for each in entries if each.start <= offset < each.end), None):
        offset = entry.target
        if dis.opname[code.co_code[offset + 2]] == "WITH_EXCEPT_START":
            handlers.append(offset)
    return handlers
