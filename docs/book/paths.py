"""Preprocessor of mdBook: makes the links that work in the repository work in the book.

Pages from outside `docs/` move below `repository/`. Links to a README or a folder lead to its index page.
The line `<!-- chapters -->` becomes a list of the page's subchapters.
"""

import json
import posixpath
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

type Chapter = dict[str, Any]

# Code comes first, so that links inside it are left alone.
CODE_OR_LINK = re.compile(r"```.*?```|`[^`]*`|\]\((?P<file>[^)#:\s]+)(?P<anchor>#[^)\s]*)?\)", re.DOTALL)


def chapters(items: list[Any]) -> Iterator[Chapter]:
    for item in items:
        if isinstance(item, dict) and "Chapter" in item:
            yield item["Chapter"]
            yield from chapters(item["Chapter"]["sub_items"])


def in_book(path: str) -> str:
    """Path in the book of a path that is relative to `docs/`."""
    path = path.removeprefix("../docs/")
    if path.startswith("../"):
        path = "repository/" + path.removeprefix("../")
    return re.sub(r"(^|/)README\.md$", r"\1index.md", path)


def rewrite(chapter: Chapter, docs: Path) -> None:
    folder, page = posixpath.dirname(chapter["path"]), in_book(chapter["path"])

    def link(match: re.Match[str]) -> str:
        if not match["file"]:
            return match[0]
        target = posixpath.normpath(posixpath.join(folder, match["file"]))
        if target == "SUMMARY.md":
            target = "toc.html"
        elif (docs / target).is_dir():
            target += "/README.md"
        return f"]({posixpath.relpath(in_book(target), posixpath.dirname(page) or '.')}{match['anchor'] or ''})"

    children = [item["Chapter"] for item in chapter["sub_items"]]
    listing = "\n".join(
        f"- [{child['name']}]({posixpath.relpath(child['path'], folder or '.')})" for child in children if child["path"]
    )
    chapter["content"] = CODE_OR_LINK.sub(link, chapter["content"].replace("<!-- chapters -->", listing))
    chapter["path"] = page


if __name__ == "__main__" and sys.argv[1:2] != ["supports"]:
    context, book = json.load(sys.stdin)
    for found in chapters(book["items"]):
        if found["path"]:
            rewrite(found, Path(context["root"]))
    json.dump(book, sys.stdout)
