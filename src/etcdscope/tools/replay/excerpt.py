"""The part of a cluster's stored evaluations from which a period or an incident is replayed."""

from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing
from dataclasses import dataclass, field
from typing import Final

from etcdscope.agent.store.cluster_evaluations import ClusterEvaluations
from etcdscope.agent.store.codec import FrameTally
from etcdscope.model.evaluation import Depth
from etcdscope.model.incident import Event, Incident
from etcdscope.model.protocols import Evaluation, StoreError
from etcdscope.model.records import replace
from etcdscope.model.runs import (
    starts_a_run,
)
from etcdscope.model.signal import RETENTION_15M_SECONDS
from etcdscope.tools.replay.earlier_state import earlier_state

# Detectors look back so far, except at slow sources and long series.
LEAD_IN_SECONDS: Final = RETENTION_15M_SECONDS
_MARGIN_SECONDS: Final = 30.0
# An incident can be open for weeks. It is replayed for so long before and after its diagnosis.
_AROUND_DIAGNOSIS_SECONDS: Final = 1800.0


class NothingStoredError(StoreError):
    """The history has no evaluation in the period."""


def incident_period(incident: Incident, events: Sequence[Event], now: float) -> tuple[float, float]:
    """Return the period around the moment at which an incident got its cause and severity."""
    diagnosis = incident.cause, incident.severity
    times = (e.at for e in events if (one := e.incident) and (one.cause, one.severity) == diagnosis)
    diagnosed_at = min(times, default=incident.opened_at)
    begin = max(incident.since - _MARGIN_SECONDS, diagnosed_at - _AROUND_DIAGNOSIS_SECONDS)
    end = (incident.closed_at or now) + _MARGIN_SECONDS
    return begin, min(end, diagnosed_at + _AROUND_DIAGNOSIS_SECONDS, now)


@dataclass(frozen=True)
class Excerpt:
    """The evaluations for one period. ``tally`` counts what could not be read."""

    stored: ClusterEvaluations
    begin: float
    end: float
    tally: FrameTally = field(default_factory=FrameTally)

    async def evaluations(self) -> AsyncGenerator[Evaluation]:
        """Yield those of the period and its lead-in. They replay without the history.

        Errors: StoreError, and NothingStoredError after the last one.
        """
        is_first, reaches_period = True, False
        source = self.stored.between(self.begin - LEAD_IN_SECONDS, self.end, self.tally)
        async with aclosing(source):
            async for evaluation in source:
                yield await self._as_start(evaluation) if is_first else evaluation
                is_first = False
                reaches_period = reaches_period or evaluation.now >= self.begin
        if not reaches_period:
            raise NothingStoredError(
                "The history has no observations of that time. The agent was not running, or they"
                " have expired: it keeps them for at most 7 days."
            )

    async def _as_start(self, evaluation: Evaluation) -> Evaluation:
        """Make an evaluation from the middle of a run look like the first one after a restart."""
        if starts_a_run(evaluation):
            return evaluation
        readings = (*await earlier_state(self.stored, evaluation.now), *evaluation.readings)
        scope = evaluation.scope and replace(evaluation.scope, depth=Depth.ALL, first=True)
        return replace(evaluation, readings=readings, scope=scope)
