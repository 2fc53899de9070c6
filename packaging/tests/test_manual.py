"""The links between the pages of the manual."""

import re
from pathlib import Path

import pytest

from processes import ROOT

PAGES = sorted([*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md"), ROOT / "bench/README.md"])


def prose(page: Path) -> str:
    return re.sub(r"```.*?```", "", page.read_text(), flags=re.DOTALL)


def anchors(page: Path) -> set[str]:
    headings = re.findall(r"^#+ (.*)", prose(page), flags=re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_links_lead_somewhere(page: Path) -> None:
    for link in re.findall(r"\]\(([^):\s]+)\)", prose(page)):
        name, _, anchor = link.partition("#")
        target = page.parent / name if name else page

        assert target.exists(), link
        assert not anchor or anchor in anchors(target), link


def test_each_guarantee_links_to_its_check() -> None:
    first_screen = prose(ROOT / "docs/guarantees.md").split("\n## ")[0]
    _header, _rule, *guarantees = re.findall(r"^\|.*", first_screen, flags=re.MULTILINE)

    assert guarantees
    assert [row for row in guarantees if not row.endswith(".rs) |")] == []
