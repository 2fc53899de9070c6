"""The client for synchronous code."""

import os
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager

from . import _calls, _feed, _writes
from ._arguments import Address, check_callback, to_seconds
from ._errors import LockLost, StreamClosed
from ._feed import Feed, T
from ._group import Member
from ._holds import Hold, Holder
from ._interrupt import GreenletInterrupter, Interrupter, protected
from ._interrupt_thread import ThreadInterrupter, is_worker, shielded
from ._io import threads
from ._io.bells import this_process
from ._io.waits import block
from ._jobs import Job, Run
from ._lock import Lock
from ._messages import Message, Receipt, Rumor
from ._request import LockOptions
from ._session import RELEASE_CHECK, Session
from ._tasks import run
from ._versions import ChangeOptions, IfVersion
from ._writes import Audience, WriteOptions


def lock(
    name: str,
    *,
    timeout: float | None = None,
    shared: bool = False,
    permits: int | None = None,
    ttl: float | None = None,
    note: str | None = None,
    every: float | None = None,
    schedule: str | None = None,
    timezone: str | None = None,
    job: str | None = None,
    attempts: int | None = None,
    max_delay: float | None = None,
    retry_delay: float | None = None,
    now: bool = False,
    grace: float | None = None,
    on_lost: Callable[[LockLost], object] | None = None,
    agent: Address | None = None,
) -> AbstractContextManager[Lock]:
    """Holds a lock during a `with` block. Locks are not reentrant.

    If the lock is lost, the block is interrupted as if by Ctrl-C, and the `with` statement raises `LockLost`.
    Outside of the main thread, a blocking call ends first.

    Args:
        timeout: Seconds after which `LockBusy` is raised. With 0, the call does not wait for another holder.
        shared: Shares the lock with other clients that set this.
        permits: Lets this many clients hold the lock. All of them have to give the same number.
        ttl: Seconds for which the lock outlasts its last renewal, as while the agent restarts. The default is
            twice the lease.
        note: One line for others who want the lock.
        every: Makes the block a job, which one machine runs once per this many seconds. The others get
            `NotDue`. The run has succeeded if the block ends without an exception, or calls `sys.exit(0)`.
        schedule: Like `every`, but once for each time of a cron expression, such as `"0 2 * * 1-5"`.
        timezone: The time zone of the schedule, such as `"Europe/Berlin"`. The default is `CRON_TZ`, or else
            the zone that the job already has, or else that of the agent.
        job: The name of the job, so that several jobs can share a lock. The default is that of the lock.
        attempts: The most runs for one time, on all machines together. Later calls get `JobWithheld`, as
            they do while the job is paused.
        max_delay: Seconds after a time of `schedule` from which no run starts. Later calls get `JobWithheld`.
        retry_delay: Seconds to wait after a failed run, and twice as many after each further one.
        now: Runs the job out of turn and records that. A success stands for the run that was due.
        grace: Seconds that the work needs to stop. The lock counts as lost that long before its deadline.
        on_lost: Replaces the interruption. It runs in another thread, and has to end the work.
    """
    check_callback("on_lost", on_lost)
    options = LockOptions(
        name,
        timeout,
        shared,
        permits,
        ttl,
        note,
        every,
        schedule,
        timezone,
        job,
        attempts,
        now,
        grace,
        max_delay,
        retry_delay,
    )
    return _LockContextManager(Session(options, agent), on_lost)


def acquire(
    name: str,
    *,
    ttl: float,
    timeout: float | None = None,
    shared: bool = False,
    permits: int | None = None,
    note: str | None = None,
    agent: Address | None = None,
) -> Hold:
    """Acquires a lock as a detached hold, which outlives this process and expires after `ttl` seconds.

    Nothing renews the hold or watches it: the work has to end or call `renew` in time. The other options are
    those of `lock`.
    """
    return run(_calls.acquire(LockOptions(name, timeout, shared, permits, ttl, note), agent))


def renew(name: str, hold: str, *, timeout: float | None = None, agent: Address | None = None) -> Hold:
    """Lets the hold with this id last for its time to live again. Raises `NotHeld` if it is too late."""
    return run(_calls.renew(name, hold, timeout, agent))


def release(name: str, hold: str, *, timeout: float | None = None, agent: Address | None = None) -> None:
    """Releases the detached hold with this id. Raises `NotHeld` if it had ended before this call."""
    run(_calls.release(name, hold, timeout, agent))


def break_lock(
    name: str, *, by: str | None = None, timeout: float | None = None, agent: Address | None = None
) -> list[Holder]:
    """Tells all holders of a lock to stop, and returns them. They learn `by`, by default the user's name.

    The lock is free once they have released it, or once their deadlines have passed.
    """
    return run(_calls.break_lock(name, by, timeout, agent))


def jobs(*, timeout: float | None = None, agent: Address | None = None) -> list[Job]:
    """Returns the jobs of the group. Raises `Unavailable` if the agent cannot know that they are current."""
    return run(_calls.jobs(timeout, agent))


def history(job: str, *, timeout: float | None = None, agent: Address | None = None) -> list[Run]:
    """Returns the last 20 runs of a job, oldest first. Raises `Refused` if there is no such job."""
    return run(_calls.history(job, timeout, agent))


def pause(job: str, *, timeout: float | None = None, agent: Address | None = None) -> None:
    """Makes all machines skip a job until `resume`. A run that has begun goes on."""
    run(_calls.set_paused(job, True, timeout, agent))


def resume(job: str, *, timeout: float | None = None, agent: Address | None = None) -> None:
    """Ends the pause of a job. The next call runs it, if it is due."""
    run(_calls.set_paused(job, False, timeout, agent))


def members(*, timeout: float | None = None, agent: Address | None = None) -> list[Member]:
    """Returns the nodes that the agent knows. Raises `Unavailable` if it has not found its group."""
    return run(_calls.members(timeout, agent))


def publish(
    topic: str,
    payload: bytes | str,
    *,
    retain: bool = False,
    local: bool = False,
    if_version: IfVersion = ...,
    if_absent: bool = False,
    id: str | None = None,
    wait: Audience | None = None,
    timeout: float | None = None,
    agent: Address | None = None,
) -> Receipt:
    """Publishes a message to every connected machine, and returns its sequence number at this agent.

    It returns once another agent has the message. If the agent is cut off, it raises `OutcomeUnknown` at the
    timeout or after 30 seconds, and the message keeps spreading.

    Args:
        retain: Makes the message the value of its topic, which every machine keeps. `set` explains
            `local`, `if_version` and `if_absent`.
        id: Readers get only the first message with this id on the topic, for as long as it is stored.
        wait: Returns once this many nodes have the message, or "all" that are alive. Raises `TooFewNodes`
            at the timeout. 1 waits for nobody.
    """
    change = ChangeOptions(local, if_version, if_absent)
    return run(_writes.publish(topic, payload, retain, WriteOptions(id, wait, timeout, agent), change))


def publish_all(
    topic: str,
    payloads: Iterable[bytes | str],
    *,
    id: str | None = None,
    timeout: float | None = None,
    agent: Address | None = None,
) -> None:
    """Publishes many messages in their order, without a wait for another agent after each of them.

    Args:
        id: A repetition with the same messages publishes only the missing ones, for as long as they are
            stored. Give one id at most 100,000 messages and 64 MiB.
    """
    run(_writes.publish_all(topic, payloads, WriteOptions(id, None, timeout, agent)))


def get(
    topic: str, *, local: bool = False, timeout: float | None = None, agent: Address | None = None
) -> Rumor | None:
    """Returns the current value of a topic, or None. Raises `Unavailable` without a majority.

    With `local`, the agent answers alone. That needs no majority, but the value may be old.
    """
    return run(_writes.get(topic, local, timeout, agent))


def values(
    pattern: str = "*",
    *,
    local: bool = False,
    timeout: float | None = None,
    agent: Address | None = None,
) -> list[Rumor]:
    """Like `get`, for all topics that match a pattern. The values are sorted by topic."""
    return run(_writes.values(pattern, local, timeout, agent))


def set(
    topic: str,
    payload: bytes | str,
    *,
    local: bool = False,
    if_version: IfVersion = ...,
    if_absent: bool = False,
    id: str | None = None,
    wait: Audience | None = None,
    timeout: float | None = None,
    agent: Address | None = None,
) -> Receipt:
    """Sets the value of a topic, and returns once the members have saved it. It must not be empty.

    After `OutcomeUnknown`, the change may have taken effect. `publish` explains the other options.

    Args:
        local: Returns once the agent has saved the value, and leaves the rest to gossip.
        if_version: Raises `Conflict` unless the current value has this `version`.
        if_absent: Raises `Conflict` if the topic has a value.
    """
    change = ChangeOptions(local, if_version, if_absent)
    return run(_writes.set_value(topic, payload, WriteOptions(id, wait, timeout, agent), change))


def remove(
    topic: str,
    *,
    local: bool = False,
    if_version: IfVersion = ...,
    id: str | None = None,
    wait: Audience | None = None,
    timeout: float | None = None,
    agent: Address | None = None,
) -> Receipt:
    """Removes the value of a topic on every machine. `set` explains the options."""
    change = ChangeOptions(local, if_version)
    return run(_writes.remove(topic, WriteOptions(id, wait, timeout, agent), change))


def subscribe(
    topic: str | Iterable[str] | None = None,
    *,
    fifo: bool = False,
    last: int | None = None,
    since: float | None = None,
    exact: bool = False,
    once: bool = False,
    name: str | None = None,
    state_dir: str | os.PathLike[str] | None = None,
    timeout: float | None = None,
    agent: Address | None = None,
) -> "Stream[Rumor]":
    """Returns the current values of the topics, and then the messages that arrive from now on.

    Args:
        topic: One topic, several, or None for all. A "*" stands for any text, unless `exact` is set.
        fifo: Returns the messages of each machine in the order of their publication.
        last: Begins with this many earlier messages.
        since: Begins with the messages that were published within this many seconds.
        once: Begins with all stored messages by default, and ends after those that the agent has now.
        name: Continues where the subscription of this name has stopped, like `roundelay subscribe --as`.
        state_dir: The directory in which a named subscription keeps its place.
        timeout: Seconds to wait for the agent at the start. `Stream.get` limits the wait for a message.
    """
    return Stream(_feed.rumors(topic, exact, fifo, once, last, since, name, state_dir, timeout, agent))


def send(
    payload: bytes | str,
    *,
    id: str | None = None,
    timeout: float | None = None,
    agent: Address | None = None,
) -> Receipt:
    """Sends a totally ordered message, and returns its position once a majority of the members has it.

    If one of the last 10,000 messages has this `id`, the call sends nothing, and returns that position.
    """
    return run(_writes.send(payload, WriteOptions(id, None, timeout, agent)))


def deliveries(
    start: int | None = None,
    *,
    once: bool = False,
    name: str | None = None,
    state_dir: str | os.PathLike[str] | None = None,
    timeout: float | None = None,
    agent: Address | None = None,
) -> "Stream[Message]":
    """Returns the ordered messages from position `start` on, or from now on.

    At a gap, the stream raises `MessagesMissed`. Iterate again to continue after the gap.

    With `once`, the stream begins at position 1 by default, and ends after the messages that the agent has
    now. The other options are those of `subscribe`.
    """
    return Stream(_feed.deliveries(start, once, name, state_dir, timeout, agent))


class Stream(Iterator[T]):
    """Iterates over messages until it is closed, for example by a `with` statement.

    The stream continues after a restart of its agent, and after an interrupted read. If threads share it,
    each message goes to one of them.
    """

    def __init__(self, feed: Feed[T]) -> None:
        self._feed = feed

        try:
            while not feed.has_begun():
                block(feed.task, feed.has_news_of_start)
        except BaseException:
            self._close(is_finished=False)
            raise

    def get(self, timeout: float | None = None) -> T:
        """Returns the next message, or raises `TimeoutError` after this many seconds.

        The stream stays usable after a timeout. A stream that has ended raises `StreamClosed`.
        """
        feed = self._feed
        reader = threading.current_thread() if feed.is_named else None
        seconds = to_seconds("timeout", timeout)
        end = None if seconds is None else time.monotonic() + seconds

        while (message := feed.take(reader)) is None:
            if not block(feed.task, feed.has_news, None if end is None else end - time.monotonic()):
                raise feed.timed_out()
        return message

    def __next__(self) -> T:
        try:
            return self.get()
        except StreamClosed:
            raise StopIteration from None

    def close(self) -> None:
        """Ends the iteration, also if another thread waits in it. The current message stays unfinished."""
        self._close(is_finished=False)

    def __enter__(self) -> "Stream[T]":
        return self

    def __exit__(self, *_: object) -> None:
        # The arguments describe the exception that ends the block, if there is one.
        self._close(is_finished=not any(_))

    def _close(self, is_finished: bool) -> None:
        feed = self._feed
        if feed.close(threading.current_thread() if is_finished else None):
            block(feed.task, feed.task.is_done)
            if is_finished:
                feed.check_saved()


class _LockContextManager:
    def __init__(self, session: Session, on_lost: Callable[[LockLost], object] | None) -> None:
        self._session = session
        self._on_lost = on_lost
        self.interrupter = GreenletInterrupter() if threads.gevent() else Interrupter()
        self._callback: threads.Callback[LockLost] | None = None

    def __enter__(self) -> Lock:
        session = self._session
        session.check_unused()

        try:
            this_process().thread("locks").start()
            session.request()
            while (held := session.poll()) is None:
                block(session.task, session.has_news)
            # A signal handler, a log handler or another greenlet may have run since the grant.
            held.check()
            self._watch()
        except BaseException as error:
            self._unwatch()
            session.close()
            if self.interrupter.has_raised(error):
                raise LockLost(*error.args) from None
            raise
        return held

    @protected
    def _watch(self) -> None:
        if not self._on_lost:
            if is_worker():
                self.interrupter = ThreadInterrupter(self._session.close)
            self.interrupter.arm()

        self._callback = threads.Callback(self._on_lost or self.interrupter.fire)
        self._session.enter_block()
        self._session.watch(this_process().thread("locks"), self._callback)

    @protected
    def _unwatch(self) -> None:
        self.interrupter.disarm()
        if self._callback:
            self._callback.close()

    @shielded
    @protected
    def __exit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
        session = self._session
        try:
            self._unwatch()
            if session.is_inherited():
                session.leave_block()
                return

            session.finish(error)
            while not block(session.task, session.task.is_done, RELEASE_CHECK):
                if not session.may_await_release():
                    break
        except BaseException:
            self._unwatch()
            session.close()
            raise

        loss = session.outcome(error)
        if loss and (error is None or session.has_succeeded() or self.interrupter.has_raised(error)):
            raise loss from error
