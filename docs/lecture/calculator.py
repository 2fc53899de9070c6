"""A calculator that only the holder of the lock may use, and peers that use it at random times.

In the directory `examples`, with one terminal for each peer and its ten requests:

    python3 ../docs/lecture/calculator.py serve 9000
    python3 ../docs/lecture/calculator.py use 9000 10 --name p1 --next p2

Everything after the number goes to `roundelay tokenring`, which has to be in the PATH.
"""

import json
import operator
import random
import signal
import socket
import socketserver
import subprocess
import sys
import threading
import time
from typing import Any, TextIO

SIGNS = {"+": operator.add, "-": operator.sub, "*": operator.mul, "/": operator.truediv}


class Calculator(socketserver.StreamRequestHandler):
    """Answers `FENCE A SIGN B`. A smaller fencing token than before comes from a peer that has lost the lock."""

    largest = 0
    peers = 0
    mutex = threading.Lock()

    def handle(self) -> None:
        with Calculator.mutex:
            # A new ring counts from 1 again. That is safe once all peers of the old one are gone.
            if Calculator.peers == 0:
                Calculator.largest = 0
            Calculator.peers += 1

        try:
            for line in self.rfile:
                self.wfile.write(f"{self.answer(line.decode())}\n".encode())
        except ConnectionError:
            pass
        finally:
            with Calculator.mutex:
                Calculator.peers -= 1

    def answer(self, request: str) -> str:
        fence, a, sign, b = request.split()
        with Calculator.mutex:
            if int(fence) < Calculator.largest:
                return f"refused: fencing token {Calculator.largest:,} was here before"

            Calculator.largest = int(fence)
            return str(SIGNS[sign](float(a), float(b)))


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True


def calculate(calculator: TextIO, fence: int, question: str) -> str:
    print(fence, question, file=calculator, flush=True)
    return calculator.readline().strip() or sys.exit("the calculator has ended")


def use(port: int, requests: int, arguments: list[str]) -> None:
    try:
        calculator = socket.create_connection(("127.0.0.1", port)).makefile("rw")
    except ConnectionRefusedError:
        sys.exit(f"no calculator listens on port {port}; start it first: calculator.py serve {port}")

    command = ["roundelay", "tokenring", "--output", "json", "--mode", "rest", *arguments]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as ring:

        def say(line: str) -> None:
            print(line, file=ring.stdin, flush=True)

        def wait(kind: str) -> Any:
            for event in map(json.loads, ring.stdout):
                if event["event"] == kind:
                    return event
                if event["event"] == "waiting":
                    print("waiting for", ", ".join(event["for"]), file=sys.stderr)
                elif event["event"] == "error" and "nothing to do" not in event["message"]:
                    print(event["message"], file=sys.stderr)
            sys.exit("the ring has ended")

        wait("ready")
        say("start")  # All peers do so: the first one counts.
        wait("view")
        for _ in range(requests):
            # The gaps of a Poisson process are exponentially distributed: two requests per second on average.
            time.sleep(random.expovariate(2))
            say("lock")
            fence = wait("acquired")["fence"]
            question = f"{random.randint(1, 9)} {random.choice('+-*/')} {random.randint(1, 9)}"
            print(f"fencing token {fence:,}: {question} = {calculate(calculator, fence, question)}", flush=True)
            say("unlock")
            wait("released")


if __name__ == "__main__":
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: sys.exit())

    match sys.argv[1:]:
        case ["serve", port]:
            with Server(("127.0.0.1", int(port)), Calculator) as server:
                print(f"the calculator listens on port {port}", flush=True)
                server.serve_forever()
        case ["use", port, requests, *arguments]:
            use(int(port), int(requests), arguments)
        case _:
            sys.exit(__doc__)
