"""The state of a cluster at a past time, from the flight recorder or from samples.

The flight recorder keeps all readings for some days: the rebuilt state equals the original one. For
older times there is one sample every five seconds: numbers and roles, but no blind spots and no
quantiles. Incidents are shown as they were reported at that time, with the impact up to it.
"""

from collections.abc import Iterable, Sequence
from heapq import merge
from itertools import groupby, pairwise
from math import isnan
from statistics import median
from typing import Final, NamedTuple

from etcdscope.agent.store.charts import Wanted
from etcdscope.agent.store.reader import HistoryReader
from etcdscope.agent.views.incident_history import IncidentHistory
from etcdscope.core.detect.scrape_catalog import scrape_detectors
from etcdscope.core.detect.status.links import network
from etcdscope.core.detect.status.members import statuses
from etcdscope.core.diagnose.causes import CUT
from etcdscope.core.diagnose.impact import can_harm_clients, with_impact
from etcdscope.core.diagnose.lifecycle.state import OpenIncident, Tracking
from etcdscope.core.diagnose.member_state import statuses_of
from etcdscope.core.diagnose.risks import redundancy
from etcdscope.core.diagnose.runner import run_detectors
from etcdscope.core.diagnose.step import State
from etcdscope.core.diagnose.verdict import verdict
from etcdscope.model.cluster import Member, MemberList, Role
from etcdscope.model.disruption import ServiceRecord
from etcdscope.model.finding import Severity
from etcdscope.model.incident import Event, Incident, MemberState, Verdict
from etcdscope.model.persisted import PersistedState
from etcdscope.model.protocols import Evaluation
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.runs import starts_a_run
from etcdscope.model.signal import ALARMS, MEMBER_LIST, REVISION, TABLE, Kind, Signal
from etcdscope.model.source import STEADY_SCRAPE_SECONDS, SourceName
from etcdscope.model.timeseries.sliding import slide
from etcdscope.model.timeseries.window import Window

# Seconds of readings to load: detectors need longer ones only for slow trends.
LOOKBACK: Final = 125.0
LOOKBACK_SCRAPES: Final = 5
# Seconds without an evaluation after which there is no state. A steady cluster has one a round.
GAP: Final = STEADY_SCRAPE_SECONDS + 5.0
# Seconds of samples to load.
SAMPLED: Final = GAP
# The last verdict is looked for among so many events: first a few, then many.
EVENTS_SEARCHED: Final = (20, 2_000)
_MEMBER_LIST_SOURCES: Final = (SourceName.MEMBERS, SourceName.PROMETHEUS)


async def incidents_at(history: IncidentHistory, at: float) -> tuple[Incident, ...]:
    """Return the incidents that were open at that time, as they were reported then."""
    found = []
    for one in await history.incidents(at, at + 0.001):
        if one.closed_at is not None and one.closed_at <= at:
            continue
        versions = [e.incident for e in await history.events_of(one) if e.at <= at and e.incident]
        found.append(replace(versions[-1] if versions else one, closed_at=None, note=""))
    return tuple(found)


def with_impact_until(state: State, record: ServiceRecord, at: float) -> State:
    """Measure the incidents up to that time, since a report has the figures of its own moment."""
    if not state.incidents or at < record.began:
        return state
    so_far = tuple(
        replace(one, until=min(one.until, at), ongoing=one.ongoing or one.until > at)
        for one in record.disruptions
        if one.began <= at
    )
    then, left = replace(record, disruptions=so_far), redundancy(state.window)
    critical = any(one.severity is Severity.CRITICAL for one in state.incidents)
    measured = [
        with_impact(one, then, left, beside_critical=critical) if can_harm_clients(one) else one
        for one in state.incidents
    ]
    return _as_then(state, state.window, measured)


class Recorded(NamedTuple):
    """What the flight recorder has of the time before a moment.

    ``members``: those of the last verdict before the evaluations. The member list itself may be far
    older: it cannot be read during an outage, and Prometheus' is recorded only when it changes.
    """

    evaluations: Sequence[Evaluation]
    members: Sequence[MemberState] = ()


async def recorded_before(
    archive: HistoryReader, stored_as: Sequence[str], at: float, interval: float = 0.0
) -> Recorded | None:
    """Return what one run of the agent evaluated just before a time, None if there is nothing.

    ``interval`` is Prometheus' scrape interval, or 0.
    """
    lookback = max(LOOKBACK, LOOKBACK_SCRAPES * interval)
    # A run continues under another name once it knows the cluster's id.
    by_name = {
        name: [e async for e in archive.evaluations(name, at - lookback, at + 0.001)]
        for name in stored_as
    }
    found = list(merge(*by_name.values(), key=lambda evaluation: evaluation.now))
    run = max(_runs(found), key=lambda run: run[-1].now, default=None)
    if run is None or run[-1].now < at - GAP - interval:
        return None
    if starts_a_run(run[0]):
        return Recorded(run)
    first_name = next(name for name, stored in by_name.items() if run[0] in stored)
    return Recorded(run, await members_at(archive, first_name, run[0].now))


def _runs(evaluations: Sequence[Evaluation]) -> list[list[Evaluation]]:
    """Split at each restart. Under Prometheus, a new run evaluates the last minutes again."""
    runs: list[list[Evaluation]] = []
    for evaluation in evaluations:
        if not runs or starts_a_run(evaluation) or evaluation.now < runs[-1][-1].now:
            runs.append([])
        runs[-1].append(evaluation)
    return runs


async def members_at(archive: HistoryReader, name: str, at: float) -> Sequence[MemberState]:
    """Return the members of the last verdict that was reported by that time."""
    reported = await verdict_at(archive, [name], at)
    return reported.members if reported else ()


async def verdict_at(archive: HistoryReader, stored_as: Sequence[str], at: float) -> Verdict | None:
    """Return the last verdict with members that was reported by that time."""
    found = [event for name in stored_as if (event := await _verdict_event(archive, name, at))]
    return max(found, key=lambda event: event.at).verdict if found else None


async def _verdict_event(archive: HistoryReader, name: str, at: float) -> Event | None:
    for limit in EVENTS_SEARCHED:
        for event in reversed(await archive.events(name, 0.0, at + 0.001, limit)):
            if event.verdict and event.verdict.members:
                return event
    return None


async def with_reported_backup(
    state: State, archive: HistoryReader, stored_as: Sequence[str]
) -> State:
    """Take the backup from the verdict of that time, because the samples do not have it."""
    reported = await verdict_at(archive, stored_as, state.window.now)
    backup = reported.backup if reported else None
    return replace(state, verdict=state.verdict and replace(state.verdict, backup=backup))


def rebuilt(start: State, recorded: Recorded, incidents: Sequence[Incident]) -> State:
    """Return the state after the last of the evaluations, which is the one that was shown."""
    evaluations = recorded.evaluations
    window = replace(
        _window_of(recorded.members, start.window.persisted),
        began=evaluations[0].now,
        interval=scrape_interval(evaluations, start.window.interval),
    )
    # A cut link lowers the margin, and shows only from one scrape to the next.
    may_be_cut = any(not CUT.isdisjoint((one.cause, *one.effects)) for one in incidents)
    for batch in [[one] for one in evaluations] if may_be_cut else _batches(evaluations):
        readings = [reading for evaluation in batch for reading in evaluation.readings]
        window = slide(window, readings, batch[-1].now)
        if may_be_cut:
            window = replace(window, statuses=statuses(window), network=network(window))
    window = replace(window, statuses=statuses_of(incidents), memo={})
    # The detectors, the verdict and the view need the same facts, and no reading will follow.
    window = replace(window, statuses=statuses(window), memo={})
    detectors = scrape_detectors(window.interval) if window.interval else start.detectors
    judged = run_detectors(detectors, window, start.limits)
    return _as_then(replace(start, judged=judged), window, incidents)


def _batches(evaluations: Sequence[Evaluation]) -> list[Sequence[Evaluation]]:
    """Split into as few batches as give the window the same members as single evaluations would.

    Which member list is trusted depends on when it is read, unless all are alike. So a batch ends
    with the first and with the last of each series of equal lists, and wherever lists disagree.
    """
    listing = [(n, lists) for n, one in enumerate(evaluations, 1) if (lists := _member_lists(one))]
    ends = {0, len(evaluations)}
    for lists, alike in groupby(listing, key=lambda one: one[1]):
        numbers = [number for number, _ in alike]
        ends.update(numbers if len(lists) > 1 else (numbers[0], numbers[-1]))
    return [evaluations[begin:end] for begin, end in pairwise(sorted(ends))]


def _member_lists(evaluation: Evaluation) -> set[tuple[Member, ...]]:
    return {
        one.value.members
        for reading in evaluation.readings
        if reading.source in _MEMBER_LIST_SOURCES
        for one in reading.observations
        if one.signal is MEMBER_LIST and isinstance(one.value, MemberList)
    }


def _window_of(members: Sequence[MemberState], persisted: PersistedState) -> Window:
    peer_urls = {m.id: m.peer_urls for m in persisted.members}
    return Window(
        members=tuple(
            Member(
                m.id,
                "" if m.name == m.id else m.name,
                peer_urls.get(m.id, ()),
                (m.endpoint,) if m.endpoint else (),
                m.is_learner,
            )
            for m in members
        ),
        endpoints={m.endpoint: m.id for m in members if m.endpoint},
        persisted=PersistedState(roster=persisted.roster),
    )


def scrape_interval(evaluations: Sequence[Evaluation], today: float) -> float:
    """Return Prometheus' scrape interval at that time, or 0 if the agent polled the members."""
    scrapes: dict[str, list[float]] = {}
    for reading in (one for evaluation in evaluations for one in evaluation.readings):
        if reading.source is SourceName.STATUS:
            return 0.0
        if reading.source is SourceName.METRICS:
            scrapes.setdefault(reading.endpoint, []).append(reading.at)
    steps = [after - before for times in scrapes.values() for before, after in pairwise(times)]
    return float(round(median(steps))) if steps else today


def _as_then(start: State, window: Window, incidents: Sequence[Incident]) -> State:
    followed = tuple(OpenIncident(one, frozenset()) for one in incidents)
    return replace(
        start,
        window=window,
        tracking=Tracking(open=followed),
        blind={},
        verdict=verdict(window, incidents, start.limits),
    )


# --- from samples --------------------------------------------------------------------------------


class Sampled(NamedTuple):
    """The last samples of each member before a moment."""

    readings: Sequence[Reading]
    members: Sequence[MemberState]


async def sampled(
    archive: HistoryReader, stored_as: Sequence[str], at: float, today: Window
) -> Sampled | None:
    """Return the samples of the members that the cluster had then, None if there are none."""
    span = (at - SAMPLED - today.interval, at)
    for name in stored_as:
        members = await members_at(archive, name, at) or _persisted_members(today.persisted)
        urls = {member.id: member.endpoint for member in members}
        known = [
            one
            for one in await archive.known_series(name)
            if one.member in urls and one.signal in TABLE
        ]
        if not known:
            continue
        seen: dict[str, list[Observation]] = {}
        await _numbers(archive, name, span, known, seen)
        await _words(archive, name, span, known, seen)
        if seen:
            readings = [
                Reading(
                    SourceName.STATUS, urls[member], at, 0.0, member, _with_alarms(observations)
                )
                for member, observations in sorted(seen.items())
                if _is_reachable(member, members)
            ]
            return Sampled(readings, members)
    return None


def _with_alarms(observations: Sequence[Observation]) -> tuple[Observation, ...]:
    """Alarms are not sampled. If Status was read, the incidents of that time show them."""
    was_read = any(one.signal is REVISION for one in observations)
    return (*observations, Observation(ALARMS, ())) if was_read else tuple(observations)


def _persisted_members(persisted: PersistedState) -> list[MemberState]:
    """Return the members for a history without verdicts, such as one in a Prometheus."""
    return [
        MemberState(m.id, m.name, (m.client_urls or ("",))[0], Role.UNKNOWN, reachable=True)
        for m in persisted.members
    ]


def _is_reachable(member: str, members: Sequence[MemberState]) -> bool:
    """The last samples of a member that has just failed must not show it as up."""
    return any(one.id == member and one.reachable for one in members)


def from_samples(start: State, samples: Sampled, incidents: Sequence[Incident], at: float) -> State:
    """Return the state at a time by its samples."""
    persisted = start.window.persisted
    window = _window_of(samples.members, persisted)
    window = replace(
        window, began=at - LOOKBACK, persisted=persisted, statuses=statuses_of(incidents)
    )
    return _as_then(start, replace(slide(window, samples.readings, at), memo={}), incidents)


async def _numbers(
    archive: HistoryReader,
    name: str,
    span: tuple[float, float],
    known: Iterable[Wanted],
    seen: dict[str, list[Observation]],
) -> None:
    wanted = [
        replace(w, how="last") for w in known if TABLE[w.signal].kind in (Kind.GAUGE, Kind.COUNTER)
    ]
    found = await archive.charts(name, wanted, begin=span[0], end=span[1], step=5.0)
    for one, points in zip(wanted, found, strict=True):
        values = [v for v in points.value.tolist() if not isnan(v)]
        if values:
            _add(seen, one, TABLE[one.signal], values[-1])


async def _words(
    archive: HistoryReader,
    name: str,
    span: tuple[float, float],
    known: Iterable[Wanted],
    seen: dict[str, list[Observation]],
) -> None:
    for one in known:
        if TABLE[one.signal].kind is Kind.STATE:
            runs = await archive.runs(
                name, one.member, one.signal, one.key, begin=span[0], end=span[1]
            )
            if runs:
                _add(seen, one, TABLE[one.signal], runs[-1].word)


def _add(
    seen: dict[str, list[Observation]], one: Wanted, signal: Signal, value: float | str
) -> None:
    seen.setdefault(one.member, []).append(Observation(signal, value, one.key))
