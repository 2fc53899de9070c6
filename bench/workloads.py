"""The measurements of Roundelay. They use only what the earlier release has, too."""

import json
import random
import re
import socket
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from pathlib import Path

import grpc

from .agents import Agent, Group
from .timing import command_ms, meter
from .trial import Figures, Process, Trial, verify

ROOT = Path(__file__).resolve().parents[1]
LINES = 100_000
#: All of them have to fit into the store of an agent.
STORED_LINES = 300_000
FLEET = 500
JOINS = 5
SUBSCRIBE = "/roundelay.client.v1.Agent/Subscribe"
CALLS_PER_CONNECTION = 100


def order(trial: Trial, nodes: int, count: int, window: int) -> Figures:
    flags = f"--nodes {nodes} --window {window} --count {trial.count(count)}"
    return _built_in(trial, f"multicast {flags}")


def single_sender(trial: Trial, nodes: int) -> Figures:
    sizes = f"--nodes {max(trial.count(nodes), 3)} --count {trial.count(1000)}"
    return _built_in(trial, f"multicast --senders 1 --window 1 {sizes}")


def hand_offs(trial: Trial, nodes: int) -> Figures:
    return _built_in(trial, f"lock --nodes {nodes} --for 700ms --warmup 100ms")


def gossip(trial: Trial) -> Figures:
    sizes = f"--nodes {max(trial.count(32), 3)} --count {trial.count(40)} --burst 1"
    return _built_in(trial, f"gossip --graph join --settle 500ms --idle 100ms --for 700ms {sizes}")


def held_locks(trial: Trial) -> Figures:
    sizes = f"--observers {trial.count(10)} --holds {trial.count(10_000)} --seconds {trial.count(3)}"
    figures = _built_in(trial, f"holds {sizes}")
    return {"ms_per_s": 1e3 * figures["member_cpu"], "mb": figures["rss_kb"] * 1024 / 1e6}


def turnover(trial: Trial) -> Figures:
    return _built_in(trial, f"fleet --agents {max(trial.count(FLEET), 10)}")


def command(trial: Trial) -> Figures:
    Group(trial, 3)
    return {
        "lock": command_ms(trial, trial.setup.program, "lock", "x", "--", "true"),
        "version": command_ms(trial, trial.setup.program, "--version"),
    }


def durable_command(trial: Trial, sockets: int) -> Figures:
    """The agent asks the system for the user of each connection. Other sockets must not slow that down."""
    listener = trial.enter_context(socket.create_server(("127.0.0.1", 0)))
    for _ in range(trial.count(sockets // 2)):
        trial.enter_context(socket.create_connection(listener.getsockname()))
        trial.enter_context(listener.accept()[0])

    Group(trial, 3, "--durable")
    return {
        "lock": command_ms(trial, trial.setup.program, "lock", "x", "--", "true"),
        "send": command_ms(trial, trial.setup.program, "send", "hello"),
    }


def jobs(trial: Trial, count: int) -> Figures:
    Group(trial, 3)
    lock = [trial.setup.program, "lock", "--every", "24h", "--quiet"]
    for number in range(trial.count(count)):
        trial.run(*lock, f"job{number}", "--", "true")

    return {
        "run": command_ms(trial, *lock, "job0", "--now", "--", "true"),
        "skip": command_ms(trial, *lock, "job0", "--", "false"),
    }


def python(trial: Trial, operation: str) -> Figures:
    Group(trial, 3)
    trial.env["PYTHONPATH"] = f"{trial.setup.client}:{ROOT}"
    return trial.figures(sys.executable, "-m", "bench.client", operation, trial.count(400))


def send(trial: Trial, durable: bool = False) -> Figures:
    trial.env["ROUNDELAY_DURABLE"] = str(durable)
    numbers, seconds = _pipe(trial, ["send"], ["deliveries", "--from", "1"])
    verify(numbers == list(range(trial.count(LINES))), "a line is missing, repeated or out of order")
    return {"s": seconds}


def send_durable(trial: Trial) -> Figures:
    return send(trial, durable=True)


def publish(trial: Trial) -> Figures:
    numbers, seconds = _pipe(trial, ["publish", "t"], ["subscribe", "t", "--last", "1"])
    verify(sorted(numbers) == list(range(trial.count(LINES))), "a line is missing or repeated")
    return {"s": seconds}


def publish_from(trial: Trial, language: str) -> Figures:
    """Like `publish`, with one call of a client. The time leaves out the start of its program."""
    if language == "Rust":
        trial.setup.require_rust_client()

    agents = Group(trial, 3).agents
    reader = _start_reader(trial, agents[-1], ["publish", "t"], ["subscribe", "t", "--last", "1"])
    count = trial.count(LINES)

    trial.env["PYTHONPATH"] = f"{trial.setup.client}:{ROOT}"
    writers: dict[str, list[object]] = {
        "Python": [sys.executable, "-m", "bench.client", "publish_all", count],
        "Rust": [trial.setup.probes, "publish", "all", count, agents[0].address],
    }
    writer = trial.start(*writers[language])
    reader.finish()
    ended = time.time()

    writer.finish()
    verify(sorted(_numbers(reader)) == list(range(count)), "a line is missing or repeated")
    return {"s": ended - json.loads(writer.output())["ms"] / 1e3}


def publish_each(trial: Trial) -> Figures:
    python_ms = python(trial, "publish_each")["ms"]
    return {"command": command_ms(trial, trial.setup.program, "publish", "t", "line"), "python": python_ms}


def publish_each_in_rust(trial: Trial) -> Figures:
    trial.setup.require_rust_client()
    address = Group(trial, 3).agents[0].address
    return trial.figures(trial.setup.probes, "publish", "each", trial.count(2000), address)


def stored_lines(trial: Trial) -> Figures:
    program = trial.setup.program
    lines = [f"line{number:06}" for number in range(trial.count(STORED_LINES))]
    agents = Group(trial, 3).agents

    def stores_all(agent: Agent) -> bool:
        flags = ["--once", "--last", len(lines), "--agent", agent.address]
        return sorted(re.findall(r"line\d+", trial.run(program, "subscribe", "t", *flags))) == lines

    before = {agent: agent.megabytes("VmRSS") for agent in agents}
    trial.run(program, "publish", "t", stdin=trial.write("lines", "\n".join(lines) + "\n"))
    trial.run(program, "publish", "other", "end", "--wait", len(agents))

    # Reading all lines takes memory, too, so it comes last.
    trial.pause(1)
    growth = max(agent.megabytes("VmRSS") - before[agent] for agent in agents)

    verify(all(map(stores_all, agents)), "an agent does not store each line once")
    return {"bytes": 1e6 * growth / len(lines)}


def subscribers(trial: Trial, count: int) -> Figures:
    """Uses bare gRPC calls, so that the figure does not depend on the version of the client."""
    group = Group(trial, 1)
    address = group.agents[0].address
    streams = []
    for number in range(trial.count(count)):
        if number % CALLS_PER_CONNECTION == 0:
            options = [("grpc.use_local_subchannel_pool", 1)]
            channel = trial.enter_context(grpc.insecure_channel(address, options))
            subscribe: grpc.UnaryStreamMultiCallable[bytes, bytes] = channel.unary_stream(SUBSCRIBE)
        streams.append(subscribe(b""))

    # The agent sends these headers when the subscription has begun.
    for stream in streams:
        stream.initial_metadata()

    payloads = [b"message %d." % number for number in range(trial.count(50))]

    def publish_each() -> None:
        for payload in payloads:
            group.client.publish("t", payload, agent=address)
            verify(all(payload in next(stream) for stream in streams), "a subscriber has missed a message")

    used, _ = meter(group.agents, publish_each)
    return {"ms": 1e3 * used / len(payloads)}


def values(trial: Trial, count: int, size: int) -> Figures:
    group = Group(trial, 3)
    written = {f"v/{number}": random.randbytes(size) for number in range(trial.count(count))}

    def has_all(agent: Agent) -> bool:
        with suppress(group.client.Unavailable):
            return {it.topic: it.payload for it in group.client.values(agent=agent.address)} == written
        return False

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(partial(group.client.set, agent=group.agents[0].address), written, written.values()))

    # Reading the values takes memory, too, so it comes last.
    trial.pause(2)
    figures = {"mb": group.megabytes(), "peak_mb": group.megabytes("VmHWM")}

    for agent in group.agents:
        agent.process.wait_until(partial(has_all, agent))
    return figures


def join(trial: Trial) -> Figures:
    """Measures like `roundelay bench fleet`, which prints nothing before it has replaced all agents."""
    key = trial.home / "group.key"
    trial.run(trial.setup.program, "key", "generate", key)
    size = max(trial.count(FLEET), 3)
    joins = trial.count(JOINS)

    began = time.monotonic()
    group = Group(trial, size, "--group-key", key)
    start_s = time.monotonic() - began

    trial.pause(25)
    used, elapsed = meter(group.agents, lambda: trial.pause(16))
    idle_share = used / elapsed

    def add_agents() -> None:
        for _ in range(joins):
            group.add(1)
            trial.pause(3)

    used, elapsed = meter(group.agents, add_agents)
    return {
        "join_ms": 1e3 * (used - idle_share * elapsed) / joins,
        "start_s": start_s,
        "ms_per_s": 1e3 * idle_share / size,
        "mb": sum(agent.megabytes("VmRSS") for agent in group.agents) / len(group.agents),
    }


def _built_in(trial: Trial, arguments: str) -> Figures:
    """Runs `roundelay bench`, which verifies its own result."""
    return trial.figures(trial.setup.program, "bench", *arguments.split(), "--output", "json")


def _pipe(trial: Trial, write: list[str], read: list[str]) -> tuple[list[int], float]:
    """Writes lines at one agent. Returns the numbers of those read at another one, and the seconds."""
    program = trial.setup.program
    count = trial.count(LINES)
    lines = trial.write("lines", "".join(f"line{number}\n" for number in range(count)))
    reader = _start_reader(trial, Group(trial, 3).agents[-1], write, read)

    began = time.perf_counter()
    trial.start(program, *write, stdin=lines).finish()
    reader.finish()
    seconds = time.perf_counter() - began

    return _numbers(reader), seconds


def _start_reader(trial: Trial, agent: Agent, write: list[str], read: list[str]) -> Process:
    """Returns a command that has read a first message, and ends after the lines."""
    program = trial.setup.program
    trial.run(program, *write, "ready")

    reader = trial.start(program, *read, "--count", trial.count(LINES) + 1, ROUNDELAY_AGENT=agent.address)
    reader.wait_until(lambda: "ready" in reader.output())
    return reader


def _numbers(reader: Process) -> list[int]:
    return [int(number) for number in re.findall(r"line(\d+)", reader.output())]
