"""Takes each fact that several sources report from the best one that has it.

Two sources never write the same series: they read at different moments, and may disagree.
"""

from collections.abc import Mapping
from typing import Final

from etcdscope.model.reading import CONNECTION_FAILURES, Reading
from etcdscope.model.records import replace
from etcdscope.model.signal import TABLE, Signal
from etcdscope.model.source import SourceName

# By source: the signals that other sources have too, and those of them that take precedence.
_PREFERRED: Final[Mapping[SourceName, Mapping[Signal, tuple[SourceName, ...]]]] = {
    source: {
        signal: signal.sources[: signal.sources.index(source)]
        for signal in TABLE.values()
        if signal.fallbacks and source in signal.sources
    }
    for source in SourceName
}


class Precedence:
    """Filters the readings of one cluster, in their order of arrival."""

    def __init__(self) -> None:
        # By endpoint and source: the shared signals in the last response.
        self._reported: dict[str, dict[SourceName, set[Signal]]] = {}

    def apply(self, reading: Reading) -> Reading:
        """Return the reading without the facts that a better source reports.

        A source loses a fact by responding without it. A timeout says nothing about what it has.
        """
        preferred = _PREFERRED[reading.source]
        if not preferred or reading.failure in CONNECTION_FAILURES:
            return reading
        reported = self._reported.setdefault(reading.endpoint, {})
        reported[reading.source] = {o.signal for o in reading.observations if o.signal in preferred}
        superseded = {
            signal
            for signal in reported[reading.source]
            for better in preferred[signal]
            if signal in reported.get(better, ())
        }
        if not superseded:
            return reading
        kept = tuple([o for o in reading.observations if o.signal not in superseded])
        return replace(reading, observations=kept)

    def leave(self, endpoint: str) -> None:
        self._reported.pop(endpoint, None)
