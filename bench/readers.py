"""The cost of reading stored messages from one agent."""

import re
import resource
import statistics
import sys
import time
from functools import partial

import grpc

from .agents import Agent, Group
from .timing import meter
from .trial import Figures, Trial, verify
from .workloads import ROOT

#: The lines of each benchmark have to fit into the store of an agent.
LONG_LINES = 700_000
SHORT_LINES = 1_700_000
BACKLOG = 30_000
STARTS = 10
#: The number of messages of a backlog whose time is measured.
SAMPLES = 100
PUBLISH_STREAM = "/roundelay.client.v1.Agent/PublishStream"


def into_file(trial: Trial) -> Figures:
    lines = [f"{number:0100}" for number in range(trial.count(LONG_LINES))]
    file = trial.write("lines", "\n".join(lines) + "\n")
    agents = Group(trial, 1).agents

    def read_seconds(*flags: str) -> float:
        command = [trial.setup.program, "subscribe", "t", "--once", *flags]
        before = _processor_time(agents)
        reader = trial.start(*command)
        reader.finish()
        seconds = _processor_time(agents) - before

        texts = [line.rpartition(" ")[2] for line in reader.output().splitlines()]
        verify(texts == lines, "a line is missing, repeated or out of order")
        return seconds

    before = _processor_time(agents)
    trial.start(trial.setup.program, "publish", "t", stdin=file).finish()
    # The agent may answer before it has stored the last lines for its readers.
    time.sleep(0.2)
    publish_seconds = _processor_time(agents) - before

    return {
        "publish_s": publish_seconds,
        "read": read_seconds() / publish_seconds,
        "named": read_seconds("--as", "reader") / publish_seconds,
    }


def start(trial: Trial) -> Figures:
    program = trial.setup.program
    lines = [f"{number:010}" for number in range(trial.count(SHORT_LINES))]
    agents = Group(trial, 1).agents
    trial.run(program, "publish", "t", stdin=trial.write("lines", "\n".join(lines) + "\n"))

    def read_one(expected: str, *flags: str) -> None:
        output = trial.run(program, "subscribe", "t", "--count", 1, *flags)
        verify(re.findall(r"\d{10}", output) == [expected], "the subscriber begins with another line")

    def start_ms(expected: str, *flags: str) -> float:
        used = [meter(agents, partial(read_one, expected, *flags))[0] for _ in range(trial.count(STARTS))]
        return 1e3 * statistics.median(used)

    # The agent may answer before it has stored the last lines for its readers.
    last = [program, "subscribe", "t", "--once", "--last", 1]
    agents[0].process.wait_until(lambda: lines[-1] in trial.run(*last))

    return {"since": start_ms(lines[0], "--since", "1h"), "last": start_ms(lines[-1], "--last", "1")}


def backlog(trial: Trial) -> Figures:
    payloads = [b"%d" % number for number in range(trial.count(BACKLOG))]
    address = Group(trial, 1).agents[0].address

    # Unlike a command, one bare call can change the topic after each message.
    batches = [_batch(b"alone", payloads)]
    batches += [_batch(topic, [payload]) for payload in payloads for topic in (b"mixed", b"other")]
    with grpc.insecure_channel(address) as channel:
        publish: grpc.StreamStreamMultiCallable[bytes, bytes] = channel.stream_stream(PUBLISH_STREAM)
        list(publish(iter(batches)))

    trial.env["PYTHONPATH"] = f"{trial.setup.client}:{ROOT}"
    client = [sys.executable, "-m", "bench.client", "named_stream", trial.count(SAMPLES)]
    return {topic: trial.figures(*client, topic)["ms"] for topic in ("mixed", "alone")}


def _processor_time(agents: list[Agent]) -> float:
    """Returns the seconds that the agents and all finished commands have used."""
    commands = resource.getrusage(resource.RUSAGE_CHILDREN)
    return commands.ru_utime + commands.ru_stime + sum(agent.processor_time() for agent in agents)


def _batch(topic: bytes, payloads: list[bytes]) -> bytes:
    """Encodes a `PublishBatch` whose topic and payloads have fewer than 128 bytes each."""
    fields = [(0x0A, topic), *((0x12, payload) for payload in payloads)]
    return b"".join(bytes([key, len(value)]) + value for key, value in fields)
