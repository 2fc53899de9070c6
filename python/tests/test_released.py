"""This client keeps the names and signatures of the last release, and reads the progress of all releases."""

import builtins
import dataclasses
import dis
import importlib.util
import inspect
import re
import sys
import tomllib
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from itertools import pairwise
from pathlib import Path
from types import FunctionType, ModuleType

import pytest

import roundelay
from processes import RELEASE, RELEASES, SAMPLES, Agent, reserved, unpack


def load(release: Path) -> ModuleType:
    """Imports a released client under another name."""
    name = f"{release.parent.name}_{release.name}"
    spec = importlib.util.spec_from_file_location(name, release / "src/roundelay/__init__.py")
    module = sys.modules[spec.name] = importlib.util.module_from_spec(spec)

    # It finds its data files by its own name.
    with pytest.MonkeyPatch.context() as patch:
        patch.setitem(sys.modules, "roundelay", module)
        spec.loader.exec_module(module)
    return module


def is_constructed(item: type) -> bool:
    """Whether applications create instances of a class, as in their tests. They only get the others."""
    return issubclass(item, Exception) or item.__name__ in ("Message", "Rumor")


def assigned(constructor: FunctionType) -> dict[str, object]:
    """Returns the attributes that a constructor sets, each with the annotation of its parameter."""
    # Since Python 3.13, one instruction can load two variables.
    steps = pairwise(dis.get_instructions(constructor))
    names = (step.argval for load, step in steps if step.opname == "STORE_ATTR" and "self" in load.argrepr)
    return {name: constructor.__annotations__.get(name) for name in names}


def members(item: object) -> dict[str, object]:
    """Returns the public members of a module or a class. Attributes of instances have their annotation."""
    if inspect.ismodule(item):
        # The list omits `set`, which would replace the built-in type.
        return {name: getattr(item, name) for name in (*item.__all__, "set") if hasattr(item, name)}

    found = {}
    for base in reversed(item.__mro__[:-1]):
        if base.__module__ != "builtins":
            if inspect.isfunction(constructor := vars(base).get("__init__")):
                found |= assigned(constructor)
            found |= inspect.get_annotations(base)
            found |= {name: value for name, value in vars(base).items() if inspect.isfunction(value)}
            found |= {name: value for name, value in vars(base).items() if isinstance(value, property)}
    if not is_constructed(item):
        found.pop("__init__", None)
    return {name: value for name, value in found.items() if name.endswith("__") or not name.startswith("_")}


def alternatives(annotation: object) -> set[str]:
    """Returns the types that an annotation allows, without the names of their modules."""
    return set(re.sub(r"\w+\.", "", inspect.formatannotation(annotation)).strip("'").split(" | "))


def changed_signature(was: inspect.Signature, now: inspect.Signature) -> Iterator[str]:
    for index, (name, old) in enumerate(was.parameters.items()):
        if not (new := now.parameters.get(name)):
            yield f"has lost the parameter {name}"
        elif old.kind != old.KEYWORD_ONLY and (old.kind, index) != (new.kind, [*now.parameters].index(name)):
            yield f"takes {name} at another position"
        elif old.default not in (old.empty, new.default):
            yield f"has another default for {name}"
        elif not alternatives(old.annotation) <= alternatives(new.annotation):
            yield f"accepts fewer types for {name}"

    for name, new in now.parameters.items():
        is_required = new.default is new.empty and new.kind not in (new.VAR_POSITIONAL, new.VAR_KEYWORD)
        if is_required and name not in was.parameters:
            yield f"requires the new parameter {name}"

    # A subclass serves as its base, and no program uses the result None.
    results = getattr(now.return_annotation, "__mro__", ())
    allowed = [{"None"}, *map(alternatives, (now.return_annotation, *results))]
    if alternatives(was.return_annotation) not in allowed:
        yield "returns another type"


def changed_class(was: type, now: type) -> Iterator[str]:
    old_bases, new_bases = ({base.__name__ for base in it.__mro__} for it in (was, now))
    yield from (f"is no longer a {name}" for name in old_bases - new_bases if name[0] != "_")

    # An `except` clause for the new base would get this exception first.
    if issubclass(was, Exception):
        package = sys.modules[was.__module__.partition(".")[0]]
        known = {*package.__all__, *vars(builtins)}
        yield from (f"is now a {name}" for name in (new_bases - old_bases) & known)

    if dataclasses.is_dataclass(was) and dataclasses.is_dataclass(now):
        if now.__match_args__[: len(was.__match_args__)] != was.__match_args__:
            yield "has its fields in another order"

        old, new = ({each.name for each in dataclasses.fields(it) if each.compare} for it in (was, now))
        if old - new or (is_constructed(was) and new - old):
            yield "compares other fields"


def changes(path: str, was: object, now: object) -> Iterator[str]:
    """Describes each change that could break a program. Additions cannot."""
    if inspect.isfunction(was):
        if inspect.iscoroutinefunction(was) != inspect.iscoroutinefunction(now):
            yield f"{path} has changed between def and async def"
        yield from (f"{path} {how}" for how in changed_signature(*map(inspect.signature, (was, now))))
    elif inspect.ismodule(was) or (inspect.isclass(was) and was.__module__ != "builtins"):
        if inspect.isclass(was):
            yield from (f"{path} {how}" for how in changed_class(was, now))
        current = members(now)
        for name, member in members(was).items():
            if name in current:
                yield from changes(f"{path}.{name}", member, current[name])
            else:
                yield f"{path}.{name} was removed"
    elif isinstance(was, property):
        yield from changes(path, was.fget, now.fget)
    elif alternatives(was) != alternatives(now):
        yield f"{path} has another type"


def test_names_and_signatures_are_kept(tmp_path: Path) -> None:
    released = load(unpack(RELEASE, "python", tmp_path / "client"))
    assert list(changes("roundelay", released, roundelay)) == []


def test_breaking_changes_are_found(tmp_path: Path) -> None:
    was, now = (unpack(RELEASE, "python", tmp_path / name) for name in ("was", "now"))
    for file, old, new in [
        ("__init__", "from ._blocking import set as set", ""),
        ("aio", "async def set(", "async def store("),
        ("_errors", "self.reached = reached", "self.count = reached"),
        ("_errors", 'reason: str = ""', "reason: str"),
        ("_errors", "class LockLost(Error)", "class LockLost(Refused)"),
        ("_holds", "    name: str\n    id: str", "    id: str\n    name: str"),
        ("_messages", "default=None, compare=False", "default=None"),
    ]:
        path = now / f"src/roundelay/{file}.py"
        path.write_text(path.read_text().replace(old, new))

    assert set(changes("roundelay", load(was), load(now))) >= {
        "roundelay.set was removed",
        "roundelay.aio.set was removed",
        "roundelay.TooFewNodes.reached was removed",
        "roundelay.JobWithheld.__init__ has another default for reason",
        "roundelay.LockLost is now a Refused",
        "roundelay.Hold has its fields in another order",
        "roundelay.Rumor compares other fields",
    }


def test_subscriber_continues_after_its_journal(tmp_path: Path) -> None:
    def check(commit: str) -> None:
        home = unpack(commit, "journals", tmp_path / commit)
        unread = tomllib.loads((SAMPLES / commit / "journals.toml").read_text())["unread"]

        with reserved(1) as (address,), Agent("web1", address, f"--data-dir={home}/web1"):
            options = {"name": "reload", "state_dir": home / "state", "once": True, "agent": address}
            with roundelay.subscribe("config/*", **options) as values:
                assert [value.topic for value in values] == [unread], commit

    commits = [commit for commit in RELEASES if (SAMPLES / commit / "journals.tar.gz").exists()]
    assert commits

    # Each agent waits for seconds after its restart.
    with ThreadPoolExecutor() as pool:
        list(pool.map(check, commits))
