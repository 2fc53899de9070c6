"""The packages that contain the program, each installed in an empty directory."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from processes import LIBRARY, PROGRAM, ROOT, group, require, run
from walking import WALK, walk


def build(target: str, dist: Path, *more: str) -> None:
    require("strip", "readelf")
    run("make", target, f"PROGRAM={PROGRAM}", f"DIST={dist}", f"PYTHON={sys.executable}", *more, MAKEFLAGS="")


def skip_unless_works(*command: str) -> None:
    if subprocess.run(["env", *command], capture_output=True).returncode != 0:
        pytest.skip(f"`{' '.join(command)}` does not work here")


@pytest.fixture(scope="module")
def wheel(tmp_path_factory: pytest.TempPathFactory) -> Path:
    build("wheel", dist := tmp_path_factory.mktemp("dist"), f"LIBRARY={LIBRARY}")
    return next(each for each in dist.glob("*manylinux*.whl") if "client" not in each.name)


@pytest.fixture(scope="module")
def deb(tmp_path_factory: pytest.TempPathFactory) -> Path:
    require("dpkg-deb")
    build("deb", dist := tmp_path_factory.mktemp("dist"))
    return next(dist.glob("*.deb"))


def test_licenses_are_those_of_the_linked_crates(tmp_path: Path) -> None:
    build("program", tmp_path)
    summary, *sections = (tmp_path / "LICENSES.txt").read_text().split("\n\n" + "=" * 80 + "\n")
    listed = {line.split()[0] for line in summary.splitlines() if ": " in line}

    assert {"roundelay-cli", "aws-lc-sys", "subtle"} <= listed
    assert not {"stateright", "serde_derive", "cc", "windows-sys"} & listed
    assert any(text.startswith("subtle:") and "Redistributions in binary form" in text for text in sections)
    assert any(text.startswith("regex-syntax:") and "Unicode, Inc." in text for text in sections)


def test_wheel_has_program_and_client(wheel: Path, tmp_path: Path) -> None:
    run(sys.executable, "-m", "pip", "install", "--no-index", "--no-deps", "--target", tmp_path, wheel)
    run(sys.executable, "-c", "from roundelay import lock", cwd=tmp_path)
    assert (tmp_path / "roundelay/py.typed").exists()
    assert len(list(tmp_path.glob("*.dist-info/licenses/LICENSE-*"))) == 2
    assert "rustls" in next(tmp_path.glob("*.dist-info/extra_metadata/LICENSES.txt")).read_text()
    walk(tmp_path / "bin/roundelay")


def test_wheel_of_the_client_needs_nothing_else(wheel: Path, tmp_path: Path) -> None:
    run(sys.executable, "-m", "venv", "--without-pip", tmp_path)
    python = tmp_path / "bin/python"
    (client,) = wheel.parent.glob("*-0client-*.whl")
    run(sys.executable, "-m", "pip", "--python", python, "install", "--no-index", client)

    assert not (tmp_path / "bin/roundelay").exists()
    assert "pyo3" in next(tmp_path.glob("lib/*/*/*.dist-info/extra_metadata/LICENSES.txt")).read_text()
    with group(1) as (agent,):
        sample = ROOT / "docs/clients/backup.py"
        assert "saved" in run(python, sample, "1", cwd=tmp_path, ROUNDELAY_AGENT=agent.address)


@pytest.mark.slow
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("project", ["", "#subdirectory=python"], ids=["program", "client"])
def test_package_installs_from_git(project: str, tmp_path: Path) -> None:
    run(sys.executable, "-m", "venv", tmp_path)
    run(tmp_path / "bin/pip", "install", f"git+{ROOT.as_uri()}{project}", cwd=tmp_path)

    run(tmp_path / "bin/python", "-c", "from roundelay import lock", cwd=tmp_path)
    assert (tmp_path / "bin/roundelay").exists() == (project == "")


@pytest.mark.parametrize("project", [".", "python"])
def test_wheel_builds_from_its_source_archive(project: str, tmp_path: Path) -> None:
    arguments = ["-m", "build", "--no-isolation", "--outdir", str(tmp_path), project]
    program, library = tmp_path / "roundelay", tmp_path / "library.so"
    run("strip", "-o", program, PROGRAM)
    run("strip", "-o", library, LIBRARY)
    run(sys.executable, *arguments, WHEEL_PROGRAM=str(program), WHEEL_LIBRARY=str(library))

    # Cargo can build the library from the archive.
    run("tar", "-xzf", next(tmp_path.glob("*.tar.gz")), cwd=tmp_path)
    (lock,) = tmp_path.glob("roundelay-*/**/Cargo.lock")
    assert "pyo3" in run("cargo", "tree", "--locked", "--offline", "-p", "roundelay-python", cwd=lock.parent)

    target, wheel = tmp_path / "installed", next(tmp_path.glob("*.whl"))
    run(sys.executable, "-m", "pip", "install", "--no-index", "--no-deps", "--target", target, wheel)
    run(sys.executable, "-c", "from roundelay import lock", cwd=target)
    assert (target / "bin/roundelay").exists() == (project == ".")


def test_missing_rust_is_named(tmp_path: Path) -> None:
    command = [sys.executable, "-m", "hatchling", "build", "--target", "wheel", "--directory", str(tmp_path)]
    done = subprocess.run(command, cwd=ROOT, env={"PATH": str(tmp_path)}, capture_output=True, text=True)

    assert done.returncode == 1
    assert done.stderr.splitlines()[-1].startswith("error: building roundelay needs Rust 1.100 or later")


def test_deb_has_its_files(deb: Path, tmp_path: Path) -> None:
    run("dpkg-deb", "--extract", deb, tmp_path)
    for path in [
        "etc/roundelay/roundelay.toml",
        "lib/systemd/system/roundelay.service",
        "lib/systemd/system/roundelay-cron.service",
        "usr/share/bash-completion/completions/roundelay",
        "usr/share/doc/roundelay/LICENSES.txt",
        "usr/share/doc/roundelay/copyright",
        "usr/share/man/man1/roundelay-agent.1.gz",
        "usr/share/roundelay/standby.service",
    ]:
        assert (tmp_path / path).stat().st_size > 0
    version = run("dpkg-deb", "--field", deb, "Version").strip().replace("~", "-")
    assert version in run(tmp_path / "usr/bin/roundelay", "--version").split()


def test_deb_has_no_lintian_error(deb: Path) -> None:
    require("lintian")
    run("lintian", "--fail-on", "error", deb)


@pytest.mark.slow
def test_deb_installs_upgrades_and_purges(deb: Path, tmp_path: Path) -> None:
    require("ip", "systemctl")
    skip_unless_works("unshare", "--mount", "--net", "true")
    assert run(WALK.with_name("install-deb.sh"), deb, cwd=tmp_path).count("saved\n") == 3


@pytest.mark.slow
def test_image_runs_the_walk(tmp_path: Path) -> None:
    engine, image = os.environ.get("ENGINE", "podman"), f"roundelay-test-{os.getpid()}"
    skip_unless_works(engine, "info")
    build("image", tmp_path, f"IMAGE={image}")
    try:
        shell = [engine, "run", "--rm", "--network=none", "--entrypoint=sh", image]
        addresses = [f"127.0.0.1:{port}" for port in (7001, 7002, 7003)]
        assert run(*shell, "-c", WALK.read_text(), "walk", *addresses).count("saved\n") == 3
        assert "rustls" in run(*shell, "-c", "cat /usr/share/doc/roundelay/LICENSES.txt")
    finally:
        run(engine, "rmi", image)
