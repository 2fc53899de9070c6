"""publish-crates.sh with the real Cargo, a small workspace, and a registry on loopback."""

import hashlib
import json
import os
import subprocess
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from itertools import pairwise
from pathlib import Path

import pytest

from processes import ROOT, run

CRATES = ["first", "second", "third"]


class Registry(HTTPServer):
    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.address = f"http://127.0.0.1:{self.server_port}"
        self.index: dict[str, object] = {}
        #: The statuses for the next uploads.
        self.statuses: list[int] = []


class Handler(BaseHTTPRequestHandler):
    server: Registry

    def answer(self, status: int, body: object) -> None:
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def do_GET(self) -> None:
        files = self.server.index | {"config.json": {"dl": self.server.address, "api": self.server.address}}
        found = files.get(Path(self.path).name)
        self.answer(200 if found else 404, found)

    def do_PUT(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if (status := self.server.statuses.pop(0)) != 200:
            self.answer(status, {"errors": [{"detail": "refused"}]})
            return

        # The description and the archive each follow their length.
        end = 4 + int.from_bytes(body[:4], "little")
        crate = json.loads(body[4:end])
        crate["deps"] = [dependency | {"req": dependency["version_req"]} for dependency in crate["deps"]]
        self.server.index[crate["name"]] = crate | {"cksum": hashlib.sha256(body[end + 4 :]).hexdigest()}
        self.answer(200, {})


@pytest.fixture
def registry() -> Iterator[Registry]:
    with Registry() as server:
        threading.Thread(target=server.serve_forever).start()
        yield server
        server.shutdown()


@pytest.fixture
def workspace(tmp_path: Path) -> Path:
    (tmp_path / "Cargo.toml").write_text('[workspace]\nresolver = "3"\n')
    for name in [*CRATES, "private"]:
        run("cargo", "new", "--lib", "--vcs=none", "--registry=local", name, cwd=tmp_path)
    for earlier, later in pairwise(CRATES):
        with (tmp_path / later / "Cargo.toml").open("a") as manifest:
            manifest.write(f'{earlier} = {{ path = "../{earlier}", version = "0.1", registry = "local" }}\n')

    private = tmp_path / "private/Cargo.toml"
    private.write_text(private.read_text().replace('["local"]', "false"))

    (tmp_path / "sleep").write_text('#!/bin/sh\necho "$1" >>slept\n')
    (tmp_path / "sleep").chmod(0o755)
    return tmp_path


def publish(workspace: Path, registry: Registry) -> int:
    env = os.environ | {
        "CARGO_HOME": str(workspace / "home"),
        "CARGO_TARGET_DIR": str(workspace / "target"),
        "CARGO_REGISTRIES_LOCAL_INDEX": f"sparse+{registry.address}/",
        "CARGO_REGISTRIES_LOCAL_TOKEN": "test",
        "PATH": f"{workspace}:{os.environ['PATH']}",
        "no_proxy": "127.0.0.1",
    }
    run("cargo", "generate-lockfile", "--offline", cwd=workspace, **env)
    command = [ROOT / "packaging/publish-crates.sh", "--registry=local"]
    return subprocess.run(command, cwd=workspace, env=env, timeout=120).returncode


def test_waits_at_the_rate_limit(workspace: Path, registry: Registry) -> None:
    registry.statuses = [200, 429, 200, 429, 200]

    assert publish(workspace, registry) == 0
    assert sorted(registry.index) == CRATES
    assert (workspace / "slept").read_text() == "600\n600\n"


def test_stops_at_other_errors_and_can_run_again(workspace: Path, registry: Registry) -> None:
    registry.statuses = [200, 403, 200, 200]
    assert publish(workspace, registry) == 1
    assert len(registry.index) == 1

    for _ in range(2):
        assert publish(workspace, registry) == 0
        assert sorted(registry.index) == CRATES
