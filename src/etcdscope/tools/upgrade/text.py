"""``etcdscope upgrade`` as text and as JSON."""

from collections.abc import Iterator, Sequence
from typing import Any

from msgspec import Struct
from rich.text import Text

from etcdscope.model.incident import Level, Step
from etcdscope.model.public.contract import BlindSpotLine, VerdictWord, blind_spot_line
from etcdscope.model.public.json_schemas import schema_of
from etcdscope.model.public.reshaping import Moment, moment, reshape
from etcdscope.output.terminal.fleet_lines import ClusterLine
from etcdscope.output.terminal.lines import EMPTY, WrappedLine, fold, line, runbook_lines
from etcdscope.output.terminal.symbols import DIM, LEVELS, WORST_FIRST
from etcdscope.output.terminal.text import blind_spot_lines, verdict_line
from etcdscope.tools.upgrade.results import Check, UpgradeReport


class UpgradeCheckObject(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One reason: ``critical`` prevents the upgrade, ``unknown`` could not be observed.

    ``before``: the version of etcd that its steps must precede.
    """

    id: str
    level: VerdictWord
    summary: str
    why: tuple[str, ...]
    steps: tuple[Step, ...]
    before: str | None = None


class UpgradeObject(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What ``etcdscope upgrade --json`` prints. ``checks`` stand in the order of their steps.

    ``path``: the releases to install, one after the other. ``steps``: the upgrade, where it may
    begin.
    """

    at: Moment
    target: str
    level: VerdictWord
    ready: bool
    summary: str
    cluster: str | None = None
    version: str | None = None
    path: tuple[str, ...]
    checks: tuple[UpgradeCheckObject, ...]
    steps: tuple[Step, ...]
    notes: tuple[str, ...]
    blind_spots: tuple[BlindSpotLine, ...]
    cluster_name: str = ""  # only if several clusters were checked


def schema() -> dict[str, Any]:
    return schema_of("upgrade", "What etcdscope upgrade --json prints", UpgradeObject)


def objects(report: UpgradeReport, cluster_name: str = "") -> UpgradeObject:
    verdict = report.verdict
    return reshape(
        UpgradeObject,
        report,
        cluster_name=cluster_name,
        at=moment(report.at),
        level=report.level.value,
        ready=report.level in (Level.OK, Level.WARNING),
        cluster=verdict.cluster or None,
        version=verdict.version or None,
        checks=tuple(
            reshape(UpgradeCheckObject, check, level=check.level.value) for check in report.checks
        ),
        blind_spots=tuple(
            blind_spot_line(spot, report.at, verdict.cluster, verdict.names)
            for spot in report.blind_spots
        ),
    )


def text(
    report: UpgradeReport, notices: Sequence[str] = (), width: int | None = None
) -> list[Text]:
    """Return what is printed: the verdict, what to do first in its order, then the upgrade."""
    lines = [verdict_line(report.level, report.summary), *_cluster_facts(report), EMPTY]
    for number, check in enumerate(report.checks, 1):
        lines += [*_check(number, check), EMPTY]
    if report.steps:
        lines += [line("", ("the upgrade", "bold")), *runbook_lines(report.steps), EMPTY]
    lines += blind_spot_lines(report.blind_spots, report.verdict.names)
    lines += [line("  note: ", note) for note in (*report.notes, *notices)]
    while lines[-1] == EMPTY:
        lines.pop()
    return fold(lines, width)


def fleet_line(report: UpgradeReport) -> ClusterLine:
    """Return the verdict with its worst reason, and the version that runs now."""
    worst = min(report.checks, key=lambda check: WORST_FIRST.index(check.level), default=None)
    is_new = worst and worst.summary not in report.summary
    reason = f" {worst.summary}." if worst and is_new else ""
    version = report.verdict.version
    return ClusterLine(
        report.level.exit_code, report.summary + reason, version and f"etcd {version}"
    )


def _cluster_facts(report: UpgradeReport) -> Iterator[WrappedLine]:
    verdict = report.verdict
    known = [
        f"cluster {verdict.cluster}" if verdict.cluster else "",
        f"{len(verdict.members)} members" if len(verdict.members) > 1 else "",
        f"etcd {' → '.join((verdict.version, *report.path))}" if verdict.version else "",
    ]
    if shown := " · ".join(filter(None, known)):
        yield line("  ", (shown, DIM))


def _check(number: int, check: Check) -> Iterator[WrappedLine]:
    sign = LEVELS[check.level]
    head = Text.assemble(f"{number}. ", (f"{sign.shape} ", sign.style))
    yield WrappedLine(head, Text(f"{check.summary}.", "bold"))
    yield from (line("     + ", why) for why in check.why)
    yield from runbook_lines(check.steps, "     ")
