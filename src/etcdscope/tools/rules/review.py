"""The result of an audit, as text and as JSON."""

from collections.abc import Iterator

from msgspec import Struct
from rich.text import Text

from etcdscope.model.text.formatting import join_with_and
from etcdscope.output.terminal.lines import EMPTY, WrappedLine, fold, line
from etcdscope.tools.rules.audit import Audit


class RemarkObject(Struct, frozen=True):
    """``problem``: a word that stays the same, for scripts."""

    problem: str
    says: str


class AuditedObject(Struct, frozen=True):
    """A rule about etcd; without remarks it is right."""

    name: str
    remarks: tuple[RemarkObject, ...]


class AuditObject(Struct, frozen=True):
    """What `etcdscope rules audit --json` prints. ``missing``: alerts that would add something."""

    rules: tuple[AuditedObject, ...]
    missing: dict[str, str]


def audit_object(found: Audit) -> AuditObject:
    return AuditObject(
        tuple(
            AuditedObject(one.rule.name, tuple(RemarkObject(*r) for r in one.remarks))
            for one in found.rules
        ),
        {rule.alert: rule.annotations["summary"] for rule in found.missing},
    )


def text(found: Audit, width: int | None) -> list[Text]:
    """Return the remarks rule by rule, then what no rule reports."""
    return fold(_lines(found), width)


def _lines(found: Audit) -> Iterator[WrappedLine]:
    if not found.rules:
        yield line("", "None of these rules is about etcd.")
    for one in found.rules:
        if one.remarks:
            yield line("", (one.rule.name, "bold"))
            yield from (line("  △ ", remark.says) for remark in one.remarks)
            yield EMPTY
    if right := [one.rule.name for one in found.rules if not one.remarks]:
        yield line("✓ ", f"Without remarks: {join_with_and(right)}.")
    if found.missing:
        yield EMPTY
        yield line("", ("They do not report", "bold"), "; `etcdscope rules` prints alerts for it:")
        yield from (line("  · ", one.annotations["summary"]) for one in found.missing)
