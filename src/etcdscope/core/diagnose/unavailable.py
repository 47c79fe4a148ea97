"""State and readings for a cluster whose monitoring fails to start, so that it still alerts."""

from collections.abc import Sequence

from etcdscope.core.detect.families.agent.unseen import cluster_unobserved
from etcdscope.core.diagnose.step import State
from etcdscope.model.incident import Incident
from etcdscope.model.reading import Failure, Reading
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window


def unavailable_state(last: State, incidents: Sequence[Incident], now: float) -> State:
    """Return a state that keeps the incidents open, and detects only that nothing is observed."""
    window = Window(persisted=last.window.persisted)
    start = State((cluster_unobserved,), last.limits, window, name=last.name)
    return start.resumed(incidents, now)


def failed_start(error: BaseException, now: float) -> Reading:
    """Return the reading of one failed attempt, such as with an expired kubeconfig."""
    failure = getattr(error, "failure", Failure.REJECTED)
    return Reading.failed(SourceName.SELF, "", now, failure, str(error))
