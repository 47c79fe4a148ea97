"""The judgements as text."""

from collections.abc import Iterator, Sequence

from bench.impact.judge import Judgement
from bench.impact.transcript import transcript
from bench.markdown import table


def details(judgement: Judgement) -> str:
    """Return the transcript of a trial, each ruling, and its problems."""
    rulings = (
        f"{one.outcome:12}  {one.source}: {one.claim.sentence}{one.reason and f' ({one.reason})'}"
        for one in judgement.rulings
    )
    problems = (f"PROBLEM  {one}" for one in judgement.problems)
    return "\n".join((transcript(judgement.record), "", *dict.fromkeys(rulings), "", *problems))


def by_trial(judgements: Sequence[Judgement]) -> str:
    head = ("trial", "fault", "outage", "stated", "exits", "messages", "problems")
    return table(head, map(_row, judgements))


def _row(one: Judgement) -> Sequence[object]:
    stated = sorted({round(ruling.claim.seconds or 0) for ruling in one.lengths})
    return (
        one.record.plan.name,
        one.record.plan,
        f"{one.outage_s:.1f} s" if one.outage_s else "none",
        ", ".join(f"{seconds} s" for seconds in stated) or "none",
        len(one.exits),
        len(one.record.chat),
        len(one.problems),
    )


def counts(judgements: Sequence[Judgement]) -> str:
    """Return the table for docs/benchmarks.md."""
    groups = [[one for one in judgements if one.record.plan.members == n] for n in (1, 3)]
    columns = [dict(_counts(group)) for group in (*groups, judgements)]
    rows = ((name, *(column[name] for column in columns)) for name in columns[0])
    return table(("", "one member", "three members", "all"), rows)


def _counts(group: Sequence[Judgement]) -> Iterator[tuple[str, object]]:
    exits = sum(len(one.exits) for one in group)
    reported = exits - sum(len(one.unreported) for one in group)
    outages = [one for one in group if one.length_is_due]
    right = sum(one.length_is_right for one in outages)
    yield "Trials", len(group)
    yield "Chat messages", sum(len(one.record.chat) for one in group)
    yield "Claims that agree with the judge", sum(one.count("right") for one in group)
    yield "Claims that contradict it", sum(one.count("contradicted") for one in group)
    yield (
        "Sentences about users that were not judged",
        sum(one.count("not judged") for one in group),
    )
    yield "Exits of controllers that a message reported", f"{reported} of {exits}"
    yield "Outages whose stated length was within 3 s or 10 %", f"{right} of {len(outages)}"
    yield "Trials without any problem", sum(not one.problems for one in group)
