"""What has changed since the detectors last ran. Only the work that it concerns is done again."""

from collections.abc import Mapping
from math import inf

from msgspec import Struct, field

from etcdscope.core.detect.detector import Detector
from etcdscope.core.detect.facts.leader import leader
from etcdscope.core.detect.status.voters import voters
from etcdscope.model.evaluation import TargetKey
from etcdscope.model.finding import Limits
from etcdscope.model.reading import TargetHealth
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window


class News(Struct, frozen=True):
    """``sources``: those with a new reading.

    ``changes_situation``: a member, a link or the leadership is in another state.
    ``changes_everything``: the thresholds are others, or the clock was set back.
    The other fields are what the next evaluation is compared with.
    """

    at: float = -inf
    sources: frozenset[SourceName] = frozenset()
    changes_situation: bool = True
    changes_everything: bool = True
    targets: Mapping[TargetKey, TargetHealth] = field(default_factory=dict)
    situation: tuple[object, ...] = ()
    limits: Mapping[str, Limits] = field(default_factory=dict)

    def concern(self, detector: Detector) -> bool:
        """Return whether the detector's inputs have changed."""
        return (
            self.changes_everything
            or (self.changes_situation and detector.period is None)
            or not self.sources.isdisjoint(detector.inputs)
        )


def news_since(before: News, window: Window, limits: Mapping[str, Limits]) -> News:
    polled = (one for key, one in window.targets.items() if one != before.targets.get(key))
    situation = _situation(window)
    return News(
        window.now,
        frozenset(target.source for target in polled),
        changes_situation=situation != before.situation,
        changes_everything=limits != before.limits or window.now < before.at,
        targets=window.targets,
        situation=situation,
        limits=limits,
    )


def _situation(window: Window) -> tuple[object, ...]:
    """Return the states that ``step`` derives from the readings, without any measurement."""
    network = window.network
    return (
        window.members,
        leader(window),
        voters(window),
        [(one.condition, one.indication, one.service) for one in window.statuses.values()],
        {direction: one.state for direction, one in network.directions.items()},
        network.cut,
        set(network.losses),
        window.persisted.changes,
        window.unknown_since,
    )
