"""Programs for a released client work with this one, and each released client works with this agent."""

import importlib.util
import inspect
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType

import pytest

import roundelay
from processes import PROGRAM, ROOT, run

#: The clients with their tests, as `make released` has packed them.
RELEASES = sorted(ROOT.glob("crates/cli/tests/released/*/python.tar.gz"))
#: Applications get instances of the other classes from the client, and never create them.
CONSTRUCTED = re.compile(r"Message|Rumor|MessagesMissed")


@pytest.fixture(scope="module", params=RELEASES, ids=lambda path: path.parent.name)
def release(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Path:
    home = tmp_path_factory.mktemp("release")
    run("tar", "-xzf", request.param, cwd=home)
    return home


def load(release: Path) -> ModuleType:
    """Imports a released client under another name."""
    spec = importlib.util.spec_from_file_location(release.name, release / "src/roundelay/__init__.py")
    module = sys.modules[spec.name] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


def members(item: object) -> dict[str, object]:
    """Returns the public members of a module or a class. Attributes of instances have their annotation."""
    if inspect.ismodule(item):
        return {name: getattr(item, name) for name in item.__all__}

    found = {}
    for base in reversed(item.__mro__[:-1]):
        if base.__module__ != "builtins":
            found |= inspect.get_annotations(base)
            found |= {name: value for name, value in vars(base).items() if inspect.isfunction(value)}
            found |= {name: value for name, value in vars(base).items() if isinstance(value, property)}
    if not CONSTRUCTED.fullmatch(item.__name__):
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


def changes(path: str, was: object, now: object) -> Iterator[str]:
    """Describes each change that could break a program. Additions cannot."""
    if inspect.isfunction(was):
        if inspect.iscoroutinefunction(was) != inspect.iscoroutinefunction(now):
            yield f"{path} has changed between def and async def"
        yield from (f"{path} {how}" for how in changed_signature(*map(inspect.signature, (was, now))))
    elif inspect.ismodule(was) or (inspect.isclass(was) and was.__module__ != "builtins"):
        old_bases, new_bases = ({base.__name__ for base in getattr(it, "__mro__", ())} for it in (was, now))
        yield from (f"{path} is no longer a {name}" for name in old_bases - new_bases if name[0] != "_")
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


def test_releases_are_found() -> None:
    assert RELEASES


def test_names_and_signatures_are_kept(release: Path) -> None:
    assert list(changes("roundelay", load(release), roundelay)) == []


def test_released_client_passes_its_tests_with_this_agent(release: Path) -> None:
    # The settings of the release put its own client first on the path.
    tests = ["tests/test_lock.py", "tests/test_messages.py"]
    output = run(sys.executable, "-m", "pytest", "--quiet", *tests, cwd=release, PROGRAM=str(PROGRAM))
    assert "skipped" not in output
