"""Times a poll and builds its Reading."""

from collections.abc import Iterable
from time import perf_counter

from etcdscope.clients.etcd.errors import EtcdError
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.source import SourceName


class Poll:
    """A poll in progress. Timing starts on creation; ``at`` is the current Unix time."""

    def __init__(self, source: SourceName, endpoint: str, at: float) -> None:
        self._source = source
        self._endpoint = endpoint
        self._at = at
        self._started = perf_counter()

    @property
    def seconds(self) -> float:
        """Return the seconds since the poll started."""
        return perf_counter() - self._started

    def result(
        self, observations: Iterable[Observation], member: str = "", took: float | None = None
    ) -> Reading:
        """Return a successful reading. ``took`` overrides the measured duration in seconds."""
        collected, took = tuple(observations), self.seconds if took is None else took
        return Reading(self._source, self._endpoint, self._at, took, member, collected)

    def failed(self, error: EtcdError, observations: Iterable[Observation] = ()) -> Reading:
        return self.failure(error.failure, error.detail, observations)

    def failure(
        self, failure: Failure, detail: str, observations: Iterable[Observation] = ()
    ) -> Reading:
        """Return a failed reading with any partial observations. ``detail`` is a full sentence."""
        failed = Reading.failed(
            self._source, self._endpoint, self._at, failure, detail, took=self.seconds
        )
        return replace(failed, observations=tuple(observations))
