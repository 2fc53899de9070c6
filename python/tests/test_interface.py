"""The clients for Python and Rust offer the same calls, and the stub describes the native library."""

import inspect
import re
import sys
from pathlib import Path

import pytest

import roundelay
from processes import ROOT, run
from roundelay import aio

CLIENT = ROOT / "crates/client/src"
#: The source of the public interface, without the items that only this package uses.
RUST = re.sub(
    r"^( *)#\[doc\(hidden\)\]$.*?^\1\}$",
    "",
    "".join(file.read_text() for file in (CLIENT / "client.rs", *CLIENT.glob("client/**/*.rs"))),
    flags=re.M | re.S,
)


def calls_of(module: object) -> dict[str, list[str]]:
    names = [name for name in (*module.__all__, "set") if inspect.isfunction(getattr(module, name))]
    return {name: list(inspect.signature(getattr(module, name)).parameters) for name in names}


def rust_block(heading: str) -> str:
    return re.search(rf"^{heading} \{{$.*?^\}}$", RUST, re.M | re.S)[0]


def rust_methods(name: str) -> dict[str, str]:
    """Returns the public methods of a type, with their signatures."""
    return dict(re.findall(r"^    pub (?:async )?fn (\w+)([^{]*)", rust_block(f"impl {name}"), re.M))


def rust_options(call: str) -> set[str]:
    """Returns the arguments of a call, and the methods of its builder."""
    signature = rust_methods("Client")[call]
    builder = re.search(r"-> (\w+Builder)", signature)
    return {*re.findall(r"(\w+): ", signature), *(rust_methods(builder[1]) if builder else ())}


def public_fields(result: type) -> set[str]:
    return {name for name in inspect.get_annotations(result) if not name.startswith("_")}


def test_both_have_the_same_calls() -> None:
    # In Python, these are the options `agent`, `timeout`, `local`, `every` and `schedule`.
    options = {"connect", "connect_to", "with_timeout", "local", "job"}
    assert set(rust_methods("Client")) - options == set(calls_of(roundelay))


@pytest.mark.parametrize("call", calls_of(roundelay))
def test_both_have_the_same_options(call: str) -> None:
    rust = rust_options(call) | {"agent", "timeout"}
    if call == "lock":
        # Rust has `JobBuilder::name`, the variants of `Schedule`, and `Guard::lost`.
        rust |= rust_options("job") - {"lock"} | {"job", "every", "now", "on_lost"}
    if call == "publish":
        # This is another way to call `set`.
        rust.add("retain")
    if call in ("get", "values", "set", "remove", "publish"):
        # Rust has `Client::local`.
        rust.add("local")
    if call == "remove":
        # Rust has one builder for all changes, but an absent value cannot be removed.
        rust.remove("if_absent")

    assert rust == set(calls_of(roundelay)[call])


@pytest.mark.parametrize("result", ["Hold", "Holder", "Member", "Job", "Run"])
def test_both_have_the_same_results(result: str) -> None:
    rust = set(re.findall(r"^    pub (\w+):", rust_block(f"pub struct {result}"), re.M))

    # Rust fails instead of returning jobs that may be old.
    assert rust == public_fields(getattr(roundelay, result)) - {"may_be_old"}


def test_both_describe_a_grant_alike() -> None:
    rust = set(rust_methods("Guard")) - {"begin_stop", "check", "lost", "release", "finish"}
    assert rust == public_fields(roundelay.Lock) - {"name"}


def test_asyncio_has_the_same_calls_and_options() -> None:
    assert calls_of(aio) == calls_of(roundelay)
    assert all({"agent", "timeout"} <= set(options) for options in calls_of(aio).values())


def test_stub_matches_the_library(tmp_path: Path) -> None:
    source = str(ROOT / "python/src")
    run(
        sys.executable,
        "-m",
        "mypy.stubtest",
        "roundelay._native",
        cwd=tmp_path,
        PYTHONPATH=source,
        MYPYPATH=source,
    )
