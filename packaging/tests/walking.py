"""Runs walk.sh."""

import os
from pathlib import Path

from processes import reserved, run

WALK = Path(__file__).with_name("walk.sh")


def walk(program: Path) -> None:
    assert os.access(program, os.X_OK)
    with reserved(3) as addresses:
        assert run(WALK, *addresses, PATH=f"{program.parent}:{os.defpath}").count("saved\n") == 3
