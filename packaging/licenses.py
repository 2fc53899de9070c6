"""Prints the licenses of all crates in a program. Most of them require their text in each copy of it."""

import argparse
import json
import re
import subprocess
import sys
from collections import defaultdict
from importlib import resources
from pathlib import Path
from typing import Any

LICENSE_FILE = re.compile(r"LICEN[CS]E|COPYING|COPYRIGHT|NOTICE")
SEPARATOR = f"\n\n{'=' * 80}\n"


def cargo(*arguments: str) -> str:
    done = subprocess.run(["cargo", *arguments, "--locked"], stdout=subprocess.PIPE, encoding="utf-8")
    if done.returncode != 0:
        sys.exit("error: cargo could not list the crates; its reason is above")
    return done.stdout


def linked_crates(packages: list[str], target: str) -> list[dict[str, Any]]:
    # The metadata alone would include crates that only the tests of the workspace turn on.
    selection = [*(f"--package={each}" for each in packages), f"--target={target}"]
    tree = cargo("tree", *selection, "--edges=normal,no-proc-macro", "--prefix=none", "--color=never")
    linked = set(re.findall(r"^(\S+) v(\S+)", tree, flags=re.MULTILINE))

    metadata = json.loads(cargo("metadata", f"--filter-platform={target}", "--format-version=1"))
    crates = {(crate["name"], crate["version"]): crate for crate in metadata["packages"]}
    return [crates[key] for key in sorted(linked)]


def license_texts(crate: dict[str, Any]) -> list[str]:
    """Returns the licenses of a crate, and those of the sources that it bundles."""
    paths = sorted(Path(crate["manifest_path"]).parent.rglob("*"))
    files = [path for path in paths if LICENSE_FILE.match(path.name) and path.is_file()]
    return [file.read_text(encoding="utf-8").strip() for file in files]


def notice(packages: list[str], target: str) -> str:
    """Returns the list of all parts, followed by each license text once."""
    parts = ["the standard library of Rust: MIT OR Apache-2.0"]
    users: defaultdict[str, set[str]] = defaultdict(set)

    for crate in linked_crates(packages, target):
        parts.append(f"{crate['name']} {crate['version']}: {crate['license']}")
        for text in license_texts(crate):
            users[text].add(crate["name"])

    # A static program also contains the C library that Zig provides.
    if target.endswith("-musl"):
        parts.append("musl: MIT")
        text = (resources.files("ziglang") / "lib/libc/musl/COPYRIGHT").read_text(encoding="utf-8")
        users[text.strip()].add("musl")

    summary = "This program contains the following parts. Their licenses follow.\n\n" + "\n".join(parts)
    sections = [f"{', '.join(sorted(names))}:\n\n{text}" for text, names in users.items()]
    return SEPARATOR.join([summary, *sections])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("packages", nargs="+", help="the crates of the files, such as roundelay-cli")
    parser.add_argument("target", help="their Rust target, such as x86_64-unknown-linux-gnu")
    arguments = parser.parse_args()

    print(notice(arguments.packages, arguments.target))


if __name__ == "__main__":
    main()
