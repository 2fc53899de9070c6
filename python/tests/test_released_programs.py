"""The tests of the last release pass with this client and this agent."""

import ast
import os
import re
import shutil
import subprocess
import sys
import tomllib
import warnings
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from itertools import product
from pathlib import Path
from tempfile import TemporaryDirectory
from xml.etree import ElementTree

import pytest

from processes import PROGRAM, RELEASE, ROOT, reserved, unpack

CLIENT = ROOT / "python/src"
DIFFERENCES = Path(__file__).with_name("released_differences.toml")

#: The number of pytest processes that run at once. The tests mostly wait, and the system assigns their ports.
PARALLEL = 6
#: The number of tests in each process. They share its start and its agents.
BATCH = 10
#: Released tests may assume a fast machine, and nobody can change them. So a test with an unexpected result
#: gets this many further runs by itself, and one of them may be unexpected, too.
REPEATS = 9

LISTED = tomllib.loads(DIFFERENCES.read_text()).get("difference", [])

#: Code that rules a test out. The patterns also match in the scripts that a test starts.
PRIVATE = re.compile(
    r"""
    (?<!\bself)(?<!\bos)\._[a-zA-Z]            # a private module or attribute
    | from\ roundelay\S*\ import\ [\w, ]*\b_   # the import of a private name
    | co_name\ ==\ "_ | is_in_client\(frame\)\ and   # the functions that a call runs
    | '(docs|crates)/                          # a file that the sample of the release lacks
    | released_program\(                       # the agent of another release
    """,
    re.VERBOSE,
)

#: Runs among the tests of the release, and starts a program in each of the ways that they do.
PROBE = """
import sys
from pathlib import Path

import roundelay
from processes import ROOT, run

def test_client_is_the_current_one():
    script = "import roundelay; print(roundelay.__file__, end='')"
    paths = [ROOT / "python/src", Path(roundelay.__file__).parents[1]]
    files = [run(sys.executable, "-c", script, PYTHONPATH=str(path)) for path in paths]
    assert {{Path(file).resolve() for file in (roundelay.__file__, *files)}} == {{Path({expected!r})}}
"""
PROBE_TEST = "test_probe.py::test_client_is_the_current_one"


@dataclass(frozen=True)
class Statement:
    """A statement at the top level of a module. An import has one for each name."""

    module: str
    code: str
    defines: frozenset[str]
    uses: frozenset[str]
    fixtures: frozenset[str]
    #: The module and the name that it imports.
    origin: tuple[str, str | None] | None
    #: Whether it affects tests that do not name it.
    is_implicit: bool


def read_statement(module: str, node: ast.stmt) -> Statement:
    nodes = list(ast.walk(node))
    names = [each for each in nodes if isinstance(each, ast.Name)]
    origin = None

    if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
        defines = {node.name}
    elif isinstance(node, ast.Import | ast.ImportFrom):
        (alias,) = node.names
        defines = {alias.asname or alias.name.partition(".")[0]}
        origin = (node.module, alias.name) if isinstance(node, ast.ImportFrom) else (alias.name, None)
    elif isinstance(node, ast.Assign | ast.AnnAssign):
        defines = {name.id for name in names if isinstance(name.ctx, ast.Store)}
    else:
        defines = set()

    code = ast.unparse(node)
    fixtures = {each.arg for each in nodes if isinstance(each, ast.arg)}
    for arguments in re.findall(r"(?:usefixtures|getfixturevalue)\((.*?)\)", code):
        fixtures.update(re.findall(r"\w+", arguments))

    is_implicit = not defines or "autouse=True" in code or bool(re.match(r"pytestmark|def pytest_", code))
    uses = frozenset(name.id for name in names)
    return Statement(module, code, frozenset(defines), uses, frozenset(fixtures), origin, is_implicit)


def read_module(file: Path) -> Iterator[Statement]:
    tree = ast.parse(file.read_text())
    for node in tree.body[1:] if ast.get_docstring(tree) else tree.body:
        if isinstance(node, ast.Import | ast.ImportFrom):
            for alias in list(node.names):
                node.names = [alias]
                yield read_statement(file.stem, node)
        else:
            yield read_statement(file.stem, node)


class Suite:
    """The source code of a directory of tests."""

    def __init__(self, home: Path) -> None:
        self.home = home
        self.modules = {file.stem: list(read_module(file)) for file in sorted(home.glob("*.py"))}

    def public_tests(self) -> dict[str, frozenset[str]]:
        """Returns each test that uses only the public interface, with all the code that it depends on."""
        found = {}
        for module, statements in self.modules.items():
            implicit = [each for each in (*statements, *self.modules.get("conftest", ())) if each.is_implicit]
            for statement in statements if module.startswith("test_") else ():
                if test := re.search(r"^(?:def|class) ([tT]est\w+)", statement.code, re.MULTILINE):
                    found[f"{module}.py::{test[1]}"] = self.code_for([statement, *implicit], module)
        return {name: code for name, code in found.items() if is_public(code)}

    def remove_private_code(self) -> None:
        """Rewrites the files. Otherwise, one import of a module that is gone would fail a whole file."""
        for module, statements in self.modules.items():
            kept = [each.code for each in statements if is_public(self.code_for([each], module))]
            (self.home / f"{module}.py").write_text("\n\n".join(kept))

    def code_for(self, statements: list[Statement], module: str) -> frozenset[str]:
        """Returns these statements, with the imports, helpers and fixtures that they need in this module."""
        found = set(statements)
        pending = list(statements)
        while pending:
            new = set(self.needed_by(pending.pop(), module)) - found
            found |= new
            pending += new
        return frozenset(each.code for each in found)

    def needed_by(self, statement: Statement, module: str) -> Iterator[Statement]:
        yield from (each for each in self.modules[statement.module] if each.defines & statement.uses)

        for each in (*self.modules[module], *self.modules.get("conftest", ())):
            if each.defines & statement.fixtures:
                yield each

        if statement.origin:
            source, name = statement.origin
            for each in self.modules.get(source, ()):
                if name is None or name in each.defines or each.is_implicit:
                    yield each


def is_public(code: frozenset[str]) -> bool:
    return not any(map(PRIVATE.search, code))


def install(home: Path, client: Path) -> Suite:
    """Unpacks the tests of the release below `home`, and replaces the released client with this one."""
    release = unpack(RELEASE, "python", home / "python")

    # The tests and the programs that they start look for the client in this place.
    shutil.rmtree(release / "src")
    (release / "src").symlink_to(client)
    probe = PROBE.format(expected=str((client / "roundelay/__init__.py").resolve()))
    (release / "tests/test_probe.py").write_text(probe)

    suite = Suite(release / "tests")
    suite.remove_private_code()
    return suite


def run_tests(home: Path, tests: list[str], marks: str = "not slow") -> dict[str, str | None]:
    """Runs tests of the release, named `FILE::TEST`. Returns the error of each case, or None."""
    # Some tests catch every exception, so the timeout of pytest cannot end them.
    command = ["timeout", "600", sys.executable, "-m", "pytest", "-m", marks, "--verbose", "--tb=short"]

    # A test that names no agent must not reach the developer's own.
    with TemporaryDirectory() as scratch, reserved(1) as (nobody,):
        report = Path(scratch, "report.xml")
        done = subprocess.run(
            [*command, *tests, f"--basetemp={scratch}/tmp", f"--junit-xml={report}"],
            cwd=home / "python/tests",
            env=os.environ | {"PROGRAM": str(PROGRAM), "ROUNDELAY_AGENT": nobody},
            capture_output=True,
            text=True,
        )
        expected = (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED, pytest.ExitCode.NO_TESTS_COLLECTED)
        assert done.returncode in expected, done.stdout + done.stderr
        cases = ElementTree.parse(report).findall(".//testcase")

    # A case that fails in its teardown, too, appears twice. A skipped one counts as failed.
    errors = {}
    for case in cases:
        module, *classes = case.get("classname").removeprefix("tests.").split(".")
        name = "::".join([f"{module}.py", *classes, case.get("name")])
        for child in case:
            if child.tag in ("failure", "error", "skipped"):
                errors[name] = f"{errors.get(name) or ''}{child.get('message')}\n{child.text}\n"
        errors.setdefault(name, None)
    return errors


def surprise(error: str | None, listed: str | None) -> str | None:
    """Compares the error of a test with the one that is listed for it."""
    if error is None:
        return None if listed is None else f"passes; remove it from {DIFFERENCES.name}"
    if listed is None:
        return f"fails; repair the client, or give the reason in {DIFFERENCES.name}\n{error}"
    return None if listed in error else f"fails without the listed error {listed!r}\n{error}"


def recurring(attempt: Callable[[], str | None]) -> str | None:
    """Returns the second problem in `REPEATS` attempts. Stops as soon as the result is certain."""
    passes = problems = 0
    while passes < REPEATS - 1:
        if problem := attempt():
            problems += 1
            if problems > 1:
                return problem
        else:
            passes += 1
    return None


def repeat_suspects(home: Path, errors: dict[str, str | None], known: dict[str, str]) -> None:
    """Repeats each test with an unexpected result, and fails if that recurs."""

    def repeat(test: str) -> str | None:
        return surprise(run_tests(home, [test], marks="")[test], known.get(test))

    suspects = [test for test in sorted(errors) if surprise(errors[test], known.get(test))]
    for test in suspects:
        if problem := recurring(partial(repeat, test)):
            pytest.fail(f"{test} {problem}\nAll unexpected results: {suspects}", pytrace=False)
        warnings.warn(f"{test} had to be repeated; its first error was: {errors[test]}", stacklevel=1)


def check(home: Path, tests: list[str], known: dict[str, str]) -> None:
    """Fails unless exactly the known tests fail, each with its error."""
    batches = [tests[start : start + BATCH] for start in range(0, len(tests), BATCH)]

    errors = {}
    with ThreadPoolExecutor(PARALLEL) as pool:
        for each in pool.map(partial(run_tests, home), batches):
            errors |= each
    print("cases:", len(errors))

    absent = known.keys() - errors.keys()
    assert not absent, f"{DIFFERENCES.name} lists tests that do not run"

    repeat_suspects(home, errors, known)


@pytest.mark.timeout(1800)
def test_released_tests_pass_with_this_client(tmp_path: Path) -> None:
    public = install(tmp_path, CLIENT).public_tests()
    assert public.pop(PROBE_TEST)
    assert public, "no test of the release counts as public"

    # A test that the current suite has with the same code runs only there.
    covered = set(Suite(Path(__file__).parent).public_tests().values())
    tests = [PROBE_TEST, *(name for name, code in public.items() if code not in covered)]

    assert all(each["reason"] and each["error"] for each in LISTED)
    check(tmp_path, tests, {test: each["error"] for each in LISTED for test in each["tests"]})


def test_break_in_the_client_is_found(tmp_path: Path) -> None:
    client = shutil.copytree(CLIENT, tmp_path / "client")
    with (client / "roundelay/__init__.py").open("a") as file:
        file.write("del jobs\n")
    install(tmp_path, client)

    test = "test_calls.py::test_request_without_an_agent_is_not_sent[None]"
    with pytest.raises(pytest.fail.Exception, match=r"(?s)repair the client.*no attribute 'jobs'"):
        check(tmp_path, [test], {})


def test_fault_in_half_of_all_runs_is_reported() -> None:
    histories = list(product([None, "fails"], repeat=REPEATS))
    excused = [each for each in histories if not recurring(partial(next, iter(each)))]

    assert excused == [each for each in histories if each.count("fails") <= 1]
    assert len(excused) / len(histories) < 0.02


def test_listed_test_has_to_fail_with_its_error() -> None:
    assert surprise("KeyError: 1", listed="KeyError") is None
    assert "without the listed error" in surprise("OSError: 1", listed="KeyError")
    assert "passes; remove it" in surprise(None, listed="KeyError")


def test_code_of_a_test_includes_its_helpers_and_fixtures(tmp_path: Path) -> None:
    def public_tests(helper: str) -> dict[str, frozenset[str]]:
        (tmp_path / "helpers.py").write_text(f"def start(): {helper}")
        return Suite(tmp_path).public_tests()

    (tmp_path / "conftest.py").write_text("from helpers import start\ndef agent(): start()")
    (tmp_path / "test_a.py").write_text(
        "from roundelay import _api, aio\n"
        "def test_import(): _api\n"
        "def test_script(): run('from roundelay import aio, _api')\n"
        "def test_plain(): aio\n"
        "def test_argument(agent): pass\n"
        "@pytest.mark.usefixtures('agent')\n"
        "def test_mark(): pass\n"
    )

    before, after = public_tests("return 1"), public_tests("return 2")
    changed = [name for name in before if before[name] != after[name]]
    assert changed == ["test_a.py::test_argument", "test_a.py::test_mark"]
    assert list(public_tests("return lock._ticket")) == ["test_a.py::test_plain"]
