"""release.py, on a copy of the sources."""

import json
import re
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

from processes import ROOT, run

REPOSITORY = "https://forge.invalid/owner/project"
VERSION = re.findall(r'^version = "(.*)"', (ROOT / "Cargo.toml").read_text(), flags=re.MULTILINE)[0]
TAG = f"v{VERSION}"
FILES = f"{REPOSITORY}/blob/{TAG}"


@pytest.fixture
def sources(tmp_path: Path) -> Path:
    unused = shutil.ignore_patterns(".*", "target", "node_modules", "__pycache__", "released")
    copy = shutil.copytree(ROOT, tmp_path / "sources", symlinks=True, ignore=unused)

    # A version that has just begun has no notes yet.
    changelog = copy / "CHANGELOG.md"
    changelog.write_text(changelog.read_text().replace(": not released yet", "\n\nA note."))
    return copy


def prepare(sources: Path) -> str:
    return run(sys.executable, "packaging/release.py", REPOSITORY, TAG, cwd=sources)


def refusal(sources: Path, tag: str) -> str:
    command = [sys.executable, "packaging/release.py", REPOSITORY, tag]
    done = subprocess.run(command, cwd=sources, capture_output=True, text=True)

    assert (done.returncode, done.stdout) == (1, "")
    assert REPOSITORY not in (sources / "README.md").read_text()
    return done.stderr


def test_tag_must_name_the_version(sources: Path) -> None:
    for tag in ["v0.1.0", f"{TAG}0", f"{TAG}-rc.1", VERSION]:
        assert f"the tag is {tag}, but Cargo.toml has version {VERSION}" in refusal(sources, tag)


def test_release_needs_notes(sources: Path) -> None:
    for changelog in [f"## {VERSION}0\nother\n", f"## {VERSION}\n\n## 0.1.0\nolder\n"]:
        (sources / "CHANGELOG.md").write_text(changelog)
        assert f"no notes for {VERSION}" in refusal(sources, TAG)


def test_notes_must_not_deny_the_release(sources: Path) -> None:
    (sources / "CHANGELOG.md").write_text(f"## {VERSION}: not released yet\nnotes\n")
    assert "correct it, and tag that commit" in refusal(sources, TAG)


def test_notes_are_those_of_one_release(sources: Path) -> None:
    for suffix in ["", ": a title", " (2027-01-01)"]:
        section = f"## {VERSION}{suffix}\n\n### New\n\n[locks](docs/locks.md)\n"
        (sources / "CHANGELOG.md").write_text(f"## {VERSION}-rc.1\nother\n{section}\n## 0.1.0\nolder\n")
        assert prepare(sources) == f"### New\n\n[locks]({FILES}/docs/locks.md)\n"


def test_only_relative_links_change(sources: Path) -> None:
    page = sources / "python/README.md"
    kept = "[other](https://other.invalid/a) `calls[0](x)`\n```\ncalls[0](x)\n```\n"
    page.write_text(kept + '[`a`](../docs/a.md#b) [c](#c) <img src="d.webp">')
    prepare(sources)

    assert page.read_text() == kept + (
        f"[`a`]({FILES}/docs/a.md#b) [c]({FILES}/python/README.md#c) "
        f'<img src="{REPOSITORY}/raw/{TAG}/python/d.webp">'
    )


def test_packages_name_the_repository(sources: Path) -> None:
    assert prepare(sources) == prepare(sources)

    metadata = json.loads(run("cargo", "metadata", "--no-deps", "--format-version=1", cwd=sources))
    assert {crate["repository"] for crate in metadata["packages"]} == {REPOSITORY}

    files = {"WHEEL_PROGRAM": "/bin/sh", "WHEEL_LIBRARY": "/bin/sh"}
    run(sys.executable, "-m", "hatchling", "build", "--target=wheel", cwd=sources, **files)
    with zipfile.ZipFile(next(sources.glob("dist/*.whl"))) as wheel:
        description = wheel.read(next(name for name in wheel.namelist() if "METADATA" in name)).decode()
    assert f"Project-URL: Repository, {REPOSITORY}\n" in description

    for text in [description, (sources / "README.md").read_text()]:
        paths = re.findall(rf'/{TAG}/([^\s#)"]+)', text)
        assert paths
        assert [path for path in paths if not (ROOT / path).exists()] == []
