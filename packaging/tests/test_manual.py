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


def test_help_and_comments_name_pages_that_exist() -> None:
    patterns = ["crates/**/*.rs", "python/tests/*.py", "packaging/**/*.sh", "deploy/*.*"]
    sources = [source for pattern in patterns for source in ROOT.glob(pattern)]
    named = {name for source in sources for name in re.findall(r"docs/[\w/-]+\.md", source.read_text())}

    assert named
    assert [name for name in named if not (ROOT / name).exists()] == []


def test_each_guarantee_links_to_its_check() -> None:
    section = prose(ROOT / "docs/concepts.md").split("\n## Guarantees\n")[1].split("\n## ")[0]
    _header, _rule, *guarantees = re.findall(r"^\|.*", section, flags=re.MULTILINE)

    assert guarantees
    assert [row for row in guarantees if not row.endswith(".rs) |")] == []
