"""Raft roles over time, with elections, incidents and planned work."""

from collections.abc import Iterable, Mapping, Sequence
from math import inf

from etcdscope.agent.store.reader import HistoryReader
from etcdscope.agent.store.sampler import SLOT
from etcdscope.agent.store.series import Run
from etcdscope.agent.views.chart_data import marks_of, names_of
from etcdscope.agent.views.shapes import (
    LaneObject,
    LanesObject,
    MarkObject,
    RunObject,
)
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.diagnose.step import State
from etcdscope.model.cluster import Role
from etcdscope.model.disruption import Interval
from etcdscope.model.incident import Event, Incident, Verdict
from etcdscope.model.records import replace
from etcdscope.model.signal import RAFT_STATE
from etcdscope.model.timeseries.series import Series

# Causes that duplicate the elections in the verdicts.
ELECTIONS = frozenset({"leader-changed"})
# Seconds between two values of the same run; a longer gap starts a new run.
MAX_GAP = 10.0
# Seconds within which all members learn the result of an election.
SAME_ELECTION_SECONDS = 10.0


PLANNED = frozenset(d.id for d in DETECTORS if d.planned)


async def lanes(
    state: State,
    archive: HistoryReader | None,
    stored_as: Sequence[str],
    incidents: Iterable[Incident],
    verdicts: Iterable[Event],
    span: tuple[float, float],
    *,
    absences: Sequence[Interval] = (),
) -> LanesObject:
    """Return the roles of every member, and the marks. ``verdicts``: oldest first."""
    names, mark = names_of(state), marks_of(state)
    found = []
    for member in sorted(names, key=lambda m: (names[m], m)):
        runs = await _runs(state, archive, stored_as, member, span)
        if runs or state.window.member(member):
            objects = tuple(
                RunObject(begin=max(r.begin, span[0]), end=min(r.end, span[1]), role=r.word)
                for r in runs
            )
            lane = LaneObject(member=member, name=names[member], mark=mark[member], runs=objects)
            found.append(lane)
    marked = [_mark(one) for one in incidents if one.cause not in ELECTIONS]
    marked += elections(verdicts, names, absences)
    return LanesObject(lanes=_one_leader(found), marks=tuple(sorted(marked, key=lambda m: m.at)))


def _one_leader(lanes: Sequence[LaneObject]) -> tuple[LaneObject, ...]:
    """End a leadership where the next begins, if they only share the slot of one sample."""
    begins = [(lane.member, run.begin) for lane in lanes for run in lane.runs if _leads(run)]

    def ended(member: str, run: RunObject) -> RunObject:
        earliest = max(run.begin, run.end - SLOT)
        successors = (at for other, at in begins if other != member and earliest <= at < run.end)
        end = min(successors, default=run.end) if _leads(run) else run.end
        return replace(run, end=end) if end > run.begin else run

    return tuple(
        replace(lane, runs=tuple(ended(lane.member, run) for run in lane.runs)) for lane in lanes
    )


def _leads(run: RunObject) -> bool:
    return run.role == Role.LEADER


def elections(
    verdicts: Iterable[Event], names: Mapping[str, str], absences: Sequence[Interval] = ()
) -> list[MarkObject]:
    """Return a mark for each new leader and each new term. No term gets two leaders.

    Members are polled at different times, so a verdict may pair a leader with the wrong term.
    ``absences``: when the agent did not run. It learns of an election in them only afterwards.
    """
    found: list[MarkObject] = []
    leader, term, reelected_at = "", None, -inf
    seen_at = -inf
    for event in verdicts:
        now = event.verdict
        if now is None or not now.leader or _has_stepped_down(now):
            continue
        is_new, known_term = now.leader != leader, now.term
        is_later = term is not None and now.term is not None and now.term > term
        if is_new and term is not None and now.term == term:
            if event.at - reelected_at < SAME_ELECTION_SECONDS:
                found.pop()  # the former leader had only heard of its successor's term
            else:
                known_term = None  # it is still that of the former leader
        if leader and (is_new or is_later):
            name = event.names.get(now.leader) or names.get(now.leader, now.leader)
            say = f"{name} was elected leader" + (f" in term {known_term}" if known_term else "")
            if any(seen_at < end <= event.at < end + SAME_ELECTION_SECONDS for _, end in absences):
                say += " before this time, while the agent was not running"
            found.append(
                MarkObject(
                    at=event.at, end=event.at, kind="election", id=None, say=say, severity="info"
                )
            )
            reelected_at = -inf if is_new else event.at
        leader, term, seen_at = now.leader, known_term, event.at
    return found


def _has_stepped_down(verdict: Verdict) -> bool:
    """Return whether the member that the others still call leader says that it follows."""
    return any(m.id == verdict.leader and m.role is Role.FOLLOWER for m in verdict.members)


async def _runs(
    state: State,
    archive: HistoryReader | None,
    stored_as: Sequence[str],
    member: str,
    span: tuple[float, float],
) -> list[Run]:
    begin, end = span
    if archive is None:
        runs = grouped(state.window.points(member, RAFT_STATE))
        return [r for r in runs if r.end > begin and r.begin < end]
    for name in stored_as:
        if runs := await archive.runs(name, member, RAFT_STATE.name, begin=begin, end=end):
            return runs
    return []


def grouped(points: Series) -> list[Run]:
    """Merge consecutive points with the same word."""
    runs: list[Run] = []
    for at, word in points:
        last = runs[-1] if runs else None
        if last and last.word == word and at - last.end < MAX_GAP:
            runs[-1] = Run(last.begin, at, last.word)
        else:
            runs.append(Run(at, at, str(word)))
    return runs


def _mark(incident: Incident) -> MarkObject:
    return MarkObject(
        at=incident.since,
        end=incident.closed_at,
        kind="planned" if incident.cause in PLANNED else "incident",
        id=incident.id,
        say=incident.summary,
        severity=str(incident.severity),  # type: ignore[arg-type]
    )
