"""Runs the systems of a benchmark in turn."""

import random
import sys
from dataclasses import dataclass, field
from datetime import date

from .catalog import Benchmark, Measure
from .trial import Draw, Figures, Missing, Setup, Trial, time_limit

#: The names of the two versions of Roundelay among the systems.
CURRENT = "current"
EARLIER = "earlier"


@dataclass
class Result:
    day: str
    #: For each system that has completed all rounds, its figures in each of them.
    rounds: dict[str, list[Figures]] = field(default_factory=dict)
    failed: list[str] = field(default_factory=list)
    #: The versions of the systems that have one.
    versions: dict[str, str] = field(default_factory=dict)

    @property
    def peers(self) -> list[str]:
        return [name for name in [*self.rounds, *self.failed] if name not in (CURRENT, EARLIER)]

    def label(self, peer: str) -> str:
        return f"{peer} {self.versions[peer]}" if peer in self.versions else peer


def run(benchmark: Benchmark, rounds: int, current: Setup, earlier: Setup | None) -> Result:
    """Measures all systems. One that fails or is missing drops out, and the others continue."""
    systems: dict[str, tuple[Setup, Measure]] = {CURRENT: (current, benchmark.measure)}
    if earlier:
        systems[EARLIER] = (earlier, benchmark.measure)
    for name, peer in benchmark.peers.items():
        systems[name] = (current, peer)

    today = date.today()
    result = Result(f"{today.day} {today:%B %Y}", {name: [] for name in systems})
    for number in range(rounds):
        # Each round draws from its own part of the cycle. Few rounds then give a steady median.
        draw = Draw(number, (number + random.random()) / rounds)

        # Every other round is reversed, so that a machine that slows down favours no system.
        for name in list(reversed(result.rounds) if number % 2 else result.rounds):
            try:
                figures, version = _run_once(benchmark, draw, *systems[name])
            except Missing as reason:
                print(f"  without {name}: {reason}", file=sys.stderr)
                del result.rounds[name]
            except Exception as error:
                print(f"  {name} has failed: {type(error).__name__}: {error}", file=sys.stderr)
                del result.rounds[name]
                result.failed.append(name)
            else:
                result.rounds[name].append(figures)
                if version:
                    result.versions[name] = version
    return result


def _run_once(benchmark: Benchmark, draw: Draw, setup: Setup, measure: Measure) -> tuple[Figures, str | None]:
    with Trial(setup, draw) as trial, time_limit(benchmark.limit):
        measured = measure(trial)

    names = [row.figure for row in benchmark.rows]
    figures = {name: measured[name] if isinstance(measured, dict) else measured for name in names}
    return figures, trial.version
