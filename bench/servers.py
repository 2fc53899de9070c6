"""Three servers of Roundelay, etcd or Consul on loopback, with data directories."""

import json
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import closing, suppress
from functools import partial
from http.client import HTTPConnection

from .agents import Group
from .trial import Server, Trial, installed

#: Each server has its own address, so that they cannot compete for a port that is left at its default.
HOSTS = ["127.0.0.1", "127.0.0.2", "127.0.0.3"]


class Service(ABC):
    """Starts the servers, and builds the commands for them."""

    #: The seconds from one renewal of a held lock to the next.
    CYCLE: float

    def __init__(self, trial: Trial) -> None:
        self._trial = trial

    @abstractmethod
    def start(self) -> list[Server]:
        """Returns the servers when they are ready. A leader comes first."""

    @abstractmethod
    def lock(self, server: Server, name: str, *command: object) -> list[object]: ...

    @abstractmethod
    def set(self, server: Server, value: str) -> list[object]: ...

    @abstractmethod
    def get(self, server: Server) -> list[object]: ...


class Roundelay(Service):
    CYCLE = 1.25
    AGENT_FLAGS: tuple[str, ...] = ()

    def start(self) -> list[Server]:
        return list(Group(self._trial, len(HOSTS), *self.AGENT_FLAGS).agents)

    def lock(self, server: Server, name: str, *command: object) -> list[object]:
        return [self._trial.setup.program, "lock", "--agent", server.address, name, "--", *command]

    def set(self, server: Server, value: str) -> list[object]:
        return [self._trial.setup.program, "set", "--agent", server.address, "k", value]

    def get(self, server: Server) -> list[object]:
        return [self._trial.setup.program, "get", "--agent", server.address, "k"]


class FastRoundelay(Roundelay):
    """Has the shortest lease, which makes the time to live 2 s."""

    CYCLE = 0.25
    AGENT_FLAGS = ("--lease", "1s")


class Etcd(Service):
    #: The client renews at its first tick of 0.5 s after a third of the time to live.
    CYCLE = 3.5
    SERVER_FLAGS: tuple[str, ...] = ()
    LOCK_FLAGS: tuple[str, ...] = ()

    def __init__(self, trial: Trial) -> None:
        super().__init__(trial)
        self.client = installed("etcdctl")
        self._program = trial.peer("etcd")

    def start(self) -> list[Server]:
        urls = {host: f"http://{host}:{self._trial.reserve_port(host)}" for host in HOSTS}
        servers = [self._start_server(host, urls) for host in HOSTS]
        return _leader_first(servers, lambda it: "\netcd_server_is_leader 1" in _fetch(it, "/metrics"))

    def lock(self, server: Server, name: str, *command: object) -> list[object]:
        return [self.client, "--endpoints", server.address, "lock", *self.LOCK_FLAGS, name, "--", *command]

    def set(self, server: Server, value: str) -> list[object]:
        return [self.client, "--endpoints", server.address, "put", "k", value]

    def get(self, server: Server) -> list[object]:
        return [self.client, "--endpoints", server.address, "get", "k"]

    def _start_server(self, host: str, urls: dict[str, str]) -> Server:
        address = f"{host}:{self._trial.reserve_port(host)}"
        flags = [
            f"--name={host}",
            f"--data-dir={self._trial.home / host}",
            f"--listen-client-urls=http://{address}",
            f"--advertise-client-urls=http://{address}",
            f"--listen-peer-urls={urls[host]}",
            f"--initial-advertise-peer-urls={urls[host]}",
            "--initial-cluster=" + ",".join(f"{name}={url}" for name, url in urls.items()),
            *self.SERVER_FLAGS,
        ]
        return Server(address, self._trial.start(self._program, *flags))


class FastEtcd(Etcd):
    """Has the shortest time to live, which etcd grants only with a shorter election timeout."""

    CYCLE = 0.5
    SERVER_FLAGS = ("--heartbeat-interval=50", "--election-timeout=500")
    LOCK_FLAGS = ("--ttl", "1")


class Consul(Service):
    CYCLE = 7.5

    def __init__(self, trial: Trial) -> None:
        super().__init__(trial)
        self._program = trial.peer("consul")

    def start(self) -> list[Server]:
        gossip_ports = {host: self._trial.reserve_port(host) for host in HOSTS}
        servers = [self._start_server(host, gossip_ports) for host in HOSTS]

        # A server refuses locks until the leader has registered it as healthy.
        for server in servers:
            server.process.wait_until(partial(self._sees_all_healthy, server))
        return _leader_first(servers, lambda it: '"leader":"true"' in _fetch(it, "/v1/agent/self"))

    def lock(self, server: Server, name: str, *command: object) -> list[object]:
        flags = ["-shell=false", "-child-exit-code"]
        return [self._program, "lock", "-http-addr", server.address, *flags, name, *command]

    def set(self, server: Server, value: str) -> list[object]:
        return [self._program, "kv", "put", "-http-addr", server.address, "k", value]

    def get(self, server: Server) -> list[object]:
        return [self._program, "kv", "get", "-http-addr", server.address, "k"]

    def _start_server(self, host: str, gossip_ports: dict[str, int]) -> Server:
        trial = self._trial
        ports = {name: trial.reserve_port(host) for name in ("http", "server")}
        settings = {
            "server": True,
            "node_name": f"m{HOSTS.index(host)}",
            "data_dir": str(trial.home / host),
            "bind_addr": host,
            "client_addr": host,
            "ports": ports | {"serf_lan": gossip_ports[host], "serf_wan": -1, "dns": -1},
            "bootstrap_expect": len(HOSTS),
            "retry_join": [f"{other}:{port}" for other, port in gossip_ports.items() if other != host],
            "retry_interval": "1s",
            "disable_update_check": True,
        }

        file = trial.write(f"{host}.json", json.dumps(settings))
        return Server(f"{host}:{ports['http']}", trial.start(self._program, "agent", "-config-file", file))

    @staticmethod
    def _sees_all_healthy(server: Server) -> bool:
        return _fetch(server, "/v1/health/state/passing?stale").count('"serfHealth"') == len(HOSTS)


def _leader_first(servers: list[Server], is_leader: Callable[[Server], bool]) -> list[Server]:
    while True:
        for server in servers:
            server.process.check_running()
            if is_leader(server):
                return [server, *(other for other in servers if other is not server)]
        time.sleep(0.02)


def _fetch(server: Server, path: str) -> str:
    """Returns an empty text until the server listens. Unlike `urllib`, this never uses a proxy."""
    with suppress(ConnectionError), closing(HTTPConnection(server.address)) as connection:
        connection.request("GET", path)
        return connection.getresponse().read().decode()
    return ""
