"""Times the Python client in a process of its own, whose `PYTHONPATH` chooses the version."""

import json
import os
import sys
import time
from collections.abc import Callable
from itertools import islice

import grpc

import roundelay

from .timing import median_ms
from .trial import verify


def locks(count: int) -> float:
    fences = []

    def lock() -> None:
        with roundelay.lock("x") as held:
            fences.append(held.fence)

    median = median_ms(lock, count)
    verify(fences == sorted(set(fences)), "a fencing token has not grown")
    return median


def publish_each(count: int) -> float:
    return median_ms(lambda: roundelay.publish("t", "line"), count)


def publish_all(count: int) -> float:
    """Returns when the call began, in milliseconds since 1970."""
    lines = [f"line{number}" for number in range(count)]
    roundelay.members()

    began = time.time()
    roundelay.publish_all("t", lines)
    return 1e3 * began


def empty_calls(count: int) -> float:
    with grpc.insecure_channel(os.environ["ROUNDELAY_AGENT"]) as channel:
        check: grpc.UnaryUnaryMultiCallable[bytes, bytes] = channel.unary_unary(
            "/grpc.health.v1.Health/Check"
        )
        return median_ms(lambda: (check(b""), check(b"")), count)


def named_stream(count: int, topic: str) -> float:
    """Returns the processor time per message of a topic whose payloads count from 0."""
    with roundelay.subscribe(topic, name=topic, since=3600) as messages:
        payloads = [next(messages).payload]

        began = time.process_time()
        payloads += [message.payload for message in islice(messages, count)]
        seconds = time.process_time() - began

    verify(payloads == [b"%d" % number for number in range(count + 1)], "a message is missing")
    return 1e3 * seconds / count


if __name__ == "__main__":
    measures: dict[str, Callable[..., float]] = {
        "locks": locks,
        "publish_each": publish_each,
        "publish_all": publish_all,
        "empty_calls": empty_calls,
        "named_stream": named_stream,
    }
    print(json.dumps({"ms": measures[sys.argv[1]](int(sys.argv[2]), *sys.argv[3:])}))
