"""When each member served its clients, according to the verdicts that were reported."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import Final

import numpy as np

from etcdscope.model import signal as signals
from etcdscope.model.incident import Event, Level, MemberState, Verdict
from etcdscope.model.records import replace
from etcdscope.model.status import Condition, Service
from etcdscope.model.text.formatting import elapsed, join_with_and
from etcdscope.store.reader import HistoryReader
from etcdscope.surfaces.view.chart_data import Drawn, TimeSpan
from etcdscope.surfaces.view.charts import BY_ID, Chart
from etcdscope.surfaces.view.shapes import ServesWord

# So many events are read of a span, and searched for the verdict that held before it.
MOST_EVENTS, EVENTS_BACK = 1_000, 100
# A span may end now, and the newest verdict is from that very moment or just after it.
LATE_SECONDS: Final = 5.0
# One of these has samples while the agent runs, even if no member answers.
OBSERVED_CHARTS: Final = (
    Chart("loop-lag", "process", "Delay of the agent", "s", signals.LOOP_LAG, "max"),
    BY_ID["db-size"],
)
# So many missing samples in a row mean that the agent did not run.
MISSING_SAMPLES: Final = 4
# Members whose times differ by less than this are named together.
ALIKE_SECONDS: Final = 3.0
# The ways to fail clients, the worst first, as they follow "m1".
FAILURES: Final[Mapping[ServesWord, str]] = {
    "not at all": "did not serve clients",
    "reads only": "refused writes",
    "badly": "served clients slowly or with errors",
}
_WORDS: Final[Mapping[str, ServesWord]] = {
    Service.WELL: "well",
    Service.BADLY: "badly",
    Service.NOT_AT_ALL: "not at all",
}
Interval = tuple[float, float]


@dataclass(frozen=True, slots=True)
class Period:
    """``condition``: that of the member, if it explains why it did not serve well."""

    begin: float
    end: float
    serves: ServesWord
    condition: str = ""


@dataclass(frozen=True, slots=True)
class MemberService:
    id: str
    name: str
    periods: tuple[Period, ...]

    def seconds(self, serves: ServesWord, span: Interval) -> float:
        parts = (one for one in self.periods if one.serves == serves)
        return sum(max(min(one.end, span[1]) - max(one.begin, span[0]), 0.0) for one in parts)


async def stored_verdicts(
    archive: HistoryReader, stored_as: Iterable[str], span: TimeSpan
) -> list[Event]:
    """Return the verdicts within the span, after the one that held at its beginning."""
    events: list[Event] = []
    end = span.end + LATE_SECONDS
    for name in stored_as:
        events += (within := await archive.events(name, span.begin, end, MOST_EVENTS))
        if len(within) < MOST_EVENTS:  # otherwise the beginning of the span stays unknown
            events += await archive.events(name, 0.0, span.begin, EVENTS_BACK)
    return verdicts_in(events, span)


def verdicts_in(events: Iterable[Event], span: TimeSpan) -> list[Event]:
    """Like ``stored_verdicts``, for events that are at hand."""
    end = span.end + LATE_SECONDS
    verdicts = sorted((e for e in events if e.verdict and e.at < end), key=lambda e: e.at)
    earlier = sum(event.at < span.begin for event in verdicts)
    return verdicts[max(earlier - 1, 0) :]


def service_of(
    verdicts: Sequence[Event], span: TimeSpan, observed: Sequence[Drawn]
) -> tuple[MemberService, ...]:
    """Return the members by name. ``observed``: the ``OBSERVED_CHARTS`` of the span."""
    states = [(event.at, event.verdict) for event in verdicts if event.verdict]
    names = {member.id: member.name for _, one in states for member in one.members}
    gaps = [*_unobserved(observed, span)]
    found = (
        MemberService(member, name, _joined(_within(_periods(member, states, span), span, gaps)))
        for member, name in names.items()
    )
    return tuple(sorted((one for one in found if one.periods), key=lambda one: (one.name, one.id)))


def _periods(member: str, states: Sequence[tuple[float, Verdict]], span: TimeSpan) -> list[Period]:
    periods: list[Period] = []
    ends = [*(at for at, _ in states[1:]), span.end]
    for (at, verdict), end in zip(states, ends, strict=True):
        state = next((one for one in verdict.members if one.id == member), None)
        if state is None:
            continue
        serves, begin = _serves(state, verdict), at
        # A verdict is reported some time after a member has failed.
        since, before = state.condition_since or 0.0, periods[-1] if periods else None
        if before and serves == "not at all" and before.begin < since < before.end:
            periods[-1], begin = replace(before, end=since), since
        explains = serves != "well" and state.condition != Condition.SERVING
        periods.append(Period(begin, end, serves, state.condition if explains else ""))
    return periods


def _serves(member: MemberState, verdict: Verdict) -> ServesWord:
    """In a healthy cluster, no verdict is reported for the first successful read."""
    is_healthy = verdict.level is Level.OK and member.reachable
    serves = _WORDS.get(member.serves, "well" if is_healthy else "unknown")
    return "reads only" if verdict.under_alarm and serves in ("well", "badly") else serves


def _unobserved(charts: Sequence[Drawn], span: TimeSpan) -> Iterator[Interval]:
    """Yield when the agent did not run, so that its last verdict says nothing."""
    lines = [values for one in charts if one.source == "history" for _, _, values in one.lines]
    if not lines:  # verdicts are kept for longer than samples
        return
    seen = charts[0].at[~np.isnan(np.vstack(lines)).all(axis=0)].tolist()
    usual = float(np.median(np.diff(seen))) if len(seen) > 1 else np.inf
    for last, following in pairwise([span.begin, *seen, span.end]):
        if following - last > MISSING_SAMPLES * usual:
            yield last, following if following == span.end else following - usual


def _within(
    periods: Iterable[Period], span: TimeSpan, gaps: Sequence[Interval]
) -> Iterator[Period]:
    """Cut the periods to the span, and make them unknown in the gaps."""
    for one in periods:
        begin, end = max(one.begin, span.begin), min(one.end, span.end)
        cuts = sorted(at for gap in gaps for at in gap if begin < at < end)
        for first, last in pairwise([begin, *cuts, end] if begin < end else []):
            unseen = any(gap[0] <= first < gap[1] for gap in gaps)
            yield Period(first, last, "unknown") if unseen else replace(one, begin=first, end=last)


def _joined(periods: Iterable[Period]) -> tuple[Period, ...]:
    joined: list[Period] = []
    for one in periods:
        if joined and replace(joined[-1], begin=joined[-1].end, end=one.end) == one:
            joined[-1] = replace(joined[-1], end=one.end)
        else:
            joined.append(one)
    return tuple(joined)


def service_text(service: Sequence[MemberService], span: Interval) -> str:
    """Say for how long which members did not serve well in the span, or nothing if unknown."""
    sentences = [
        f"{names} {verb} for {elapsed(seconds)}."
        for serves, verb in FAILURES.items()
        for names, seconds in _alike(service, serves, span)
    ]
    unknown = [
        f"Whether {names} served clients is unknown for {elapsed(seconds)}."
        for names, seconds in _alike(service, "unknown", span)
        if seconds > ALIKE_SECONDS
    ]
    if sentences or unknown:
        return " ".join(sentences + unknown)
    return "No etcd member stopped serving clients." if service else ""


def _alike(
    service: Sequence[MemberService], serves: ServesWord, span: Interval
) -> Iterator[tuple[str, float]]:
    """Yield the names of the members that served in this way for equally long, and the time."""
    times = [(one.name, seconds) for one in service if (seconds := one.seconds(serves, span)) >= 1]
    while times:
        longest = max(seconds for _, seconds in times)
        names = [name for name, seconds in times if longest - seconds < ALIKE_SECONDS]
        times = [(name, seconds) for name, seconds in times if longest - seconds >= ALIKE_SECONDS]
        yield join_with_and(names), longest
