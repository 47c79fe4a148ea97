"""Label matchers in Alertmanager's syntax, such as ``severity="critical", cluster=~"prod-.*"``."""

import re
from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import Final, cast

import re2
from msgspec import Struct

from etcdscope.inputs.errors import SettingsError
from etcdscope.model.finding import Severity
from etcdscope.model.text.printable import one_line

# ``alertname`` is the label under which Alertmanager gets the cause.
CAUSE_LABELS: Final = ("cause", "alertname")
BUILT_IN_LABELS: Final = ("cluster", "cluster_id", "severity", "member", *CAUSE_LABELS)
MAX_LENGTH: Final = 4_096
# In one configuration file. Each incident is compared with all of them.
MAX_MATCHERS: Final = 10_000

_QUOTED: Final = r'"(?>(?:[^"\\]++|\\.)*)"'
_MATCHER: Final = re.compile(
    rf'\s*+({_QUOTED}|[^\s=!~,"{{}}]++)\s*+(=~|!~|!=|=)\s*+({_QUOTED}|(?>(?:[^",\\]++|\\.?)*))\s*+(?:,|\Z)',
    re.DOTALL,
)
# Alertmanager's classic parser takes these for the value, which then never matches: a==b, a='b',
# and a=b c=d.
_MISTAKEN_VALUE: Final = re.compile(r"^[='“”]|\s\w++\s*+[=!]")
_ESCAPES: Final = {r"\\": "\\", r"\"": '"', r"\n": "\n"}


class LabelMatcher(Struct, frozen=True):
    """One condition. A regular expression must match the whole value; a missing label is empty."""

    name: str
    operator: str
    value: str

    def matches(self, labels: Mapping[str, str]) -> bool:
        value = labels.get(self.name, "")
        if self.operator.endswith("~"):
            is_match = _compiled(self.value).fullmatch(value) is not None
        else:
            is_match = value == self.value
        return is_match != self.operator.startswith("!")

    def __str__(self) -> str:
        name = self.name if re.fullmatch(r"[\w./-]+", self.name) else _quoted(self.name)
        return f"{name}{self.operator}{_quoted(self.value)}"


def all_match(matchers: Iterable[LabelMatcher], labels: Mapping[str, str]) -> bool:
    return all(matcher.matches(labels) for matcher in matchers)


def selects_cluster(matchers: Iterable[LabelMatcher], name: str, labels: Mapping[str, str]) -> bool:
    """Return whether the name and the labels of a cluster allow its incidents to match."""
    of_cluster = (m for m in matchers if m.name == "cluster" or m.name not in BUILT_IN_LABELS)
    return all_match(of_cluster, {**labels, "cluster": name})


def parse_matchers(texts: Iterable[str], limit: int = MAX_MATCHERS) -> tuple[LabelMatcher, ...]:
    """Parse texts with one or several matchers each. Errors: ``SettingsError``.

    ``limit``: how many of ``MAX_MATCHERS`` are left.
    """
    matchers: list[LabelMatcher] = []
    for text in texts:
        if len(text) > MAX_LENGTH:
            raise SettingsError(f"A matcher may have at most {MAX_LENGTH} characters.")
        rest = text.strip()
        if rest.startswith("{") and rest.endswith("}"):
            rest = rest[1:-1].strip()
        while rest:
            match = _MATCHER.match(rest)
            if match is None or (match[3][:1] != '"' and _MISTAKEN_VALUE.search(match[3])):
                raise SettingsError(
                    f'{one_line(text, 200)} is not a matcher. Write LABEL="VALUE" with =, !=, =~'
                    " or !~, and separate matchers with commas."
                )
            matcher = LabelMatcher(_unquoted(match[1]), match[2], _unquoted(match[3].strip()))
            if len(matchers) >= limit:
                raise SettingsError(f"There may be at most {MAX_MATCHERS:,} matchers in all.")
            matchers.append(matcher)
            rest = rest[match.end() :]
    for matcher in matchers:
        _validate(matcher)
    return tuple(matchers)


def _validate(matcher: LabelMatcher) -> None:
    if matcher.operator.endswith("~"):
        try:
            _compiled(matcher.value)
        except (re2.error, UnicodeError):
            raise SettingsError(f"{matcher} is not a valid regular expression (RE2).") from None
    elif matcher.name == "severity" and matcher.value not in map(str, Severity):
        raise SettingsError(f"{matcher}: the severities are info, warning and critical.")


@lru_cache(maxsize=4_096)
def _compiled(pattern: str) -> re.Pattern[str]:
    options = re2.Options()
    options.log_errors = False
    options.max_mem = 1 << 20
    return cast("re.Pattern[str]", re2.compile(pattern, options))


def _unquoted(text: str) -> str:
    bare = text[1:-1] if text.startswith('"') else text
    return re.sub(r"\\.", lambda match: _ESCAPES.get(match[0], match[0]), bare)


def _quoted(text: str) -> str:
    for escape, character in _ESCAPES.items():
        text = text.replace(character, escape)
    return f'"{text}"'
