"""The table of a run, made from its raw results."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from statistics import mean
from typing import Final

from bench.beside_prometheus import results
from bench.beside_prometheus.judge import Verdict, judge, why_invalid
from bench.beside_prometheus.messages import from_alertmanager, from_etcdscope
from bench.beside_prometheus.results import Delivery, MachineLoad, Run, Trial
from bench.beside_prometheus.rows import ROWS, Row
from bench.markdown import table

MONITORS: Final = {"etcdscope": from_etcdscope, "Prometheus": from_alertmanager}
NOT_APPLICABLE: Final = "–"


@dataclass(frozen=True, slots=True)
class Outcome:
    """One row with a verdict for each monitor. ``invalid``: why they must not be counted."""

    row: Row
    trial: Trial
    invalid: str
    verdicts: dict[str, Verdict]


def outcomes(folder: Path) -> list[Outcome]:
    wanted = results.read(folder / results.RUN, Run).rows
    deliveries = results.read_lines(folder / results.DELIVERIES, Delivery)
    found = []
    for row in (row for row in ROWS if row.id in wanted):
        trial = results.read(folder / row.id / results.TRIAL, Trial)
        verdicts = {
            name: judge(row, trial, messages(deliveries, trial.cluster))
            for name, messages in MONITORS.items()
        }
        found.append(Outcome(row, trial, why_invalid(row, trial), verdicts))
    return found


def report(folder: Path, found: Sequence[Outcome]) -> str:
    """Return the tables, the totals, what spoils them, and how it was measured."""
    head = ["what happens"]
    for name in MONITORS:
        head += [f"{name}: message", "cause", "member"]
    valid = [one for one in found if not one.invalid]
    parts = (
        table(head, map(_cells, found)),
        _details(valid),
        "\n".join(_totals(name, valid) for name in MONITORS),
        "\n".join(_remarks(found)),
        _circumstances(folder),
    )
    return "\n\n".join(filter(None, parts))


def transcript(found: Sequence[Outcome]) -> str:
    """Return each text that was judged, so that a reader can check the verdicts."""
    lines = []
    for one in found:
        lines.append(f"## {one.row.title}\n")
        for name, verdict in one.verdicts.items():
            for message in (*verdict.early, *verdict.messages):
                text = message.text.replace("\n", "\n  ")
                lines.append(f"- {name}, {message.at - one.trial.onset:+.0f} s: {text}")
            if detail := verdict.with_detail:
                text = f"{detail.text}\n{detail.outcome}".strip().replace("\n", "\n  ")
                lines.append(f"- {name}, {detail.at - one.trial.onset:+.0f} s, detail: {text}")
        lines.append("")
    return "\n".join(lines)


def duration(seconds: float) -> str:
    return f"{seconds:.0f} s" if seconds < 120 else f"{seconds / 60:.1f} min"


def _cells(one: Outcome) -> list[str]:
    cells = [f"Harmless: {one.row.title}" if one.row.is_harmless else one.row.title]
    for verdict in one.verdicts.values():
        cells += ["no result", "", ""] if one.invalid else _verdict_cells(one.row, verdict)
    return cells


def _verdict_cells(row: Row, verdict: Verdict) -> list[str]:
    """Return message, cause and member. Bold marks a missed fault or a needless message."""
    first, cause = verdict.first_seconds, verdict.cause_seconds
    if first is None:
        return ["none" if row.is_harmless else "**none**", NOT_APPLICABLE, NOT_APPLICABLE]
    if row.is_harmless:
        return [f"**{duration(first)}**", NOT_APPLICABLE, NOT_APPLICABLE]
    named = "no" if cause is None else "yes" if cause == first else f"after {duration(cause)}"
    member = {True: "yes", False: "no", None: NOT_APPLICABLE}[verdict.member]
    return [duration(first), named, member]


def _details(valid: Sequence[Outcome]) -> str:
    """Return the table of what only some rows ask of a message; nothing without such rows."""
    rows = [
        [one.row.title, one.row.detail.title, *(_detail_cell(one, name) for name in MONITORS)]
        for one in valid
        if one.row.detail
    ]
    return table(["what happens", "a message says", *MONITORS], rows) if rows else ""


def _detail_cell(one: Outcome, monitor: str) -> str:
    message = one.verdicts[monitor].with_detail
    if message is None:
        return "no"
    when = f"after {duration(message.at - one.trial.onset)}"
    return when if message.text else f"{when}, with the end"


def _totals(name: str, valid: Sequence[Outcome]) -> str:
    faults = [one.verdicts[name] for one in valid if not one.row.is_harmless]
    harmless = [one.verdicts[name] for one in valid if one.row.is_harmless]
    members = [verdict.member for verdict in faults if verdict.member is not None]
    return (
        f"- {name}: a message for {sum(bool(one.messages) for one in faults)} of {len(faults)}"
        f" faults, the cause in {sum(one.cause_seconds is not None for one in faults)},"
        f" the member in {sum(members)} of {len(members)};"
        f" {sum(len(one.messages) for one in faults)} messages about faults in all;"
        f" a message for {sum(bool(one.messages) for one in harmless)} of {len(harmless)}"
        " harmless events."
    )


def _remarks(found: Sequence[Outcome]) -> Iterator[str]:
    for one in found:
        if one.invalid:
            yield f"- No result for `{one.row.id}`: {one.invalid}"
        if alerts := ", ".join(one.trial.pending_before):
            yield f"- Pending before `{one.row.id}` began, so it may have fired early: {alerts}"
        if alerts := ", ".join(one.trial.pending_after):
            yield f"- Pending when `{one.row.id}` ended, so it may have fired later: {alerts}"
        for name, verdict in one.verdicts.items():
            for message in verdict.early:
                first_line = message.text.partition("\n")[0]
                yield f"- {name} sent a message before `{one.row.id}` began: {first_line}"


def _circumstances(folder: Path) -> str:
    run = results.read(folder / results.RUN, Run)
    versions = ", ".join(f"{name} {version}" for name, version in run.versions.items())
    text = (
        f"{versions}. Raft heartbeat {run.heartbeat_ms} ms, warm-up"
        f" {duration(run.warm_up_seconds)}, window {duration(run.window_seconds)}."
    )
    if samples := results.read_lines(folder / results.MACHINE, MachineLoad):
        busy = [sample.busy for sample in samples]
        text += (
            f" The cores were {mean(busy):.0%} busy on average and {max(busy):.0%} at most,"
            f" at a load average of up to {max(sample.load_average for sample in samples):.1f}."
        )
    return text
