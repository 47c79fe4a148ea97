"""A recording is judged again: `replay`."""

from collections.abc import Mapping
from pathlib import Path

from etcdscope.app.initial_state import initial_state
from etcdscope.diagnose.step import State, step
from etcdscope.model.finding import Limits
from etcdscope.model.incident import Event, Incident
from etcdscope.model.protocols import Evaluation
from etcdscope.model.records import replace
from etcdscope.model.runs import starts_a_run
from etcdscope.model.signal import RESUMED
from etcdscope.model.source import SourceName
from etcdscope.monitoring.fleet import Publish


class Replayer:
    """Follows one cluster through all runs of its agent. ``limits`` replace the recorded ones."""

    def __init__(self, limits: Mapping[str, Limits] | None = None) -> None:
        self._limits = limits
        self.state = initial_state(limits or {})

    def evaluate(self, evaluation: Evaluation) -> list[Event]:
        state = self.state
        # Under Prometheus, a new run evaluates the last minutes again.
        if starts_a_run(evaluation) or evaluation.now < state.window.now:
            state = initial_state(state.limits)
        if evaluation.criteria and self._limits is None:
            state = replace(state, limits=evaluation.criteria.limits)
        self.state, events = step(_resumed(state, evaluation), evaluation.readings, evaluation.now)
        return events


async def replay(path: Path, publish: Publish, limits: Mapping[str, Limits] | None = None) -> str:
    """Judge a recording again, with the result that it had live; return what of it is lost."""
    from etcdscope.store.recording import open_recording

    replayer = Replayer(limits)
    recording = open_recording(path)
    for evaluation in recording:
        events = replayer.evaluate(evaluation)
        publish(events, replayer.state)
    return str(recording.loss)


def _resumed(state: State, evaluation: Evaluation) -> State:
    """Return the state with the incidents that the agent had from its previous run, if any."""
    own = (reading for reading in evaluation.readings if reading.source is SourceName.SELF)
    for observation in (one for reading in own for one in reading.observations):
        match observation.value:
            case (float(now), tuple(incidents)) if observation.signal is RESUMED:
                return state.resumed([one for one in incidents if isinstance(one, Incident)], now)
    return state
