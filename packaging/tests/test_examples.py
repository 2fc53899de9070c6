"""The examples and the terms of the README and the guides. transcripts.py explains how to write one."""

import os
import re
import shutil
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from processes import PROGRAM, ROOT, run, skip
from transcripts import BLOCK, blocks, help_examples, help_text, hidden_lines, is_same_output

WITH_TRANSCRIPTS = ["README", "start", "classic", "locks", "standby", "jobs", "messages", "values"]
GUIDES = [*WITH_TRANSCRIPTS, "kubernetes", "install", "concepts", "python", "rust", "library", "clients"]
OPERATIONS = ["group", "monitoring", "troubleshooting", "scripts", "crontab", "message-rules", "group-rules"]

#: Terms of the internals, each with the pages that need it for a released interface or an exact rule.
INTERNAL_TERMS = {
    r"(a|the|detached|no|its|of) holds?": ["library", "clients"],
    r"ordinary locks?": ["clients", "group-rules"],
    r"nodes?(?!\.js)|peers?": ["library", "classic"],
    r"(its|their|a|the|saved|free) places?": [],
    r"rumors?|strays?|quorum|fleet|leases?|fences?|audience|allowance|out of turn|given up|neighbours?": [],
}

ISOLATED = [
    *("unshare", "--map-root-user", "--net", "--pid", "--uts", "--kill-child", "--mount-proc"),
    *("sh", "-c", 'PATH=$PATH:/usr/sbin:/sbin ip link set lo up && "$@"', "sh"),
]

#: The first pod drains, because a service that lists it gives its address first.
LOCK_DURING_DRAIN = """
```console
$ roundelay key generate
wrote group.key; …
$ kubectl create secret generic roundelay --from-file=group.key
$ kubectl apply -f deploy/kubernetes.yaml
$ kubectl rollout status statefulset roundelay
```

<!-- keeps running -->
```console
job$ kubectl exec roundelay-0 -c agent -- roundelay lock backup -- ./migrate.sh
migrating
hook$ kubectl exec roundelay-0 -c agent -- roundelay leave --drain=1h --keep-vote
```

```console
$ kubectl wait pod roundelay-0 --for=condition=Ready=false
$ roundelay lock deploy --detach --ttl 1m --timeout 30s --agent {service} --group-key group.key
4d669a27fa04c640
```
"""


def page(name: str) -> Path:
    return ROOT / ("README.md" if name == "README" else f"docs/{name}.md")


def play(player: str, arguments: list[str], tmp_path: Path) -> None:
    """Runs a script of this directory in new namespaces."""
    if subprocess.run(["env", *ISOLATED, "true"], capture_output=True).returncode != 0:
        skip("the examples need `ip`, and namespaces from `unshare`")

    (tmp_path / "bin").mkdir(exist_ok=True)
    (tmp_path / "bin/roundelay").symlink_to(PROGRAM)
    variables = [
        f"PATH={tmp_path}/bin:{Path(sys.executable).parent}:{os.defpath}",
        f"PYTHONPATH={ROOT}/python/src",
        "USER=root",
        "ROUNDELAY_CONFIG=/dev/null",
        # With this lease, even an overloaded machine loses no lock.
        "ROUNDELAY_LEASE=20s",
        # It is always about noon, so no nightly job becomes due between two commands.
        f"TZ=UTC{time.gmtime().tm_hour - 12:+}",
    ]

    script = Path(__file__).with_name(player)
    run(*ISOLATED, "env", "-i", *variables, sys.executable, script, *arguments, cwd=tmp_path)


@pytest.mark.parametrize("name", WITH_TRANSCRIPTS)
def test_examples_print_what_the_page_shows(name: str, tmp_path: Path) -> None:
    for directory in ("examples", "docs/lecture"):
        shutil.copytree(ROOT / directory, tmp_path / directory)

    flags = ["--all-lines"] if name == "README" else []
    play("terminals.py", [str(page(name)), *flags], tmp_path)


def play_in_cluster(transcript: Path, tmp_path: Path) -> None:
    shutil.copytree(ROOT / "deploy", tmp_path / "deploy")
    kubectl = tmp_path / "bin/kubectl"
    kubectl.parent.mkdir()
    kubectl.write_text(f'#!/bin/sh\nexec python3 "{Path(__file__).with_name("kubectl.py")}" "$@"\n')
    kubectl.chmod(0o755)

    play("terminals.py", [str(transcript)], tmp_path)


@pytest.mark.slow
def test_kubernetes_guide_works_with_the_manifest(tmp_path: Path) -> None:
    play_in_cluster(page("kubernetes"), tmp_path)


@pytest.mark.slow
def test_pod_outside_the_set_gets_a_lock_during_a_drain(tmp_path: Path) -> None:
    service = re.findall(r"--agent ([\w-]+)", page("kubernetes").read_text())[0]
    transcript = tmp_path / "drain.md"
    transcript.write_text(LOCK_DURING_DRAIN.format(service=service))

    play_in_cluster(transcript, tmp_path)


def test_examples_of_the_help_work_as_typed(tmp_path: Path) -> None:
    reference = page("commands").read_text() + page("internals/commands").read_text()
    topics = ["", *re.findall(r"^#+ roundelay (.+)", reference, re.M)]
    assert "sim story" in topics

    def check(topic: str) -> None:
        home = tmp_path / f"help-{topic.replace(' ', '-')}"
        shutil.copytree(ROOT / "examples", home)
        play("help_examples.py", [topic, *help_examples(help_text(str(PROGRAM), topic))], home)

    with ThreadPoolExecutor(4) as pool:
        checks = [pool.submit(check, topic) for topic in topics]
    errors = [str(error) for done in checks if (error := done.exception())]
    assert not errors, "\n".join(errors)


def test_exercises_of_the_lecture_work_as_typed(tmp_path: Path) -> None:
    text = "".join(path.read_text() for path in (ROOT / "docs/lecture").glob("*.md"))
    examples = sorted(set(re.findall(r"`(roundelay sim \w+ [^`\nA-Z]+)`", text)))
    assert examples
    play("help_examples.py", ["sim", *examples], tmp_path)


@pytest.mark.parametrize("name", GUIDES)
def test_each_example_runs_or_says_why_not(name: str) -> None:
    text = page(name).read_text()
    assert not re.findall(r"\n\n {4}.*|.*```.*", BLOCK.sub("", text)), "use a fenced block without indent"

    for block in blocks(text):
        if block.mark == "not run":
            assert block.argument, block.text
        elif block.mark == "tested by":
            assert (ROOT / block.argument).is_file()
        elif block.has_steps():
            assert name in [*WITH_TRANSCRIPTS, "kubernetes"]
            assert block.mark in ("", "keeps running", "runs in", "output of", "at any time", "eventually")
        elif block.mark != "file":
            # test_samples.py and the documentation tests cover these.
            tested = [("python", "python"), ("library", "rust"), ("rust", "rust")]
            assert (name, block.language) in tested, block.text


@pytest.mark.parametrize("name", WITH_TRANSCRIPTS)
def test_page_says_to_make_its_scripts_executable(name: str) -> None:
    """terminals.py makes each file executable, so the examples would pass without that step."""
    scripts = re.findall(r"(.*)\n\n<!-- file: (\S+\.sh) -->", page(name).read_text())

    for introduction, script in scripts:
        assert f"`chmod +x {script}`" in introduction or "make it executable" in introduction, script


@pytest.mark.parametrize("name", [*GUIDES, *OPERATIONS])
def test_guides_avoid_internal_terms(name: str) -> None:
    prose = re.sub(r"`[^`]*`|\]\([^)]*\)", "…", BLOCK.sub("", page(name).read_text()))
    prose = " ".join(prose.replace("*", "").split())
    terms = "|".join(term for term, allowed in INTERNAL_TERMS.items() if name not in allowed)

    assert [found[0] for found in re.finditer(rf"\b({terms})\b", prose, re.IGNORECASE)] == []


@pytest.mark.parametrize(
    ("stdout", "stderr", "is_same"),
    [
        ("held by web1 for 1 min", "", True),
        ("", "waiting\nheld by web1 for 2 s", True),
        ("held by web2 for 2 s", "", False),
        ("held by web1 for 2 s\nmore", "", False),
        ("", "", False),
    ],
)
def test_only_variable_output_may_differ(stdout: str, stderr: str, is_same: bool) -> None:
    assert is_same_output(["held by web1 for 2 s"], stdout, stderr) == is_same


@pytest.mark.parametrize(
    ("printed", "hidden"),
    [
        (["joining…", "web1 is up", "in the group"], []),
        (["waiting for web1", "joining…", "in the group"], []),
        (["the group went on; joining…", "in the group"], ["the group went on; joining…", "in the group"]),
        (["joining…", "in the group", "web2 is down"], ["web2 is down"]),
    ],
)
def test_readme_may_hide_no_line(printed: list[str], hidden: list[str]) -> None:
    assert hidden_lines(["joining…", "in the group"], printed, reports=["web3 is up"]) == hidden
