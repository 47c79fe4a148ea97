"""Finds the site's pages, files and navigation, and what is broken in them."""

import posixpath
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import unquote, urlsplit

from markdown_it.token import Token

from scripts.site.github_markdown import addresses, anchors, parse, plain_text

HOME = "README.md"
INDEX = "docs/README.md"


@dataclass(frozen=True)
class Contents:
    """Everything that the README and docs/ lead to. Paths are relative to ``root``."""

    root: Path
    pages: dict[str, list[Token]]
    files: set[str]

    def sections(self) -> dict[str, list[str]]:
        """Return the pages under each bold row of the index. A page's first mention counts."""
        sections: dict[str, list[str]] = {}
        listed = {HOME, INDEX}
        section: list[str] | None = None
        for token in self.pages[INDEX]:
            if token.content.startswith("**") and token.content.endswith("**"):
                section = sections.setdefault(plain_text(token), [])
            for address in addresses([token]):
                page = target_of(INDEX, address)
                if section is not None and page in self.pages and page not in listed:
                    section.append(page)
                    listed.add(page)
        return sections

    def problems(self) -> Iterator[str]:
        """Yield a sentence for each broken link, and each page that the navigation lacks."""
        headings = {page: anchors(tokens) for page, tokens in self.pages.items()}
        for page, tokens in self.pages.items():
            for address in addresses(tokens):
                target, anchor = target_of(page, address), unquote(urlsplit(address).fragment)
                if target is None or target in self.files:
                    continue
                if target not in self.pages:
                    yield f"{page}: {address} is not a file of the repository."
                elif anchor and anchor not in headings[target]:
                    yield f"{page}: {address} is not a heading of {target}."
            yield from _loads_from_elsewhere(page, tokens)
        listed = {INDEX}.union(*self.sections().values())
        for page in self.pages:
            if page.startswith("docs/") and page not in listed:
                yield f"{page} is missing from the navigation: add it to a section of {INDEX}."


def _loads_from_elsewhere(page: str, tokens: list[Token]) -> Iterator[str]:
    """Yield a sentence for each part of a page that a browser would need another host for."""
    for address in addresses(tokens, ["src"]):
        if target_of(page, address) is None:
            yield f"{page}: the picture {address} must be a file of the repository."
    if any(token.type == "fence" and token.info == "mermaid" for token in tokens):
        yield f"{page}: the site cannot draw a Mermaid diagram. Use a table or a picture."


def target_of(page: str, address: str) -> str | None:
    """Return the path that a link on ``page`` leads to, or None if it leads to another site."""
    parts = urlsplit(address)
    if parts.scheme or parts.netloc:
        return None
    if not parts.path:
        return page
    return posixpath.normpath(posixpath.join(posixpath.dirname(page), unquote(parts.path)))


def read_contents(root: Path) -> Contents:
    """Read the README and the pages in docs/, and follow their links."""
    contents = Contents(root, pages={}, files=set())
    waiting = [HOME, *(str(page.relative_to(root)) for page in sorted(root.glob("docs/**/*.md")))]
    while waiting:
        path = waiting.pop(0)
        if path in contents.pages or path.startswith(("../", "/")) or not (root / path).is_file():
            continue
        if path.endswith(".md"):
            tokens = contents.pages[path] = parse((root / path).read_text(encoding="utf-8"))
            waiting += filter(None, (target_of(path, address) for address in addresses(tokens)))
        else:
            contents.files.add(path)
    return contents
