"""A Python client that knows only the stubs generated from client.proto.

usage: client.py HOST:PORT HOST:PORT DIRECTORY-OF-THE-STUBS (two agents of one group)
"""

import sys
import threading

import grpc
from google.protobuf.descriptor_pool import DescriptorPool
from grpc_health.v1.health_pb2 import HealthCheckRequest, HealthCheckResponse
from grpc_health.v1.health_pb2_grpc import HealthStub
from grpc_reflection.v1alpha.proto_reflection_descriptor_database import (
    ProtoReflectionDescriptorDatabase,
)

first, second, stubs = sys.argv[1:]
sys.path.insert(0, stubs)

import client_pb2 as api  # noqa: E402
from client_pb2_grpc import AgentStub  # noqa: E402

SOON = 60  # seconds


def agent(address):
    return AgentStub(grpc.insecure_channel(address))


def refusal(call):
    """Returns the status code and the outcome of a call that must fail."""
    try:
        call()
    except grpc.RpcError as error:
        return error.code(), dict(error.trailing_metadata()).get("roundelay-outcome")
    raise AssertionError("it was not refused")


def read_in_background(stream, wanted):
    """Reads a stream in the background, until `wanted` items have come."""
    items = []

    def read():
        for item in stream:
            items.append(item)
            if len(items) == wanted:
                stream.cancel()
                return

    reader = threading.Thread(target=read, daemon=True)
    reader.start()
    return items, reader


one, two = agent(first), agent(second)

# A lock is held for as long as its call lasts.
held = one.Lock(api.LockRequest(lock="nightly"), timeout=SOON)
granted = next(event.granted for event in held if event.HasField("granted"))
assert granted.fence > 0 and granted.deadline_ns > 0, granted
busy = refusal(lambda: list(two.Lock(api.LockRequest(lock="nightly", wait_ms=0))))
assert busy == (grpc.StatusCode.DEADLINE_EXCEEDED, "refused"), busy
renewed = next(event for event in held if event.HasField("renewed"))
assert renewed.renewed.deadline_ns >= granted.deadline_ns, renewed
# Cancelling the call releases the lock, and so does Unlock.
held.cancel()
again = two.Lock(api.LockRequest(lock="nightly"), timeout=SOON)
later = next(event.granted for event in again if event.HasField("granted"))
assert later.fence > granted.fence, (later, granted)
two.Unlock(api.UnlockRequest(ticket=later.ticket), timeout=SOON)
gone = refusal(lambda: two.Unlock(api.UnlockRequest(ticket=later.ticket), timeout=SOON))
assert gone == (grpc.StatusCode.NOT_FOUND, "refused"), gone
wrong = refusal(lambda: list(one.Lock(api.LockRequest(lock="\n"))))
assert wrong == (grpc.StatusCode.INVALID_ARGUMENT, "refused"), wrong

# The locks of the group, in pages that every gRPC library accepts.
page = one.Locks(api.LocksRequest(after=""), timeout=SOON)
assert [lock.lock for lock in page.locks] == ["nightly"] and not page.more, page
assert not one.Locks(api.LocksRequest(after="nightly"), timeout=SOON).locks

# Unknown and malformed calls have the outcome "refused", too.
channel = grpc.insecure_channel(first)
for call, payload, code in (("Dance", b"", "UNIMPLEMENTED"), ("Send", b"\xff", "INTERNAL")):
    call = channel.unary_unary(f"/roundelay.client.v1.Agent/{call}")
    refused = refusal(lambda: call(payload, timeout=SOON))
    assert refused == (grpc.StatusCode[code], "refused"), refused

# A deadline of the caller ends the waiting, and says nothing of the outcome.
held = one.Lock(api.LockRequest(lock="nightly"), timeout=SOON)
next(event for event in held if event.HasField("granted"))
late = refusal(lambda: list(two.Lock(api.LockRequest(lock="nightly"), timeout=0.2)))
assert late == (grpc.StatusCode.DEADLINE_EXCEEDED, None), late
held.cancel()

# Rumors: a subscriber receives only those published after it subscribed.
rumors, reader = read_in_background(two.Subscribe(api.SubscribeRequest(topic="news"), timeout=SOON), 1)
while reader.is_alive():
    one.Publish(api.PublishRequest(topic="news", payload=b"hello"), timeout=SOON)
    reader.join(0.05)
assert rumors[0].payload == b"hello" and rumors[0].hops > 0, rumors

# The total order, from its beginning.
order, reader = read_in_background(two.Deliveries(api.DeliveriesRequest(**{"from": 1}), timeout=SOON), 3)
positions = [one.Send(api.SendRequest(payload=text), timeout=SOON).position for text in (b"a", b"b")]
positions.append(two.Send(api.SendRequest(payload=b"c"), timeout=SOON).position)
assert positions == [1, 2, 3], positions
reader.join(SOON)
assert [item.message.payload for item in order] == [b"a", b"b", b"c"], order
assert [item.message.position for item in order] == positions, order

# Generic gRPC tools use health checks and reflection.
health = HealthStub(channel)
for service in ("", "roundelay.client.v1.Agent"):
    status = health.Check(HealthCheckRequest(service=service), timeout=SOON).status
    assert status == HealthCheckResponse.SERVING, status
assert refusal(lambda: health.Check(HealthCheckRequest(service="x")))[0] == grpc.StatusCode.NOT_FOUND
known = ProtoReflectionDescriptorDatabase(channel)
assert "roundelay.client.v1.Agent" in known.get_services(), known.get_services()
methods = DescriptorPool(known).FindServiceByName("roundelay.client.v1.Agent").methods_by_name
assert set(methods) == set(api.DESCRIPTOR.services_by_name["Agent"].methods_by_name), methods
print("all is well")
