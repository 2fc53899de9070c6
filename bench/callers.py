"""Concurrent callers in a process of their own. They mirror those of crates/probes."""

import asyncio
import json
import sys
from itertools import cycle
from typing import Any, cast

import grpc
from google.protobuf.empty_pb2 import Empty
from google.protobuf.unknown_fields import UnknownFieldSet

from roundelay import aio

from .timing import calls_per_second
from .trial import verify

PAYLOAD = b"x" * 100
#: The number of `Compare.CompareTarget.MOD`.
TARGET_MOD = 2


class Roundelay:
    def __init__(self, address: str) -> None:
        self._address = address

    async def set(self, key: str) -> None:
        await aio.set(key, PAYLOAD, agent=self._address)

    async def get(self, key: str) -> object:
        """Returns the version of the value."""
        value = await aio.get(key, agent=self._address)
        verify(value is not None and value.payload == PAYLOAD, "a value is missing or wrong")
        return value and value.version

    async def swap(self, key: str, version: object) -> object:
        return (await aio.set(key, PAYLOAD, if_version=str(version), agent=self._address)).version


class Etcd:
    """Has the field numbers of etcd's `rpc.proto`."""

    def __init__(self, address: str) -> None:
        channel = grpc.aio.insecure_channel(address)
        self._methods: dict[str, grpc.aio.UnaryUnaryMultiCallable[bytes, bytes]] = {
            name: channel.unary_unary(f"/etcdserverpb.KV/{name}") for name in ("Put", "Range", "Txn")
        }

    async def set(self, key: str) -> None:
        await self._methods["Put"](_encode({1: key.encode(), 2: PAYLOAD}))

    async def get(self, key: str) -> object:
        answer = _decode(await self._methods["Range"](_encode({1: key.encode()})))
        value = _decode(answer[2])
        verify(value[5] == PAYLOAD, "a value is wrong")
        return value[3]

    async def swap(self, key: str, version: object) -> object:
        compare = _encode({2: TARGET_MOD, 3: key.encode(), 6: cast(int, version)})
        put = _encode({2: _encode({1: key.encode(), 2: PAYLOAD})})

        answer = _decode(await self._methods["Txn"](_encode({1: compare, 2: put})))
        verify(2 in answer, "a swap has had a conflict")
        return _decode(answer[1])[3]


async def rate(system: str, callers: int, seconds: float, work: str, addresses: list[str]) -> float:
    """Returns the calls per second. Each caller has a value of its own."""
    stores = cycle([Etcd(it) if system == "etcd" else Roundelay(it) for it in addresses])
    pairs = [(next(stores), f"v/{number:06}") for number in range(callers)]
    versions = await asyncio.gather(*(store.get(key) for store, key in pairs))

    async def call(caller: int) -> None:
        store, key = pairs[caller]
        if work == "swap":
            versions[caller] = await store.swap(key, versions[caller])
        else:
            await (store.set(key) if work == "set" else store.get(key))

    return await calls_per_second(callers, seconds, call)


def _encode(fields: dict[int, bytes | int]) -> bytes:
    return b"".join(
        bytes([number << 3]) + _varint(value)
        if isinstance(value, int)
        else bytes([number << 3 | 2]) + _varint(len(value)) + value
        for number, value in fields.items()
    )


def _varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + _varint(number >> 7)


def _decode(message: bytes) -> dict[int, Any]:
    fields = UnknownFieldSet(Empty.FromString(message))
    return {fields[index].field_number: fields[index].data for index in range(len(fields))}


if __name__ == "__main__":
    system, callers, milliseconds, work, *addresses = sys.argv[1:]
    measured = asyncio.run(rate(system, int(callers), int(milliseconds) / 1e3, work, addresses))
    print(json.dumps({"rate": measured}))
