"""The gRPC API of the agent.

The message classes are built from the descriptors of client.proto. Generated code would tie applications to
one version of protobuf.
"""

import os
import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import lru_cache
from importlib.resources import files
from pathlib import Path
from typing import Any, TypeAlias
from urllib.parse import quote

import grpc
from google.protobuf.descriptor_pb2 import FileDescriptorSet
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass

from . import _gevent
from ._errors import Error, JobWithheld, LockBusy, NoAgent, NotSent, OutcomeUnknown, Refused, Unavailable

#: A message of client.proto.
Proto: TypeAlias = Any
#: A call in progress. Its class depends on the method and the channel.
Call: TypeAlias = Any
#: The address of an agent, or the path of its socket.
Address: TypeAlias = str | os.PathLike[str]

DEFAULT_PORT = 7464
OPTIONS = [
    ("grpc.max_receive_message_length", 65 << 20),
    # The default for a socket is its path, which is not a valid host.
    ("grpc.default_authority", "localhost"),
    ("grpc.enable_http_proxy", 0),
    # A new channel connects immediately, even if another one has just failed to.
    ("grpc.use_local_subchannel_pool", 1),
]
#: A lock has only seconds to find its restarted agent. gRPC's minimum backoff stays, because it is also the
#: timeout of each attempt.
QUICK_RECONNECT = [("grpc.initial_reconnect_backoff_ms", 100), ("grpc.max_reconnect_backoff_ms", 150)]

_pool = DescriptorPool()
for _file in FileDescriptorSet.FromString(files("roundelay").joinpath("client.binpb").read_bytes()).file:
    _pool.Add(_file)
_service = _pool.FindServiceByName("roundelay.client.v1.Agent")


def address_of(agent: Address | None) -> str:
    """Returns `host:port`, or the absolute path of a socket."""
    address = agent or os.environ.get("ROUNDELAY_AGENT") or "127.0.0.1"
    if not isinstance(address, str):
        return str(Path(address).absolute())
    # `unix:7464` is a host with a port.
    if marked := re.fullmatch(r"unix:(?!\d+$)(?://)?(.*)", address):
        return address_of(Path(marked[1]))
    if "://" not in address and ("/" in address or address.endswith(".sock")):
        return address_of(Path(address))

    if address.count(":") > 1 and not address.startswith("["):
        address = f"[{address}]"
    return address if re.search(r":[^\]]*$", address) else f"{address}:{DEFAULT_PORT}"


def target_of(address: str) -> str:
    """Writes an address in the syntax of gRPC."""
    return f"unix:{quote(address)}" if address.startswith("/") else address


def connect(address: str, *options: tuple[str, int]) -> grpc.Channel:
    _gevent.prepare()
    return grpc.insecure_channel(target_of(address), [*OPTIONS, *options])


#: Short calls share one connection. Each lock and each stream has its own.
shared_channel = lru_cache(maxsize=32)(connect)
os.register_at_fork(after_in_child=shared_channel.cache_clear)


def start(
    channel: grpc.Channel,
    name: str,
    fields: Mapping[str, object],
    timeout: float | None = None,
    *,
    wait_for_agent: bool = False,
) -> Call:
    """Starts a call. Returns the stream of its answers, or the future of its only answer."""
    request, stub = _prepare(channel, name, fields)
    begin = stub.future if hasattr(stub, "future") else stub
    return begin(request, timeout=timeout, wait_for_ready=wait_for_agent)


def call(channel: grpc.Channel, name: str, fields: Mapping[str, object], timeout: float) -> Proto:
    """Makes a call with one answer, and waits for it. Unlike `start`, this needs no further thread."""
    if _gevent.is_patched():
        # If the greenlet were interrupted, gRPC would free a queue that its thread still uses.
        return start(channel, name, fields, timeout).result()

    request, stub = _prepare(channel, name, fields)
    return stub(request, timeout=timeout)


def _prepare(channel: grpc.Channel, name: str, fields: Mapping[str, object]) -> tuple[Proto, Call]:
    """Returns the request of a call, and the function that makes it."""
    method = _service.methods_by_name[name]
    request, response = GetMessageClass(method.input_type), GetMessageClass(method.output_type)
    kind: Callable[..., Any] = channel.unary_stream if method.server_streaming else channel.unary_unary
    stub = kind(f"/{_service.full_name}/{name}", request.SerializeToString, response.FromString)
    return request(**fields), stub


@contextmanager
def explained(address: str) -> Iterator[None]:
    """Converts the errors of gRPC."""
    try:
        yield
    except grpc.RpcError as failed:
        error = explain(failed, address)
        if isinstance(error, NoAgent):
            # The channel would keep failing for a while after the agent is back.
            shared_channel.cache_clear()
        raise error from None


def stopped(address: str) -> NoAgent:
    return NoAgent(f"the agent at {address} has stopped")


def is_transient(failed: Call) -> bool:
    """Whether a call has failed only because its agent is stopping, away or starting."""
    return _outcome(failed) is None or failed.code() == grpc.StatusCode.UNAVAILABLE


def is_refusal(failed: Call) -> bool:
    return _outcome(failed) == "refused"


def explain(failed: Call, address: str) -> Error:
    outcome = _outcome(failed)
    is_late = failed.code() == grpc.StatusCode.DEADLINE_EXCEEDED
    if outcome == "refused" and failed.code() == grpc.StatusCode.UNAVAILABLE:
        return Unavailable(failed.details())
    if reason := _metadata(failed).get("roundelay-job"):
        return JobWithheld(failed.details(), str(reason))
    if outcome == "refused":
        return (LockBusy if is_late else Refused)(failed.details())
    if outcome is not None:
        return OutcomeUnknown(failed.details())
    if failed.code() == grpc.StatusCode.UNIMPLEMENTED:
        return Refused(f"the agent at {address} runs a version without this call; upgrade it")
    if is_late:
        return OutcomeUnknown(f"the agent at {address} did not answer in time; run `roundelay doctor`")
    if address.startswith("/") and "Permission denied" in failed.details():
        return Refused(
            f"permission denied for the socket {address}; run this program as a user who may write to it "
            "and enter its directory, or change --socket-mode of the agent"
        )

    # gRPC tells only by its text that a call has never had a connection. Another text counts as unknown.
    is_unsent = failed.details().startswith(("failed to connect to all addresses", "DNS resolution failed"))
    return (NotSent if is_unsent else NoAgent)(
        f"no connection to an agent at {address}; start one with `roundelay agent --name NAME`, "
        f"or set ROUNDELAY_AGENT ({failed.details()})"
    )


def _outcome(failed: Call) -> object:
    return _metadata(failed).get("roundelay-outcome")


def _metadata(failed: Call) -> dict[str, object]:
    return dict(tuple(failed.trailing_metadata() or ()))
