"""Several values in one flag, variable or file."""

from collections.abc import Iterable
from typing import Final

from etcdscope.inputs.urls import without_invisible
from etcdscope.model.text.regex import regex

# Without a space before it, # belongs to the value: it may name a channel or a fragment.
_COMMENT: Final = regex(r"(?:^|\s)#.*")
# A comma is valid within a URL, so it separates only where the next URL begins.
_BEFORE_URL: Final = regex(r"(?i)(?<![\s,;])[\s,;]++(?=https?://)")


def lines_without_comments(text: str) -> list[str]:
    """Return the lines that have a value."""
    lines = (_COMMENT.sub("", without_invisible(line)).strip() for line in text.splitlines())
    return [line for line in lines if line]


def split_urls(texts: Iterable[str]) -> list[str]:
    """Return the HTTP URLs in texts that separate them by commas, semicolons or spaces."""
    bare = (_COMMENT.sub("", without_invisible(text)).strip() for text in texts)
    return [url for text in bare for url in _BEFORE_URL.split(text)]
