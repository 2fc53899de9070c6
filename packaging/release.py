"""Prepares a checkout for its release, and prints the notes of that release.

The release workflow runs this in the root of the repository. The sources name no address, so this script
writes the repository's address into the manifests and pages that go into packages. Do not commit the result.
"""

import argparse
import posixpath
import re
import sys
import tomllib
from pathlib import Path

PACKAGED_PAGES = ["README.md", "CHANGELOG.md", "python/README.md"]
PICTURES = (".gif", ".jpg", ".png", ".svg", ".webp")
#: Matches code, which must stay as it is, or a link without a scheme.
CODE_OR_LINK = re.compile(
    r'```.*?```|`[^`\n]*`|(?P<start>\]\(|\b(?:href|src|srcset)=")(?P<target>[^\s:)"]+)(?=[\s)"])', re.DOTALL
)


def notes_of(version: str, changelog: str) -> str:
    """Returns the section of one version, without its heading."""
    for section in re.split(r"^## ", changelog, flags=re.MULTILINE)[1:]:
        heading, _, text = section.partition("\n")
        if re.split(r"[:,\s]", heading)[0] != version or not text.strip():
            continue

        if "not released" in heading:
            sys.exit(f"error: CHANGELOG.md has the heading `## {heading}`; correct it, and tag that commit")
        return text.strip()
    sys.exit(f"error: CHANGELOG.md has no notes for {version}; add them under the heading `## {version}`")


def with_absolute_links(text: str, page: str, repository: str, tag: str) -> str:
    """Points the relative links of a page to the tagged files, which a package does not contain."""

    def replace(found: re.Match[str]) -> str:
        if not found["target"]:
            return found[0]

        name, separator, anchor = found["target"].partition("#")
        path = posixpath.normpath(Path(page).parent / name) if name else page
        view = "raw" if path.endswith(PICTURES) else "blob"
        return f"{found['start']}{repository}/{view}/{tag}/{path}{separator}{anchor}"

    return CODE_OR_LINK.sub(replace, text)


def set_key(manifest: Path, table: str, key: str, value: str) -> None:
    """Sets a key that appears in no other table of the file."""
    lines = [line for line in manifest.read_text().splitlines() if not line.startswith(f"{key} = ")]
    lines.insert(lines.index(f"[{table}]") + 1, f'{key} = "{value}"')
    manifest.write_text("\n".join(lines) + "\n")


def write_addresses(repository: str, tag: str) -> None:
    for manifest in Path("crates").glob("*/Cargo.toml"):
        set_key(manifest, "package", "repository", repository)

    project = Path("pyproject.toml")
    set_key(project, "project", "urls.Changelog", f"{repository}/blob/{tag}/CHANGELOG.md")
    set_key(project, "project", "urls.Documentation", f"{repository}/blob/{tag}/docs/python.md")
    set_key(project, "project", "urls.Repository", repository)

    for page in PACKAGED_PAGES:
        Path(page).write_text(with_absolute_links(Path(page).read_text(), page, repository, tag))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("repository", help="the web address of the repository")
    parser.add_argument("tag", help="the tag of the release, such as v0.2.0")
    arguments = parser.parse_args()
    repository, tag = arguments.repository, arguments.tag

    version = tomllib.loads(Path("Cargo.toml").read_text())["workspace"]["package"]["version"]
    if tag != f"v{version}":
        sys.exit(f"error: the tag is {tag}, but Cargo.toml has version {version}; tag this commit v{version}")
    notes = notes_of(version, Path("CHANGELOG.md").read_text())

    write_addresses(repository, tag)
    print(with_absolute_links(notes, "CHANGELOG.md", repository, tag))


if __name__ == "__main__":
    main()
