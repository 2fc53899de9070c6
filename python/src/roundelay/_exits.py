"""Tells a `sys.exit(0)` that completes the work of a block from one that interrupts it."""

import inspect
import signal
import traceback
from itertools import pairwise
from types import FrameType


def is_complete(error: BaseException | None) -> bool:
    """Whether a block that has ended with this exception has done its work."""
    if error is not None and not _is_exit_with_zero(error):
        return False

    # The block may have caught an interruption, and then called `sys.exit`.
    while error is not None:
        if not isinstance(error, SystemExit | Exception) or _comes_from_handler(error):
            return False
        error = error.__context__
    return True


def exits_with_zero(error: BaseException | None) -> bool:
    """Whether the process will report a success, whoever has asked for that."""
    # If another task or a handler of the event loop exits, `asyncio.run` cancels this task.
    while error is not None and not isinstance(error, SystemExit | Exception):
        error = error.__context__
    return _is_exit_with_zero(error)


def _is_exit_with_zero(error: BaseException | None) -> bool:
    return isinstance(error, SystemExit) and isinstance(error.code, int | None) and not error.code


def _comes_from_handler(error: BaseException) -> bool:
    """Python keeps no record of that, so this looks for the frame of a handler in the traceback."""
    handlers = (signal.getsignal(number) for number in signal.valid_signals())
    installed = {getattr(handler, "__code__", None) for handler in handlers}
    frames = [frame for frame, _ in traceback.walk_tb(error.__traceback__)]

    # A handler may have deleted its arguments, or have replaced itself.
    return any(
        frame.f_code in installed or _has_argument(frame, caller) or _switches_greenlets(frame)
        for caller, frame in pairwise(frames)
    )


def _has_argument(frame: FrameType, interrupted: FrameType) -> bool:
    """Python passes a handler the frame that it has interrupted."""
    names, rest, _, values = inspect.getargvalues(frame)
    others = values.get(rest) if rest else None
    arguments = [*map(values.get, names), *(others if isinstance(others, tuple) else ())]
    return any(argument is interrupted for argument in arguments)


def _switches_greenlets(frame: FrameType) -> bool:
    """Handlers run in another greenlet, whose exit gevent raises wherever the main one waits."""
    return str(frame.f_globals.get("__name__")).startswith("gevent.")
