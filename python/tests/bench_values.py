"""Measures how long a new named subscription takes for all values. The arguments are numbers of values."""

import asyncio
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from tempfile import TemporaryDirectory

import roundelay
from processes import Machine
from roundelay import aio


def read(count: int, agent: str, state_dir: str) -> None:
    with roundelay.subscribe(name="bench", state_dir=state_dir, agent=agent) as values:
        assert len({next(values).topic for _ in range(count)}) == count


async def read_async(count: int, agent: str, state_dir: str) -> None:
    async with aio.subscribe(name="bench", state_dir=state_dir, agent=agent) as values:
        assert len({(await anext(values)).topic for _ in range(count)}) == count


def measure(count: int, agent: str) -> None:
    def write(number: int) -> None:
        roundelay.publish(f"config/{number}", bytes(100), retain=True, agent=agent)

    with ThreadPoolExecutor(32) as pool:
        list(pool.map(write, range(count)))

    readers = {"blocking": read, "asyncio": lambda *arguments: asyncio.run(read_async(*arguments))}
    for kind, reader in readers.items():
        for _ in range(3):
            with TemporaryDirectory() as state_dir:
                began = time.monotonic()
                reader(count, agent, state_dir)
                print(f"{count} values, {kind}: {time.monotonic() - began:.2f} s")


if __name__ == "__main__":
    for argument in sys.argv[1:]:
        with ExitStack() as stack:
            measure(int(argument), Machine(stack, "web1").start().address)
