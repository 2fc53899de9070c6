"""Keeps the results of several runs, and writes them as one Markdown table."""

import json
import statistics
from dataclasses import asdict
from pathlib import Path

from .catalog import ALL, Row
from .rounds import CURRENT, EARLIER, Result

BEGIN = "<!-- `make bench` writes this table. -->\n"
END = "<!-- End of the table. -->\n"


class Table:
    def __init__(self, file: Path, machine: str, versions: dict[str, str]) -> None:
        """Continues the table that a file has for this machine and these versions."""
        self._file = file
        self._machine = machine
        self._versions = versions

        self._stored = json.loads(file.read_text()) if file.exists() else {}
        self._results = self._stored.setdefault("; ".join([machine, *versions.values()]), {})

    def add(self, name: str, result: Result) -> None:
        self._results[name] = asdict(result)
        self._file.parent.mkdir(parents=True, exist_ok=True)
        self._file.write_text(json.dumps(self._stored, indent=1))

    def markdown(self) -> str:
        results = {name: Result(**self._results[name]) for name in ALL if name in self._results}
        days = " and ".join(dict.fromkeys(result.day for result in results.values()))

        header = ["name", "what", *self._versions.values(), "rounds"]
        lines = [header, ["---"] * len(header)]
        for name, result in results.items():
            rounds = max(map(len, result.rounds.values()), default=0)
            for index, row in enumerate(ALL[name].rows):
                cells = [_cell(result, row, version) for version in self._versions]
                lines.append(["" if index else f"`{name}`", row.text, *cells, str(rounds)])

        table = "".join(f"| {' | '.join(cells)} |\n" for cells in lines)
        return f"Measured on {days} on {self._machine}.\n\n{table}"

    def write_into(self, page: Path) -> None:
        above, rest = page.read_text().split(BEGIN)
        _, below = rest.split(END)
        page.write_text(f"{above}{BEGIN}\n{self.markdown()}\n{END}{below}")


def _cell(result: Result, row: Row, version: str) -> str:
    series = {name: [it[row.figure] for it in rounds] for name, rounds in result.rounds.items()}
    if version not in series:
        return "failed" if version in result.failed else "not run"

    parts = [_summary(series[version], row.unit)]
    for peer in series:
        if peer not in (CURRENT, EARLIER):
            ratios = [own / other for own, other in zip(series[version], series[peer], strict=True)]
            parts.append(_summary(ratios, f"\N{MULTIPLICATION SIGN} {peer}"))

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
