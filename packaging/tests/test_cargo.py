"""The crates, used from outside the workspace. Tests with a git URL see the last commit."""

import re
import shutil
import signal
import socket
import ssl
import tarfile
import tomllib
from contextlib import ExitStack
from pathlib import Path

import pytest

from processes import ROOT, Process, group, reserved, run
from walking import walk

pytestmark = [pytest.mark.slow, pytest.mark.timeout(3600)]

#: All builds share their dependencies here.
TARGET = ROOT / "target/outside"


@pytest.fixture(autouse=True)
def fast_builds(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CARGO_TARGET_DIR", str(TARGET))
    monkeypatch.setenv("CARGO_INCREMENTAL", "0")
    monkeypatch.setenv("CARGO_PROFILE_DEV_DEBUG", "false")


@pytest.fixture(scope="module")
def clone(tmp_path_factory: pytest.TempPathFactory) -> Path:
    run("git", "clone", "--quiet", ROOT, path := tmp_path_factory.mktemp("clone"))
    return path


def new_application(home: Path, clone: Path, *flags: str) -> None:
    """Follows docs/library.md, with the locked versions of the dependencies."""
    run("cargo", "init", "--name=application", "--vcs=none", cwd=home)
    shutil.copy(clone / "Cargo.lock", home)
    run("cargo", "add", "roundelay", "--git", clone.as_uri(), *flags, cwd=home)
    run("cargo", "add", "tokio", "--features", "macros,rt,signal,sync,time", cwd=home)


def build_example(home: Path, name: str) -> Path:
    shutil.copy(ROOT / f"crates/runtime/examples/{name}.rs", home / "src/main.rs")
    run("cargo", "build", cwd=home)
    return TARGET / "debug/application"


def check_join(program: Path) -> None:
    with reserved(2) as (a, b), Process(program, "p1", a) as first, Process(program, "p2", b, a):
        first.wait_for("hello from p2")


def check_leader_election(program: Path) -> None:
    with reserved(2) as (a, b), Process(program, "p1", a) as first:
        first.wait_for("leading")
        with Process(program, "p2", b, a) as second:
            second.wait_for("standing by")
            first.send_signal(signal.SIGINT)
            second.wait_for("leading")


def check_replicated_map(program: Path) -> None:
    with reserved(3) as addresses, ExitStack() as stack:
        peers = [f"p{number}={address}" for number, address in enumerate(addresses)]
        first, _, last = [stack.enter_context(Process(program, f"p{number}", *peers)) for number in range(3)]
        for _ in range(30):
            first.say(f"set town {'x' * 1_000_000}")
        first.say("set town Ulm")
        last.say("show")
        while "Ulm" not in last.wait_for("{"):
            last.say("show")


@pytest.mark.parametrize("source", ["git", "path"])
def test_cargo_installs_the_program(source: str, clone: Path, tmp_path: Path) -> None:
    place = clone.as_uri() if source == "git" else clone / "crates/cli"
    fast = [
        "--debug",
        *(f"--config=profile.dev.package.roundelay-{name}.opt-level=0" for name in ("core", "sim")),
    ]
    run("cargo", "install", "--locked", f"--{source}", place, "--root", tmp_path, *fast, cwd=tmp_path)
    walk(tmp_path / "bin/roundelay")


def test_crates_build_from_their_packages(clone: Path, tmp_path: Path) -> None:
    run("make", "crates", f"DIST={tmp_path}", cwd=clone, MAKEFLAGS="")
    crates = list(tmp_path.glob("*.crate"))
    manifests = [path.read_text() for path in clone.glob("crates/*/Cargo.toml")]
    assert len(crates) == sum("publish = false" not in manifest for manifest in manifests)
    for crate in crates:
        with tarfile.open(crate) as archive:
            for name in ("README.md", "LICENSE-MIT", "LICENSE-APACHE"):
                assert archive.extractfile(f"{crate.stem}/{name}").read() == (clone / name).read_bytes()


def test_oldest_tokio_compiles(tmp_path: Path) -> None:
    run("git", "clone", "--quiet", ROOT, tmp_path)
    tokio = tomllib.loads((tmp_path / "Cargo.toml").read_text())["workspace"]["dependencies"]["tokio"]
    run("cargo", "update", "tokio", "--precise", tokio["version"], cwd=tmp_path)
    # The program depends on every published crate. Its users do not have the flags of .cargo/config.toml.
    run("cargo", "check", "--locked", "--package=roundelay-cli", cwd=tmp_path, RUSTFLAGS="")


def test_programs_of_the_manual_run(clone: Path, tmp_path: Path) -> None:
    new_application(tmp_path, clone)
    check_join(build_example(tmp_path, "join"))
    check_leader_election(build_example(tmp_path, "leader_election"))
    check_replicated_map(build_example(tmp_path, "replicated_map"))


def test_features_are_optional(clone: Path, tmp_path: Path) -> None:
    new_application(tmp_path, clone, "--no-default-features")
    assert not re.search("rustls|redb|serde", run("cargo", "tree", cwd=tmp_path))
    check_join(build_example(tmp_path, "join"))
    for feature in ("tls", "disk", "recording"):
        run("cargo", "build", f"--features=roundelay/{feature}", cwd=tmp_path)


def server_context(certificate: Path) -> ssl.SSLContext:
    """Creates a certificate for localhost, and returns the settings of its server."""
    key = certificate.with_suffix(".key")
    request = (
        "openssl req -x509 -newkey ed25519 -nodes -subj /CN=localhost "
        "-addext subjectAltName=DNS:localhost -addext basicConstraints=CA:FALSE"
    )
    run(*request.split(), "-keyout", key, "-out", certificate)

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    # A client that exits with unread tickets resets its connection.
    context.num_tickets = 0
    return context


def test_client_works_beside_rustls_with_ring(clone: Path, tmp_path: Path) -> None:
    run("cargo", "init", "--name=application", "--vcs=none", cwd=tmp_path)
    shutil.copy(clone / "Cargo.lock", tmp_path)
    shutil.copy(Path(__file__).with_name("beside_ring.rs"), tmp_path / "src/main.rs")
    run("cargo", "add", "--path", clone / "crates/client", cwd=tmp_path)
    run("cargo", "add", "tokio", "--features=macros,rt", cwd=tmp_path)
    run("cargo", "add", "rustls@0.23", "--no-default-features", "--features=ring,std", cwd=tmp_path)

    assert not re.search("aws-lc|redb", run("cargo", "tree", cwd=tmp_path))
    run("cargo", "build", cwd=tmp_path)

    context = server_context(certificate := tmp_path / "server.pem")
    with group(1) as (agent,), socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(60)
        program = ["env", f"ROUNDELAY_AGENT={agent.address}", TARGET / "debug/application"]
        with (
            Process(*program, certificate, f"127.0.0.1:{server.getsockname()[1]}") as application,
            context.wrap_socket(server.accept()[0], server_side=True) as connection,
        ):
            assert connection.recv(100) == b"locked"
            assert application.wait() == 0
