"""Reads the examples of a page, and compares their output with that of a real run.

In a `console` block, `web1$ COMMAND` runs a command in the terminal web1, and `p1> LINE` types a line into
the program in the terminal p1. All other lines are output, and `…` stands for any text. A command has to
succeed, unless the next one is `echo $?`.

A comment in the line before a block changes how it runs:

    <!-- keeps running -->    its programs run until the next `##` heading, and may print further lines
    <!-- runs in: p1 p2 -->   the same for an `sh` block without prompts: one line for each of these terminals
    <!-- output of: web1 -->  it shows later output of such a program
    <!-- at any time -->      such programs print its lines in any order, also about other machines
    <!-- eventually -->       its commands change nothing, and are repeated until their output matches
    <!-- file: NAME -->       it is an executable file on every machine
    <!-- tested by: PATH -->  another test covers it
    <!-- not run: REASON -->

The README is stricter: it shows every line of a command, on stderr too, and of each program whose output it
shows at all. Only notes about a delay may be missing.
"""

import re
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass, field

BLOCK = re.compile(r"^(?:<!-- ([a-z ]+)(?:: ([^\n]+))? -->\n)?```(\w*)[^\n]*\n(.*?)^```$", re.M | re.S)
PROMPT = re.compile(r"(\w*)([$>]) (.*)")

#: The parts of a line that differ from run to run.
VARIABLE = {
    r"\w{3} \d{4}-\d\d-\d\d \d\d:\d\d:\d\d": "DATE",
    r"\b[\d.]+ (µs|ms|s|min|h)\b( \d+ (s|min)\b)?": "TIME",
    r"just now": "TIME ago",
    r"\b[0-9a-f]{16}\b": "ID",
    r'\b(fence|fence_text|fencing token|view|hop|process|time)[": ]+\d+': r"\1 N",
    r"\(\d+ hops?\)": "(ROUTE)",
    r"UTC[+-]\d+": "UTC",
    r'_ms":[\d.]+': '_ms":N',
    r"\s+": " ",
}

#: The notes that only a busy machine prints.
DELAY = re.compile(r"(still )?waiting for ")


@dataclass
class Step:
    """A command or a typed line, with the output that the page shows for it."""

    terminal: str
    prompt: str = ""
    line: str = ""
    shown: list[str] = field(default_factory=list)


@dataclass
class Block:
    mark: str
    argument: str
    language: str
    text: str

    def has_steps(self) -> bool:
        return self.language == "console" or self.mark == "runs in"

    def steps(self) -> list[Step]:
        if self.mark == "runs in":
            commands = zip(self.argument.split(), lines(self.text), strict=True)
            return [Step(terminal, "$", line) for terminal, line in commands]

        steps = [Step(self.argument)] if self.mark == "output of" else []
        for line in lines(self.text):
            if prompt := PROMPT.fullmatch(line):
                steps.append(Step(prompt[1], prompt[2], prompt[3]))
            else:
                steps[-1].shown.append(line)
        return steps


def blocks(text: str) -> list[Block]:
    return [Block(*parts) for parts in BLOCK.findall(text)]


def help_text(program: str, topic: str) -> str:
    return subprocess.check_output([program, *topic.split(), "--help"], text=True)


def help_examples(text: str) -> list[str]:
    """The commands below "Examples:", without the explanations beside and below them."""
    paragraph = re.sub(r"\\\n +", "", text.split("Examples:\n")[1].split("\n\n")[0])
    return [line.split("  ")[0] for line in re.findall(r"^  (\S.*)", paragraph, re.M)]


def lines(text: str) -> list[str]:
    return [line for line in text.splitlines() if line.strip()]


def is_same_line(shown: str, printed: str) -> bool:
    for pattern, replacement in VARIABLE.items():
        shown = re.sub(pattern, replacement, shown)
        printed = re.sub(pattern, replacement, printed)

    pattern = ".*".join(map(re.escape, shown.strip().split("…")))
    return re.fullmatch(pattern, printed.strip()) is not None


def is_same_report(shown: str, printed: str) -> bool:
    """Compares two lines, whichever machines they name."""
    return is_same_line(*(re.sub(r"web\d( web\d)*", "NAMES", line) for line in (shown, printed)))


def hidden_lines(shown: list[str], printed: list[str], reports: Sequence[str] = ()) -> list[str]:
    """The printed lines that a page neither shows in this order, nor among its reports."""
    expected = list(shown)
    hidden = []

    for line in printed:
        if expected and is_same_line(expected[0], line):
            del expected[0]
        elif not DELAY.match(line) and not any(is_same_report(report, line) for report in reports):
            hidden.append(line)
    return hidden


def is_same_output(shown: list[str], stdout: str, stderr: str) -> bool:
    """A page shows all of stdout. On a busy machine, stderr has further lines that explain the delay."""
    results = lines(stdout)
    notes = iter(lines(stderr))

    for line in shown:
        if results and is_same_line(line, results[0]):
            del results[0]
        elif not any(is_same_line(line, note) for note in notes):
            return False
    return not results
