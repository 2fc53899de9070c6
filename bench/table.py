"""Markdown tables: a detailed one for the terminal, and short ones for the manual."""

from pathlib import Path

from .catalog import ALL, TABLES, WITHOUT_PEER, Row
from .results import Results, advantage, figure, rounded, series, verdict
from .rounds import CURRENT, Result

BEGIN = "<!-- `make bench` writes the {}. -->\n"
END = "<!-- End of the {}. -->\n"


def detailed(results: dict[str, Result], versions: dict[str, str]) -> str:
    """Has a column for each version of Roundelay, and the range of the rounds."""
    lines = []
    for name, result in results.items():
        rounds = max(map(len, result.rounds.values()), default=0)
        for index, row in enumerate(ALL[name].rows):
            own = [_with_verdicts(result, row, version) for version in versions]
            peers = "<br>".join(f"{result.label(it)}: {_with_range(result, row, it)}" for it in result.peers)
            lines.append(["" if index else f"`{name}`", row.text, *own, peers, str(rounds)])

    return _markdown(["name", "what", *versions.values(), "peers", "rounds"], lines)


def write(page: Path, title: str, results: Results) -> None:
    """Replaces one table of a page."""
    begin = BEGIN.format(title)
    end = END.format(title)
    above, rest = page.read_text().split(begin)
    _, below = rest.split(end)

    benchmarks = TABLES[title]
    measured = results.of(benchmarks)
    table = _without_peers(measured) if title == WITHOUT_PEER else _with_peers(measured)
    page.write_text(f"{above}{begin}\n{results.caption(benchmarks)}\n\n{table}\n{end}{below}")


def _without_peers(results: dict[str, Result]) -> str:
    lines = [
        ["" if index else f"`{name}`", row.text, figure(result, row, CURRENT)]
        for name, result in results.items()
        for index, row in enumerate(ALL[name].rows)
    ]
    return _markdown(["name", "what", "Roundelay"], lines)


def _with_peers(results: dict[str, Result]) -> str:
    """Has a line for each peer, so that a cell has one figure."""
    lines = []
    for name, result in results.items():
        for row in ALL[name].rows:
            own = [row.text, figure(result, row, CURRENT)]
            peers = [
                [result.label(peer), figure(result, row, peer), verdict(advantage(result, row, peer))]
                for peer in result.peers
            ]
            first, *others = peers or [["", "", ""]]
            lines += [[*own, *first], *(["", "", *other] for other in others)]

    return _markdown(["what", "Roundelay", "peer", "its figure", "Roundelay is"], lines)


def _with_verdicts(result: Result, row: Row, version: str) -> str:
    verdicts = {peer: verdict(advantage(result, row, peer, version)) for peer in result.peers}
    comparisons = [f"{text} vs. {peer}" for peer, text in verdicts.items() if text]
    return "<br>".join([_with_range(result, row, version), *comparisons])


def _with_range(result: Result, row: Row, system: str) -> str:
    values = series(result, row, system)
    if len(values) < 2:
        return figure(result, row, system)
    return f"{figure(result, row, system)} ({rounded(min(values))}\N{EN DASH}{rounded(max(values))})"


def _markdown(header: list[str], lines: list[list[str]]) -> str:
    return "".join(f"| {' | '.join(cells)} |\n" for cells in [header, ["---"] * len(header), *lines])
