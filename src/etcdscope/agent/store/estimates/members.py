"""Estimates from the verdicts how each member served, for the time before the service record.

Releases up to 0.6 stored only verdicts, and an agent without a history keeps them for longer than
its record.
"""

from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from math import inf
from typing import Final

import apsw
import numpy as np

from etcdscope.agent.store.estimates.coverage import highest
from etcdscope.agent.store.ledger import read_values
from etcdscope.core.diagnose.period.facts import without
from etcdscope.model.disruption import (
    Disruption,
    Harm,
    Interval,
    Requests,
    ServiceRecord,
    Witness,
    merge,
)
from etcdscope.model.finding import Subject
from etcdscope.model.impact import within
from etcdscope.model.incident import Event, EventKind, Level, MemberState, Verdict
from etcdscope.model.records import replace
from etcdscope.model.signal import DB_BYTES, LOOP_LAG
from etcdscope.model.status import Condition, Service

# One of these has samples while the agent runs, even if no member answers.
_SIGNALS: Final = (LOOP_LAG.name, DB_BYTES.name)
# So many missing samples in a row mean that the agent did not run.
_MISSING_SAMPLES: Final = 4
_POINTS: Final = 300
# A verdict just after a span can date a failure back into it.
_LATE_SECONDS: Final = 5.0
_HARMS: Final[Mapping[str, Harm | None]] = {
    Service.WELL: None,
    Service.BADLY: Harm.SLOW,
    Service.NOT_AT_ALL: Harm.FAILING,
}
# Those within a span, and the one that held at its beginning.
_VERDICTS: Final = """
SELECT data FROM effect WHERE cluster = ?1 AND kind = ?2 AND at < ?4 AND at >= coalesce((
  SELECT at FROM effect WHERE cluster = ?1 AND kind = ?2 AND at <= ?3 ORDER BY at DESC LIMIT 1), ?3)
ORDER BY at DESC, id DESC LIMIT 1000
"""


def estimate(connection: apsw.Connection, clusters: Sequence[int], span: Interval) -> ServiceRecord:
    """``clusters``: the ids of one cluster in the history."""
    if span[0] >= span[1]:
        return ServiceRecord()
    values = EventKind.VERDICT.value, span[0], span[1] + _LATE_SECONDS
    found = (read_values(connection, Event, _VERDICTS, one, *values) for one in clusters)
    verdicts = sorted((event for own in found for event in reversed(own)), key=lambda e: e.at)
    return by_verdicts(verdicts, span, [*_unobserved(connection, clusters, span)])


def by_verdicts(
    verdicts: Sequence[Event], span: Interval, gaps: Sequence[Interval] = ()
) -> ServiceRecord:
    """``verdicts``: oldest first. ``gaps``: when the agent did not run."""
    states = [(one.at, one.verdict) for one in verdicts if one.verdict]
    if not states:
        return ServiceRecord()
    members = {member.id for _, one in states for member in one.members}
    found = (one for member in members for one in _disruptions(member, states))
    spans = without([(max(states[0][0], span[0]), span[1])], gaps)
    return ServiceRecord(tuple(spans), merge(within(found, span)))


def _disruptions(member: str, states: Sequence[tuple[float, Verdict]]) -> Iterator[Disruption]:
    ends = [*(at for at, _ in states[1:]), inf]
    earliest = states[0][0]
    for (at, verdict), end in zip(states, ends, strict=True):
        state = next((one for one in verdict.members if one.id == member), None)
        if state and (harm := _harm(state, verdict)):
            # A verdict is reported some time after a member has failed.
            since = state.condition_since or at
            began = since if harm == (Requests.ALL, Harm.FAILING) and earliest < since < at else at
            one = Disruption(Subject.member(member), *harm, Witness.STATUS, began, end, state.name)
            reason = "" if state.condition == Condition.SERVING else state.condition
            yield replace(one, ongoing=False, reason=reason)
        earliest = at


def _harm(member: MemberState, verdict: Verdict) -> tuple[Requests, Harm] | None:
    """In a healthy cluster, no verdict is reported for the first successful read."""
    is_healthy = verdict.level is Level.OK and member.reachable
    harm = _HARMS.get(member.serves, None if is_healthy else Harm.UNOBSERVED)
    if verdict.under_alarm and harm in (None, Harm.SLOW):
        return Requests.WRITES, Harm.FAILING
    return (Requests.ALL, harm) if harm else None


def _unobserved(
    connection: apsw.Connection, clusters: Sequence[int], span: Interval
) -> Iterator[Interval]:
    """Yield nothing without samples, since verdicts are kept for longer."""
    lines = highest(connection, clusters, _SIGNALS, span, (span[1] - span[0]) / _POINTS)
    seen = sorted({at for _, line in lines for at in line.at[~np.isnan(line.value)].tolist()})
    usual = float(np.median(np.diff(seen))) if len(seen) > 1 else np.inf
    for last, following in pairwise([span[0], *seen, span[1]]):
        if following - last > _MISSING_SAMPLES * usual:
            yield last, following if following == span[1] else following - usual
