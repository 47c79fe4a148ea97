"""Recognizes manifests, rules and scripts, which mention errors without reporting them.

A text counts as such a document only as a whole. With a log line or a command's error beside it,
it is a user's report, in which the settings may explain the error.
"""

from collections.abc import Iterable, Iterator
from typing import Final, Literal, NamedTuple

from etcdscope.model.text.regex import regex
from etcdscope.tools.explain.paste.cleanup.prompts import HOST_PROMPT
from etcdscope.tools.explain.paste.reading.evidence import HEAD_BYTES, PastedText

DocumentKind = Literal["manifest", "rules", "script", "unit", "configuration"]

# What an unindented line of YAML, of a Helm template or of formatted JSON can be.
_TOP_LEVEL: Final = regex(
    r"#.*|```\w*+|---.*|- .*|\{\{.*|[\[\]{},]++|(?:name|description): .*"
    r"""|(?!error|panic|fatal)[a-z][\w.\-/]*+:(?: ++(?:["'\[{#].*|\S++(?: ++#.*)?))?"""
)
_UNIT_LINE: Final = regex(r"#|\[\w++\]$|[A-Z]\w++=|--")
_KEY: Final = regex(r'^([ \-]*+)"?([\w.\-/]++)"?:(?: |$)')
_KINDS_BY_KEYS: Final[dict[tuple[str, ...], DocumentKind]] = {
    ("expr", "alert"): "rules",
    ("expr", "record"): "rules",
    ("apiVersion", "kind"): "manifest",
    ("apiVersion", "spec"): "manifest",
    ("services", "image"): "configuration",  # Compose
    ("image", "repository"): "configuration",  # the values of a chart
    ("panels", "targets"): "configuration",  # a dashboard
    ("jobs", "steps"): "configuration",  # a workflow
    ("hosts", "tasks"): "configuration",  # a playbook
}
_COMMAND_FAILED: Final = regex(r"(?:[Ee]rror|panic|curl): |\S++: line \d++: |\$ ")
# These can be a fault by themselves.
_RISKY_FLAG: Final = regex(r" *+- --(?:force-new-cluster|etcd-servers-overrides)")
# Kubernetes writes these into a status or an event.
_REPORT_KEYS: Final = frozenset({"message", "reason", "note"})
# Below these keys is what a person has defined, or how an earlier container ended.
_NO_REPORT_KEYS: Final = frozenset({"spec", "data", "stringData", "metadata", "lastState"})


class Document(NamedTuple):
    """``reports`` has the messages in the status of objects or in events, and risky settings.

    ``is_history``: they may be outdated, because events stay after their cause has gone.
    """

    kind: DocumentKind
    reports: str = ""
    is_history: bool = False


def document_in(paste: PastedText) -> Document | None:
    """Return the document that a text consists of, or None for any other text."""
    if any(
        line.parsed.level and line.parsed.stamp and _is_unindented(line.raw) for line in paste.lines
    ):
        return None
    lines = paste.head.decode(errors="replace").replace("\xa0", " ").splitlines()
    if len(paste.head) >= HEAD_BYTES:
        lines.pop()  # it is incomplete
    beyond_head = [line.raw for line in paste.lines if line.number > len(lines)]
    unindented = [line.rstrip() for line in lines + beyond_head if _is_unindented(line)]
    if unindented and unindented[0].startswith("#!"):
        was_run = any(_COMMAND_FAILED.match(line) or HOST_PROMPT.match(line) for line in unindented)
        return None if was_run else Document("script")
    if "[Service]" in unindented and all(_UNIT_LINE.match(line) for line in unindented):
        return Document("unit", "\n".join(line for line in lines if not line.startswith("#")))
    if not unindented or not all(_TOP_LEVEL.fullmatch(line) for line in unindented):
        return None
    keys = {key[2] for key in map(_KEY.match, lines) if key}
    kind = next((kind for own, kind in _KINDS_BY_KEYS.items() if keys.issuperset(own)), None)
    if kind != "manifest":
        return Document(kind) if kind else None
    # Only samples are left of the later lines, so the keys above them are unknown.
    later = [report for line in beyond_head for report in _reports([line])]
    is_history = bool(later or keys & {"involvedObject", "regarding"})
    flags = [line for line in lines if _RISKY_FLAG.match(line)]
    return Document(kind, "\n".join([*flags, *_reports(lines), *later]), is_history)


def _is_unindented(line: str) -> bool:
    return bool(line[:1].strip())


def _reports(lines: Iterable[str]) -> Iterator[str]:
    """Yield each message or reason on one line, also if YAML has folded it."""
    block_indent, report = None, list[str]()
    for line in filter(str.strip, lines):
        key = _KEY.match(line)
        indent = len(line) - len(line.lstrip(" -"))
        if block_indent is not None and indent > block_indent:
            if report:
                report.append(line.strip())
            continue
        if report:
            yield " ".join(report)
        name = key[2] if key else ""
        block_indent = indent if name in _REPORT_KEYS | _NO_REPORT_KEYS else None
        report = [line.strip(" -")] if name in _REPORT_KEYS else []
    if report:
        yield " ".join(report)
