"""Usage: help_examples.py TOPIC EXAMPLE... Runs the examples of one help text in the current directory.

They use fixed ports, addresses and paths, so test_examples.py starts this in new namespaces.
"""

import os
import re
import signal
import socket
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

from terminals import PATIENCE, Terminal, attempts

from transcripts import help_examples, help_text

#: These need another machine, shell or tool.
NOT_RUN = r"^scp |^maelstrom |completions (zsh|fish)"
#: These run until they are stopped, and must begin to listen.
SERVERS = r"roundelay (agent|tokenring|gossip|multicast)\b"
READY = r'listens on|"event":"ready"'
#: These wait for input, or compute for long. They must not fail in their first moments.
LONG = (
    r"--watch|tail -f|deliveries(?! --once)|cron(?! --check) |"
    r"roundelay (subscribe|demo|bench|sim (sweep|gossip|fleet|play|run(?!.*--without)))"
)
MOMENT = 0.3
#: These need a group in another state. A healthy one must refuse them, for this reason.
REFUSED = {
    "forget web3": "web3",
    "force": "web3",
    "init": "already knows a group",
    "join": "keeps its group",
    "leave --cancel": "does not drain",
}

RECORD = """for name in p1 p2 p3; do
  echo hello | roundelay multicast $name --no-generate --record $name.rec &
done; wait; mkdir runs; cp *.rec runs"""
DETACH = "id=$(roundelay lock deploy --ttl 30m --detach)"
#: The state that the examples of a topic take for granted.
BEFORE_TOPIC = {
    "agent": "roundelay key generate",
    "gossip": "roundelay key generate",
    "jobs": "roundelay lock nightly --schedule @daily -- true",
    "get": "roundelay set config/nginx on",
}
#: The same for each example that matches.
BEFORE_EXAMPLE = {
    r"unlock deploy": f'roundelay lock deploy --renew "$id" || {DETACH}',
    r"^roundelay (sim replay|trace export)": f"rm -rf runs *.rec; {RECORD}",
    r"^roundelay agent": "rm -rf .local/state",
    r"my\.txt": "roundelay sim story --help | sed -n '/# The holder dies/,/until/p' > my.txt",
}
#: The answers to the questions of a program without flags.
ANSWERS = {"tokenring": "p1\np2\n", "gossip": "p1\n1\np2\n", "multicast": "p1\nn\n"}
FILES = "crontab nginx.conf new.toml site.tar access.log events.log"
SCRIPTS = "backup.sh db.sh search.sh train.sh deploy.sh apply.sh update-proxy.sh bin/xdg-open bin/uptime"


def prepare_machine() -> None:
    socket.sethostname("p1")
    os.environ["XDG_STATE_HOME"] = str(Path(".local/state").resolve())
    script = """PATH=$PATH:/usr/sbin:/sbin
        ip address add 10.0.0.1/8 dev lo
        mount -t tmpfs none /usr/local/share"""
    subprocess.run(["sh", "-ec", script], check=True)

    for name in FILES.split():
        Path(name).write_text("# text\n")
    for name in SCRIPTS.split():
        install_script(name, "echo done")
    for name in ("bin/jq", "bin/man"):
        install_script(name, "exec cat")


def install_script(name: str, script: str) -> None:
    Path(name).write_text(f"#!/bin/sh\n{script}\n")
    Path(name).chmod(0o755)


def start_agent(terminal: Terminal, command: str) -> None:
    terminal.start(command)
    terminal.expect("…view …")


def check_start(example: str) -> None:
    log = Path("example.log")
    with log.open("w") as file:
        program = subprocess.Popen(
            ["bash", "-c", example],
            stdin=subprocess.PIPE,
            stdout=file,
            stderr=file,
            text=True,
            start_new_session=True,
        )

    if answers := ANSWERS.get(example.removeprefix("roundelay ")):
        print(answers, file=program.stdin, flush=True)
    if re.search(SERVERS, example):
        assert any(re.search(READY, log.read_text()) or program.poll() for _ in attempts()), example
    else:
        with suppress(subprocess.TimeoutExpired):
            program.wait(MOMENT)
    assert not program.poll(), f"{example}\n{log.read_text()}"

    with suppress(ProcessLookupError):
        os.killpg(program.pid, signal.SIGKILL)
    program.wait(PATIENCE)


def check_end(example: str, terminal: Terminal) -> None:
    done = terminal.run(f"set -o pipefail; {example}")
    printed = f"{example}\n{done.stdout[-500:]}{done.stderr}"

    reason = next((it for start, it in REFUSED.items() if example.startswith(f"roundelay {start}")), None)
    if reason:
        assert reason in done.stdout + done.stderr, printed
        assert "Usage:" not in done.stderr, printed
    else:
        # A story or a run without one of its rules ends with the violation that it is meant to show.
        shows_violation = bool(re.search(r"story .*--without|--without wait-for-majority", example))
        assert done.returncode in (0, int(shows_violation)), printed


def main(topic: str, examples: list[str]) -> None:
    prepare_machine()
    terminal, agent = Terminal("user"), Terminal("agent")

    # All clients use the agent that the first help suggests.
    first_agent = next(it for it in help_examples(help_text("roundelay", "")) if "agent" in it.split())
    if not topic or "--agent <" in help_text("roundelay", topic):
        start_agent(agent, first_agent)
        examples = [it for it in examples if it != first_agent]
    terminal.run(BEFORE_TOPIC.get(topic, "true")).check_returncode()

    for number, example in enumerate(examples):
        for pattern, script in BEFORE_EXAMPLE.items():
            if re.search(pattern, example):
                terminal.run(script).check_returncode()
        if topic == "leave":
            start_agent(agent, f"{first_agent} --data-dir data{number}")
        if other := re.search(r"--agent (\S+)", example):
            start_agent(Terminal("other"), f"{first_agent} --listen {other[1]}")

        if re.search(f"{SERVERS}|{LONG}", example):
            check_start(example)
        elif not re.search(NOT_RUN, example):
            check_end(example, terminal)


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2:])
