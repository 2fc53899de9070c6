"""publish-release.sh, with a `gh` that keeps its release in a file."""

import os
import subprocess
from pathlib import Path

import pytest

from processes import ROOT, run

GH = """#!/bin/sh
set -e
case $2 in
view) cat release ;;
create) echo "true $(cat)" >release; shift 8; cat "$@" >uploaded; sed -i 1s/true/false/ release ;;
esac
"""


def commit(home: Path) -> None:
    author = ["-c", "user.name=owner", "-c", "user.email=owner@forge.invalid"]
    run("git", *author, "commit", "--allow-empty", "--no-gpg-sign", "--message=change", cwd=home)


@pytest.fixture
def home(tmp_path: Path) -> Path:
    run("git", "init", cwd=tmp_path)
    commit(tmp_path)

    for name, text in {"gh": GH, "notes": "news", "first": "first", "second": "second"}.items():
        (tmp_path / name).write_text(text)
    (tmp_path / "gh").chmod(0o755)
    return tmp_path


def publish(home: Path, file: str) -> int:
    command = [ROOT / "packaging/publish-release.sh", "v1", "notes", file]
    return subprocess.run(command, cwd=home, env={"PATH": f"{home}:{os.environ['PATH']}"}).returncode


def test_second_run_keeps_the_release(home: Path) -> None:
    assert publish(home, "first") == publish(home, "second") == 0
    assert (home / "release").read_text().startswith("false news\n")
    assert (home / "uploaded").read_text() == "first"


def test_interrupted_upload_is_repeated(home: Path) -> None:
    assert publish(home, "missing") == 1
    assert publish(home, "second") == 0
    assert (home / "uploaded").read_text() == "second"


def test_moved_tag_is_refused(home: Path) -> None:
    assert publish(home, "first") == 0
    commit(home)

    assert publish(home, "second") == 1
    assert (home / "uploaded").read_text() == "first"
