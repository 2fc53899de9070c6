"""The gRPC interface of the agent, for tests that take the place of the agent or of its client."""

import re
import time
from typing import Any, TypeAlias

import grpc
from google.protobuf.descriptor_pb2 import FileDescriptorSet
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass

from processes import ROOT

#: A message of client.proto.
Proto: TypeAlias = Any

_pool = DescriptorPool()
for _file in FileDescriptorSet.FromString(
    (ROOT / "crates/client/src/generated/roundelay.client.v1.bin").read_bytes()
).file:
    _pool.Add(_file)
SERVICE = _pool.FindServiceByName("roundelay.client.v1.Agent")

PROTOCOL = re.search(
    r"const PROTOCOL: \w+ = (\d+)", (ROOT / "crates/runtime/src/wire/version.rs").read_text()
)[1]


def method(name: str) -> tuple[str, Proto, Proto]:
    """Returns the path of a method, and the classes of its request and its answers."""
    found = SERVICE.methods_by_name[name]
    return (
        f"/{SERVICE.full_name}/{name}",
        GetMessageClass(found.input_type),
        GetMessageClass(found.output_type),
    )


def ask(address: str, name: str, **fields: object) -> Proto:
    """Makes a call with one answer, as a plain gRPC program does."""
    path, request, answer = method(name)
    with grpc.insecure_channel(address) as channel:
        return channel.unary_unary(path, request.SerializeToString, answer.FromString)(request(**fields))


def boot_ns() -> int:
    """Reads the clock of the agent's deadlines."""
    return time.clock_gettime_ns(getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC))
