"""A poll in progress, which ends as a reading."""

from collections.abc import Iterable
from time import perf_counter

from etcdscope.etcd.errors import EtcdError
from etcdscope.model.reading import Failure, Observation, Reading
from etcdscope.model.records import replace
from etcdscope.model.source import SourceName


class Poll:
    """Starts when it is created. ``at``: now, in unix seconds."""

    def __init__(self, source: SourceName, endpoint: str, at: float) -> None:
        self._source = source
        self._endpoint = endpoint
        self._at = at
        self._began = perf_counter()

    @property
    def seconds(self) -> float:
        """Return the seconds since it started."""
        return perf_counter() - self._began

    def result(
        self, observations: Iterable[Observation], member: str = "", took: float | None = None
    ) -> Reading:
        """Return a successful reading. ``took``: if the member answered before now."""
        seen, took = tuple(observations), self.seconds if took is None else took
        return Reading(self._source, self._endpoint, self._at, took, member, seen)

    def failed(self, error: EtcdError, observations: Iterable[Observation] = ()) -> Reading:
        return self.failure(error.failure, error.detail, observations)

    def failure(
        self, failure: Failure, detail: str, observations: Iterable[Observation] = ()
    ) -> Reading:
        """Return a failed reading, with what was observed all the same. ``detail``: a sentence."""
        failed = Reading.failed(
            self._source, self._endpoint, self._at, failure, detail, took=self.seconds
        )
        return replace(failed, observations=tuple(observations))
