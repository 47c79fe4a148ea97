"""When each member served its clients, for history from before the service record.

Releases up to 0.6 stored only verdicts, and their history keeps the figures that it had.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Final

import numpy as np

from etcdscope.model import signal as signals
from etcdscope.model.disruption import Interval
from etcdscope.model.incident import Event, Level, MemberState, Verdict
from etcdscope.model.records import replace
from etcdscope.model.status import Condition, Service
from etcdscope.model.text.formatting import elapsed, join_with_and
from etcdscope.model.text.impact import ALIKE_SECONDS
from etcdscope.surfaces.view.chart_data import Drawn, TimeSpan
from etcdscope.surfaces.view.charts import BY_ID, Chart
from etcdscope.surfaces.view.service import MemberService, Period, joined_periods
from etcdscope.surfaces.view.shapes import ServesWord

# One of these has samples while the agent runs, even if no member answers.
OBSERVED_CHARTS: Final = (
    Chart("loop-lag", "process", "Delay of the agent", "s", signals.LOOP_LAG, "max"),
    BY_ID["db-size"],
)
# So many missing samples in a row mean that the agent did not run.
MISSING_SAMPLES: Final = 4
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


def service_by_verdicts(
    verdicts: Sequence[Event], span: TimeSpan, observed: Sequence[Drawn]
) -> tuple[MemberService, ...]:
    """Return the members by name. ``observed``: the ``OBSERVED_CHARTS`` of the span."""
    states = [(event.at, event.verdict) for event in verdicts if event.verdict]
    names = {member.id: member.name for _, one in states for member in one.members}
    gaps = [*_unobserved(observed, span)]
    found = (
        MemberService(
            member, name, joined_periods(_within(_periods(member, states, span), span, gaps))
        )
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
