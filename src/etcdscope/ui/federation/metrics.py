"""Merges the /metrics of several agents."""

import re
from collections.abc import Mapping
from typing import Final

from etcdscope.ui.web.handle import ONLY

_UP: Final = "etcdscope_agent_up"
# A cluster has about 35.
_MOST_LINES: Final = 150_000
_FAMILY: Final = re.compile(r"^# HELP ", re.MULTILINE)
_LABEL: Final = re.compile(r'[{,]([a-zA-Z]\w*)="[^"\\\n]*+(?>(?:\\[\\"n][^"\\\n]*+)*)"', re.ASCII)
# A family without its first word.
_WHOLE: Final = re.compile(
    r"([a-zA-Z_:][\w:]*) .*\n# TYPE \1 (?:counter|gauge|histogram|summary|untyped)\n"
    rf"(?>(?>\1\w*(?:(?=\{{)(?:{_LABEL.pattern}(?!\{{))+\}})?"
    r" (?:[-+]?(?:\d{1,30}(?:\.\d{1,30})?(?:e[-+]\d\d?)?|Inf)|NaN)\n)*)",
    re.ASCII,
)
_NAME: Final = re.compile(r"([\w:]+)(\{?)")


def merged(texts: Mapping[str, bytes], own: str = "") -> str:
    """Return one exposition of all. ``texts``: by the agent's name; empty if it did not respond.

    Each series comes once: those about an agent get the label ``agent``, and a pair of agents has
    the same ones about a cluster. Prometheus rejects a scrape for one malformed line, so an agent
    that sends any is left out. ``own``: the metrics of this process, which get no label.
    """
    valid = {name: _valid(text) for name, text in texts.items()}
    up = {f"{_UP}{{agent={_quoted(name)}}}": f"{bool(text):d}" for name, text in valid.items()}
    families = {_UP: (f"{_UP} 1 if the agent responds.\n# TYPE {_UP} gauge\n", up)}
    for name, text in (("", own), *valid.items()):
        for family in _FAMILY.split(text)[1:]:
            about, kind, *lines = family.strip("\n").split("\n")
            head = f"{about}\n{kind}\n"
            _, series = families.setdefault(about.partition(" ")[0], (head, {}))
            for line in lines:
                labelled = _labelled(line, _quoted(name)) if name else line
                labels, _, value = labelled.rpartition(" ")
                series.setdefault(labels, value)
    return "".join(
        f"# HELP {head}" + "".join(f"{labels} {value}\n" for labels, value in series.items())
        for head, series in families.values()
    )


def _valid(text: bytes) -> str:
    """Return the text if each family has its two lines of comments, and each series a number."""
    if text.count(b"\n") > _MOST_LINES:
        return ""
    try:
        said = text.decode()
    except UnicodeDecodeError:
        return ""
    begin, *families = _FAMILY.split(said)
    if begin or not all(_WHOLE.fullmatch(one) for one in families):
        return ""
    labels = (_LABEL.findall(line) for line in said.split("\n"))
    return said if all(len({*names}) == len(names) for names in labels) else ""


def _labelled(line: str, agent: str) -> str:
    if {"cluster", "agent"} & {*_LABEL.findall(line)}:
        unnamed, named = f'cluster="{ONLY}"', f"cluster={agent}"
        return _LABEL.sub(lambda one: one[0].replace(unnamed, named), line)
    found = _NAME.match(line)
    if found is None:
        return line
    name, brace = found.groups()
    return f"{name}{{agent={agent}{',' if brace else '}'}{line[found.end() :]}"


def _quoted(text: str) -> str:
    return '"' + text.replace("\\", r"\\").replace('"', r"\"") + '"'
