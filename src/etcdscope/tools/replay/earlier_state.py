"""Rebuilds what the agent knew in the middle of a run, as readings with which a replay begins."""

from collections.abc import Hashable, Sequence
from itertools import takewhile
from typing import Final

from etcdscope.agent.store.cluster_evaluations import ClusterEvaluations
from etcdscope.agent.store.long_series import restored
from etcdscope.agent.store.persisted import MEMORY
from etcdscope.agent.views import time_travel
from etcdscope.agent.views.incident_history import IncidentHistory
from etcdscope.core.diagnose.lifecycle.flapping import SOON_SECONDS
from etcdscope.core.diagnose.persist import persist
from etcdscope.core.diagnose.step import State
from etcdscope.model.cluster import Member, MemberList
from etcdscope.model.incident import Incident
from etcdscope.model.persisted import PersistedState
from etcdscope.model.reading import Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.runs import START_SIGNALS, starts_a_run
from etcdscope.model.signal import MEMBER_LIST, PERSISTED, RESUMED, SCRAPE_INTERVAL
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.sliding import slide
from etcdscope.model.timeseries.window import Window

# These are read rarely, only on a change, or not during an outage.
_LASTING_SOURCES: Final = frozenset(
    {SourceName.MEMBERS, SourceName.PROMETHEUS, SourceName.SELF}
    | {source for source in SourceName if source.fresh > 60.0}
)
_SEARCHED_SECONDS: Final = max(source.fresh for source in SourceName)
# This is enough for a poll of each member, and for two scrapes by any Prometheus.
_ONE_ROUND_SECONDS, _TWO_SCRAPES_SECONDS = 30.0, 660.0


async def earlier_state(stored: ClusterEvaluations, at: float) -> list[Reading]:
    """Return the readings for the time just before an evaluation; none before the very first."""
    readings = await _lasting_readings(stored, at - _ONE_ROUND_SECONDS)
    # Without the latest polls, the first evaluation would take every member for silent.
    async for evaluation in stored.between(at - _ONE_ROUND_SECONDS, at):
        if starts_a_run(evaluation):
            readings.clear()
        readings += map(_without_start_signals, evaluation.readings)
    own = []
    if persisted := await _persisted_state(stored, readings):
        own.append(Observation(PERSISTED, persisted))
    if incidents := await _incidents(stored, at - 0.002):
        own.append(Observation(RESUMED, (at, incidents)))
    return [
        *await restored(stored.archive, at, stored.keys),
        *await _with_membership(stored, readings, at),
        *([Reading(SourceName.SELF, "", at, observations=tuple(own))] if own else []),
    ]


async def _lasting_readings(stored: ClusterEvaluations, at: float) -> list[Reading]:
    """Return the run's last reading of each kind from those sources, in order of arrival."""
    latest: dict[tuple[SourceName, str, str, Hashable], Reading] = {}
    async for evaluation in stored.between(at - _SEARCHED_SECONDS, at, sources=_LASTING_SOURCES):
        if starts_a_run(evaluation):
            latest.clear()
        if dropped := evaluation.scope and evaluation.scope.dropped:
            latest = {kind: one for kind, one in latest.items() if kind[:2] not in dropped}
        for reading in map(_without_start_signals, evaluation.readings):
            signals = frozenset(one.signal for one in reading.observations)
            kind = reading.source, reading.endpoint, reading.member, signals
            latest.pop(kind, None)
            latest[kind] = reading
    return [*latest.values()]


def _without_start_signals(reading: Reading) -> Reading:
    kept = tuple(one for one in reading.observations if one.signal not in START_SIGNALS)
    return replace(reading, observations=kept)


async def _persisted_state(
    stored: ClusterEvaluations, readings: Sequence[Reading]
) -> PersistedState | None:
    """Return the ids and revisions when a member last answered, which reveal a later restore."""
    answers = [r.ended for r in readings if r.source is SourceName.MEMBERS and not r.failure]
    if not answers:
        return None
    until = max(answers)
    known = [r for r in readings if r.source in _LASTING_SOURCES and r.ended <= until]
    window, persisted = slide(Window(), known, until - _ONE_ROUND_SECONDS), PersistedState()
    async for evaluation in stored.between(until - _ONE_ROUND_SECONDS, until):
        window = slide(window, evaluation.readings, evaluation.now)
        persisted = persist(persisted, window)
    saved = [await stored.archive.recall(key, MEMORY) for key in stored.keys]
    changes = (c for one in saved if isinstance(one, PersistedState) for c in one.changes)
    return replace(persisted, changes=tuple(change for change in changes if change.at < until))


async def _incidents(stored: ClusterEvaluations, at: float) -> tuple[Incident, ...]:
    """Return the open incidents, and those that had closed so recently that they can recur."""
    keys = tuple(stored.keys)
    history = IncidentHistory(lambda: State(()), stored.archive, lambda: keys)
    recent = await history.incidents(at - SOON_SECONDS, at)
    closed = (
        one for one in recent if one.closed_at and one.closed_at <= at and not one.merged_into
    )
    return (*await time_travel.incidents_at(history, at), *closed)


async def _with_membership(
    stored: ClusterEvaluations, readings: Sequence[Reading], at: float
) -> list[Reading]:
    """Add a fresh member list, since a window ignores an old one, and the scrape interval."""
    if slide(Window(), readings, at).members and not _is_scraped(readings):
        return [*readings]
    latest = {one.signal: one.value for reading in readings for one in reading.observations}
    listed = latest.get(MEMBER_LIST)
    members = listed.members if isinstance(listed, MemberList) else await _reported(stored, at)
    if not members:
        return [*readings]
    member_list = Observation(MEMBER_LIST, MemberList(members))
    if not _is_scraped(readings):
        ids = {url: one.id for one in members for url in one.client_urls}  # failures have no id
        polls = (replace(r, member=r.member or ids.get(r.endpoint, "")) for r in readings)
        return [*polls, Reading(SourceName.SELF, "", at, observations=(member_list,))]
    if (interval := latest.get(SCRAPE_INTERVAL)) is None:
        interval = await _scrape_interval(stored, at)
    observations = member_list, Observation(SCRAPE_INTERVAL, interval)
    return [*readings, Reading(SourceName.PROMETHEUS, "", at, observations=observations)]


def _is_scraped(readings: Sequence[Reading]) -> bool:
    return not any(one.source in (SourceName.STATUS, SourceName.MEMBERS) for one in readings)


async def _reported(stored: ClusterEvaluations, at: float) -> tuple[Member, ...]:
    """Return the members of the last verdict, which outlasts the recorded list."""
    for key in stored.keys:
        if states := await time_travel.members_at(stored.archive, key, at):
            urls = {one.id: (one.endpoint,) for one in states if "://" in one.endpoint}
            return tuple(Member(m.id, m.name, (), urls.get(m.id, ()), m.is_learner) for m in states)
    return ()


async def _scrape_interval(stored: ClusterEvaluations, at: float) -> float:
    """Return Prometheus' scrape interval in the run at that time, or 0 if members were polled."""
    sources = SourceName.STATUS, SourceName.METRICS, SourceName.SELF
    following = [one async for one in stored.between(at, at + _TWO_SCRAPES_SECONDS, None, sources)]
    return time_travel.scrape_interval([*takewhile(lambda e: not starts_a_run(e), following)], 0.0)
