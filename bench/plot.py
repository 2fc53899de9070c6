"""Draws the comparison as an SVG file, with one bar for each row and peer."""

import math
import textwrap
from html import escape
from pathlib import Path

from .catalog import COMPARISON, Row
from .results import Results, advantage, figure, verdict
from .rounds import CURRENT, Result

WIDTH = 980
MARGIN = 20
LINE = 19
NOTE_CHARACTERS = 145
#: The right edge of Roundelay's figures, the left edge of the peers, and the right edge of their figures.
OWN_X = 410
PEER_X = 426
PEER_FIGURE_X = 610
#: All bars begin here. The longest one leaves room for its label, on either side.
AXIS_X = 792
BAR_MAX = 92

#: The picture has its own background, because a page can be dark while the system is light.
STYLE = """
svg { font: 12.5px system-ui, sans-serif; fill: #1f2328 }
.page { fill: #fff } .rule { fill: #d1d9e0 } .note { fill: #59636e }
.better { fill: #0969da } .worse { fill: #bc4c00 }
.bold { font-weight: 600 } .end { text-anchor: end }
@media (prefers-color-scheme: dark) {
  svg { fill: #f0f6fc }
  .page { fill: #0d1117 } .rule { fill: #3d444d } .note { fill: #9198a1 }
  .better { fill: #4493f8 } .worse { fill: #f0883e }
}
"""


def write(file: Path, results: Results) -> None:
    measured = results.of(COMPARISON)
    ratios = [
        advantage(result, row, peer) or 1
        for name, result in measured.items()
        for row in COMPARISON[name].rows
        for peer in result.peers
    ]
    plot = Plot(max([2, *ratios, *(1 / ratio for ratio in ratios)]))

    for name, result in measured.items():
        if result.peers:
            plot.section(COMPARISON[name].difference)
            for row in COMPARISON[name].rows:
                plot.row(result, row)
    plot.section(f"{results.caption(COMPARISON)} The scale is logarithmic.")

    file.parent.mkdir(exist_ok=True)
    file.write_text(plot.svg())


class Plot:
    """Grows downwards, line by line."""

    def __init__(self, factor_max: float) -> None:
        self._factor_max = factor_max
        self._elements: list[str] = []
        self._note = ""
        self._y = MARGIN + 10

        self._text(OWN_X, "Roundelay", "bold end")
        self._text(PEER_X, "peer", "bold")
        self._text(AXIS_X - 8, "Roundelay is worse", "bold end worse")
        self._text(AXIS_X + 8, "Roundelay is better", "bold better")
        self._y += LINE

    def section(self, note: str) -> None:
        """Begins a section, unless the current one has the same note."""
        if note == self._note:
            return

        self._note = note
        self._rectangle(MARGIN, -10, WIDTH - 2 * MARGIN, 1, "rule")
        self._y += 7
        for line in textwrap.wrap(note, NOTE_CHARACTERS):
            self._text(MARGIN, line, "note")
            self._y += LINE

    def row(self, result: Result, row: Row) -> None:
        self._text(MARGIN, row.text, "")
        self._text(OWN_X, figure(result, row, CURRENT), "end")

        for peer in result.peers:
            self._text(PEER_X, result.label(peer), "")
            self._text(PEER_FIGURE_X, figure(result, row, peer), "end")
            self._rectangle(AXIS_X - 0.5, -14, 1, LINE, "note")
            if ratio := advantage(result, row, peer):
                self._bar(ratio)
            self._y += LINE

    def svg(self) -> str:
        lines = [
            f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {self._y}">',
            "<title>How many times better or worse Roundelay is than each peer</title>",
            f"<style>{STYLE}</style>",
            f'<rect class="page" width="{WIDTH}" height="{self._y}" rx="12"/>',
            *self._elements,
            "</svg>\n",
        ]
        return "\n".join(lines)

    def _bar(self, ratio: float) -> None:
        length = BAR_MAX * abs(math.log(ratio, self._factor_max))
        if ratio > 1:
            self._rectangle(AXIS_X, -11, length, 13, "better")
            self._text(AXIS_X + length + 5, verdict(ratio), "better")
        else:
            self._rectangle(AXIS_X - length, -11, length, 13, "worse")
            self._text(AXIS_X - length - 5, verdict(ratio), "end worse")

    def _text(self, x: float, text: str, style: str) -> None:
        content = escape(text.replace("`", ""))
        self._elements.append(f'<text class="{style}" x="{x:.1f}" y="{self._y}">{content}</text>')

    def _rectangle(self, x: float, offset: int, width: float, height: int, style: str) -> None:
        place = f'x="{x:.1f}" y="{self._y + offset}" width="{width:.1f}" height="{height}"'
        self._elements.append(f'<rect class="{style}" {place}/>')
