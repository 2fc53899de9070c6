"""Locks, publish/subscribe and totally ordered messages, through the Roundelay agent of this machine.

    with roundelay.lock("nightly") as lock:
        back_up(lock.fence)

Every function takes the address of the agent as `agent`. The default is $ROUNDELAY_AGENT, or 127.0.0.1:7464.
`roundelay.aio` has the same functions for asyncio.
"""

from . import aio
from ._blocking import Stream, acquire, break_lock, deliveries, lock, publish, release, renew, send, subscribe
from ._errors import (
    Error,
    LockBroken,
    LockBusy,
    LockLost,
    MessagesMissed,
    NoAgent,
    NotHeld,
    OutcomeUnknown,
    Refused,
)
from ._holds import Hold, Holder
from ._lock import Lock
from ._messages import Message, Rumor

__all__ = [
    "Error",
    "Hold",
    "Holder",
    "Lock",
    "LockBroken",
    "LockBusy",
    "LockLost",
    "Message",
    "MessagesMissed",
    "NoAgent",
    "NotHeld",
    "OutcomeUnknown",
    "Refused",
    "Rumor",
    "Stream",
    "acquire",
    "aio",
    "break_lock",
    "deliveries",
    "lock",
    "publish",
    "release",
    "renew",
    "send",
    "subscribe",
]
