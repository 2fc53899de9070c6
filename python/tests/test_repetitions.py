"""Readers get a message once, however often it is sent."""

import asyncio
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress

import grpc
import pytest

import roundelay
from processes import Machine
from roundelay import aio


class Relay(grpc.GenericRpcHandler):
    """Passes calls on to an agent, and loses the answer to the first write."""

    def __init__(self, channel: grpc.Channel, on_loss: Callable[[], object]) -> None:
        self.channel = channel
        self.on_loss = on_loss
        self.writes = 0

    def service(self, details: grpc.HandlerCallDetails) -> grpc.RpcMethodHandler:
        def relay(request: bytes, context: grpc.ServicerContext) -> bytes:
            try:
                answer = self.channel.unary_unary(details.method)(request, wait_for_ready=True)
            except grpc.RpcError as failed:
                # The client repeats a call that the agent cannot serve yet.
                self.writes += failed.code() != grpc.StatusCode.UNAVAILABLE
                context.set_trailing_metadata(failed.trailing_metadata())
                context.abort(failed.code(), failed.details())

            if not details.method.endswith("Status"):
                self.writes += 1
                if self.writes == 1:
                    self.on_loss()
                    context.abort(grpc.StatusCode.UNAVAILABLE, "Socket closed")
            return answer

        return grpc.unary_unary_rpc_method_handler(relay)


@contextmanager
def lossy(machine: Machine, on_loss: Callable[[], object]) -> Iterator[str]:
    with grpc.insecure_channel(machine.address) as channel, ThreadPoolExecutor(2) as pool:
        relay = Relay(channel, on_loss)
        server = grpc.server(pool, [relay])
        port = server.add_insecure_port("127.0.0.1:0")
        server.start()
        try:
            yield f"127.0.0.1:{port}"
        finally:
            server.stop(None).wait()
    assert relay.writes == 2


@pytest.mark.parametrize("timeout", [None, 60])
def test_client_repeats_a_message_after_a_restart(
    local: Machine, remote: str, topic: str, timeout: float | None
) -> None:
    def restart() -> None:
        local.stop()
        local.start()

    with lossy(local, restart) as agent:
        position = roundelay.send(topic, timeout=timeout, agent=agent)
    assert roundelay.send("next") == position + 1

    with roundelay.subscribe(topic, agent=remote) as rumors:
        with lossy(local, restart) as agent:
            assert not asyncio.run(aio.publish(topic, "once", timeout=timeout, agent=agent)).repeated
        roundelay.publish(topic, "next")
        assert [rumors.get(60).text, rumors.get(60).text] == ["once", "next"]


def test_swap_keeps_its_success_after_a_lost_answer(local: Machine, remote: str, topic: str) -> None:
    first = roundelay.set(topic, "v1").version
    with lossy(local, lambda: roundelay.set(topic, "v3", agent=remote)) as agent:
        second = roundelay.set(topic, "v2", if_version=first, agent=agent).version

    current = roundelay.get(topic)
    assert current.text == "v3"
    assert second not in (None, first, current.version)


def test_swap_is_no_conflict_after_a_restart(local: Machine, remote: str, topic: str) -> None:
    def overwrite_and_restart() -> None:
        roundelay.set(topic, "v2", agent=remote)
        local.stop()
        local.start()

    with lossy(local, overwrite_and_restart) as agent, suppress(roundelay.OutcomeUnknown):
        roundelay.set(topic, "v1", if_absent=True, agent=agent)
    assert roundelay.get(topic).text == "v2"


def test_id_lets_a_program_repeat_a_message(local: Machine, remote: str, topic: str) -> None:
    position = roundelay.send("pay", id=topic)
    roundelay.send("later", agent=remote)
    again = asyncio.run(aio.send("pay", id=topic, agent=remote))
    assert (again, position.repeated, again.repeated) == (position, False, True)
    with pytest.raises(roundelay.Refused, match="content"):
        roundelay.send("pay more", id=topic)

    assert [roundelay.publish(topic, "once", id="first").repeated for _ in range(2)] == [False, True]
    assert [rumor.text for rumor in roundelay.subscribe(topic, once=True)] == ["once"]
