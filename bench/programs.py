"""Python programs that use Roundelay, etcd and NATS. Each is a process that prints its rates."""

import asyncio
import json
import os
import sys
import time
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack
from itertools import cycle, islice
from typing import Any

import roundelay
from roundelay import aio

from .timing import Call, calls_per_second
from .trial import Figures, verify

PAYLOAD = b"x" * 100
CALLERS = 64
SECONDS = 1.5
BACKLOG = 20_000


class Programs:
    def __init__(self, scale: float, addresses: list[str]) -> None:
        self._seconds = SECONDS * scale
        self._backlog = max(int(BACKLOG * scale), 100)
        #: The server of each caller.
        self._at = list(islice(cycle(addresses), CALLERS))

    async def roundelay_values(self) -> Figures:
        async def put(caller: int) -> None:
            await aio.set(f"v/{caller}", PAYLOAD, agent=self._at[caller])

        async def get(caller: int) -> None:
            value = await aio.get(f"v/{caller}", agent=self._at[caller])
            verify(value is not None and value.payload == PAYLOAD, "a value is missing or wrong")

        async def lock(caller: int) -> None:
            async with aio.lock("x", agent=self._at[caller]):
                pass

        return await self._values(put, get, lock)

    async def etcd_values(self) -> Figures:
        from etcd_client import Client

        async def put(caller: int) -> None:
            await links[caller].put(b"v/%d" % caller, PAYLOAD)

        async def get(caller: int) -> None:
            verify(bytes(await links[caller].get(b"v/%d" % caller)) == PAYLOAD, "a value is wrong")

        # A lock of etcd costs at least two writes.
        async def lock(caller: int) -> None:
            await links[caller].put(b"lock", b"")
            await links[caller].delete(b"lock")

        # A link serves one call at a time.
        async with AsyncExitStack() as stack:
            links = [await stack.enter_async_context(Client([f"http://{it}"]).connect()) for it in self._at]
            return await self._values(put, get, lock)

    async def roundelay_messages(self) -> Figures:
        writer, reader = self._at[0], self._at[2]

        async def send(caller: int) -> None:
            await aio.send(PAYLOAD, agent=self._at[caller])

        async def take(stream: aio.Stream[Any]) -> int:
            verify((await anext(stream)).payload == PAYLOAD, "a message is wrong")
            return 1

        figures = {"send": await self._rate(CALLERS, send)}
        while await aio.send(PAYLOAD, agent=writer) < self._backlog:
            await self._rate(CALLERS, send)

        async with aio.deliveries(1, agent=reader) as plain:
            figures["read"] = await _drain(lambda: take(plain), self._backlog)
        async with aio.deliveries(1, name="reader", state_dir=os.environ["HOME"], agent=reader) as named:
            figures["named"] = await _drain(lambda: take(named), self._backlog // 10)

        async with aio.subscribe("log", agent=reader) as published, asyncio.TaskGroup() as tasks:
            tasks.create_task(aio.publish_all("log", [PAYLOAD] * self._backlog, agent=writer))
            figures["publish"] = await _drain(lambda: take(published), self._backlog)
        return figures

    async def nats_messages(self) -> Figures:
        """Needs the stream `s`."""
        import nats
        from nats.js.api import AckPolicy, ConsumerConfig

        links = [await nats.connect(address) for address in self._at[:3]]
        streams = [link.jetstream() for link in links]

        async def send(caller: int) -> None:
            await streams[caller % 3].publish("s", PAYLOAD)

        async def take_plain() -> int:
            return len(await plain.fetch(min(1000, self._backlog)))

        async def take_named() -> int:
            messages = await named.fetch(100)
            for message in messages:
                await message.ack_sync()
            return len(messages)

        async def publish() -> None:
            for _ in range(self._backlog):
                await links[0].publish("log", PAYLOAD)

        async def take_published() -> int:
            verify((await published.next_msg(timeout=10)).data == PAYLOAD, "a message is wrong")
            return 1

        figures = {"send": await self._rate(CALLERS, send)}
        while (await streams[0].stream_info("s")).state.messages < self._backlog:
            await self._rate(CALLERS, send)

        config = ConsumerConfig(ack_policy=AckPolicy.ALL, max_ack_pending=-1)
        plain = await streams[2].pull_subscribe("s", "plain", config=config)
        figures["read"] = await _drain(take_plain, self._backlog)
        named = await streams[2].pull_subscribe("s", "reader")
        figures["named"] = await _drain(take_named, self._backlog // 10)

        # The other servers have to learn of the subscription.
        published = await links[2].subscribe("log")
        await links[2].flush()
        await asyncio.sleep(0.5)
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(publish())
            figures["publish"] = await _drain(take_published, self._backlog)

        for link in links:
            await link.close()
        return figures

    async def single_calls(self) -> Figures:
        """Uses the same value as a single caller of the probes."""
        topic, agent = "v/000000", self._at[0]

        async def put(_: int) -> None:
            roundelay.set(topic, PAYLOAD, agent=agent)

        async def get(_: int) -> None:
            roundelay.get(topic, agent=agent)

        return {
            "set": await self._rate(1, put),
            "get": await self._rate(1, get),
            "aio_set": await self._rate(1, lambda _: aio.set(topic, PAYLOAD, agent=agent)),
            "aio_get": await self._rate(1, lambda _: aio.get(topic, agent=agent)),
        }

    async def _values(self, put: Call, get: Call, lock: Call) -> Figures:
        await asyncio.gather(*map(put, range(CALLERS)))
        return {
            "sets": await self._rate(CALLERS, put),
            "gets": await self._rate(CALLERS, get),
            "set": await self._rate(1, put),
            "get": await self._rate(1, get),
            "lock": await self._rate(1, lock),
        }

    async def _rate(self, callers: int, call: Call) -> float:
        return await calls_per_second(callers, self._seconds, call)


async def _drain(take: Callable[[], Awaitable[int]], count: int) -> float:
    """Returns the messages per second. `take` returns the number of those that it has read."""
    began = time.perf_counter()
    seen = 0
    while seen < count:
        seen += await take()
    return seen / (time.perf_counter() - began)


if __name__ == "__main__":
    name, scale, *addresses = sys.argv[1:]
    print(json.dumps(asyncio.run(getattr(Programs(float(scale), addresses), name)())))
