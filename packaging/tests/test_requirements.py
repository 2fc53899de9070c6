"""The versions that the crates require. Users of a registry may get any version that these allow."""

import json
import tomllib
from typing import Any

import pytest

from processes import ROOT, run

#: `test_oldest_tokio_compiles` covers this one.
OLDER_THAN_LOCKED = {"tokio"}


@pytest.fixture(scope="module")
def crates() -> list[dict[str, Any]]:
    return json.loads(run("cargo", "metadata", "--no-deps", "--offline", "--format-version=1"))["packages"]


def test_own_crates_require_the_same_version(crates: list[dict[str, Any]]) -> None:
    published = {crate["name"] for crate in crates if crate["publish"] != []}
    for crate in crates:
        for dependency in crate["dependencies"]:
            if dependency["name"] in published:
                assert dependency["req"] == f"={crate['version']}", dependency["name"]


def test_each_minimum_is_the_locked_version(crates: list[dict[str, Any]]) -> None:
    # Cargo locks only one of all compatible versions, so a minimum in this set is the version that is used.
    packages = tomllib.loads((ROOT / "Cargo.lock").read_text())["package"]
    locked = {(package["name"], "^" + package["version"].partition("+")[0]) for package in packages}
    required = {
        (dependency["name"], dependency["req"])
        for crate in crates
        for dependency in crate["dependencies"]
        if dependency["source"] and dependency["name"] not in OLDER_THAN_LOCKED
    }

    assert required
    assert not required - locked, "CI does not compile these versions; require the ones in Cargo.lock"
