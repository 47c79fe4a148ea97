"""Weighs what etcdctl printed against its later outputs, and against the lines beside them."""

from collections.abc import Collection, Iterator
from typing import Final

from etcdscope.model.formatting import listed
from etcdscope.model.regex import regex
from etcdscope.paste.matching.situations import Match
from etcdscope.paste.outputs.comparisons import contradictions
from etcdscope.paste.outputs.rows import Printed
from etcdscope.paste.outputs.transcripts import newest
from etcdscope.paste.outputs.verdicts import verdict
from etcdscope.paste.ranking.candidates import reason_first, troubles
from etcdscope.paste.ranking.ranks import EVERYDAY, HARMLESS, PASSED, WORTH, Trouble
from etcdscope.paste.reading.evidence import PastedText
from etcdscope.reference import situations
from etcdscope.reference.entries import Entry, ErrorEntry, SituationEntry

_OF_LEADERS: Final = ("member-cut-off", "member-without-leader")
_ANSWER: Final = regex(r' is healthy: |[|│,] ++true\b|"raftTerm"')
_COMPLAINT: Final = regex(
    r"^Error: |unary invoker|^Failed to get the|is unhealthy: |alarm:[A-Z]|[|│,] ++false\b"
)


def with_outputs(outputs: list[Printed], logged: list[Trouble], text: PastedText) -> list[Trouble]:
    """Return what etcdctl printed and what stands beside it, the cause first."""
    current = newest(outputs)
    still = dict(map(verdict, current))
    still.update(contradictions(outputs, text.head.decode(errors="replace")))
    verdicts = dict(map(verdict, outputs)) | still
    if "term-rises" in still:
        verdicts.pop("term-high", None)
    judged = (Trouble(situations()[n].rank, Match(n, (), verdicts[n]), []) for n in verdicts)
    worst, *further = sorted(judged, key=lambda one: -one.rank)
    raised, _ = troubles(PastedText.of("\n".join(_alarms(outputs))))  # found by their lines
    if raised and raised[0].rank > worst.rank - 10:
        past = {one.what.name for one in logged if one.rank == PASSED}
        if any(_alarms(current)) and raised[0].what.name not in past:
            graver = (one for one in logged if one.rank > raised[0].rank)
            return [*graver, *raised, *_silent(current), *_by_now(further, still)]
        worst, further = raised[0], [worst, *further]
    logged = [one for one in logged if not _repeats_etcdctl(one.entry)]
    if worst.what.name in _OF_LEADERS:  # they have judged the column ERRORS
        logged = [one for one in logged if one.what.name != "no-quorum"]
    found = _by_now([worst, *further], still)
    if worst.rank >= HARMLESS > found[0].rank:
        return [*(one for one in logged if _outlasts_recovery(one, text)), *found]
    if _fails(worst) and any(len(one.rows) > 1 for one in current):
        # Of several endpoints, how many fail says more than why one of them does.
        logged = [one for one in logged if one.what.name != "connection refused"]
    _, *logged = reason_first([worst, *logged])
    # "All is healthy, so what does this line mean?"
    least = max(worst.rank, WORTH) if _fails(worst) else EVERYDAY
    beside = sorted((one for one in logged if one.rank > least), key=lambda one: -one.rank)
    return [*beside, *found]


def _silent(outputs: list[Printed]) -> list[Trouble]:
    """Return the endpoints that give no answer, while the others report an alarm."""
    errors = {row["endpoint"]: row["error"] for one in outputs for row in one.rows}
    errors |= {who: why for one in outputs for who, why in one.unreached.items()}
    silent = {who: why.strip() for who, why in errors.items() if why and "larm" not in why}
    if not silent:
        return []
    match = Match("endpoint-fails", (), {"who": listed(silent), "why": min(silent.values())})
    return [Trouble(situations()[match.name].rank, match, [])]


def _fails(finding: Trouble) -> bool:
    entry = finding.entry
    return finding.rank >= HARMLESS and not (isinstance(entry, SituationEntry) and entry.risk)


def _by_now(found: list[Trouble], still: Collection[str]) -> list[Trouble]:
    """Return the findings of etcdctl, the worst first; what no newest output shows is over."""
    now = (t if t.what.name in still else t._replace(rank=min(t.rank, PASSED)) for t in found)
    return sorted(now, key=lambda one: -one.rank)


def _outlasts_recovery(trouble: Trouble, text: PastedText) -> bool:
    """Return whether it comes after the last good answer, or is more than etcdctl's complaint."""
    answered = max((text.last(one) for one in text.lines if _ANSWER.search(one.raw)), default=0)
    return trouble.rank >= HARMLESS and any(
        text.last(one) > answered or not _COMPLAINT.search(one.raw) for one in trouble.lines
    )


def _repeats_etcdctl(entry: Entry) -> bool:
    """Return whether it only says that an endpoint failed or answered, as the output does."""
    return (
        isinstance(entry, ErrorEntry)
        and entry.said_by == "etcdctl"
        and (entry.vague > 0 or entry.normal)
    )


def _alarms(outputs: list[Printed]) -> Iterator[str]:
    for row in (row for output in outputs for row in output.rows):
        if alarm := row.get("alarm"):
            yield f"memberID:{row.get('id')} alarm:{alarm}"
        yield row.get("errors", "")
        yield row.get("error", "") if "larm" in row.get("error", "") else ""
