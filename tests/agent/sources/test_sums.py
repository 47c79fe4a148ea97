"""Sums reads a body as Layout does, and keeps nothing but sums."""

import pytest
from tests.agent.sources.recorded import METRICS, metrics
from tests.clients.kubernetes import recorded as kubernetes

from etcdscope.agent.sources.exposition import IncrementalParser
from etcdscope.agent.sources.samples import MalformedError, SeriesCache
from etcdscope.agent.sources.series import SeriesNames
from etcdscope.agent.sources.sums import StreamingParser
from etcdscope.model.signal import BY_METRIC, SECONDARY_SIGNALS
from etcdscope.model.signal_kubernetes import BY_METRIC as KUBE_METRICS
from etcdscope.model.signal_kubernetes import SECONDARY_SIGNALS as KUBE_BESIDE

ETCD = SeriesNames(BY_METRIC, SECONDARY_SIGNALS)
APISERVER = SeriesNames(KUBE_METRICS, KUBE_BESIDE)


def summed(names: SeriesNames, body: bytes) -> set[object]:
    sums = StreamingParser(names)
    for line in body.split(b"\n")[:-1]:
        sums.take(line)
    return set(sums.observations())


@pytest.mark.parametrize("name", METRICS[:6])
def test_it_reads_a_member_as_the_layout_does(name: str) -> None:
    body = metrics(name)

    assert summed(ETCD, body) == set(IncrementalParser(SeriesCache(ETCD)).read(body))


@pytest.mark.exhaustive_sampled
@pytest.mark.parametrize("name", ["metrics.txt", "metrics.t30.txt"])
def test_it_reads_an_api_server_as_the_layout_does(name: str) -> None:
    body = kubernetes.raw(name)

    assert summed(APISERVER, body) == set(IncrementalParser(SeriesCache(APISERVER)).read(body))


def test_labels_with_escapes_and_braces_are_read_as_well() -> None:
    line = rb'apiserver_storage_objects{resource="a\"}b\\c"} 7'

    (seen,) = summed(APISERVER, line + b"\n")

    assert getattr(seen, "key", "") == 'a"}b\\c/'


@pytest.mark.parametrize(
    "line",
    [
        pytest.param(b'apiserver_storage_objects{resource="x"} many', id="no number"),
        pytest.param(b'etcd_request_duration_seconds_bucket{operation="get"} 1', id="no bound"),
        pytest.param(b"apiserver_storage_objects{resource=x} 1", id="no quotes"),
    ],
)
def test_a_wanted_line_that_is_broken_is_reported(line: bytes) -> None:
    with pytest.raises(MalformedError):
        StreamingParser(APISERVER).take(line)


def test_what_is_not_wanted_may_be_anything() -> None:
    sums = StreamingParser(APISERVER)
    for line in (b"", b"# HELP x", b"\xff\xfe{{{", b"other_metric{a=} x"):
        sums.take(line)

    assert not list(sums.observations())
