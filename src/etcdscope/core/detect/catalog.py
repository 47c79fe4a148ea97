"""All detectors. Every module below ``families`` is a family."""

from collections.abc import Iterator, Sequence
from importlib import import_module
from pkgutil import walk_packages

from etcdscope.core.detect import families
from etcdscope.core.detect.detector import Detector
from etcdscope.core.detect.families.agent.monitor import source_blind
from etcdscope.core.detect.reliance import version_blind_spots
from etcdscope.core.detect.traits import Trait
from etcdscope.core.detect.unknown_inputs import missing_series, needed_by, rare_scrapes
from etcdscope.model.finding import BlindSpot
from etcdscope.model.records import replace
from etcdscope.model.source import SourceName
from etcdscope.model.timeseries.window import Window


def _discover_detectors() -> Iterator[Detector]:
    for module in walk_packages(families.__path__, f"{families.__name__}."):
        for value in vars(import_module(module.name)).values():
            if isinstance(value, Detector) and value.function.__module__ == module.name:
                yield value


# Sorted by family, and within a family in the order of its file.
DETECTORS: tuple[Detector, ...] = tuple(sorted(_discover_detectors(), key=lambda one: one.family))


def causes_with(traits: Trait) -> frozenset[str]:
    """Return the ids of the detectors that declare any of these traits."""
    return frozenset(detector.id for detector in DETECTORS if detector.traits & traits)


_NEEDED_BY = needed_by(
    (one.id, (signal for signal in one.needs if signal.read_by is SourceName.METRICS))
    for one in DETECTORS
)


def unknown_metrics(window: Window) -> tuple[BlindSpot, ...]:
    """Return the blind spots of the metrics that the agent scrapes itself."""
    remedy = "let --metrics-url lead to etcd itself, not to a proxy that drops series"
    spots = (
        *missing_series(window, _NEEDED_BY, "metrics-series", remedy),
        *rare_scrapes(window, _NEEDED_BY),
    )
    return tuple(replace(spot, detector=source_blind.id) for spot in spots)


def unknown_internals(window: Window, detectors: Sequence[Detector]) -> tuple[BlindSpot, ...]:
    """Return the blind spots of the members' versions."""
    spots = version_blind_spots(window, detectors)
    return tuple(replace(spot, detector=source_blind.id) for spot in spots)
