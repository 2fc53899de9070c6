"""Stands for `kubectl` and its cluster in docs/kubernetes.md, with the current directory as its state.

A pod is a network namespace with a host name. Its containers run the commands, the hooks and the readiness
probe of the manifest, and directories stand for its volumes. As in a cluster, each new pod has a new address.
The caller of this program stands for a pod outside the set. A service learns whether a pod is ready only when
a command waits for that. Images, security contexts and the scheduler are left out. This program must run in
namespaces of its own.
"""

import json
import os
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

import yaml

STATE = Path("cluster.json")
HOSTS = Path("hosts")
#: Seconds that one step may take.
PATIENCE = 80


def shell(script: str) -> None:
    subprocess.run(["sh", "-ec", f"PATH=$PATH:/usr/sbin:/sbin; {script}"], check=True)


def wait_until(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE
    while not condition():
        if time.monotonic() > deadline:
            logs = [f"{log}:\n{log.read_text()}" for log in sorted(Path().glob("pod-*.log"))]
            sys.exit("\n".join([f"timed out waiting for {what}", *logs]))
        time.sleep(0.05)


def is_running(pid: int) -> bool:
    with suppress(FileNotFoundError, ProcessLookupError):
        return "\nState:\tZ" not in Path(f"/proc/{pid}/status").read_text()
    return False


class Cluster:
    """Headless services, and one stateful set."""

    def __init__(self) -> None:
        self.state = json.loads(STATE.read_text()) if STATE.exists() else {"created": 0, "pods": {}}
        self.pods = self.state["pods"]

    @property
    def name(self) -> str:
        return self.state["StatefulSet"]["metadata"]["name"]

    @property
    def template(self) -> dict[str, Any]:
        return self.state["StatefulSet"]["spec"]["template"]["spec"]

    def apply(self, file: str) -> None:
        documents = list(yaml.safe_load_all(Path(file).read_text()))
        self.state["services"] = [it for it in documents if it["kind"] == "Service"]
        (self.state["StatefulSet"],) = (it for it in documents if it["kind"] == "StatefulSet")

        HOSTS.touch()
        shell(f"""
            mount --bind {HOSTS} /etc/hosts
            ip link add switch address 02:00:00:00:00:01 type bridge
            ip address add 10.0.0.1/24 dev switch
            ip link set switch up
        """)
        self.scale(self.state["StatefulSet"]["spec"]["replicas"])

    def add_containers(self, file: str) -> None:
        patch = yaml.safe_load(Path(file).read_text())
        self.template["containers"] += patch["spec"]["template"]["spec"]["containers"]
        self.restart()

    def scale(self, replicas: int) -> None:
        wanted = [f"{self.name}-{number}" for number in range(replicas)]
        for pod in [pod for pod in self.pods if pod not in wanted]:
            self.delete(pod)
        self.create([pod for pod in wanted if pod not in self.pods])

    def restart(self) -> None:
        for pod in sorted(self.pods, reverse=True):
            self.delete(pod)
            self.create([pod])
            self.wait_for_readiness(pod, True)

    def create(self, pods: list[str]) -> None:
        for pod in pods:
            self.connect(pod)
        self.update_dns()

        for pod in pods:
            for container in self.template["containers"]:
                # The entry point of the image is the program.
                command = container.get("command", ["roundelay"]) + container.get("args", [])
                process = self.start(pod, self.with_volumes(pod, container, command))
                self.pods[pod]["containers"][container["name"]] = {**container, "pid": process.pid}

    def connect(self, pod: str) -> None:
        self.state["created"] += 1
        number = self.state["created"]
        address = f"10.0.0.{number + 3}"

        script = f"hostname {pod}; echo; exec sleep infinity"
        command = ["unshare", "--net", "--uts", "sh", "-ec", script]
        sandbox = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        assert sandbox.stdout.readline()
        self.pods[pod] = {"pid": sandbox.pid, "address": address, "is_ready": False, "containers": {}}

        inside = f"nsenter --target {sandbox.pid} --net ip"
        shell(f"""
            ip link add port{number} type veth peer name eth0 netns {sandbox.pid}
            ip link set port{number} master switch up
            {inside} address add {address}/24 dev eth0
            {inside} link set eth0 up
            {inside} link set lo up
        """)

    def delete(self, pod: str) -> None:
        containers = self.pods[pod]["containers"].values()
        commands = [it["lifecycle"]["preStop"]["exec"]["command"] for it in containers]
        hooks = [self.start(pod, [Path(program).name, *arguments]) for program, *arguments in commands]

        for container, hook in zip(containers, hooks, strict=True):
            hook.wait(PATIENCE)
            with suppress(ProcessLookupError):
                os.kill(container["pid"], signal.SIGTERM)
        wait_until(f"the end of {pod}", lambda: not any(is_running(it["pid"]) for it in containers))

        os.kill(self.pods.pop(pod)["pid"], signal.SIGKILL)
        self.update_dns()

    def update_dns(self) -> None:
        labels = self.state["StatefulSet"]["spec"]["template"]["metadata"]["labels"]
        records = []

        for service in self.state["services"]:
            spec = service["spec"]
            assert spec["clusterIP"] == "None"
            assert spec["selector"] == labels

            lists_all = spec.get("publishNotReadyAddresses")
            listed = [pod for pod in self.pods.values() if lists_all or pod["is_ready"]]
            records += [f"{pod['address']} {service['metadata']['name']}\n" for pod in listed]

        HOSTS.write_text("".join(records))

    def with_volumes(self, pod: str, container: dict[str, Any], command: list[str]) -> list[str]:
        secrets = {it["name"]: it["secret"]["secretName"] for it in self.template["volumes"]}

        for mount in container.get("volumeMounts", []):
            name = mount["name"]
            volume = Path(f"secret-{secrets[name]}" if name in secrets else f"{name}-{pod}").resolve()
            volume.mkdir(exist_ok=True)
            command = [word.replace(f"={mount['mountPath']}/", f"={volume}/") for word in command]
        return command

    def wait_for_readiness(self, pod: str, is_ready: bool) -> None:
        wait_until(f"the readiness of {pod} to be {is_ready}", lambda: self.probe(pod) == is_ready)
        self.pods[pod]["is_ready"] = is_ready
        self.update_dns()

    def probe(self, pod: str) -> bool:
        agent = self.pods[pod]["containers"]["agent"]
        probe = agent["readinessProbe"]["httpGet"]
        (port,) = (it["containerPort"] for it in agent["ports"] if it["name"] == probe["port"])

        request = rf"printf 'GET {probe['path']} HTTP/1.0\r\n\r\n' >&3"
        script = f"exec 3<>/dev/tcp/{self.pods[pod]['address']}/{port} && {request} && head -1 <&3"
        command = self.inside(pod, ["bash", "-c", script])
        return b" 200 " in subprocess.run(command, capture_output=True).stdout

    def start(self, pod: str, command: list[str]) -> subprocess.Popen[bytes]:
        with Path(f"pod-{pod}.log").open("a") as log:
            return subprocess.Popen(self.inside(pod, command), stdout=log, stderr=log)

    def inside(self, pod: str, command: list[str]) -> list[str]:
        # With this variable, a name in /etc/hosts can have several addresses.
        enter = ["nsenter", f"--target={self.pods[pod]['pid']}", "--net", "--uts"]
        return [*enter, "env", "RESOLV_MULTI=on", *command]


def main(arguments: list[str]) -> None:
    cluster = Cluster()

    match [part for word in arguments for part in word.split("=", 1)]:
        case ["create", "secret", "generic", name, "--from-file", file]:
            Path(f"secret-{name}").mkdir()
            shutil.copy(file, f"secret-{name}")
        case ["apply", "-f", file]:
            cluster.apply(file)
        case ["patch", "statefulset", cluster.name, "--patch-file", file]:
            cluster.add_containers(file)
        case ["scale", "statefulset", cluster.name, "--replicas", replicas]:
            cluster.scale(int(replicas))
        case ["rollout", "restart", "statefulset", cluster.name]:
            cluster.restart()
        case ["rollout", "status", "statefulset", cluster.name]:
            for pod in cluster.pods:
                cluster.wait_for_readiness(pod, True)
        case ["wait", "pod", pod, "--for", "condition=Ready=false"]:
            cluster.wait_for_readiness(pod, False)
        case ["wait", "pod", "--selector", _, "--for", "delete", "--timeout", _]:
            assert not cluster.pods
        case ["set", "image", "statefulset", cluster.name, *images]:
            assert images[::2] == [container["name"] for container in cluster.template["containers"]]
            cluster.restart()
        case ["exec", pod, "-c", container, "--", *_] if container in cluster.pods[pod]["containers"]:
            os.execvp("nsenter", cluster.inside(pod, arguments[arguments.index("--") + 1 :]))
        case _:
            sys.exit(f"unknown command: kubectl {' '.join(arguments)}")

    STATE.write_text(json.dumps(cluster.state))


if __name__ == "__main__":
    main(sys.argv[1:])
