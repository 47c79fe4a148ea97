"""Converts the configuration in a state to the criteria that are recorded, and back."""

from etcdscope.agent.sinks.matchers import parse_matchers
from etcdscope.core.detect.catalog import DETECTORS
from etcdscope.core.diagnose.step import State
from etcdscope.model.acceptance import Acceptance, AcceptedCauses
from etcdscope.model.evaluation import Criteria, RecordedAcceptance
from etcdscope.model.finding import Limits
from etcdscope.model.records import replace


def criteria_of(state: State) -> Criteria:
    running = {detector.id for detector in state.detectors}
    return Criteria(
        state.name,
        dict(state.limits),
        tuple(detector.id for detector in DETECTORS if detector.id not in running),
        tuple(map(_recorded, state.accepted.acceptances)),
        state.accepted.cluster_name,
        dict(state.accepted.labels),
        state.window.runs_in,
    )


def with_criteria(state: State, criteria: Criteria) -> State:
    """Configure a state. A threshold that the recording version lacked keeps its default."""
    limits = {
        detector.id: Limits({**detector.limits.values, **recorded.values})
        for detector in DETECTORS
        if (recorded := criteria.limits.get(detector.id))
    }
    acceptances = tuple(map(_restored, criteria.acceptances))
    return replace(
        state,
        name=criteria.name,
        limits=limits,
        window=replace(state.window, runs_in=criteria.runs_in),
        detectors=tuple(one for one in DETECTORS if one.id not in criteria.skipped),
        accepted=AcceptedCauses(acceptances, criteria.cluster_name, criteria.labels),
    )


def _recorded(one: Acceptance) -> RecordedAcceptance:
    causes, matchers = tuple(sorted(one.causes)), tuple(map(str, one.matchers))
    return RecordedAcceptance(causes, one.reason, one.severity, matchers, one.until)


def _restored(one: RecordedAcceptance) -> Acceptance:
    return Acceptance(
        causes=frozenset(one.causes),
        reason=one.reason,
        severity=one.severity,
        matchers=parse_matchers(one.matchers),
        until=one.until,
    )
