"""Times the Python client in a process of its own, whose `PYTHONPATH` chooses the version."""

import json
import os
import sys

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


def empty_calls(count: int) -> float:
    with grpc.insecure_channel(os.environ["ROUNDELAY_AGENT"]) as channel:
        check: grpc.UnaryUnaryMultiCallable[bytes, bytes] = channel.unary_unary(
            "/grpc.health.v1.Health/Check"
        )
        return median_ms(lambda: (check(b""), check(b"")), count)


if __name__ == "__main__":
    measure = {"locks": locks, "empty_calls": empty_calls}[sys.argv[1]]
    print(json.dumps({"ms": measure(int(sys.argv[2]))}))
