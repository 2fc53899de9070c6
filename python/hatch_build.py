"""Adds the native library of the client to a wheel, and with the option `program` also the program.

WHEEL_LIBRARY and WHEEL_PROGRAM name finished files, and WHEEL_PLATFORM their platform tag. Without them,
Cargo builds the files for this machine. A wheel for others also needs WHEEL_LICENSES, a file with the output
of packaging/licenses.py.
"""

import json
import os
import shutil
import subprocess
import sys
import sysconfig
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

LIBRARY = "roundelay/_native.abi3.so"


def build(workspace: Path, package: str, kind: str, *flags: str) -> str:
    """Builds a package, and returns the path of its file of this kind."""
    if os.name != "posix":
        sys.exit("error: roundelay runs on Linux and macOS; on Windows, install it inside WSL")
    for tool, name in [("cargo", "Rust 1.100 or later"), (os.environ.get("CC", "cc"), "a C compiler")]:
        if not shutil.which(tool.split()[0]):
            remedy = "install it, or use a wheel of a release"
            sys.exit(f"error: building roundelay needs {name}, but {tool} is missing; {remedy}")

    command = ["cargo", "build", "--release", "--locked", f"--package={package}", *flags]
    built = subprocess.run(
        [*command, "--message-format=json-render-diagnostics"],
        cwd=workspace,
        stdout=subprocess.PIPE,
        text=True,
    )
    if built.returncode != 0:
        sys.exit("error: cargo could not build roundelay; its reason is above")

    messages = map(json.loads, built.stdout.splitlines())
    artifacts = (each for each in messages if each["reason"] == "compiler-artifact")
    return str(next(each["filenames"][0] for each in artifacts if kind in each["target"]["kind"]))


def build_library(workspace: Path) -> str:
    # For musl, Rust links everything statically by default, which rules out a library.
    flags = 'target.\'cfg(target_env = "musl")\'.rustflags = ["-C", "target-feature=-crt-static"]'
    return build(workspace, "roundelay-python", "cdylib", "--config", flags)


class AddNativeFiles(BuildHookInterface[Any]):
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        # The source archive of the client has the workspace inside, and a clone has it above.
        root = Path(self.root)
        workspace = next(
            each for each in (root, root / "rust", root.parent) if (each / "Cargo.toml").exists()
        )

        library = os.environ.get("WHEEL_LIBRARY") or build_library(workspace)
        if version == "editable":
            shutil.copy(library, workspace / "python/src" / LIBRARY)
        else:
            build_data["force_include"] = {library: LIBRARY}

        if self.config.get("program"):
            program = os.environ.get("WHEEL_PROGRAM") or build(workspace, "roundelay-cli", "bin")
            build_data["shared_scripts"] = {program: "roundelay"}

        platform = os.environ.get("WHEEL_PLATFORM") or sysconfig.get_platform()
        build_data["pure_python"] = False
        build_data["tag"] = "cp311-abi3-" + platform.replace("-", "_").replace(".", "_")

        if licenses := os.environ.get("WHEEL_LICENSES"):
            build_data["extra_metadata"] = {licenses: "LICENSES.txt"}
