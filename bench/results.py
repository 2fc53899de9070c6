"""Keeps the results of several runs, and compares their figures."""

import json
from dataclasses import asdict
from pathlib import Path

from .catalog import Benchmark, Row
from .rounds import CURRENT, Result


class Results:
    """The latest result of each benchmark, for one machine and one version."""

    def __init__(self, file: Path, machine: str, version: str) -> None:
        self.machine = machine
        self._file = file
        self._stored = json.loads(file.read_text()) if file.exists() else {}
        self._results = self._stored.setdefault(f"{machine}; {version}", {})

    def add(self, name: str, result: Result) -> None:
        self._results[name] = asdict(result)
        self._file.parent.mkdir(parents=True, exist_ok=True)
        self._file.write_text(json.dumps(self._stored, indent=1))

    def of(self, benchmarks: dict[str, Benchmark]) -> dict[str, Result]:
        return {name: Result(**self._results[name]) for name in benchmarks if name in self._results}

    def caption(self, benchmarks: dict[str, Benchmark]) -> str:
        results = self.of(benchmarks).values()
        versions = " and ".join(sorted({result.versions[CURRENT] for result in results}))
        days = " and ".join(dict.fromkeys(result.day for result in results))
        return f"Roundelay {versions}, measured on {days} on {self.machine}."


def series(result: Result, row: Row, system: str) -> list[float]:
    return [figures[row.figure] for figures in result.rounds.get(system, [])]


def figure(result: Result, row: Row, system: str) -> str:
    if values := series(result, row, system):
        return f"{rounded(row.summary(values))} {row.unit}"
    return "failed" if system in result.failed else "not run"


def advantage(result: Result, row: Row, peer: str, own: str = CURRENT) -> float | None:
    """Returns how many times better Roundelay is than a peer. Below 1, it is worse."""
    both = [series(result, row, own), series(result, row, peer)]
    if not all(values and row.summary(values) > 0 for values in both):
        return None

    ours, theirs = map(row.summary, both)
    return ours / theirs if row.unit == "/s" else theirs / ours


def verdict(ratio: float | None) -> str:
    """States a win and a loss in the same way, as a factor above 1."""
    if ratio is None:
        return ""

    factor = max(ratio, 1 / ratio)
    if factor < 1.05:
        return "equal"
    return (
        f"{factor:.{1 if factor < 9.95 else 0}f} \N{MULTIPLICATION SIGN} {'better' if ratio > 1 else 'worse'}"
    )


def rounded(value: float) -> str:
    if value >= 100:
        return f"{float(f'{value:.3g}'):,.0f}"
    return f"{value:.{1 if value >= 1 else 2}f}".removesuffix(".00").removesuffix(".0")
