"""The benchmarks, in the order of the tables."""

import statistics
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import NamedTuple, TypeAlias

from . import commands, corosync, history, nats, peers, python, readers, starved, store, workloads
from .servers import Consul, Etcd, FastEtcd, FastRoundelay, Roundelay, Service
from .trial import Figures, Trial

#: Returns a figure for each row, or one that all rows are compared with.
Measure: TypeAlias = Callable[[Trial], Figures | float]


class Row(NamedTuple):
    figure: str
    text: str
    unit: str
    #: Makes one figure of all rounds.
    summary: Callable[[list[float]], float] = statistics.median


@dataclass(frozen=True)
class Benchmark:
    measure: Callable[[Trial], Figures]
    rows: list[Row]
    peers: dict[str, Measure] = field(default_factory=dict)
    rounds: int = 5
    #: Seconds after which a trial counts as failed.
    limit: int = 120
    #: The plot states this above the bars: what the peers store, or how else they differ.
    difference: str = ""


def _order(text: str, nodes: int, window: int, count: int, corosync_count: int) -> Benchmark:
    return Benchmark(
        partial(workloads.order, nodes=nodes, window=window, count=count),
        [Row("rate_min", text, "/s")],
        {
            "the mesh": partial(peers.mesh, nodes=nodes, window=window, count=count),
            "corosync": partial(corosync.order, nodes=nodes, window=window, count=corosync_count),
        },
        difference="The mesh is bare TCP, and handles no failure. "
        "corosync can deliver before a majority has a message.",
    )


def _durable_command(sockets: int) -> Benchmark:
    beside = f", beside {sockets:,} other sockets" if sockets else ""
    rows = [
        Row("lock", f"`lock x -- true` in a durable group{beside}", "ms"),
        Row("send", "`send` there", "ms"),
    ]
    return Benchmark(partial(workloads.durable_command, sockets=sockets), rows, rounds=9)


def _single_sender(nodes: int) -> Benchmark:
    row = Row("p50us", f"latency of a single sender among {nodes} members", "µs")
    return Benchmark(partial(workloads.single_sender, nodes=nodes), [row], rounds=3)


def _lock(nodes: int) -> Benchmark:
    return Benchmark(
        partial(workloads.hand_offs, nodes=nodes),
        [Row("rate", f"lock hand-offs among {nodes} nodes", "/s")],
        {"the ring": partial(peers.ring, nodes=nodes), "Redis": partial(peers.redis_lock, nodes=nodes)},
    )


def _pipe(
    command: str, measure: Callable[[Trial], Figures], others: dict[str, Measure], difference: str
) -> Benchmark:
    row = Row("s", f"100,000 lines through {command}", "s")
    return Benchmark(measure, [row], others, rounds=3, difference=difference)


def _publish_from(language: str) -> Benchmark:
    measure = partial(workloads.publish_from, language=language)
    return _pipe(f"`publish_all` in {language}", measure, {"NATS": nats.publish}, "")


def _failover(text: str, own: type[Service], others: dict[str, type[Service]], difference: str) -> Benchmark:
    return Benchmark(
        partial(commands.failover, kind=own),
        [
            Row("s", text, "s"),
            Row("s", "its worst time", "s", max),
            Row("displaced", "healthy holders that lose their lock meanwhile", "%", statistics.fmean),
        ],
        {name: partial(commands.failover, kind=kind) for name, kind in others.items()},
        # Each of the three machines is lost equally often.
        rounds=12,
        difference=difference,
    )


def _replay(size: str, lines: int) -> Benchmark:
    def jetstream(trial: Trial) -> float:
        return nats.replay(trial, trial.count(lines), history.parts(trial.count(lines)))

    row = Row("rate", f"replay of {size} of ordered lines", "/s")
    measure = partial(history.replay, lines=lines)
    return Benchmark(measure, [row], {"JetStream": jetstream}, rounds=3, limit=600)


def _history(size: str, lines: int) -> Benchmark:
    rows = [
        Row("start_s", f"an agent with {size} of ordered lines restarts, until it has served the first", "s"),
        Row("mb", "its peak memory, until it has served all", "MB"),
        Row("busy_mb", "memory of the largest agent after those lines were sent", "MB"),
    ]
    return Benchmark(partial(history.replay, lines=lines), rows, rounds=3, limit=600)


def _jobs(count: int) -> Benchmark:
    rows = [Row("run", f"one of {count:,} jobs runs", "ms"), Row("skip", "it is skipped", "ms")]
    return Benchmark(partial(workloads.jobs, count=count), rows, rounds=1)


def _subscribers(count: int) -> Benchmark:
    row = Row("ms", f"processor time of an agent for a message to {count:,} subscribers", "ms")
    return Benchmark(partial(workloads.subscribers, count=count), [row], rounds=1)


def _values(count: int) -> Benchmark:
    return Benchmark(
        partial(workloads.values, count=count, size=(64 << 20) // count),
        [Row("mb", f"memory for 64 MiB in {count:,} values", "MB"), Row("peak_mb", "its peak", "MB")],
        rounds=3,
    )


def _store(count: int) -> Benchmark:
    rows = [
        Row("set", f"`set` among {count:,} values", "ms"),
        Row("get", "`get`", "ms"),
        Row("swap", "a swap as a command", "ms"),
        Row("list", "a listing of ten values by prefix", "ms"),
    ]
    rows += [
        Row(f"{language.lower()}_{work}", f"{store.CALLERS} callers in {language}: {work}", "/s")
        for language in ("Python", "Rust")
        for work in store.WORK
    ]
    return Benchmark(
        partial(store.costs, kind=store.RoundelayStore, count=count),
        rows,
        {"etcd": partial(store.costs, kind=store.EtcdStore, count=count)},
        rounds=3,
        limit=300,
    )


COMPARISON = {
    "servers": Benchmark(
        partial(commands.costs, kind=Roundelay),
        [
            Row("lock", "run `true` under a lock", "ms"),
            Row("contended", "the same while three clients compete", "ms"),
            Row("set", "write a value", "ms"),
            Row("get", "read a value", "ms"),
            Row("start_s", "three servers start, until each grants a lock", "s"),
            Row("ms_per_s", "processor time of three idle servers", "ms/s"),
            Row("mb", "memory of the largest one", "MB"),
        ],
        {"etcd": partial(commands.costs, kind=Etcd), "Consul": partial(commands.costs, kind=Consul)},
        rounds=3,
        difference="All three store each value on the disks of a majority, and read the current one. "
        "etcd and Consul also store each lock. Roundelay does not store a short one.",
    ),
    "failover": _failover(
        "failover after a power loss",
        Roundelay,
        {"etcd": Etcd, "Consul": Consul},
        "With default settings. All three store a lasting lock on disk.",
    ),
    "failover-fast": _failover(
        "failover with the shortest settings",
        FastRoundelay,
        {"etcd": FastEtcd},
        "With `--lease 1s` for Roundelay. etcd has `--ttl 1`, and an election timeout of 0.5 s.",
    ),
    "starved": Benchmark(
        starved.roundelay,
        [
            Row("job_starved", "a job beside a starved member", "ms"),
            Row("job", "a job while all are healthy", "ms"),
            Row("send_starved", "`send` beside a starved member", "ms"),
            Row("send", "`send` while all are healthy", "ms"),
        ],
        {"etcd": starved.etcd},
        rounds=3,
        limit=180,
        difference="One server has run for 0.2 s in every 2 s, for 30 s. Roundelay has an observer to spare. "
        "etcd has a starved follower, and takes a lock or writes a value.",
    ),
    "send": _pipe(
        "`send`, with `durable = false`",
        workloads.send,
        {"JetStream": partial(nats.jetstream, storage="memory"), "Redis": peers.redis_pipe},
        "JetStream keeps all messages in the memory of three servers, and Redis in that of one. "
        "Roundelay keeps the last 10,000.",
    ),
    "send-durable": _pipe(
        "`send`",
        workloads.send_durable,
        {"JetStream": partial(nats.jetstream, storage="file")},
        "JetStream keeps all messages in files, but does not sync each write. "
        "Roundelay syncs, and keeps the last 1 GiB.",
    ),
    "publish": _pipe(
        "`publish`",
        workloads.publish,
        {"NATS": nats.publish, "Redis": peers.redis_pipe},
        "NATS stores nothing, and Redis keeps all messages on one server. "
        "Each agent keeps the last 128 MiB, and a second one confirms each line.",
    ),
    "stored": Benchmark(
        workloads.stored_lines,
        [Row("bytes", "memory of an agent per published line of 10 bytes", "bytes")],
        rounds=1,
    ),
    "order-3": _order("ordered messages, 3 members send", 3, 256, 200_000, 15_000),
    "order-5": _order("ordered messages, 5 members send", 5, 256, 70_000, 6_000),
}

SHORT = {
    "order-single": _order("3 members with one message each in flight", 3, 1, 3_000, 2_000),
    "sender-16": _single_sender(16),
    "sender-33": _single_sender(33),
    "lock-3": _lock(3),
    "lock-5": _lock(5),
    "gossip": Benchmark(
        workloads.gossip,
        [Row("p50us", "a message reaches 32 nodes", "µs"), Row("rate", "64 messages in flight", "/s")],
        rounds=3,
    ),
    "read": Benchmark(
        readers.into_file,
        [
            Row("publish_s", "processor time of command and agent to publish 700,000 lines", "s"),
            Row("read", "that of reading them into a file", "\N{MULTIPLICATION SIGN} publishing"),
            Row("named", "the same with `--as`", "\N{MULTIPLICATION SIGN} publishing"),
        ],
    ),
    "read-start": Benchmark(
        readers.start,
        [
            Row("since", "processor time of an agent with 1.7 million lines to start `--since`", "ms"),
            Row("last", "the same for `--last`", "ms"),
        ],
        rounds=3,
    ),
    "read-backlog": Benchmark(
        readers.backlog,
        [
            Row("mixed", "processor time in Python per message of a backlog on alternating topics", "ms"),
            Row("alone", "the same on one topic", "ms"),
        ],
        rounds=3,
        limit=600,
    ),
    "subscribers-100": _subscribers(100),
    "subscribers-1000": _subscribers(1000),
    "command": Benchmark(
        workloads.command,
        [Row("lock", "`roundelay lock x -- true`", "ms"), Row("version", "`roundelay --version`", "ms")],
        {"`flock f true`": peers.flock},
    ),
    "sockets-0": _durable_command(0),
    "sockets-10000": _durable_command(10_000),
    "jobs-10": _jobs(10),
    "jobs-1000": _jobs(1000),
    "python": Benchmark(
        partial(workloads.python, operation="locks"),
        [Row("ms", '`with roundelay.lock("x")` in a loop', "ms")],
        {"two empty calls": peers.empty_calls},
    ),
    "values-large": _values(64),
    "values-small": _values(2048),
    "held": Benchmark(
        workloads.held_locks,
        [
            Row("ms_per_s", "processor time of a member while 10,000 locks are held", "ms/s"),
            Row("mb", "its memory", "MB"),
        ],
        rounds=1,
    ),
}

MESSAGES = {
    "publish-python": _publish_from("Python"),
    "publish-rust": _publish_from("Rust"),
    "publish-single": Benchmark(
        workloads.publish_each,
        [Row("command", "`roundelay publish t line`", "ms"), Row("python", "`publish` in Python", "ms")],
    ),
    "publish-single-rust": Benchmark(
        workloads.publish_each_in_rust, [Row("ms", "`publish` in Rust", "ms")], {"NATS": nats.publish_each}
    ),
    "replay-100mib": _replay("100 MiB", 1_000_000),
    "replay-1gib": _replay("1 GiB", 10_000_000),
    "history-100mib": _history("100 MiB", 1_000_000),
    "history-1gib": _history("1 GiB", 10_000_000),
}

STORE = {
    "store-100": _store(100),
    "store-100000": _store(100_000),
    "get-local": Benchmark(store.local_read, [Row("ms", "`get --local`", "ms")]),
    "get-observers": Benchmark(
        store.observers,
        [
            Row("idle", f"`lock x -- true` beside {store.OBSERVERS} idle observers", "ms"),
            Row("local", "while all of them call `get --local`", "ms"),
            Row("current", "while all of them call `get`", "ms"),
            Row("worst", "its worst time then", "ms", max),
            Row("rate", "their calls of `get`", "/s"),
        ],
        rounds=3,
    ),
}

PYTHON = {
    "python-values": Benchmark(
        partial(python.roundelay, program="roundelay_values"),
        [
            Row("sets", "`set` with 64 callers", "/s"),
            Row("gets", "`get` with 64 callers", "/s"),
            Row("set", "`set` with one caller", "/s"),
            Row("get", "`get` with one caller", "/s"),
            Row("lock", "`lock` with one caller", "/s"),
        ],
        {"etcd": python.etcd},
        rounds=3,
    ),
    "python-messages": Benchmark(
        partial(python.roundelay, program="roundelay_messages"),
        [
            Row("send", "`send` with 64 callers", "/s"),
            Row("read", "read ordered messages", "/s"),
            Row("named", "the same with saved progress", "/s"),
            Row("publish", "publish and subscribe", "/s"),
        ],
        {"NATS": python.jetstream},
        rounds=3,
    ),
    "python-single": Benchmark(
        partial(python.roundelay, program="single_calls"),
        [
            Row("set", "`roundelay.set` in a loop", "/s"),
            Row("get", "`roundelay.get` in a loop", "/s"),
            Row("aio_set", "`aio.set` in a loop", "/s"),
            Row("aio_get", "`aio.get` in a loop", "/s"),
        ],
        {"the Rust client": python.rust},
        rounds=3,
    ),
}

FLEET = {
    "join": Benchmark(
        workloads.join,
        [
            Row("join_ms", "processor time in the fleet when one more agent joins 500", "ms"),
            Row("start_s", "500 agents start, until each has granted a lock", "s"),
            Row("ms_per_s", "mean processor time of an idle one", "ms/s"),
            Row("mb", "its mean memory", "MB"),
        ],
        rounds=1,
        limit=600,
    ),
    "turnover": Benchmark(
        workloads.turnover,
        [
            Row("turnover_s", "all of 500 agents are replaced under load", "s"),
            Row("replace_s", "a killed member is replaced", "s"),
            Row("job_s", "all agents call one job", "s"),
            Row("read_s", "all agents read 1,000 ordered messages", "s"),
        ],
        rounds=1,
        limit=1800,
    ),
}

STALLS = {
    "stalls": Benchmark(
        starved.roundelay_stalls,
        [
            Row("first_send", "`send` while no member stalls", "ms"),
            Row("first_send_starved", "`send` while the first member stalls (etcd: its leader)", "ms"),
            Row("second_send_starved", "`send` while the second member stalls (etcd: a follower)", "ms"),
            Row("third_send_starved", "`send` while the third member stalls (etcd: a follower)", "ms"),
            Row("first_set_starved", "`set` while the first member stalls", "ms"),
            Row("second_set_starved", "`set` while the second member stalls", "ms"),
            Row("third_set_starved", "`set` while the third member stalls", "ms"),
            Row("first_get_starved", "`get` while the first member stalls", "ms"),
            Row("second_get_starved", "`get` while the second member stalls", "ms"),
            Row("third_get_starved", "`get` while the third member stalls", "ms"),
            Row("second_job_starved", "a job while the second member stalls", "ms"),
        ],
        {"etcd": starved.etcd_stalls},
        rounds=3,
        limit=300,
    ),
}

ALL = COMPARISON | SHORT | MESSAGES | STORE | PYTHON | STALLS | FLEET
#: The title of the table in bench/README.md. The other tables are in the manual.
WITHOUT_PEER = "results without a peer"
TABLES = {
    "comparison": {name: it for name, it in COMPARISON.items() if it.peers},
    "other results": {name: it for name, it in (SHORT | FLEET).items() if it.peers},
    "results for messages": MESSAGES,
    "results for values": STORE,
    "results for Python": PYTHON,
    "results beside short stalls": STALLS,
    WITHOUT_PEER: {name: it for name, it in (COMPARISON | SHORT | FLEET).items() if not it.peers},
}
