"""Exports the history as Prometheus remote write requests: one per cluster and sample step.

Series are called ``etcdscope_history_`` plus the name of the signal, with the labels ``cluster``,
``member`` (hex id) and ``key``. States are series of value 1 with the state in the label ``value``.
Open incidents are ``etcdscope_history_incident``; they keep their first summary, or each number in
it would begin a new series.
"""

import struct
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cache, lru_cache
from typing import Any, Final

from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

from etcdscope.agent.store.sampler import SLOT, Sampler, SampleStep, SeriesKey
from etcdscope.agent.store.staleness import StalenessTracker
from etcdscope.model.incident import Incident
from etcdscope.model.protocols import Evaluation
from etcdscope.model.records import replace
from etcdscope.model.text.labels import prometheus_labels

PREFIX: Final = "etcdscope_history_"
INCIDENT: Final = f"{PREFIX}incident"
# Labels of the series that are open at the same time: some hundred clusters.
_CACHED_SERIES: Final = 200_000
CLUSTER_INFO: Final = f"{PREFIX}cluster_info"
# The NaN by which remote write marks the end of a series.
STALE: Final[float] = struct.unpack(">d", bytes.fromhex("7ff0000000000002"))[0]


@dataclass(slots=True)
class _Exported:
    """What was last sent of one cluster.

    ``summaries``: the first one of each incident. ``constant``: the series of its incidents and
    labels, which are in every step until they end.
    """

    sampler: Sampler = field(default_factory=Sampler)
    staleness: StalenessTracker = field(default_factory=StalenessTracker)
    summaries: dict[str, str] = field(default_factory=dict)
    constant: dict[bytes, float] = field(default_factory=dict)
    step: int = 0


class HistoryExporter:
    """Samples the evaluations of every cluster and passes on the encoded requests.

    ``send``: queues a request; must not block.
    """

    def __init__(self, send: Callable[[bytes], None]) -> None:
        self._send = send
        self._clusters: defaultdict[str, _Exported] = defaultdict(_Exported)

    def append(
        self,
        cluster: str,
        evaluation: Evaluation,
        incidents: Collection[Incident],
        labels: Mapping[str, str] | None = None,
    ) -> None:
        """Add one evaluation. ``incidents``: those that are open. ``labels``: of the cluster."""
        for step in self._clusters[cluster].sampler.add(evaluation):
            self._send_step(cluster, step, incidents, labels)

    def _send_step(
        self,
        cluster: str,
        step: SampleStep,
        incidents: Iterable[Incident],
        labels: Mapping[str, str] | None,
    ) -> None:
        last = self._clusters[cluster]
        shown = [replace(one, summary=last.summaries.get(one.id, one.summary)) for one in incidents]
        constant = dict(_incidents(cluster, shown))
        if labels:
            constant[_encoded(CLUSTER_INFO, prometheus_labels(labels) | {"cluster": cluster})] = 1.0
        samples = dict(_samples(cluster, step))
        states = {_labels(cluster, key, ("value", word)): key for key, word in step.words.items()}
        ended = last.staleness.advance(step.number, ((states.get(s, s), s) for s in samples))
        markers = dict.fromkeys((*ended, *last.constant), STALE)
        self._send(_request(step.number, markers | samples | constant))
        last.summaries = {one.id: one.summary for one in shown}
        last.constant, last.step = constant, step.number

    def remove(self, cluster: str) -> None:
        """End all series of a cluster that is no longer monitored."""
        last = self._clusters.pop(cluster, None)
        if last and last.step:
            markers = dict.fromkeys((*last.staleness.active(), *last.constant), STALE)
            self._send(_request(last.step + 1, markers))

    def flush(self) -> None:
        """Send the unfinished steps. No series ends, because the next run continues them."""
        for cluster, last in self._clusters.items():
            if step := last.sampler.rest():
                self._send(write_request(cluster, step, ()))


def write_request(cluster: str, step: SampleStep, incidents: Iterable[Incident]) -> bytes:
    """Return a serialised ``WriteRequest``. Requests can be joined by concatenating them."""
    return _request(step.number, dict((*_samples(cluster, step), *_incidents(cluster, incidents))))


def _request(step: int, values: Mapping[bytes, float]) -> bytes:
    # A sample step covers the time until its end, as the points of a chart do.
    at = round((step + 1) * SLOT * 1000)
    series = _message("TimeSeries")
    sample = _message("Sample")
    request = _message("WriteRequest")()
    for labels, value in values.items():
        one = series.FromString(labels)
        one.samples.append(sample(value=value, timestamp=at))
        request.timeseries.append(one)
    return bytes(request.SerializeToString())


def _samples(cluster: str, step: SampleStep) -> Iterator[tuple[bytes, float]]:
    for key, value in step.numbers.items():
        yield _labels(cluster, key), value
    for key, word in step.words.items():
        yield _labels(cluster, key, ("value", word)), 1.0
    for key, histogram in step.histograms.items():
        for bound, count in zip(histogram.bounds, histogram.counts, strict=True):
            yield _labels(cluster, key, ("le", _bound(bound)), suffix="_bucket"), count
        yield _labels(cluster, key, suffix="_count"), histogram.count
        yield _labels(cluster, key, suffix="_sum"), histogram.total


def _incidents(cluster: str, incidents: Iterable[Incident]) -> Iterator[tuple[bytes, float]]:
    for incident in incidents:
        subject = incident.subject
        labels = {
            "cluster": cluster,
            "incident": incident.id,
            "cause": incident.cause,
            "severity": str(incident.severity),
            "summary": incident.summary,
            "kind": subject.kind,
            "subject": incident.names.get(subject.name, subject.name),
            "member": subject.name,
            "peer": subject.to,
        }
        yield _encoded(INCIDENT, labels), 1.0


@lru_cache(_CACHED_SERIES)
def _labels(
    cluster: str, key: SeriesKey, also: tuple[str, str] | None = None, *, suffix: str = ""
) -> bytes:
    labels = {
        "cluster": cluster,
        "member": key.member,
        "key": key.key,
        **dict([also] if also else []),
    }
    return _encoded(f"{PREFIX}{key.signal}{suffix}", labels)


def _encoded(name: str, labels: Mapping[str, str]) -> bytes:
    """Return a ``TimeSeries`` with labels only; they are sorted, and none is empty."""
    label = _message("Label")
    pairs = sorted((("__name__", name), *((k, v) for k, v in labels.items() if v)))
    made = _message("TimeSeries")(labels=[label(name=k, value=v) for k, v in pairs])
    return bytes(made.SerializeToString())


def _bound(bound: float) -> str:
    return "+Inf" if bound == float("inf") else repr(bound)


_FIELD = descriptor_pb2.FieldDescriptorProto
_REPEATED: Final = _FIELD.LABEL_REPEATED
# Remote write 1.0: message → (field, number, type, label).
_MESSAGES: Final[Mapping[str, tuple[tuple[str, int, Any, Any], ...]]] = {
    "Label": (
        ("name", 1, _FIELD.TYPE_STRING, _FIELD.LABEL_OPTIONAL),
        ("value", 2, _FIELD.TYPE_STRING, _FIELD.LABEL_OPTIONAL),
    ),
    "Sample": (
        ("value", 1, _FIELD.TYPE_DOUBLE, _FIELD.LABEL_OPTIONAL),
        ("timestamp", 2, _FIELD.TYPE_INT64, _FIELD.LABEL_OPTIONAL),
    ),
    "TimeSeries": (("labels", 1, "Label", _REPEATED), ("samples", 2, "Sample", _REPEATED)),
    "WriteRequest": (("timeseries", 1, "TimeSeries", _REPEATED),),
}


@cache
def _message(name: str) -> Any:  # noqa: ANN401  # protobuf creates the classes at run time
    return message_factory.GetMessageClass(_pool().FindMessageTypeByName(f"prometheus.{name}"))


@cache
def _pool() -> descriptor_pool.DescriptorPool:
    """Return the messages in a pool of their own, so that other libraries may define them too."""
    file = descriptor_pb2.FileDescriptorProto(
        name="remote.proto", package="prometheus", syntax="proto3"
    )
    for message, fields in _MESSAGES.items():
        made = file.message_type.add(name=message)
        for name, number, kind, label in fields:
            field = made.field.add(name=name, number=number, label=label)
            if isinstance(kind, str):
                field.type, field.type_name = _FIELD.TYPE_MESSAGE, f".prometheus.{kind}"
            else:
                field.type = kind
    pool = descriptor_pool.DescriptorPool()
    pool.Add(file)
    return pool
