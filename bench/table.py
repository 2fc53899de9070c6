"""Keeps the results of several runs, and writes them as Markdown tables."""

import json
import statistics
from dataclasses import asdict
from pathlib import Path

from .catalog import ALL, TABLES, Row
from .rounds import CURRENT, EARLIER, Result

BEGIN = "<!-- `make bench` writes the {}. -->\n"
END = "<!-- End of the {}. -->\n"


class Tables:
    def __init__(self, file: Path, machine: str, versions: dict[str, str]) -> None:
        """Continues the tables that a file has for this machine and these versions."""
        self._file = file
        self._machine = machine
        self._versions = versions

        self._stored = json.loads(file.read_text()) if file.exists() else {}
        self._results = self._stored.setdefault("; ".join([machine, *versions.values()]), {})
        self._added: set[str] = set()

    def add(self, name: str, result: Result) -> None:
        self._added.add(name)
        self._results[name] = asdict(result)
        self._file.parent.mkdir(parents=True, exist_ok=True)
        self._file.write_text(json.dumps(self._stored, indent=1))

    def markdown(self) -> str:
        return "\n".join(self._markdown(title) for title in self._changed())

    def write_into(self, page: Path) -> None:
        """Replaces the tables that this run has added to."""
        for title in self._changed():
            begin = BEGIN.format(title)
            end = END.format(title)

            above, rest = page.read_text().split(begin)
            _, below = rest.split(end)
            page.write_text(f"{above}{begin}\n{self._markdown(title)}\n{end}{below}")

    def _changed(self) -> list[str]:
        return [title for title, names in TABLES.items() if self._added.intersection(names)]

    def _markdown(self, title: str) -> str:
        results = {name: Result(**self._results[name]) for name in TABLES[title] if name in self._results}
        days = " and ".join(dict.fromkeys(result.day for result in results.values()))

        header = ["name", "what", *self._versions.values(), "peers", "rounds"]
        lines = [header, ["---"] * len(header)]
        for name, result in results.items():
            rounds = max(map(len, result.rounds.values()), default=0)
            for index, row in enumerate(ALL[name].rows):
                cells = [_cell(result, row, version) for version in self._versions]
                cells.append(_peers_cell(result, row))
                lines.append(["" if index else f"`{name}`", row.text, *cells, str(rounds)])

        table = "".join(f"| {' | '.join(cells)} |\n" for cells in lines)
        return f"Measured on {days} on {self._machine}.\n\n{table}"


def _cell(result: Result, row: Row, version: str) -> str:
    series = {name: [it[row.figure] for it in rounds] for name, rounds in result.rounds.items()}
    if version not in series:
        return "failed" if version in result.failed else "not run"

    parts = [_summary(series[version], row.unit)]
    for peer in series:
        # An idle peer may use no processor time at all during a short trial.
        if peer not in (CURRENT, EARLIER) and all(series[peer]):
            ratios = [own / other for own, other in zip(series[version], series[peer], strict=True)]
            parts.append(_summary(ratios, f"\N{MULTIPLICATION SIGN} {peer}"))
    return "<br>".join(parts)


def _peers_cell(result: Result, row: Row) -> str:
    parts = []
    for peer, rounds in result.rounds.items():
        if peer not in (CURRENT, EARLIER):
            label = f"{peer} {result.versions[peer]}" if peer in result.versions else peer
            parts.append(f"{label}: {_summary([it[row.figure] for it in rounds], row.unit)}")

    parts += [f"{peer} failed" for peer in result.failed if peer not in (CURRENT, EARLIER)]
    return "<br>".join(parts)


def _summary(values: list[float], unit: str) -> str:
    median = f"{_rounded(statistics.median(values))} {unit}"
    if len(values) == 1:
        return median
    return f"{median} ({_rounded(min(values))}\N{EN DASH}{_rounded(max(values))})"


def _rounded(value: float) -> str:
    if value >= 10:
        return f"{float(f'{value:.3g}'):,.0f}"
    return f"{value:.2f}"
