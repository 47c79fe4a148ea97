"""A recording is judged again: `replay`."""

from collections.abc import Mapping
from pathlib import Path

from etcdscope.app.initial_state import initial_state
from etcdscope.diagnose.step import State, step
from etcdscope.model.finding import Limits
from etcdscope.model.incident import Incident
from etcdscope.model.protocols import Evaluation
from etcdscope.model.signal import RESUMED
from etcdscope.model.source import SourceName
from etcdscope.monitoring.fleet import Publish


async def replay(path: Path, publish: Publish, limits: Mapping[str, Limits] | None = None) -> str:
    """Judge a recording again, with the result that it had live; return what of it is lost."""
    from etcdscope.store.recording import open_recording

    state = initial_state(limits or {})
    recording = open_recording(path)
    for evaluation in recording:
        state = _resumed(state, evaluation)
        state, events = step(state, evaluation.readings, evaluation.now)
        publish(events, state)
    return str(recording.loss)


def _resumed(state: State, evaluation: Evaluation) -> State:
    """Return the state with the incidents that the agent had from its previous run, if any."""
    own = (reading for reading in evaluation.readings if reading.source is SourceName.SELF)
    for observation in (one for reading in own for one in reading.observations):
        match observation.value:
            case (float(now), tuple(incidents)) if observation.signal is RESUMED:
                return state.resumed([one for one in incidents if isinstance(one, Incident)], now)
    return state
