"""Locks, publish/subscribe and totally ordered messages, through the Roundelay agent of this machine.

    with roundelay.lock("nightly") as lock:
        back_up(lock.fence)

Every function takes the address of the agent as `agent`. The default is $ROUNDELAY_AGENT, or 127.0.0.1:7464.
`roundelay.aio` has the same functions for asyncio.
"""

from . import aio
from ._blocking import Stream, deliveries, lock, publish, send, subscribe
from ._errors import Error, LockBusy, LockLost, MessagesMissed, NoAgent, OutcomeUnknown, Refused
from ._lock import Lock
from ._messages import Message, Rumor

__all__ = [
    "Error",
    "Lock",
    "LockBusy",
    "LockLost",
    "Message",
    "MessagesMissed",
    "NoAgent",
    "OutcomeUnknown",
    "Refused",
    "Rumor",
    "Stream",
    "aio",
    "deliveries",
    "lock",
    "publish",
    "send",
    "subscribe",
]
