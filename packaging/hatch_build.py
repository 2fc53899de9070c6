"""Adds the program to the wheel.

WHEEL_PROGRAM names a finished program, and WHEEL_PLATFORM its platform tag. Without them, Cargo builds one
for this machine. A wheel for others also needs WHEEL_LICENSES, a file with the output of licenses.py.
"""

import json
import os
import shutil
import subprocess
import sys
import sysconfig
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

CLIENT_ONLY = "or install only the Python client by adding #subdirectory=python to the address"


def build_program(root: str) -> str:
    """Builds the program, and returns its path."""
    if os.name != "posix":
        sys.exit("error: roundelay runs on Linux and macOS; on Windows, install it inside WSL")
    for tool, name in [("cargo", "Rust 1.100 or later"), (os.environ.get("CC", "cc"), "a C compiler")]:
        if not shutil.which(tool.split()[0]):
            sys.exit(
                f"error: building roundelay needs {name}, but {tool} is missing; install it, {CLIENT_ONLY}"
            )

    command = ["cargo", "build", "--release", "--locked", "--message-format=json-render-diagnostics"]
    built = subprocess.run(command, cwd=root, stdout=subprocess.PIPE, text=True)
    if built.returncode != 0:
        sys.exit("error: cargo could not build roundelay; its reason is above")

    programs = (json.loads(line).get("executable") for line in built.stdout.splitlines())
    return str(next(program for program in programs if program))


class AddProgram(BuildHookInterface[Any]):
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        program = os.environ.get("WHEEL_PROGRAM") or build_program(self.root)
        platform = os.environ.get("WHEEL_PLATFORM") or sysconfig.get_platform()

        build_data["shared_scripts"] = {program: "roundelay"}
        build_data["pure_python"] = False
        build_data["tag"] = "py3-none-" + platform.replace("-", "_").replace(".", "_")

        if licenses := os.environ.get("WHEEL_LICENSES"):
            build_data["extra_metadata"] = {licenses: "LICENSES.txt"}
