"""Builds HTML files that stand alone, in the colours of the web UI."""

import html
import re
from pathlib import Path
from typing import Final

from etcdscope.model.text.printable import replace_unprintable

# The colours and sizes, which the web UI serves too.
TOKENS: Final = Path(__file__).with_name("tokens.css")


class Html(str):
    """Text that is HTML already."""

    __slots__ = ()


def tag(name: str, *parts: str, **attributes: str) -> Html:
    """Return an element; all text in it that is not an element is escaped."""
    given = "".join(f' {k.rstrip("_")}="{html.escape(v)}"' for k, v in attributes.items() if v)
    inside = "".join(
        p if isinstance(p, Html) else html.escape(replace_unprintable(p)) for p in parts
    )
    return Html(f"<{name}{given}>{inside}</{name}>")


def html_file(title: str, body: Html) -> str:
    head = tag(
        "head",
        Html('<meta charset="utf-8"><meta name="viewport" content="width=device-width">'),
        tag("title", title),
        Html(f"<style>{_styles()}</style>"),
    )
    return f"<!doctype html>\n{tag('html', head, body, lang='en')}\n"


def _styles() -> str:
    dark = re.compile(r':root\[data-theme="dark"\] (\{[^}]*\})')
    tokens = dark.sub(
        r"@media (prefers-color-scheme: dark) { :root \1 }", TOKENS.read_text("utf-8")
    )
    return tokens + TOKENS.with_name("page.css").read_text("utf-8")
