"""Measures Roundelay beside an earlier release and the installed peers, and prints a Markdown table."""

import argparse
import os
import platform
import re
import resource
import signal
import subprocess
import sys
import time
from dataclasses import replace
from pathlib import Path

from . import catalog, plot, rounds, table
from .results import Results
from .trial import Setup
from .workloads import ROOT

GROUPS = {
    "comparison": catalog.COMPARISON,
    "short": catalog.SHORT,
    "messages": catalog.MESSAGES,
    "store": catalog.STORE,
    "clients": catalog.PYTHON,
    "fleet": catalog.FLEET,
}
SELECTIONS = {name: list(group) for name, group in GROUPS.items()} | {it: [it] for it in catalog.ALL}


def main() -> int:
    args = _parse()
    current = Setup(args.program, ROOT / "python/src", args.probes, args.scale)
    versions = {rounds.CURRENT: _version(current)}

    earlier = None
    if args.earlier:
        earlier = replace(current, program=args.earlier[0], client=args.earlier[1], has_rust_client=False)
        versions[rounds.EARLIER] = _version(earlier)

    # A fleet needs many sockets, and SIGTERM has to end its agents, too.
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    signal.signal(signal.SIGTERM, signal.default_int_handler)

    results = Results(args.results, _machine(args.scale), versions[rounds.CURRENT])
    began = time.monotonic()
    measured = {}
    for name in [name for word in args.names for name in SELECTIONS[word]] or catalog.ALL:
        print(f"{time.monotonic() - began:4.0f} s  {name}", file=sys.stderr)
        benchmark = catalog.ALL[name]
        result = rounds.run(benchmark, args.rounds or benchmark.rounds, current, earlier)
        result.versions |= versions

        measured[name] = result
        results.add(name, result)
        if args.write:
            _write(args.write, name, results)

    print(f"Measured on {results.machine}.\n\n{table.detailed(measured, versions)}", end="")
    return int(any(result.failed for result in measured.values()))


def _write(page: Path, name: str, results: Results) -> None:
    """Replaces the table and the plot that show a benchmark."""
    readme = page.parent.parent / "bench/README.md"
    for title, benchmarks in catalog.TABLES.items():
        if name in benchmarks:
            table.write(readme if title == catalog.WITHOUT_PEER else page, title, results)

    if name in catalog.COMPARISON:
        plot.write(page.parent / "images/comparison.svg", results)


def _parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser("python -m bench", description=__doc__)
    add = parser.add_argument
    add("names", nargs="*", help=f"the benchmarks, by default all: {', '.join(SELECTIONS)}")
    add("--program", type=_existing, required=True, help="the program to measure")
    add("--probes", type=_existing, required=True, help="the program of crates/probes")
    add("--earlier", type=_existing, nargs=2, metavar=("PROGRAM", "CLIENT"), help="an earlier release")
    add("--results", type=Path, required=True, help="the file that keeps the results between runs")
    add("--write", type=_existing, metavar="PAGE", help="replace the tables and the plot of this page")
    add("--rounds", type=int, help="the number of rounds, instead of that of each benchmark")
    add("--scale", type=float, default=1, help="multiply the sizes by this, to try the benchmarks out")
    args = parser.parse_args()

    if unknown := [word for word in args.names if word not in SELECTIONS]:
        parser.error(f"there is no benchmark {unknown[0]}; use {', '.join(SELECTIONS)}")
    if args.scale <= 0 or (args.rounds is not None and args.rounds <= 0):
        parser.error("--scale and --rounds must be above 0")
    return args


def _existing(text: str) -> Path:
    if not Path(text).exists():
        raise argparse.ArgumentTypeError(f"{text} does not exist")
    return Path(text).absolute()


def _version(setup: Setup) -> str:
    return subprocess.check_output([setup.program, "--version"], text=True).split()[1]


def _machine(scale: float) -> str:
    info = Path("/proc/cpuinfo").read_text()
    model = re.search(r"model name\s*: (.*)", info)
    cores = f"{len(os.sched_getaffinity(0))} {'virtual cores' if 'hypervisor' in info else 'cores'}"

    machine = f"{cores} ({model[1] if model else platform.machine()})"
    return machine if scale == 1 else f"{machine}, at {scale:g} times the stated sizes"


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
