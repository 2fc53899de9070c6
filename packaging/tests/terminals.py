"""Usage: terminals.py PAGE [--all-lines]. Runs the examples of a page in the current directory.

The examples use fixed ports and leave processes behind, so test_examples.py starts this in new namespaces.
"""

import os
import subprocess
import sys
import time
from collections.abc import Iterator
from itertools import zip_longest
from pathlib import Path

from transcripts import Block, Step, blocks, hidden_lines, is_same_line, is_same_output, lines

#: The agents that the guides take for granted. Each has a terminal of the same name.
AGENTS = {"web1": "127.0.0.1:7464", "web2": "127.0.0.1:7465", "web3": "127.0.0.1:7466"}
#: The scripts that stand for the reader's own work.
SCRIPTS = {
    "backup.sh": "echo saved",
    "healthy.sh": "test ! -e unhealthy",
    "migrate.sh": "echo migrating; exec sleep 600",
    "serve.sh": 'echo "serving with fencing token $ROUNDELAY_FENCE"; exec sleep 600',
    "start-helper.sh": "sleep 600 &",
}
#: Seconds that one step may take.
PATIENCE = 90


def attempts() -> Iterator[None]:
    deadline = time.monotonic() + PATIENCE
    while time.monotonic() < deadline:
        yield
        time.sleep(0.1)


class Terminal:
    """A shell that keeps its variables, its directory and its last exit code between commands."""

    def __init__(self, name: str) -> None:
        self._home = Path(name if name in AGENTS else ".").resolve()
        self._env = os.environ | {"HOME": str(self._home), "XDG_STATE_HOME": "", "STATE_DIRECTORY": ""}
        if name in AGENTS:
            self._env["ROUNDELAY_AGENT"] = AGENTS[name]

        self._state = Path(f"terminal-{name}.sh").resolve()
        self._state.touch()
        self._log = self._state.with_suffix(".log")
        self._seen = 0
        self._shown: list[str] = []
        self._program: subprocess.Popen[str] | None = None

    def run(self, command: str) -> subprocess.CompletedProcess[str]:
        save = f'{{ export -p; echo "cd \'$PWD\'; (exit $code)"; }} >"{self._state}"'
        return subprocess.run(
            self._shell(f"{command}\ncode=$?; {save}; exit $code"),
            cwd=self._home,
            env=self._env,
            input="",
            capture_output=True,
            text=True,
            timeout=PATIENCE,
        )

    def start(self, command: str) -> None:
        self.stop()
        self._seen = 0
        self._shown = []

        with self._log.open("w") as log:
            self._program = subprocess.Popen(
                self._shell(f"exec {command}"),
                cwd=self._home,
                env=self._env,
                stdin=subprocess.PIPE,
                stdout=log,
                stderr=log,
                text=True,
            )

    def type(self, line: str) -> None:
        assert self._program, f"no program reads {line!r}"
        print(line, file=self._program.stdin, flush=True)

    def expect(self, shown: str) -> None:
        """Waits until the program prints this line, after the one that was expected before."""
        self._shown.append(shown)
        for _ in attempts():
            for printed in self.printed()[self._seen :]:
                self._seen += 1
                if is_same_line(shown, printed):
                    return
        sys.exit(f"the page shows:\n{shown}\nbut {self._log.name} has:\n{self._log.read_text()}")

    def printed(self) -> list[str]:
        """The complete lines of the running program."""
        return self._log.read_text(errors="replace").split("\n")[:-1] if self._program else []

    def check_all_lines(self, reports: list[str]) -> None:
        if self._shown and (hidden := hidden_lines(self._shown, self.printed(), reports)):
            sys.exit("\n".join([f"the page lacks these lines of {self._log.name}:", *hidden]))

    def stop(self) -> None:
        if self._program:
            self._program.terminate()
            self._program.wait(PATIENCE)
            self._program = None

    def _shell(self, script: str) -> list[str]:
        return ["bash", "-c", f'set -a; . "{self._state}"\n{script}']


class Terminals(dict[str, Terminal]):
    def __missing__(self, name: str) -> Terminal:
        return self.setdefault(name, Terminal(name))


def install(name: str, text: str) -> None:
    for home in map(Path, (".", *AGENTS)):
        home.mkdir(exist_ok=True)
        (home / name).write_text(text)
        (home / name).chmod(0o755)


def start_group() -> None:
    Path("group.txt").write_text("".join(f"{name} {address}\n" for name, address in AGENTS.items()))
    terminals = {name: Terminal(f"agent-{name}") for name in AGENTS}

    for name, terminal in terminals.items():
        terminal.start(f"roundelay agent --name {name} --join group.txt --data-dir state/{name}")
    for terminal in terminals.values():
        terminal.expect("in the group; view 1: web… web… web…")


def check_command(terminal: Terminal, step: Step, may_fail: bool, repeats: bool, all_lines: bool) -> None:
    for _ in attempts():
        done = terminal.run(step.line)
        is_same = is_same_output(step.shown, done.stdout, done.stderr)
        hides_notes = all_lines and hidden_lines([], lines(done.stderr), step.shown)
        if (may_fail or done.returncode == 0) and is_same and not hides_notes:
            return
        if not repeats:
            break

    shown = "\n".join([f"$ {step.line}", *step.shown])
    sys.exit(f"the page shows:\n{shown}\nbut it exits with {done.returncode}:\n{done.stdout}{done.stderr}")


def expect_anywhere(shown: str, terminals: Terminals) -> None:
    for _ in attempts():
        if any(is_same_line(shown, line) for terminal in terminals.values() for line in terminal.printed()):
            return
    sys.exit(f"the page shows:\n{shown}\nbut no program prints that")


def play(block: Block, terminals: Terminals, all_lines: bool) -> None:
    steps = block.steps()
    for step, following in zip_longest(steps, steps[1:]):
        terminal = terminals[step.terminal]
        if step.prompt == "$" and block.mark not in ("keeps running", "runs in"):
            may_fail = following is not None and following.line == "echo $?"
            check_command(terminal, step, may_fail, repeats=block.mark == "eventually", all_lines=all_lines)
            continue

        if step.prompt == "$":
            terminal.start(step.line)
        elif step.prompt == ">":
            terminal.type(step.line)
        for line in step.shown:
            terminal.expect(line)


def main(page: str, all_lines: bool) -> None:
    for name, script in SCRIPTS.items():
        install(name, f"#!/bin/sh\n{script}\n")
    if "\nweb1$ " in page:
        start_group()

    terminals = Terminals()
    for section in page.split("\n## "):
        reports: list[str] = []
        for block in blocks(section):
            if block.mark == "file":
                install(block.argument, block.text)
            elif block.mark == "at any time":
                reports += lines(block.text)
            elif block.has_steps() and block.mark not in ("not run", "tested by"):
                play(block, terminals, all_lines)

        for report in reports:
            expect_anywhere(report, terminals)
        if all_lines:
            for terminal in terminals.values():
                terminal.check_all_lines(reports)

        for terminal in terminals.values():
            terminal.stop()


if __name__ == "__main__":
    main(Path(sys.argv[1]).read_text(), all_lines="--all-lines" in sys.argv[2:])
