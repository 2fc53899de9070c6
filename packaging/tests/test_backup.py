"""Makes a backup and restores it, with the commands of docs/group.md."""

import os
import shutil
from contextlib import ExitStack
from pathlib import Path

from processes import PROGRAM, ROOT, Process, reserved, run
from transcripts import blocks, lines

NAMES = ["web1", "web2", "web3"]
#: With this lease, even an overloaded machine loses no lock.
SETTINGS = 'join = "machines.txt"\ngroup-key = "group.key"\ndurable = true\nlease = "20s"\n'
FENCE = "roundelay lock ledger --timeout 5m -- printenv ROUNDELAY_FENCE"


class Host:
    """A machine with the service. A directory stands for its root."""

    def __init__(self, stack: ExitStack, root: Path, address: str) -> None:
        self.root = root
        self._stack = stack
        self._env = {"ROUNDELAY_AGENT": address, "PATH": f"{PROGRAM.parent}:{os.defpath}"}

    def start(self) -> None:
        flags = [f"--config={self.root}/etc/roundelay/roundelay.toml", f"--name={self.root.name}"]
        agent = Process(PROGRAM, "agent", *flags, f"--data-dir={self.root}/var/lib/roundelay")
        self.agent = self._stack.enter_context(agent)
        self.agent.wait_for("listens on")

    def run(self, line: str) -> str:
        return run("sh", "-c", line, cwd=self.root.parent, **self._env)

    def type(self, line: str) -> None:
        """Runs a line of the page."""
        if line == "sudo systemctl start roundelay":
            self.start()
        elif line == "sudo systemctl stop roundelay":
            self.agent.terminate()
            self.agent.wait()
        else:
            self.run(line.removeprefix("sudo ").replace("-C /", f"-C {self.root}"))

    def lose_data(self) -> None:
        self.agent.kill()
        self.agent.wait()
        shutil.rmtree(self.root / "var")


def start_hosts(stack: ExitStack, home: Path) -> list[Host]:
    addresses = dict(zip(NAMES, stack.enter_context(reserved(len(NAMES))), strict=True))
    settings = home / "settings"
    settings.mkdir()
    (settings / "roundelay.toml").write_text(SETTINGS)
    (settings / "machines.txt").write_text("".join(f"{name} {it}\n" for name, it in addresses.items()))
    run(PROGRAM, "key", "generate", cwd=settings)

    hosts = [Host(stack, home / name, address) for name, address in addresses.items()]
    for host in hosts:
        shutil.copytree(settings, host.root / "etc/roundelay")
        host.start()
    for host in hosts:
        host.agent.wait_for("in the group")
    return hosts


def test_backup_restores_the_group_above_its_earlier_numbers(tmp_path: Path) -> None:
    page = blocks((ROOT / "docs/group.md").read_text())
    backup, restore = (lines(it.text) for it in page if it.argument == "packaging/tests/test_backup.py")

    with ExitStack() as stack:
        web1, web2, web3 = start_hosts(stack, tmp_path)
        web1.run("roundelay set motd saved && roundelay send saved")
        web1.run("roundelay lock nightly --every 24h -- true && roundelay jobs nightly --pause")
        web1.run("roundelay lock deploy --ttl 1h --detach")
        for line in backup:
            web1.type(line)
        assert (tmp_path / "roundelay.tar.gz").stat().st_mode & 0o077 == 0

        web2.run("roundelay set motd later")
        fence = int(web2.run(FENCE))
        position = int(web2.run("roundelay send later"))
        for host in (web1, web2, web3):
            host.lose_data()
        shutil.rmtree(web1.root / "etc")

        for line in restore:
            web1.type(line)
        for host in (web2, web3):
            host.start()
        web3.agent.wait_for("in the group")

        assert int(web3.run(FENCE)) > fence
        assert int(web3.run("roundelay send again")) > position
        assert web3.run("roundelay lock ledger -- roundelay get motd") == "saved"
        assert web1.run("roundelay deliveries --from 1 --count 1 --raw") == "saved"
        assert "paused" in web1.run("roundelay jobs nightly")
        assert "detached" in web1.run("roundelay locks deploy")
