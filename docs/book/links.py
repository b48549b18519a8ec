"""Checks every link, picture and anchor of the built manual: `links.py BOOK`, run at the root of the repository.

First it copies in the linked files from outside `docs/` that are not pages, such as the alert rules.
"""

import html
import os
import shutil
import sys
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit


class Page(HTMLParser):
    """The anchors of a built page, and its links that stay in the book."""

    def __init__(self, path: Path) -> None:
        super().__init__()
        self.path = path
        self.anchors: set[str] = set()
        self.links: set[tuple[Path, str]] = set()
        self.feed(path.read_text())

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        for name, value in attrs:
            if value and name == "id":
                self.anchors.add(value)
            elif value and name in ("href", "src") and tag != "base" and not (url := urlsplit(value)).scheme:
                file = self.path.parent / unquote(url.path) if url.path else self.path
                self.links.add((Path(os.path.normpath(file)), unquote(url.fragment)))


def copy_from_repository(source: Path, target: Path) -> None:
    """Copies a file. For the index of a folder without a README, copies and lists the folder's files."""
    if source.is_file():
        target.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(source, target)
    elif source.name == "index.html" and source.parent.is_dir() and not source.with_name("README.md").exists():
        files = sorted(file for file in source.parent.iterdir() if file.is_file())
        for file in files:
            copy_from_repository(file, target.with_name(file.name))
        items = "".join(f'<li><a href="{name}">{name}</a>' for name in (html.escape(file.name) for file in files))
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_text(f'<!doctype html><meta charset="utf-8"><title>{source.parent}</title><ul>{items}</ul>\n')


def broken_links(book: Path) -> list[str]:
    pages = {path: Page(path) for path in book.rglob("*.html")}
    if book / "index.html" not in pages:
        return [f"{book} has no front page"]
    outside, broken = book / "repository", []
    for page in pages.values():
        for file, anchor in page.links:
            if not file.exists() and file.is_relative_to(outside):
                copy_from_repository(file.relative_to(outside), file)
            has_anchor = not anchor or (file in pages and anchor in pages[file].anchors)
            if not (file.is_relative_to(book) and file.is_file() and has_anchor):
                target = f"{os.path.relpath(file, book)}#{anchor}".removesuffix("#")
                broken.append(f"{page.path.relative_to(book)}: broken link to {target}")
    return sorted(broken)


if __name__ == "__main__":
    sys.exit("\n".join(broken_links(Path(sys.argv[1]).resolve())) or 0)
