"""Locks, publish/subscribe and totally ordered messages, through the Roundelay agent of this machine.

    with roundelay.lock("nightly") as lock:
        back_up(lock.fence)

Every function takes the address of the agent as `agent`. By default, it finds the agent as commands do.
`roundelay.aio` has the same functions for asyncio.
"""

from . import aio
from ._blocking import (
    Stream,
    acquire,
    break_lock,
    deliveries,
    get,
    history,
    jobs,
    lock,
    members,
    pause,
    publish,
    publish_all,
    release,
    remove,
    renew,
    resume,
    send,
    subscribe,
    values,
)
from ._blocking import set as set
from ._errors import (
    Conflict,
    Error,
    JobWithheld,
    LockBroken,
    LockBusy,
    LockLost,
    MessagesMissed,
    NoAgent,
    NotHeld,
    NotSent,
    OutcomeUnknown,
    Refused,
    StreamClosed,
    TooFewNodes,
    Unavailable,
)
from ._group import Member
from ._holds import Hold, Holder
from ._jobs import Job, NotDue, Run
from ._lock import Lock
from ._messages import Message, Receipt, Rumor
from ._native import VERSION

__version__ = VERSION

# `set` is public, too. In this list, `import *` would replace the built-in type with it.
__all__ = [
    "Conflict",
    "Error",
    "Hold",
    "Holder",
    "Job",
    "JobWithheld",
    "Lock",
    "LockBroken",
    "LockBusy",
    "LockLost",
    "Member",
    "Message",
    "MessagesMissed",
    "NoAgent",
    "NotDue",
    "NotHeld",
    "NotSent",
    "OutcomeUnknown",
    "Receipt",
    "Refused",
    "Rumor",
    "Run",
    "Stream",
    "StreamClosed",
    "TooFewNodes",
    "Unavailable",
    "acquire",
    "aio",
    "break_lock",
    "deliveries",
    "get",
    "history",
    "jobs",
    "lock",
    "members",
    "pause",
    "publish",
    "publish_all",
    "release",
    "remove",
    "renew",
    "resume",
    "send",
    "subscribe",
    "values",
]
