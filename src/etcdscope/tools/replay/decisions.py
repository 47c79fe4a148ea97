"""The lines of ``replay --verbose``: which rule decided what about each finding, and why."""

from collections.abc import Mapping
from datetime import tzinfo

from etcdscope.core.diagnose.step import State
from etcdscope.model.decision import Decision
from etcdscope.model.finding import Subject
from etcdscope.model.text.formatting import clock, subject_label
from etcdscope.model.text.printable import one_line


class DecisionLog:
    """Describes each decision once, although every evaluation repeats it."""

    def __init__(self, zone: tzinfo | None = None) -> None:
        self._zone = zone
        self._previous: tuple[Decision, ...] = ()

    def lines(self, state: State, cluster_name: str = "") -> list[str]:
        """Return a line for each decision that the previous evaluation did not make."""
        tracking = state.tracking
        new = [one for one in tracking.decisions if one not in self._previous]
        self._previous = tracking.decisions
        cluster = f"{cluster_name}: " if cluster_name else ""
        sentences = (cluster + _sentence(one, state.context.names) for one in new)
        return [f"{clock(tracking.at, self._zone)}  {one_line(text)}" for text in sentences]


def _sentence(decision: Decision, names: Mapping[str, str]) -> str:
    own = decision.incident == decision.finding
    incident = "its incident" if own else _label(decision.incident, names)
    words = (_label(decision.finding, names), decision.action, incident)
    return f"{' '.join(filter(None, words))}: {decision.reason} [{decision.rule}]"


def _label(key: tuple[str, Subject] | None, names: Mapping[str, str]) -> str:
    return f"{key[0]} ({subject_label(key[1], names)})" if key else ""
