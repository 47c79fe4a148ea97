"""A recording is judged again: `replay`."""

from collections.abc import Mapping, Sequence
from pathlib import Path

from etcdscope.agent.monitoring.criteria import with_criteria
from etcdscope.agent.monitoring.fleet import Publish
from etcdscope.agent.wiring.initial_state import initial_state
from etcdscope.core.diagnose.step import State, step
from etcdscope.core.scheduling.scheduled_step import scheduled_step
from etcdscope.core.scheduling.state import ClusterSchedule
from etcdscope.model.evaluation import Criteria, EvaluationScope
from etcdscope.model.finding import Limits
from etcdscope.model.incident import Event, Incident
from etcdscope.model.protocols import Evaluation
from etcdscope.model.records import replace
from etcdscope.model.runs import starts_a_run
from etcdscope.model.signal import RESUMED
from etcdscope.model.source import SourceName


class Replayer:
    """Follows one cluster through all runs of its agent. ``limits`` replace the recorded ones."""

    def __init__(self, limits: Mapping[str, Limits] | None = None) -> None:
        self._limits = limits
        self._criteria: Criteria | None = None
        self._schedule = ClusterSchedule()
        self.state = initial_state(limits or {})

    def evaluate(self, evaluation: Evaluation) -> list[Event]:
        readings, now, scope = evaluation.readings, evaluation.now, evaluation.scope
        reported = self.state.incidents
        # Under Prometheus, a new run evaluates the last minutes again.
        if starts_a_run(evaluation) or now < self.state.window.now:
            self._restart(scope)
        self._configure(evaluation.criteria)
        state = _resumed(self.state, evaluation, reported)
        if scope and self._limits is None:
            self.state, events = step(state, readings, now, scope)
        else:  # other thresholds need detectors that the agent may have skipped
            self._schedule, self.state, _, events = scheduled_step(
                self._schedule, state, readings, now, scope.dropped if scope else ()
            )
        return events

    def _restart(self, scope: EvaluationScope | None) -> None:
        blind = self.state.blind if scope and scope.keeps_blind_spots else {}
        self.state = replace(initial_state(self._limits or {}), blind=blind)
        self._schedule, self._criteria = ClusterSchedule(), None

    def _configure(self, criteria: Criteria | None) -> None:
        if criteria and criteria != self._criteria:
            self._criteria = criteria
            limits = criteria.limits if self._limits is None else self._limits
            self.state = with_criteria(self.state, replace(criteria, limits=limits))


async def replay(path: Path, publish: Publish, limits: Mapping[str, Limits] | None = None) -> str:
    """Judge a recording again, with the result that it had live; return what of it is lost."""
    from etcdscope.agent.store.recording import open_recording

    replayer = Replayer(limits)
    recording = open_recording(path)
    for evaluation in recording:
        events = replayer.evaluate(evaluation)
        publish(events, replayer.state)
    return str(recording.loss)


def _resumed(state: State, evaluation: Evaluation, reported: Sequence[Incident]) -> State:
    """Return the state with the incidents that the agent had from its previous run, if any."""
    own = (reading for reading in evaluation.readings if reading.source is SourceName.SELF)
    for observation in (one for reading in own for one in reading.observations):
        match observation.value:
            case (float(now), tuple(incidents)) if observation.signal is RESUMED:
                stored = (one for one in incidents if isinstance(one, Incident))
                return state.resumed([_with_reported_id(one, reported) for one in stored], now)
    return state


def _with_reported_id(stored: Incident, reported: Sequence[Incident]) -> Incident:
    """Keep the id under which the replay opened an incident. In an export, its own is masked."""
    identity = stored.cause, stored.subject, stored.opened_at
    same = (one.id for one in reported if (one.cause, one.subject, one.opened_at) == identity)
    return replace(stored, id=next(same, stored.id))
