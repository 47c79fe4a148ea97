"""Builds HTML files that stand alone, in the colours of the agent's page."""

import html
import re
from importlib.resources import files

from etcdscope.model.text.printable import replace_unprintable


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


def html_file(title: str, stylesheet: str, body: Html) -> str:
    """``stylesheet``: its path in this package."""
    head = tag(
        "head",
        Html('<meta charset="utf-8"><meta name="viewport" content="width=device-width">'),
        tag("title", title),
        Html(f"<style>{_styles(stylesheet)}</style>"),
    )
    return f"<!doctype html>\n{tag('html', head, body, lang='en')}\n"


def _styles(stylesheet: str) -> str:
    surfaces = files("etcdscope.surfaces")
    tokens = surfaces.joinpath("web/page/styles/tokens.css").read_text("utf-8")
    dark = re.compile(r':root\[data-theme="dark"\] (\{[^}]*\})')
    tokens = dark.sub(r"@media (prefers-color-scheme: dark) { :root \1 }", tokens)
    return tokens + surfaces.joinpath(stylesheet).read_text("utf-8")
