"""This client and the Rust client have the same calls, and pass the same transcripts."""

import inspect
import json
import re
from typing import Any

import pytest
from google.protobuf.message_factory import GetMessageClass

import roundelay
from fakes import doubting
from processes import ROOT
from roundelay import _api, aio
from roundelay._streams import place
from roundelay._streams.cursor import FORMAT, Cursor, hash_of
from roundelay._streams.history import Gap, Reader
from roundelay._streams.ledger import Ledger

CRATE = ROOT / "crates/client"
#: The public interface of the Rust client.
RUST = "".join(path.read_text() for path in (CRATE / "src/client.rs", *(CRATE / "src/client").rglob("*.rs")))
STATUS = {"group": 1, "view": 1, "origin": 1, "quorum": True}


def transcripts(name: str) -> pytest.MarkDecorator:
    cases = json.loads((CRATE / f"tests/transcripts/{name}.json").read_text())
    return pytest.mark.parametrize("transcript", cases, ids=lambda case: case["name"])


def proto(name: str, fields: dict[str, object]) -> _api.Proto:
    return GetMessageClass(_api._pool.FindMessageTypeByName(f"roundelay.client.v1.{name}"))(**fields)


def status_with(changes: dict[str, object]) -> _api.Proto:
    fields = STATUS | changes
    return proto("StatusResponse", fields if fields["quorum"] else fields | doubting("NO_MAJORITY"))


def delivery_in(step: dict[str, Any]) -> dict[str, object]:
    match step:
        case {"message": [position, text]}:
            return {"message": {"position": position, "payload": text.encode()}}
        case {"missed": [first, last]}:
            return {"missed": {"from": first, "to": last}}
        case {"copy": position}:
            return {"missed": {"from": position, "to": position, "repeats": 1}}
        case {"loss": [after, last]}:
            return {"loss": {"after": after, "to": last}}
    raise ValueError(step)


@transcripts("order")
def test_order(transcript: dict[str, Any]) -> None:
    saved = transcript.get("saved")
    reader = Reader(transcript.get("start"), saved and place._decode({"order": saved}))

    for step in transcript["steps"]:
        match step:
            case {"status": status, "at_ms": now, "expect": verdict}:
                assert reader.on_status(status_with(status), now / 1e3) == verdict, step
            case {"open": first}:
                assert reader.open() == first
            case {"place": expected}:
                position = reader.position()
                assert (position and place._encode(position)["order"]) == expected
            case _:
                delivery = proto("Delivery", delivery_in(step))
                assert list(reader.passed_part(delivery) or []) == step.get("passed", []), step

                result = reader.on_delivery(delivery)
                text = f"gap {result.first} {result.last}" if isinstance(result, Gap) else result
                assert text == step["expect"], step


@transcripts("values")
def test_values(transcript: dict[str, Any]) -> None:
    saved = FORMAT
    for step in transcript["steps"]:
        ledger = Ledger(saved)
        match step:
            case {"begin": [topic, _]}:
                ledger.begin(topic)
            case {"remove": [topic, _]}:
                ledger.finish(topic, None)
            case _:
                ledger.finish(*step["finish"])

        saved = ledger.complete(FORMAT)
        cursor = Cursor(saved)
        assert sorted(cursor.topics) == sorted(step["expect"])
        assert cursor.take_versions() == {
            hash_of(topic): version for topic, version in step["expect"].items()
        }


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
