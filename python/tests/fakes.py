"""An agent in this process, whose answers a test chooses."""

import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import grpc

import roundelay
from api import PROTOCOL, SERVICE, Proto, boot_ns, method


class FakeAgent(grpc.GenericRpcHandler):
    """Each of its `methods` takes a request and its context, and returns or yields fields."""

    def __init__(self) -> None:
        self.methods: dict[str, Callable[..., object]] = {"Status": self.status, "Values": lambda *_: {}}
        self.is_frozen = False
        #: Each answer begins with these headers.
        self.headers = {"roundelay-protocol": PROTOCOL, "roundelay-version": roundelay.__version__}

        self._server = grpc.server(ThreadPoolExecutor(512), [self])
        self.address = f"127.0.0.1:{self._server.add_insecure_port('127.0.0.1:0')}"
        self._server.start()

    def close(self) -> None:
        self._server.stop(None).wait()

    def status(self, _request: Proto, context: grpc.ServicerContext) -> dict[str, object]:
        while self.is_frozen and context.is_active():
            time.sleep(0.01)

        group = {"view": 1, "quorum": True, "features": {"send_ids": True}}
        return group | {"node": "fake", "clock_ns": boot_ns()}

    def service(self, details: grpc.HandlerCallDetails) -> grpc.RpcMethodHandler | None:
        name = details.method.rpartition("/")[2]
        if name not in self.methods:
            return None

        def answer(request: Proto, context: grpc.ServicerContext) -> object:
            context.send_initial_metadata(list(self.headers.items()))
            return self.methods[name](request, context)

        _, request, response = method(name)
        kind = (
            grpc.unary_stream_rpc_method_handler
            if SERVICE.methods_by_name[name].server_streaming
            else grpc.unary_unary_rpc_method_handler
        )
        return kind(answer, request.FromString, lambda fields: response(**fields).SerializeToString())


def doubting(reason: str) -> dict[str, object]:
    """Returns the part of a status in which the agent vouches neither for its group nor for its values."""
    doubt = {"reason": f"REASON_{reason}"}
    return {"readiness": {"group": doubt, "values": doubt}}


def at(position: int) -> dict[str, object]:
    """Returns the part of a status that says where the order ends."""
    return {"position": position, "readiness": {"position": position}}


#: The status of an agent that is in no group.
OUTSIDE = {"view": 0} | doubting("OUTSIDE")


def refuse(_request: Proto, context: grpc.ServicerContext) -> None:
    context.set_trailing_metadata([("roundelay-outcome", "refused")])
    context.abort(grpc.StatusCode.UNAVAILABLE, "the agent is leaving")


def disconnect(_request: Proto, context: grpc.ServicerContext) -> None:
    """Ends a call without an outcome, like a connection that breaks."""
    context.abort(grpc.StatusCode.UNAVAILABLE, "Socket closed")


def stay_open(context: grpc.ServicerContext) -> None:
    """Returns when the client has ended the call."""
    ended = threading.Event()
    if context.add_callback(ended.set):
        ended.wait()
