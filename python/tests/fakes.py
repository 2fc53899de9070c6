"""An agent in this process, whose answers a test chooses."""

import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import grpc
from google.protobuf.message_factory import GetMessageClass

from roundelay import _api, _lock
from roundelay._io import protocol


class FakeAgent(grpc.GenericRpcHandler):
    """Each of its `methods` takes a request and its context, and returns or yields fields."""

    def __init__(self) -> None:
        self.methods: dict[str, Callable[..., object]] = {"Status": self.status, "Values": lambda *_: {}}
        self.is_frozen = False
        #: Each answer begins with these headers.
        self.headers = {"roundelay-protocol": str(protocol.PROTOCOL), "roundelay-version": protocol.VERSION}

        self._server = grpc.server(ThreadPoolExecutor(16), [self])
        self.address = f"127.0.0.1:{self._server.add_insecure_port('127.0.0.1:0')}"
        self._server.start()

    def close(self) -> None:
        self._server.stop(None).wait()

    def status(self, _request: _api.Proto, context: grpc.ServicerContext) -> dict[str, object]:
        while self.is_frozen and context.is_active():
            time.sleep(0.01)

        group = {"view": 1, "quorum": True, "features": {"send_ids": True}}
        return group | {"node": "fake", "clock_ns": int(_lock.now() * 1e9)}

    def service(self, details: grpc.HandlerCallDetails) -> grpc.RpcMethodHandler | None:
        name = details.method.rpartition("/")[2]
        if name not in self.methods:
            return None

        def answer(request: _api.Proto, context: grpc.ServicerContext) -> object:
            context.send_initial_metadata(list(self.headers.items()))
            return self.methods[name](request, context)

        method = _api._service.methods_by_name[name]
        request = GetMessageClass(method.input_type)
        response = GetMessageClass(method.output_type)
        kind = (
            grpc.unary_stream_rpc_method_handler
            if method.server_streaming
            else grpc.unary_unary_rpc_method_handler
        )
        return kind(answer, request.FromString, lambda fields: response(**fields).SerializeToString())


def doubting(reason: str) -> dict[str, object]:
    """Returns the part of a status in which the agent vouches neither for its group nor for its values."""
    doubt = {"reason": f"REASON_{reason}"}
    return {"readiness": {"group": doubt, "values": doubt}}


#: The status of an agent that is in no group.
OUTSIDE = {"view": 0} | doubting("OUTSIDE")


def refuse(_request: _api.Proto, context: grpc.ServicerContext) -> None:
    context.set_trailing_metadata([("roundelay-outcome", "refused")])
    context.abort(grpc.StatusCode.UNAVAILABLE, "the agent is leaving")


def disconnect(_request: _api.Proto, context: grpc.ServicerContext) -> None:
    """Ends a call without an outcome, like a connection that breaks."""
    context.abort(grpc.StatusCode.UNAVAILABLE, "Socket closed")


def stay_open(context: grpc.ServicerContext) -> None:
    """Returns when the client has ended the call."""
    ended = threading.Event()
    if context.add_callback(ended.set):
        ended.wait()
