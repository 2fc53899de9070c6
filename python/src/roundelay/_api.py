"""The gRPC API of the agent.

The message classes are built from the descriptors of client.proto. Generated code would tie applications to
one version of protobuf.
"""

import errno
import os
import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from functools import cache
from importlib.resources import files
from pathlib import Path
from typing import Any, TypeAlias

from google.protobuf.descriptor_pb2 import FileDescriptorSet
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass

from . import _settings
from ._arguments import check_texts
from ._errors import Error, JobWithheld, LockBusy, NoAgent, NotSent, OutcomeUnknown, Refused, Unavailable
from ._io.call import Call, CallError, Code, WrongAgent
from ._io.connection import Connection
from ._io.trust import DefaultAddress

#: A message of client.proto.
Proto: TypeAlias = Any
#: The address of an agent, or the path of its socket.
Address: TypeAlias = str | os.PathLike[str]

DEFAULT_PORT = 7464
DEFAULT_ADDRESS = DefaultAddress(f"127.0.0.1:{DEFAULT_PORT}")

_pool = DescriptorPool()
for _file in FileDescriptorSet.FromString(files("roundelay").joinpath("client.binpb").read_bytes()).file:
    _pool.Add(_file)
_service = _pool.FindServiceByName("roundelay.client.v1.Agent")


class Unanswered(OutcomeUnknown):
    """The time of a call has ended after its request had left."""


class Mismatch(Refused):
    """The agent has another protocol or owner. It cannot tell what has become of an earlier attempt."""


def address_of(agent: Address | None) -> str:
    """Returns `host:port`, or the absolute path of a socket."""
    if agent:
        return _parse(agent, "")

    named = _settings.agent()
    return _parse(*named) if named else DEFAULT_ADDRESS


def _parse(address: Address, directory: str) -> str:
    if not isinstance(address, str | os.PathLike):
        raise TypeError(f'agent must be "HOST:PORT" or a path, not {type(address).__name__}')
    check_texts(agent=os.fspath(address))

    if not isinstance(address, str):
        return str(Path(directory, address).absolute())
    # `unix:7464` is a host with a port.
    if marked := re.fullmatch(r"unix:(?!\d+$)(?://)?(.*)", address):
        return _parse(Path(marked[1]), directory)
    # An agent prints its address in this form.
    if url := re.fullmatch(r"http://([^/]+:\d+)/?", address):
        return url[1]
    if "://" not in address and ("/" in address or address.endswith(".sock")):
        return _parse(Path(address), directory)

    if address.count(":") > 1 and not address.startswith("["):
        address = f"[{address}]"
    return address if re.search(r":[^\]]*$", address) else f"{address}:{DEFAULT_PORT}"


def start(
    connection: Connection, name: str, fields: Mapping[str, object], timeout: float | None = None
) -> Call:
    """Starts a call. The caller reads it to its end, or cancels it."""
    path, request, response = _method(name)
    call = Call(connection, path, request(**fields).SerializeToString(), response.FromString, timeout)
    connection.start(call)
    return call


@contextmanager
def explained(address: str) -> Iterator[None]:
    """Converts the errors of gRPC."""
    try:
        yield
    except CallError as failed:
        raise explain(failed, address) from None


def stopped(address: str) -> NoAgent:
    return NoAgent(f"the agent at {address} has stopped")


def too_late(*details: str | None) -> str:
    """Returns the message of a timeout."""
    return "; ".join(["no answer in time", *filter(None, details)])


def unresponsive(address: str) -> str:
    return f"the agent at {address} does not respond"


def is_transient(failed: CallError) -> bool:
    """Whether a call has failed only because its agent is stopping, away or starting."""
    return _outcome(failed) is None or failed.code == Code.UNAVAILABLE


def is_refusal(failed: CallError) -> bool:
    return _outcome(failed) == "refused"


def explain(failed: CallError, address: str) -> Error:
    outcome = _outcome(failed)
    is_late = failed.code == Code.DEADLINE_EXCEEDED
    if isinstance(failed, WrongAgent):
        return Mismatch(failed.details)
    if outcome == "refused" and failed.code == Code.UNAVAILABLE:
        return Unavailable(failed.details)
    if reason := failed.metadata.get("roundelay-job"):
        return JobWithheld(failed.details, reason)
    if outcome == "refused":
        return (LockBusy if is_late else Refused)(failed.details)
    if outcome is not None:
        return OutcomeUnknown(failed.details)
    if failed.code == Code.UNIMPLEMENTED:
        return Refused(f"the server at {address} does not know this call; check ROUNDELAY_AGENT")
    if is_late and failed.may_have_arrived:
        return Unanswered(too_late(f"`roundelay doctor` checks the agent at {address} and its group"))
    if is_late:
        return NotSent(too_late(unresponsive(address)))
    if address.startswith("/") and failed.errno == errno.EACCES:
        return Refused(
            f"permission denied for the socket {address}; run this program as a user who may write to it "
            "and enter its directory, or change --socket-mode of the agent"
        )
    if failed.is_turned_away:
        return NotSent(
            f"an agent on another machine ({address}) requires the key of its group, which this client "
            "cannot use; use the agent of this machine, or in a container the socket of the host's agent"
        )

    return (NoAgent if failed.may_have_arrived else NotSent)(
        f"no connection to an agent at {address}; start one with `roundelay agent --name NAME`, "
        f"or set ROUNDELAY_AGENT ({failed.details})"
    )


def _outcome(failed: CallError) -> object:
    return failed.metadata.get("roundelay-outcome")


@cache
def _method(name: str) -> tuple[str, Proto, Proto]:
    """Returns the path of a method, and the classes of its request and its answers."""
    method = _service.methods_by_name[name]
    path = f"/{_service.full_name}/{name}"
    return path, GetMessageClass(method.input_type), GetMessageClass(method.output_type)
