"""The total order of corosync. Its daemons run on the loopback device of a private network namespace."""

import os
from pathlib import Path

from .trial import Missing, Process, Trial, verify

CONFIG = """
totem {{
  version: 2
  cluster_name: bench
  transport: udpu
}}
system {{
  sched_rr: no
  move_to_root_cgroup: no
  state_dir: /run
}}
logging {{
  to_syslog: no
  to_stderr: yes
}}
nodelist {{
{nodes}}}
"""
NODE = """  node {{
    name: m{id}
    nodeid: {id}
    ring0_addr: 10.77.0.{id}
  }}
"""

#: Each daemon needs its own host name, files and socket. The file in /etc turns that socket into a file.
DAEMON = """
ip address add "10.77.0.$1/32" dev lo
hostname "m$1"
mount -t tmpfs none /dev/shm
mount -t tmpfs none /run
cp "$2/corosync.conf" "$2/client" /run
mount -t tmpfs none /tmp
mkdir -p /run/etc/libqb
touch /run/etc/libqb/force-filesystem-sockets
mount -t overlay none -o lowerdir=/run/etc:/etc /etc
echo ready
exec corosync -f -c /run/corosync.conf
"""


def order(trial: Trial, nodes: int, count: int, window: int) -> float:
    """Returns the messages per second at the slowest member."""
    trial.peer("corosync", "-v")
    if os.geteuid() != 0 or not Path("/usr/include/corosync/cpg.h").exists():
        raise Missing("it needs root, and the headers of libcpg")

    trial.run("cc", "-O2", "-o", trial.home / "client", Path(__file__).with_name("cpg.c"), "-lcpg")
    command = ["/run/client", nodes, trial.count(count), window]

    daemons = _start_daemons(trial, nodes)
    clients = [trial.start("nsenter", "--target", it.pid, "--net", "--mount", *command) for it in daemons]
    for each in clients:
        each.finish()

    rates, hashes = zip(*(each.output().split() for each in clients), strict=True)
    verify(len(set(hashes)) == 1, "the members disagree on the order")
    return min(map(float, rates))


def _start_daemons(trial: Trial, nodes: int) -> list[Process]:
    ids = range(1, nodes + 1)
    trial.write("corosync.conf", CONFIG.format(nodes="".join(NODE.format(id=id) for id in ids)))

    network = trial.start("unshare", "--net", "sh", "-ec", "ip link set lo up; echo ready; exec sleep 600")
    network.wait_until(network.output)

    isolated = ["nsenter", "--target", network.pid, "--net", "unshare", "--mount", "--uts"]
    daemons = [trial.start(*isolated, "sh", "-ec", DAEMON, "sh", id, trial.home) for id in ids]
    for daemon in daemons:
        daemon.wait_until(daemon.output)
    return daemons
