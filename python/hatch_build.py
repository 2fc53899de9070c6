"""Adds the program to the wheel. `make wheel` sets the variables; without them, it has the client only."""

import os
import platform
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class AddProgram(BuildHookInterface):
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        if program := os.environ.get("WHEEL_PROGRAM"):
            glibc = os.environ["WHEEL_GLIBC"].replace(".", "_")
            build_data["shared_scripts"] = {program: "roundelay"}
            build_data["pure_python"] = False
            build_data["tag"] = f"py3-none-manylinux_{glibc}_{platform.machine()}"
